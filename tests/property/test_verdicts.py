"""The five invariants of verdicts in docs/internals/statistics.md, on seeded random experiments."""

from __future__ import annotations

import csv
import math
import re
from dataclasses import replace
from pathlib import Path
from random import Random

import numpy as np
import pytest

import testbed
from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.cli import main
from testbed.errors import UsageError
from testbed.evaluation.effects.comparability import Mismatch, find_mismatches
from testbed.evaluation.entry import evaluate
from testbed.evaluation.rows import cell_summary, figures
from testbed.experiment.expect.bound import HOST_FRACTION_METRICS, Bound
from testbed.experiment.plan.void_reasons import CUT_SHORT
from testbed.reports.terminal import text_tables
from testbed.runner.stored import later_claims
from testbed.verdicts.bounds import censoring
from tests.generated import known_means
from tests.generated import random_claims as claims
from tests.generated.random_claims import extend, read_verdicts, simulate
from tests.tiers import first_seeds

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

OF_THE_RUN = ("run_rounds", "window_rounds", "backlog_bytes", "data_bytes")
RATES = ("core_crossings_per_round", "idle_core_packets_per_round", "data_after_flip")
"""These two groups have the kind "time" or "cost", but are no times or totals of a spread."""
each_engine = pytest.mark.parametrize("engine", claims.ENGINES)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(known_means.MINE)


def judge(tables):
    return [*evaluate(tables).verdicts]


# 1. A verdict covers only what ran.


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(1, of=12))
def test_a_claim_on_a_configuration_without_runs_does_not_hold(seed):
    rng = Random(seed)
    key, ran, lacking = rng.choice(
        [("loss_ratio", 0, 0.3), ("nodes", 6, 8), ("dead_ratio", 0, 0.25)]
    )
    simulate(**{"protocols": "push", "nodes": 6, "repeats": 7, "seed": seed, key: [ran, lacking]})
    result = extend(protocols="pull", **{key: ran})
    metric = rng.choice([m for m in claims.list_metrics(result) if traits(m).kind == "time"])

    def make_claims(value):
        own, both = (f"{names}, {key}={value}" for names in ("push", "push, pull"))
        return [
            f"mean {claims.name_subject(metric, both)} <= 1000",
            f"median traffic({both}) <= 1000",
            f"traffic({own}) <= 100 * traffic(pull)",
        ]

    judged = result.expect(make_claims(lacking))
    assert {*read_verdicts(judged.verdicts).values()} == {"open"}
    assert {*read_verdicts(result.expect(make_claims(ran)).verdicts).values()} == {"holds"}
    script = replace(judged.tables, manifest={**judged.tables.manifest, "script": {}})
    assert {*read_verdicts(judge(script)).values()} == {"open"}


@pytest.mark.ci_cases(1)
@each_engine
def test_a_claim_on_a_size_without_runs_does_not_hold(engine):
    settings = {"protocols": "pull", "nodes": 8, "repeats": 8, "seed": 1}
    result = simulate(**settings, **claims.select_engine(engine), expect="mean rounds_to_all < 99")
    assert [*read_verdicts(result.verdicts).values()] == ["holds"]
    result.tables.manifest["experiment"]["expect"][0]["cells"] = "nodes=16"
    assert [*read_verdicts(judge(replace(result.tables))).values()] == ["open"]


@pytest.mark.thorough
def test_a_comparison_needs_each_baseline_that_it_names():
    simulate(protocols=["push", "topology_aware"], nodes=[6, 8], repeats=4, seed=1)
    result = extend(protocols="pull", nodes=6)
    texts = [f"traffic(topology_aware, nodes={n}) <= 100 * traffic(push, pull)" for n in (6, 8)]
    assert [*read_verdicts(result.expect(texts).verdicts).values()] == ["holds", "open"]


# 2. Cutting runs short never reverses a verdict.


def test_the_second_half_of_a_stopped_run_is_not_as_long_as_the_run():
    settings = {"protocols": "push", "nodes": 24, "fan_out": 1, "loss_ratio": 0.3, "seed": 1}
    short = simulate(**settings, repeats=12, horizon_rounds=8)
    verdicts = short.expect("median rounds_second_half <= 7.9").verdicts
    assert [*read_verdicts(verdicts).values()] in (["open"], ["holds"])
    column = text_tables.make_metric_column(
        figures.make_figure("rounds_second_half"), short.summary
    )
    assert column.cells[0].startswith("not yet")


@pytest.mark.thorough
def test_a_percentile_of_a_stopped_stream_may_be_too_high():
    settings = {"protocols": "push", "nodes": 12, "fan_out": 1, "repeats": 8, "seed": 1}
    settings |= {"kind": "stream", "messages": 3, "interval_s": 1}
    complete, short = (simulate(**settings, horizon_rounds=rounds) for rounds in (100, 1))
    final, early = (claims.collect_values(each, "seconds_to_p50") for each in (complete, short))
    assert (early > final).any()
    # No run is known to take longer than its horizon of 0.5 s.
    texts = [f"median seconds_to_p50 <= {limit}" for limit in (0.6, 0.4)]
    assert [*read_verdicts(short.expect(texts).verdicts).values()] == ["open", "refuted"]


def simulate_complete_and_short(rng, engine):
    settings = claims.draw_experiment(rng, engine)
    complete = simulate(**settings, horizon_rounds=150)
    # A round-based model measures only one of these times.
    times = [*claims.collect_values(complete, "t_last")]
    times = times or [*claims.collect_values(complete, "rounds_to_all")]
    rounds = np.median([*filter(math.isfinite, times)] or [4])
    horizon = max(1, round(rounds * rng.choice([0.3, 0.7, 1])))
    return complete, simulate(**settings, horizon_rounds=horizon)


def is_of_completed_spread(metric, result):
    """The cost of an endless stream is no total, because only the time limit ends it."""
    [row] = result.summary
    if traits(metric).kind == "cost" and "delivery_ratio" in row and row["cost_until"]:
        return False
    if metric in ("most_early_sends", "last_hop", "most_hops"):
        return True
    return traits(metric).kind in ("time", "cost") and metric not in (*OF_THE_RUN, *RATES)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=60))
@each_engine
def test_a_short_run_has_the_complete_value_or_a_lower_bound_of_it(seed, engine):
    complete, short = simulate_complete_and_short(Random(seed), engine)
    final, early = (metrics.per_run(each.tables) for each in (complete, short))
    for metric in claims.list_metrics(short):
        if metrics.load(metric).OF == "run" and is_of_completed_spread(metric, complete):
            bound = Bound(metric)
            rows = censoring.mark_unfinished_runs(bound, early, short.tables)
            least = censoring.find_lower_limits(bound, rows, short.tables)
            excess = censoring.find_overestimates(metric, rows, short.tables)
            least = least.mask(excess > 0, rows[metric] - excess)
            assert not (least > final[metric] + 1e-5).any(), metric
            is_final = least.isna() & rows[metric].notna() & final[metric].notna()
            assert np.allclose(rows[metric][is_final], final[metric][is_final]), metric


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(1, of=40))
@each_engine
def test_a_shorter_time_limit_reverses_only_a_verdict_that_names_it(seed, engine):
    rng = Random(seed)
    complete, short = simulate_complete_and_short(rng, engine)
    texts = []
    for metric in sorted({*claims.list_metrics(complete)} & {*claims.list_metrics(short)}):
        medians = [np.median(claims.collect_values(each, metric)) for each in (complete, short)]
        if medians[0] != medians[1] and math.isfinite(min(medians)):
            # A limit between the two values is the most likely one to change sides.
            limit = np.mean(medians) if math.isfinite(max(medians)) else 1.2 * min(medians)
            texts += claims.make_thresholds(metric, limit)
    texts = [*rng.sample(texts, min(20, len(texts))), "mean coverage >= 90%"]
    before = read_verdicts(complete.expect(texts).verdicts)
    for verdict in short.expect(texts).verdicts:
        if verdict.claim == "expect":
            [(bound, word)] = read_verdicts([verdict]).items()
            if {word, before[bound]} == {"holds", "refuted"}:
                assert not is_of_completed_spread(bound.metric, complete), bound
                assert "time_limit_rounds" in verdict.details[0], bound
            if bound.metric == "coverage":
                was_stopped = short.summary[0]["stopped_runs"] > 0
                assert ("time_limit_rounds" in verdict.details[0]) >= was_stopped


@pytest.mark.parametrize("seed", first_seeds(1, of=8))
def test_no_verdict_uses_a_mean_without_the_unfinished_runs(seed):
    rule = Random(seed).choice(
        [{"retention": "counter"}, {"retention": "infect_and_die", "fan_out": 5}]
    )
    settings = {"protocols": "push", "nodes": 16, "k_counter": 5, "loss_ratio": [0, 0.1]} | rule
    result = simulate(**settings, repeats=40, seed=seed)
    runs = metrics.per_run(result.tables)
    texts = []
    for metric in claims.list_metrics(result):
        if metric in runs and runs[metric][runs["hosts_missed"] > 0].isna().any():
            texts.append(f"mean {metric} <= 10000")
            texts.append(f"{metric}(loss_ratio=0.1) <= 100 * {metric}(loss_ratio=0)")
    assert {*read_verdicts(result.expect(texts).verdicts).values()} == {"open"}


@pytest.mark.thorough
def test_no_verdict_or_ratio_ignores_a_run_that_a_script_did_not_wait_for():
    texts = [
        "mean rounds_to_all <= 20",
        *(f"rounds_to_all <= 20 in {n}% of the runs" for n in (85, 50)),
    ]
    settings = {"protocols": "push", "nodes": 8, "loss_ratio": [0, 0.1], "repeats": 25, "seed": 1}
    tables = simulate(**settings, expect=texts).tables
    assert [*read_verdicts(judge(tables)).values()] == ["holds"] * 3
    runs = tables.runs.copy()
    runs.loc[0, ["voided", "reasons", "causes"]] = [True, "still spreading", CUT_SHORT]
    tables = replace(tables, runs=runs)
    assert [*read_verdicts(judge(tables)).values()] == ["open", "open", "holds"]
    assert Mismatch.OMITTED_UNFINISHED_RUNS in find_mismatches(
        "coverage", cell_summary.summarize_cells(tables)
    )


# 3. The route does not matter.


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("seed", first_seeds(1, of=30))
@each_engine
def test_each_route_gives_the_same_verdicts_on_the_same_runs(seed, engine):
    rng = Random(seed)
    settings = claims.draw_experiment(rng, engine)
    stored = simulate(**settings)
    texts = claims.draw_thresholds(rng, stored, 10)
    direct = read_verdicts(simulate(**settings, expect=texts).verdicts)
    assert read_verdicts(testbed.load(stored.run_dir).expect(texts).verdicts) == direct
    if engine == "event":  # the results of the others cannot be extended
        simulate(**settings | {"repeats": 4})
        extended = extend(repeats=settings["repeats"], expect=texts)
        assert read_verdicts(extended.verdicts) == direct


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(1, of=12))
def test_no_route_decides_a_claim_that_depends_on_a_round_that_the_machine_chose(seed):
    rng = Random(seed)
    delay_ms = rng.choice([0, 20])
    settings = {"protocols": "push", "nodes": 8, "repeats": 6, "access_delay_ms": delay_ms}
    result = simulate(**settings, seed=seed, round_s=0.1)
    names = ["seconds_to_all", "rounds_to_all", *rng.sample(claims.list_metrics(result), 4)]
    texts = [f"mean {claims.name_subject(name)} <= 100000" for name in names]
    # Emulation stores these runs if the round is "auto", and the machine is fast.
    stated = simulate(**settings, seed=seed, round_s=0.1, expect=texts).tables
    for tables in (stated, result.tables):
        tables.manifest["experiment"]["cells"][0]["run"]["round_s"] = None
    [later] = later_claims.apply_claims(result.run_dir, [replace(result.tables)], texts)
    words = read_verdicts(judge(replace(stated)))
    assert words == read_verdicts(judge(later))
    assert [*words.values()][:2] == ["open", "open" if delay_ms else "holds"]


ADDITIONS = (
    {"protocols": "centralized"},
    {"protocols": "./mine.py"},
    {"protocols": "pull"},
    {"nodes": 20},
    {"loss_ratio": 0.1},
)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=30))
def test_an_extension_changes_only_what_it_names(seed):
    """Both `hierarchy` and most protocols have a setting `fan_out`."""
    rng = Random(seed)
    first, other = (("./mine.py", ADDITIONS[0]), ("centralized", ADDITIONS[1]))[seed % 2]
    settings = {"topology": "hierarchy", "nodes": 18, "fan_out": 3, "repeats": 1, "seed": seed}
    [stored] = read_conditions(simulate(protocols=first, **settings).tables).values()
    additions = [other, *rng.sample(ADDITIONS[2:], 1 + seed // 2 % 2)]
    rng.shuffle(additions)
    for addition in additions:
        result = extend(**addition)
    for cell in read_conditions(result.tables).values():
        assert cell.parameters == stored.parameters
        if cell.protocol == stored.protocol:
            assert cell.options == stored.options
        elif first == "centralized":
            assert cell.options["fan_out"] != 3


@pytest.mark.thorough
def test_a_suggested_command_does_not_drop_the_values_of_an_earlier_step(capfd):
    settings = {"protocols": "push", "nodes": 16, "horizon_rounds": 1, "repeats": 5, "seed": 1}
    simulate(**settings, loss_ratio=0.5)
    claim = ["--expect", "mean rounds_to_all <= 20", "--no-plots"]
    main(["simulate", "--extend", "latest", "--set", "nodes=18", *claim])
    assert "longer: testbed simulate latency" in capfd.readouterr().out
    main(["simulate", "--extend", "latest", "--set", "loss_ratio=0.4", *claim])
    assert "longer: run it again with" in capfd.readouterr().out


# 4. The views agree.


@pytest.mark.thorough
def test_a_mean_with_missed_hosts_is_not_printed_as_100_percent(capfd):
    options = "--protocol tree --set k=64 --set repair=none --set loss_ratio=0.004 --seed 1"
    claim = ["--set", "nodes=32", "--expect", "mean coverage >= 1%", "--no-plots"]
    main(["simulate", "latency", *options.split(), *claim])
    assert re.search(r"holds +99\.\d+% \[9\d\.\d+, 100\.0+\]", capfd.readouterr().out)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("seed", first_seeds(1, of=40))
@each_engine
def test_the_views_of_a_result_give_the_same_value_or_withhold_it(seed, engine):
    rng = Random(seed)
    complete, short = simulate_complete_and_short(rng, engine)
    for result in (complete, short):
        [row] = result.summary
        names = rng.sample(claims.list_metrics(result), 6)
        result.report("chosen.csv", metrics=names)
        [record] = csv.DictReader(Path("chosen.csv").read_text().splitlines())
        judged = result.expect([f"mean {claims.name_subject(name)} >= 0" for name in names])
        for name, bound in zip(names, judged.summary[0]["bounds"], strict=True):
            mean = row[name]["mean"]
            if record[f"{name}_mean"]:
                assert float(record[f"{name}_mean"]) == pytest.approx(mean), name
            if bound["measured"] is not None:
                assert bound["measured"] == pytest.approx(mean), name
                assert record[f"{name}_mean"], name
    final = metrics.per_run(complete.tables)
    for name in claims.list_metrics(short):
        figure = figures.make_figure(name)
        [text] = text_tables.make_metric_column(figure, short.summary).cells
        if traits(name).is_infinite_if_missed and (shown := re.match(r">([\d.]+)", text)):
            unfinished = np.isinf(metrics.per_run(short.tables)[name])
            assert (final[name][unfinished] * figure.factor >= float(shown[1])).all(), name


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(1, of=8))
def test_a_ratio_needs_the_same_percentage_of_hosts_on_both_sides(seed):
    rng = Random(seed)
    metric, percents = rng.choice(HOST_FRACTION_METRICS), rng.sample([50, 75, 90], 2)
    settings = {"protocols": "push", "nodes": 16, "repeats": 6, "seed": seed, "metrics": [metric]}
    one, other, same = (
        simulate(**settings, expect=f"mean {metric} {percent}% <= 100").run_dir
        for percent in (*percents, percents[0])
    )
    with pytest.raises(UsageError, match=f"{min(percents)}% and {max(percents)}%"):
        testbed.compare(one, other, metrics=[metric])
    comparison = testbed.compare(one, other)
    assert metric not in {*comparison.differences["metric"]}
    assert not (abs(comparison.effects["ratio"].dropna() - 1) > 1e-9).any()
    [note] = testbed.compare(one, same, metrics=[metric]).differences["note"]
    assert f"{percents[0]}%" in note


# 5. A false claim on a mean holds in at most 5% of the experiments.


@pytest.mark.parametrize("name", known_means.CASES)
@pytest.mark.thorough
def test_few_false_claims_on_a_mean_hold(name, tmp_path):
    """If 5% of the verdicts are wrong, 40 trials have over 7 wrong ones once in 1,400 times."""
    case = known_means.CASES[name]
    pool = known_means.simulate_pool(case, 600, 1, tmp_path)
    counts = known_means.count_verdicts(case, pool, 40, np.random.default_rng(1))
    assert counts["false <"]["holds"] <= 7 and counts["false >"]["holds"] <= 7
    assert counts["loose"]["holds"] >= 30


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=30))
def test_a_verdict_allows_for_a_source_whose_only_copy_is_lost(seed):
    """The source stops after its first copy in 1 of k runs."""
    rng = Random(seed)
    k, loss = rng.choice([10, 12, 20]), rng.choice([0.1, 0.2])
    protocol = rng.choice(["push", "topology_aware", "./mine.py"])
    settings = {"retention": "coin", "k_counter": k, "loss_ratio": loss, "repeats": 20}
    missed = loss / k * 23 / 24
    false = [f"mean residue < {missed}", f"mean hosts_missed < {24 * missed}"]
    result = simulate(protocols=protocol, nodes=24, seed=seed, **settings, expect=false)
    assert "holds" not in read_verdicts(result.verdicts).values()


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=30))
@each_engine
def test_equal_runs_of_a_random_protocol_do_not_prove_their_value(seed, engine):
    settings = {"nodes": [14, 16, 18], "timing": "sync", "repeats": 5, "fan_out": 4 + seed % 2}
    result = simulate(protocols="push", seed=seed, **settings | claims.select_engine(engine))
    for row in result.summary:
        for entry in (row["rounds_to_all"], row["rounds_to_half"]):
            assert entry["low"] is None or entry["low"] < entry["mean"] < entry["high"]


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("settings", "false"),
    [
        # A repair takes about 3 s, so the true mean is 0.044 s.
        ({"protocols": "srm", "nodes": 16, "repeats": 50, "seed": 1}, "seconds_to_all <= 0.035"),
        (
            {"protocols": "srm", "nodes": 16, "repeats": 50, "seed": 1, "horizon_rounds": 2},
            "seconds_to_all <= 0.035",
        ),
        # In 0.7% of the runs, one of 7 copies is lost and sent again after 1 s.
        ({}, "seconds_to_all <= 0.005"),
        ({}, "most_sends <= 7"),
        ({}, "traffic <= 1.75"),
        ({}, "core_packets_per_multicast <= 8"),
    ],
)
def test_runs_that_lost_no_packet_do_not_confirm_their_mean(settings, false):
    usual = {"protocols": "centralized", "nodes": 8, "repeats": 10, "seed": 2, "loss_ratio": 0.001}
    result = simulate(**usual | settings, expect=f"mean {false}")
    assert max(claims.collect_values(result, "seconds_to_all")) < 0.001
    assert [*read_verdicts(result.verdicts).values()] == ["open"]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("claim", "settings"),
    [
        ("mean rounds_to_all <= 4", {}),
        ("mean traffic <= 16", {"retention": "rounds"}),
        ("mean coverage >= 95%", {"retention": "rounds", "loss_ratio": 0.1}),
        ("core_packets_per_multicast <= 90", {"protocols": "tree"}),
    ],
)
def test_a_true_claim_holds_after_the_advised_runs(claim, settings):
    settings = {"protocols": "push", "nodes": 8, "repeats": 10, "seed": 12} | settings
    verdicts = simulate(**settings, expect=claim).verdicts
    [needed] = (each.needed_runs for each in verdicts if each.claim == "expect")
    assert [*read_verdicts(extend(repeats=needed).verdicts).values()] == ["holds"]
