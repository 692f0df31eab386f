"""Decides which files may be copied into a run directory or to another machine.

Both are made to be passed on. The rules hold for the files that the testbed finds by itself, not
for a protocol, network or experiment that the user names.
"""

import os
import re
import stat
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from testbed.experiment.files import credentials

HIDDEN, OUTSIDE = "hidden", "outside your folder"
UNREADABLE = "others may not read it"
SECRET = "a key or credentials"

STAMP = "modified "
"""Begins what a manifest has in place of a private file's hash."""

_SECRET_NAME = re.compile(
    r"(^|[-_.])(credentials?|secrets?|passw(or)?ds?|kubeconfig|(api|auth|access)[-_]?(key|token)s?)"
    r"[-_\d]*(\.\w+)?$|(^|[-_.])token(\.json|\.txt)?$"
    r"|.\.(key|env|p12|pfx|jks|keystore|kdbx|ppk)$",
    re.IGNORECASE,
)
"""Only the end of a name counts, so that `secret_sharing.py` and `token_ring.csv` are copied."""

_SETTINGS_SUFFIXES = (
    *(".json", ".yaml", ".yml", ".toml", ".ini", ".cfg", ".conf", ".properties", ".txt"),
    *(".sh", ".bash", ""),
)
"""In these files, a text needs no quotes."""

_EXAMINED_BYTES = 65_536
"""Files of keys and settings are smaller, and data files need not be read completely."""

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
    if not (can_enter and target.stat().st_mode & stat.S_IROTH):
        return UNREADABLE
    names = (*file.relative_to(folder).parts, *below.parts)
    return SECRET if any(map(_SECRET_NAME.search, names)) or is_secret(target) else ""


def is_secret(file: Path) -> bool:
    """Returns whether a file's own name or its content suggests a key or credentials."""
    with file.open("rb") as stream:
        start = stream.read(_EXAMINED_BYTES)
    needs_quotes = file.suffix.lower() not in _SETTINGS_SUFFIXES or b"\0" in start
    has_secret = credentials.has_credential(os.fsdecode(start), needs_quotes=needs_quotes)
    return has_secret or bool(_SECRET_NAME.search(file.name))


def stamp_file(file: Path) -> str:
    """Returns a file's modification time; "" if it is missing. Like a hash it reveals an edit, but
    it cannot confirm a guessed password."""
    with suppress(OSError):
        return f"{STAMP}{file.stat().st_mtime:.6f}"
    return ""


def hide_passwords(command: str) -> str:
    """Returns a command with asterisks for the passwords and keys in its URLs."""
    for start, end in sorted(credentials.find_url_credentials(command), reverse=True):
        command = f"{command[:start]}***{command[end:]}"
    return command


def is_user_file(file: Path) -> bool:
    """Returns whether a file is the user's own, and not part of the system."""
    return not str(file).startswith(_SYSTEM)


def find_environment(file: Path) -> Path | None:
    """Returns the Python or conda environment that contains this path; None if none does."""
    marks = ("pyvenv.cfg", "conda-meta")
    folders = (file, *file.parents)
    return next((up for up in folders if any(os.path.exists(up / mark) for mark in marks)), None)
