"""Keeps a process under sudo from leaving root-owned caches in the user's folders.

The user could neither update nor remove them. This module takes effect when it is imported, so it
covers every command and script. A topology script imports it with any Python from 3.8 on.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from pathlib import Path

ROOT_CACHE = "/var/cache/gossip-testbed"


def _protect_callers_folders() -> None:
    user, group = (os.environ.get(name, "") for name in ("SUDO_UID", "SUDO_GID"))
    if not (user.isdecimal() and group.isdecimal() and int(user) != 0 and os.geteuid() == 0):
        return
    sys.dont_write_bytecode = True
    if not sys.flags.dont_write_bytecode:
        _chown_bytecode(int(user), int(group))
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    # Matplotlib writes into the home, which `sudo -E` keeps.
    names = ("MPLCONFIGDIR", "HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME")
    if not all(_is_owned_by_root(os.environ[name]) for name in names if os.environ.get(name)):
        os.environ["MPLCONFIGDIR"] = f"{ROOT_CACHE}/matplotlib"


def _chown_bytecode(user: int, group: int) -> None:
    """Makes the user the owner of the bytecode that root has cached for modules in the user's
    folders."""
    for module in list(sys.modules.values()):
        with suppress(AttributeError, OSError, TypeError):
            # Not by getattr, which would load a lazy module.
            cached = Path(object.__getattribute__(module, "__spec__").cached)
            if cached.parent.name == "__pycache__" and cached.parents[1].stat().st_uid == user:
                for path in (cached.parent, cached):
                    if path.lstat().st_uid == 0:
                        os.lchown(path, user, group)


def _is_owned_by_root(path: str) -> bool:
    """Returns whether root owns the path or, if it does not exist, the nearest folder above it."""
    place = Path(os.path.abspath(path))
    return next(os.stat(p) for p in (place, *place.parents) if os.path.exists(p)).st_uid == 0


_protect_callers_folders()
