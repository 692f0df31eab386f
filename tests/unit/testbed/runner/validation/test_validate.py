"""Validations that need no network."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable
from functools import cache
from pathlib import Path

import pytest

from testbed import claims, experiment
from testbed.analysis.stats.alpha_spending import DOUBLING
from testbed.claims.rules.model_samples import ModelSampler
from testbed.errors import PluginWarning, UsageError
from testbed.evaluation.rows import cell_summary
from testbed.experiment import file_reader
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.fidelity import health
from testbed.records.tables import RunTables
from testbed.reports.html import run_content
from testbed.reports.terminal.outcome import Outcome
from testbed.runner.simulation import simulate
from testbed.runner.validation import plans
from testbed.runner.validation.entry import validate
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, SUPPORTED, VERIFIED
from tests import synthetic


class Counted(Progress):
    def __init__(self) -> None:
        self.expected, self.done = 0.0, 0.0
        self.said: list[str] = []

    def expect(self, seconds: float) -> None:
        self.expected += seconds

    def advance(self, seconds: float) -> None:
        self.done += seconds

    def say(self, text: str) -> None:
        self.said.append(text)


def judged(folder: Path, seed: int = 3) -> Outcome:
    return validate(
        ["C4", "C13", "C16"], folder=folder, progress=Progress(), variant="quick", seed=seed
    )


@pytest.mark.long
@pytest.mark.usefixtures("no_plots")
def test_the_manifest_lists_the_engines_that_were_sampled(tmp_path: Path) -> None:
    outcome = judged(tmp_path)
    manifest = json.loads((outcome.run_dir / "manifest.json").read_text())
    assert {row["engine"] for row in manifest["engines"]} == {"counts", "srm_star"}
    written = json.loads((outcome.run_dir / "verdicts.json").read_text())["verdicts"]
    assert [row["claim"] for row in written].count("C13") == 1


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_the_same_seed_gives_the_same_numbers(tmp_path: Path) -> None:
    rows = [[row.row() for row in judged(tmp_path, seed).verdicts] for seed in (3, 3, 4)]
    assert rows[0] == rows[1] != rows[2]


@pytest.mark.long
@pytest.mark.usefixtures("no_plots")
def test_claims_get_the_same_verdicts_in_separate_processes_as_in_one(
    tmp_path: Path,
) -> None:
    first_look = dict.fromkeys(claims.families().values(), 0.05 * DOUBLING[0])
    rows = claims.judge(
        ["C4", "C13", "C16"],
        [],
        None,
        ModelSampler(3),
        left_out=["ack_implosion"],
        alphas=first_look,
    )
    apart = {(row.claim, row.part): row for row in judged(tmp_path).verdicts}
    together = {(row.claim, row.part): row for row in rows if row.evidence != "emulated"}
    assert together and together == {key: apart[key] for key in together}


def test_parts_left_to_a_longer_validation_are_marked_not_run() -> None:
    (row,) = claims.judge(["C11"], [], left_out=["core_load"])
    assert row.verdict == NOT_RUN
    assert "needs longer" in row.reasons[0]
    loads = synthetic.core_load()
    rows = claims.judge(["C12"], [loads], left_out=["latency"])
    found = {row.part: row.verdict for row in rows}
    longer = ("load: while spreading", "time: form", "time: constant")
    load = {"load: form": SUPPORTED, "load: constant": SUPPORTED}
    assert found == load | dict.fromkeys(longer, NOT_RUN)


@pytest.mark.thorough
def test_a_claim_sees_the_runs_of_its_own_experiments_alone() -> None:
    own, other = (
        dataclasses.replace(
            synthetic.latency(repeats=40, seed=seed), manifest={"experiment": {"name": name}}
        )
        for seed, name in enumerate(("latency", "another"))
    )
    for tables in ([own, other], [other]):
        rows = claims.judge(["C1"], tables)
        assert {row.runs for row in rows if row.verdict != NOT_RUN} == {5 * 40}


@pytest.mark.long
def test_progress_completes_exactly_the_expected_work(tmp_path: Path) -> None:
    counted = Counted()
    validate(["C4", "C16"], folder=tmp_path, progress=counted, variant="quick", seed=1)
    assert counted.done == counted.expected > 0


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_without_hosts_claims_are_verified_by_simulation_only(tmp_path: Path) -> None:
    outcome = validate(
        ["C1"],
        folder=tmp_path,
        progress=Progress(),
        variant="quick",
        settings=["nodes=8,16,32,64,128"],
        seed=1,
        hosts=False,
    )
    assert {row.evidence for row in outcome.verdicts} == {"simulated"}
    assert VERIFIED in {row.verdict for row in outcome.verdicts}
    assert SUPPORTED not in {row.verdict for row in outcome.verdicts}


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_the_page_of_a_validation_reuses_its_analysis(tmp_path: Path, monkeypatch) -> None:
    options = {"variant": "quick", "settings": ["nodes=8,16"], "seed": 1, "hosts": False}
    outcome = validate(["C1"], folder=tmp_path, progress=Progress(), **options)
    monkeypatch.delattr(cell_summary, "_compute_rows")
    page, _ = run_content.load_content(outcome.run_dir)
    assert page.experiments


def protocols(names: list[str], variant: str, **replacements: str) -> dict[str, set[str]]:
    plan = plans.make(names, variant, ["clock=real"], replacements)
    return {step.name: {cell.protocol for cell in step.experiment.cells} for step in plan.steps}


@pytest.mark.long
def test_a_claim_alone_runs_only_the_protocols_that_it_needs() -> None:
    both = {"push", "topology_aware"}
    assert protocols(["C1"], "quick") == {"latency": {"push"}}
    replaced = {"latency": {"rumor"}, "larger_sizes, simulated": {"rumor"}}
    assert protocols(["C1"], "quick", push="rumor") == replaced
    assert protocols(["C12"], "quick") == {"core_load": {"topology_aware"}, "latency": both}
    assert protocols(["C1", "C11", "C12"], "quick") == {"latency": both, "core_load": both}
    assert protocols(["C9"], "default") == {"in_step": {"pull"}}


def needed() -> list[tuple[str, str]]:
    """Each claim that names protocols of an experiment, with the experiment."""
    found = {name: claims.load(name).CLAIM.protocols for name in claims.names()}
    return [(name, experiment) for name, protocols in found.items() for experiment in protocols]


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], RunTables]:
    """Small runs of an experiment, which all its claims share."""

    @cache
    def tables_of(name: str) -> RunTables:
        settings = ("nodes=8,16,32", "rounds=3" if name == "core_load" else "repeats=3")
        loaded, folder = experiment.load(name, settings=settings), tmp_path_factory.mktemp(name)
        return run_directory.load(simulate(loaded, seed=1, folder=folder, progress=Progress()))

    return tables_of


@pytest.mark.thorough
@pytest.mark.parametrize(("name", "of"), needed())
@pytest.mark.filterwarnings("error::testbed.errors.PluginWarning")
def test_a_claim_finds_the_same_without_the_other_protocols(
    name: str, of: str, simulated: Callable[[str], RunTables]
) -> None:
    tables = simulated(of)
    mine = tables.runs["protocol"].isin(claims.load(name).CLAIM.protocols[of])
    runs, cells = (set(tables.runs.loc[mine, column]) for column in ("run", "cell"))
    alone = dataclasses.replace(
        tables,
        runs=tables.runs[mine],
        events=tables.events[tables.events["run"].isin(runs)],
        deliveries=tables.deliveries[tables.deliveries["run"].isin(runs)],
        batches=tables.batches[tables.batches["cell"].isin(cells)],
    )
    assert len(runs) < len(tables.runs)
    found = [
        [str(row.row()) for row in claims.judge([name], [each]) if not row.check]
        for each in (tables, alone)
    ]
    assert found[0] == found[1]


@pytest.mark.long
@pytest.mark.usefixtures("no_plots")
def test_an_experiment_left_open_by_chance_runs_again_with_new_seeds(
    tmp_path: Path, ran: list[str]
) -> None:
    """Too few rounds for a load within 3% of the formula."""
    settings = ("nodes=16,24,32,48,64", "rounds=4", "clock=real")
    outcome = validate(
        ["C11"], folder=tmp_path, progress=Progress(), variant="quick", settings=settings, seed=1
    )
    assert ran == ["core_load"] * 2
    first, second = (
        run_directory.load(path).runs["seed"] for path in tmp_path.glob("core_load/2*")
    )
    assert not {*first} & {*second}
    assert outcome.notes[0].text.endswith("runs were added to: core_load")


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_simulations_get_a_second_look_too(tmp_path: Path) -> None:
    settings = ("nodes=16,24,32,48,64", "rounds=4")
    outcome = validate(
        ["C11"],
        folder=tmp_path,
        progress=Progress(),
        variant="quick",
        settings=settings,
        seed=1,
        hosts=False,
    )
    first, second = (
        run_directory.load(path).runs["seed"] for path in tmp_path.glob("core_load/2*")
    )
    assert not {*first} & {*second}
    assert outcome.notes[0].text.endswith("runs were added to: core_load")


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_a_family_that_registers_no_looks_gets_a_second_one(tmp_path: Path, ran: list[str]) -> None:
    """90 runs cannot show at the family's level that 95% reach everybody, but 180 can."""
    settings = ("nodes=8", "repeats=90", "linger_rounds=0")
    outcome = validate(["C20"], folder=tmp_path, progress=Progress(), settings=settings, seed=1)
    (whole,) = (row for row in outcome.verdicts if row.part == "whole")
    assert ran == ["atomicity"] * 2
    assert (whole.runs, whole.verdict, outcome.health["runs"]) == (180, VERIFIED, 180)


def test_only_small_streams_run_side_by_side() -> None:
    plan = plans.make(["C1", "C7", "C13", "C14", "C22"], "default", ["clock=real"], {})
    assert {step.name for step in plan.steps if step.light} == {"slow_link", "interior_node_dies"}


@pytest.mark.long
@pytest.mark.usefixtures("no_plots")
def test_an_experiment_that_was_late_beside_others_runs_again_alone(
    tmp_path: Path, ran: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        health, "void_only_for_lateness", lambda _, runs: "centralized" in {*runs["protocol"]}
    )
    settings = ("nodes=8", "clock=real")  # runs that skip are never late
    outcome = validate(
        ["C23", "C14"], folder=tmp_path, progress=Progress(), settings=settings, seed=1
    )
    manifest = json.loads((outcome.run_dir / "manifest.json").read_text())
    assert ran == ["at_scale"] and "at_scale was run twice" in outcome.notes[0].text
    assert len(manifest["runs"]) == 2 and manifest["spoilt"]["at_scale"] not in manifest["runs"]


@pytest.mark.long
@pytest.mark.usefixtures("no_plots")
def test_runs_that_no_repetition_can_decide_are_not_repeated(
    tmp_path: Path, ran: list[str]
) -> None:
    settings = ("nodes=8,16", "rounds=10", "clock=real")  # two sizes show no growth
    outcome = validate(
        ["C11"], folder=tmp_path, progress=Progress(), variant="quick", settings=settings, seed=1
    )
    assert ran == ["core_load"]
    assert {row.verdict for row in outcome.verdicts if not row.check} == {INCONCLUSIVE}


def test_the_first_look_of_a_full_validation_can_judge_every_size() -> None:
    plan = plans.make(["C1"], "full", (), {})
    (whole,) = (step.experiment for step in plans.make(["C1", "C2"], "full", (), {}).steps[:1])
    wanted = {cell.nodes: cell.run.repeats for cell in whole.cells if cell.protocol == "push"}
    looks = [{c.nodes: c.run.repeats for c in step.experiment.cells} for step in plan.steps]
    assert looks[0].keys() == wanted.keys() and min(looks[0].values()) == 10
    assert {n: sum(look.get(n, 0) for look in looks) for n in wanted} == wanted


def test_a_claim_of_full_validations_is_judged_if_it_is_named() -> None:
    plan = plans.make(["refdbms"], "default", (), {})
    assert [step.name for step in plan.steps] == ["dead_replica"]
    with pytest.raises(UsageError, match="refdbms: only a longer validation runs it"):
        plans.make(["refdbms"], "quick", (), {"refdbms": "bayou"})


@pytest.mark.parametrize("claim", ["C13", "C17", "refdbms"])
def test_a_named_claim_that_a_quick_validation_leaves_out_runs_as_by_default(claim: str) -> None:
    def steps(variant: str, named: bool) -> list[tuple[str, bool]]:
        plan = plans.make([claim], variant, ["nodes=8"], {}, named=named)
        return [(step.name, step.skips) for step in plan.steps]

    assert steps("quick", named=True) == steps("default", named=True) != []
    assert steps("quick", named=False) == []


@pytest.mark.parametrize("hosts", [True, False])
def test_a_named_claim_does_not_refuse_the_settings_for_another_one(hosts: bool) -> None:
    with pytest.warns(PluginWarning, match="unknown key fan_out.*slow_link is skipped"):
        plan = plans.make(["C1", "C13"], "quick", ["fan_out=3"], {}, hosts, named=True)
    assert "latency" in {step.experiment.name for step in plan.steps}
    assert "unknown key fan_out" in plan.errors["slow_link"]


@pytest.mark.parametrize(
    ("claim", "settings", "old", "why"),
    [
        ("C1", ("protocol=pull",), "push", "no run would use it"),
        ("overlays", (), "lpbcast", "lpbcast runs only for comparison in overlays"),
    ],
)
def test_a_replacement_that_would_not_be_judged_is_refused(
    claim: str, settings: tuple[str, ...], old: str, why: str
) -> None:
    with pytest.raises(UsageError, match=f"--replace {old}=rumor: .*{why}"):
        plans.make([claim], "default", settings, {old: "rumor"})


@pytest.mark.parametrize("name", [n for n in claims.names() if hasattr(claims.load(n), "judge")])
def test_a_claim_judges_the_replacement_of_each_protocol_that_is_not_shown_only(name: str) -> None:
    claim, asked = claims.load(name).CLAIM, set()

    class Replacements(dict[str, str]):
        def get(self, old, default=None):
            asked.add(old)
            return default

    claims.load(name).judge([], Replacements())
    running = {
        protocol
        for each in claim.experiments
        for protocol in claim.protocols.get(each)
        or file_reader.read(each, "full").names("protocol")
    }
    assert running - asked == {*claim.shown_only}


def test_a_quick_validation_loses_packets_and_kills_hosts() -> None:
    plan = plans.make(["C5", "C6"], "quick", (), {})
    cells = [cell for step in plan.steps if not step.simulated for cell in step.experiment.cells]
    assert {cell.loss_ratio for cell in cells} == {0.0, 0.5}
    assert {fault.kind for cell in cells for fault in cell.faults} == {"kill"}


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_an_open_claim_about_dead_hosts_gets_a_second_look(tmp_path: Path, ran: list[str]) -> None:
    """20 runs cannot show that 95% reach every survivor."""
    settings = ("nodes=8,16", "repeats=10", "clock=real")
    outcome = validate(
        ["C6"], folder=tmp_path, progress=Progress(), variant="quick", settings=settings, seed=1
    )
    assert ran == ["half_the_nodes_die", "half_the_packets_die"] * 2
    (reach,) = (
        row
        for row in outcome.verdicts
        if row.part == "reach" and row.conditions["timing"] == "free"
    )
    assert reach.runs == 40


@pytest.mark.thorough
def test_a_quick_validation_takes_lossless_runs_from_latency_at_both_looks(
    tmp_path: Path, ran: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    load = experiment.load
    small = {"settings": ("nodes=8,16", "repeats=10")}
    monkeypatch.setattr(experiment, "load", lambda name, **asked: load(name, **asked | small))
    monkeypatch.setattr(plans, "DOUBLING", plans.DOUBLING_ONCE)  # further looks would take long
    outcome = validate(
        ["C1", "C5", "C6"], folder=tmp_path, progress=Progress(), variant="quick", seed=1
    )
    lossy = run_directory.load(tmp_path / "half_the_packets_die" / "latest")
    assert {*lossy.runs["loss_ratio"]} == {0.5}
    lossless = run_directory.load(tmp_path / "latency" / "latest").runs.query("protocol == 'push'")
    assert {*lossless["seed"]}.isdisjoint(lossy.runs["seed"])
    assert ran.count("latency") == ran.count("half_the_packets_die") == 2
    rows = {(r.claim, r.part): r for r in outcome.verdicts if r.conditions.get("timing") == "free"}
    assert rows["C5", "mean time"].runs == 2 * 2 * 2 * 10  # looks, losses, sizes, repeats
    assert rows["C6", "same reliability"].runs
    assert {"half_the_packets_die", "half_the_nodes_die"} <= outcome.plots.keys()
