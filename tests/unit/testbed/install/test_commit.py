"""Which commit is recorded: of clones with and without git, of archives, and of wheels."""

from __future__ import annotations

import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from testbed.install import commit

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[4]
WHO = ["-c", "user.name=a", "-c", "user.email=a@b"]


def git(folder: Path, *arguments: str) -> str:
    command = ["git", "-C", str(folder), *WHO, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """A repository with the files that record a commit, and one commit."""
    folder = tmp_path / "clone"
    (folder / "testbed/install").mkdir(parents=True)
    for name in (".gitattributes", "testbed/commit.txt", "testbed/install/commit.py"):
        shutil.copy(ROOT / name, folder / name)
    git(folder, "init", "-q")
    git(folder, "add", "-A")
    git(folder, "commit", "-qm", "first")
    return folder


def test_a_clone_knows_its_commit_and_whether_it_was_changed(clone: Path) -> None:
    assert commit.commit(clone) == git(clone, "rev-parse", "HEAD")
    assert commit.modified(clone) is False
    (clone / "testbed" / "commit.txt").write_text("changed")
    assert commit.modified(clone) is True


def test_without_git_the_commit_of_a_clone_is_unknown(clone: Path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", "")
    assert (commit.commit(clone), commit.modified(clone)) == ("unknown", None)


def test_a_worktree_knows_its_commit(clone: Path, tmp_path: Path) -> None:
    git(clone, "worktree", "add", "-q", "-b", "other", str(tmp_path / "tree"))
    git(tmp_path / "tree", "commit", "-q", "--allow-empty", "-m", "second")
    assert commit.commit(tmp_path / "tree") == git(clone, "rev-parse", "other")


def test_an_archive_knows_its_commit_also_inside_another_repository(
    clone: Path, tmp_path: Path
) -> None:
    git(clone, "archive", "-o", str(tmp_path / "it.zip"), "HEAD")
    other = tmp_path / "other"
    other.mkdir()
    git(other, "init", "-q")
    git(other, "commit", "-q", "--allow-empty", "-m", "somebody else's")
    zipfile.ZipFile(tmp_path / "it.zip").extractall(other / "unpacked")
    assert commit.commit(other / "unpacked") == git(clone, "rev-parse", "HEAD")
    assert commit.modified(other / "unpacked") is None


def test_a_copy_of_the_files_alone_has_no_commit(clone: Path) -> None:
    shutil.rmtree(clone / ".git")
    assert commit.commit(clone) == "unknown"
    (clone / "testbed" / "commit.txt").write_text(f"{'a' * 40} modified\n")
    assert (commit.commit(clone), commit.modified(clone)) == ("a" * 40, True)
    (clone / "testbed" / "commit.txt").unlink()
    assert commit.commit(clone) == "unknown"


def test_a_wheel_carries_the_commit_that_it_was_built_from(clone: Path, tmp_path: Path) -> None:
    for name in commit.SET_UP:
        shutil.copy(ROOT / name, clone)
    git(clone, "add", "-A")
    (clone / "pyproject.toml").write_text(
        '[project]\nname = "it"\nversion = "1"\n'
        '[tool.setuptools]\npackages = ["testbed", "agents", "topologies"]\n'
    )
    for name in ("testbed", *commit.BESIDE):
        (clone / name).mkdir(exist_ok=True)
        (clone / name / "__init__.py").touch()
    command = [sys.executable, "setup.py", "-q", "build_py", "--build-lib", str(tmp_path / "lib")]
    subprocess.run(command, cwd=clone, check=True, capture_output=True)
    built = (tmp_path / "lib" / "testbed" / "commit.txt").read_text().strip()
    assert built == f"{git(clone, 'rev-parse', 'HEAD')} modified"  # pyproject.toml is
    assert (tmp_path / "lib" / "testbed" / "clone" / "setup.sh").exists()


@pytest.mark.thorough
def test_an_sdist_has_the_commit_and_all_that_its_wheel_is_built_of(tmp_path: Path) -> None:
    source = tmp_path / "source"
    for name in ("testbed", *commit.BESIDE):
        shutil.copytree(ROOT / name, source / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in commit.SET_UP:
        shutil.copy(ROOT / name, source)
    git(source, "init", "-q")
    git(source, "add", "-A")
    git(source, "commit", "-qm", "first")
    # As `uv build` does, it builds the wheel of the sdist.
    uv = [Path(sys.prefix, "bin", "uv"), "build", "--python", sys.executable]
    subprocess.run([*uv, "--no-build-isolation", "--offline", "-q"], cwd=source, check=True)
    with zipfile.ZipFile(next(source.glob("dist/*.whl"))) as wheel:
        recorded = wheel.read("testbed/commit.txt").decode()
        assert {f"testbed/clone/{name}" for name in commit.SET_UP} <= set(wheel.namelist())
    assert recorded == f"{git(source, 'rev-parse', 'HEAD')} clean\n"
    assert commit.modified(source) is False
