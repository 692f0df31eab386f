"""Folders in /run, which is in memory, for the agents' traces and control files.

A lab has its own /run, but a script that runs with sudo uses the machine's, and cannot clean up if
it is killed. So a folder's owner holds a lock on a file in it. The kernel releases the lock however
the owner ends, and the next script removes the folders whose lock is free.
"""

import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

_PREFIX = "testbed-"
_LOCK = "owner.lock"


@contextmanager
def make_folder(parent: Path = Path("/run")) -> Iterator[Path]:
    """Yields a new folder, and removes it afterwards. A forked child leaves it in place."""
    _remove_abandoned(parent)
    owner = os.getpid()
    folder = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=parent))
    # The file gets its name only when it is locked, so that no other script finds it unlocked.
    unnamed = folder / f"{_LOCK}.new"
    with unnamed.open("wb") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            unnamed.rename(folder / _LOCK)
            yield folder
        finally:
            if os.getpid() == owner:
                shutil.rmtree(folder, ignore_errors=True)


def _remove_abandoned(parent: Path) -> None:
    for path in parent.glob(f"{_PREFIX}*/{_LOCK}"):
        with suppress(OSError), path.open("rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)  # fails while the owner runs
            shutil.rmtree(path.parent)
