"""C5 on runs whose factors between loss and no loss are known."""

import math
from dataclasses import replace
from functools import cache
from itertools import product

import pandas as pd
import pytest

from testbed.claims.lecture.packet_loss import (
    CLAIM,
    FORM,
    HALVED,
    MESSAGES,
    RELIABILITY,
    TIME,
    assess,
    judge,
    model,
    predict,
)
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.records.tables import RunTables
from testbed.summary.verdicts import wording
from testbed.verdicts import verdict
from testbed.verdicts.selection import ComparableRuns
from tests import synthetic
from tests.handmade_arms import (
    add_curves,
    by_part,
    compute_reference_times,
    decide,
    make_arm,
    make_runs,
)
from topologies import two_subnets
from topologies.formats import manifest_json

pytestmark = pytest.mark.long


def make_push(
    factor: float, sizes: tuple[int, ...] = (16, 32), **settings: object
) -> ComparableRuns:
    """The runs take 5 `factor` rounds and 100 `factor` messages at every size. One node is missing
    after 5 `factor` rounds."""
    rounds = dict.fromkeys(sizes, round(5 * factor))
    messages = dict.fromkeys(sizes, 100 * factor)
    rows = make_runs(rounds_to_all=rounds, sends_to_last_infection=messages)
    return make_arm(add_curves(rows, rounds), **settings)


def test_twice_the_rounds_and_messages_support_c5() -> None:
    arms = [make_push(1), make_push(2, loss_ratio=0.5), make_push(1, loss_ratio=0.5, fan_out=4)]
    found = by_part(assess(arms))
    assert [*found] == [FORM, RELIABILITY, TIME, HALVED, MESSAGES]
    assert decide(*(found[part] for part in (RELIABILITY, HALVED, MESSAGES))) == ["supported"] * 3
    assert found[RELIABILITY].notes == ("b=2 N=16: 2.00, b=2 N=32: 2.00",)
    assert found[RELIABILITY].predicted == pytest.approx(2.1, abs=0.1)
    assert found[HALVED].notes == ("b=4 N=16: 1.00, b=4 N=32: 1.00",)
    assert 1.02 < found[HALVED].predicted < 1.09
    assert (found[MESSAGES].predicted, found[MESSAGES].measured.value) == (2, pytest.approx(2))
    assert found[MESSAGES].runs == 240
    assert [found[part].unit.split(",")[0] for part in (RELIABILITY, TIME, HALVED, MESSAGES)] == [
        "rounds until one node is missing",
        "mean time",
        "mean time at 2b and 50% loss",
        "messages until the last infection",
    ]


def test_less_loss_than_stated_refutes_all_factors() -> None:
    lossy = [make_push(1.2, loss_ratio=0.5), make_push(0.6, loss_ratio=0.5, fan_out=4)]
    _, *factors = assess([make_push(1), *lossy])
    assert decide(*factors) == ["refuted"] * 4


def test_the_factor_of_the_mean_time_is_divided_by_that_of_the_reference() -> None:
    clean, lossy = (compute_reference_times([16], loss_ratio=loss)[16] for loss in (0, 0.5))
    time = by_part(assess([make_push(1, (16,)), make_push(3, (16,), loss_ratio=0.5)]))[TIME]
    assert (time.predicted, time.measured.value) == (1, pytest.approx(3 / (lossy / clean)))


def test_times_are_compared_at_the_smallest_fan_out_and_messages_at_all() -> None:
    clean = [make_push(1, (16,), fan_out=b) for b in (3, 2, 1)]
    lossy = [make_push(b, (16,), fan_out=b, loss_ratio=0.5) for b in (3, 2)]
    found = by_part(assess([*clean, *lossy]))
    assert found[RELIABILITY].notes == ("b=2 N=16: 2.00",)
    assert found[MESSAGES].notes == ("b=2 N=16: 2.00, b=3 N=16: 3.00",)
    assert HALVED not in found


def test_runs_without_a_counterpart_on_their_network_are_not_compared() -> None:
    lossy = make_push(2, loss_ratio=0.5)
    assert assess([lossy]) == assess([lossy, make_push(1, fan_out=1)]) == []


@pytest.mark.parametrize(
    ("sizes", "compared"), [((8, 16, 32), (16, 32)), ((4, 8), (8,)), ((8, 12), (12,))]
)
def test_reliability_is_compared_from_16_nodes_on_or_at_the_largest_size(
    sizes: tuple[int, ...], compared: tuple[int, ...]
) -> None:
    found = by_part(assess([make_push(1, sizes), make_push(2, sizes, loss_ratio=0.5)]))
    assert found[RELIABILITY].notes == (", ".join(f"b=2 N={n}: 2.00" for n in compared),)
    assert found[MESSAGES].notes[0].count("N=") == len(sizes)


def test_7_hosts_are_too_few_to_compare_reliability() -> None:
    found = by_part(assess([make_push(1, (7,)), make_push(2, (7,), loss_ratio=0.5)]))
    assert "at least 8 hosts" in found[RELIABILITY].assumption
    assert found[RELIABILITY].skipped.endswith("(here: 7 hosts)")
    assert found[RELIABILITY].conditions["loss_ratio"] == 0.5


def test_only_sizes_that_both_arms_have_are_compared() -> None:
    found = by_part(assess([make_push(1, (16,)), make_push(2, (32,), loss_ratio=0.5)]))
    assert found[RELIABILITY].no_verdict_reasons == ("no sizes in common",)


def test_a_run_that_missed_a_node_leaves_the_mean_time_open() -> None:
    lossy = make_push(2, loss_ratio=0.5)
    lossy.rows.loc[0, "rounds_to_all"] = math.inf
    assert decide(by_part(assess([make_push(1), lossy]))[TIME]) == ["inconclusive"]


@pytest.mark.parametrize("parameters", [{}, {"link_loss_ratio": 0.01}])
def test_the_growth_of_the_time_with_loss_is_predicted_by_the_reference(parameters) -> None:
    sizes = (4, 8, 16, 32, 64)
    times = compute_reference_times(sizes, loss_ratio=0.5)
    rows = add_curves(make_runs(rounds_to_all=times), dict.fromkeys(sizes, 10))
    lossy = make_arm(rows, loss_ratio=0.5, parameters=parameters)
    form, *_ = assess([make_push(1, (16,), parameters=parameters), lossy])
    assert (form.part, form.runs) == (FORM, 300)
    assert form.predicted == pytest.approx(form.measured.value, rel=0.1)
    assert math.isclose(form.predicted, form.measured.value) == (not parameters)


def test_the_prediction_assumes_50_percent_loss() -> None:
    """With b = 1, 2 nodes take 2 rounds. 3 nodes take 2 rounds, and then 1 / (1 - (3/4)^2)."""
    predicted = predict(make_conditions(sizes=[2, 3]))
    assert predicted.pop(FORM) == pytest.approx(math.log((2 + 16 / 7) / 2, 3 / 2))
    assert predicted == {HALVED: 1, RELIABILITY: 2, MESSAGES: 2, TIME: 1}


def test_a_long_delay_skips_the_factor() -> None:
    slow = {"parameters": {"access": "delay_ms=2000"}}
    found = by_part(
        assess([make_push(1, (16,), **slow), make_push(2, (16,), loss_ratio=0.5, **slow)])
    )
    assert "On this network, theory predicts a factor of 1." in found[RELIABILITY].skipped


def test_the_model_has_the_factors_of_the_exact_chain() -> None:
    sampler = ModelSampler(factor=0.05)
    found = by_part(model(sampler))
    drawn = [(row["conditions"], row["runs"]) for row in sampler.drawn]
    assert [(c["nodes"], c["fan_out"], c["loss_ratio"], runs) for c, runs in drawn] == [
        *[(n, 1, 0.5, 200 if n == 64 else 10) for n in (16, 32, 64, 128, 256, 512)],
        (64, 1, 0, 200),
        (64, 2, 0.5, 200),
    ]
    assert [*found] == [FORM, RELIABILITY, TIME, HALVED]
    assert found[RELIABILITY].predicted == pytest.approx(1.98, abs=0.01)


@cache
def make_tables(protocol: str = "push", variant: str = "") -> RunTables:
    """Runs of 8 and 16 hosts without loss in the networks 0 and 1, and with it in 2 and 3."""
    tables = synthetic.latency((8, 16), 10, protocols=dict.fromkeys("ab", synthetic.push))
    is_lossy = tables.runs["protocol"] == "b"
    runs = tables.runs.assign(
        protocol=protocol, loss_ratio=0.5 * is_lossy, boot=tables.runs["cell"]
    )
    hosts = pd.concat([tables.hosts, tables.hosts.assign(boot=tables.hosts["boot"] + 2)])
    networks = [
        {"boot": 0},
        {"boot": 1, "loss": {"0.5": {"dropped": 1, "offered": 1}}},
        {"boot": 2, "loss": {"0.5": {"dropped": 40, "offered": 100}}},
        {"boot": 3, "loss": {"0.5": {"dropped": 152, "offered": 300}}},
    ]
    manifest = {**tables.manifest, "boots": networks, "experiment": {"variant": variant}}
    return replace(tables, runs=runs, hosts=hosts, manifest=manifest)


def test_findings_state_the_loss_that_the_kernel_counted_in_their_lossy_runs() -> None:
    found = by_part(judge([make_tables()], {}))
    assert [each.achieved_loss_ratio for each in found.values()] == [192 / 400] * 4
    assert found[MESSAGES].notes[1:] == ("the kernel dropped 48.0% of 400 packets",)


def test_the_summary_states_the_counted_loss() -> None:
    _, reliability, *_ = assess([make_push(1, (16,)), make_push(2, (16,), loss_ratio=0.5)])
    (row,) = verdict.decide([replace(reliability, achieved_loss_ratio=0.48)], {})
    summary = wording.summarize_part(row, CLAIM.parts[RELIABILITY])
    assert summary.startswith("48.0% of the packets lost: 2.0 times as many rounds")


@pytest.mark.parametrize(
    "manifest",
    [{"evidence": "simulated"}, {"boots": [{"boot": 2}]}, {"boots": ()}],
)
def test_runs_without_counts_of_the_kernel_state_no_loss(manifest: dict[str, object]) -> None:
    tables = make_tables()
    findings = judge([replace(tables, manifest={**tables.manifest, **manifest})], {})
    assert [each.achieved_loss_ratio for each in findings] == [None] * 4


def test_a_manifest_needs_neither_an_experiment_nor_networks() -> None:
    findings = judge([replace(make_tables(), manifest={"data_types": [synthetic.RUMOUR]})], {})
    assert [each.achieved_loss_ratio for each in findings] == [None] * 4


def test_runs_with_twice_the_fan_out_are_compared_too() -> None:
    tables = make_tables()
    doubled = tables.runs.assign(fan_out=tables.runs["fan_out"].mask(tables.runs["cell"] == 3, 4))
    assert (
        by_part(judge([replace(tables, runs=doubled)], {}))[HALVED].notes[0].startswith("b=4 N=16")
    )


def test_the_networks_of_a_file_may_differ_in_their_loss() -> None:
    tables, cells = make_tables(), []
    for index, (loss, nodes) in enumerate(product((0, 0.5), (8, 16))):
        network = manifest_json.to_text(two_subnets.build(hosts=nodes, loss_ratio=loss))
        cells.append({"index": index, "parameters": {}, "network": network})
    tables = replace(tables, manifest={**tables.manifest, "experiment": {"cells": cells}})
    assert by_part(judge([tables], {}))[MESSAGES].runs == 40


def test_a_quick_experiment_does_not_test_the_messages() -> None:
    *others, messages = judge([make_tables("mine", "quick")], {"push": "mine"})
    assert ([each.part for each in others], messages.part) == ([FORM, RELIABILITY, TIME], MESSAGES)
    assert "--quick" in messages.skipped
    assert messages.achieved_loss_ratio is None


def test_without_runs_of_push_the_claim_is_not_run() -> None:
    (finding,) = judge([make_tables("mine", "quick")], {})
    assert finding.part == RELIABILITY
    assert finding.no_verdict_reasons[0].startswith("not run: no runs of push")
