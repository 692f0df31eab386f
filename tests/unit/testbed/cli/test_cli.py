"""Arguments, exit codes, and what goes to which stream."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest
from click.shell_completion import ShellComplete
from PIL import Image

from testbed import claims
from testbed.cli import app, exits, main
from testbed.cli.commands import simulate
from testbed.cli.commands.list import KINDS
from testbed.cli.exits import exit_code
from testbed.emulator import lab
from testbed.errors import LabError, UsageError
from testbed.experiment import plugin_index
from testbed.runner import simulation


@dataclass
class Row:
    verdict: str
    expected: str = "supported"


@pytest.fixture
def no_lab(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes every attempt to enter a lab a failure of the test."""

    def refuse(*_: object, **__: object) -> int:
        raise AssertionError("a lab was entered before the arguments were checked")

    monkeypatch.setattr(lab, "run", refuse)
    monkeypatch.setattr(lab, "problem", refuse)


def get_error(capsys: pytest.CaptureFixture[str], *arguments: str) -> str:
    """The one line on stderr of a command that exits with 2."""
    assert main(arguments) == 2
    streams = capsys.readouterr()
    assert streams.out == ""
    assert streams.err.startswith("testbed: ")
    assert streams.err.count("\n") == 1
    return streams.err


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["vaildate"], ["unknown command vaildate", "did you mean validate"]),
        (["list", "protocol"], ["unknown kind protocol", "did you mean protocols?"]),
        (["list", "--json"], ["name the kind", "protocols"]),
        (["run", "--frobnicate"], ["--frobnicate"]),
        (["run", "latency", "--quick", "--full"], ["--quick --full", "choose one"]),
        (["run", "latency", "--set", "protocol=3"], ["protocol = 3", "give a string"]),
        (["run", "latency", "--set", "topology=true"], ["topology = True", "give a string"]),
        (["run", "latency", "--set", "topology=."], ["unknown topology '.'"]),
        (["run", "latency", "--set", f"topology={'a' * 300}"], ["unknown topology"]),
        (["run", "latency", "--set", f"topology=./{'a' * 300}.py"], ["no such file"]),
        (["run", "latency", "--set", f"topology=./{'a' * 300}.gml"], ["no such file"]),
        (["grade", "a" * 300, "--assignment", "push"], ["folder"]),
        (["plot", "a" * 300], ["no such run directory"]),
        (["validate", "C99"], ["unknown claim C99", "did you mean C9", "C1, C2, C3"]),
        (["run", "latency", "--seed", "-1"], ["--seed", "-1"]),
        (["run", "latency", "--repeats", "x"], ["--repeats", "x"]),
        (["run", "latensy"], ["unknown experiment latensy", "did you mean latency?"]),
        (["run", "latency", "--set", "nodes"], ["--set nodes", "key=value"]),
        (["run", "latency", "--results", "/proc/nowhere"], ["/proc/nowhere", "--results"]),
        (["run", "latency", "--set", "loss_ratio=0,5"], ["0,5 is a list of two", "write 0.5"]),
        (["run", "latency", "\u2013protocol", "push"], ["dash; type --protocol"]),
        (["\u2014version"], ["begins with a typographic dash; type --version"]),
        (["run", "latency", "--nodes", "16"], ["It is a setting: --set nodes=VALUE"]),
        (["simulate", "latensy"], ["unknown experiment latensy", "did you mean latency?"]),
        (["simulate", "latency", "--engine", "evnt"], ["'evnt'", "'event', 'rounds', 'counts'"]),
        (["validate", "C1l"], ["unknown claim C1l", "did you mean"]),
        (["validate", "--results", "/proc/nowhere"], ["/proc/nowhere", "--results"]),
        (["validate", "--replace", "push"], ["--replace push", "OLD=NEW"]),
    ],
)
@pytest.mark.usefixtures("no_lab")
def test_a_wrong_argument_is_one_line_and_exits_with_2(
    arguments: list[str], words: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    line = get_error(capsys, *arguments)
    for word in words:
        assert word in line


def test_the_engines_of_the_command_are_those_of_the_simulation() -> None:
    assert simulate.ENGINES == simulation.ENGINES


def test_without_a_command_the_help_is_a_page(capsys: pytest.CaptureFixture[str]) -> None:
    assert main([]) == 2
    assert capsys.readouterr().err.startswith("Usage: testbed [OPTIONS] COMMAND [ARGS]...\n\n")


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_list_prints_one_json_document_and_nothing_else(
    kind: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["list", kind, "--json"]) == 0
    streams = capsys.readouterr()
    document = json.loads(streams.out)
    assert streams.err == ""
    assert document["kind"] == kind
    assert all(entry["name"] and entry["about"] for entry in document["entries"])


def test_list_shows_options_with_their_domains(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["list", "protocols"]) == 0
    shown = capsys.readouterr().out
    assert "fan_out = 2" in shown
    assert "1.." in shown


def test_list_shows_the_parameters_of_all_topologies_once(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["list", "topologies"]) == 0
    own, _, common = capsys.readouterr().out.partition("Common options:")
    assert "    subnets = " in own and "    subnets = " not in common
    assert "core_delay_ms = " not in own and common.count("core_delay_ms = ") == 1


def test_the_help_lists_check_beside_the_experiments(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    assert "\n  check " in capsys.readouterr().out.partition("Experiments:")[2].partition("\n\n")[0]


def test_claims_may_be_typed_in_lower_case() -> None:
    first = plugin_index.list_entries("claims")[0]
    assert plugin_index.check_claims([first["id"].lower()]) == (first["id"],)
    assert plugin_index.check_claims([first["name"]]) == (first["id"],)


def test_a_claim_is_listed_as_it_registers_itself() -> None:
    listed = {entry["name"]: entry["id"] for entry in plugin_index.list_entries("claims")}
    assert listed == {name: claims.load(name).CLAIM.id for name in claims.names()}


def test_no_claim_named_means_all_but_the_limits() -> None:
    assert list(plugin_index.check_claims([])) == [
        each["id"] for each in plugin_index.list_entries("claims") if each["id"] != "limits"
    ]


def test_a_check_of_the_testbed_has_to_be_named_in_a_short_validation() -> None:
    claims = plugin_index.check_claims([], checks=False)
    assert "C1" in claims and "twins" not in claims
    assert plugin_index.check_claims(["twins"], checks=False) == ("twins",)


@pytest.mark.parametrize(
    ("verdicts", "expected"),
    [
        ([], 0),
        (["supported", "supported"], 0),
        (["supported", "refuted"], 3),
        (["supported", "inconclusive"], 4),
        (["inconclusive", "refuted", "supported"], 3),
        (["refuted", "inconclusive"], 3),
        (["supported", "verified (model)", "not run"], 0),
        (["not run", "not run"], 4),
        (["not run", "refuted"], 3),
    ],
)
def test_exit_code_of_verdicts(verdicts: list[str], expected: int) -> None:
    assert exit_code([Row(verdict) for verdict in verdicts], registered=False) == expected


@pytest.mark.parametrize(
    ("verdict", "expected", "code"),
    [
        ("refuted", "refuted", 0),
        ("supported", "refuted", 3),
        ("refuted", "supported", 3),
        ("inconclusive", "refuted", 4),
        ("verified (model)", "supported", 0),
        ("verified (model)", "refuted", 3),
        ("not run", "supported", 4),
    ],
)
def test_the_exit_code_compares_the_verdict_with_the_registered_one(
    verdict: str, expected: str, code: int
) -> None:
    assert exit_code([Row(verdict, expected)], registered=True) == code


@pytest.mark.parametrize(
    ("error", "status"),
    [(UsageError("no"), 2), (LabError("no"), 1), (KeyboardInterrupt(), 130)],
)
def test_an_error_for_the_user_has_no_traceback(
    error: BaseException, status: int, capsys: pytest.CaptureFixture[str]
) -> None:
    def fail() -> int:
        raise error

    assert exits.catch_user_errors(fail) == status
    assert capsys.readouterr().err.count("\n") == 1


def test_notes_of_an_interrupt_appear_in_the_error_line(capsys: pytest.CaptureFixture[str]) -> None:
    def fail() -> int:
        error = KeyboardInterrupt()
        error.add_note("2 of 3 cells are finished")
        raise error

    assert exits.catch_user_errors(fail) == 130
    assert capsys.readouterr().err == "testbed: interrupted; 2 of 3 cells are finished\n"


def test_a_lack_of_memory_is_one_line_with_the_remedy(capsys: pytest.CaptureFixture[str]) -> None:
    def fail() -> int:
        raise MemoryError

    assert exits.catch_user_errors(fail) == 1
    assert capsys.readouterr().err == (
        "testbed: Cannot allocate memory; close programs that use a lot of memory\n"
    )


@pytest.mark.parametrize(
    ("cells", "status"), [([(5, 0), (5, 4)], 0), ([(5, 0), (5, 5)], 1), ([(0, 0)], 1), ([], 0)]
)
def test_a_cell_without_a_valid_run_is_a_failure(cells: list[tuple[int, int]], status: int) -> None:
    assert exits.status_of({"runs": n, "voided": bad} for n, bad in cells) == status


STORED = Path(__file__).parents[3] / "data" / "format2"


@pytest.mark.long
def test_a_tilde_is_expanded_where_the_shell_does_not_expand_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """As in --results=~/results, and in quotes."""
    home, here = tmp_path / "home", tmp_path / "here"
    here.mkdir()
    shutil.copytree(STORED / "latency", home / "results" / "latency")
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.chdir(here)
    (run,) = home.glob("results/latency/*-11")
    for words in (
        ["latency", "--results=~/results"],
        [f"~/results/latency/{run.name}"],
    ):
        assert main(["report", *words, "--output=~/page.html"]) == 0
        assert capsys.readouterr().out == f"{home}/page.html\n"
    assert not any(here.iterdir())


def test_a_tilde_with_an_unknown_user_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    line = get_error(capsys, "simulate", "latency", "--results=~nobody-of-that-name/results")
    assert "there is no such user; write ./~nobody-of-that-name/results" in line


HEAVY = ("matplotlib", "mininet", "numpy", "pandas", "rich", "scipy")


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("call", "prints", "needs"),
    [
        ("import testbed; print('imported')", "imported", []),
        ("command('--help')", "validate", []),
        ("command('list', 'metrics')", "residue", []),
        ("command('check', 'chatter.py', '--schedules', '1')", "passed all checks", []),
        # Push says how it draws its targets, which is a question for statistics.
        ("command('check', 'push', '--schedules', '1')", "passed all checks", ["numpy", "scipy"]),
        (
            "command('simulate', 'latency', '--set', 'nodes=8', '--repeats', '1', '--seed', '1')",
            "rounds to all",
            [name for name in HEAVY if name != "mininet"],
        ),
        (
            "command('simulate', 'latency', '--set', 'nodes=8', '--repeats', '1', '--no-plots')",
            "results: ",
            ["numpy", "pandas", "rich", "scipy"],
        ),
    ],
    ids=["import", "help", "list", "check own", "check push", "simulate", "no plots"],
)
def test_a_command_loads_only_the_libraries_that_it_needs(
    call: str, prints: str, needs: list[str], tmp_path: Path
) -> None:
    root = Path(__file__).parents[4]
    tutorial = (root / "docs" / "tutorial.md").read_text(encoding="utf-8")
    (tmp_path / "chatter.py").write_text(tutorial.split("```python\n")[1].split("```")[0])
    code = (
        "import sys\n"
        "def command(*arguments):\n"
        "    from testbed.cli import commands, main\n"
        "    commands.simulate.in_lab = lambda work, *_, **kept: work()\n"
        "    main(arguments)\n"
        f"{call}\n"
        f"print(*(name for name in {HEAVY} if name in sys.modules))"
    )
    done = subprocess.run(
        [sys.executable, "-c", code],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(root)},
        capture_output=True,
        text=True,
    )
    *printed, loaded = done.stdout.splitlines()
    assert prints in " ".join(printed), done.stdout + done.stderr
    assert loaded.split() == needs


@pytest.mark.long
def test_a_report_with_stored_plots_does_not_load_matplotlib(tmp_path: Path) -> None:
    (stored,) = sorted(Path(__file__).parents[3].glob("data/format2/core_load/2*"))
    run_dir = shutil.copytree(stored, tmp_path / stored.name)
    (run_dir / "plots").mkdir(exist_ok=True)
    Image.new("RGB", (4, 3)).save(run_dir / "plots" / "core_load.png")
    code = (
        "import sys; from testbed.cli import main; main(['report', sys.argv[1]]); "
        "print('matplotlib' in sys.modules)"
    )
    printed = subprocess.check_output(
        [sys.executable, "-c", code, run_dir], cwd=Path(__file__).parents[4], text=True
    )
    assert printed.split()[-1] == "False"
    page = (run_dir / "report.html").read_text(encoding="utf-8")
    assert "Plot: packets through the core router per round" in page


WATCHED = """
import sys
from contextlib import contextmanager
from testbed import progress
from testbed.cli import main

def loaded(*names):
    print(*(name for name in names if name in sys.modules), flush=True)

class Watching(progress.Progress):
    def note(self, text):  # the first run is about to start
        loaded("matplotlib", "scipy.special", "scipy.stats", "statsmodels", "mininet")
        raise KeyboardInterrupt

@contextmanager
def shown():
    loaded("matplotlib", "mininet", "numpy", "pandas", "scipy")
    if sys.argv[1] != "simulate":
        raise KeyboardInterrupt
    yield Watching()

progress.progress_bar = shown
sys.modules[f"testbed.cli.commands.{sys.argv[1]}"].in_lab = lambda work, *_, **kept: work()
main(sys.argv[1:])
"""


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "command", [["run", "latency"], ["simulate", "latency", "--set", "nodes=8"], ["validate", "C1"]]
)
def test_progress_is_shown_before_heavy_libraries_load(command: list[str], tmp_path: Path) -> None:
    """Those that judge and draw load after the runs, so that the first run starts at once."""
    done = subprocess.run(
        [sys.executable, "-c", WATCHED, *command, "--results", tmp_path],
        cwd=Path(__file__).parents[4],
        capture_output=True,
        text=True,
    )
    moments = 2 if command[0] == "simulate" else 1
    assert done.stdout == "\n" * moments, done.stdout + done.stderr


def test_the_programs_of_the_super_user_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/usr/bin")
    main(["--help"])
    assert "/usr/sbin" in os.environ["PATH"].split(":")


@pytest.mark.parametrize(
    ("typed", "found"),
    [
        ("sim", "simulate"),
        ("simulate lat", "latency"),
        ("simulate latency --protocol pus", "push"),
        ("validate C1", "C12"),
        ("compare push pull --metric resid", "residue"),
    ],
)
def test_the_shell_completes_names(typed: str, found: str) -> None:
    *before, word = typed.split()
    shell = ShellComplete(app.cli, {}, "testbed", "_TESTBED_COMPLETE")
    assert found in [item.value for item in shell.get_completions(before, word)]


def test_list_without_a_kind_prints_the_kinds(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["list"]) == 0
    assert {"protocols", "experiments", "results"} < {*capsys.readouterr().out.split()}


def test_the_general_experiments_are_listed_first(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["list", "experiments", "--json"]) == 0
    names = [entry["name"] for entry in json.loads(capsys.readouterr().out)["entries"]]
    assert main(["list", "experiments"]) == 0
    out, err = capsys.readouterr()
    printed = [line.split()[0] for line in out.splitlines()]
    assert err.startswith("General experiments:\n") and printed[:2] == ["latency", "core_load"]
    assert sorted(printed) == names
