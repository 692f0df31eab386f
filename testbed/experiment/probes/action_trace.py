"""Records the actions of dry runs that are equal in all but one input, to show what that input
changes. The machine's clocks and random sources are replaced, so that they add no difference.

Left out: clocks and random sources that a compiled library reads.
"""

import datetime
import gc
import os
import pickle
import random
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache
from math import inf
from types import CellType, FunctionType, MethodType
from typing import Any

from agents.api import Broadcast, Message, Note, Send, SetTimer, Store
from testbed.experiment.cells import Cell
from testbed.experiment.probes import dry_run
from testbed.experiment.probes.dry_run import Group, Setup
from topologies.links import impairment_effects

ACTIONS = ""
"""The kind of all actions but notes in a `Trace`."""

_CLOCKS = ("time", "monotonic", "perf_counter", "clock_gettime")
"""Functions of the module `time`. Each also has a form that ends in `_ns`."""
_CALENDARS = ("gmtime", "localtime", "ctime")
"""Functions of the module `time` that read the clock unless they get a time."""

_TICKS_PER_S = 1 << 20
"""About a tick per microsecond. With a power of two, the difference of two readings is exact."""

_MAX_COPIED_BYTES = 256 << 20
"""A recording ends when its messages hold so many bytes, apart from the payload itself."""


@dataclass
class Trace:
    """The actions of a dry run, without the bodies of messages."""

    entries: dict[str, list[tuple[float, int, object]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    """The time, the node and the details of each action, by kind."""
    timer_delays_s: set[float] = field(default_factory=set)
    """How far ahead timers were set."""
    end_s: float = inf
    """The time at which a limit ended the recording."""

    def list_differing_kinds(self, other: Trace) -> list[str]:
        """Returns the kinds of action that differ while both recordings last."""
        end_s, kinds = min(self.end_s, other.end_s), []
        for kind in {*self.entries, *other.entries}:
            mine = [entry for entry in self.entries[kind] if entry[0] < end_s]
            theirs = [entry for entry in other.entries[kind] if entry[0] < end_s]
            if mine != theirs:
                kinds.append(kind)
        return kinds


def may_lose_messages(cell: Cell) -> bool:
    links = cell.graph().impairments()
    return bool(cell.faults) or impairment_effects.any_has_effect(links, "loses")


def record_in_child(
    setup: Setup,
    run: Callable[[RecordingGroup], None],
    *,
    unreachable: int = 0,
    stopped_at_s: float | None = None,
) -> Trace:
    """Returns the actions of a group that `run` drives, of which `unreachable` nodes get no
    message. The clocks follow `now`, unless they are `stopped_at_s`.

    Each run has its own process, because a protocol may keep state in its module. Call it only in
    a dry run, because it replaces the clocks for good. Raises `EOFError` if the protocol fails.
    """
    machine = _replace_machine()

    def record() -> Trace:
        random.seed(0)  # a fork seeds it anew
        machine.read_elapsed_s = lambda: stopped_at_s or 0.0
        group = RecordingGroup(setup, seed=0)
        group.receivers = frozenset(sorted(group.receivers)[: setup.nodes - unreachable])
        if stopped_at_s is None:
            machine.read_elapsed_s = lambda: group.now
        run(group)
        return group.trace

    trace: Trace = pickle.loads(dry_run.read_from_child(record))
    return trace


class RecordingGroup(Group):
    def __init__(self, setup: Setup, seed: int) -> None:
        super().__init__(setup, seed)
        self.trace = Trace()
        self._copied_bytes = 0

    def run_rounds(self, rounds: Iterable[int]) -> None:
        """Runs these rounds, or ends the recording at a limit on messages, memory or time."""
        for k in rounds:
            start_s = self.now
            if self.trace.end_s < inf:
                return
            self.run_round(k)
            if self.sent > dry_run.MAX_MESSAGES or time.process_time() > dry_run.TIMEOUT_S / 2:
                self.trace.end_s = min(self.trace.end_s, start_s)

    def observe_sends(self, me: int, sends: Iterable[tuple[int, Message]]) -> None:
        bodies = {id(message.body): len(message.body) for _, message in sends}
        bodies.pop(id(self._setup.payload), None)
        self._copied_bytes += sum(bodies.values())
        if self._copied_bytes > _MAX_COPIED_BYTES and self.trace.end_s == inf:
            self.trace.end_s = self.now + 1e-9  # this call is complete
            self.events.clear()
            self.receivers = frozenset()

    def observe_action(self, me: int, action: Any) -> None:
        kind = ACTIONS
        details: object
        if isinstance(action, Send | Broadcast):
            details = getattr(action, "to", None), action.message.TYPE, *action.message.id
        elif isinstance(action, Store):
            details = action.key
        else:
            details = repr(action)
            if isinstance(action, Note):
                kind = f"note {action.kind}"
            elif isinstance(action, SetTimer):
                self.trace.timer_delays_s.add(round(action.at - self.now, 6))
        self.trace.entries[kind].append((self.now, me, details))


class _Machine:
    """Stands for the clocks and random sources of the machine. Each clock begins at its present
    value, and advances by one tick per reading, so that no duration is zero and a busy wait
    ends."""

    def __init__(self) -> None:
        self.read_elapsed_s: Callable[[], float] = lambda: 0.0
        self._readings = 0
        self._last_reading: float | None = None
        self._start_s = int(time.time()) + 1

    def install(self) -> None:
        """Replaces them in the whole process."""
        entropy = random.Random(0)
        # Like the originals, bound methods get no `self` as attributes of a class.
        replacements: dict[object, object] = {
            datetime.datetime: self._make_datetime(),
            time.sleep: MethodType(lambda _self, _seconds: None, self),  # it would only delay
            time.strftime: MethodType(self._format_time, time.strftime),
            os.urandom: entropy.randbytes,
        }
        for name in _CLOCKS:
            arguments = (time.CLOCK_MONOTONIC,) if name == "clock_gettime" else ()
            start_s = int(getattr(time, name)(*arguments)) + 1
            replacements[getattr(time, name)] = MethodType(self._read_s, start_s)
            replacements[getattr(time, f"{name}_ns")] = MethodType(self._read_ns, start_s)
        for name in _CALENDARS:
            replacements[getattr(time, name)] = MethodType(self._convert_time, getattr(time, name))
        _replace_references(replacements)
        seed = random.Random.seed

        def seed_repeatably(rng: random.Random, a: Any = None, version: int = 2) -> None:
            # A reading of the clock in full resolution is only another source of randomness.
            is_random = a is None or a == self._last_reading
            seed(rng, entropy.getrandbits(64) if is_random else a, version)

        random.Random.seed = seed_repeatably  # type: ignore[method-assign, assignment]

    def _read_ticks(self) -> int:
        self._readings += 1
        return round(self.read_elapsed_s() * _TICKS_PER_S) + self._readings

    def _read_s(self, start_s: int, *_clock_id: int) -> float:
        reading = self._last_reading = start_s + self._read_ticks() / _TICKS_PER_S
        return reading

    def _read_ns(self, start_s: int, *_clock_id: int) -> int:
        elapsed_ns = self._read_ticks() * (10**9 // _TICKS_PER_S)
        reading = self._last_reading = start_s * 10**9 + elapsed_ns
        return reading

    def _convert_time(
        self, convert: Callable[[float], object], at_s: float | None = None
    ) -> object:
        return convert(self._read_s(self._start_s) if at_s is None else at_s)

    def _format_time(self, strftime: Callable[..., str], pattern: str, at: Any = None) -> str:
        return strftime(pattern, at or time.localtime())

    def _make_datetime(self) -> type:
        start_s, read_ticks = self._start_s, self._read_ticks

        class Datetime(datetime.datetime):
            @classmethod
            def now(cls, tz: datetime.tzinfo | None = None) -> Any:
                return cls.fromtimestamp(start_s, tz) + datetime.timedelta(0, 0, read_ticks())

            @classmethod
            def utcnow(cls) -> Any:
                return cls.now(datetime.UTC).replace(tzinfo=None)

        return Datetime


@cache
def _replace_machine() -> _Machine:
    machine = _Machine()
    machine.install()
    return machine


def _replace_references(by_original: dict[object, object]) -> None:
    """Replaces objects in all variables, attributes and default arguments. Importing the user's
    modules again would repeat their side effects."""
    replacements = {id(original): new for original, new in by_original.items()}
    gc.unfreeze()  # frozen objects are not searched
    holders = gc.get_referrers(*by_original)
    tuples = [holder for holder in holders if type(holder) is tuple]
    for holder in (*holders, *gc.get_referrers(*tuples)):
        if isinstance(holder, dict):
            for key, value in [*holder.items()]:
                if id(value) in replacements:
                    holder[key] = replacements[id(value)]
        elif isinstance(holder, CellType):
            value = holder.cell_contents
            holder.cell_contents = replacements.get(id(value), value)
        elif isinstance(holder, FunctionType) and holder.__defaults__:
            holder.__defaults__ = tuple(
                replacements.get(id(value), value) for value in holder.__defaults__
            )
    sys._clear_internal_caches()  # Python caches the attributes of classes
