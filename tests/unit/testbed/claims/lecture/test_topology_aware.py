"""C12 on synthetic runs: supported when true, and each of its rules can fail."""

from __future__ import annotations

import math
from collections.abc import Callable
from pathlib import Path

import pytest

from agents import registry
from testbed import claims, experiment
from testbed.analysis import metrics
from testbed.evaluation.rows import cell_summary
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.verdicts.verdict import Verdict
from tests import synthetic

pytestmark = pytest.mark.long

SIZES = (8, 16, 32, 64, 128)


def judged(*tables: RunTables) -> dict[str, Verdict]:
    return {v.part: v for v in claims.judge(["C12"], list(tables))}


@pytest.fixture(scope="module")
def spread() -> RunTables:
    return synthetic.latency(SIZES, 80)


@pytest.fixture(scope="module")
def true(spread: RunTables) -> dict[str, Verdict]:
    return judged(synthetic.core_load(), spread, synthetic.latency((256,), 30))


def test_topology_aware_choice_is_supported(true: dict[str, Verdict]) -> None:
    assert {part: v.verdict for part, v in true.items()} == {
        "load: form": "supported",
        "load: constant": "supported",
        "load: while spreading": "supported",
        "time: form": "supported",
        "time: constant": "supported",
    }


def test_the_load_is_predicted_as_two_b(true: dict[str, Verdict]) -> None:
    load = true["load: constant"]
    assert load.predicted == 4.0
    assert load.margin == pytest.approx((3.8, 4.2))
    assert 3.6 < load.low < load.high < 4.4


def test_the_slowdown_is_predicted_by_the_reference(true: dict[str, Verdict]) -> None:
    assert true["time: constant"].predicted == pytest.approx(1.19, abs=0.03)


@pytest.mark.thorough
def test_choosing_uniformly_refutes_the_load_and_the_slowdown() -> None:
    always = {"push": synthetic.uniform_chance, "topology_aware": synthetic.uniform_chance}
    wrong = {"push": synthetic.push, "topology_aware": synthetic.push}
    found = judged(
        synthetic.core_load(chances=always), synthetic.latency(SIZES, 120, protocols=wrong)
    )
    assert found["load: constant"].verdict == "refuted"
    assert found["load: constant"].measured > 100
    assert found["time: constant"].verdict == "refuted"


@pytest.mark.parametrize(
    "chance",
    [
        pytest.param(lambda n: 2 / n * math.log(n, 16), id="load grows like log N"),
        pytest.param(lambda n: 2 / n * (1.25 if n == 64 else 1), id="one size is off"),
        pytest.param(lambda n: 4 / n, id="twice too often outside"),
        pytest.param(lambda n: 1 / n, id="half as often outside"),
    ],
)
def test_a_load_that_is_not_two_b_at_every_size_is_refuted(chance: Callable[[int], float]) -> None:
    found = judged(synthetic.core_load(rounds=1500, chances={"topology_aware": chance}))
    assert found["load: constant"].verdict == "refuted"


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("load", "verdict", "words"),
    [
        (lambda n: 2, "supported", "is constant"),
        (lambda n: 8, "supported", "is constant"),
        (lambda n: 4 + n / 200, "inconclusive", "grows"),
        (math.log2, "refuted", "grows like log N"),
        (lambda n: n / 4, "refuted", "grows like N"),
    ],
)
def test_load_growth_is_judged_independently_of_its_constant(
    load: Callable[[int], float], verdict: str, words: str
) -> None:
    chances = {"topology_aware": lambda n: load(n) / (2 * n)}
    found = judged(synthetic.core_load(rounds=1500, chances=chances))
    assert found["load: form"].verdict == verdict
    assert found["load: form"].shown.startswith(f"the core load {words}")
    assert "O(1)" not in found["load: constant"].summary


@pytest.mark.parametrize(
    ("load", "verdict"),
    [
        (lambda n: 4, "supported"),
        (lambda n: 50 + math.log(n), "inconclusive"),
        (lambda n: max(n, 32) ** 0.15, "refuted"),
    ],
)
def test_the_load_of_a_replacement_must_pass_the_growth_test(load, verdict: str) -> None:
    chances = {"topology_aware": lambda n: 2 * load(n) / load(16) / n}
    tables = [synthetic.core_load(rounds=20_000, chances=chances)]
    rows = claims.judge(["C12"], tables, {"topology_aware": "topology_aware"})
    assert [row.verdict for row in rows if row.part == "load: form"] == [verdict]


def test_a_small_but_significant_rise_is_named_as_the_reason() -> None:
    """The printed interval excludes N^0.0144, so that cannot be the reason."""
    chances = {"topology_aware": lambda n: 2 / n * (1.006 if n == 256 else 1)}
    tables = [synthetic.core_load(rounds=20_000, chances=chances)]
    rows = claims.judge(["C12"], tables, {"topology_aware": "topology_aware"})
    [form] = (row for row in rows if row.part == "load: form")
    assert form.verdict == "inconclusive" and form.high < 0.0144
    assert "because the load with 256 hosts is significantly higher" in form.reasons[0]


def test_the_reason_names_the_size_whose_load_is_off() -> None:
    chances = {"topology_aware": lambda n: 2 / n * (1.6 if n == 256 else 0.9)}
    found = judged(synthetic.core_load(rounds=600, chances=chances))
    assert found["load: constant"].reasons[0].startswith("with 256 hosts, the load is 6.")
    assert found["load: constant"].measured > 6
    assert found["load: constant"].margin == pytest.approx((3.2, 4.8))


def test_a_hundred_rounds_are_too_few_to_show_a_constant_load() -> None:
    found = judged(synthetic.core_load(rounds=100))["load: constant"]
    assert found.verdict == "inconclusive"
    assert "rounds per size may give a verdict" in found.reasons[0]


def test_one_size_outside_the_interval_is_enough_to_withhold_support() -> None:
    chances = {"topology_aware": lambda n: (1.2 if n == 256 else 1.0) * 2 / n}
    assert judged(synthetic.core_load(chances=chances))["load: constant"].verdict != "supported"


def test_a_topology_aware_push_that_stops_is_refuted() -> None:
    wrong = {"push": synthetic.push, "topology_aware": synthetic.push_for_one_round}
    found = judged(synthetic.latency(SIZES, 60, protocols=wrong))
    assert found["time: form"].verdict == "refuted"
    assert found["time: constant"].verdict == "inconclusive"


@pytest.mark.thorough
def test_a_subnet_that_waits_too_long_is_refuted_in_the_constant() -> None:
    def waits(nodes: int, fan_out: int, rng: object) -> object:
        drawn = synthetic.topology_aware(nodes, fan_out, rng)  # type: ignore[arg-type]
        late = [
            t + (2.0 if host >= nodes // 2 else 0.0) for host, t in enumerate(drawn.infected_at)
        ]
        return drawn._replace(infected_at=late)

    tables = synthetic.latency(
        SIZES,
        80,
        protocols={"push": synthetic.push, "topology_aware": waits},  # type: ignore[dict-item]
    )
    assert judged(tables)["time: constant"].verdict == "refuted"


def test_without_push_there_is_no_slowdown_to_judge() -> None:
    tables = synthetic.latency(SIZES, 20, protocols={"topology_aware": synthetic.topology_aware})
    assert judged(tables)["time: constant"].reasons[0].startswith("not run: no runs of push")


@pytest.mark.parametrize(("topology", "verdict"), [("hierarchy", "supported"), ("star", "refuted")])
def test_two_b_is_the_load_of_a_core_with_two_branches(topology: str, verdict: str) -> None:
    assert judged(synthetic.core_load(topology=topology))["load: constant"].verdict == verdict


def test_a_network_without_a_core_is_told_to_name_one() -> None:
    found = judged(synthetic.core_load(rounds=100, topology="ring"))
    assert (
        "has no core; name one, such as its busiest router: core=r0"
        in found["load: constant"].reasons[0]
    )


@pytest.mark.thorough
def test_the_whole_family_is_judged_together(spread: RunTables) -> None:
    alone = judged(synthetic.core_load())["load: constant"]
    together = {(v.claim, v.part): v for v in claims.judge([], [synthetic.core_load(), spread])}[
        ("C12", "load: constant")
    ]
    assert alone.level >= together.level


def test_a_report_of_each_first_copy_to_one_node_is_refuted(tmp_path: Path) -> None:
    """Saturated rounds have no first copies, so they cannot show this load."""
    source = registry.load("topology_aware").path.read_text(encoding="utf-8")
    reports = "[*(new := self.rumours.hear(message)), *[Send(0, message)] * len(new)]"
    file = tmp_path / "reports.py"
    file.write_text(
        source.replace("    TYPE = 0x11\n", "")
        .replace("Protocol, View", "Protocol, Send, View")
        .replace("self.rumours.hear(message)", reports)
    )
    loaded = experiment.load("latency", protocols=[str(file)], settings=["nodes=128"], repeats=10)
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    rows = claims.judge(["C12"], [run_directory.load(path)], {"topology_aware": "reports"})
    assert {row.part: row.verdict for row in rows}["load: while spreading"] == "refuted"


@pytest.mark.thorough
@pytest.mark.parametrize("first", [2, None])
def test_a_subnet_that_stays_small_refutes_the_time(first: int | None, tmp_path: Path) -> None:
    """It waits about N/16 rounds. A small subnet that grows with the others does not."""
    hosts = [[first or n // 2, n, n] for n in (5, 11, 23, 47, 95)]
    settings = ["topology=star", "subnets=3", f"hosts_per_subnet={hosts}"]
    loaded = experiment.load("latency", protocols=["topology_aware"], settings=settings, repeats=40)
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress(), thin=True)
    time = judged(run_directory.load(path))["time: form"]
    assert (time.verdict == "refuted") == bool(first)
    assert any("rounds for one, about N/" in reason for reason in time.reasons) == bool(first)
    assert time.refutation.endswith("about N/16" if first else "")


def test_packets_that_are_lost_before_the_core_are_not_its_load(tmp_path: Path) -> None:
    settings = ["nodes=16", "loss_ratio=0.3", "loss=per_link"]
    loaded = experiment.load("latency", protocols=["topology_aware"], settings=settings, repeats=10)
    tables = run_directory.load(
        simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    )
    (row,) = cell_summary.summarize_cells(tables)
    counted, sent = (row[f"core_{kind}_per_round"]["mean"] for kind in ("packets", "crossings"))
    assert counted < 0.7 * sent
    assert judged(tables)["load: while spreading"].measured == pytest.approx(counted, rel=0.15)


def test_runs_shorter_than_a_round_have_the_load_of_the_table(tmp_path: Path) -> None:
    loaded = experiment.load(
        "latency", protocols=["topology_aware"], settings=["nodes=6"], repeats=40
    )
    tables = run_directory.load(
        simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    )
    assert metrics.per_run(tables)["rounds_to_all"].min() < 1
    (row,) = cell_summary.summarize_cells(tables)
    counted = row["core_packets_per_round"]["mean"]
    assert judged(tables)["load: while spreading"].measured == pytest.approx(counted)


AT_ONCE = """
from agents.api import Send
from agents.protocols import topology_aware


class AtOnce(topology_aware.TopologyAware):
    def multicast(self, payload, now):
        id, store = self.new_id()
        copy = topology_aware.LocalRumour(*id, body=payload)
        sends = [Send(node, copy) for node in range(self.view.nodes) if node != self.view.me]
        return [*self.rumours.begin(id, payload), store, *sends]
"""


def test_a_multicast_that_is_over_within_a_round_has_its_load_in_that_round(tmp_path: Path) -> None:
    """A central sender's copies to the other subnet are N/2 packets at the core."""
    file = tmp_path / "at_once.py"
    file.write_text(AT_ONCE)
    settings = ["nodes=8,16,32,64"]
    loaded = experiment.load("latency", protocols=[str(file)], settings=settings, repeats=10)
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    rows = claims.judge(["C12"], [run_directory.load(path)], {"topology_aware": "at_once"})
    (load,) = (row for row in rows if row.part == "load: while spreading")
    assert load.verdict == "refuted" and "4 to 32 packets per round" in load.shown
