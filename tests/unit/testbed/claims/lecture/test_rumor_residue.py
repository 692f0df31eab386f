"""C17 on runs in free timing: the equations' fractions hold, and other rules' do not."""

from __future__ import annotations

import dataclasses
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from testbed import claims, experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.verdicts.verdict import INCONCLUSIVE, REFUTED, VERIFIED, Verdict

pytestmark = pytest.mark.long

FREE = ("free: form", "free: constant", "free: traffic")


@cache
def runs(*settings: str) -> RunTables:
    """The experiment, simulated."""
    small = ("nodes=128", "repeats=80", "horizon_rounds=24", "linger_rounds=24")
    loaded = experiment.load("rumor_residue", settings=[*small, *settings])
    with TemporaryDirectory() as name:
        progress = Progress()
        path = simulation.simulate(loaded, seed=2, folder=Path(name), progress=progress, thin=True)
        return run_directory.load(path)


def judged(tables: RunTables) -> dict[str, Verdict]:
    return {row.part: row for row in claims.judge(["C17"], [tables]) if row.part in FREE}


@pytest.mark.thorough
def test_the_fractions_of_the_equations_hold_in_free_timing() -> None:
    rows = judged(runs())
    assert {part: row.verdict for part, row in rows.items()} == dict.fromkeys(FREE, VERIFIED)
    assert all(row.runs == 240 for row in rows.values())


@pytest.mark.thorough
def test_blind_spreaders_are_not_judged_and_refute_the_claim_if_mislabelled() -> None:
    """Blind spreaders are no runs of the claim, and under its name they refute it."""
    blind = runs("protocol.rumor.feedback=false")
    assert {row.verdict for row in judged(blind).values()} == {INCONCLUSIVE}
    options = blind.runs["options"].str.replace('"feedback": false', '"feedback": true')
    disguised = dataclasses.replace(blind, runs=blind.runs.assign(options=options))
    rows = judged(disguised)
    assert rows["free: constant"].verdict == rows["free: form"].verdict == REFUTED


def test_messages_that_are_no_updates_would_refute_the_traffic() -> None:
    tables = runs()
    all_of_them = tables.runs.assign(updates=tables.runs["traffic"])
    assert judged(dataclasses.replace(tables, runs=all_of_them))["free: traffic"].verdict == REFUTED


@pytest.mark.parametrize("patience", ["1", "1,2"])
def test_the_claim_is_inconclusive_without_runs_for_each_k(patience: str) -> None:
    tables = runs()
    kept = tables.runs["options"].str.extract(r'"k_counter": (\d)')[0].isin(patience.split(","))
    rows = judged(dataclasses.replace(tables, runs=tables.runs[kept]))
    assert {row.verdict for row in rows.values()} == {INCONCLUSIVE}
    assert "no runs of push with feedback and interest = coin" in rows["free: form"].reasons[0]


def test_a_rumor_that_never_misses_a_node_refutes_the_fractions() -> None:
    tables = runs()
    rows = judged(dataclasses.replace(tables, runs=tables.runs.assign(residue=0.0)))
    assert rows["free: constant"].verdict == REFUTED
    assert rows["free: constant"].reasons[0].startswith("none of 80 runs with k = 1")


@pytest.mark.thorough
def test_each_size_gets_its_own_verdict() -> None:
    tables = runs("nodes=128,160", "repeats=10")
    wrong = tables.runs["residue"].mask(tables.runs["nodes"] == 160, 0.5)
    rows = claims.judge(
        ["C17"], [dataclasses.replace(tables, runs=tables.runs.assign(residue=wrong))]
    )
    refuted = [row for row in rows if row.part == "free: constant" and row.verdict == REFUTED]
    assert [row.conditions["sizes"] for row in refuted] == [[160]]
