"""Finds the commit of this code, even without a clone.

In a clone, it asks git. Code that was exported from a clone has `commit.txt`, which `git archive`
(.gitattributes), the build of a wheel or `testbed remote setup` fills in. For the build, setup.py
runs this file alone, so it imports nothing of the testbed.
"""

from __future__ import annotations

import re
import subprocess
from contextlib import suppress
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
RECORD = "commit.txt"

UNKNOWN = "unknown"
_CHANGED = {"clean": False, "modified": True}

SET_UP = (
    *("README.md", "pyproject.toml", "pytest_testbed.py", "setup.py", "setup.sh"),
    *("requirements.lock", "requirements-dev.lock"),
)
"""Files outside the packages that set up a clone. A wheel has them in `testbed/clone/`, so that it
can set up other machines."""


BESIDE = ("agents", "topologies")
"""The packages beside `testbed`. A wheel has them in `testbed/clone/`, too."""


def commit(repository: Path = REPOSITORY) -> str:
    """Returns the hash of the commit of this code, or "unknown"."""
    if (repository / ".git").exists():  # otherwise git might find a clone in a folder above
        digest = _run_git(repository, "rev-parse", "HEAD") or ""
    else:
        digest = next(iter(_read_recorded_words(repository)), "")
    return digest if re.fullmatch("[0-9a-f]{40,64}", digest) else UNKNOWN


def modified(repository: Path = REPOSITORY) -> bool | None:
    """Returns whether tracked files were changed since the commit; None if that is unknown."""
    if not (repository / ".git").exists():
        return next(
            (_CHANGED[word] for word in _read_recorded_words(repository) if word in _CHANGED), None
        )
    changes = _run_git(repository, "status", "--porcelain", "--untracked-files=no")
    return None if changes is None else bool(changes)


def record(repository: Path = REPOSITORY) -> str:
    """Returns the text of `commit.txt` for a copy of this code."""
    changed = modified(repository)
    words = [word for word, value in _CHANGED.items() if value == changed]
    return " ".join([commit(repository), *words]) + "\n"


def set_up_file(name: str, repository: Path = REPOSITORY) -> Path:
    """Returns the path of a top-level file or package of the project, such as `setup.sh` or
    `agents`, in a clone or in an installed wheel."""
    packed = repository / "testbed" / "clone" / name
    return packed if packed.exists() else repository / name


def _read_recorded_words(repository: Path) -> list[str]:
    """Returns the words of `commit.txt`."""
    with suppress(OSError):
        return (repository / "testbed" / RECORD).read_text().split()
    return []


def _run_git(repository: Path, *arguments: str) -> str | None:
    """Returns the output of a git command; None if git is missing or fails."""
    # Under sudo, the clone belongs to another user. git refuses such a clone unless it is declared
    # safe. With optional locks, `status` would write a new index, which root would own.
    options = ["--no-optional-locks", "-c", f"safe.directory={repository}"]
    command = ["git", *options, "-C", str(repository), *arguments]
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=10, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return None
    return done.stdout.strip() if done.returncode == 0 else None
