"""What a user may choose of a plot. This module loads no matplotlib."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from testbed.errors import UsageError

OVERVIEW = "overview"
"""The name of the general plot."""
FORMATS = ("png", "svg")
"""The formats that are written unless the user names others."""
WIDTHS = {"column": 3.33, "page": 7.0}
"""The sizes for a paper, in inches. They fit the two-column layouts of ACM, IEEE and USENIX."""
PROTOCOL_ORDER = (
    *("push", "topology_aware", "pull", "push_pull", "centralized", "tree", "srm", "rmtp"),
    "pbcast",
)
"""Protocols in the order of their colours, in plots and on pages."""
BLUE, RED, ORANGE, INK = "#0072B2", "#D55E00", "#E69F00", "#1a1a1a"
COLOURS = (BLUE, RED, "#009E73", "#CC79A7", "#56B4E9", ORANGE, INK, "#8c6d1f", "#999999")


@dataclass(frozen=True)
class View:
    """The roles in the general plot, named as in seaborn. An empty one is chosen from the runs."""

    x: str = ""
    y: tuple[str, ...] = ()
    """Metrics, each with panels of its own."""
    hue: str = ""
    """The setting with a line for each value."""
    col: str = ""
    """The setting with a panel for each value."""
    random: tuple[str, ...] = ()
    """The settings whose values a sweep drew at random."""
    panels: int = 0
    """The number of the caller's axes; 0 if the plot has a figure of its own."""
    beside: tuple[str, ...] = ()
    """The names of the other results in the plot."""
    labels: tuple[tuple[str, str], ...] = ()
    """Pairs of a protocol or value and the user's name for it. They apply to all plots."""

    @property
    def is_chosen(self) -> bool:
        return bool(self.x or self.y or self.hue or self.col)

    def plots(self, named: Sequence[str]) -> Sequence[str]:
        """The plots to draw if the user `named` these. Raises `UsageError` if one has no roles."""
        if not self.is_chosen:
            return named
        if special := [name for name in named if name != OVERVIEW]:
            raise UsageError(
                f"plot {special[0]} has fixed axes; to choose them, leave out its name"
            )
        return [OVERVIEW]

    @property
    def file_name(self) -> str:
        """`rounds_to_all_vs_loss_ratio_col_nodes`, so that no view overwrites another."""
        roles = {"vs": self.x, "hue": self.hue, "col": self.col}
        parts = [*(self.y or [OVERVIEW]), *(f"{k}_{name}" for k, name in roles.items() if name)]
        parts += [f"with_{name}" for name in self.beside]
        return re.sub(r"\W", "_", "_".join(parts))[:200]
