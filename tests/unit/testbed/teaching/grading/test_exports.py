"""The export of a course system gives one row for each student."""

from __future__ import annotations

import csv
import io
import json
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

import pytest

from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.teaching.grading import assignment, grade_class, uploaded_files
from testbed.teaching.grading.grade import Grade

pytestmark = pytest.mark.filterwarnings("error")
REPAIR = assignment.load("repair")
RIGHT = assignment.make_model_answer(REPAIR).encode()
WRONG = RIGHT + b"def"


def zipped(files: dict[str, bytes]) -> bytes:
    with ZipFile(data := io.BytesIO(), "w", ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


NAMES = b"""submission_1:
  :submitters:
  - {':name': Student A, ':sid': '007'}
  - :name: Student B
    :sid:
    :email: b@example.com
  :created_at: 2026-10-01 11:00:00.000000000 -07:00
...
submission_2: {}
"""
EXPORTS = {
    "canvas": {
        "a_101_999_repair.py": WRONG,
        "a_101_1000_repair (2).py": RIGHT,
        "a_101_1001_test_repair.py": b"",
        "a_101_1002_util.py": b"",
        "b_LATE_102_9002_Repair.PY": RIGHT,
        "c_103_9003_repair.py": RIGHT,
        "c_103_9004_repair-1.py": b"raise SystemExit",
        "d_104_text.html": b"",
    },
    "moodle": {
        "=A_101_assignsubmission_file/mp1/src/mine.py": RIGHT,
        "=A_101_assignsubmission_file/repair.py": assignment.read_skeleton(REPAIR).encode(),
        "=A_101_assignsubmission_onlinetext/onlinetext.html": b"",
        "Stüdent O'B, Jr._102_assignsubmission_file_/all.zip": zipped({"x/repair.py": RIGHT}),
        "Ü_103_assignsubmission_file_repair.py": RIGHT,
    },
    "blackboard": {
        "MP_1_a_x_attempt_2026-10-01-12-00-00_repair.py": WRONG,
        "MP_1_a_x_attempt_2026-10-03-12-00-00_repair.py": RIGHT,
        "MP_1_a_x_attempt_2026-10-03-12-00-00.txt": b"Name: Student A (a_x)\r\nAssignment: MP_1",
        "MP_1_b_y_attempt_2026-09-29-12-00-00_repair.py": RIGHT,
    },
    "gradescope": {
        "assignment_9_export/submission_1/repair.py": RIGHT,
        "assignment_9_export/submission_1/__MACOSX/._repair.py": b"\0",
        "assignment_9_export/submission_2/repair.py": WRONG,
        "assignment_9_export/submission_metadata.yml": NAMES,
    },
    "classroom": {
        "mp-1-submissions/mp-1-student-a/repair.py": RIGHT,
        "mp-1-submissions/mp-1-student-a/.venv/lib/repair.py": WRONG,
        "mp-1-submissions/mp-1-student-a/push.py": b'ASSIGNMENT = "push"',
        "mp-1-submissions/mp-1-student-b/repair.py": RIGHT,
    },
    "plain": {"a/repair.py": RIGHT, "a/util.py": b"", "b.py": RIGHT, "test_all.py": b""},
}
ROWS = {
    "canvas": ["a|101|no|10", "b|102|yes|10", "c|103|no|0", "d|104|no|0"],
    "moodle": ["'=A|101||10", "Stüdent O'B, Jr.|102||10", "Ü|103||10"],
    "blackboard": ["Student A|a_x||10", "b_y|b_y||10"],
    "gradescope": ["Student A|007||10", "Student B|b@example.com||10", "submission_2|||0"],
    "classroom": ["student-a|student-a||10", "student-b|student-b||10"],
    "plain": ["a|||10", "b|||10"],
}


@pytest.fixture(autouse=True)
def quick_grader(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """These tests ask which file is graded, so the grader only recognises the model answer."""

    def asked(path: Path, *_: object) -> object:
        refused = grade_class._make_failure_document("wrong")
        return {**refused, "findings": []} if path.read_bytes() == RIGHT else refused

    monkeypatch.setattr(grade_class, "_diagnose_in_subprocess", asked)
    monkeypatch.chdir(tmp_path)


def graded(files: dict[str, bytes], unpack: bool = False, **more) -> list[Grade]:
    source = Path("class.zip")
    source.write_bytes(zipped(files))
    if unpack:
        with ZipFile(source) as archive:
            archive.extractall(source := Path("class"))
    chosen = grade_class.choose_assignment(source)
    assert chosen == REPAIR
    return grade_class.grade(source, chosen, Path("out"), Progress(), **more)


def table(name: str) -> list[list[str]]:
    return [*csv.reader(Path("out", name).read_text(encoding="utf-8").splitlines())]


@pytest.mark.parametrize("unpack", [False, True])
@pytest.mark.parametrize("system", EXPORTS)
def test_each_student_has_one_row_for_the_last_upload(system: str, unpack: bool) -> None:
    graded(EXPORTS[system], unpack)
    head, *rows = table("grades.csv")
    assert head[:8] == ["file", "passed", "points", "feedback", "on hosts", "name", "id", "late"]
    assert ["|".join([*row[5:8], row[2]]) for row in rows] == ROWS[system]


def test_each_system_gets_the_table_that_it_imports() -> None:
    for system, head, last in [
        ("canvas", "Student|ID|SIS User ID|SIS Login ID|Section|Repair by NAKs", "d|104||||0"),
        ("moodle", "Identifier|Full name|Grade|Last modified (grade)", "Participant 103|Ü|10|"),
        ("blackboard", "Username|Repair by NAKs", "b_y|10"),
    ]:
        graded(EXPORTS[system])
        rows = ["|".join(row) for row in table(f"import-into-{system}.csv")]
        assert (rows[0], rows[-1]) == (head, last) and len([*Path("out").glob("import*")]) == 1


def test_an_upload_after_the_due_time_is_late() -> None:
    due = datetime(2026, 10, 1, 17, 59, tzinfo=UTC)
    assert [each.late for each in graded(EXPORTS["blackboard"], due=due)] == [True, False]
    assert [each.late for each in graded(EXPORTS["gradescope"], due=due)] == [True, True, None]
    with pytest.raises(UsageError, match="does not record submission times"):
        graded(EXPORTS["moodle"], due=due)


@pytest.mark.parametrize("unpack", [False, True])
@pytest.mark.parametrize("folder", ["class", "repair-solutions", "cs_425_2026_fall"])
def test_the_folder_of_a_class_is_no_student(folder: str, unpack: bool) -> None:
    assert len(graded({f"{folder}/{name}/repair.py": RIGHT for name in "ab"}, unpack)) == 2


@pytest.mark.parametrize(
    ("other", "said"),
    [
        ("a_1_6_first_try.py", "first_try.py: may be the solution, but a_1_7_repair.py is graded"),
        ("a_1_8_damaged.zip", "damaged.zip: may be the solution"),
        ("by_mail.py", "by_mail.py: has no student ID"),
        ("LATE_anon_12345_9_repair.py", "has no student ID"),
    ],
)
def test_a_doubt_is_named(other: str, said: str) -> None:
    with pytest.warns(Notice, match=said):
        graded({"a_1_7_repair.py": RIGHT, "b_2_5_repair.py": RIGHT, other: WRONG})
    assert [row[1] for row in table("import-into-canvas.csv")[2:]] == ["1", "2"]


@pytest.mark.parametrize(
    "files",
    [
        ("lab_1_100234_repair.py", "lab_1_100567_repair.py"),
        ("lab_1_100234_ann.py", "lab_1_100567_bob.py"),
        ("hw_1_100111_repair.py", "lab_1_100234_repair.py", "lab_1_100567_repair.py"),
    ],
)
def test_numbered_files_are_no_export_of_canvas(files: tuple[str, ...]) -> None:
    assert len(graded(dict.fromkeys(files, RIGHT), True)) == len(files)


def test_a_bad_upload_spoils_only_its_own_row(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(uploaded_files, "MB", 10_000)
    bad = {
        "b.zip": (zipped({"../repair.py": RIGHT}), "points outside the archive"),
        "c.zip": (zipped({"repair.py": bytes(1_000_001)}), "contains over 100 MB"),
        "d.zip": (zipped({"repair.py": RIGHT})[:-30], "not a valid zip file"),
        "e.zip": (zipped({"again.zip": zipped({})}), "has no .py file"),
        "f.py": (RIGHT * 10, "larger than 1 MB"),
    }
    first, *others = graded({"a.py": RIGHT} | {name: data for name, (data, _) in bad.items()})
    assert first.passed and len(others) == len(bad)
    assert all(bad[each.file][1] in each.feedback[0] for each in others)


def test_a_bad_archive_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("../a.py", "..\\a.py", f"{tmp_path}/a.py"):
        with pytest.raises(UsageError, match="points outside the archive"):
            graded({name: RIGHT})
    with pytest.raises(UsageError, match="yml: is damaged"):
        graded({"submission_1/repair.py": RIGHT, "submission_metadata.yml": b"["})
    monkeypatch.setattr(uploaded_files, "MB", 1)
    with pytest.raises(UsageError, match="contains over 2,000 MB"):
        graded({"a.pdf": bytes(2001)})
    assert [each.name for each in tmp_path.iterdir()] == ["class.zip"]


@pytest.mark.parametrize("unpack", [False, True])
@pytest.mark.parametrize("first", ["a", "repair-a"])
def test_an_empty_folder_has_a_row(first: str, unpack: bool) -> None:
    files = {f"{first}/repair.py": RIGHT, f"{first}/out/": b"", "b/": b"", "c/.git/HEAD": b""}
    assert {each.name: each.points for each in graded(files, unpack)} == {"a": 10, "b": 0, "c": 0}


def test_the_skeleton_of_the_model_is_not_the_solution() -> None:
    files = {"a/repair.py": assignment.read_skeleton(REPAIR).encode(), "a/src/mine.py": RIGHT}
    Path("class.zip").write_bytes(zipped(files | {"b.py": RIGHT}))
    own = assignment.Assignment("mp1", "MP 1", model="repair")
    grades = grade_class.grade(Path("class.zip"), own, Path("out"), Progress())
    assert [each.passed for each in grades] == [True, True]


def test_a_link_in_a_clone_is_not_followed() -> None:
    Path("class/repair-b/.git").mkdir(parents=True)
    Path("class/repair-b/repair.py").symlink_to("../repair-a/repair.py")
    assert [each.points for each in graded({"repair-a/repair.py": RIGHT}, True)] == [10, 0]


def test_each_solution_has_a_page_of_its_own() -> None:
    names = ("a/b.py", "a b.py", "ü" * 200 + "1.py", "ü" * 200 + "2.py")
    graded(dict.fromkeys(names, RIGHT))
    assert len([*Path("out").glob("*.html")]) == len(names)


@pytest.mark.long
def test_the_command_grades_a_zip_file() -> None:
    Path("class.zip").write_bytes(zipped({"a_LATE_1_2_Mine.PY": RIGHT, "b.py": WRONG}))
    command = [sys.executable, "-m", "testbed", "grade", "class.zip", "--json", "--no-isolation"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    right, wrong = json.loads(done.stdout)["grades"]
    assert (right["name"], right["late"], right["points"]) == ("a", True, 10)
    assert wrong["feedback"][0].startswith("SyntaxError") and "no student ID" in done.stderr
