"""Defines `View`, which holds the user's choices for a plot, such as its axes and labels. This
module loads no matplotlib."""

import re
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from testbed.errors import UsageError
from testbed.experiment import plugin_modules
from testbed.spelling import choose_spelling, spell_option
lazy from testbed.analysis import metrics

OVERVIEW = "overview"
"""The name of the general plot."""
BOX = "box"
"""The name of the box plot, which takes the same roles as the general plot."""
WITH_HUE = ("infection_curve",)
"""The special plots that take the role `hue`, and no other, and the scales and labels of the axes.
Their `draw` also gets the view."""
FORMATS = ("png", "svg")
"""The formats that are written unless the user names others."""
ALL_FORMATS = (*FORMATS, "pdf")
MAX_TITLE_CHARS = 300
"""A longer title or axis label would take more room than the plot."""
SCALES = ("linear", "log")
WIDTHS = {"column": 3.33, "page": 7.0}
"""The sizes for a paper, in inches. They fit the two-column layouts of ACM, IEEE and USENIX."""
PROTOCOL_ORDER = (
    *("push", "topology_aware", "pull", "push_pull", "centralized", "tree", "srm", "rmtp"),
    "pbcast",
)
"""Protocols in the order of their colours, in plots and on pages."""
BLUE, RED, ORANGE, INK = "#0072B2", "#D55E00", "#E69F00", "#1a1a1a"
COLOURS = (BLUE, RED, "#009E73", "#CC79A7", "#56B4E9", ORANGE, INK, "#8c6d1f", "#999999")


def names() -> list[str]:
    """Returns the names of all plots, sorted."""
    return list(plugin_modules.find_files("plots"))


def is_file_name(name: str) -> bool:
    """Returns whether a user gave the name of an image file in place of the name of a plot."""
    return Path(name).suffix[1:].lower() in ALL_FORMATS


def make_file_name(parts: Sequence[str], max_chars: int, *, checksum: bool = True) -> str:
    """Joins words into a file name. If it must be cut, it ends in a `checksum` of the whole."""
    name = re.sub(r"\W", "_", "_".join(parts))
    if checksum and len(name) > max_chars:
        return f"{name[: max_chars - 9]}_{zlib.crc32(name.encode()):08x}"
    return name[:max_chars]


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
    where: tuple[tuple[str, str], ...] = ()
    """Pairs of a setting and a value. Only cells with one of each setting's values are drawn."""
    title: str = ""
    """The user's title, which replaces that of each plot."""
    note: str = ""
    """A sentence that is added to the footnote of each plot."""
    has_every_experiment: bool = False
    """Whether each plot shows all experiments. In a validation, it shows those of its claims."""
    xscale: str = ""
    """The user's scale of the horizontal axis, "linear" or "log"; "" to choose it from the data."""
    yscale: str = ""
    xlabel: str = ""
    """The user's label of the horizontal axis, as literal text."""
    ylabel: str = ""
    _beside_experiments: tuple[str, ...] = ()
    """The experiments of `beside`, after which a copy of the plot is named."""
    _shares_cost_panel: bool = False
    """Whether totals and partial costs share a panel, as programs that index the axes expect."""

    def __post_init__(self) -> None:
        texts = {"title": self.title, "xlabel": self.xlabel, "ylabel": self.ylabel}
        for option, text in texts.items():
            if len(text) > MAX_TITLE_CHARS:
                problem = f"it has {len(text):,} characters; use at most {MAX_TITLE_CHARS}"
                raise UsageError(f"{spell_option(option)}: {problem}")
        for option, scale in (("xscale", self.xscale), ("yscale", self.yscale)):
            if scale and scale not in SCALES:
                raise UsageError(f"{spell_option(option, scale)}: choose {' or '.join(SCALES)}")

    @property
    def is_chosen(self) -> bool:
        styles_axes = self.xscale or self.yscale or self.xlabel or self.ylabel
        return bool(self.x or self.y or self.hue or self.col or styles_axes)

    def plots(self, named: Sequence[str]) -> Sequence[str]:
        """Returns the plots to draw: the `named` plots, or the overview if none is named and the
        view chooses axes. Raises `UsageError` if a named plot does not take the chosen roles."""
        if not self.is_chosen:
            return named
        for name in (name for name in named if name not in (OVERVIEW, BOX)):
            if name not in names():
                raise UsageError(
                    f"unknown plot {name!r}; `testbed list plots` lists the names. To show two "
                    f"settings, use {self._suggest_command()}"
                )
            if name not in WITH_HUE or self.x or self.y or self.col:
                accepted = f"{spell_option('hue')}, and the scales and labels of its axes"
                but = f", and accepts only {accepted}" if name in WITH_HUE else ""
                raise UsageError(
                    f"plot {name} has fixed axes{but}; to choose the axes, omit the plot's name"
                )
        return named or [OVERVIEW]

    def _suggest_command(self) -> str:
        """Returns the command of the general plot, with a setting that was given as y as hue."""
        settings = [name for name in self.y if name not in metrics.names()]
        roles = [("x", self.x or "SETTING"), *(("y", n) for n in self.y if n not in settings)]
        roles.append(("hue", self.hue or next(iter(settings), "SETTING")))
        options = [spell_option(*pair) for pair in roles]
        return choose_spelling(
            f"testbed plot RUN {' '.join(options)}", f"plot({', '.join(options)})"
        )

    def _list_name_parts(self, beside: Sequence[str]) -> list[str]:
        roles = {"vs": self.x, "hue": self.hue, "col": self.col}
        roles |= {"xscale": self.xscale, "yscale": self.yscale}
        parts = [*(self.y or [OVERVIEW]), *(f"{k}_{name}" for k, name in roles.items() if name)]
        return [*parts, *(f"with_{name}" for name in beside)]
