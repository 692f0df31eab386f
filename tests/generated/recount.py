"""Recounts the figures of a run directory from its raw tables and its manifest.

The definitions are those of docs/reference/metrics.md and experiment-file.md. The code is plain
loops over rows, and shares nothing with `testbed.analysis`. None is a missing value.
"""

from __future__ import annotations

import json
import math
import struct
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise, permutations
from pathlib import Path
from statistics import fmean, median
from types import SimpleNamespace as Row
from typing import Any

import pyarrow.parquet as pq

from topologies.graph import Graph

DATAGRAM_BYTES, IP_AND_UDP_BYTES, ETHERNET_BYTES = 1400, 28, 14
BEGINS = {"restart": "kill", "resume": "pause", "forward": "drop", "up": "down", "join": "cut"}
"""The steps of faults that end an effect, and the steps that begin it."""
LIFTING = ("restart", "resume", "link_up", "heal")
"""The kinds of faults that end the effect of all others."""
TURNING = ("slow", "flap")
"""The kinds of faults whose hosts stay correct."""
CHANCE = ("between_rounds", "each_round", "leave_ratio")
"""The settings that give a fault random times."""
DATABASES = ("bayou", "clearinghouse", "refdbms")
"""The protocols whose hosts still have a multicast after a restart."""
DETECTORS = ("swim", "cassandra")

Multicast = tuple[int, int]
"""Origin and sequence number."""


def mean(values: Iterable[float]) -> float | None:
    found = list(values)
    return fmean(found) if found else None


def ratio(part: float, whole: float) -> float | None:
    return part / whole if whole else None


@dataclass
class Spell:
    """The time in which a fault has an effect on a host, or on the paths if `host` is None."""

    effect: str
    host: int | None
    fault: int
    from_s: float
    until_s: float = math.inf


@dataclass
class Run:
    """One run, with its rows of the tables."""

    row: Row
    cell: Cell
    events: list[Row]
    deliveries: list[Row]
    timeline: dict[str, Any]

    @property
    def seconds(self) -> float:
        return float(self.row.stop_ns - self.row.start_ns) / 1e9

    @property
    def is_quiet(self) -> bool:
        """Whether its protocol had stopped. `test_meanings.py` checks that against longer runs."""
        return bool(self.row.quiet_ns >= 0)

    @property
    def window_s(self) -> float:
        if not self.is_quiet or self.cell.kind == "stream":
            return self.seconds
        times_ns = (e.time_ns for e in self.events if e.event in ("send", "receive", "duplicate"))
        return float(max(times_ns, default=0)) / 1e9

    @property
    def watched_s(self) -> float:
        """From the time of the last multicast to the end."""
        run = self.cell.run
        return max(0.0, self.seconds - float((run["messages"] - 1) * run["interval_s"]))

    @property
    def rounds_since_payload(self) -> float:
        sent_ns = [each.time_ns for each in self.sends if each.type in self.cell.data_types]
        return float((self.seconds - max(sent_ns, default=0) / 1e9) / self.row.round_s)

    @cached_property
    def sent(self) -> dict[Multicast, float]:
        """When each multicast was sent."""
        found = [each for each in self.events if each.event == "multicast"]
        return {(each.origin, each.sequence): each.time_ns / 1e9 for each in reversed(found)}

    @cached_property
    def correct(self) -> set[int]:
        return set(range(self.cell.nodes)) - set(self.row.faulty)

    @cached_property
    def arrivals(self) -> dict[Multicast, dict[int, float]]:
        """For each multicast, the seconds until each host had it. A source has its own at once."""
        found = {name: {name[0]: 0.0} for name in self.sent}
        for each in sorted(self.deliveries, key=lambda each: each.time_ns):
            if (name := (each.origin, each.sequence)) in found:
                found[name].setdefault(each.host, each.time_ns / 1e9 - self.sent[name])
        return found

    @cached_property
    def kept(self) -> dict[Multicast, dict[int, float]]:
        """`arrivals`, but a restarted host needs a single multicast again."""
        if self.cell.kind == "stream" or self.cell.protocol in DATABASES:
            return self.arrivals
        found = {name: dict(hosts) for name, hosts in self.arrivals.items()}
        restarts = {e.host: e.time_ns for e in self.events if e.event == "start" and e.round}
        for name, hosts in found.items():
            for host, at_ns in restarts.items():
                hosts.pop(host, None)
                for each in self.deliveries:
                    if each.host == host and each.time_ns >= at_ns:
                        hosts[host] = each.time_ns / 1e9 - self.sent[name]
        return found

    @cached_property
    def counts_erased(self) -> bool:
        """Whether a correct host of a stream has lost a multicast in a restart."""
        if self.cell.kind != "stream" or self.cell.protocol in DATABASES:
            return False
        restarts = {e.host: e.time_ns for e in self.events if e.event == "start" and e.round}
        got = [each for each in self.deliveries if each.host in self.correct & restarts.keys()]
        again = {(e.host, e.origin, e.sequence) for e in got if e.time_ns >= restarts[e.host]}
        return any((e.host, e.origin, e.sequence) not in again for e in got)

    @cached_property
    def delays(self) -> list[dict[int, float]]:
        """`kept` at the correct hosts."""
        return [{h: s for h, s in a.items() if h in self.correct} for a in self.kept.values()]

    @cached_property
    def first_delays(self) -> list[dict[int, float]]:
        """`arrivals` at the correct hosts."""
        return [{h: a[h] for h in self.correct & a.keys()} for a in self.arrivals.values()]

    @property
    def has_forgotten(self) -> bool:
        """Whether a correct host once had a multicast, and lacks it at the end."""
        return any(self.correct & {*self.arrivals[m]} - {*self.kept[m]} for m in self.sent)

    @property
    def ends_with_second_delivery(self) -> bool:
        if self.cell.kind != "dissemination":
            return False
        first = max((s for each in self.first_delays for s in each.values()), default=math.inf)
        return first < (self.seconds_to(1) or 0) < math.inf

    @cached_property
    def sends(self) -> list[Row]:
        return [each for each in self.events if each.event == "send" and each.time_ns >= 0]

    # Faults

    @cached_property
    def steps(self) -> list[Row]:
        """The steps of faults that took place before the run ended."""
        latest_first = sorted(self.deliveries, key=lambda each: -each.time_ns)
        infections = sorted({each.host: each.time_ns / 1e9 for each in latest_first}.values())
        found = [Row(**step) for step in self.timeline.get("steps", ())]
        for step in found:
            if hasattr(step, "infected"):
                needed = math.ceil(step.infected * self.cell.nodes - 1e-9)
                step.at_s += infections[needed - 1] if needed <= len(infections) else math.inf
        return sorted((s for s in found if s.at_s <= self.seconds + 1e-9), key=lambda s: s.at_s)

    @property
    def ended_before_fault(self) -> bool:
        """A fault with random times need not happen in every run."""
        due = {n for n, f in enumerate(self.cell.faults) if all(f[key] is None for key in CHANCE)}
        due |= {step["fault"] for step in self.timeline.get("steps", ())}
        return bool(due - {step.fault for step in self.steps})

    def starts_s(self, kind: str) -> list[float]:
        """When each fault of a kind began, or infinity."""
        places = [place for place, fault in enumerate(self.cell.faults) if fault["kind"] == kind]
        return [min((s.at_s for s in self.steps if s.fault == p), default=math.inf) for p in places]

    @property
    def delivered_s(self) -> float:
        """When all hosts had all planned multicasts, or infinity."""
        planned = self.cell.sources * self.cell.run["messages"] if self.cell.kind == "stream" else 1
        times_s = [self.sent[m] + s for m, hosts in self.kept.items() for s in hosts.values()]
        complete = len(times_s) == planned * self.cell.nodes and self.cell.kind != "saturated"
        return max(times_s) if complete else math.inf

    @cached_property
    def spells(self) -> list[Spell]:
        found: list[Spell] = []
        for step in self.steps:
            if step.do in (*BEGINS.values(), "leave"):
                hosts = step.nodes if step.do != "cut" and step.nodes else [None]
                found += [Spell(step.do, host, step.fault, step.at_s) for host in hosts]
            elif step.do in BEGINS:
                lifts = self.cell.faults[step.fault]["kind"] in LIFTING
                ended = {BEGINS[step.do], *(["leave"] if step.do == "restart" else [])}
                for each in found:
                    here = each.host in step.nodes or not step.nodes or step.do == "join"
                    if each.effect in ended and here and (lifts or each.fault == step.fault):
                        each.until_s = min(each.until_s, step.at_s)
        return found

    @cached_property
    def lasting(self) -> list[Spell]:
        """The spells that are in force at the end, and make a host incorrect."""
        kinds = [fault["kind"] for fault in self.cell.faults]
        return [s for s in self.spells if s.until_s == math.inf and kinds[s.fault] not in TURNING]

    def parts(self, spell: Spell, a: int, b: int) -> bool:
        """Whether a spell leaves no path between two hosts."""
        if spell.effect not in ("down", "cut") or a == b:
            return False
        if spell.host is not None:
            return spell.host in (a, b)
        sides = self.timeline.get("sides", {}).get(str(spell.fault), ())
        return any((a in side) != (b in side) for side in sides)

    @cached_property
    def hosts(self) -> dict[str, set[int]]:
        """The hosts that were reached, missed, dead and cut off at the end."""
        stopped = {s.host for s in self.lasting if s.effect in ("kill", "pause", "drop")}
        faulty = set(self.row.faulty)
        reached = {h for h in self.correct if self.sent and all(h in d for d in self.delays)}
        parted = {
            host
            for host in range(self.cell.nodes)
            for origin, _ in self.sent
            if any(self.parts(spell, origin, host) for spell in self.lasting)
        }
        if self.cell.kind == "stream":
            cut_off = (parted & self.correct) - reached
        else:
            cut_off = (parted if self.sent else faulty) & faulty - stopped
        dead = faulty - cut_off
        return {
            "reached": reached,
            "missed": self.correct - reached - cut_off,
            "dead": dead,
            "cut_off": cut_off,
        }

    # Times and shares

    def seconds_to(self, share: float) -> float | None:
        """Until this share of all arrivals at correct hosts has happened."""
        delays = self.delays if share == 1 else self.first_delays
        times = sorted(seconds for each in delays for seconds in each.values())
        needed = math.ceil(share * len(self.sent) * len(self.correct) - 1e-9)
        if not needed:
            return None
        return times[needed - 1] if needed <= len(times) else math.inf

    @property
    def residue(self) -> float | None:
        if self.cell.kind == "saturated":  # each host must have begun with the multicast
            return mean(
                host not in {each.host for each in self.deliveries} for host in self.correct
            )
        return mean(host not in each for each in self.delays for host in self.correct)

    @property
    def to_last(self) -> list[float]:
        """For each multicast that reached a correct receiver, the seconds to the last one."""
        pairs = zip(self.arrivals, self.delays, strict=True)
        return [max(each.values()) for (origin, _), each in pairs if each.keys() - {origin}]

    def delivery_ratio(self, *, while_up: bool = False) -> float | None:
        pairs = [
            host in self.arrivals[name]
            for name, sent_s in self.sent.items()
            for host in self.correct - {name[0]}
            if not (while_up and self.is_away(host, name[0], sent_s))
        ]
        return mean(pairs)

    def stable_latency(self, combine: Callable[[list[float]], float]) -> float | None:
        """Maelstrom reads at random hosts, as often as it broadcasts. A latency is at most t if no
        read misses the multicast after t."""
        whole = [each.values() for each in self.delays if len(each) == len(self.correct)]
        if not whole:
            return None
        run = self.cell.run
        reads_per_s = self.cell.sources / self.cell.nodes / max(run["interval_s"], 1e-9)
        low, high = 0.0, max(map(max, whole))
        while high - low > 1e-7:
            middle = (low + high) / 2
            stale_s = [sum(max(0, seconds - middle) for seconds in each) for each in whole]
            likely = combine([math.exp(-reads_per_s * each) for each in stale_s]) >= 0.5
            low, high = (low, middle) if likely else (middle, high)
        return low

    # Costs

    def count(self, event: str, *, data: bool) -> int:
        found = (each for each in self.events if each.event == event and each.time_ns >= 0)
        return sum((each.type in self.cell.data_types) == data for each in found)

    @property
    def core_crossings_per_round(self) -> float | None:
        """The packets sent to another subnet until the last host had the multicast."""
        if not (last_s := self.seconds_to(1)) or last_s == math.inf:
            return None
        graph = self.cell.graph
        home = {host: subnet.name for subnet in graph.subnets for host in graph.span(subnet.name)}
        until = [each for each in self.sends if each.time_ns <= last_s * 1e9 + 1 and each.peer >= 0]
        rounds = max(1.0, last_s / self.row.round_s)
        return sum(home[each.host] != home[each.peer] for each in until) / rounds

    @property
    def core_peak_mbit_per_second(self) -> float | None:
        """What the hosts sent through the core in the busiest round."""
        graph, by_round = self.cell.graph, defaultdict[int, int](int)
        to_group = any(each.peer < 0 for run in self.cell.all_runs for each in run.sends)
        if to_group or not (self.sends and graph.cores) or self.cell.run.get("transport") == "tcp":
            return None
        for each in self.sends:
            is_routed = graph.hosts[each.host].subnet != graph.hosts[each.peer].subnet
            if is_routed and graph.cores & {*graph.path(each.host, each.peer)}:
                headers = IP_AND_UDP_BYTES * math.ceil(each.bytes / DATAGRAM_BYTES)
                by_round[each.time_ns // round(1e9 * self.row.round_s)] += each.bytes + headers
        return float(8e-6 * max(by_round.values(), default=0) / self.row.round_s)

    @property
    def started(self) -> int:
        """The number of hosts that ran at some time."""
        stops = (s for s in self.spells if s.effect in ("kill", "pause"))
        return self.cell.nodes - len(
            {s.host for s in stops if s.from_s <= 0 and s.until_s == math.inf}
        )

    @property
    def traffic_to_last(self) -> float | None:
        if not self.deliveries:
            return None
        last_ns = max(each.time_ns for each in self.deliveries)
        return sum(1 for each in self.sends if each.time_ns <= last_ns) / self.started

    @property
    def handed_bytes(self) -> int:
        """What all hosts gave to their links, with IP headers."""
        sizes = (each.bytes for each in self.sends)
        return sum(size + IP_AND_UDP_BYTES * math.ceil(size / DATAGRAM_BYTES) for size in sizes)

    @property
    def carried_bytes(self) -> float:
        """What the links of all hosts carried until the end, with IP headers."""
        total, free_s = 0.0, defaultdict[int, float](float)
        for each in sorted(self.sends, key=lambda each: each.time_ns):
            packets = math.ceil(each.bytes / DATAGRAM_BYTES)
            size, share = each.bytes + IP_AND_UDP_BYTES * packets, 1.0
            if mbit := self.cell.uplinks_mbit.get(each.host):
                takes_s = 8e-6 * (size + ETHERNET_BYTES * packets) / mbit
                start_s = max(free_s[each.host], each.time_ns / 1e9)
                free_s[each.host] = start_s + takes_s
                share = min(1, max(0, (self.seconds - start_s) / takes_s))
            total += size * share
        return total

    @property
    def duplicate_share(self) -> float | None:
        spare = sum(e.event == "duplicate" and e.type in self.cell.data_types for e in self.events)
        spare += sum(note.value for note in self.notes["duplicates"])
        return ratio(spare, spare + sum(each.host != each.origin for each in self.deliveries))

    # Replicas

    @cached_property
    def notes(self) -> dict[str, list[Row]]:
        """The notes of each name, in the order of time."""
        found = defaultdict(list)
        for e in sorted((e for e in self.events if e.event == "note"), key=lambda e: e.time_ns):
            name = struct.pack("<IiiiI", e.sequence, e.peer, e.origin, e.parent, e.round)
            found[name.rstrip(b"\0").decode()].append(e)
        return found

    def states(self, at_s: float = math.inf) -> dict[int, float]:
        return {n.host: n.value for n in self.notes["state"] if n.time_ns / 1e9 <= at_s}

    @property
    def final_states(self) -> list[float]:
        return [state for host, state in self.states().items() if host in self.correct]

    @property
    def updates(self) -> list[Row]:
        return [each for each in self.deliveries if each.host == each.origin]

    @property
    def outdated(self) -> float | None:
        if len({each.host for each in self.updates}) != 1:
            return None
        last = max(self.updates, key=lambda each: each.time_ns)
        own = [n for n in self.notes["state"] if n.host == last.host and n.time_ns <= last.time_ns]
        if not own or last.time_ns - own[-1].time_ns >= 50e6:
            return None  # the source has not applied its update
        noted = len(self.states(last.time_ns / 1e9))
        if len({note.value for note in own}) == 1 and noted == len(self.states()) > 1:
            return None  # it is still in its first state
        return mean(state != own[-1].value for state in self.final_states)

    @property
    def seconds_to_agreement(self) -> float | None:
        changes, held = [], {}
        for note in self.notes["state"]:
            if note.host in self.correct and held.get(note.host) != note.value:
                changes.append(note.time_ns)
            held[note.host] = note.value
        if not changes or not self.updates:
            return None
        if len(set(self.final_states)) > 1:
            return math.inf
        seconds = float(max(0, max(changes) - max(each.time_ns for each in self.updates))) / 1e9
        return seconds if seconds or len({n.value for n in self.notes["state"]}) > 1 else None

    @property
    def misled(self) -> float | None:
        """All hosts had the right data when the bit flipped, after the last update."""
        flips = [step.at_s for step in self.steps if step.do == "flip"]
        if not flips or any(sent_s >= flips[0] for sent_s in self.sent.values()):
            return None
        if len(states := set(self.states(flips[0]).values())) != 1:
            return None
        (right,) = states
        later = (note for note in self.notes["state"] if note.time_ns / 1e9 > flips[0])
        return len({note.host for note in later if note.value != right}) / self.cell.nodes

    # Failure detectors

    def hides(self, spell: Spell, host: int, witness: int) -> bool:
        """Whether a spell takes a host out of the reach of a witness."""
        if spell.host is None:
            return self.parts(spell, host, witness)
        return spell.host == host and spell.effect != "drop"

    def is_away(self, host: int, witness: int, at_s: float) -> bool:
        return any(
            self.hides(s, host, witness) and s.from_s <= at_s <= s.until_s for s in self.spells
        )

    def absences(self, host: int) -> list[Spell]:
        """A spell that begins while the host is away anyway is no new absence."""
        found: list[Spell] = []
        for spell in self.spells:
            hidden = any(self.hides(spell, host, other) for other in range(self.cell.nodes))
            if hidden and not (found and spell.from_s < found[-1].until_s):
                found.append(spell)
        return found

    def reports(self, name: str, witness: int, host: int) -> list[float]:
        mine = (n for n in self.notes[name] if n.host == witness and n.value == host)
        return [note.time_ns / 1e9 for note in mine]

    def _believes_dead(self, witness: int, host: int, at_s: float) -> bool:
        """A witness forgets what it believed when it dies."""
        deaths = [s.from_s for s in self.spells if s.host == witness and s.effect == "kill"]
        ends = [each for each in (*self.reports("joined", witness, host), *deaths) if each <= at_s]
        since_s = max(ends, default=-math.inf)
        return any(since_s < each <= at_s for each in self.reports("failed", witness, host))

    def detections(self, name: str) -> Iterator[list[float]]:
        """For each failure, or each return if the note is `joined`: the seconds until each witness
        reported it, or infinity. A host that goes away before it reports is no witness."""
        causes = ("kill", "down", "cut", *(["leave"] if name == "joined" else []))
        for host in range(self.cell.nodes) if self.cell.protocol in DETECTORS else ():
            absences = self.absences(host)
            for place, spell in enumerate(absences):
                start_s = spell.until_s if name == "joined" else spell.from_s
                next_s = min((each.from_s for each in absences[place + 1 :]), default=math.inf)
                if spell.effect in causes and start_s < math.inf:
                    each = (
                        self._report(name, w, host, spell, next_s) for w in self.correct - {host}
                    )
                    if found := [at_s - start_s for at_s in each if at_s is not None]:
                        yield found

    def _report(
        self, name: str, witness: int, host: int, spell: Spell, next_s: float
    ) -> float | None:
        """When a witness reported an absence or its end; None if no report was due."""
        start_s, end_s = (
            (spell.until_s, next_s) if name == "joined" else (spell.from_s, spell.until_s)
        )
        if not self.hides(spell, host, witness):
            return None
        if name == "joined" and spell.effect in ("down", "cut"):
            convictions = self.reports("failed", witness, host)
            if not any(spell.from_s <= at_s <= spell.until_s for at_s in convictions):
                return None
        times = [at_s for at_s in self.reports(name, witness, host) if start_s <= at_s <= end_s]
        if name == "failed" and self._believes_dead(witness, host, start_s):
            times = [start_s]
        own = (each for each in self.absences(witness) if each.host is not None)
        if any(s.until_s > spell.from_s and s.from_s < min(times, default=end_s) for s in own):
            return None
        return min(times, default=math.inf)

    @property
    def false_convictions(self) -> float | None:
        def is_right(witness: int, host: int, at_s: float) -> bool:
            now = [s for s in self.spells if s.from_s <= at_s <= s.until_s]
            if any(s.effect == "leave" and s.host == host for s in now):
                return any(self.parts(s, host, witness) for s in now)  # it could hear no goodbye
            return any(self.hides(s, host, witness) or self.parts(s, host, witness) for s in now)

        notes = [note for note in self.notes["failed"] if note.host in self.correct]
        wrong = sum(not is_right(n.host, int(n.value), n.time_ns / 1e9) for n in notes)
        return wrong if self.cell.protocol in DETECTORS else None

    @property
    def pause_convictions(self) -> float | None:
        def is_only_paused(witness: int, host: int, at_s: float) -> bool:
            now = [s for s in self.spells if s.from_s <= at_s <= s.until_s]
            hiding = (
                s for s in now if self.hides(s, host, witness) or self.parts(s, host, witness)
            )
            return {spell.effect for spell in hiding} == {"pause"}

        has_pause = any(s.effect == "pause" for run in self.cell.runs for s in run.spells)
        notes = [note for note in self.notes["failed"] if note.host in self.correct]
        count = sum(is_only_paused(n.host, int(n.value), n.time_ns / 1e9) for n in notes)
        return count if has_pause and self.cell.protocol in DETECTORS else None

    @property
    def false_conviction_rate(self) -> float | None:
        count = self.false_convictions
        return None if count is None else ratio(3600 * count, self.running_s(self.correct))

    def running_s(self, hosts: Iterable[int]) -> float:
        """The time for which these hosts were running, together."""
        stops = [spell for spell in self.spells if spell.effect in ("kill", "leave", "pause")]
        edges = {min(at_s, self.seconds) for s in stops for at_s in (s.from_s, s.until_s)}
        return sum(
            (end - start) * len({*hosts} - {s.host for s in stops if s.from_s <= start < s.until_s})
            for start, end in pairwise(sorted({0, self.seconds, *edges}))
        )


def _in_rounds(seconds: Callable[[Run], float | None]) -> Callable[[Run], float | None]:
    return lambda run: None if (found := seconds(run)) is None else found / run.row.round_s


def _last_notices(run: Run) -> Iterator[float]:
    for each in run.detections("failed"):
        if reported := [seconds for seconds in each if seconds < math.inf]:
            yield max(reported)


def _seconds_to_last_reached(run: Run) -> list[float]:
    """A single multicast counts every host that it reached: the source, and hosts that die."""
    if run.cell.kind == "dissemination":
        return [max(hosts.values()) for hosts in run.kept.values() if hosts]
    return run.to_last


OF_RUN: dict[str, Callable[[Run], float | None]] = {
    "hosts_reached": lambda run: len(run.hosts["reached"]),
    "hosts_missed": lambda run: 0 if run.cell.kind == "saturated" else len(run.hosts["missed"]),
    "hosts_dead": lambda run: len(run.hosts["dead"]),
    "hosts_cut_off": lambda run: len(run.hosts["cut_off"]),
    "residue": lambda run: run.residue,
    "reach": lambda run: (
        1
        if run.cell.kind == "saturated"
        else mean(len(each) / run.cell.nodes for each in run.arrivals.values())
    ),
    "rounds_to_half": _in_rounds(lambda run: run.seconds_to(0.5)),
    "rounds_to_all": _in_rounds(lambda run: run.seconds_to(1)),
    "seconds_to_half": lambda run: run.seconds_to(0.5),
    "seconds_to_p50": lambda run: run.seconds_to(0.5),
    "seconds_to_p95": lambda run: run.seconds_to(0.95),
    "seconds_to_all": lambda run: run.seconds_to(1),
    "traffic": lambda run: len(run.sends) / run.started,
    "core_crossings_per_round": lambda run: run.core_crossings_per_round,
    "core_peak_mbit_per_second": lambda run: run.core_peak_mbit_per_second,
    "traffic_to_last": lambda run: run.traffic_to_last,
    "sent_bytes": lambda run: ratio(run.carried_bytes, run.started * len(run.sent)),
    "sent_bytes_per_second": lambda run: ratio(
        run.carried_bytes, run.running_s(range(run.cell.nodes))
    ),
    "duplicate_share": lambda run: run.duplicate_share if run.sent else None,
    "delivery_ratio": Run.delivery_ratio,
    "delivery_while_up": lambda run: run.delivery_ratio(while_up=True),
    "t_last": _in_rounds(lambda run: mean(_seconds_to_last_reached(run))),
    "seconds_to_last": lambda run: mean(run.to_last),
    "median_to_last": lambda run: median(run.to_last) if run.to_last else None,
    "longest_to_last": lambda run: max(run.to_last, default=None),
    "data_per_message": lambda run: ratio(run.count("send", data=True), len(run.sent)),
    "control_per_message": lambda run: ratio(run.count("send", data=False), len(run.sent)),
    "msgs_per_op": lambda run: ratio(len(run.sends), 2 * len(run.sent)),
    "maelstrom_valid": lambda run: all(len(each) == len(run.correct) for each in run.delays),
    "median_stable_latency": lambda run: run.stable_latency(fmean),
    "max_stable_latency": lambda run: run.stable_latency(math.prod),
    "outdated": lambda run: run.outdated,
    "different_states": lambda run: len(set(run.final_states)) or None,
    "rounds_to_agreement": _in_rounds(lambda run: run.seconds_to_agreement),
    "misled": lambda run: run.misled,
    "noticed": lambda run: mean(s < math.inf for each in run.detections("failed") for s in each),
    "seconds_to_last_notice": lambda run: mean(_last_notices(run)),
    "seconds_to_return": lambda run: mean(map(max, run.detections("joined"))),
    "pause_convictions": lambda run: run.pause_convictions,
    "false_convictions": lambda run: run.false_convictions,
    "false_conviction_rate": lambda run: run.false_conviction_rate,
}
"""The metrics that have a value for each run."""


class Cell:
    """The runs of one point of the grid."""

    def __init__(self, stated: dict[str, Any], graph: Graph, data_types: Sequence[int]) -> None:
        self.stated, self.graph, self.data_types = stated, graph, set(data_types)
        self.protocol: str = stated["protocol"]
        self.nodes: int = stated["nodes"]
        self.run: dict[str, Any] = stated["run"]
        self.kind: str = self.run["kind"]
        self.faults: list[dict[str, Any]] = stated["faults"]
        self.sources = {"one": 1, "all": self.nodes}.get(self.run["sources"]) or int(
            self.run["sources"]
        )
        self.uplinks_mbit = {host.node: host.send.rate_mbit for host in graph.hosts}
        self.all_runs: list[Run] = []
        self.batches: list[Row] = []
        self.loads: dict[str, list[Row]] = {"router": [], "link": []}

    def __str__(self) -> str:
        return f"cell {self.stated['index']} ({self.protocol})"

    @property
    def runs(self) -> list[Run]:
        """The runs that count."""
        return [run for run in self.all_runs if not run.row.voided]

    @property
    def sending(self) -> list[Run]:
        """The runs with a multicast, or all runs if there are none."""
        return [run for run in self.runs if run.sent] or self.runs

    @property
    def has_totals(self) -> bool:
        return all(run.is_quiet for run in self.runs)

    @property
    def settings(self) -> list[tuple[str, Any]]:
        """The names and values of all settings. A name may occur twice."""
        tables = (self.stated, self.stated["options"], self.stated["parameters"], self.run)
        return [pair for table in (*tables, *self.faults) for pair in table.items()]

    def values(self, metric: str, label: str = "") -> list[float]:
        """The values of a metric that are not missing: for each run, or each round of a lone one.
        `label` chooses among routers or links that are equally busy."""
        found: Iterable[float | None]
        if metric in OF_RUN:
            found = map(
                OF_RUN[metric],
                self.sending if metric.startswith(("hosts", "traffic")) else self.runs,
            )
        elif metric == "core_packets_per_round":
            places = enumerate(self.batches)
            rows = (row for place, row in places if self.is_measured(place % self.periods))
            found = (row.core_packets / max(row.rounds, 1) for row in _at_core(rows))
        elif metric == "core_mbit_per_second":
            is_stream, round_s = self.kind == "stream", self.runs[0].row.round_s
            rows = (row for row in _at_core(self.batches) if is_stream or self.is_measured(0))
            found = (
                ratio(8e-6 * row.core_bytes, round_s * max(row.rounds, not is_stream))
                for row in rows
            )
        elif metric in ("core_packets_per_multicast", "added_core_packets"):  # none is idle
            found = (ratio(row.core_packets, self._sent_in(row)) for row in _at_core(self.batches))
        elif metric.startswith("between_groups"):
            found = () if self.graph.cores else self._between_groups(metric)
        elif metric == "busiest_router_packets_per_multicast":
            label, rows = label or self.busiest("router")[0], self.loads["router"]
            found = (
                ratio(
                    sum(
                        row.packets for row in rows if (row.label, row.batch) == (label, each.batch)
                    ),
                    self._sent_in(each),
                )
                for each in self.batches
            )
        else:
            kind = metric.removeprefix("busiest_").removesuffix("_packets_per_round")
            found = self._rates(kind, label or self.busiest(kind)[0]) if self.loads[kind] else ()
        values = [float(value) for value in found if value is not None]
        if self.kind == "saturated" and metric not in OF_RUN and len(values) > len(self.runs) > 1:
            each = len(values) // len(self.runs)
            return [fmean(values[first : first + each]) for first in range(0, len(values), each)]
        return values

    def _between_groups(self, metric: str) -> Iterator[float | None]:
        """For each measurement, what the links carried of their routers' own packets."""
        to_all = any(send.peer == -2 for run in self.runs for send in run.sends)
        column = "own_" * (not to_all) + ("packets" if "packets" in metric else "bytes")
        sums, rounds = defaultdict[tuple[int, int], float](float), {}
        for row in self.loads["link"]:
            share = self.carried(row) / max(row.packets, 1)
            sums[row.batch, row.part] += share * getattr(row, column)
            rounds[row.batch, row.part] = max(row.rounds, self.kind == "dissemination")
        if metric.endswith("multicast"):
            yield from (ratio(sums[each.batch, 0], self._sent_in(each)) for each in self.batches)
            return
        factor = 8e-6 / self.runs[0].row.round_s if "mbit" in metric else 1
        for batch, part in sums:
            before = max((p for b, p in sums if b == batch and p < part), default=-1)
            measured = fmean(map(self.is_measured, range(before + 1, part + 1)))
            yield ratio(factor * sums[batch, part], rounds[batch, part] * measured)

    def _sent_in(self, batch: Row) -> int:
        numbers = range(batch.first_run, batch.first_run + batch.runs)
        return sum(len(run.sent) for run in self.runs if run.row.run in numbers)

    @cached_property
    def _silent_rounds(self) -> int:
        """The rounds after the last send, unless an earlier pause was at least half as long."""
        times = (each.time_ns / 1e9 / run.row.round_s for run in self.runs for each in run.sends)
        busy = sorted({math.ceil(time - 0.1) for time in times})
        if not busy:
            return 0
        silent = self.run["warmup_rounds"] + self.periods - busy[-1]
        pauses = (later - earlier - 1 for earlier, later in pairwise([0, *busy]))
        return silent if all(silent > 2 * pause for pause in pauses) else 0

    @property
    def periods(self) -> int:
        """The rows of `batches` that each run has."""
        return len(self.batches) // len(self.all_runs)

    def is_measured(self, place: int) -> bool:
        """The rounds of a saturated run after all hosts have fallen silent are not. Each row of
        its batch is a round."""
        if self.kind != "saturated":
            return fmean(run.window_s / run.row.round_s for run in self.runs) >= 1
        return place < self.periods - self._silent_rounds

    def carried(self, row: Row) -> float:
        """The packets of a row of `routers` or `links`. A link carries no more than its rate."""
        mbit = (
            hasattr(row, "link")
            and self.graph.link(row.source, row.target).leaving(row.source).rate_mbit
        )
        if not mbit or not row.packets:
            return float(row.packets)
        most_bytes = mbit / 8e-6 * row.rounds * self.runs[0].row.round_s
        return float(row.packets * min(1, most_bytes / (row.bytes + ETHERNET_BYTES * row.packets)))

    def busiest(self, kind: str) -> list[str]:
        """The labels of the routers or links with the highest mean load. Runs that are shorter
        than a round have no rate, so then the packets count."""
        totals = defaultdict[str, float](float)
        for row in self.loads[kind]:
            if self.kind == "saturated" and self.is_measured(0):
                if row.label not in totals:
                    totals[row.label] = sum(filter(None, self._rates(kind, row.label)))
            elif not self.is_measured(0):
                totals[row.label] += self.carried(row)
            else:
                totals[row.label] += self.carried(row) / max(row.rounds, 1)
        return [name for name, total in totals.items() if total >= max(totals.values()) - 1e-6]

    def _rates(self, kind: str, label: str) -> Iterator[float | None]:
        """Packets a round for each measurement. A dissemination counts as one round at least."""
        parts = defaultdict(list)
        for row in self.loads[kind]:
            if row.label == label:
                parts[row.batch, row.part].append(row)
        ends = sorted({part for _, part in parts})
        before = dict(zip(ends, [-1, *ends], strict=False))
        for (_, part), rows in parts.items():
            measured = fmean(map(self.is_measured, range(before[part] + 1, part + 1)))
            rounds = max(rows[0].rounds, self.kind == "dissemination")
            yield ratio(sum(map(self.carried, rows)), rounds * measured)

    @property
    def path_loss(self) -> tuple[float, float]:
        """The least and the most loss between two hosts."""
        losses = [self.graph.path_loss(a, b) for a, b in permutations(range(self.nodes), 2)]
        return min(losses), max(losses)


def _at_core(batches: Iterable[Row]) -> Iterator[Row]:
    """A network without a core has no counts there."""
    return (row for row in batches if row.core_packets is not None and not row.voided)


def _rows(run_dir: Path, table: str, by: str) -> dict[int, list[Row]]:
    found = defaultdict(list)
    for row in pq.ParquetFile(run_dir / f"{table}.parquet").read(use_threads=False).to_pylist():
        found[row[by]].append(Row(**row))
    return found


def read(run_dir: Path, graphs: Sequence[Graph]) -> list[Cell]:
    """The cells of a run directory. `graphs` has the network of each, for its rates and losses."""
    manifest = json.loads((run_dir / "manifest.json").read_text())
    stated = zip(manifest["experiment"]["cells"], graphs, strict=True)
    cells = [Cell(each, graph, manifest["data_types"]) for each, graph in stated]
    runs, batches = (_rows(run_dir, table, "cell") for table in ("runs", "batches"))
    events, deliveries = (_rows(run_dir, table, "run") for table in ("events", "deliveries"))
    loads = {kind: _rows(run_dir, f"{kind}s", "batch") for kind in ("router", "link")}
    timelines = {run: each for each in manifest.get("timelines", ()) for run in each["runs"]}
    for cell in cells:
        cell.batches = batches[cell.stated["index"]]
        for row in runs[cell.stated["index"]]:
            timeline = timelines.get(row.run, {})
            cell.all_runs.append(Run(row, cell, events[row.run], deliveries[row.run], timeline))
        for kind, rows in loads.items():
            numbers = dict.fromkeys(batch.batch for batch in cell.batches)
            cell.loads[kind] = [row for number in numbers for row in rows[number]]
    return cells
