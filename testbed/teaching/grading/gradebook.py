"""Writes the grades of a class as CSV: `grades.csv`, and a table that its course system imports."""

import csv
import io
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from testbed.experiment.files import spreadsheet
from testbed.records import atomic_files
from testbed.teaching.grading.assignment import Assignment
from testbed.teaching.grading.course_systems import SYSTEMS, System
from testbed.teaching.grading.grade import Grade

WORDS = {True: "yes", False: "no", None: ""}


def write_tables(
    output: Path, grades: Sequence[Grade], assignment: Assignment, system: System | None
) -> None:
    atomic_files.write_atomically(output / "grades.csv", _format_csv(_make_grade_rows(grades)))
    for each in SYSTEMS:
        file = output / f"import-into-{each.name.lower()}.csv"
        if each.table and each is system:
            rows = each.table([grade for grade in grades if grade.id], assignment)
            atomic_files.write_atomically(
                file, _format_csv(rows, quoted=True)
            )  # as Blackboard asks
        else:
            file.unlink(missing_ok=True)  # the grades of another class


def _make_grade_rows(grades: Sequence[Grade]) -> Iterator[Sequence[str]]:
    yield "file", "passed", "points", "feedback", "on hosts", "name", "id", "late", "submitted"
    for each in grades:
        result = WORDS[each.passed], f"{each.points:g}", "; ".join(each.feedback), each.on_hosts
        yield each.file, *result, each.name, each.id, WORDS[each.late], each.submitted


def _format_csv(rows: Iterable[Sequence[str]], quoted: bool = False) -> str:
    text = io.StringIO()
    writer = csv.writer(text, quoting=csv.QUOTE_ALL if quoted else csv.QUOTE_MINIMAL)
    writer.writerows(map(spreadsheet.escape_formula, row) for row in rows)
    return text.getvalue()
