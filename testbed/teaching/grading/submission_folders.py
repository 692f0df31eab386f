"""Groups the files of a class by student, and chooses the solution of each student."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from testbed.errors import UsageError
from testbed.teaching.grading import uploaded_files
from testbed.teaching.grading.assignment import Assignment, names, read_skeleton
from testbed.teaching.grading.course_systems import SYSTEMS, Entries, Label, System
from testbed.teaching.grading.uploaded_files import Upload

# Patterns, because a solution with a syntax error is still the solution.
NAMED = re.compile(rb"""^ASSIGNMENT *= *["'](\w+)["']""", re.MULTILINE)
PROTOCOL = re.compile(rb"^class \w+\([\w., ]*Protocol\)", re.MULTILINE)
TEST = re.compile(r"tests?(_.*)?|.*_tests?|conftest|setup")


class Submission(NamedTuple):
    """One file of one student."""

    label: Label
    upload: Upload

    @property
    def file(self) -> str:
        return str(self.upload.path)

    @property
    def stem(self) -> str:
        """The name that the student gave the file, in small letters and without its suffix."""
        name = self.upload.path.name
        return PurePosixPath((name == self.label.entry and self.label.file) or name).stem.lower()

    @property
    def title(self) -> str:
        """The file's `stem` without the number of a copy, as in `push (2).py`."""
        return re.sub(r"[\W\d_]+$", "", self.stem)

    @property
    def is_python(self) -> bool:
        return self.upload.path.suffix.lower() == ".py"

    @property
    def is_test(self) -> bool:
        return bool(TEST.fullmatch(self.stem)) and not PROTOCOL.search(self.upload.data)

    @property
    def declared_assignment(self) -> str:
        """The shipped assignment that the file's line `ASSIGNMENT = ...` names, or ""."""
        line = NAMED.search(self.upload.data) if self.is_python and not self.is_test else None
        return line[1].decode() if line and line[1].decode() in names() else ""

    @property
    def assignment(self) -> str:
        """The assignment that the file declares, or else the one that it is called after, or ""."""
        return self.declared_assignment or (
            self.title if self.is_python and self.title in names() else ""
        )


class Export(NamedTuple):
    system: System | None
    students: list[list[Submission]]

    def choose_solutions(
        self, assignment: Assignment
    ) -> Iterator[tuple[Submission, list[Submission]]]:
        """Yields each student's solution, with the other files that are as likely to be the
        solution."""
        blank = read_skeleton(assignment).encode().split()

        def rank(each: Submission) -> tuple[float, ...]:
            fits = each.assignment == (assignment.model or assignment.name)
            protocol = not each.assignment and bool(PROTOCOL.search(each.upload.data))
            return (
                each.is_python and not each.is_test,
                fits or protocol,
                each.upload.data.split() != blank,
                each.label.order,
                fits,
                each.stem == assignment.name,
                bool(each.upload.problem) != each.is_python,  # readable code, or why there is none
                bool(each.label.file),  # a receipt has none
            )

        for files in self.students:
            best = max(files, key=lambda each: (rank(each), -len(each.upload.path.parts)))
            code = [each for each in files if each.is_python and not each.is_test]
            tied = [each for each in code if rank(each) == rank(best)]
            if self.system is None and len(tied) > 1:  # a folder of several students, perhaps
                yield from ((each, []) for each in code)
                continue
            # An earlier upload of the same file is not a candidate, but a later unreadable one is.
            others = [
                each
                for each in code
                if rank(each)[:3] == rank(best)[:3]
                and (each.label.order == best.label.order or each.title != best.title)
            ]
            later = [each for each in files if each.label.order > best.label.order]
            others += [each for each in later if each.upload.problem]
            yield best, [each for each in others if each.upload.data != best.upload.data]


def read_export(source: Path) -> Export:
    """Reads the files of a class from a folder or archive, grouped by student. Raises
    `UsageError`."""
    system, entries, labels = _detect_course_system(uploaded_files.read_uploads(source), source)
    students: dict[tuple[str, ...], list[Submission]] = defaultdict(list)
    for label in labels:
        students[label.name, label.id] += [Submission(label, each) for each in entries[label.entry]]
    for entry in sorted(entries.keys() - {label.entry for label in labels}):
        label = Label(entry, re.sub(r"(?i)\.(py|zip)$", "", entry))
        files = [Submission(label, each) for each in entries[entry]]
        stray = system and not any(each.is_python or each.upload.is_folder for each in files)
        if not stray and not (files[0].is_test and files[0].upload.path.name == entry):
            students[(entry,)] = files
    if not students:
        raise UsageError(
            f"{source}: no solutions found; each solution must be a .py file, or a folder that "
            "contains one"
        )
    return Export(system, [*students.values()])


def _detect_course_system(
    uploads: Sequence[Upload], source: Path
) -> tuple[System | None, Entries, list[Label]]:
    """Returns the course system whose naming fits at least half of the entries with code (or None),
    the entries and their labels. It also looks inside a single folder."""
    top, folder, depth = _group_by_entry(uploads, 0), source.absolute().name.removesuffix(".zip"), 0
    while True:
        entries = _group_by_entry(uploads, depth)
        code = {each.path.parts[depth] for each in uploads if each.path.suffix.lower() == ".py"}
        for system in SYSTEMS:
            labels = [*system.labels(entries, folder)]
            if labels and 2 * len(code & {label.entry for label in labels}) >= len(code):
                return system, entries, labels
        if len(entries) != 1 or any(len(each.path.parts) == depth + 1 for each in uploads):
            # A single folder is a student's, but in an archive it is the folder that was packed.
            return None, _group_by_entry(uploads, 1) if depth and source.is_file() else top, []
        (folder,), depth = entries, depth + 1


def _group_by_entry(uploads: Sequence[Upload], depth: int) -> Entries:
    entries: dict[str, list[Upload]] = {}
    for upload in uploads:
        entries.setdefault(upload.path.parts[depth], []).append(upload)
    return entries
