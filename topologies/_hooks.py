"""Lets the testbed read users' files for `catalog`, which may not import the testbed."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from topologies.graph import Graph

find_file: Callable[[str], Callable[..., Graph]] | None = None
"""Returns the `build` of a user's file. Importing `testbed` sets it."""

reading = 0
"""Rises when users' files must be read again. Caches of these files have it in their keys."""
