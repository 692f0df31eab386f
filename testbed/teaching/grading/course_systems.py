"""Describes the supported learning management systems: how their exports name students, and which
table of grades they import.

Sources: `content_zipper.rb` and `gradebook_importer.rb` of Canvas, `downloader.php` and
`importgradeslib.php` of Moodle, and `gh classroom clone`. Blackboard's table follows its manual.
The exports of Blackboard and Gradescope follow public programs that read them.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

import yaml

from testbed.errors import UsageError
from testbed.teaching.grading.assignment import Assignment, names
from testbed.teaching.grading.grade import Grade
from testbed.teaching.grading.uploaded_files import Upload

Entries = Mapping[str, Sequence[Upload]]
"""The files and folders at the top of an export, each with its files."""


class Label(NamedTuple):
    """What an export says about one of its entries. None means that it does not say."""

    entry: str
    name: str
    id: str = ""
    file: str = ""
    """The name that the student gave the file, if the system has changed it."""
    order: float = 0
    """Higher for a later upload."""
    late: bool | None = None
    submitted: datetime | None = None


class System(NamedTuple):
    name: str
    labels: Callable[[Entries, str], Iterator[Label]]
    """Given the entries and the name of their folder, labels those that have the system's form."""
    table: Callable[[Sequence[Grade], Assignment], Iterator[Sequence[str]]] | None = None


def _match_entries(pattern: str, entries: Entries) -> Iterator[re.Match[str]]:
    return filter(None, (re.fullmatch(pattern, entry) for entry in entries))


def _label_canvas(entries: Entries, _folder: str) -> Iterator[Label]:
    """Yields the labels of a Canvas export, and none for other files of that form, such as a
    teacher's `lab_1_100234_push.py`. A real class has more than one name, and Canvas numbers the
    files that a student uploads again."""
    labels = [*_parse_canvas_names(entries)]
    solutions = [each for each in labels if any(b"Protocol" in f.data for f in entries[each.entry])]
    copies = Counter((each.name, each.id, each.file) for each in solutions)
    one_name = len({each.name for each in labels}) == 1 < len(solutions)
    if not one_name and 2 * sum(n for n in copies.values() if n > 1) <= len(solutions):
        yield from labels


def _parse_canvas_names(entries: Entries) -> Iterator[Label]:
    upload = r"_(?:(\d+)_(.+)|(?:text|link)\.html)"
    for match in _match_entries(r"(?:(.*?)_)??(LATE_)?(anon_[^_]+|\d+)" + upload, entries):
        name, late, id, number, file = match.groups("")
        if id.startswith("anon_"):  # the gradebook does not know these ids
            name, id = id, ""
        is_file = entries[match[0]][0].path.name == match[0] or file.lower().endswith(".zip")
        if name and is_file:
            yield Label(match[0], name, id, file, int(number or 0), bool(late))


def _make_canvas_table(grades: Sequence[Grade], assignment: Assignment) -> Iterator[Sequence[str]]:
    yield "Student", "ID", "SIS User ID", "SIS Login ID", "Section", assignment.title
    yield "Points Possible", "", "", "", "", f"{assignment.graded(()):g}"
    yield from ((each.name, each.id, "", "", "", f"{each.points:g}") for each in grades)


def _label_moodle(entries: Entries, _folder: str) -> Iterator[Label]:
    for match in _match_entries(r"(.*?)(?:_(\d+))?_assignsubmission_[a-z]+_?(.*)", entries):
        name, id, file = match.groups("")
        yield Label(match[0], name, id, file)


def _make_moodle_table(grades: Sequence[Grade], _assignment: Assignment) -> Iterator[Sequence[str]]:
    yield "Identifier", "Full name", "Grade", "Last modified (grade)"
    for each in grades:
        yield f"Participant {each.id}", each.name, f"{each.points:g}", ""


def _label_blackboard(entries: Entries, _folder: str) -> Iterator[Label]:
    attempts = [*_match_entries(r"(.+?)_attempt_(\d{4}(?:-\d\d){5})(?:\.txt|_(.+))", entries)]
    students = {}
    for match in attempts:  # a receipt begins with "Name: NAME (USER)", in the course's language
        receipt = "" if match[3] else entries[match[0]][0].data.decode(errors="replace")
        if line := re.match(r".*?: *(.+) \((.+)\)", receipt):
            students[match[1]] = line[1], line[2]
    # Both the title and a user's name may have underscores.
    title = _find_common_prefix([match[1] for match in attempts], "_")
    for match in attempts:
        user = match[1].removeprefix(title)
        name, id = students.get(match[1], (user, user))
        with suppress(ValueError):
            time = datetime.strptime(match[2], "%Y-%m-%d-%H-%M-%S")
            yield Label(match[0], name, id, match[3] or "", time.timestamp(), submitted=time)


def _make_blackboard_table(
    grades: Sequence[Grade], assignment: Assignment
) -> Iterator[Sequence[str]]:
    yield "Username", assignment.title
    yield from ((each.id, f"{each.points:g}") for each in grades)


def _label_gradescope(entries: Entries, _folder: str) -> Iterator[Label]:
    for file in entries.get("submission_metadata.yml", ()):
        if file.problem:
            raise UsageError(f"{file.path}: {file.problem}")
        try:
            # Some exports end a document between two submissions. This loader makes only texts,
            # lists and tables, so an id keeps its leading zeros.
            text = re.sub(rb"(?m)^(\.\.\.|---)\s*$", b"", file.data)
            table = yaml.load(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader)) or {}
            for match in _match_entries(r"submission_(\d+)", entries):
                about = table.get(match[0]) or {}
                created = re.sub(r" (?=[-+Z])", "", about.get(":created_at", ""))
                time = datetime.fromisoformat(created) if created else None
                for student in about.get(":submitters") or [{}]:
                    name = student.get(":name") or match[0]
                    id = student.get(":sid") or student.get(":email", "")
                    yield Label(match[0], str(name), str(id), "", int(match[1]), submitted=time)
        except (yaml.YAMLError, AttributeError, TypeError, ValueError) as error:
            raise UsageError(f"{file.path}: is damaged; export the submissions again") from error


def _label_classroom(entries: Entries, folder: str) -> Iterator[Label]:
    """Yields a label for each clone of GitHub Classroom, which is called
    `SLUG-submissions/SLUG-USER`. In another folder, SLUG must be the name of an assignment."""
    solutions = sum(b"ASSIGNMENT" in each.data for files in entries.values() for each in files)
    if len(entries) == 1 < solutions:  # the folder of a whole class, such as push-solutions
        return
    slugs = [folder.removesuffix("-submissions")] if folder.endswith("-submissions") else []
    slugs += [*names(), *(name.replace("_", "-") for name in names())]
    pattern = rf"(?:{'|'.join(map(re.escape, slugs))})-(?!(?:.*-)?submissions$)([\w-]+)"
    yield from (Label(match[0], match[1], match[1]) for match in _match_entries(pattern, entries))


def _find_common_prefix(texts: Sequence[str], end: str) -> str:
    """Returns the longest common prefix of the texts that ends with the character `end`."""
    prefixes = [text[: at + 1] for text in texts[:1] for at, c in enumerate(text) if c == end]
    return max((p for p in prefixes if all(text.startswith(p) for text in texts)), default="")


SYSTEMS = (
    System("Moodle", _label_moodle, _make_moodle_table),
    System("Blackboard", _label_blackboard, _make_blackboard_table),
    System("Gradescope", _label_gradescope),
    System("Canvas", _label_canvas, _make_canvas_table),
    System("GitHub Classroom", _label_classroom),
)
"""Those with the most distinctive names first."""
