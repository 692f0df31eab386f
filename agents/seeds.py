"""Derives random sources by name from one seed. So a change at one host does not change the
others."""

from __future__ import annotations

import hashlib
from random import Random


def derive(seed: int, *names: int | str) -> Random:
    """Returns the random generator that belongs to a seed and a path of names.

    `derive(7, 3, "targets")` is the target choice of node 3 in a run of seed 7. Python hashes the
    text with SHA-512, so neighbouring seeds and nodes have unrelated streams.
    """
    return Random("/".join(map(str, (seed, *names))))


def derive_seed(seed: int, *names: object) -> int:
    """Returns a seed of 63 bits for a named part of an experiment. A change to one part does not
    change the seeds of others."""
    text = ":".join(map(str, (seed, *names)))
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8], "big") >> 1
