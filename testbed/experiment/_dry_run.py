"""Finds out before an experiment whether a user's protocol sends for ever.

A flood and a random walk both only react to messages, but only the flood ends. So a few multicasts
are tried in a small group without loss, in virtual time. That happens in a child process: the
protocol may print, hang or change its globals.
"""

from __future__ import annotations

import os
import signal
import sys
from bisect import bisect_left
from dataclasses import dataclass, field, replace
from functools import cache
from heapq import heappop, heappush
from itertools import count
from random import Random
from typing import Any

from agents import api, groups
from agents._hooks import is_gossiping
from agents.options import make
from testbed.experiment.cells import Cell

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
_KEEPS_SENDING = 10
"""The child's exit status for that finding."""


@dataclass(frozen=True)
class _Setup:
    protocol: type[api.Protocol]
    nodes: int
    groups: tuple[tuple[range, ...], ...]
    """The `View.groups` of each node."""
    round_s: float
    rounds: int
    has_overlay: bool
    all_hold: bool
    options_text: str
    """Stands for the options in the cache, because they may hold lists."""
    options: Any = field(compare=False)


def keeps_sending(protocol: type[api.Protocol], cell: Cell) -> bool:
    """Whether the protocol was seen not to stop. False if it failed in the dry run.

    It is tried in one subnet and in the cell's subnets: a token may circle only among gateways, and
    a walk within a subnet may fail if the small group leaves that subnet a single node.
    """
    run, nodes = cell.run, min(cell.nodes, MAX_NODES)
    setup = _Setup(
        protocol,
        nodes=nodes,
        groups=((range(nodes),),) * nodes,
        round_s=run.planned_round_s,
        rounds=max(MAX_ROUNDS, run.longest_rounds),
        has_overlay=bool(run.overlay),
        all_hold=run.sources == "all" and run.kind != "stream",
        options_text=repr(cell.options),
        options=make(protocol.Options, cell.options),
    )
    return _try_in_child(setup) or _try_in_child(replace(setup, groups=_shrink_groups(cell, nodes)))


def _shrink_groups(cell: Cell, nodes: int) -> tuple[tuple[range, ...], ...]:
    """Returns the groups of so many evenly spaced nodes of the cell, numbered from 0."""
    graph = cell.graph()
    kept = [index * cell.nodes // nodes for index in range(nodes)]

    def shrink(group: range) -> range:
        return range(bisect_left(kept, group.start), bisect_left(kept, group.stop))

    return tuple(tuple(map(shrink, graph.groups(node))) for node in kept)


@cache
def _try_in_child(setup: _Setup) -> bool:
    pid = os.fork()
    if pid == 0:
        status = 0
        try:
            nowhere = os.open(os.devnull, os.O_RDWR)
            for descriptor in (0, 1, 2):
                os.dup2(nowhere, descriptor)
            sys.stdout = sys.stderr = os.fdopen(nowhere, "w")  # a notebook has streams of its own
            signal.set_wakeup_fd(-1)
            # The second timer ends a protocol that sleeps.
            for number in (signal.SIGVTALRM, signal.SIGALRM, signal.SIGINT, signal.SIGTERM):
                signal.signal(number, signal.SIG_DFL)
            signal.setitimer(signal.ITIMER_VIRTUAL, TIMEOUT_S)
            signal.setitimer(signal.ITIMER_REAL, 12 * TIMEOUT_S)
            if not all(_Group(setup, seed).stops() for seed in range(MULTICASTS)):
                status = _KEEPS_SENDING
        finally:
            os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == _KEEPS_SENDING


class _Group:
    """The nodes of a dry run, with one multicast."""

    def __init__(self, setup: _Setup, seed: int) -> None:
        self._setup, self._source = setup, seed % setup.nodes
        self._now = 0.0
        self._sent = 0
        self._serials = count()
        self._events: list[tuple[float, int, int, Any]] = []
        """Time, serial number, node, and a timer's name or a message with its sender."""
        self._timers: dict[tuple[int, str], int] = {}
        """The serial number of each timer that is set."""
        subnets = groups.subnets(setup.groups)
        self._nodes, self._views = [], []
        for me in range(setup.nodes):
            ring = {(me + step) % setup.nodes for step in (-1, 1)} - {me}
            neighbours = tuple(sorted(ring)) if setup.has_overlay else None
            view = api.View(me, setup.groups[me], subnets, seed, neighbours, setup.round_s)
            self._views.append(view)
            self._nodes.append(setup.protocol(view, setup.options, Random(f"{seed}:{me}")))

    def stops(self) -> bool:
        self._start()
        rounds = count(1)
        while self._is_busy():
            if (k := next(rounds)) > self._setup.rounds or self._sent > MAX_MESSAGES:
                return False
            self._run_round(k)
        sent = self._sent
        for _ in range(SILENT_ROUNDS):
            self._run_round(next(rounds))
        return self._sent == sent

    def _start(self) -> None:
        for me, node in enumerate(self._nodes):
            self._do(me, node.on_start(0.0))
        if self._setup.all_hold:
            for me, node in enumerate(self._nodes):
                self._do(me, node.hold(api.MessageId(0, 1), b"dry run", 0.0))
        else:
            self._do(self._source, self._nodes[self._source].multicast(b"dry run", 0.0))

    def _is_busy(self) -> bool:
        has_messages = any(isinstance(event[3], tuple) for event in self._events)
        return has_messages or bool(self._timers) or any(map(is_gossiping, self._nodes))

    def _run_round(self, k: int) -> None:
        """Runs up to the start of round `k`, and begins that round."""
        start_s = k * self._setup.round_s
        while self._events and self._events[0][0] < start_s and self._sent <= MAX_MESSAGES:
            self._now, serial, me, event = heappop(self._events)
            if isinstance(event, tuple):
                self._do(me, self._nodes[me].on_message(event[0], event[1], self._now))
            elif self._timers.get((me, event)) == serial:
                del self._timers[me, event]
                self._do(me, self._nodes[me].on_timer(event, self._now))
        self._now = start_s
        for me, node in enumerate(self._nodes):
            self._do(me, node.on_round(k, start_s))

    def _do(self, me: int, actions: api.Actions) -> None:
        arrival_s = self._now + self._setup.round_s / HOPS_PER_ROUND
        for action in actions:
            if isinstance(action, api.Send | api.Broadcast):
                for receiver in self._list_receivers(me, action):
                    self._sent += 1
                    self._schedule(arrival_s, receiver, (action.message, me))
            elif isinstance(action, api.SetTimer):
                due_s = max(action.at, self._now)
                self._timers[me, action.name] = self._schedule(due_s, me, action.name)
            elif isinstance(action, api.CancelTimer):
                self._timers.pop((me, action.name), None)

    def _list_receivers(self, me: int, action: api.Send | api.Broadcast) -> list[int]:
        view = self._views[me]
        if isinstance(action, api.Broadcast):
            members = view.groups[0]
        elif isinstance(action.to, str):
            members = (view.everyone, *view.subnets)[groups.number(action.to, view)]
        else:
            return [action.to]
        return [other for other in members if other != me]

    def _schedule(self, time_s: float, node: int, event: Any) -> int:
        serial = next(self._serials)
        heappush(self._events, (time_s, serial, node, event))
        return serial
