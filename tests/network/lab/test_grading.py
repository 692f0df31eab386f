"""A graded solution sees nothing of the teacher's."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from testbed.teaching.grading import assignment

pytestmark = [pytest.mark.long, pytest.mark.network]

CURIOUS = """
import os
seen = [path for path in {paths!r} if os.path.exists(path)]
seen += [name for name in os.environ if name == "TEACHERS_TOKEN"]
seen += ["writable"] * os.access({package!r}, os.W_OK)
if seen:
    raise ValueError(len(seen))
"""


def grade(folder, *options, prefix=()):
    command = [*prefix, sys.executable, "-m", "testbed", "grade", "class", "--json", *options]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=200)


@pytest.fixture
def course(tmp_path, monkeypatch):
    """A class of one, whose solution fails with the number of the teacher's things that it sees."""
    monkeypatch.setenv("TEACHERS_TOKEN", "secret")
    (tmp_path / "class").mkdir()
    (tmp_path / "exam.txt").touch()
    paths = [tmp_path / "exam.txt", tmp_path / "class", assignment.ANSWERS / "push.py", __file__]
    curious = CURIOUS.format(paths=[*map(str, paths)], package=str(assignment.FOLDER))
    answer = assignment.make_model_answer(assignment.load("push"))
    (tmp_path / "class" / "push.py").write_text(answer + curious)
    return tmp_path


def test_a_solution_is_isolated_in_the_simulator_and_in_emulation(course: Path) -> None:
    (graded,) = json.loads(grade(course, "--hosts", "1").stdout)["grades"]
    assert graded["kinds"] == ["impure"]  # it imports os
    assert graded["on_hosts"].startswith("on 32 hosts, ")
    assert any(course.glob("grades/hosts/push/**/runs.parquet"))


def test_without_namespaces_grading_needs_a_flag(course: Path) -> None:
    limit = 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"'
    prefix = ("unshare", "--map-root-user", "sh", "-c", limit, "sh")
    refused = grade(course, prefix=prefix)
    assert refused.returncode and "--no-isolation" in refused.stderr
    assert not (course / "grades").exists()
    (graded,) = json.loads(grade(course, "--no-isolation", prefix=prefix).stdout)["grades"]
    assert "ValueError: 5" in graded["feedback"][0]  # all but the variable


def test_under_sudo_the_teachers_private_files_are_in_reach_but_hidden(course: Path) -> None:
    """Ubuntu keeps other users out of a home directory, and needs sudo for namespaces."""
    course.chmod(0o700)
    if subprocess.run(["chown", "-R", "1000:1000", course], capture_output=True).returncode:
        pytest.skip("only root can give files to another user")
    sudo = ("sh", "-c", 'umask 077 && SUDO_UID=1000 SUDO_GID=1000 exec "$@"', "sh")
    done = grade(course, "--hosts", "1", prefix=sudo)
    assert done.stdout, done.stderr
    (graded,) = json.loads(done.stdout)["grades"]
    assert graded["kinds"] == ["impure"]
    assert graded["on_hosts"].startswith("on 32 hosts, ")
    assert {path.lstat().st_uid for path in course.rglob("*")} == {1000}
