"""Runs a protocol without a network before an experiment, to find out whether it ever stops
sending.

A flood and a random walk both only react to messages, but only the flood ends. So a few multicasts
are tried in a small group without loss or a real clock. That happens in a child process: the
protocol may print, hang or change its globals. The other dry runs use the same group.
"""

import os
import pickle
import signal
import sys
import warnings
from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from heapq import heappop, heappush
from itertools import count
from random import Random
from typing import Any, NamedTuple

from agents import api, groups, streams
from agents.options import make
from testbed.experiment.cells import Cell
from testbed.experiment.probes.recurring_timers import strip_numbers

MAX_NODES = 32
MULTICASTS = 4
"""Each in a new group, because an endless protocol may die out by chance."""
MAX_ROUNDS = 640
"""The longest default horizon."""
MAX_MESSAGES = 100_000
"""A hundred times the cost of a flood. Messages that multiply reach it within a few rounds."""
HOPS_PER_ROUND = 10
SILENT_ROUNDS = 40
"""A group that says it has stopped must stay silent for so long."""
TIMEOUT_S = 5
"""Of processor time. A protocol that hangs is left to the real run, which says where."""


@dataclass(frozen=True)
class Setup:
    protocol: type[api.Protocol]
    nodes: int
    """So many evenly spaced nodes run. Messages to any others are lost."""
    groups: tuple[tuple[range, ...], ...]
    """The `View.groups` of each node."""
    round_s: float
    rounds: int
    has_overlay: bool
    all_hold: bool
    options_text: str
    """Stands for the options in the cache, because they may hold lists."""
    options: Any = field(compare=False)
    places: tuple[tuple[tuple[str, ...], ...], ...] = ()
    """For each pair of subnets, the kinds of place that count a packet between them."""
    payload_bytes: int = 0
    payload: bytes = b"dry run"
    loss_ratio: float = 0.0


class Call(NamedTuple):
    """A call to a node, and what the node did."""

    time_s: float
    node: int
    method: str
    argument: Any
    """The last one before the time: a round's number, a timer's name or a message's sender."""
    sends: list[tuple[int, api.Message]]
    delivers: bool


def keeps_sending(protocol: type[api.Protocol], cell: Cell) -> bool:
    """Returns whether the protocol never stopped sending in a dry run. False if it failed in the
    dry run."""
    setup = choose_setup(_is_endless, make_setups(protocol, cell))
    return bool(call_in_child(_is_endless, setup))


def _is_endless(setup: Setup) -> bool:
    return not all(Group(setup, seed).stops() for seed in range(MULTICASTS))


def make_setups(
    protocol: type[api.Protocol], cell: Cell, max_nodes: int = MAX_NODES
) -> tuple[Setup, Setup]:
    """Returns two setups for a dry run of at most `max_nodes` nodes: one with the cell's subnets,
    and one with a single subnet, for protocols that fail in tiny subnets."""
    run, nested = cell.run, shrink_groups(cell, max_nodes)
    nodes = len(nested)
    setup = Setup(
        protocol,
        nodes=nodes,
        groups=nested,
        round_s=run.planned_round_s,
        rounds=max(MAX_ROUNDS, run.longest_rounds),
        has_overlay=bool(run.overlay),
        all_hold=run.held,
        options_text=repr(cell.options),
        options=make(protocol.Options, cell.options),
        payload_bytes=run.payload_bytes,
        payload=streams.payload(run.payloads, run.payload_bytes, 0, 0),
    )
    return setup, replace(setup, groups=((range(nodes),),) * nodes)


def choose_setup(function: Callable[[Setup], object], setups: Sequence[Setup]) -> Setup:
    """Returns the first setup in which the function does not fail, or else the last one."""
    working = (setup for setup in setups if call_in_child(function, setup) is not None)
    return next(working, setups[-1])


def sample_nodes(cell: Cell, max_nodes: int) -> list[int]:
    """Returns at most `max_nodes` of the cell's nodes, as evenly spaced pairs. Each pair shares a
    subnet, because a protocol may search its subnet for a peer without end."""
    if cell.nodes <= max_nodes:
        return [*range(cell.nodes)]
    graph, pairs, kept = cell.graph(), max_nodes // 2, set()
    for node in (index * cell.nodes // pairs for index in range(pairs)):
        subnet = graph.groups(node)[0]
        kept |= {node, node + 1 if node + 1 in subnet else max(node - 1, subnet.start)}
    return sorted(kept)


def shrink_groups(cell: Cell, max_nodes: int) -> tuple[tuple[range, ...], ...]:
    """Returns the nested groups (`View.groups`) of each node in a sample of at most `max_nodes`
    nodes, renumbered from 0."""
    graph, kept = cell.graph(), sample_nodes(cell, max_nodes)

    def shrink(group: range) -> range:
        return range(bisect_left(kept, group.start), bisect_left(kept, group.stop))

    return tuple(tuple(map(shrink, graph.groups(node))) for node in kept)


def call_in_child[Result](function: Callable[[Setup], Result], setup: Setup) -> Result | None:
    """Calls `function(setup)` in a child process, and returns its result; None if it failed or
    timed out. Results are cached."""
    try:
        result: Result = pickle.loads(_read_cached(function, setup))
    except EOFError, pickle.UnpicklingError:
        return None
    return result


@cache
def _read_cached(function: Callable[[Setup], object], setup: Setup) -> bytes:
    return read_from_child(lambda: function(setup))


def read_from_child(function: Callable[[], object]) -> bytes:
    """Runs the function in a forked child, and returns its pickled result; empty if it failed."""
    reader, writer = os.pipe()
    # Python warns of a script's threads. The child ends by its timers if it meets their locks.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        pid = os.fork()
    if pid == 0:
        try:
            _isolate_child()
            with os.fdopen(writer, "wb") as pipe:
                pickle.dump(function(), pipe)
        finally:
            os._exit(0)
    os.close(writer)
    with os.fdopen(reader, "rb") as results:
        pickled = results.read()
    os.waitpid(pid, 0)
    return pickled


def _isolate_child() -> None:
    """Silences the child's standard streams, resets its signals, and limits its run time."""
    nowhere = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(nowhere, descriptor)
    sys.stdout = sys.stderr = os.fdopen(nowhere, "w")  # a notebook has streams of its own
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGVTALRM, signal.SIGALRM, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_DFL)
    signal.setitimer(signal.ITIMER_VIRTUAL, TIMEOUT_S)
    signal.setitimer(signal.ITIMER_REAL, 12 * TIMEOUT_S)  # for a protocol that sleeps


class Group:
    """The nodes of a dry run, with one multicast."""

    def __init__(self, setup: Setup, seed: int) -> None:
        self._setup, self._source = setup, seed % setup.nodes
        self.now = 0.0
        self.sent = 0
        self._serials = count()
        self.events: list[tuple[float, int, int, Any]] = []
        """Time, serial number, node, and a timer's name or a message with its sender."""
        self.timers: dict[tuple[int, str], int] = {}
        """The serial number of each timer that is set."""
        self.calls: list[Call] | None = None
        """If it is a list, each call is appended."""
        self.random_state: int | None = None
        """If set, a node's random source has this state before each round and around a timer."""
        self.muted_timer: str | None = None
        """A kind of timer that never calls its node."""
        self._skipped_s = 0.0
        self._losses = Random(seed)
        self._rngs: dict[int, Random] = {}
        subnets = groups.subnets(setup.groups)
        self._nodes, size = {}, len(setup.groups)
        for me in (index * size // setup.nodes for index in range(setup.nodes)):
            ring = {(me + step) % size for step in (-1, 1)} - {me}
            neighbours = tuple(sorted(ring)) if setup.has_overlay else None
            view = api.View(
                me, setup.groups[me], subnets, seed, neighbours, setup.round_s, setup.payload_bytes
            )
            self._rngs[me] = Random(f"{seed}:{me}")
            self._nodes[me] = setup.protocol(view, setup.options, self._rngs[me])
        self.receivers = frozenset(self._nodes)

    def stops(self) -> bool:
        """Runs one multicast, and returns whether the group goes idle and then stays silent."""
        self.start()
        rounds = count(1)
        while self._is_busy():
            if (k := next(rounds)) > self._setup.rounds or self.sent > MAX_MESSAGES:
                return False
            self.run_round(k)
        sent = self.sent
        for _ in range(SILENT_ROUNDS):
            self.run_round(next(rounds))
        return self.sent == sent

    def start(self) -> None:
        for me in self._nodes:
            self._call_node(me, "on_start")
        if self._setup.all_hold:
            for me in self._nodes:
                self._call_node(me, "hold", api.MessageId(0, 1), self._setup.payload)
        else:
            self.multicast()

    def multicast(self) -> None:
        self._call_node(self._source, "multicast", self._setup.payload)

    def skip_time(self, seconds: float) -> None:
        """Delays the next round. Timers that become due fire once, at the end of that time."""
        self.now += seconds
        self._skipped_s += seconds

    def _is_busy(self) -> bool:
        has_messages = any(isinstance(event[3], tuple) for event in self.events)
        if has_messages or self.timers:
            return True
        return any(node.is_gossiping() for node in self._nodes.values())

    def run_round(self, k: int) -> None:
        """Runs up to the start of round `k`, and begins that round."""
        start_s = k * self._setup.round_s + self._skipped_s
        while self.events and self.events[0][0] < start_s and self.sent <= MAX_MESSAGES:
            due_s, serial, me, event = heappop(self.events)
            self.now = max(self.now, due_s)
            if isinstance(event, tuple):
                self._call_node(me, "on_message", *event)
            elif self.timers.get((me, event)) == serial:
                self.fire_timer(me, event)
        self.now = start_s
        for me in self._nodes:
            self._reset_random(me)
            self._call_node(me, "on_round", k)

    def fire_timer(self, me: int, name: str) -> None:
        del self.timers[me, name]
        self._reset_random(me)
        if self.muted_timer is None or strip_numbers(name) != self.muted_timer:
            self._call_node(me, "on_timer", name)
            self._reset_random(me)

    def _reset_random(self, me: int) -> None:
        if self.random_state is not None:
            self._rngs[me].seed(self.random_state * len(self._setup.groups) + me)

    def set_timer(self, me: int, name: str, due_s: float) -> None:
        serial = self.timers[me, name] = next(self._serials)
        heappush(self.events, (due_s, serial, me, name))

    def cancel_timer(self, me: int, name: str) -> None:
        self.timers.pop((me, name), None)

    def observe_action(self, me: int, action: api.Action) -> None:
        """Is called before each action is carried out. A subclass may record it."""

    def observe_sends(self, me: int, sends: Iterable[tuple[int, api.Message]]) -> None:
        """Is called with the receivers and messages of each call that sends."""

    def _call_node(self, me: int, method: str, *arguments: Any) -> None:
        """Calls a protocol method of node `me`, and carries out the actions that it returns."""
        node, delivers = self._nodes[me], False
        sends: list[tuple[int, api.Message]] = []
        for action in getattr(node, method)(*arguments, self.now):
            self.observe_action(me, action)
            if isinstance(action, api.Send) and not isinstance(action.to, str):
                sends.append((action.to, action.message))
            elif isinstance(action, api.Send | api.Broadcast):
                sends += ((to, action.message) for to in groups.list_members(action, node))
            elif isinstance(action, api.SetTimer):
                self.set_timer(me, action.name, max(action.at, self.now))
            elif isinstance(action, api.CancelTimer):
                self.cancel_timer(me, action.name)
            elif isinstance(action, api.Deliver):
                delivers = True
        if sends:
            self.observe_sends(me, sends)
            self._transmit(me, sends)
        if self.calls is not None:
            last = arguments[-1] if arguments else None
            self.calls.append(Call(self.now, me, method, last, sends, delivers))

    def _transmit(self, me: int, sends: Iterable[tuple[int, api.Message]]) -> None:
        arrival_s = self.now + self._setup.round_s / HOPS_PER_ROUND
        loss_ratio = self._setup.loss_ratio
        for receiver, message in sends:
            if receiver in self.receivers:
                self.sent += 1
                if not loss_ratio or receiver == me or self._losses.random() >= loss_ratio:
                    heappush(self.events, (arrival_s, next(self._serials), receiver, (message, me)))
