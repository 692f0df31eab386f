"""Defines `Fault`, and declares each kind of fault with its fields and steps.

A kind says which fields its `[[faults]]` table has and which steps it is made of. A step is what
the drivers know how to do: `testbed.emulator.hosts.fault_injector` on hosts,
`testbed.simulator.events.fault_injector` in simulation. docs/guides/faults.md describes each
kind, with an example.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, fields
from math import inf, log1p
from random import Random
from typing import Any

from testbed.experiment.faults.weather import Row

Selector = int | float | str | tuple[int, ...]
"""The nodes that a fault hits: a fraction (0.5), a number of nodes (3), a list of their numbers, or
the name of a subnet or router, "all", "source", or "source+2": the second node after the source.
Node 0 follows the last node."""

WHEN = ("at_s", "at_round", "at_infected", "between_rounds", "each_round")
LENGTH = ("for_s", "for_rounds")


def _declare_number_field(low: float, high: float) -> Any:
    """Returns a dataclass field for an optional number from `low` to `high`.

    The lower limits of times are what hosts can keep: 1 ms for a signal or a rule, and 10 ms for a
    slow node's period. The upper limit, 1e9 s or 30 years, is longer than any run.
    """
    return field(default=None, metadata={"domain": (low, high)})


@dataclass(frozen=True, slots=True)
class Fault:
    """One fault. A field is None if its kind lacks it or the file leaves it out."""

    kind: str
    at_s: float | None = _declare_number_field(0.0, 1e9)
    """Seconds since the start of the run; 0 means before the run starts."""
    at_round: float | None = _declare_number_field(0.0, 1e9)
    """The same in rounds of the cell's `round_s`."""
    at_infected: float | None = _declare_number_field(0.0, 1.0)
    """When this fraction of all nodes has the multicast."""
    between_rounds: tuple[float, float] | None = None
    """Each node at its own random time, uniform between these rounds. A fault that does not hit
    single nodes has one random time."""
    each_round: float | None = _declare_number_field(0.0, 0.999)
    """Each node at its own random time: in each round, this share of the nodes that were not hit
    before."""
    for_s: float | None = _declare_number_field(0.001, 1e9)
    for_rounds: float | None = _declare_number_field(0.001, 1e9)
    """How long it lasts; without either field, until the end of the run."""
    nodes: Selector | None = None
    within: str | None = None
    """The subnet, or the router, below which nodes are drawn."""
    source: str | None = None
    """Whether it may hit nodes that multicast; None for the default, see `policy`."""
    router: str | None = None
    sets: tuple[Selector, ...] | None = None
    """The sides of a partition."""
    seconds: float | None = _declare_number_field(-1e6, 1e6)
    """How far a clock jumps, forwards or (negative) backwards."""
    bit: float | None = _declare_number_field(0.0, 1e4)
    """Which bit of a node's data flips, from 0; the protocol defines which data it stands for."""
    share: float | None = _declare_number_field(0.01, 0.99)
    """The share of the time in which a slow node runs, or a flapping link is down."""
    period_s: float | None = _declare_number_field(0.01, 1e9)
    loss_ratio: float | None = _declare_number_field(0.0, 1.0)
    leave_ratio: float | None = _declare_number_field(0.0, 0.999)
    """The probability that a node leaves within a round."""
    away_rounds: float | None = _declare_number_field(0.001, 1e9)
    """How long a node stays away on average; the distribution is exponential."""
    profile: tuple[Row, ...] | None = None
    """The rows of a weather file. The table has its path, from the experiment's folder."""
    link: str | None = None
    """A link between two routers, such as "r1-r2"."""
    reroute_s: float | None = _declare_number_field(0.0, 1e9)
    """How long the link is down until the routes go around it; None for never."""

    @property
    def record(self) -> Kind:
        """The description of this fault's kind, from `KINDS`."""
        return KINDS[self.kind]

    @property
    def policy(self) -> str:
        """Whether the fault may hit nodes that multicast: "excluded", "included" or "any"."""
        return self._default_policy if self.source is None else self.source

    @property
    def is_random(self) -> bool:
        """Whether the seed decides which nodes it hits, or when."""
        if self.nodes == 0:
            return False
        has_drawn_nodes = any(
            isinstance(each, int | float) for each in (self.nodes, *(self.sets or ()))
        )
        return has_drawn_nodes or bool(self.between_rounds or self.each_round or self.away_rounds)

    @property
    def is_timed(self) -> bool:
        """Whether it begins, ends or changes during a run."""
        is_late = any(getattr(self, name) for name in (*WHEN, *LENGTH))
        return is_late or self.record.course is not generate_lasting_steps

    @property
    def follows_source(self) -> bool:
        """Whether the fault's nodes are chosen relative to the source, which differs from run to
        run."""
        return any(after_source(each) is not None for each in (self.nodes, *(self.sets or ())))

    @property
    def _default_policy(self) -> str:
        spares = self.record.spares_source and self.nodes not in ("all", "source")
        return "excluded" if spares else "any"

    @property
    def may_be_absent(self) -> bool:
        """Whether the fault may be absent from a run: its time is random, or its share of nodes is
        0."""
        drawn = self.between_rounds, self.each_round, self.leave_ratio
        return self.nodes == 0 or any(value is not None for value in drawn)

    @property
    def field_texts(self) -> dict[str, str]:
        """The text of each field that is set, by the field's name, in the order of `str(fault)`."""
        amounts = [name for name in DOMAINS if name not in (*WHEN, *LENGTH)]
        names = ("sets", "nodes", "within", "router", "link", *WHEN, *LENGTH, *amounts)
        values = {name: getattr(self, name) for name in names}
        texts = {name: _format_value(value) for name, value in values.items() if value is not None}
        if self.profile is not None:
            texts["profile"] = f"{len(self.profile)} rows"
        if self.policy != self._default_policy:
            texts["source"] = self.policy
        return texts

    def __str__(self) -> str:
        """The fault in a few words, for tables: `kill 0.5 at_round 0`."""
        unlabelled = ("sets", "nodes", "link", "profile")
        texts = self.field_texts.items()
        return " ".join([self.kind, *(t if n in unlabelled else f"{n} {t}" for n, t in texts)])


DOMAINS: dict[str, tuple[float, float]] = {
    each.name: each.metadata["domain"] for each in fields(Fault) if each.metadata
}
"""The fields that hold a number, with the lowest and the highest."""


def after_source(selector: object) -> int | None:
    """Returns the N of a selector "source+N", and 0 for "source"; None for other selectors."""
    if not isinstance(selector, str):
        return None
    match = re.fullmatch(r"source(?:\+([0-9]{1,9}))?", selector)
    return int(match[1] or 0) if match else None


def _format_value(value: object) -> str:
    if isinstance(value, float):
        return f"{value:g}"
    if isinstance(value, tuple):
        return "[" + ",".join(map(_format_value, value)) + "]"
    return str(value)


@dataclass(frozen=True)
class Occurrence:
    """One occurrence of a fault: at some nodes, from one time to another, in seconds since the
    start."""

    fault: Fault
    at_s: float
    end_s: float
    """The horizon of the run if the fault does not end by itself."""
    ends: bool
    nodes: tuple[int, ...]
    round_s: float


Course = Callable[[Occurrence, Random], Iterator[tuple[float, str, tuple[int, ...]]]]
"""Turns a spell into steps: the time of each step, its name, and its nodes."""


def generate_lasting_steps(
    spell: Occurrence, _: Random
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields a fault's first step and, if the fault ends by itself, its last step."""
    first, *last = spell.fault.record.steps
    yield spell.at_s, first, spell.nodes
    if last and spell.ends:
        yield spell.end_s, last[0], spell.nodes


GOODBYE_S = 3.0
"""The time from a node's goodbye to its end, or less if the fault is shorter. serf waits one to two
seconds for the news to spread."""


def generate_leave_steps(
    spell: Occurrence, _: Random
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields the steps of a graceful leave: the goodbye, the kill, and a restart if the fault
    ends."""
    goodbye, end, back = spell.fault.record.steps
    yield spell.at_s, goodbye, spell.nodes
    yield min(spell.at_s + GOODBYE_S, spell.end_s), end, spell.nodes
    if spell.ends:
        yield spell.end_s, back, spell.nodes


SLOW_PERIOD_S = 0.1
"""Default length of a turn of a slow node. A scheduler gives a process of low weight on a busy
machine such turns."""


def generate_slow_steps(
    spell: Occurrence, _: Random
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields the pauses and resumes of a slow node, which runs only for its share of every
    period."""
    share, period_s = spell.fault.share or 0.0, spell.fault.period_s or SLOW_PERIOD_S
    return _generate_periodic_steps(spell, period_s, share * period_s, (1 - share) * period_s)


def generate_flap_steps(
    spell: Occurrence, _: Random
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields the steps of a flapping link, which is down for its share of every period."""
    share, period_s = spell.fault.share or 0.0, spell.fault.period_s or 0.0
    return _generate_periodic_steps(spell, period_s, 0.0, share * period_s)


def _generate_periodic_steps(
    spell: Occurrence, period_s: float, first_s: float, length_s: float
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields an off step `first_s` into every period, and an on step `length_s` later."""
    off, on = spell.fault.record.steps
    turn = 0
    while (start_s := spell.at_s + turn * period_s + first_s) < spell.end_s:
        yield start_s, off, spell.nodes
        yield min(start_s + length_s, spell.end_s), on, spell.nodes
        turn += 1


def generate_churn_steps(
    spell: Occurrence, rng: Random
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields the kills and restarts of each node, at random times of its own."""
    leave, back = spell.fault.record.steps
    leave_ratio, away_rounds = spell.fault.leave_ratio or 0.0, spell.fault.away_rounds or 0.0
    for node in spell.nodes:
        at_s = spell.at_s
        while True:
            # Rounds until something happens that has this probability in each round.
            stays = rng.expovariate(-log1p(-leave_ratio)) if leave_ratio else inf
            at_s += stays * spell.round_s
            if at_s >= spell.end_s:
                break
            yield at_s, leave, (node,)
            at_s += rng.expovariate(1 / away_rounds) * spell.round_s
            yield at_s, back, (node,)


def generate_weather_steps(
    spell: Occurrence, _: Random
) -> Iterator[tuple[float, str, tuple[int, ...]]]:
    """Yields a step for each row of a weather profile, with the row's number in place of nodes."""
    (step,) = spell.fault.record.steps
    for number, row in enumerate(spell.fault.profile or ()):
        if spell.at_s + row.time_s >= spell.end_s:  # the rows are in the order of time
            return
        yield spell.at_s + row.time_s, step, (number,)


@dataclass(frozen=True)
class Kind:
    """All that is true of one kind of fault."""

    steps: tuple[str, ...]
    """The names of its steps, see `timeline.Step.do`."""
    fields: tuple[str, ...]
    """The fields that its table may have, besides `kind`."""
    needs: tuple[str, ...] = ()
    """The fields that its table must have, besides a time and nodes."""
    course: Course = generate_lasting_steps
    """The function that sets the times of its steps."""
    ends_other_faults: bool = False
    """Whether it ends the effects of all other faults, at `nodes` or at all nodes."""
    turns: bool = False
    """Whether its effect comes and goes all the time. Such a fault does not make a node
    incorrect."""
    together: bool = False
    """Whether it hits all its nodes at one common time."""
    spares_source: bool = True
    """Whether it does not hit nodes that multicast, unless the table says otherwise."""
    needs_time: bool = True
    """Whether the table must say when; otherwise it begins with the run."""
    words: str = "a fault hits {hosts}, {during}"
    """Its sentence in the line `faults:` of a result. `testbed.summary.conditions.fault_line`
    fills in the blanks; a numeric field of the fault is one, too."""

    @property
    def of_links(self) -> bool:
        """Whether this kind of fault takes links down or up. A fault's `router` then means the link
        above that router."""
        return "down" in self.steps or "up" in self.steps

    @property
    def acts_on_packets(self) -> bool:
        """Whether this kind acts on packets in the network, and not on nodes."""
        return self.of_links or not {"cut", "lossy", "weather"}.isdisjoint(self.steps)


_AT_ONCE = WHEN[:-1]
_NODES = ("nodes", "within", "source")

KINDS: dict[str, Kind] = {
    "kill": Kind(
        ("kill", "restart"), (*WHEN, *LENGTH, *_NODES), words="{hosts} crash{es} {at}{restart}"
    ),
    "leave": Kind(
        ("leave", "kill", "restart"),
        (*WHEN, *LENGTH, *_NODES),
        course=generate_leave_steps,
        words="{hosts} leave{s} {at}{restart}",
    ),
    "restart": Kind(
        ("restart",),
        (*WHEN, *_NODES),
        ends_other_faults=True,
        words="{hosts} restart{s} {at}, if dead",
    ),
    "pause": Kind(
        ("pause", "resume"), (*WHEN, *LENGTH, *_NODES), words="{hosts} {is} paused, {during}"
    ),
    "resume": Kind(
        ("resume",),
        (*WHEN, *_NODES),
        ends_other_faults=True,
        words="{hosts} resume{s} {at}, if paused",
    ),
    "slow": Kind(
        ("pause", "resume"),
        (*WHEN, *LENGTH, *_NODES, "share", "period_s"),
        needs=("share",),
        course=generate_slow_steps,
        turns=True,
        words="{hosts} run{s} for only {share} of every {period_s} s, {during}",
    ),
    "drop": Kind(
        ("drop", "forward"),
        (*WHEN, *LENGTH, *_NODES),
        words="{hosts} forward{s} no payload, {during}",
    ),
    "clock_step": Kind(
        ("clock",),
        (*WHEN, *_NODES, "seconds"),
        needs=("seconds",),
        spares_source=False,
        words="the clock of {hosts} jumps by {seconds} s {at}",
    ),
    "flip": Kind(
        ("flip",),
        (*WHEN, *_NODES, "bit"),
        needs=("bit",),
        spares_source=False,
        words="bit {bit} flips in the data of {hosts} {at}",
    ),
    "link_down": Kind(
        ("down", "up"),
        (*WHEN, *LENGTH, *_NODES, "router", "link", "reroute_s"),
        words="{links} {is} down, {during}",
    ),
    "link_up": Kind(
        ("up",),
        (*WHEN, *_NODES, "router", "link"),
        ends_other_faults=True,
        words="{links} {is} up again {at}",
    ),
    "flap": Kind(
        ("down", "up"),
        (*WHEN, *LENGTH, *_NODES, "router", "link", "reroute_s", "share", "period_s"),
        needs=("share", "period_s"),
        course=generate_flap_steps,
        turns=True,
        words="{links} {is} down for {share} of every {period_s} s, {during}",
    ),
    "partition": Kind(
        ("cut", "join"),
        (*_AT_ONCE, *LENGTH, "sets", "within", "source"),
        needs=("sets",),
        together=True,
        spares_source=False,
        words="{hosts} {is} cut off from the rest, {during}",
    ),
    "heal": Kind(
        ("join",), _AT_ONCE, ends_other_faults=True, together=True, words="all partitions heal {at}"
    ),
    "loss": Kind(
        ("lossy", "clear"),
        (*_AT_ONCE, *LENGTH, *_NODES, "router", "loss_ratio"),
        needs=("loss_ratio",),
        together=True,
        spares_source=False,
        words="{loss_ratio} of the {packets} are lost, {during}",
    ),
    "churn": Kind(
        ("kill", "restart"),
        (*_AT_ONCE, *LENGTH, *_NODES, "leave_ratio", "away_rounds"),
        needs=("leave_ratio", "away_rounds"),
        course=generate_churn_steps,
        needs_time=False,
        words="{hosts} crash{es} with a probability of {leave_ratio} per round, and restart{s} "
        "after a mean of {away_rounds} rounds, {during}",
    ),
    "weather": Kind(
        ("weather",),
        (*_AT_ONCE, "profile"),
        needs=("profile",),
        course=generate_weather_steps,
        together=True,
        spares_source=False,
        words="a weather profile changes {changes}, {during}",
    ),
}
