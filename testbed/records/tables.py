"""The contents of a run directory as pandas tables. Metrics, claims and plots use nothing else.

A *run* is one multicast, or one stream of multicasts; statistics count runs. A *cell* is one point
of the experiment's grid. A *batch* is what the routers count together: one run of the agents, or
several runs of a program. Older versions counted several runs of the agents together, too. The
column `boot` numbers the networks that were built. Times are in nanoseconds from the run's start.
Missing data is missing, never zero.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import partial, wraps
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

if TYPE_CHECKING:
    import pandas as pd


TRAFFIC_COLUMNS = (
    "packets",
    "bytes",
    "data_packets",
    "data_bytes",
    "control_packets",
    "control_bytes",
)
"""The counts of a router or link. Bytes are those of IP packets, with their headers."""

ROUTER_TRAFFIC_COLUMNS = ("packets", "bytes", "level_packets", "level_bytes")
"""The counts of a router over time: its own load, and its part of its level's load."""

UNRECORDED = "unrecorded"
"""The congestion control of programs that ran with the machine's default."""

COLUMNS: dict[str, tuple[str, ...]] = {
    "runs": (
        "run",
        "cell",
        "protocol",
        "topology",
        "nodes",
        "loss_ratio",
        "timing",
        "fan_out",
        "replacement",
        "retention",
        "options",
        "round_s",
        "subnets",
        "kind",
        "sources",
        "messages",
        "interval_s",
        "faults",
        "survivors",
        "faulty",
        "seed",
        "boot",
        "start_ns",
        "stop_ns",
        "voided",
        "reasons",
    ),
    "events": (
        "run",
        "time_ns",
        "host",
        "event",
        "peer",
        "type",
        "origin",
        "sequence",
        "hop",
        "parent",
        "round",
        "bytes",
        "value",
    ),
    "deliveries": ("run", "host", "time_ns", "origin", "sequence", "hop", "parent", "round"),
    "hosts": ("node", "name", "subnet", "address"),
    "counters": (
        "batch",
        "time_ns",
        "router",
        "level",
        "input",
        "output",
        "type",
        "packets",
        "bytes",
    ),
    "batches": ("batch", "cell", "runs", "rounds", "core_packets", "voided", "core_bytes", "idle"),
    "routers": ("batch", "part", "router", "label", "rounds", *TRAFFIC_COLUMNS),
    "links": ("batch", "part", "link", "label", "source", "target", "rounds", *TRAFFIC_COLUMNS),
    "timeline": ("batch", "time_ns", "duration_ns", "core_packets", "core_bytes"),
    "router_timeline": (
        "batch",
        "time_ns",
        "duration_ns",
        "router",
        "level",
        *ROUTER_TRAFFIC_COLUMNS,
    ),
}
"""The columns that each table has at least; a run directory may hold more."""

RECORDING_COLUMNS = (
    *("gossip", "time_ns", "duration_ns", "router", "level"),
    *(*ROUTER_TRAFFIC_COLUMNS, "core_packets", "core_bytes"),
)
"""The columns of the table `recording`. Only saved live gossip has it, and its rows belong to no
run."""

CELL = (
    "protocol",
    "topology",
    "nodes",
    "loss_ratio",
    "timing",
    "fan_out",
    "replacement",
    "retention",
    "options",
    "sources",
    "messages",
    "interval_s",
    "faults",
)
"""The columns of `runs` that distinguish cells in a table or a plot."""


def get_columns(name: str) -> tuple[str, ...]:
    return RECORDING_COLUMNS if name == "recording" else COLUMNS[name]


def _make_empty_table(name: str) -> pd.DataFrame:
    import pandas as pd

    return pd.DataFrame(columns=list(get_columns(name)))


@dataclass(frozen=True, eq=False)
class RunTables:
    """The tables of one run directory; `COLUMNS` lists what each has at least.

    `runs.faulty` lists the nodes that are dead, stopped or cut off from the source when the run
    ends. The other nodes are correct; `runs.survivors` is their number, and a run must reach all of
    them. `runs.voided` marks runs that must not be judged, and `runs.reasons` says why.

    `batches.rounds` is the measured time in periods, `batches.runs` the number of runs in the
    batch, and `batches.core_packets` the number of packets that the core router forwarded in that
    time, in all directions. A batch may have several rows, each for a part of the time. Their
    scatter shows whether the counts vary as independent draws do.

    `routers` and `links` have the load of every router and link, see `testbed.records.loads`. They
    are empty for runs of older versions. So are `timeline` and `router_timeline`, the load of the
    core and of each router over time, see `testbed.records.load_series`. `recording` has the
    routers' load during all of a live gossip, see `testbed.live.measuring.recorder`.
    """

    manifest: Mapping[str, Any]
    health: Mapping[str, Any]
    runs: pd.DataFrame
    events: pd.DataFrame
    deliveries: pd.DataFrame
    hosts: pd.DataFrame
    counters: pd.DataFrame
    batches: pd.DataFrame
    routers: pd.DataFrame = field(default_factory=partial(_make_empty_table, "routers"))
    links: pd.DataFrame = field(default_factory=partial(_make_empty_table, "links"))
    timeline: pd.DataFrame = field(default_factory=partial(_make_empty_table, "timeline"))
    recording: pd.DataFrame = field(default_factory=partial(_make_empty_table, "recording"))
    router_timeline: pd.DataFrame = field(
        default_factory=partial(_make_empty_table, "router_timeline")
    )

    @property
    def evidence(self) -> str:
        """Returns where the numbers come from: `emulated` (hosts) or `simulated`."""
        return str(self.manifest.get("evidence", "emulated"))

    def valid_runs(self) -> pd.DataFrame:
        """Returns the rows of `runs` that may be judged."""
        return self.runs[~self.runs["voided"].astype(bool)]


def cached_frame[**P, Rows: (pd.DataFrame, pd.Series[float], pd.Series[bool])](
    compute: Callable[P, Rows],
) -> Callable[P, Rows]:
    """Caches the frame that a function computes from tables, because many metrics, claims and plots
    need it. The tables are its first argument; further arguments have results of their own.

    Each caller gets a frame to which it may add columns.
    """
    by_tables: WeakKeyDictionary[Any, dict[Any, Rows]] = WeakKeyDictionary()

    @wraps(compute)
    def get_or_compute(*args: P.args, **kwargs: P.kwargs) -> Rows:
        cache = by_tables.setdefault(args[0], {})
        key = args[1:], tuple(kwargs.items())
        if key not in cache:
            cache[key] = compute(*args, **kwargs)
        return cache[key].copy(deep=False)

    return get_or_compute


def select_runs(tables: RunTables, runs: Collection[int]) -> RunTables:
    """Returns the tables with only these runs. A batch is kept if its first run is. The manifest
    and the health report still describe all runs."""
    batches = tables.batches.reindex(columns=["batch", "first_run"])  # round engines have none
    kept = {
        "run": runs,
        "batch": batches["batch"][batches["first_run"].isin(runs)],
        "boot": tables.runs["boot"][tables.runs["run"].isin(runs)],
    }
    selected = {}
    for name in COLUMNS:
        if len(table := getattr(tables, name)):
            key = next(key for key in kept if key in table)
            selected[name] = table[table[key].isin(kept[key])].reset_index(drop=True)
    return replace(tables, **selected)
