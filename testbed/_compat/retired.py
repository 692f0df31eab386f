"""Values that earlier versions exported and that nothing here uses."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from testbed.emulator.counters.routers import Counters
    from testbed.simulator.events.hops import Crossing
    from testbed.simulator.events.unicast_paths import Paths
    from topologies.parts.link_model import LinkModel

CODE = ("agents", "testbed", "topologies")
"""The packages whose files decide what a run does."""

ABOUT = "~"
"""Tables put this before a mean whose confidence interval was wider than the mean."""

STRETCH_S = 1.0
"""The shortest time for which a program's packets were counted."""

VARIANT_COLUMNS = (
    *("topology", "nodes", "loss_ratio", "timing"),
    *("fan_out", "replacement", "retention"),
)
"""Columns of runs in which variants may differ, besides `options`."""

SAID = {
    "core_packets_per_round": "sent {} packets a round through the core router with {}",
    "delivery_ratio": "delivered {} of the multicasts to {}",
    "rounds_to_all": "reached all {1} in {0} rounds",
    "reach": "reached {} of {}",
}
"""For each metric, a sentence with places for its mean and the hosts."""
RATIOS = ("delivery_ratio", "reach")
"""The metrics of `SAID` that are ratios."""

# Of plots that the general plot draws now.
REFERENCE_RUNS, NUMBERS, ROOMY, HALF = 1000, 20, 5, 0.5
GROUP, LINE = ["variant", "evidence", "nodes"], ["variant", "evidence", "nodes", "loss_ratio"]
PREDICTED = "predicted mean (independent reference)"
WIDE, SMALL, GAP, ASIDE, LETTER = 5, 9.5, 0.05, 0.02, 0.0017
MEMBERSHIP_PANELS = {
    "seconds_to_goodbye": "seconds until all know\nthat a member has left",
    "seconds_to_conviction": "seconds until all know\nof a death",
    "false_convictions": "living members taken for dead,\ntimes in a run",
    "core_bytes_per_node": "bytes a second through the core,\nfor each member",
}
MISSED_UPDATES_PANELS = {
    "residue": "nodes without the update at the end",
    "updates": "datagrams with data, per node",
    "traffic": "all datagrams, per node",
}
MOST_NODES_DIE_PANELS = {
    "delivered": "survivors that get\na multicast",
    "copies": "copies that reach a node,\nper multicast",
    "last_hop": "hops of the longest path",
}
RADIO_SLEEP_PANELS = {
    "reach": "nodes that a multicast reaches",
    "seconds_to_half": "seconds until half of the nodes\nhave it (median of the runs)",
    "awake_ratio": "time in which a node is awake",
}


def check_link(name: str, rate_mbit: float | None, queue_packets: int | None) -> None:
    """Refuses nothing: the simulator models every impairment."""


def check_faults(faults: Sequence[object]) -> None:
    """Refuses nothing: the simulator models all weather."""


class Sampler:
    """Collects the counts of some routers over time. The caller decides when.

    Rows are (time_ns, router, input, output, type, packets, bytes), cumulative.
    """

    def __init__(self, counters: Counters, routers: Sequence[str]) -> None:
        self._counters = counters
        self._routers = tuple(routers)
        self.rows: list[tuple[int, str, str, str, int, int, int]] = []

    def sample(self, now_ns: int) -> None:
        for router in self._routers:
            self.rows += [
                (now_ns, router, each.input, each.output, each.type, each.packets, each.bytes)
                for each in self._counters.read(router)
            ]


class Path:
    """A simulated path with one counter, and the impaired links before and after it."""

    __slots__ = ("_after", "_before", "_paths", "still", "tally")

    def __init__(
        self,
        paths: Paths,
        before: list[LinkModel],
        crossing: Crossing | None,
        after: list[LinkModel],
    ) -> None:
        self._paths, self._before, self._after = paths, before, after
        self.tally = None if crossing is None else crossing.tally
        self.still = not (before or after) and paths.perfect_hosts

    def carry(self, sender: int, to: int, kind: int, size: int) -> Sequence[int]:
        """Returns the nanoseconds until each copy of a datagram arrives; empty if it is lost."""
        from testbed.simulator.events.hops import AT_ONCE, cross_port

        late: Sequence[int] = AT_ONCE
        bad: list[int] = []
        for port in filter(None, (self._paths.sender(sender), *self._before)):
            late = cross_port(port, late, size, bad)
        if self.tally is not None and (late or bad):
            self.tally[kind, size] = self.tally.get((kind, size), 0) + len(late) + len(bad)
        for port in filter(None, (*self._after, self._paths.receiver(to))):
            late = cross_port(port, late, size, bad)
        return late


_NUMBER = r"\d+(?:\.\d+)?"
_OPTION = re.compile(
    rf" (?:(?:delay|latency) (?P<delay>{_NUMBER}[a-z]*)(?: (?P<jitter>{_NUMBER}[a-z]*))?"
    rf"|loss(?: random)? (?P<loss>{_NUMBER})%?"
    rf"|rate (?P<bw>{_NUMBER})(?P<prefix>[kmg]?)bit"
    r"|limit (?P<max_queue_size>\d+))(?= |$)"
)
_MBIT = {"": 1e-6, "k": 1e-3, "m": 1.0, "g": 1e3}


def netem_options(text: str) -> dict[str, Any] | None:
    """Converts the words after `netem` into arguments of `TCIntf.config`. Returns None if some word
    has no such argument."""
    text = text.lower()
    if _OPTION.sub("", text):
        return None
    found: dict[str, Any] = {"loss": 0}
    for option in _OPTION.finditer(text):
        found |= {name: value for name, value in option.groupdict().items() if value}
    if "bw" in found:
        found["bw"] = float(found["bw"]) * _MBIT[found.pop("prefix", "")]
    if "max_queue_size" in found:
        found["max_queue_size"] = int(found["max_queue_size"])
    return found


def carried_out(node: Any, command: str) -> bool:
    """Runs a command of `tc qdisc` on a node of a lab, with or without netem. Returns False for any
    other command, and raises ShapingError if it fails."""
    from testbed.emulator.shell import tc_emulation
    from testbed.errors import ShapingError

    found = re.fullmatch(r"(?:sudo +)?(?:\S*/)?tc +(qdisc [^;&|]*)", command.strip())
    if not (found and re.search(r"\b(netem|del|delete)\b", command)):
        return False
    status, _, complaint = tc_emulation.execute(node.netns, found[1].split())
    if status and "netem" in command:
        raise ShapingError(f"{node}: `{command}`: {complaint.strip()}")
    return True
