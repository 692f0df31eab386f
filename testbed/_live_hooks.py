"""Functions of higher packages, which `emulator` may not import. Importing `testbed` sets them."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

SCRIPT = os.urandom(8).hex()
"""Tells this program's saves from those of others. Its labs are forks, and have the same."""

protocol_source: Callable[[Any, Path], str]
"""The name or path by which agents load a protocol. A class is written into the folder."""

draw_spreads: Callable[[Any], Any]
"""`testbed.reports.spread_plot.draw`."""

read_wiring: Callable[[Any, bool], Any]
"""`testbed.emulator.shell._live_network.read_for_gossip`."""

save: Callable[..., Any]
"""`testbed.api._save.save`."""
