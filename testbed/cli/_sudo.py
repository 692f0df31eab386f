"""Starts the command again as root, where AppArmor denies namespaces to a plain user."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

from testbed.cli.exits import say
from testbed.emulator import lab
from testbed.emulator.lab import refusals

_KEPT = ("TESTBED_", "PYTHONPATH", "NO_COLOR", "COLUMNS")
"""How the names of the variables begin that the command needs. sudo would remove them."""


def restart_if_apparmor_refuses() -> None:
    """Replaces this process by the same command under sudo. It returns if sudo would not help, is
    missing or refuses. Results belong to the caller, as after any command under sudo."""
    if refusals.APPARMOR not in (lab.problem() or "") or not shutil.which("sudo"):
        return
    say("AppArmor denies network namespaces to plain users here; trying with sudo", 0)
    # A wrong password must not end the command, so sudo asks for it first.
    if subprocess.run(["sudo", "env", "true"], check=False).returncode:
        return
    kept = [f"{name}={value}" for name, value in os.environ.items() if name.startswith(_KEPT)]
    # Root must leave no compiled files in the user's folders.
    caches = ["PYTHONDONTWRITEBYTECODE=1", "NUMBA_CACHE_DIR=/var/cache/gossip-testbed"]
    command = [sys.executable, "-P", "-m", "testbed", *sys.argv[1:]]
    os.execvp("sudo", ["sudo", "env", *kept, *caches, *command])
