"""The multicasts of the current runs, and the trace of their deliveries.

The id of a multicast travels inside the program's message. Time 0 of a multicast is when its
source gets the order. A command that gives the order takes from 20 ms to a second to reach the
program, so then time 0 is the end of the command, or the first delivery if that is earlier.

Many programs do not print their own multicasts. So if another host delivers a multicast before its
source does, the source has had it since time 0. It also has a multicast that nobody reports, unless
sources are known to report their own.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Any, NamedTuple

from agents.parts.buffer import DUPLICATES
from agents.runtime.shared_trace import NodeTrace, SharedTrace
from agents.streams import due_ns
from agents.trace import Event
from testbed.experiment.programs.note_names import (
    ACKNOWLEDGED,
    BROADCASTS,
    ONLY_DETECTS,
    UNREPORTED,
)
from testbed.experiment.programs.wait_notes import DELIVERED, WAITS


class Multicast(NamedTuple):
    """One multicast that a source is to send, and when."""

    run: int
    source: int
    sequence: int
    due_ns: int
    payload_bytes: int

    @property
    def id(self) -> str:
        """The multicast's id in the programs' messages. Only letters and digits. No id is a part of
        another."""
        return f"m{self.run}s{self.source}n{self.sequence}e"


@dataclass
class ProgramRun:
    """The multicasts that one start command asks for."""

    number: int
    at_ns: int
    """The start of the run. Its start command arrives a little earlier."""
    settles: bool
    """Whether the runner wants to know which nodes have all multicasts."""
    total: int
    told: dict[str, int] = field(default_factory=dict)
    """For each multicast that nobody has delivered yet, when its source was told to send it."""
    has: dict[int, set[str]] = field(default_factory=dict)
    """The ids that each node has delivered."""
    asked: set[tuple[int, str]] = field(default_factory=set)
    """The ids that nodes have delivered according to an answer, and not by themselves so far."""
    witnessed: bool = False
    """Whether a host's timer has fired since the start."""
    accepted: dict[str, int] = field(default_factory=dict)
    """For each multicast, the time by which its source certainly had the order."""


EARLY = 10_000
"""The most unknown ids that are kept in case a multicast turns out to have them."""

STAGGER_S = 1.0
"""The longest delay of a broadcast. A longer one could pass the horizon of its run."""


class Runs:
    """All current runs."""

    _credits_sources = True

    def __init__(
        self,
        journal: SharedTrace,
        nodes: int,
        report: Callable[[dict[str, Any]], None],
        renames: bool = False,
    ) -> None:
        """`report` sends a message to the runner. `renames` says whether the program gives
        multicasts ids of its own."""
        self.active: dict[int, ProgramRun] = {}
        self.has_deliveries = False
        """Whether any program has delivered a multicast, even after its run."""
        self.has_spread = False
        """Whether any multicast has reached another host than its source."""
        self.sources_report = False
        """Whether any source has reported its own multicast before a peer could echo it."""
        self._unnamed: dict[int, list[Multicast]] = {}
        """By source, the multicasts whose ids it has yet to print, oldest first."""
        self._printed: dict[int, set[str]] = {}
        """By source, the ids that it has printed as sent."""
        self._pages = [NodeTrace(journal, node) for node in range(nodes)]
        self._report = report
        self._known: dict[str, Multicast] = {}
        self._names: dict[str, str] = {}
        """For each id that the system has chosen, the id of the multicast."""
        self._renames = renames
        self._early: dict[str, dict[int, tuple[int, float]]] = {}
        """When each node has delivered ids that are unknown so far, and after which wait."""
        self._latest = 0, 0
        """The last timer that fired: its host, and how late it was."""

    def begin(self, command: Mapping[str, Any], at_ns: int) -> Iterator[Multicast]:
        """Begins a run, and yields its multicasts."""
        run, sources, messages = command["run"], command["sources"], command["messages"]
        if run in self.active:  # the command is repeated for nodes that were restarted
            return
        self.active[run] = ProgramRun(run, at_ns, command["settle"], len(sources) * messages)
        for source in sources:
            for index in range(messages):
                due = at_ns + due_ns(index, command["interval_s"], command["warm_up_s"])
                each = Multicast(run, source, index + 1, due, command["payload_bytes"])
                self._known[each.id] = each
                yield each

    def tell(self, multicast: Multicast, now_ns: int) -> None:
        """Records when a source was told to send a multicast."""
        run = self.active.get(multicast.run)
        if run is not None:
            run.told[multicast.id] = now_ns

    def accept(self, multicast: Multicast, now_ns: int) -> None:
        """Records when the command to send a multicast reached its source."""
        if run := self.active.get(multicast.run):
            run.accepted[multicast.id] = now_ns

    def await_id(self, multicast: Multicast) -> None:
        """Records that the source will print an id of its own for a multicast."""
        self._unnamed.setdefault(multicast.source, []).append(multicast)

    def list_unnamed(self, node: int) -> list[Multicast]:
        """Returns the multicasts of current runs for which a source has printed no id so far."""
        return [each for each in self._unnamed.get(node, ()) if each.run in self.active]

    def assign_id(self, node: int, id: str, now_ns: int) -> None:
        """Assigns an id that a node has printed as sent to the node's oldest multicast without one.
        Known ids are ignored: the node is resending or forwarding."""
        printed = self._printed.setdefault(node, set())
        if id not in printed and self._names.get(id) not in self._known and self.list_unnamed(node):
            oldest, *self._unnamed[node] = self.list_unnamed(node)
            self.rename(oldest, id, now_ns)
        printed.add(id)

    def forget_ids(self, node: int) -> None:
        """Forgets a node's printed and awaited ids when its program ends. After a restart, the
        program may use the same ids again."""
        self._unnamed.pop(node, None)
        self._printed.pop(node, None)

    @property
    def has_names(self) -> bool:
        """Whether the program has given any multicast an id of its own."""
        return bool(self._names)

    def measure_source_wait_ns(self, node: int, id: str, now_ns: int) -> int | None:
        """Returns the time since a node was told to send this multicast. Returns None if it is not
        the source, or if any node has already delivered the multicast."""
        multicast = self._known.get(id)
        if multicast is None or multicast.source != node or multicast.run not in self.active:
            return None
        told_ns = self.active[multicast.run].told.get(id)
        return None if told_ns is None else now_ns - told_ns

    def get_program_id(self, multicast: Multicast) -> str:
        """Returns the id by which the programs know a multicast."""
        return next((id for id, ours in self._names.items() if ours == multicast.id), multicast.id)

    def rename(self, multicast: Multicast, id: str, now_ns: int) -> None:
        """Records that the program has given an id of its own to a multicast, and that the source
        has the multicast. Others may have delivered it before the source's command ended."""
        self._names[id] = multicast.id
        # An earlier multicast may have had the same id.
        early = {n: at for n, at in self._early.pop(id, {}).items() if at[0] >= multicast.due_ns}
        first_ns = min([now_ns, *(at_ns for at_ns, _ in early.values())])
        self.deliver(multicast.source, id, first_ns, asked=True)
        for node, (at_ns, wait_s) in early.items():
            self.deliver(node, id, at_ns, asked=node == multicast.source, wait_s=wait_s)

    def deliver(
        self,
        node: int,
        id: str,
        now_ns: int,
        *,
        asked: bool = False,
        lag_ns: int = 0,
        wait_s: float = 0.0,
    ) -> None:
        """Records that a program has delivered the multicast with that id.

        `asked` means that the delivery was polled or inferred, so the program's own report of it is
        no duplicate. `lag_ns` estimates how long before `now_ns` a Maelstrom node had the
        multicast. `wait_s` is the longest that a polled program may have had it unnoticed.
        """
        self.has_deliveries = True
        if self._renames and self._names.get(id, id) not in self._known:
            self._early.setdefault(id, {}).setdefault(node, (now_ns, wait_s))
            if len(self._early) > EARLY:
                del self._early[next(iter(self._early))]
        id = self._names.get(id, id)
        multicast = self._known.get(id)
        run = None if multicast is None else self.active.get(multicast.run)
        if multicast is None or run is None:  # unknown, or from a run that is over
            return
        source = multicast.source
        self.has_spread |= node != source
        if node == source and not (asked or self.sources_report):
            others = (ids for other, ids in run.has.items() if other != source)
            self.sources_report = not any(id in ids for ids in others)
        if self._credits_sources and node != source and id in run.told:
            self.deliver(source, id, min(now_ns, run.accepted.get(id, now_ns)), asked=True)
        had = run.has.setdefault(node, set())
        if id in had:
            if not asked and (node, id) not in run.asked:
                self._pages[node].note(run.number, now_ns, DUPLICATES, 1.0)
            run.asked.discard((node, id))
            return
        had.add(id)
        if asked:
            run.asked.add((node, id))
        if wait_s and node != source:
            self.note(node, WAITS[DELIVERED], wait_s, now_ns, run.number)
        if not run.witnessed:  # the run may be over before the next timer fires
            self.tick(*self._latest, now_ns)
        if id in run.told:
            self._record_sent(run, multicast, now_ns)
        name = {"origin": multicast.source, "sequence": multicast.sequence}
        self._pages[node].write(Event.deliver, run.number, now_ns, value=float(lag_ns), **name)
        if len(had) == run.total:
            kind = "settled" if run.settles else "infected"
            self._report({"is": kind, "run": run.number, "node": node, "at_ns": now_ns})

    def note(self, node: int, name: str, value: float, now_ns: int, run: int | None = None) -> None:
        """Writes a named measurement of a node to the trace, for one run or for all current
        runs."""
        for number in self.active if run is None else [run]:
            self._pages[node].note(number, now_ns, name, value)

    def mark_detection_only(self, run: int, now_ns: int) -> None:
        """Records that the programs only detect failures, so no multicast counts as sent."""
        self.active[run].told.clear()
        self.note(0, ONLY_DETECTS, 1.0, now_ns, run)

    def tick(self, node: int, late_ns: int, now_ns: int) -> None:
        """Records how late a host's timer has fired."""
        self._latest = node, late_ns
        for run in self.active.values():
            run.witnessed |= now_ns >= run.at_ns
            self._pages[node].write(Event.tick, run.number, now_ns, value=float(late_ns))

    def end(self, numbers: Sequence[int]) -> None:
        """Ends runs. Later deliveries do not count."""
        for number in numbers:
            run = self.active.pop(number, None)
            if run is not None:
                self._record_undelivered(run)
                self._known = {id: m for id, m in self._known.items() if m.run != number}
            self._report({"is": "stopped", "node": None, "run": number})

    def _record_undelivered(self, run: ProgramRun) -> None:
        if run.told and not run.has:
            self.note(0, UNREPORTED, 1.0, run.at_ns, run.number)
        for id, told_ns in [*run.told.items()]:
            self._record_sent(run, multicast := self._known[id], told_ns)
            if id in run.accepted and not self.sources_report:
                name = {"origin": multicast.source, "sequence": multicast.sequence}
                page = self._pages[multicast.source]
                page.write(Event.deliver, run.number, told_ns, value=0.0, **name)

    def _record_sent(self, run: ProgramRun, multicast: Multicast, at_ns: int) -> None:
        self._write_sent(run, multicast, min(at_ns, run.accepted.get(multicast.id, at_ns)), 0)

    def _write_sent(self, run: ProgramRun, multicast: Multicast, at_ns: int, value: int) -> None:
        del run.told[multicast.id]
        page = self._pages[multicast.source]
        name = {"origin": multicast.source, "sequence": multicast.sequence}
        page.write(Event.multicast, run.number, at_ns, value=float(value), **name)


class MaelstromRuns(Runs):
    """Runs by Maelstrom's rules: a broadcast is *known* once it is acknowledged or read. The
    `value` of its event is the time from the order until then, in ns."""

    _credits_sources = False

    def begin(self, command: Mapping[str, Any], at_ns: int) -> Iterator[Multicast]:
        """Begins a run, and yields its multicasts. With several sources, each multicast gets a
        random delay, so that they do not all start at once."""
        random = Random(command["seed"])
        spread_s = min(command["interval_s"], STAGGER_S) if len(command["sources"]) > 1 else 0
        for each in super().begin(command, at_ns):
            yield each._replace(due_ns=each.due_ns + int(random.random() * spread_s * 1e9))

    def tell(self, multicast: Multicast, now_ns: int) -> None:
        super().tell(multicast, now_ns)
        self._pages[multicast.source].note(multicast.run, now_ns, BROADCASTS, 1.0)

    def acknowledge(self, id: str, now_ns: int) -> None:
        """Records a `broadcast_ok`, unless its run is over."""
        if multicast := self._known.get(id):
            run = self.active[multicast.run]
            self._pages[multicast.source].note(run.number, now_ns, ACKNOWLEDGED, 1.0)
            if id in run.told:
                self._record_sent(run, multicast, now_ns)

    def _record_undelivered(self, run: ProgramRun) -> None:
        """Records nothing. A broadcast that never became known need not arrive."""

    def _record_sent(self, run: ProgramRun, multicast: Multicast, at_ns: int) -> None:
        told_ns = run.told[multicast.id]
        self._write_sent(run, multicast, told_ns, at_ns - told_ns)
