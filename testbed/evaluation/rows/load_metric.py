"""Chooses and names the metric that describes the network load of some rows.

Loads normally come from the routers' packet counters. The core's load may instead be computed from
the senders' traces, but only if the two sources agree in every cell. If a network does not define
its core, the testbed chooses one, and that choice may miss a busier router.

A row summarizes one cell. In a saturated run, all hosts gossip continuously, and only the load is
measured. The top-level groups are the largest divisions of a network, such as its regions.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries.load import added_load, between_groups
from testbed.analysis.queries.load.cost_period import SPREADING, UNTIL_LAST
from testbed.evaluation.rows import cell_row, figures, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import is_shown_in_ms
from testbed.evaluation.rows.figures import Figure

INTER_SUBNET_SEND_RATE = "core_crossings_per_round"
"""The packets per round that hosts sent to other subnets, from the senders' traces. The count ends
at the last delivery, even if the protocol stops later."""

INTER_GROUP_LOAD_PER_ROUND = "between_groups_packets_per_round"
INTER_GROUP_LOAD_PER_MULTICAST = between_groups.PER_MULTICAST

_PER_ROUND, _PER_MULTICAST = "packet{s} per round", "packet{s} per multicast"
_CORE_UNITS = {
    figures.CORE_LOAD_METRIC: _PER_ROUND,
    "core_packets_per_multicast": _PER_MULTICAST,
    added_load.METRIC: _PER_MULTICAST,
}
_GROUP_UNITS = {
    INTER_GROUP_LOAD_PER_ROUND: _PER_ROUND,
    INTER_GROUP_LOAD_PER_MULTICAST: _PER_MULTICAST,
}
_BUSIEST_UNITS = {
    figures.BUSIEST_LOAD_METRICS["router"]: _PER_ROUND,
    "busiest_router_packets_per_multicast": _PER_MULTICAST,
}
"""These three tables list the metrics for each place in order of preference, with their units.
`{s}` becomes "s" in the plural."""


@dataclass(frozen=True)
class Place:
    """Where a load is counted."""

    name: str
    is_proper_name: bool = False
    """Whether the name is that of a router, and so takes no article."""

    @property
    def with_article(self) -> str:
        return self.name if self.is_proper_name else f"the {self.name}"


CORE, BUSIEST_LINK = Place("core"), Place("busiest link")
BETWEEN_GROUPS = Place("between groups")
"""The place of the load in a network without a core."""


@dataclass(frozen=True)
class Load(Figure):
    """A load metric with its column heading (`head`), its unit, and where it is counted."""

    place: Place = CORE


def choose_loads(rows: Sequence[Row]) -> list[Load]:
    """Returns the loads that describe some rows: the core's, or without a core the load between the
    top-level groups; and the busiest router's if a core is missing, idle or perhaps wrongly
    chosen."""
    loads = (
        choose_core_load(rows),
        choose_load_between_groups(rows),
        choose_busiest_load(rows) if needs_busiest_router(rows) else None,
    )
    return [*filter(None, loads)]


def lacks_core(row: Row) -> bool:
    return "busiest_router" in row and "core_routers" not in row


def needs_busiest_router(rows: Sequence[Row]) -> bool:
    """Returns whether the network of some row has no core, or has a router that is busier than its
    automatically chosen core, or whether the core was idle in saturated runs."""
    return any(map(lacks_core, rows)) or any(map(get_busier_router, rows)) or is_core_idle(rows)


def is_core_idle(rows: Sequence[Row]) -> bool:
    """Returns whether no packet crossed the core while all hosts gossiped, for example because a
    link had failed."""
    is_idle = all(
        cell_row.get_entry(row, figures.CORE_LOAD_METRIC).get("mean") == 0 for row in rows
    )
    return is_idle and figures.is_saturated(rows)


def choose_core_load(rows: Sequence[Row]) -> Load | None:
    """Returns the metric of the core's load; None if no row has it in a suitable unit. The metric
    is returned even if an external program's idle traffic made it impossible to measure."""
    if figures.has_detection_only(rows):
        return _choose_load_metric(
            {"core_bytes_per_second": "byte{s} per second"}, rows, "core load", CORE
        )
    load = _choose_load_metric(_CORE_UNITS, rows, "core load", CORE)
    # If only some rows were measured until the protocol stopped, use the senders' count, which ends
    # at the last delivery in all rows.
    if (
        load
        and measurement_checks.mixes_averaging_periods(load.metric, rows)
        and has_inter_subnet_send_rate(rows)
    ):
        return replace(load, metric=INTER_SUBNET_SEND_RATE)
    return load


def choose_load_between_groups(rows: Sequence[Row]) -> Load | None:
    """Returns the load between the top-level groups; None if no row has a count of it."""
    head = "load between groups"
    if figures.has_detection_only(rows):
        return _choose_load_metric(
            {"between_groups_bytes_per_second": "byte{s} per second"}, rows, head, BETWEEN_GROUPS
        )
    return _choose_load_metric(_GROUP_UNITS, rows, head, BETWEEN_GROUPS)


def choose_busiest_load(rows: Sequence[Row]) -> Load | None:
    """Returns the load of each cell's busiest router. It is labelled with the router's name if that
    is the same in all cells. None if no router forwarded a packet, as on a single switched LAN."""
    if not any(
        cell_row.get_entry(row, metric).get("mean") for row in rows for metric in _BUSIEST_UNITS
    ):
        return None
    names = {row["busiest_router"] for row in rows if "busiest_router" in row}
    place = Place(f"busiest {figures.name_busiest_device(rows)}")
    if len(names) == 1:
        place = Place(names.pop(), is_proper_name=True)
    return _choose_load_metric(_BUSIEST_UNITS, rows, f"load of {place.name}", place)


def _choose_load_metric(
    units: dict[str, str], rows: Sequence[Row], head: str, place: Place
) -> Load | None:
    """Returns a `Load` for the metric in `units` that the most rows have, or mark as not
    measurable; None if no row does. Rates per round are used only if rounds are meaningful for the
    rows."""
    has_streams = any(map(cell_row.is_stream, rows))
    has_rounds = not (has_streams or figures.has_programs(rows) or all(map(is_shown_in_ms, rows)))
    has_rounds |= figures.is_saturated(rows) or figures.has_detection_only(rows)
    counts = {
        metric: sum(
            metric in row or measurement_checks.is_unmeasurable(metric, row) for row in rows
        )
        for metric in units
        if has_rounds or not traits(metric).is_per_round
    }
    metric = max(counts, key=counts.__getitem__)
    return Load(metric, head, units[metric], place=place) if counts[metric] else None


def mixes_round_lengths(metric: str, rows: Sequence[Row]) -> bool:
    """Returns whether a metric is a rate per round, and the user set different round lengths for
    rows of one network size. Always false for saturated runs."""
    if not traits(metric).is_per_round or figures.is_saturated(rows):
        return False
    rounds = {(row["nodes"], row.get("given_round_s")) for row in rows}
    return len(rounds) > len(dict(rounds))


def has_inter_subnet_send_rate(rows: Sequence[Row]) -> bool:
    """Returns whether all rows have the senders' count of packets between subnets, and the core's
    counters agree with it. Every run must have this count: a run that missed a host lacks it, and
    the mean of the remaining runs would be biased."""
    return all(_has_all_crossings(row) and row.get("crossings_are_core_load") for row in rows)


def _has_all_crossings(row: Row) -> bool:
    """Returns whether every valid run with a multicast has a value of `INTER_SUBNET_SEND_RATE`."""
    runs = figures.count_valid_runs(row) - row.get("runs_without_multicast", 0)
    return (
        INTER_SUBNET_SEND_RATE in row
        and cell_row.get_entry(row, INTER_SUBNET_SEND_RATE).get("n", runs) >= runs
    )


def describe_inter_subnet_send_rate(rows: Sequence[Row]) -> str:
    """Returns a note that says whether the senders' count of packets between subnets is the core's
    load."""
    if has_inter_subnet_send_rate(rows):
        return f"the core load {SPREADING}"
    if not all(map(_has_all_crossings, rows)):
        return (
            "the traffic sent until the last host received the message, excluding runs that "
            "missed a host"
        )
    return f"the traffic that hosts sent {UNTIL_LAST}; the core's counters do not confirm it"


def get_busier_router(row: Row) -> str:
    """Returns the name of the router, or ring of routers, that carried clearly more packets than
    the automatically chosen core; "" if there is none."""
    return str(row.get("busier_than_core", ""))
