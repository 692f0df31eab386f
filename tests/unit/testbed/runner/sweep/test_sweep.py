"""Sweeps in virtual time: each trial once, whatever happens; the same answers again."""

from __future__ import annotations

import json
import os
import platform
import signal
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from testbed.cli import main
from testbed.emulator import lab
from testbed.emulator.shaping import backend_choice
from testbed.errors import Notice, TestbedError, UsageError
from testbed.progress import Progress
from testbed.records import provenance, run_directory
from testbed.records.atomic_files import PARTIAL, ResultsError
from testbed.records.fidelity import health
from testbed.runner import simulation, sweep
from testbed.runner.sweep import Sweep, entry
from testbed.runner.sweep import plan as plans
from testbed.runner.sweep.entry import _TrialRunner
from testbed.runner.sweep.plan import Plan, Trial
from testbed.runner.workers.process_pool import TaskResult

pytestmark = pytest.mark.long

OVER = ("fan_out=1,2", "loss_ratio=0,0.3")


@pytest.fixture(autouse=True)
def without_lab(monkeypatch: pytest.MonkeyPatch) -> None:
    """These tests also run where no lab can be made, so the backends are not tried out."""
    monkeypatch.setattr(lab, "call", lambda _: [str(each) for each in backend_choice.BACKENDS])


def planned(*over: str, **changes: Any) -> Plan:
    chosen: dict[str, Any] = {"settings": ("nodes=8", "protocol=push"), "repeats": 2}
    chosen |= {"simulated": True, **changes}
    return sweep.prepare("latency", over or OVER, **chosen)


def swept(folder: Path, plan: Plan | None = None, workers: int = 1) -> Sweep:
    return sweep.run(plan or planned(), folder=folder, progress=Progress(), workers=workers)


def without_places(found: Sweep) -> list[dict[str, Any]]:
    return [{key: value for key, value in row.items() if key != "run_dir"} for row in found.rows]


@pytest.mark.short
def test_each_trial_is_a_run_directory_and_a_row(tmp_path: Path) -> None:
    found = swept(tmp_path)
    assert [(row["fan_out"], row["loss_ratio"]) for row in found.rows] == [
        (1, 0),
        (1, 0.3),
        (2, 0),
        (2, 0.3),
    ]
    for row in found.rows:
        tables = run_directory.load(found.folder / row["run_dir"])
        assert tables.manifest["seed"] == row["seed"]
        assert set(tables.runs["loss_ratio"]) == {row["loss_ratio"]}
        assert row["runs"] == len(tables.runs) == 2
    table = pd.read_parquet(found.folder / "trials.parquet")
    assert table["rounds_to_all_mean"].tolist() == [
        row["rounds_to_all"]["mean"] for row in found.rows
    ]
    assert len(pd.read_csv(found.folder / "trials.csv")) == 4


@pytest.mark.thorough
def test_the_order_is_shuffled_and_the_answers_do_not_depend_on_it(tmp_path: Path) -> None:
    plan = planned("fan_out=1,2,3,4", "loss_ratio=0,0.1,0.2")
    assert [trial.index for trial in plan.trials] != list(range(12))
    assert sorted(trial.index for trial in plan.trials) == list(range(12))
    one, two = swept(tmp_path / "1"), swept(tmp_path / "2", workers=2)
    assert without_places(one) == without_places(two)


def test_a_resumed_sweep_skips_its_finished_trials(tmp_path: Path) -> None:
    first = swept(tmp_path)
    gone = first.folder / first.rows[2]["run_dir"]
    run_directory.discard(gone)
    (first.folder / "latency" / f"{PARTIAL}left").mkdir()
    (first.folder / "trials.parquet").unlink()
    kept = {row["run_dir"] for row in first.rows} - {str(gone.relative_to(first.folder))}
    second = swept(tmp_path)
    assert second.resumed == 3
    assert kept < {row["run_dir"] for row in second.rows}
    assert without_places(second) == without_places(first)
    assert len(run_directory.complete_runs(second.folder)) == 4
    assert not list(second.folder.glob(f"**/{PARTIAL}*"))


@pytest.mark.thorough
def test_a_trial_that_is_there_twice_counts_once(tmp_path: Path) -> None:
    first = swept(tmp_path)
    again = planned().trials[0]
    simulation.simulate(again.experiment, seed=again.seed, folder=first.folder, progress=Progress())
    assert without_places(swept(tmp_path)) == without_places(first)


def test_runs_of_other_code_or_format_are_not_mixed(tmp_path: Path) -> None:
    first = swept(tmp_path)
    folder, latest = first.folder, (first.folder / "latency" / "latest").resolve()
    run_directory.discard(next(p for r in first.rows if (p := folder / r["run_dir"]) != latest))
    for file in (folder / "sweep.json", latest / "manifest.json"):
        text = file.read_text()
        for key, words in (("code", "started with different code"), ("format", "format 99")):
            file.write_text(json.dumps(json.loads(text) | {key: 99}))
            with pytest.raises(UsageError, match=words):
                swept(tmp_path)
        file.write_text(text)
    assert swept(tmp_path).resumed == 3


def test_the_code_hash_changes_with_a_users_file(tmp_path: Path) -> None:
    mine = tmp_path / "mine.py"
    mine.write_text("a = 1")
    codes = [provenance.code_hash(), provenance.code_hash([str(mine)])]
    mine.write_text("a = 2")
    codes.append(provenance.code_hash([str(mine)]))
    assert len(set(codes)) == 3
    assert codes[0] == provenance.code_hash()


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "changes",
    [{"seed": 2}, {"repeats": 4}, {"settings": ("nodes=10", "protocol=push")}],
    ids=["seed", "repeats", "settings"],
)
def test_different_arguments_use_a_different_folder(
    tmp_path: Path, changes: dict[str, Any]
) -> None:
    assert planned(**changes).folder(tmp_path) != planned().folder(tmp_path)
    assert planned().folder(tmp_path) == planned().folder(tmp_path)


def test_a_second_command_cannot_open_a_running_sweep(tmp_path: Path) -> None:
    with plans.open_folder(planned(), tmp_path), pytest.raises(UsageError, match="another command"):
        swept(tmp_path)


def test_every_trial_is_checked_before_the_first() -> None:
    with pytest.raises(UsageError, match=r"loss_ratio = 1\.5"):
        planned("loss_ratio=0,1.5")


def test_a_trial_that_fails_ends_the_sweep_with_its_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(trial: Trial, place: Path) -> Path:
        raise TestbedError("the disk is full")

    monkeypatch.setattr(entry, "_simulate_trial", fail)
    with pytest.raises(TestbedError, match="the disk is full"):
        swept(tmp_path, workers=2)


def test_a_killed_trial_is_reported_with_its_signal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(entry, "_simulate_trial", lambda *_: os.kill(os.getpid(), signal.SIGKILL))
    with pytest.raises(
        TestbedError, match=r"^trial \d \(fan_out = \d, .*SIGKILL; the machine may be out of memory"
    ):
        swept(tmp_path)


def emulated_as(monkeypatch: pytest.MonkeyPatch, reason: str) -> Plan:
    """A plan of trials "on hosts", each voided for that reason."""

    def emulated(trial: Trial, place: Path) -> Path:
        path = entry._simulate_trial(trial, place)
        void = {
            "voided": True,
            "reasons": reason,
            "causes": "late" if reason == LATE else "stopped",
        }
        runs = pd.read_parquet(path / "runs.parquet").assign(**void)
        runs.to_parquet(path / "runs.parquet")
        state = health.summarize(runs, [], {})
        (path / "health.json").write_text(json.dumps(state))
        return path

    monkeypatch.setattr(entry, "_emulate_trial", emulated)
    return planned(simulated=False)


LATE = "rounds 80 ms late at p99, limit 50 ms"


@pytest.mark.thorough
def test_trials_that_disturb_each_other_are_done_again_by_fewer_workers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = swept(tmp_path, emulated_as(monkeypatch, LATE), workers=2)
    assert 1 <= len(found.notes) <= 2, "the two that ran at once, or one and then the next alone"
    assert "(100% of a cell's runs were late): continuing with 1" in found.notes[0]
    assert len(run_directory.complete_runs(found.folder)) == 4
    assert [row["trial"] for row in found.rows] == [0, 1, 2, 3]


@pytest.mark.thorough
def test_a_late_trial_that_had_the_machine_for_itself_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert swept(tmp_path, emulated_as(monkeypatch, LATE)).notes == []


@pytest.mark.thorough
def test_a_late_trial_that_a_kill_has_left_is_done_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = emulated_as(monkeypatch, LATE)
    with plans.open_folder(plan, tmp_path) as place:
        left = [entry._emulate_trial(trial, place) for trial in plan.trials[:2]]
    found = swept(tmp_path, emulated_as(monkeypatch, "h3 died"), workers=2)
    assert found.resumed == 0
    whole = [manifest.parent for manifest in run_directory.complete_runs(found.folder)]
    assert len(whole) == 4 and not set(left) & set(whole)


@pytest.mark.thorough
def test_a_late_trial_of_a_sweep_that_has_ended_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = emulated_as(monkeypatch, LATE)
    first = swept(tmp_path, plan)
    again = swept(tmp_path, plan)
    assert (again.resumed, again.rows) == (4, first.rows)


@pytest.mark.thorough
@pytest.mark.parametrize("reason", ["h3 died", f"failed: KeyError; {LATE}"])
def test_a_trial_voided_by_its_protocol_is_not_blamed_on_parallel_trials(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reason: str
) -> None:
    assert swept(tmp_path, emulated_as(monkeypatch, reason), workers=2).notes == []


@pytest.mark.thorough
def test_a_simulated_trial_is_never_late(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "void_only_for_lateness", lambda *_: True)
    assert swept(tmp_path, workers=2).notes == []


@pytest.mark.parametrize(
    ("step", "words"),
    [
        (
            "_write_trial_table",
            "full; finished trials are kept; repeat the command to continue the sweep",
        ),
        ("_simulate_trial", "full, or elsewhere"),
    ],
)
def test_no_other_folder_is_advised_once_a_sweep_has_finished_trials(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str, words: str
) -> None:
    def refused(*_: object) -> None:
        raise ResultsError("full", ", or elsewhere")

    monkeypatch.setattr(entry, step, refused)
    with pytest.raises(ResultsError, match=f"^{words}$"):
        swept(tmp_path, planned("fan_out=1"))


@pytest.mark.parametrize("what", ["kernel", "python", "backends"])
def test_trials_on_hosts_are_not_mixed_with_those_of_another_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, what: str
) -> None:
    on_hosts, simulated = planned(simulated=False), planned()
    for plan in (on_hosts, simulated):
        with plans.open_folder(plan, tmp_path):
            pass
    monkeypatch.setattr(platform, "release", lambda: "7.0" if what == "kernel" else _RELEASE)
    monkeypatch.setattr(platform, "python_version", lambda: "4" if what == "python" else _PYTHON)
    if what == "backends":
        monkeypatch.setattr(backend_choice, "BACKENDS", ())
    words = f"was started with different values for: {what}; use the original values, remove"
    with pytest.raises(UsageError, match=words), plans.open_folder(on_hosts, tmp_path):
        pass
    with plans.open_folder(simulated, tmp_path):
        pass


_RELEASE, _PYTHON = platform.release(), platform.python_version()


def test_the_time_left_covers_all_remaining_trials(tmp_path: Path) -> None:
    notes: list[str] = []

    class Noted(Progress):
        def note(self, text: str) -> None:
            notes.append(text)

    plan = planned("fan_out=2", "linger_rounds=0,1,2,3")
    running = _TrialRunner(plan, tmp_path, Noted(), workers=2)
    running._left_s = sum(map(running._estimate_trial_s, plan.trials))
    running._report_progress(TaskResult(plan.trials[0], {}, seconds=4.0, peak_workers=2), left=3)
    assert notes == ["3 trials to go, about 6 s"], "three of 4 s, two at once"


def test_the_estimated_time_of_a_simulated_trial_grows_with_its_nodes(tmp_path: Path) -> None:
    plan = planned("nodes=8,1024", settings=("protocol=push",))
    running = _TrialRunner(plan, tmp_path, Progress(), workers=1)
    small, large = sorted(map(running._estimate_trial_s, plan.trials))
    assert large > 10 * small


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    path = tmp_path / "mine.py"
    push = (provenance.REPOSITORY / "agents" / "protocols" / "push.py").read_text()
    path.write_text(push.replace("TYPE = 0x10", "TYPE = 0x90"))
    return path


@pytest.mark.thorough
def test_own_and_shipped_protocols_can_be_swept_together(tmp_path: Path, mine: Path) -> None:
    plan = planned(f"protocol=push,{mine}", settings=("nodes=8",))
    found = swept(tmp_path, plan)
    assert [row["protocol"] for row in found.rows] == ["push", "mine"]
    assert swept(tmp_path, plan).resumed == 2


@pytest.mark.thorough
def test_editing_a_users_protocol_prevents_resuming_its_sweep(tmp_path: Path, mine: Path) -> None:
    old = planned(f"protocol=push,{mine}", settings=("nodes=8",))
    first = swept(tmp_path, old)
    mine.write_text(mine.read_text() + "# changed\n")
    new = planned(f"protocol=push,{mine}", settings=("nodes=8",))
    with pytest.raises(UsageError, match="started with different code"):
        sweep.run(new, folder=tmp_path, progress=Progress(), resume=True)
    with pytest.warns(Notice, match="that folder is kept, and all trials run again"):
        second = swept(tmp_path, new)
    assert (second.folder, second.resumed) == (Path(f"{first.folder}-2"), 0)
    assert (swept(tmp_path, old).resumed, swept(tmp_path, new).resumed) == (2, 2)
    run_directory.discard(second.folder / second.rows[0]["run_dir"])
    mine.write_text(mine.read_text() + "# changed again\n")
    with pytest.raises(UsageError, match="-2: started with different code"):
        swept(tmp_path, planned(f"protocol=push,{mine}", settings=("nodes=8",)))


def test_editing_a_programs_module_changes_the_code_hash(tmp_path: Path) -> None:
    (tmp_path / "node.py").write_text("import wire")
    node, codes = f"maelstrom:python3 {tmp_path}/node.py", []
    for text in "a = 1", "a = 1", "a = 2":
        (tmp_path / "wire.py").write_text(text)
        codes.append(planned("nodes=4", settings=(), protocols=[node], simulated=False).code)
    assert codes[0] == codes[1] != codes[2]


@pytest.mark.thorough
@pytest.mark.parametrize("seed", [[1], None, "1"])
def test_a_trial_whose_seed_is_no_number_is_named(tmp_path: Path, seed: object) -> None:
    file = swept(tmp_path).folder / "latency" / "latest" / "manifest.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"seed": seed}))
    with pytest.raises(UsageError, match=r"manifest\.json: has no seed; restore it, or remove"):
        swept(tmp_path)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("most", "status"), [(1, 3), (100, 0)])
def test_the_thresholds_of_a_file_decide_the_exit_status(tmp_path, most, status) -> None:
    file = tmp_path / "bound.toml"
    file.write_text(f"grid.nodes = 8\nexpect.rounds_to_all = {{ most = {most}, share = 0.5 }}")
    results = ["--results", str(tmp_path)]
    assert (
        main(["sweep", str(file), "--simulate", "--over=fan_out=1,2", "--no-plots", *results])
        == status
    )
    [folder] = tmp_path.glob("sweeps/bound-*")
    assert main(["show", str(folder), *results]) == status
