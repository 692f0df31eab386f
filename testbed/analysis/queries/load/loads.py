"""The load of every router and link in each cell, and the busiest ones.

Void batches do not count, nor does the idle time of programs. All frames are empty for runs that
have no such counts: those of older versions, and those of the models of rounds.

Rates per round are taken over the window of `outcomes`. A link carries no more than its rate: what
was forwarded to it beyond that still waited at the end, and is its `backlog_bytes`.
"""

from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import permutations
from typing import Any, Literal

import numpy as np
import numpy.typing as npt
import pandas as pd

from agents.wire import MAX_DATAGRAM, Reason
from testbed.analysis.queries import cell_conditions, networks, outcomes, program_runs, streams
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.load import added_load, backlog, single_runs, tcp_counts
from testbed.analysis.queries.load.link_utilization import ETHERNET_BYTES, IP_AND_UDP_BYTES
from testbed.records.tables import TRAFFIC_COLUMNS, RunTables, cached_frame
from topologies.model.elements import format_link_label

Kind = Literal["router", "link"]
KINDS: tuple[Kind, ...] = ("router", "link")
Floats = npt.NDArray[np.float64]

_NAMES = {"router": ["router", "label"], "link": ["link", "label", "source", "target"]}
_RATES = ("packets_per_round", "bytes_per_round", "packets_per_run")
_LATER = ("packets_per_multicast", "backlog_bytes")


@dataclass(frozen=True)
class CellLoad:
    """The measurements of one cell, at all routers or on all directions of links."""

    cell: int
    table: pd.DataFrame
    rows: npt.NDArray[np.intp]
    """The row of `table` for each measurement and place."""
    batches: npt.NDArray[np.intp]
    """The row of `batches` with which each measurement ends."""
    runs: int
    measured: Floats | float = 1.0
    """The share of each measurement that is in the window."""
    multicasts: Floats | float = np.nan
    """The multicasts that were sent during each measurement."""
    carried: Floats | float = 1.0
    """The share of the counted packets that each place had the time to carry."""
    least_rounds: Floats | float = 0.0
    """A shorter measurement counts as so long in a rate per round."""
    added: Floats | None = None
    """For a program: the packets until its traffic was idle again, less the idle ones."""

    def names(self, column: str) -> list[str]:
        """Returns a text column of the table, such as "label", with one entry per router or
        link."""
        return list(self.table[column].array[self.rows[0]])

    def values(self, column: str) -> Floats:
        """Returns the numbers in a column, for each measurement and each router or link."""
        numbers: Floats = self.table[column].to_numpy()[self.rows].astype(float)
        return numbers * self.carried if column in TRAFFIC_COLUMNS else numbers

    def backlog_bytes(self) -> Floats:
        """Returns, for each router or link, the mean bytes of a run that still waited at the
        end."""
        waiting = self.table["bytes"].to_numpy()[self.rows] - self.values("bytes")
        means: Floats = waiting.sum(axis=0) / self.runs
        return means

    def _get_cost_counts(self, column: str) -> Floats:
        return self.added if column == "packets" and self.added is not None else self.values(column)

    def per_multicast(self, column: str) -> Floats:
        """Returns the counts in a column divided by the multicasts sent; NaN if none was sent, and
        in saturated runs."""
        multicasts: Floats = np.where(self.multicasts, self.multicasts, np.nan)
        return self._get_cost_counts(column) / multicasts

    def per_round(self, column: str) -> Floats:
        """Returns the counts in a column as rates per round and run. NaN for measurements outside
        the time over which rates are taken."""
        rounds = np.maximum(self.values("rounds"), self.least_rounds) * self.measured
        return self.values(column) / np.where(rounds > 0, rounds, np.nan)


def read_cell_loads(tables: RunTables, kind: Kind) -> Iterator[CellLoad]:
    """Yields the measurements of each cell, at its routers or on its links."""
    table = tables.routers if kind == "router" else tables.links
    if table.empty:
        return
    batch, cell, runs = (tables.batches[name].to_numpy(int) for name in ("batch", "cell", "runs"))
    if not (known := np.isin(table["batch"].to_numpy(int), batch)).all():
        table = table[known]  # the caller has selected some batches
    usable = ~(
        tables.batches["voided"].to_numpy(bool) | program_runs.is_idle_batch(tables).to_numpy()
    )
    usable &= ~program_runs.is_tail_batch(tables).to_numpy()
    ends = np.searchsorted(batch, table["batch"].to_numpy(int)) + table["part"].to_numpy(int)
    measured, starts, sizes = np.unique(ends, return_index=True, return_counts=True)
    least = single_runs.compute_min_rounds(tables)
    cell_of, is_usable = cell[measured], usable[measured]
    numbers = cell_of[is_usable]
    for number in np.unique(numbers):
        in_cell = (cell_of == number) & is_usable
        rows, batches = starts[in_cell, None] + np.arange(sizes[in_cell][0]), measured[in_cell]
        counted = dict(zip(batch[batches], runs[batches], strict=True))
        load = CellLoad(int(number), table, rows, batches, int(sum(counted.values())))
        load = replace(
            load,
            measured=_compute_window_shares(tables, load),
            multicasts=_count_multicasts(tables, load),
        )
        load = replace(load, least_rounds=least[batches, None])
        load = replace(load, added=_compute_added_packets(tables, load, ends))
        yield (
            replace(load, carried=_compute_carried_shares(tables, load)) if kind == "link" else load
        )


def _compute_added_packets(
    tables: RunTables, load: CellLoad, ends: npt.NDArray[np.intp]
) -> Floats | None:
    """Returns the packets that a program's multicasts add to its idle traffic; None unless packets
    were also counted after the runs ended. `ends` maps the load's rows to `batches`."""
    own = tables.batches["cell"].to_numpy() == load.cell
    if not program_runs.is_tail_batch(tables).to_numpy()[own].any():
        return None
    counts = np.zeros((len(own), load.rows.shape[1]))
    for row in (*np.flatnonzero(own), *added_load.find_idle_rows(tables, load.cell)):
        counts[row] = load.table["packets"].to_numpy()[ends == row]
    return added_load.subtract_idle_traffic(tables, load.cell, counts).packets


def _compute_window_shares(tables: RunTables, load: CellLoad) -> Floats:
    """Returns the share of each measurement that lies in the time over which rates are taken. A
    measurement covers the rows of its batch since the previous measurement."""
    batch, inside = (
        tables.batches["batch"].to_numpy(int),
        outcomes.is_in_rate_window(tables).to_numpy(),
    )
    ends = load.batches + 1
    previous_ends = np.append(0, ends[:-1])
    batch_starts = np.searchsorted(batch, batch[load.batches])
    starts = np.maximum(previous_ends, batch_starts)
    before = np.append(0, np.cumsum(inside))
    shares: Floats = (before[ends] - before[starts]) / (ends - starts)
    return shares[:, None]


def _count_multicasts(tables: RunTables, load: CellLoad) -> Floats:
    sent = np.asarray(outcomes.count_multicasts_by_batch(tables), np.float64)
    return sent[load.batches, None]


def _compute_carried_shares(tables: RunTables, load: CellLoad) -> Floats | float:
    """Returns the share of the counted packets that each link had the time to carry. The counters
    of a link are in front of its queue."""
    cell = cell_conditions.read_conditions(tables)[load.cell]
    if not backlog.has_fixed_rates(cell):
        return 1.0
    ends = zip(load.names("source"), load.names("target"), strict=True)
    mbit = np.array([cell.graph.link(a, b).leaving(a).rate_mbit or np.nan for a, b in ends])
    round_s = get_run_column(tables, "round_s")[get_run_column(tables, "cell") == load.cell].max()
    most = mbit / 8e-6 * load.values("rounds") * round_s
    frames = load.values("bytes") + ETHERNET_BYTES * load.values("packets")
    shares: Floats = np.fmin(1, most / np.maximum(frames, 1))
    return shares


def tabulate_routers(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each cell and router, with mean rates and total packets and bytes."""
    return _tabulate_mean_loads(tables, "router")


def tabulate_links(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each cell and each direction of a link between routers, with mean rates and
    total packets and bytes."""
    return _tabulate_mean_loads(tables, "link")


def tabulate_access_links(tables: RunTables) -> pd.DataFrame:
    """Returns the load of each host's own link in each cell: the packets that the host sent, and
    those that reached it. They come from the traces of whole runs.

    Programs have no traces, and so no rows."""
    runs = tables.valid_runs()
    runs = runs[runs["cell"].isin(tabulate_routers(tables)["cell"])]
    runs = runs[~runs["protocol"].isin([*program_runs.get_programs(tables)])]
    events = tables.events
    if runs.empty or events.empty:
        return tabulate_links(tables).iloc[:0]
    moved = events["event"].isin(["send", "receive", "duplicate", "drop"])
    moved &= (events["reason"] != Reason.send_error) & (events["peer"] != events["host"])
    events = events.loc[moved & (events["time_ns"] >= 0), ["run", "host", "event", "type", "bytes"]]
    cells = {cell["index"]: cell for cell in tables.manifest["experiment"]["cells"]}
    frames = [
        _tabulate_cell_access_links(
            tables, cells[cell], cell_runs, events[events["run"].isin(cell_runs["run"])]
        )
        for cell, cell_runs in runs.groupby("cell")
    ]
    return pd.concat(frames, ignore_index=True)


def _tabulate_cell_access_links(
    tables: RunTables, cell: Mapping[str, Any], runs: pd.DataFrame, events: pd.DataFrame
) -> pd.DataFrame:
    graph = networks.rebuild_graph(cell)
    names = [
        (f"{host.name}-{router.name}", format_link_label(host.name, router.title), *ends)
        for host, router in zip(graph.hosts, map(graph.router_of, graph.hosts), strict=True)
        for ends in permutations((host.name, router.name))
    ]
    frame = pd.DataFrame(names, columns=_NAMES["link"])
    if cell_conditions.read_conditions(tables)[cell["index"]].over_tcp:
        frame = frame.join(tcp_counts.sum_access_link_traffic(tables, runs["run"], graph.nodes))
    else:
        frame = frame.join(_sum_access_datagrams(tables, runs, events, graph.nodes))
    run_outcomes = outcomes.tabulate_outcomes(tables).loc[runs["run"]]
    fixed = run_outcomes["ended"] == outcomes.FIXED_DURATION
    # The traces of a saturated run include its warm-up.
    warmup = cell_conditions.read_conditions(tables)[cell["index"]].run.warmup_rounds
    rounds = (run_outcomes["window_rounds"] + fixed * warmup).sum() or np.nan
    for unit in ("packets", "bytes"):
        frame[f"{unit}_per_round"] = frame[unit] / rounds
    frame["packets_per_run"] = frame["packets"] / len(runs)
    frame["packets_per_multicast"] = frame["packets"] / (
        run_outcomes["multicasts"][~fixed].sum() or np.nan
    )
    frame = frame.assign(cell=cell["index"], protocol=cell["protocol"], nodes=graph.nodes)
    return frame[tabulate_links(tables).columns]


def _sum_access_datagrams(
    tables: RunTables, runs: pd.DataFrame, events: pd.DataFrame, hosts: int
) -> pd.DataFrame:
    """Returns the packets and bytes on the hosts' links, summed over some runs. Each host has a row
    for its way out, and then one for its way in."""
    frame = pd.DataFrame(index=range(2 * hosts))
    rows = 2 * events["host"].to_numpy(int) + (events["event"] != "send").to_numpy()
    packets = np.ceil(events["bytes"].to_numpy(float) / MAX_DATAGRAM)
    size = events["bytes"].to_numpy(float) + IP_AND_UDP_BYTES * packets
    data = streams.carry_data(tables, events["type"])
    waiting = backlog.compute_host_backlogs(tables)
    waiting = waiting[waiting["run"].isin(runs["run"])]
    for unit, traffic in (("packets", packets), ("bytes", size)):
        handed = np.bincount(rows, traffic, len(frame))
        left = np.bincount(2 * waiting["host"].to_numpy(int), waiting[unit], len(frame))
        frame[unit], frame[f"backlog_{unit}"] = handed - left, left / len(runs)
        carried = 1 - left / np.maximum(handed, 1)
        frame[f"data_{unit}"] = np.bincount(rows, traffic * data, len(frame)) * carried
        frame[f"control_{unit}"] = np.bincount(rows, traffic * ~data, len(frame)) * carried
    return frame


@cached_frame
def _tabulate_mean_loads(tables: RunTables, kind: Kind) -> pd.DataFrame:
    cells = tables.runs.drop_duplicates("cell").set_index("cell")
    columns = ["cell", "protocol", "nodes", *_NAMES[kind], *_RATES, *TRAFFIC_COLUMNS, *_LATER]
    frames = []
    for load in read_cell_loads(tables, kind):
        values = [
            *(load.cell, cells["protocol"][load.cell], cells["nodes"][load.cell]),
            *map(load.names, _NAMES[kind]),
            *(_average_rates(load.per_round(name)) for name in ("packets", "bytes")),
            load.values("packets").sum(axis=0) / load.runs,
            *(load.values(name).sum(axis=0) for name in TRAFFIC_COLUMNS),
            load._get_cost_counts("packets").sum(axis=0) / (np.sum(load.multicasts) or np.nan),
            load.backlog_bytes(),
        ]
        frames.append(pd.DataFrame(dict(zip(columns, values, strict=True))))
    return pd.concat(frames, ignore_index=True) if frames else pd.DataFrame(columns=columns)


@cached_frame
def find_busiest(tables: RunTables, kind: Kind) -> pd.DataFrame:
    """Returns, by cell, the router or link with the highest mean load. A link has both its
    directions.

    `rates` has the packets per round of each measurement, by its row of `batches`, and
    `per_multicast` its packets per multicast.
    """
    rows = {}
    step = 1 if kind == "router" else 2  # the two directions of a link follow one another
    for load in read_cell_loads(tables, kind):
        rates, packets, costs = (
            _add_directions(read("packets"), kind)
            for read in (load.per_round, load.values, load.per_multicast)
        )
        means, sums = _average_rates(rates), packets.sum(axis=0)
        most = int(np.argmax(sums if np.isnan(means).any() else means))
        rows[load.cell] = [
            *(load.table[name].array[load.rows[0, most * step]] for name in (kind, "label")),
            *(means[most], sums[most] / load.runs),
            dict(zip(load.batches, rates[:, most], strict=True)),
            np.sum(load._get_cost_counts("packets")[:, most * step : (most + 1) * step])
            / (np.sum(load.multicasts) or np.nan),
            dict(zip(load.batches, costs[:, most], strict=True)),
        ]
    columns = ["name", "label", "packets_per_round", "packets_per_run", "rates"]
    columns += ["packets_per_multicast", "per_multicast"]
    return pd.DataFrame([*rows.values()], pd.Index([*rows], name="cell"), columns)


def tabulate_place_rates(tables: RunTables, kind: Kind, cells: Container[int]) -> pd.DataFrame:
    """Returns the packets per round in these cells, which must have the same network. There is a
    column for each router or link, and the index is the measurement's row of `batches`."""
    frames = []
    for load in read_cell_loads(tables, kind):
        if load.cell in cells:
            rates = _add_directions(load.per_round("packets"), kind)
            frames.append(pd.DataFrame(rates, load.batches))
    return pd.concat(frames) if frames else pd.DataFrame()


def _add_directions(values: Floats, kind: Kind) -> Floats:
    """Adds up the two directions of each link, which are in adjacent columns."""
    if kind == "router":
        return values
    return values[:, 0::2] + values[:, 1::2]


def _average_rates(rates: Floats) -> Floats:
    """Returns the mean rate of each router or link, over the measurements that took time."""
    timed = rates[~np.isnan(rates).any(axis=1)]
    means: Floats = (timed if len(timed) else rates).mean(axis=0)
    return means
