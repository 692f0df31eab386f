"""The quantities that can be drawn against time: loads, and percentiles of a stream's latency. A
load is that of the core, or is split by router or level. The time is in rounds or seconds."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

lazy from testbed.analysis.queries.load.over_time import RouterSet
lazy from testbed.errors import UsageError
lazy from testbed.reports.plots.general import by_router
lazy from testbed.reports.plots.general.cells import SUBNET, PlotCell
lazy from testbed.reports.plots.style import theme
lazy from testbed.reports.plots.view import View
lazy from testbed.spelling import spell_option
lazy from topologies.graph import Graph


class TimeUnit(NamedTuple):
    """The unit of a time axis: rounds of the length `round_s`, or with None seconds."""

    round_s: float | None = None

    @property
    def name(self) -> str:
        return "rounds" if self.round_s else "s"

    def convert(self, seconds: Any) -> Any:
        return seconds / (self.round_s or 1)

    def format_durations(self, durations_s: Iterable[float], digits: int) -> str:
        numbers = theme.join_distinct(f"{self.convert(each):.{digits}g}" for each in durations_s)
        return "1 round" if self.round_s and numbers == "1" else f"{numbers} {self.name}"


class Load(NamedTuple):
    """A unit of load, and the column from which it is computed."""

    column: str
    unit: str
    is_per_round: bool = False
    factor: float = 1.0


_UNITS = {
    "packets_per_round": Load("packets", "packets per round", is_per_round=True),
    "packets_per_second": Load("packets", "packets per second"),
    "bytes_per_round": Load("bytes", "bytes per round", is_per_round=True),
    "bytes_per_second": Load("bytes", "bytes per second"),
    "mbit_per_second": Load("bytes", "Mbit/s", factor=8e-6),
}
LOADS = {f"{place}_{name}": _UNITS[name] for place in ("core", "router") for name in _UNITS}


def parse_percentile(name: str) -> float | None:
    """Returns the fraction for a name such as `p90`; None if the name is not that of a
    percentile."""
    if re.fullmatch(r"p\d+(\.\d+)?", name) and 0 < float(name[1:]) <= 100:
        return round(float(name[1:]) / 100, 12)  # so that p99.9 is exactly 0.999
    return None


class Split(NamedTuple):
    """How a plot divides the load. Without `settings`, it shows the core's load."""

    settings: Sequence[str] = ()
    """`router`, `level` or both."""
    option: str = ""
    """The user's option that asked for the split, for error messages."""
    is_core_only: bool = False

    @property
    def kind(self) -> str:
        """Returns "core", "router" or "level"."""
        if not self.settings:
            return "core"
        return "router" if "router" in self.settings else "level"

    @property
    def title(self) -> str:
        return f"load of each {self.kind}" if self.settings else "core load"

    @property
    def note(self) -> str:
        return by_router.FOOTNOTES.get(self.kind, "")

    def name_load(self, unit: str) -> str:
        """Returns the key of `LOADS` for a unit such as `packets_per_round`."""
        return f"{'router' if self.settings else 'core'}_{unit}"

    def list_groups(self, graph: Graph) -> Iterator[tuple[dict[str, str], RouterSet | None]]:
        """Yields each line's values of the `settings`, and its routers; None for the core."""
        if not self.settings:
            yield {}, None
            return
        for group, labels in by_router.label_groups(
            graph, self.settings, self.is_core_only
        ).items():
            yield labels, RouterSet(group.routers, is_level=self.kind == "level")


def parse_view(cells: Sequence[PlotCell], view: View) -> tuple[tuple[str, ...], Split]:
    """Returns the quantities and the split that a view asks for. Raises `UsageError` if they cannot
    be drawn against time."""
    over_time, options = spell_option("x", view.x), {}
    for role, name in ("hue", view.hue), ("col", view.col):
        if name in (*by_router.FOOTNOTES, SUBNET) and not any(name in c.settings for c in cells):
            options[name] = spell_option(role, name)
    if SUBNET in options:
        raise UsageError(
            f"{options[SUBNET]}: subnets are not recorded over time; omit this option or "
            f"{over_time}"
        )
    is_core_only = bool(view.y) and all(name.startswith("core_") for name in view.y)
    split = Split(
        [*options], next(iter(options.values()), ""), is_core_only and "router" in options
    )
    loads, names = [split.name_load(unit) for unit in _UNITS], []
    for name in view.y:
        if name in LOADS and (options or name in loads):
            names.append(split.name_load(name.partition("_")[2]))
        elif parse_percentile(name) and not options:
            names.append(name)
        else:
            if options:
                problem = f"{split.option} applies only to loads; choose one of {', '.join(loads)}"
            elif name in LOADS:
                problem = f"add {spell_option('hue', 'router')} or {spell_option('hue', 'level')}"
            else:
                problem = (
                    f"{over_time} applies only to loads and percentiles; choose a percentile of a "
                    f"stream's latency, such as p50 or p99, or one of {', '.join(loads)}"
                )
            raise UsageError(f"{spell_option('y', name)}: {problem}")
    return tuple(dict.fromkeys(names)), split
