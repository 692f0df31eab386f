"""The first line of the feedback names the mistake in a solution, and right solutions have none."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path

import pytest

from agents import registry
from testbed import cli
from testbed.simulator.sandbox import watchdog
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker import diagnosis, promises, target_choice
from testbed.teaching.checker.counterexample import find_smallest_example
from testbed.teaching.checker.task import Requirements, Task
from testbed.teaching.grading import assignment

SOLUTIONS = tomllib.loads(Path(__file__).with_name("solutions.toml").read_text(encoding="utf-8"))
CASES = [
    pytest.param(name, each.get("kind"), each["code"], id=f"{name}-{each.get('kind')}-{place}")
    for name, solutions in SOLUTIONS.items()
    for place, each in enumerate(solutions)
]


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """For code that never ends. On a slow machine, other solutions may need over a second."""
    monkeypatch.setattr(watchdog, "PATIENCE_S", 1.0)


def task(folder: Path, name: str, code: str) -> Task:
    chosen = assignment.load(name)
    file = folder / "mine.py"
    file.write_text(assignment.complete_skeleton(chosen, code), encoding="utf-8")
    return Task(registry.load(str(file)), chosen.question)


def test_there_are_thirty_wrong_solutions_of_ten_kinds_and_five_right_ones_of_push() -> None:
    kinds = [each["kind"] for some in SOLUTIONS.values() for each in some if "kind" in each]
    assert len(kinds) >= 30 and len({*kinds}) >= 10
    assert sum("kind" not in each for each in SOLUTIONS["push"]) >= 5


@pytest.mark.thorough
@pytest.mark.parametrize(("name", "kind", "code"), CASES)
def test_the_first_finding_names_the_mistake(
    tmp_path: Path, name: str, kind: str | None, code: str, request: pytest.FixtureRequest
) -> None:
    if kind == "hangs":
        request.getfixturevalue("impatient")
    first = next(diagnosis.collect_findings(task(tmp_path, name, code)), None)
    assert (first.kind if first else None) == kind, first


@pytest.mark.ci_cases(2)
@pytest.mark.long
@pytest.mark.parametrize("name", assignment.names())
def test_a_model_answer_has_no_findings(tmp_path: Path, name: str) -> None:
    chosen = assignment.load(name)
    file = tmp_path / f"{name}.py"
    file.write_text(assignment.make_model_answer(chosen))
    assert diagnosis.diagnose(Task(registry.load(str(file)), chosen.question)).findings == []


@pytest.mark.long
@pytest.mark.usefixtures("impatient")
def test_a_call_that_never_returns_is_named_with_its_line(tmp_path: Path) -> None:
    method = "def on_round(self, k, now):\n    while self.held:\n        pass\n    return []"
    (finding,) = diagnosis.collect_findings(task(tmp_path, "push", method))
    text = (tmp_path / "mine.py").read_text().splitlines()
    line = text.index("        while self.held:") + 1
    assert finding.text.startswith("on_round took over")
    assert f"(mine.py, line {line})" in finding.text or f"line {line + 1})" in finding.text


def wrong(kind: str) -> str:
    return next(each["code"] for each in SOLUTIONS["push"] if each.get("kind") == kind)


def test_the_smallest_run_ends_where_the_mistake_shows(tmp_path: Path) -> None:
    example = find_smallest_example(task(tmp_path, "push", wrong("duplicates")), "duplicates")
    assert example and example.nodes == 3
    last = [each for each in example.events if each.at == example.rounds]
    assert [each.what for each in last] == ["delivers"] and last[0].node == example.culprit
    delivered = [each for each in example.events if each.what == "delivers"]
    assert [each.node for each in delivered].count(last[0].node) == 2


@pytest.mark.long
@pytest.mark.parametrize("name", registry.names())
def test_no_shipped_protocol_has_a_mistake_of_any_gossip(name: str) -> None:
    assert [*target_choice.check_target_choice(Task(registry.load(name), Requirements()))] == []


def test_a_strange_message_that_names_the_next_multicast_of_a_node_is_no_fault(
    tmp_path: Path,
) -> None:
    """The message reached that node by way of another one."""
    pairs = next(each["code"] for each in SOLUTIONS["push"] if "self.held = []" in each["code"])
    plugin = task(tmp_path, "push", pairs).plugin
    often = tuple((number / 5, 0) for number in range(9))
    for seed in range(10):
        schedule = Schedule(seed=seed, nodes=3, multicasts=often)
        assert promises.broken_under_fuzzing(plugin, schedule) == []


# The command


def test_check_finds_a_host_that_is_never_chosen_without_an_assignment(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    task(tmp_path, "push", wrong("targets"))
    file = tmp_path / "mine.py"
    file.write_text(file.read_text().replace("ASSIGNMENT =", "X ="))
    assert cli.main(["check", str(file), "--schedules", "1"]) == 3
    said = capsys.readouterr().out
    assert "host 11 was never chosen" in said and "look at host 2" in said


def test_check_compares_a_file_with_the_assignment_that_it_names(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    task(tmp_path, "push", wrong("copies"))
    assert cli.main(["check", str(tmp_path / "mine.py"), "--schedules", "1", "--json"]) == 3
    said = json.loads(capsys.readouterr().out)
    assert said["findings"][0] == "sends 1 copies of a multicast per round (expected 2)"


@pytest.mark.long
def test_check_shows_printed_output_and_runs_no_code_that_opens_files(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "mine.py"
    right = assignment.make_model_answer(assignment.load("push"))
    file.write_text(right.replace("sends = []", "print('round', k)\n        sends = []"))
    assert cli.main(["check", str(file), "--schedules", "1"]) == 0
    assert "it printed:\n  round 1\n" in capsys.readouterr().out
    file.write_text(f"{right}\nopen({str(tmp_path / 'made')!r}, 'w')\n")
    assert cli.main(["check", str(file), "--schedules", "1"]) == 3
    assert "calls open" in capsys.readouterr().out and not (tmp_path / "made").exists()
