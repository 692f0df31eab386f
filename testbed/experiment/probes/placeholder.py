"""Rejects a protocol that takes the placeholder of a large payload for the payload itself.

A dry run is made twice: with the placeholder, and with a payload of the true size. A protocol that
paces or limits its data by `view.payload_bytes` acts alike in both. Message bodies and notes are
not compared, because they do not change when anything is sent.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial
from math import ceil
from random import Random

from agents.large_messages import MAX_SMALL, STAND_IN
from testbed.errors import UsageError
from testbed.experiment.cells import Cell
from testbed.experiment.probes import action_trace, dry_run
from testbed.experiment.probes.action_trace import ACTIONS, RecordingGroup, Trace
from testbed.experiment.probes.dry_run import Setup
from testbed.experiment.programs import catalog

_NODES = 16
_ROUNDS = 40
"""Gossip reaches such a group several times over in so many rounds."""
_SMALL_SIZES = (MAX_SMALL + 1, MAX_SMALL - 1)
"""They stand for the true size if a protocol rejects a payload that no datagram could hold. Such
a protocol may rightly fill its datagrams by that length, so it changes as little as possible."""
_MAX_MULTICASTS = 20
"""A limit on a rate may show only in a stream of multicasts."""


def check_cells(cells: Iterable[Cell], *, in_script: bool = False) -> None:
    """Raises `UsageError` if the placeholder's length changes the actions of a user's protocol. The
    largest cell of each protocol, set of options and payload size is tried. A script may add loss
    and multicasts at any time, so `in_script` always tries both."""
    variants = {}
    for cell in sorted(cells, key=lambda cell: cell.nodes):
        source, run = cell.protocol_source, cell.run
        if run.payload_bytes <= MAX_SMALL or not source.endswith(".py") or catalog.find(source):
            continue
        test = _LengthTest(
            loses_messages=in_script or action_trace.may_lose_messages(cell),
            multicasts=_MAX_MULTICASTS if in_script else min(run.messages, _MAX_MULTICASTS),
            interval_rounds=min(1.0, run.interval_s / run.planned_round_s),
        )
        variants[source, repr(cell.options), run.payload_bytes, test] = cell
    for (source, _, payload_bytes, test), cell in variants.items():
        setups = []
        for size in payload_bytes, *_SMALL_SIZES:
            for setup in dry_run.make_setups(catalog.load(source).protocol, cell, _NODES):
                setups.append(replace(setup, payload_bytes=size))
        if dry_run.call_in_child(test, dry_run.choose_setup(test, setups)):
            raise UsageError(
                f"{cell.protocol}: its actions depend on the length of the payload, but with "
                f"payload_bytes = {payload_bytes} it gets a placeholder of {MAX_SMALL:,} bytes; "
                "use `self.view.payload_bytes` instead of that length"
            )


@dataclass(frozen=True)
class _LengthTest:
    """Tests whether a payload of the true size changes the actions. It is a value, so that its
    result can be cached."""

    loses_messages: bool
    """Whether to try an unreachable node as well, because only then do timeouts expire."""
    multicasts: int
    interval_rounds: float

    def __call__(self, setup: Setup) -> bool:
        for unreachable in range(1 + self.loses_messages):
            record = partial(self._record, setup, unreachable)
            usual, true_size = record(STAND_IN), record(_make_payload(setup.payload_bytes))
            if ACTIONS not in usual.list_differing_kinds(true_size):
                continue
            other_content = record(_make_payload(MAX_SMALL))
            if ACTIONS not in usual.list_differing_kinds(other_content):
                return True
            # The content matters too, for example as a hash that chooses the targets. It may decide
            # which timers are set, but a delay that is replaced by another is due to the length.
            delays, true_delays = usual.timer_delays_s, true_size.timer_delays_s
            is_replaced = delays - true_delays and true_delays - delays
            if is_replaced and delays == other_content.timer_delays_s:
                return True
        return False

    def _record(self, setup: Setup, unreachable: int, payload: bytes) -> Trace:
        setup = replace(setup, payload=payload)
        trace = action_trace.record_in_child(setup, self._run_multicasts, unreachable=unreachable)
        if setup.protocol.ENCODES:  # the driver scales the pieces, so their number is free
            trace.entries[ACTIONS] = [*dict.fromkeys(trace.entries[ACTIONS])]
        return trace

    def _run_multicasts(self, group: RecordingGroup) -> None:
        group.start()
        k = 0
        for index in range(1, self.multicasts):
            due = ceil(index * self.interval_rounds)
            group.run_rounds(range(k + 1, due + 1))
            group.multicast()
            k = due
        group.run_rounds(range(k + 1, k + 1 + _ROUNDS))


def _make_payload(size: int) -> bytes:
    """Returns bytes that are as incompressible as the placeholder, but do not contain it."""
    return Random(1).randbytes(size)
