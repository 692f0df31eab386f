"""No claim is refuted by runs that leave its assumptions, however they leave them."""

from __future__ import annotations

import json
import math
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

import testbed
from testbed import claims, experiment
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.claims.rules.three_levels import SPREAD
from testbed.experiment.faults import Fault
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.verdicts import selection
from testbed.verdicts.claim import Claim
from testbed.verdicts.verdict import NOT_RUN, REFUTED, VERIFIED
from tests.tiers import further
from topologies.formats import manifest_json

pytestmark = pytest.mark.long

TIMES = {"C1", "C3", "C12", "hierarchy"}
"""They say O(log N) on any network that connects all hosts without queues."""
LOADS = {"C11", "C12", "C22", "backbone"}
FACTORS = {"C5", "C6"}
"""They compare runs on the same network."""
BOUNDED = {"C3"}
"""Nothing that links do makes a host send more."""

ON_LINKS: dict[str, tuple[dict[str, Any], set[str]]] = {
    "between routers": ({"link_loss_ratio": 0.3}, TIMES | LOADS | FACTORS),
    "core": ({"core": "loss_ratio=0.3"}, TIMES | LOADS | FACTORS),
    "towards the core": ({"core_up": "loss_ratio=0.3"}, TIMES | LOADS | FACTORS),
    "uplinks": ({"access_up": "loss_ratio=0.3"}, TIMES | LOADS | FACTORS),
    "one link": ({"links": "h1 loss_ratio=0.4"}, TIMES | LOADS | FACTORS),
    "classes": ({"host_classes": "50% loss_ratio=0.4"}, TIMES | LOADS | FACTORS),
    # The growth of C12's load needs no prediction.
    "bursts": ({"access": "loss_ratio=0.3,burst_packets=20"}, BOUNDED | {"C12", "hierarchy"}),
    "corruption": ({"access": "corrupt_ratio=0.3"}, BOUNDED),
    "queues": ({"access": "delay_ms=1,queue_packets=1"}, BOUNDED),
    "rates": ({"access": "rate_mbit=0.001"}, BOUNDED),
    "duplicates": ({"access": "duplicate_ratio=0.5"}, TIMES | {"usenet"}),
    # With this delay, a run of 40 rounds may miss a node.
    "delay": ({"access": "", "access_up": "", "access_delay_ms": 3000.0}, BOUNDED),
}
"""Departures by the topology's parameters, each with the claims of which a part still applies."""

FAULTS = (
    Fault("loss", at_s=0.0, nodes="all", loss_ratio=0.5),
    Fault("drop", at_s=0.0, nodes=0.5),
    Fault("weather", at_s=0.0, profile=()),
    Fault("link_down", at_s=0.0, router="r1"),
    Fault("partition", at_s=0.0, sets=(0.5,)),
    Fault("churn", leave_ratio=0.2, away_rounds=5.0),
)

CLAIMS = [
    claim
    for claim in (claims.load(name).CLAIM for name in claims.names())
    if claim.experiments and claim.id != "twins"  # which compares any runs with their twins
    if claim.id != "limits"  # which rejects all other settings
]


@cache
def shipped(name: str) -> list[Conditions]:
    """The cells of an experiment at its smallest size."""
    cells = json.loads(json.dumps(experiment.load(name).manifest()))["cells"]
    fewest = min(cell["nodes"] for cell in cells)
    return [cell_conditions.parse_conditions(cell) for cell in cells if cell["nodes"] == fewest]


def applies(claim: Claim, cell: Conditions) -> bool:
    """Whether a part of the claim would judge a run of this cell that missed a node."""
    rows = pd.DataFrame({"nodes": [cell.nodes], "voided": False, "delivery_ratio": 0.5})
    arm = selection.ComparableRuns(cell.protocol, {"evidence": "emulated"}, rows, cells=(cell,))
    parts = [name for name, part in claim.parts.items() if not part.check]
    return any(claim.outside(part, arm) is None for part in parts if part not in MODELLED[claim.id])


MODELLED: dict[str, tuple[str, ...]] = {claim.id: () for claim in CLAIMS} | {
    "C15": ("requests: form", "requests: constant")
}
"""Parts without assumptions, because no runs judge them."""


def still_judged(depart: Any) -> set[str]:
    return {
        claim.id
        for claim in CLAIMS
        for name in claim.experiments
        if any(applies(claim, depart(cell)) for cell in shipped(name))
    }


def test_every_claim_applies_to_its_own_experiments() -> None:
    for claim in CLAIMS:
        for name in {*claim.experiments} - {SPREAD}:  # its runs are only shown
            assert any(applies(claim, cell) for cell in shipped(name)), (claim.id, name)


@pytest.mark.thorough
@pytest.mark.parametrize("way", ON_LINKS)
def test_only_some_claims_apply_if_links_are_impaired(way: str) -> None:
    parameters, expected = ON_LINKS[way]
    found = still_judged(lambda cell: replace(cell, parameters={**cell.parameters, **parameters}))
    assert found - {"radio"} == expected  # a radio field has no links between routers
    assert "radio" not in found or {*parameters} & {"link_loss_ratio", "core", "core_up"}


@pytest.mark.thorough
def test_loss_on_every_link_is_no_uniform_loss() -> None:
    def depart(cell: Conditions) -> Conditions:
        return replace(cell, loss_ratio=0.1, parameters={**cell.parameters, "loss": "per_link"})

    assert still_judged(depart) == TIMES | LOADS


@pytest.mark.thorough
def test_a_file_with_lossy_links_counts_like_the_parameter() -> None:
    def depart(cell: Conditions) -> Conditions:
        lossy = replace(cell, parameters={**cell.parameters, "access_up": "loss_ratio=0.3"})
        return replace(cell, parameters={}, network=manifest_json.to_text(lossy.graph))

    assert still_judged(depart) == TIMES | LOADS | FACTORS


@pytest.mark.thorough
@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.kind)
def test_no_claim_applies_with_a_further_fault(fault: Fault) -> None:
    found = still_judged(lambda cell: replace(cell, faults=(*cell.faults, fault)))
    # C7 sorts its runs by their faults first. SRM's losses are made by the fault `loss`.
    assert found <= {"C7"} | ({"C15", "C16"} if fault.kind == "loss" else set())


def simulated(folder: Path, name: str, *settings: str, **more: Any) -> RunTables:
    loaded = experiment.load(name, settings=settings, **more)
    return run_directory.load(
        simulation.simulate(loaded, seed=1, folder=folder, progress=Progress())
    )


def verdicts(claim: str, tables: RunTables) -> list[Any]:
    return claims.decide_claims(claims.on_experiment(claim, tables))


SMALL = ("nodes=4,8,16,32,64", "rounds=200")


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("settings", "reaching"),
    [(("loss=per_link", "loss_ratio=0.1"), 0.81), further(("core_up=loss_ratio=0.5",), 0.5)],
)
def test_loss_before_the_core_scales_its_load(
    tmp_path: Path, settings: tuple[str, ...], reaching: float
) -> None:
    tables = simulated(tmp_path, "core_load", *SMALL, *settings)
    (constant,) = (row for row in verdicts("C11", tables) if row.part == "constant")
    (load,) = (row for row in verdicts("C12", tables) if row.part == "load: constant")
    assert constant.verdict == VERIFIED
    assert load.predicted == pytest.approx(4 * reaching) and load.low < load.predicted < load.high


FEW = ("nodes=4,8,16,32,64", "repeats=10", "protocol=push")


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("claim", "name", "settings", "assumed"),
    [
        ("C13", "slow_link", ("link_loss_ratio=0.2", "nodes=4,8,32"), "no packets are lost"),
        ("C13", "slow_link", ("check_ms=300", "nodes=4,8,32"), "before the shortest timeout"),
        ("C15", "rmtp_status", ("link_loss_ratio=0.3", "messages=3", "nodes=8"), "into their"),
        ("C11", "core_load", ("payload_bytes=2000", "nodes=4", "rounds=5"), "one packet"),
        ("C1", "latency", (*FEW, "horizon_rounds=2"), "enough time to finish"),
        ("C1", "latency", (*FEW, "retention=infect_and_die"), "never stop"),
        (
            "membership",
            "membership",
            ("protocol=cassandra", "nodes=8", "messages=22"),
            "45 s after",
        ),
        ("bayou", "meeting_room", ("linger_rounds=0", "nodes=4", "repeats=10"), "linger_rounds"),
        ("C12", "core_load", ("nodes=4", "rounds=9", "replacement=false", "fan_out=3"), "(b - 1)"),
        ("C7", "early_death", ("loss_ratio=0.5", "repeats=10"), "no packets are lost"),
    ],
)
def test_runs_outside_the_assumptions_get_their_name_and_no_verdict(
    tmp_path: Path, claim: str, name: str, settings: tuple[str, ...], assumed: str
) -> None:
    rows = verdicts(claim, simulated(tmp_path, name, *settings))
    assert REFUTED not in {row.verdict for row in rows}
    assert any(assumed in row.assumption and row.verdict == NOT_RUN for row in rows)


def test_a_horizon_that_has_grown_excuses_no_missed_host() -> None:
    cell = replace(shipped("latency")[0], loss_ratio=0.9)
    for rounds, excused in ((40, True), (640, False)):
        run = {"nodes": cell.nodes, "voided": False, "rounds_to_all": math.inf, "round_s": 0.5}
        rows = pd.DataFrame([run | {"run_rounds": rounds}])
        arm = selection.ComparableRuns("push", {"evidence": "simulated"}, rows, cells=(cell,))
        assert bool(claims.load("C1").CLAIM.outside("form", arm)) == excused


@pytest.mark.thorough
def test_a_fan_out_that_covers_the_smallest_group_refutes_no_growth(tmp_path: Path) -> None:
    settings = ("nodes=4,8,16,32,64", "protocol=topology_aware", "replacement=false", "fan_out=3")
    tables = simulated(tmp_path, "latency", *settings, repeats=30)
    (row,) = (row for row in verdicts("C12", tables) if row.part == "time: form")
    assert row.measured > 0.5 and "begin with 12 nodes" in row.reasons[0]


def test_the_sides_of_a_partition_are_read_as_tuples() -> None:
    cell = cell_conditions.parse_conditions({"faults": [{"kind": "partition", "sets": [[0, 1]]}]})
    assert cell.faults[0].sets == ((0, 1),)


@pytest.mark.thorough
def test_one_line_and_the_json_name_the_assumption(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    loaded = experiment.load("slow_link", settings=["loss_ratio=0.1,0.2", "nodes=8"], repeats=2)
    outcome = simulation.run(loaded, folder=tmp_path, progress=Progress(), seed=1, plots=False)
    replace(outcome, details=True).show()
    shown = " ".join(capsys.readouterr().out.split())
    assert (
        shown.count("it assumes that no packets are lost (here: loss 10%); remove loss_ratio") == 1
    )
    assert [row["assumption"] for row in outcome.document()["verdicts"]] == ["no packets are lost"]


@pytest.mark.thorough
def test_runs_that_differ_in_a_setting_of_the_run_are_not_pooled(tmp_path: Path) -> None:
    def runs(**more: Any) -> RunTables:
        small = {"nodes": 8, "repeats": 2, "plots": False, "results": tmp_path, "seed": 1}
        return testbed.simulate("latency", protocols="push", **small, **more).tables

    usual, slow, longer = runs(), runs(check_ms=2000), runs(round_s=2)
    arms = selection.select_dissemination_arms([usual, slow, longer], "push")
    assert [(arm.conditions["check_ms"], arm.runs) for arm in arms] == [(0, 4), (2000, 2)]
    assert (
        len(selection.select_dissemination_arms([slow, runs(check_ms=2000, round_s=2)], "push"))
        == 2
    )


def small_runs(name: str, folder: Path, *settings: str) -> RunTables:
    loaded = experiment.load(name, settings=settings)
    path = simulation.simulate(loaded, seed=1, folder=folder, progress=Progress())
    return run_directory.load(path)


def test_one_form_of_gossip_does_not_stand_for_every_form(tmp_path: Path) -> None:
    tables = small_runs("in_step", tmp_path, "protocol=push", "nodes=8,16", "repeats=10")
    (reason,) = (row.reasons[0] for row in claims.judge(["C8"], [tables]) if row.assumption)
    assert "no runs of pull or push_pull" in reason


def test_the_remedy_for_loss_ratio_blames_no_link(tmp_path: Path) -> None:
    settings = "protocol=tree", "nodes=8", "repeats=2", "loss_ratio=0.2"
    rows = claims.judge(["C13", "C15"], [small_runs("ack_implosion", tmp_path, *settings)])
    reasons = [row.reasons[0] for row in rows if row.assumption]
    assert reasons and not any("remove" in reason for reason in reasons), reasons
