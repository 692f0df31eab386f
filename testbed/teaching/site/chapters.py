"""The chapters of the lecture: each has a question, controls, and the protocols that answer it.

The texts have no measured number. All numbers of the page come from runs. `markup` says how a text
marks code and formulas.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from statistics import fmean
from typing import Any

from testbed.analysis.theory import logistic
from testbed.errors import UsageError, suggest_names
from testbed.teaching.site.multicast import HORIZON, Multicast

LINKS_MS = (5.0, 20.0)
"""Delays for protocols without rounds, whose multicasts would otherwise arrive at once."""

Results = Sequence[Mapping[str, float]]
"""A chapter's table: the numbers of each line by the column's name, infinite for "never"."""


@dataclass(frozen=True)
class Column:
    """A column of a chapter's table: a number for each line, from its runs. None means "never"."""

    head: str
    of: Callable[[Sequence[Multicast]], float | None]
    unit: str = ""


@dataclass(frozen=True)
class Arm:
    """A line of the table: one protocol and what is special about it."""

    label: str
    protocol: str
    options: Mapping[str, Any] = field(default_factory=dict)
    nodes: int = 0
    """The number of hosts; 0 takes that of the control."""
    calm: bool = False
    """Whether neither packets nor hosts are lost, whatever the controls say."""
    delays_ms: tuple[float, float] = (0.0, 0.0)
    formula: bool = False
    """Whether the lecture's formula for push is drawn beside the epidemic."""


@dataclass(frozen=True)
class Control:
    """A slider, or a box to tick if `choices` is (0, 1)."""

    name: str
    label: str
    choices: Sequence[int]
    value: int


@dataclass(frozen=True)
class Guess:
    """What the reader guesses: a column of the line `arm`."""

    question: str
    column: str
    arm: int = 0


@dataclass(frozen=True)
class Chapter:
    name: str
    title: str
    text: Sequence[str]
    arms: Sequence[Arm]
    controls: Sequence[Control]
    columns: Sequence[str]
    guess: Guess | None = None
    found: Sequence[str | Callable[[Results], str]] = ()
    """What the runs show: texts that hold for any result, and functions that choose a text."""
    steps: Sequence[tuple[str, str]] = ()
    """The derivation: a question and its answer for each step."""
    drawn: Sequence[int] = (0,)
    """The lines whose epidemics are drawn."""

    @property
    def defaults(self) -> dict[str, float]:
        return {control.name: control.value for control in self.controls}

    def sentences(self, table: Sequence[Sequence[float | None]]) -> list[str]:
        """Returns the chapter's conclusions (`found`) for a table of results."""
        results = [
            {
                name: math.inf if value is None else value
                for name, value in zip(self.columns, row, strict=True)
            }
            for row in table
        ]
        return [each if isinstance(each, str) else each(results) for each in self.found]


def _make_mean_over_runs(value: Callable[[Multicast], float | None]) -> Callable[..., float | None]:
    """Returns a function that averages `value` over runs, and gives None if one run has no
    number."""

    def average(runs: Sequence[Multicast]) -> float | None:
        numbers = [value(run) for run in runs]
        known = [number for number in numbers if number is not None]
        return fmean(known) if len(known) == len(numbers) else None

    return average


def _predict_rounds_to_all(runs: Sequence[Multicast]) -> float:
    run = runs[0]
    return logistic.time_to(run.correct, run.correct - 1, run.asked.options["fan_out"], run.lost)


COLUMNS = {
    "half": Column(
        "rounds to half", _make_mean_over_runs(lambda run: run.rounds_to(0.5)), "rounds"
    ),
    "all": Column("rounds to all", _make_mean_over_runs(lambda run: run.rounds_to(1.0)), "rounds"),
    "formula": Column("all, by the formula", _predict_rounds_to_all, "rounds"),
    "missed": Column("left out", _make_mean_over_runs(lambda run: 100 * run.missed), "%"),
    "sends": Column(
        "packets a host sends until all have it",
        _make_mean_over_runs(lambda run: run.sends / run.asked.nodes),
    ),
    "source": Column(
        "packets of the source until all have it",
        _make_mean_over_runs(lambda run: run.source_sends),
    ),
    "core": Column(
        "packets at the core until all have it",
        _make_mean_over_runs(lambda run: len(run.epidemic.core)),
    ),
}

ALIKE = 0.15
"""Means of a few runs that differ by less than this share are called about equal."""


UNFINISHED = "Some run left a host out, so there is no time to compare. Try more packets a round."


def _has_unfinished_run(results: Results) -> bool:
    return any(math.isinf(result["all"]) for result in results)


def _compare_times(one: float, other: float) -> str:
    """Returns a phrase that compares one time with another, such as "longer than"."""
    if math.isclose(one, other, rel_tol=ALIKE):
        return "about as long as"
    return "longer than" if one > other else "less time than"


def _describe_tree_result(results: Results) -> str:
    if results[0]["missed"]:
        return (
            "But everybody below a dead host gets nothing: the tree leaves out "
            f"{results[0]['missed']:.3g}% of the living hosts."
        )
    return "While all hosts live, it reaches everybody. Now let the source's first child die."


def _describe_gossip_beside_tree(results: Results) -> str:
    left = "some hosts" if results[1]["missed"] else "nobody"
    return f"The second line is gossip, which the next chapter explains. It leaves {left} out."


def _describe_pull_result(results: Results) -> str:
    if _has_unfinished_run(results):
        return UNFINISHED
    push, pull = results
    first = _compare_times(pull["half"], push["half"])
    second = _compare_times(pull["all"] - pull["half"], push["all"] - push["half"])
    return (
        f"In these runs, pull takes {first} push for the first half of the hosts, and {second} "
        "push for the second half. But hosts also ask when there is no news, which costs packets."
    )


def _describe_analysis_result(results: Results) -> str:
    if _has_unfinished_run(results):
        return UNFINISHED
    most, *_, fewest = results
    return (
        "Each line has four times as many hosts as the one below it. Sixteen times the hosts take "
        f"only {most['all'] / fewest['all']:.2g} times the rounds. That is what a logarithm looks "
        "like."
    )


def _describe_faults_result(results: Results) -> str:
    faulty, calm = results
    if faulty["missed"]:
        return (
            f"With these faults, {faulty['missed']:.3g}% of the living hosts never get the "
            "message. Too few packets reach a living host: try more packets a round."
        )
    if _has_unfinished_run(results):
        return UNFINISHED
    return (
        f"With these faults, gossip takes {faulty['all'] / calm['all']:.2g} times as many rounds "
        "as without. It still reaches every living host, and no host has to notice that anything "
        "is wrong."
    )


def _describe_topology_result(results: Results) -> str:
    if _has_unfinished_run(results):
        return UNFINISHED
    push, aware = results
    return f"Here, topology-aware gossip takes {_compare_times(aware['all'], push['all'])} push."


def _describe_mail_result(results: Results) -> str:
    mail, both = (result["missed"] for result in results)
    if not mail:
        return "No mail was lost here, so mail alone reaches all servers. Now lose some packets."
    rest = f"{both:.3g}% still lack it after {HORIZON} rounds" if both else "all get it in the end"
    return (
        f"With mail alone, {mail:.3g}% of the servers miss the update. With anti-entropy, {rest}."
    )


INFECTED = "y == (n + 1) / (1 + n * e ** (-β * (n + 1) * t))"
"""The lecture's formula: after t rounds, y of n + 1 hosts have the message."""

FIRST = Arm("push", "push", {"fan_out": 2})
"""The recorded epidemic that plays while Python loads."""

SIZES = (8, 16, 32, 64, 128, 256, 512)
HOSTS = Control("nodes", "Hosts", SIZES, 64)
FAN_OUT = Control("fan_out", "Packets a round (b)", (1, 2, 3, 4, 5, 6, 7, 8), 2)
LOSS = Control("loss", "Lost packets, %", tuple(range(0, 100, 10)), 0)
DEAD = Control("dead", "Dead hosts, %", tuple(range(0, 100, 10)), 0)

CHAPTERS = (
    Chapter(
        name="centralized",
        title="Centralized: the source tells everybody",
        text=("One host has a message for all others. It sends a copy to each of them.",),
        arms=(Arm("centralized", "centralized", {"rate_mbit": 0.5}, delays_ms=LINKS_MS),),
        controls=(HOSTS, LOSS),
        columns=("source", "all", "missed"),
        guess=Guess("How many packets does the source send?", "source"),
        found=(
            "The source sends a copy to every other host, one after the other. So its work, and "
            "the time until the last host has the message, grow like N.",
            "Lose some packets, and the source sends even more: each copy is repeated until its "
            "receiver confirms it.",
        ),
        steps=(
            (
                "How much does one host send?",
                "$N - 1$ copies. All other hosts send no copy at all.",
            ),
            (
                "What if the source dies halfway?",
                "The hosts at the end of its list get nothing, and nobody else can help them.",
            ),
        ),
    ),
    Chapter(
        name="tree",
        title="Tree: everybody helps",
        text=(
            "Now each host passes the message on to two others, its children in a tree.",
            "The source's first child can be dead. The other hosts do not know that.",
        ),
        arms=(
            Arm("tree", "tree", {"repair": "none", "k": 2}, delays_ms=LINKS_MS),
            Arm("push gossip", "push", {"fan_out": 2}, delays_ms=LINKS_MS),
        ),
        controls=(HOSTS, Control("child_dies", "The source's first child is dead", (0, 1), 1)),
        columns=("missed", "all", "sends"),
        guess=Guess("What share of the living hosts does the tree leave out, in %?", "missed"),
        found=(
            "A tree is fast and cheap: no host sends more than two copies.",
            _describe_tree_result,
            _describe_gossip_beside_tree,
        ),
        steps=(
            (
                "How deep is the tree?",
                "With two children each, a level has twice as many hosts as the one above it. So N "
                "hosts need about $log2(N)$ levels.",
            ),
            (
                "Can a tree be repaired?",
                "Yes, with acknowledgements (ACKs) or requests for what is missing (NAKs). SRM and "
                "RMTP do that, and their reports cost packets in proportion to N.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="push",
        title="Push: tell two others, again and again",
        text=(
            "Forget the tree. In every round, each host that has the message sends it to a few "
            "hosts drawn at random.",
        ),
        arms=(Arm("push", "push", formula=True),),
        controls=(HOSTS, FAN_OUT),
        columns=("half", "all", "formula", "sends"),
        guess=Guess("After how many rounds does the last host have it?", "all"),
        found=(
            "At first few hosts have the message. Then it is everywhere at once, and the last "
            "hosts wait until somebody happens to draw them.",
            "Take eight times as many hosts: the number of rounds hardly grows.",
        ),
        steps=(
            (
                "How fast does it grow at first?",
                "Nearly every packet reaches a host without the message. So each round multiplies "
                "the hosts that have it, by about $1 + b$.",
            ),
            (
                "How long does that take?",
                "After t rounds about $(1 + b) ** t$ hosts have the message. That is N after "
                "$log(N) / log(1 + b)$ rounds, and the last hosts take a little longer.",
            ),
            (
                "Why does it slow down at the end?",
                "Most packets now reach hosts that have the message already.",
            ),
        ),
    ),
    Chapter(
        name="pull",
        title="Pull: ask around",
        text=("With pull, each host asks random others in every round whether there is news.",),
        arms=(Arm("push", "push"), Arm("pull", "pull")),
        controls=(HOSTS, FAN_OUT),
        columns=("half", "all", "sends"),
        guess=Guess("After how many rounds does pull reach the last host?", "all", arm=1),
        found=(_describe_pull_result,),
        steps=(
            (
                "The share p of the hosts lacks the message. When does a host stay without it?",
                "If all its k questions reach hosts that lack the message too. The chance is "
                "$p ** k$, so the new share is $p * p ** k == p ** (k + 1)$.",
            ),
            (
                "Why is that so fast?",
                "With one question the share is squared in each round: 1/10, 1/100, 1/10,000. So "
                "the second half takes only about $log(log(N))$ rounds.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="analysis",
        title="Analysis: why log N is low",
        text=(
            "The mathematics of epidemics predicts how many hosts have the message at any time. It "
            "is the dashed line beside the measured one.",
        ),
        arms=tuple(
            Arm(f"{nodes} hosts", "push", nodes=nodes, formula=True) for nodes in (256, 64, 16)
        ),
        controls=(FAN_OUT,),
        columns=("all", "formula"),
        guess=Guess("After how many rounds do all of 256 hosts have it?", "all"),
        found=(_describe_analysis_result,),
        steps=(
            (
                "x hosts lack the message, y have it, and $x + y == n + 1$. How often do two "
                "of them meet?",
                "Any two hosts meet at the rate β. There are $x * y$ pairs of one with and one "
                "without the message, so $dx / dt == -β * x * y$.",
            ),
            (
                "What is β for push?",
                "A host sends b packets a round, each to one of n others. So $β == b / n$.",
            ),
            (
                "What is the solution?",
                f"${INFECTED}$ is the dashed line. It begins with one host.",
            ),
            (
                "When is nearly everybody reached?",
                "After $t == c * log(n)$ rounds, about $1 / n ** (c * b - 2)$ hosts are left. With "
                "$c * b$ above 2 that is less than one host. So the time grows like $log(n)$.",
            ),
            (
                "Why do the runs often take a little longer?",
                "The formula counts parts of hosts, and knows no bad luck: in a run, a first "
                "packet that comes late delays all others.",
            ),
        ),
    ),
    Chapter(
        name="faults",
        title="Fault tolerance: lose half of everything",
        text=("Now packets get lost, or hosts are dead and the others go on sending to them.",),
        arms=(Arm("with these faults", "push", formula=True), Arm("without", "push", calm=True)),
        controls=(HOSTS, FAN_OUT, replace(LOSS, value=50), DEAD),
        columns=("half", "all", "formula", "missed"),
        guess=Guess("After how many rounds does the last living host have it?", "all"),
        found=(_describe_faults_result,),
        steps=(
            (
                "What does a loss of 50% change in the formula?",
                "Half of the packets count. So b becomes $b / 2$, and the rounds double.",
            ),
            (
                "And if half of the hosts are dead?",
                "Half of the packets go to dead hosts, so b becomes $b / 2$ again. There are also "
                "only half as many hosts to reach, which saves a little.",
            ),
            (
                "Can the message die out?",
                "Yes, if all hosts that have it die early. Once a few have it, that is improbable.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="topology",
        title="Topology: spare the core router",
        text=(
            "The hosts are in two subnets, and a core router is between them. Push draws its "
            "targets anywhere. The other protocol leaves its subnet of n hosts with a chance of "
            "1/n only.",
        ),
        arms=(Arm("push", "push"), Arm("topology-aware", "topology_aware")),
        controls=(HOSTS, FAN_OUT),
        columns=("core", "all", "sends"),
        guess=Guess("How many packets of the topology-aware one reach the core?", "core", arm=1),
        found=(
            "Half of push's packets cross the core router, so its load grows like N. "
            "Topology-aware gossip sends it at most about 2b packets in a round, whatever the "
            "size. The table adds up all rounds, and a larger group needs a few more of them.",
            _describe_topology_result,
        ),
        steps=(
            (
                "How many packets leave a subnet in a round?",
                "Each of its n hosts sends b packets, each of which leaves with a chance of 1/n. "
                "That is $n * b * (1 / n) == b$, however many hosts there are.",
            ),
            (
                "Why is it still fast?",
                "The message needs log N rounds within a subnet. A packet to the other subnet "
                "leaves in nearly every round.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="implementations",
        title="Implementations: a database that forgets nothing",
        text=(
            "Clearinghouse was a directory of names, replicated on hundreds of servers. An update "
            "went to all of them by mail, and mail got lost. So servers also compared their "
            "databases with random others (anti-entropy).",
        ),
        arms=(
            Arm(
                "mail alone",
                "clearinghouse",
                {"spread": "mail", "anti_entropy": "none"},
                delays_ms=LINKS_MS,
            ),
            Arm(
                "mail and anti-entropy",
                "clearinghouse",
                {"spread": "mail", "anti_entropy": "push_pull", "anti_entropy_rounds": 5},
                delays_ms=LINKS_MS,
            ),
        ),
        controls=(HOSTS, replace(LOSS, value=10)),
        columns=("missed", "all", "sends"),
        guess=Guess("What share of the servers misses the update with mail alone, in %?", "missed"),
        found=(_describe_mail_result,),
        steps=(
            (
                "Who else gossips?",
                "Bayou and refDBMS (databases), Bimodal Multicast, sensor networks, Cassandra (to "
                "know which servers are alive), and the news servers of Usenet.",
            ),
        ),
        drawn=(0, 1),
    ),
)

OWN = Chapter(
    name="own",
    title="Your own protocol",
    text=(
        "Now write one. A protocol is a class. The source calls `multicast`, and each host that "
        "hears a message calls `on_message`. Both return what the host must do: `Deliver` hands "
        "the message to the application, and `Send` sends it to another host.",
    ),
    arms=(),
    controls=(HOSTS, FAN_OUT, LOSS, DEAD),
    columns=("half", "all", "missed", "sends"),
)
"""The editor. Its lines are the reader's protocol and a shipped one."""


def load(name: str) -> Chapter:
    """Returns the chapter of that name. Raises `UsageError` for an unknown one."""
    known = {chapter.name: chapter for chapter in (*CHAPTERS, OWN)}
    if name not in known:
        raise UsageError(f"unknown chapter {name!r}; {suggest_names(name, known)}")
    return known[name]
