"""Detects whether this process runs in a lab (a set of private namespaces), and which paths a lab
hides.

`testbed.emulator.lab` makes labs. Code that writes results must know these facts without importing
it.
"""

import os
from pathlib import Path

MARK = "GOSSIP_TESTBED_LAB"
"""An environment variable with the PID namespace of the lab."""

# Parts of the outer /run that a command may use: the user's own runtime directory, and removable
# disks.
RUN_KEPT = ("user", "media")


def inside() -> bool:
    """Returns whether this process runs in a lab. That also holds after an exec."""
    return MARK in os.environ and os.environ[MARK] == os.readlink("/proc/self/ns/pid")


def is_private_path(path: Path) -> bool:
    """Returns whether a path is private to the lab. Files there are lost when the lab ends."""
    parts = path.resolve().parts
    return parts[:2] == ("/", "run") and parts[2:3] not in [(name,) for name in RUN_KEPT]
