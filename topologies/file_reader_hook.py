"""Lets the testbed read users' files for `catalog`, which may not import the testbed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from topologies.graph import Graph

find_file: Callable[[str], Callable[..., Graph]] | None = None
"""Returns the `build` of a user's file. Importing `testbed` sets it."""

reading = 0
"""Rises when users' files must be read again. Caches of these files have it in their keys."""

keeps_readings = False

seed: int | None = None
"""The seed of the experiment that is being loaded. Users' files draw from it."""

OTHER_DRAWS = "other random draws (the network is one draw, and the intervals hold only for it)"
"""Stands in `left_out` of a network whose file has drawn random numbers."""


@contextmanager
def use_seed(new_seed: int | None) -> Iterator[None]:
    """Makes users' topologies draw their random numbers from this seed within the block."""
    global seed
    before, seed = seed, new_seed
    try:
        yield
    finally:
        seed = before


@contextmanager
def read_files_once() -> Iterator[None]:
    """Discards the cached topology files of users, and lets each be read only once in the block."""
    global reading, keeps_readings
    reading += not keeps_readings
    before, keeps_readings = keeps_readings, True
    try:
        yield
    finally:
        keeps_readings = before
