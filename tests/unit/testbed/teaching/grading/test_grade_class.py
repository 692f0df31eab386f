"""A folder of solutions is graded: good ones, wrong ones, and files that are no solutions."""

from __future__ import annotations

import ast
import csv
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from benchmarks import grading
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.teaching.grading import assignment, grade_class
from tests import kernel_features
from tests.tiers import further, short_if

pytestmark = pytest.mark.long

PUSH = assignment.load("push")


def grade_all(folder, chosen, output, isolated=True):
    isolated = isolated and not kernel_features.namespaces_problem()
    return grade_class.grade(folder, chosen, output, Progress(), isolated=isolated)


def solution(*edit: str) -> str:
    text = assignment.make_model_answer(PUSH)
    assert not edit or edit[0] in text
    return text.replace(*edit) if edit else text


SOONER = "import signal as s; s.setitimer(s.ITIMER_VIRTUAL, s.getitimer(s.ITIMER_VIRTUAL)[0] / 10)"
"""Shortens the time limit, if there is one."""
STRANGE = {
    "Jürgen Groß/push final.py": (solution().replace("\n", "\r\n"), ""),
    "=cmd.py": (solution("return sends", "print('<b>hi</b>', k)\n        return sends"), ""),
    "two.py": (solution() + "\n\nclass Other(Push):\n    pass\n", "2 subclasses of Protocol"),
    "notes.txt": ("I could not do it", "is not a Python file"),
    "binary.py": ("\0\1\2", "is not text"),
    "memory.py": (solution("self.held = {}", "self.held = {}; 'x' * 2**31"), "over 1 GB of memory"),
    "table.py": (solution() + "\nTABLE = 'x' * 2**31\n", "over 1 GB of memory"),
    "forks.py": ("import os\nwhile True: os.fork()\n" + solution(), "starts a process"),
    "sleeps.py": (
        f"{SOONER}\nwhile True: pass\n{solution()}",
        "infinite loop? (sleeps.py, line 2)",
    ),
    "raw.py": ("import os; os.write(1, b'no JSON')\n" + solution(), "imports os"),
    "ends.py": ("import os; os._exit(0)\n" + solution(), "was terminated"),
}


def test_each_file_gets_a_row_with_its_cause(tmp_path: Path, monkeypatch) -> None:
    folder, output = tmp_path / "class", tmp_path / "out"
    for name, (text, _) in STRANGE.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8", newline="")
    grades = {each.file: each for each in grade_all(folder, PUSH, output)}
    assert grades.keys() == STRANGE.keys()
    for name, (_, said) in STRANGE.items():
        told = "; ".join(grades[name].feedback)
        assert said in told if said else not told, (name, told)
        assert grades[name].points == (7 if name == "raw.py" else 0 if said else 10)
    rows = list(csv.DictReader((output / "grades.csv").open(encoding="utf-8")))
    assert "'=cmd.py" in [row["file"] for row in rows]  # no formula
    page = (output / "=cmd.html").read_text(encoding="utf-8")
    assert "&lt;b&gt;hi&lt;/b&gt; 1" in page and "10 of 10 points" in page
    # The second time, nothing runs again.
    monkeypatch.setattr(
        grade_class, "_diagnose_in_subprocess", lambda *_: pytest.fail("graded again")
    )
    assert {e.file: e for e in grade_all(folder, PUSH, output)} == grades


def test_no_page_names_the_file_of_another_student(tmp_path: Path) -> None:
    folder, output = tmp_path / "class", tmp_path / "out"
    folder.mkdir()
    for student in ("student_a", "student_b"):  # one by one, so that the first result is kept
        (folder / f"{student}.py").write_text("raise SystemExit")
        grade_all(folder, PUSH, output)
    page = (output / "student_b.html").read_text(encoding="utf-8")
    assert "student_b.py, line 1" in page and "student_a" not in page


@pytest.mark.parametrize("isolated", [False, further(True)])
def test_no_solution_imports_another_one(isolated, tmp_path: Path, monkeypatch) -> None:
    folder = tmp_path / "class"
    folder.mkdir()
    (folder / "ann.py").write_text("raise SystemExit")
    (folder / "bob.py").write_text("import ann")
    monkeypatch.chdir(folder)
    monkeypatch.syspath_prepend(folder)  # as `python -m testbed` does
    _, bob = grade_all(folder, PUSH, tmp_path / "out", isolated)
    assert "No module named 'ann'; a solution is graded alone" in bob.feedback[0]


def test_the_assignment_is_the_one_that_most_files_name(tmp_path: Path) -> None:
    (tmp_path / "broken.py").write_text("def")
    assert grade_class.choose_assignment(tmp_path).name == "push"
    (tmp_path / "a.py").write_text('ASSIGNMENT = "repair"')
    assert grade_class.choose_assignment(tmp_path).name == "repair"
    with pytest.warns(Notice, match="declares the assignment repair, but is graded as pull"):
        assert grade_class.choose_assignment(tmp_path, "pull").name == "pull"
    (tmp_path / "b.py").write_text('ASSIGNMENT = "rumor"')
    with pytest.raises(UsageError, match=r"repair and rumor .*; choose one with --assignment"):
        grade_class.choose_assignment(tmp_path)
    (tmp_path / "c.py").write_text('ASSIGNMENT = "rumor"')
    with pytest.warns(Notice, match="declares the assignment repair, but is graded as rumor"):
        assert grade_class.choose_assignment(tmp_path).name == "rumor"


def test_ctrl_c_loses_no_grade(tmp_path: Path) -> None:
    """With one processor, the solutions are graded in order. The third one waits for a pipe, so
    Ctrl-C always arrives while it runs. benchmarks/grading.py interrupts a class of 100."""
    folder, output = tmp_path / "class", tmp_path / "out"
    right = grading.write(folder, 6)
    pipe, third = tmp_path / "pipe", folder / sorted(right)[2]
    os.mkfifo(pipe)
    third.write_text(f"raise ValueError(open({str(pipe)!r}).read())")
    right[sorted(right)[2]] = False
    command = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    command += [sys.executable, "-m", "testbed", "grade", str(folder), "--output", str(output)]
    command.append("--no-isolation")  # for the pipe
    with subprocess.Popen(command, cwd=grading.ROOT, process_group=0) as process:
        with pipe.open("w") as waiting:
            pipe.unlink()
            os.killpg(process.pid, signal.SIGINT)  # as a terminal does
            waiting.write("ran to its end")
        assert process.wait() == grading.INTERRUPTED
    before = grading.kept(output)
    assert 3 <= len(before) < 6
    grade_all(folder, PUSH, output, isolated=False)
    after = grading.kept(output)
    assert before.items() <= after.items() and len(after) == 6
    rows = csv.DictReader((output / "grades.csv").open(encoding="utf-8"))
    assert {row["file"]: row["passed"] == "yes" for row in rows} == right
    assert "ValueError: ran to its end" in (output / "grades.csv").read_text(encoding="utf-8")


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", ["INT", "TERM", "HUP"])
def test_an_interrupted_solution_is_graded_again(tmp_path: Path, monkeypatch, name: str) -> None:
    """Ctrl-C also reaches a new process that has not yet left the terminal's session."""
    folder, output, interrupted = tmp_path / "class", tmp_path / "out", tmp_path / "python"
    folder.mkdir()
    (folder / "push.py").write_text(solution())
    interrupted.write_text(f"#!/bin/sh\nkill -s {name} $$\n")
    interrupted.chmod(0o755)
    with monkeypatch.context() as patch:
        patch.setattr(sys, "executable", str(interrupted))
        with pytest.warns(Notice, match=f"push.py: was interrupted by SIG{name}"):
            (first,) = grade_all(folder, PUSH, output, isolated=False)
    (second,) = grade_all(folder, PUSH, output)
    assert second.points == 10
    assert first.feedback == (f"was interrupted by SIG{name}; grade it again",)


def test_sigint_during_a_solution_is_not_cached(tmp_path: Path) -> None:
    (tmp_path / "push.py").write_text("import signal; signal.raise_signal(signal.SIGINT)")
    with pytest.warns(Notice, match="unless it sends that signal itself"):
        (grade,) = grade_all(tmp_path, PUSH, tmp_path / "out", isolated=False)
    assert grade.feedback == ("was interrupted by SIGINT; grade it again",)
    assert not grading.kept(tmp_path / "out")


def test_a_folder_without_solutions_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="no solutions found"):
        grade_class.choose_assignment(tmp_path)
    with pytest.raises(UsageError, match="not a folder"):
        grade_class.choose_assignment(tmp_path / "missing")


@pytest.mark.parametrize("name", [short_if(name == "push", name) for name in assignment.names()])
def test_a_skeleton_runs_at_once_and_earns_less_than_everything(tmp_path: Path, name: str) -> None:
    chosen = assignment.load(name)
    (tmp_path / "mine.py").write_text(assignment.read_skeleton(chosen))
    (grade,) = grade_all(tmp_path, chosen, tmp_path / "out")
    assert not grade.passed and grade.points < sum(chosen.points.values())
    assert "crash" not in grade.kinds and "file" not in grade.kinds


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('like = "pusch"', "name a built-in protocol"),
        ('like = "push"\ntitel = "x"', "unknown key titel; did you mean title?"),
        ('like = "push"\n[points]\nrun = 1', "unknown key run; did you mean runs?"),
        ('like = "push"\n[points]\nruns = -1', "runs = -1: write a number"),
    ],
)
def test_a_slip_in_an_assignment_is_named(tmp_path: Path, text: str, said: str) -> None:
    file = tmp_path / "mine.toml"
    file.write_text(text)
    with pytest.raises(UsageError) as raised:
        assignment.load(str(file))
    assert said in str(raised.value)


def test_only_one_thread_parses_source(tmp_path: Path, monkeypatch) -> None:
    threads, parse = set(), ast.parse

    def noted(*arguments, **keywords):
        threads.add(threading.current_thread())
        return parse(*arguments, **keywords)

    (tmp_path / "class").mkdir()
    (tmp_path / "class" / "push.py").write_text("")
    monkeypatch.setattr(ast, "parse", noted)
    grade_all(tmp_path / "class", PUSH, tmp_path / "out")
    assert threads == {threading.current_thread()}
