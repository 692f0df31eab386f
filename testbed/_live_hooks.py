"""Functions of higher packages, which `emulator` may not import. Importing `testbed` sets them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

protocol_source: Callable[[Any, Path], str]
"""The name or path by which agents load a protocol. A class is written into the folder."""

draw_spreads: Callable[[Any], Any]
"""`testbed.reports.spread_plot.draw`."""
