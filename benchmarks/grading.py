"""Grades a class of generated solutions, and interrupts that with Ctrl-C several times.

    python benchmarks/grading.py [--students 100] [--interruptions 3]

The solutions are those of tests/unit/testbed/teaching/checker/solutions.toml in some order. Each is
made unlike all others by a comment, so nothing that was graded before helps. Prints the time and
what was lost, which must be nothing.
"""

from __future__ import annotations

import argparse
import csv
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import tomllib
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed.teaching.grading import assignment

ROOT = Path(__file__).resolve().parent.parent
SOLUTIONS = ROOT / "tests/unit/testbed/teaching/checker/solutions.toml"
INTERRUPTED = 130
STEP = 7
"""The file has the right solutions first. So that a small class also has wrong ones, this number of
solutions is passed over."""


def write(folder: Path, students: int) -> dict[str, bool]:
    """Writes a folder for each student, with a solution of push. Returns which ones are right."""
    push = assignment.load("push")
    solutions = tomllib.loads(SOLUTIONS.read_text(encoding="utf-8"))["push"]
    right = {}
    for number in range(students):
        solution = solutions[STEP * number % len(solutions)]
        file = folder / f"student {number:03}" / "push.py"
        file.parent.mkdir(parents=True)
        text = assignment.complete_skeleton(push, solution["code"])
        file.write_text(f"{text}# student {number}\n", encoding="utf-8")
        right[str(file.relative_to(folder))] = "kind" not in solution
    return right


def grade(folder: Path, output: Path, until: int | None = None) -> int:
    """Runs the command. Presses Ctrl-C as soon as `until` solutions are graded. Returns the exit
    status."""
    command = [sys.executable, "-m", "testbed", "grade", str(folder), "--output", str(output)]
    # A shell has its background jobs ignore Ctrl-C, and they would pass that on.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with subprocess.Popen(
        command, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, process_group=0
    ) as process:
        while until is not None and process.poll() is None:
            if len(kept(output)) >= until:
                os.killpg(process.pid, signal.SIGINT)  # as a terminal does
                break
            time.sleep(0.05)
        return process.wait()


def kept(output: Path) -> dict[str, int]:
    """The results so far, and when each was written."""
    found = (output / ".grades").glob("[!.]*.json")  # without those that are being written
    return {path.name: path.stat().st_mtime_ns for path in found}


def main(students: int, interruptions: int) -> int:
    with tempfile.TemporaryDirectory() as name:
        folder, output = Path(name) / "class", Path(name) / "grades"
        right = write(folder, students)
        since = time.monotonic()
        before: dict[str, int] = {}
        for place in range(interruptions):
            status = grade(folder, output, students * (place + 1) // (interruptions + 1))
            assert status == INTERRUPTED, f"it ended with {status}"
            before = kept(output)
        status = grade(folder, output)
        after = kept(output)
        lost = sum(after.get(name) != written for name, written in before.items())
        with (output / "grades.csv").open(encoding="utf-8") as file:
            passed = {row["file"]: row["passed"] == "yes" for row in csv.DictReader(file)}
        found = {
            "students": students,
            "interruptions": interruptions,
            "seconds": round(time.monotonic() - since, 1),
            "graded again": lost,
            "wrong grades": sum(passed.get(file) != each for file, each in right.items()),
        }
        print(json.dumps(found))
        return status or lost or found["wrong grades"]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--students", type=int, default=100)
    parser.add_argument("--interruptions", type=int, default=3)
    sys.exit(main(**vars(parser.parse_args())))
