"""What commit 8815552 has stored opens, whole, in this version; tests/data/README.md says how it
was made."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from testbed import claims
from testbed.errors import UsageError
from testbed.evaluation.rows import cell_summary
from testbed.evaluation.stored import result_tables
from testbed.evaluation.stored.run_verdicts import read_built_in_verdicts
from testbed.experiment import Experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports import redraw
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import emulation, simulation
from testbed.runner import sweep as sweeps
from testbed.runner.sweep.entry import TABLE
from testbed.runner.sweep.plan import Plan
from testbed.runner.validation import plans
from testbed.runner.validation.entry import validate

STORED = Path(__file__).parents[3] / "data" / "format2"
SETTINGS = ("nodes=4,8", "protocol=push", "repeats=2", "rounds=2", "round_s=0.2")

RUNS = {  # of each directory: evidence, runs, deliveries
    "latency/20261217T211842.221491Z-7": ("simulated", 6, 3 * 8 + 3 * 16),
    "latency/20261217T211919.312544Z-7": ("emulated", 4, 2 * 4 + 2 * 8),
    "latency/20261217T212217.939955Z-11": ("simulated", 3, 0),  # a thin one
    "core_load/20261217T211921.987739Z-7": ("emulated", 4, 24),
}


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    """A copy, in another place than the one where it was written."""
    return shutil.copytree(STORED, tmp_path / "results")


def test_every_run_directory_stored_is_opened_here() -> None:
    named = {str(path.parent.relative_to(STORED)) for path in run_directory.complete_runs(STORED)}
    assert named == {*RUNS, "validation/20261217T211924.529438Z-7"}


@pytest.mark.long
@pytest.mark.parametrize("name", RUNS)
def test_a_run_directory_opens_with_all_its_rows(name: str) -> None:
    evidence, runs, deliveries = RUNS[name]
    tables = run_directory.load(STORED / name)
    assert tables.evidence == evidence
    assert len(tables.runs) == runs
    assert len(tables.deliveries) == deliveries
    assert len(tables.valid_runs()) == len(tables.runs) > 0
    assert cell_summary.summarize_cells(tables)


def test_a_run_is_found_by_name_and_plotted(stored: Path) -> None:
    (stored / "latency" / "20261217T212217.939955Z-11").rename(stored / "thin")
    own = run_directory.find("latency", stored)
    assert own.name == "20261217T211842.221491Z-7"  # the newer one belongs to a validation
    own.rename(stored / "own")
    run = run_directory.find("latency", stored)
    assert run.name == "20261217T211919.312544Z-7"
    drawn = redraw.redraw(run, ["infection_curve"])
    assert drawn["infection_curve"].is_file()


@pytest.mark.thorough
def test_a_validation_is_plotted_and_judged_from_any_folder(
    stored: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir("/")  # it names its runs by relative paths
    validation = run_directory.find("validation", stored)
    assert redraw.redraw(validation, ["core_load"])["core_load"].is_file()
    tables = result_tables.load_tables(validation)
    assert [each.manifest["experiment"]["name"] for each in tables] == ["latency", "core_load"]
    written = json.loads((validation / "verdicts.json").read_text())["verdicts"]
    parts = {row["part"] for row in written}  # a claim may have got more of them since
    judged = [row.row() for row in claims.judge(["C1", "C11"], tables) if row.part in parts]
    for key in ("claim", "part", "verdict"):
        assert [row[key] for row in judged] == [row[key] for row in written]
    opened = read_built_in_verdicts(validation)  # the stored counts of C11 are rounds
    assert [row.runs for row in opened] == [row["runs"] for row in judged]
    assert {row.runs for row in opened if row.claim == "C11"} == {len(tables[1].runs)}


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_an_unfinished_validation_goes_on_with_its_own_code_only(
    stored: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Verdicts from two versions would be verdicts on neither; but the file is understood."""
    names = ("C1", "C11")
    asked: dict[str, Any] = {"variant": "quick", "settings": SETTINGS, "replacements": {}}

    def resumed() -> Outcome:
        return validate(names, folder=stored, progress=Progress(), resume=True, **asked)

    (path,) = stored.glob("validation/unfinished-*")
    before = path.read_text()
    with pytest.raises(UsageError, match=r"was started with a different configuration \(code"):
        resumed()
    assert path.read_text() == before

    header, *lines = before.splitlines()
    request = plans.make(names, **asked).request
    same = {key: request[key] for key in ("code", "kernel", "python")}
    path.write_text("\n".join([json.dumps(json.loads(header) | same), *lines]) + "\n")
    ran = stored / "ran.txt"  # experiments that skip run in other processes

    def emulate(experiment: Experiment, *, load_controller: object = None, **more: Any) -> Path:
        with ran.open("a") as file:
            print(experiment.name, file=file)
        return simulation.simulate(experiment, **more)

    monkeypatch.setattr(emulation, "emulate", emulate)
    monkeypatch.setattr(emulation, "emulate_in_lab", emulate)
    outcome = resumed()
    assert sorted(ran.read_text().split()) == ["core_load", "real_time"]
    manifest = json.loads((outcome.run_dir / "manifest.json").read_text())
    assert manifest["runs"][0] == str(stored / "latency" / "20261217T211919.312544Z-7")


def planned() -> Plan:
    return sweeps.prepare(
        "latency",
        ["fan_out=1,2"],
        simulated=True,
        settings=["nodes=8"],
        protocols=["push"],
        repeats=2,
    )


@pytest.mark.thorough
def test_a_stored_sweep_opens_but_resumes_only_with_its_own_code(stored: Path) -> None:
    (folder,) = stored.glob("sweeps/*")
    table = pd.read_parquet(folder / TABLE)
    for row in table.itertuples():
        tables = run_directory.load(folder / row.run_dir)
        (now,) = cell_summary.summarize_cells(tables)
        assert now["rounds_to_all"]["mean"] == pytest.approx(row.rounds_to_all_mean)
    assert redraw.redraw(folder / table["run_dir"][0], ["infection_curve"])

    plan = planned()
    place = plan.folder(stored)  # a later version may have more settings in its question
    folder.rename(place)
    with pytest.raises(UsageError, match=r"started with different code \(commit 8815552"):
        sweeps.run(plan, folder=stored, progress=Progress(), resume=True)
    for path in (place / "sweep.json", *place.glob("*/*/manifest.json")):
        path.write_text(json.dumps(json.loads(path.read_text()) | {"code": plan.code}))
    found = sweeps.run(plan, folder=stored, progress=Progress())
    assert (found.resumed, found.trials) == (2, 2)
    assert [row["run_dir"] for row in found.rows] == list(table["run_dir"])
