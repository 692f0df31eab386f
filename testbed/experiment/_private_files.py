"""Decides which files may be copied into a run directory or to another machine.

Both are made to be passed on. The rules hold for the files that the testbed finds by itself, not
for a protocol, network or experiment that the user names.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable
from pathlib import Path

HIDDEN, OUTSIDE = "hidden", "outside your folder"
UNREADABLE = "others may not read it"

_SYSTEM = ("/usr/", "/bin/", "/sbin/", "/etc/")


def explain_private(file: Path, folders: Iterable[Path]) -> str:
    """Returns why a file must not be copied; "" if it may be copied from one of the user's
    `folders`. A symbolic link is judged by its own path and by its target."""
    reasons = [_explain_private_in_folder(folder, file) for folder in folders]
    return min(reasons, key=lambda reason: (bool(reason), reason == OUTSIDE))


def _explain_private_in_folder(folder: Path, file: Path) -> str:
    real_folder, target = folder.resolve(), file.resolve()
    if not (file.is_relative_to(folder) and target.is_relative_to(real_folder)):
        return OUTSIDE
    below = target.relative_to(real_folder)
    if any(part[0] == "." for part in (*file.relative_to(folder).parts, *below.parts)):
        return HIDDEN
    can_enter = all((real_folder / up).stat().st_mode & stat.S_IXOTH for up in below.parents[:-1])
    return "" if can_enter and target.stat().st_mode & stat.S_IROTH else UNREADABLE


def is_user_file(file: Path) -> bool:
    """Returns whether a file is the user's own, and not part of the system."""
    return not str(file).startswith(_SYSTEM)


def find_environment(file: Path) -> Path | None:
    """Returns the Python or conda environment that contains this path; None if none does."""
    marks = ("pyvenv.cfg", "conda-meta")
    folders = (file, *file.parents)
    return next((up for up in folders if any(os.path.exists(up / mark) for mark in marks)), None)
