"""Grades all solutions in a folder, several at once, and continues where it was interrupted.

A solution is a file, or a folder with one Python file, as course systems export them. The result
of each one is kept in the output folder under a digest of the solution, its path, the assignment
and the code, so the same command grades only what is new or changed.
"""

from __future__ import annotations

import csv
import hashlib
import io
import json
import os
import subprocess
import sys
import warnings
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import asdict, replace
from pathlib import Path
from statistics import multimode
from typing import Any

from testbed.errors import Notice, UsageError
from testbed.experiment.files import spreadsheet
from testbed.progress import Progress
from testbed.records import atomic_files, provenance
from testbed.teaching.grading import feedback_page, grade_one
from testbed.teaching.grading.assignment import Assignment, load, named_in, names
from testbed.teaching.grading.grade import Grade

EACH_S = 2.0
"""Roughly how long a solution takes, for the progress bar."""
PATIENCE_S = 4 * grade_one.SECONDS
"""For a process that waits and takes no processor time."""
KEPT = ".grades"


def solutions(folder: Path) -> dict[str, Path]:
    """The solutions in a folder, by their path in it. Raises `UsageError` if there is none."""
    if not folder.is_dir():
        raise UsageError(f"{folder}: not a folder; name the one with the solutions")
    found = {}
    for entry in sorted(folder.iterdir()):
        if entry.name.startswith((".", "__")):
            continue
        inner = sorted(entry.rglob("*.py")) if entry.is_dir() else []
        for path in inner or [entry]:
            found[str(path.relative_to(folder))] = path
    if not found:
        raise UsageError(f"{folder}: no solutions in it; each is a .py file, or a folder with one")
    return found


def assignment_of(folder: Path, name: str | None = None) -> Assignment:
    """The assignment of that name; without one, the one that most solutions name, or else `push`.

    One assignment holds for the whole class, so that no student can choose an easier one. Warns of
    files that name another one. Raises `UsageError`.
    """
    files = {file: path for file, path in solutions(folder).items() if path.suffix == ".py"}
    named = {file: each for file, path in files.items() if (each := named_in(path))}
    if name is None:
        most = multimode(named.values()) or ["push"]
        if len(most) > 1:
            raise UsageError(
                f"{folder}: as many files name the assignments {' and '.join(sorted(most))}; "
                "choose one with --assignment"
            )
        name = most[0]
    chosen = load(name)
    others = [file for file, each in named.items() if each != name]
    if others and name in names():
        more = f" (and {len(others) - 1} more)" if len(others) > 1 else ""
        warnings.warn(
            f"warning: {others[0]}{more}: names the assignment {named[others[0]]}, but is graded "
            f"as {name}; choose another one with --assignment",
            Notice,
            stacklevel=2,
        )
    return chosen


def grade(
    folder: Path, assignment: Assignment, output: Path, progress: Progress, *, on_hosts: int = 0
) -> list[Grade]:
    """Grades the solutions in a folder. Writes `grades.csv` and a page for each into `output`.

    So many of the best solutions also run `on_hosts`, which needs a lab.
    """
    found = solutions(folder)
    kept = output / KEPT
    atomic_files.make(kept)
    progress.expect(len(found) * EACH_S)
    code = provenance.code_hash()
    grades, documents = {}, {}
    workers = ThreadPoolExecutor(len(os.sched_getaffinity(0)))
    try:
        tasks = {
            workers.submit(_graded, path, assignment, kept, code): name
            for name, path in found.items()
        }
        for done in as_completed(tasks):
            name = tasks[done]
            documents[name] = done.result()
            grades[name] = _grade(name, documents[name], assignment)
            _write(output, grades[name], documents[name], assignment)
            progress.note(f"{len(grades)} of {len(found)} solutions")
            progress.advance(EACH_S)
    finally:
        workers.shutdown(cancel_futures=True)
    best = sorted(found, key=lambda name: (-grades[name].points, name))
    for name in [name for name in best if grades[name].points][:on_hosts]:
        from testbed.teaching.grading.on_hosts import played  # loads pandas, which takes long

        progress.note(f"{name} on hosts")
        said = played(found[name], output / "hosts", progress)
        grades[name] = replace(grades[name], on_hosts=said)
        _write(output, grades[name], documents[name], assignment)
    ordered = [grades[name] for name in found]
    atomic_files.write_atomically(output / "grades.csv", _table(ordered))
    return ordered


def _write(output: Path, grade: Grade, document: Any, assignment: Assignment) -> None:
    """Writes the page of one student."""
    atomic_files.write_atomically(
        output / f"{_flat(grade.file)}.html", feedback_page.of(grade, document, assignment)
    )


def _flat(name: str) -> str:
    """The name of a solution's page: `ann/push.py` becomes `ann push`."""
    return name.removesuffix(".py").replace("/", " ")


def _graded(path: Path, assignment: Assignment, kept: Path, code: str) -> Any:
    """The result of `testbed.teaching.grading.grade_one`, or what was kept of it."""
    try:
        source = path.read_bytes() if path.is_file() else b""
    except OSError as error:
        return _refused(error.strerror or str(error))
    if path.suffix != ".py":
        return _refused("is no Python file; its name must end with .py")
    question = json.dumps(asdict(assignment.question))
    # Findings name the file, so equal files of two students must not share a result.
    parts = [source, os.fsencode(path.absolute()), question.encode(), code.encode()]
    key = hashlib.sha256(b"\0".join(parts)).hexdigest()
    file = kept / f"{key[:32]}.json"
    if file.is_file():
        return json.loads(file.read_text(encoding="utf-8"))
    document = _asked(path, question)
    atomic_files.write_atomically(file, json.dumps(document))
    return document


def _asked(path: Path, question: str) -> Any:
    """Has a process of its own grade a solution."""
    command = [sys.executable, "-B", "-m", grade_one.__name__, str(path.absolute()), question]
    try:
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=PATIENCE_S,
            check=False,
            start_new_session=True,  # Ctrl-C would look like an error of the solution
        )
    except subprocess.TimeoutExpired:
        return _refused(f"did not end in {PATIENCE_S:.0f} s; does it wait for something?", "crash")
    if not done.stdout:
        return _refused(
            f"was ended by its limits: {grade_one.SECONDS} s, {grade_one.MEMORY_BYTES >> 30} GB",
            "crash",
        )
    return json.loads(done.stdout)


def _refused(text: str, kind: str = "file") -> dict[str, Any]:
    return {"findings": [{"kind": kind, "text": text}], "curve": [], "usual": [], "log": ""}


def _grade(name: str, document: Any, assignment: Assignment) -> Grade:
    kinds = tuple(finding["kind"] for finding in document["findings"])
    feedback = tuple(finding["text"] for finding in document["findings"])
    return Grade(name, not kinds, assignment.graded(kinds), feedback, kinds)


def _table(grades: Sequence[Grade]) -> str:
    rows = io.StringIO()
    writer = csv.writer(rows)
    writer.writerow(["file", "passed", "points", "feedback", "on hosts"])
    for each in grades:
        passed = "yes" if each.passed else "no"
        told = [each.file, "; ".join(each.feedback), each.on_hosts]
        file, feedback, on_hosts = map(spreadsheet.plain, told)
        writer.writerow([file, passed, f"{each.points:g}", feedback, on_hosts])
    return rows.getvalue()


def document(grades: Sequence[Grade]) -> dict[str, Any]:
    """The grades for `--json`."""
    return {"schema": 1, "grades": [asdict(grade) for grade in grades]}
