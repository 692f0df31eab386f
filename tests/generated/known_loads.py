"""Draws users' protocols whose load is known by arithmetic, and compares it with the testbed's.

Equal cells share any bias, so they cannot show one. Here no expected value comes from the testbed.
The experiment files leave out every key that a case does not need, so the defaults are tested too.
The cases have no loss, and every exchange ends within a round.
"""

from __future__ import annotations

import math
import warnings
from contextlib import chdir
from dataclasses import dataclass
from pathlib import Path
from random import Random

import testbed

KINDS = ("saturated", "stream", "detector")
ENGINES = ("simulator", "skip", "real")
"""The last two run on hosts, with that `clock`."""

HEADER_BYTES = 20 + 8 + 40
"""IP, UDP and the agents' envelope."""
PAYLOAD_BYTES, ROUND_S, ROUNDS = 64, 0.5, 100
"""The defaults, as in the reference of the experiment file."""
REAL_ROUND_S = 0.2
MULTICASTS, DURATION_ROUNDS = 3, 60
BROKEN_BY = 1.1

_FILES = {
    "prism.csv": "source,target\na,b\nb,c\nc,a\nd,e\ne,f\nf,d\na,d\nb,e\nc,f\n",
    "sites.csv": "rtt_ms,east,west,south\neast,2,20,30\nwest,20,2,24\nsouth,30,24,2\n",
}
_NETWORKS = {
    "two_subnets": (6, 2, "core"),
    "star": (8, 4, "core"),
    "ring": (12, 6, "core"),
    "./prism.csv": (12, 6, "between_groups"),
    "./sites.csv": (6, 3, "between_groups"),
}
"""The hosts and subnets of each network, and the place at which its load is counted. In the ring
and the prism, some packets pass a third router."""

_EXCHANGES = """
from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send, SetTimer

class Rumor(Message):
    __slots__ = ()

class Reply(Message):
    __slots__ = ()
    DATA = False

class Probe(Message):
    __slots__ = ()
    DATA = False

class Mine(Protocol):
    MESSAGES = (Rumor, Reply, Probe)

    @dataclass(frozen=True)
    class Options:
        pass

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.rumors = {{}}
        self.others = [node for node in view.everyone if node != view.me]
        self.drawn_once = rng.sample(self.others, {fan_out})
        self.next = [(view.me + 1 + step) % len(view.everyone) for step in range({fan_out})]

    @classmethod
    def warm_up_s(cls, options, nodes):
        return {warm_up_s}

    def hold(self, id, payload, now):
        self.rumors[id] = Rumor(*id, body=payload)
        return [Deliver(id)]

    def on_message(self, message, sender, now):
        actions = []
        if type(message) is Rumor and message.id not in self.rumors:
            actions += self.hold(message.id, message.body, now)
        if message.hop + 1 < {steps}:
            actions.append(Send(sender, Reply(*message.id, hop=message.hop + 1)))
        return actions

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now), *{first_sends}]

    def contact(self, peers):
        return [Send(peer, message) for peer in peers for message in {messages}]

    def on_round(self, k, now):
        return self.contact({peers}){timed_sends}
"""
_TIMER = """
    def on_start(self, now):
        return [SetTimer("all", now + ({period} - 0.5) * self.view.round_s)]

    def on_timer(self, name, now):
        return [SetTimer(name, now + {period} * self.view.round_s), *self.contact(self.others)]
"""
_PEERS = {
    "uniform": "self.rng.sample(self.others, {fan_out})",
    "drawn once": "self.drawn_once",
    "next": "self.next",
}


@dataclass(frozen=True)
class Case:
    """In each round, a host contacts `fan_out` peers, and in every `period`-th round also all other
    hosts. A contact is an exchange of `steps` packets. In a saturated run the first is the rumor.
    Otherwise it is a probe, and the source of a stream also sends each multicast to all hosts."""

    seed: int
    kind: str
    engine: str
    topology: str
    peers: str
    fan_out: int
    steps: int
    period: int
    """0 for no timer."""
    counts_rounds: bool
    """Whether the timer is a count of rounds, and no `SetTimer`."""
    warm_up_rounds: int
    """What a stream's or detector's `warm_up_s` asks for. Its packets do not count."""
    keys: dict[str, int | str]
    """The keys of `[run]` that choose the effort."""

    @property
    def nodes(self) -> int:
        return _NETWORKS[self.topology][0]

    @property
    def round_s(self) -> float:
        return REAL_ROUND_S if self.engine == "real" else ROUND_S

    @property
    def is_random(self) -> bool:
        """Whether the load differs between runs. Otherwise the testbed's figure must be exact."""
        return self.fan_out > 0 and self.peers != "next"

    @property
    def min_rounds(self) -> int:
        """The least length of a saturated run that the reference promises."""
        return min(ROUNDS, int(self.keys.get("rounds", ROUNDS)))

    def values(self, rounds: int) -> dict[str, float]:
        """Returns the value of each metric by hand. Saturated runs measure so many `rounds`."""
        _, subnets, place = _NETWORKS[self.topology]
        if self.kind == "saturated":  # after one round of warm-up
            _, crossing = self._contacts(1, rounds)
            size = self.steps * HEADER_BYTES + PAYLOAD_BYTES
            return {
                f"{place}_packets_per_round": crossing * self.steps / rounds,
                f"{place}_mbit_per_second": 8e-6 * crossing * size / (rounds * self.round_s),
            }
        contacts, crossing = self._contacts(self.warm_up_rounds, DURATION_ROUNDS)
        multicasts = MULTICASTS if self.kind == "stream" else 0
        copies = multicasts * (self.nodes - 1)
        far_copies = multicasts * (self.nodes - self.nodes // subnets)
        sent_bytes = (contacts + copies) * self.steps * HEADER_BYTES + copies * PAYLOAD_BYTES
        far_packets = (crossing + far_copies) * self.steps
        far_bytes = far_packets * HEADER_BYTES + far_copies * PAYLOAD_BYTES
        duration_s = DURATION_ROUNDS * self.round_s
        values = {
            f"{place}_mbit_per_second": 8e-6 * far_bytes / duration_s,
            "sent_bytes_per_second": sent_bytes / self.nodes / duration_s,
        }
        if multicasts:
            values[f"{place}_packets_per_multicast"] = far_packets / multicasts
            values["control_per_message"] = ((contacts + copies) * self.steps - copies) / multicasts
        return values

    def _contacts(self, after: int, rounds: int) -> tuple[float, float]:
        """Returns the contacts of all hosts in the `rounds` that follow round `after`, and how
        many of them are between subnets."""
        _, subnets, _ = _NETWORKS[self.topology]
        size = self.nodes // subnets
        pairs, far_pairs = self.nodes * (self.nodes - 1), self.nodes * (self.nodes - size)
        far = self.fan_out * far_pairs / (self.nodes - 1)
        if self.peers == "next":  # the last `step` hosts of a subnet leave it
            far = subnets * sum(min(step, size) for step in range(1, self.fan_out + 1))
        timers = (after + rounds) // self.period - after // self.period if self.period else 0
        return (
            rounds * self.nodes * self.fan_out + timers * pairs,
            rounds * far + timers * far_pairs,
        )

    def write(self, folder: Path) -> None:
        """Writes `known.toml` and its files. The true values break each of its bounds."""
        run: dict[str, object] = {"kind": "saturated" if self.kind == "saturated" else "stream"}
        if self.kind != "saturated":
            run["messages"] = MULTICASTS if self.kind == "stream" else 0
            run["duration_s"] = DURATION_ROUNDS * self.round_s
        if self.engine == "skip":
            run["clock"] = "skip"
        if self.engine == "real":
            run["round_s"] = self.round_s
        lines = [
            f'[grid]\nprotocol = "./mine.py"\ntopology = "{self.topology}"\nnodes = {self.nodes}',
            "[run]",
            *(f"{key} = {value!r}" for key, value in (run | self.keys).items()),
            "[expect]",
            *self._bounds(),
        ]
        (folder / "known.toml").write_text("\n".join(lines) + "\n")
        (folder / "mine.py").write_text(self._code())
        for name, text in _FILES.items():
            (folder / name).write_text(text)

    def _bounds(self) -> list[str]:
        """An upper bound on one metric and a lower one on another, for any length of a run. The
        testbed may lengthen a run to whole timer periods, which have the mean of one period."""
        lengths = self.min_rounds, int(self.keys.get("rounds", ROUNDS)), self.period or ROUNDS
        values = [*map(self.values, lengths)]
        upper, lower = Random(self.seed).sample([*values[0]], 2)
        return [
            f"{upper} = {{ most = {min(each[upper] for each in values) / BROKEN_BY} }}",
            f"{lower} = {{ least = {max(each[lower] for each in values) * BROKEN_BY} }}",
        ]

    def _code(self) -> str:
        counted = f" + self.contact(self.others if k % {self.period} == 0 else [])"
        to_all = "[Send(peer, self.rumors[id]) for peer in self.others]"
        code = _EXCHANGES.format(
            fan_out=self.fan_out,
            steps=self.steps,
            warm_up_s=self.warm_up_rounds * self.round_s,
            peers=_PEERS[self.peers].format(fan_out=self.fan_out),
            first_sends=to_all if self.kind == "stream" else "[]",
            messages="self.rumors.values()" if self.kind == "saturated" else "[Probe(0, 0)]",
            timed_sends=counted if self.period and self.counts_rounds else "",
        )
        has_timer = self.period and not self.counts_rounds
        return code + (_TIMER.format(period=self.period) if has_timer else "")


def draw(seed: int, kind: str = "saturated", engine: str = "simulator") -> Case:
    rng = Random(f"{seed} {kind} {engine}")
    # The counts of a run that ends under way would depend on the delays of sites.csv.
    topology = rng.choice([*_NETWORKS][: None if kind == "saturated" else -1])
    # No timer is due in the warm-up, or in the last round of a saturated run.
    period = rng.choice([0, 0, 7, 20, 20, 30, 50])
    keys: dict[str, int | str | None] = {
        "repeats": rng.choice([None, None, None, 1, 3, 10]),
        "concurrent": rng.choice([None, None, 4, "auto"]),
        "rounds": rng.choice([None, None, 60, 200]) if kind == "saturated" else None,
        "clock": rng.choice([None, None, "skip"]) if engine == "simulator" else None,
    }
    if engine == "real":  # many runs, one after the other, would take minutes
        keys["concurrent"] = rng.choice([10, "auto"]) if kind == "saturated" else 20
    return Case(
        seed,
        kind,
        engine,
        topology,
        peers=rng.choice([*_PEERS]),
        fan_out=rng.choice([0, 1, 2] if period else [1, 2]),
        steps=rng.choice([1, 2, 3]),
        period=period,
        counts_rounds=rng.random() < 0.5,
        warm_up_rounds=0 if kind == "saturated" else rng.choice([0, 0, 10]),
        keys={key: value for key, value in keys.items() if value},
    )


@dataclass(frozen=True)
class Report:
    misses: list[str]
    """A line for each metric whose interval lacks the value by hand."""
    kept: list[str]
    """The broken bounds that the testbed calls kept."""


def check(case: Case, folder: Path) -> Report:
    case.write(folder)
    run = testbed.simulate if case.engine == "simulator" else testbed.run
    with chdir(folder), warnings.catch_warnings(action="ignore"):
        result = run("./known.toml", seed=case.seed, plots=False, progress=False)
    (row,) = result.summary
    if row["voided"] == row["runs"]:
        return Report(["all runs are void; real time needs an idle machine"], [])
    # Longer runs than promised have their own value by hand. Shorter ones are no excuse.
    rounds = max(case.min_rounds, round(result.tables.batches["rounds"].sum() / row["runs"]))
    # In real time, the routers are read a little before or after the ends of a run.
    tolerance = 0.01 if case.engine == "real" else 1e-9
    misses = []
    for metric, value in case.values(rounds).items():
        figure = row.get(metric, {})
        mean = figure.get("mean", math.nan)
        low, high = (mean if figure.get(end) is None else figure[end] for end in ("low", "high"))
        if not (low <= value <= high or math.isclose(mean, value, rel_tol=tolerance)):
            misses.append(f"{metric} is {value:.5g}, not {mean:.5g} ({low:.5g} to {high:.5g})")
    assert len(row["bounds"]) == 2
    not_kept = ("refuted", "inconclusive")
    kept = [bound["bound"] for bound in row["bounds"] if bound["verdict"] not in not_kept]
    return Report(misses, kept)
