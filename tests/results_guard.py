"""Fails a test run that writes into the clone's `results/`, which belongs to the user."""

from __future__ import annotations

from pathlib import Path

import pytest

_BEFORE = pytest.StashKey[dict[Path, int]]()


def read_modification_times(root: Path) -> dict[Path, int]:
    """Returns the times of each experiment's folder, and of the results and links in it."""
    paths = [*root.glob("results/*"), *root.glob("results/*/*")]
    return {path.relative_to(root): path.lstat().st_mtime_ns for path in paths}


def pytest_sessionstart(session: pytest.Session) -> None:
    if not hasattr(session.config, "workerinput"):
        session.stash[_BEFORE] = read_modification_times(session.config.rootpath)


def pytest_sessionfinish(session: pytest.Session) -> None:
    if _BEFORE not in session.stash:
        return
    after = read_modification_times(session.config.rootpath)
    if changed := sorted({path for path, _ in after.items() ^ session.stash[_BEFORE].items()}):
        session.config.get_terminal_writer().line(
            f"\nFAILED: {', '.join(map(str, changed[:5]))} changed during the tests. A test must "
            "store its results in tmp_path. If you ran an experiment meanwhile, repeat the tests.",
            red=True,
        )
        session.exitstatus = session.exitstatus or pytest.ExitCode.TESTS_FAILED
