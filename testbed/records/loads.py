"""Makes the tables `routers` and `links`: the load of every router and of each direction of every
link between routers. It also makes the table `counters`, which has the readings of the core.

A router's load is all that it forwards, also within its own subnets. A link's load is all that a
router forwards to it, before any loss. A multicast counts once for each output.
"""

import math
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from testbed.experiment import Cell
from testbed.experiment.programs import catalog
from testbed.experiment.settings import gossips_forever
from testbed.records.fidelity.packet_counts import Count
from testbed.records.tables import TRAFFIC_COLUMNS
from topologies.graph import Graph
from topologies.model.elements import format_link_label

TrafficCounts = npt.NDArray[np.int64]
"""A row for each of `Graph.places`: packets and bytes with data, then those without. Two further
columns may have the packets and bytes that a link got from its router's own subnets, or that a
router returned to the core. They are negative for a router that cannot count that."""

MEASUREMENTS = 10
"""A cell's load is measured once in each run, and at least so many times if there is a choice.
The scatter gives the interval of the mean."""

_FEW_COUNTERS = 64
"""So many counters of a run are cheap to read in any group. A router with 8 devices has them."""


@dataclass(frozen=True, slots=True)
class Measurement:
    """The load of all routers and links since the previous measurement. It ends with the row number
    `part` of its batch."""

    cell: Cell
    batch: int
    part: int
    rounds: float | npt.NDArray[np.float64]
    """Its length, summed over the runs. Routers that are read one after the other have one each."""
    traffic: TrafficCounts


def data_types(cell: Cell) -> set[int]:
    """Returns the type numbers of the messages that carry data in a cell's protocol."""
    return {kind for kind, each in catalog.load(cell.protocol_source).messages.items() if each.DATA}


def sum_traffic_counts(
    graph: Graph, counts: Iterable[Count], data: Container[int], *, with_own: bool = False
) -> TrafficCounts:
    """Sums the kernel's counts into packets and bytes for each router and link. `data` has the
    message types that carry data. `with_own` adds the two further columns of `TrafficCounts`."""
    subnets = {subnet.name for subnet in graph.subnets}
    sums: dict[int, list[int]] = {}
    for count in counts:
        column = 0 if count.type in data else 2
        for place in (count.router, count.router), (count.router, count.target(graph)):
            if place in graph.places:
                row = sums.setdefault(graph.places[place], [0] * 6)
                row[column] += count.packets
                row[column + 1] += count.bytes
                is_router = place[1] == count.router
                if count.returns_to_core(graph) if is_router else count.input in subnets:
                    part = count.select_unicast() if is_router else count
                    row[4] += part.packets
                    row[5] += part.bytes
    traffic = np.zeros((len(graph.places), 6), np.int64)
    traffic[[*sums]] = np.reshape([*sums.values()], (-1, 6))
    return traffic if with_own else traffic[:, :4]


def make_counter_rows(
    samples: Sequence[tuple[int, Sequence[Count]]], batch: int
) -> list[dict[str, Any]]:
    """Returns the rows of the table `counters` for one batch, from readings of the core's counters.

    A counter that first appears in a later reading also gets a row with 0 at the first reading, so
    that any two readings can be subtracted.
    """
    (first_ns, first_counts), *later_samples = samples
    identify_counter = attrgetter("router", "input", "output", "type")
    initial_counters = set(map(identify_counter, first_counts))
    later_counts = {
        identify_counter(count): count for _, counts in later_samples for count in counts
    }
    zero_counts = [
        replace(count, packets=0, bytes=0)
        for counter, count in later_counts.items()
        if counter not in initial_counters
    ]
    return [
        {
            "batch": batch,
            "time_ns": time_ns,
            "router": count.router,
            "level": 0,
            "input": count.input,
            "output": count.output,
            "type": count.type,
            "packets": count.packets,
            "bytes": count.bytes,
        }
        for time_ns, counts in ((first_ns, [*first_counts, *zero_counts]), *later_samples)
        for count in counts
    ]


def choose_reading_periods(periods: int, least: int = 1, runs: int = 1) -> list[int]:
    """Returns the periods of a saturated run after which all routers are read, beginning with 0.
    They are `least` periods apart or more, if the runs are that long. Each of the `runs` is
    measured by itself."""
    parts = max(1, min(math.ceil(MEASUREMENTS / runs), periods // least))
    return [part * periods // parts for part in range(parts + 1)]


def make_tables(measurements: Sequence[Measurement]) -> dict[str, pd.DataFrame]:
    """Returns the tables `routers` and `links` by name; none without measurements."""
    cells = {each.cell.index: each.cell for each in measurements}
    parts = [
        _make_cell_tables(cell, [each for each in measurements if each.cell.index == index])
        for index, cell in cells.items()
    ]
    return {
        name: pd.concat(frames, ignore_index=True)
        for name, *frames in zip(("routers", "links"), *parts, strict=True)
        if frames
    }


def _make_cell_tables(
    cell: Cell, measurements: Sequence[Measurement]
) -> tuple[pd.DataFrame, pd.DataFrame]:
    graph = cell.graph()
    traffic, own = np.split(np.stack([each.traffic for each in measurements]), [4], axis=2)
    rounds = np.stack([np.broadcast_to(each.rounds, len(graph.routers)) for each in measurements])
    rounds = rounds[:, [graph.numbers[source] for source, _ in graph.places]]
    # Nobody knows which packets of a program carry data.
    split = traffic * math.nan if catalog.find(cell.protocol_source) else traffic.astype(float)
    values = [*np.moveaxis(traffic[..., :2] + traffic[..., 2:], 2, 0), *np.moveaxis(split, 2, 0)]

    def make_table(places: slice, **names: Sequence[str]) -> pd.DataFrame:
        size = len(names["label"])
        columns: dict[str, Any] = {
            "batch": np.repeat([each.batch for each in measurements], size),
            "part": np.repeat([each.part for each in measurements], size),
            **{
                name: np.tile(np.array(texts, object), len(measurements))
                for name, texts in names.items()
            },
        }
        for name, column in zip(("rounds", *TRAFFIC_COLUMNS), (rounds, *values), strict=True):
            columns[name] = column[:, places].ravel()
        return pd.DataFrame(columns, copy=False)

    titles = {router.name: router.title for router in graph.routers}
    directions = [*graph.places][len(titles) :]
    links = make_table(
        slice(len(titles), None),
        link=[graph.link(*ends).name for ends in directions],
        label=[format_link_label(*(titles[end] for end in sorted(ends))) for ends in directions],
        source=[source for source, _ in directions],
        target=[target for _, target in directions],
    )
    if own.size and not graph.cores:
        links[["own_packets", "own_bytes"]] = own[:, len(titles) :].reshape(-1, 2).astype(float)
    routers = make_table(slice(len(titles)), router=[*titles], label=[*titles.values()])
    if own.size and graph.detour_routers:
        returned = own[:, : len(titles)].reshape(-1, 2)
        routers[["returned_packets", "returned_bytes"]] = np.where(returned < 0, math.nan, returned)
    return routers, links


def core_reading_periods(cell: Cell, everywhere: Sequence[int]) -> Sequence[int]:
    """Returns the periods of a saturated run after which the core is read. All routers are read
    after the periods in `everywhere`.

    A run has a counter for each pair of a core router's input and output. If these outnumber the
    hosts, a reading in each period would cost more than the gossip. Only hosts that may fall silent
    need it then.
    """
    graph = cell.graph()
    counters = sum((len(graph.adjacent(at)) + len(graph.subnets_of(at))) ** 2 for at in graph.cores)
    if counters > max(cell.nodes, _FEW_COUNTERS) and gossips_forever(cell.protocol, cell.options):
        return everywhere
    return range(everywhere[-1] + 1)
