"""The chapters of the lecture: each has a question, controls, and the protocols that answer it.

The texts have no measured number. All numbers of the page come from runs. `markup` says how a text
marks code and formulas.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from statistics import fmean
from typing import Any

from agents.options import suggest_names
from testbed.analysis.theory import logistic
from testbed.errors import UsageError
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
    "formula": Column("predicted rounds to all", _predict_rounds_to_all, "rounds"),
    "missed": Column("hosts missed", _make_mean_over_runs(lambda run: 100 * run.missed), "%"),
    "sends": Column(
        "packets per host until all are reached",
        _make_mean_over_runs(lambda run: run.sends / run.asked.nodes),
    ),
    "source": Column(
        "source packets until all are reached",
        _make_mean_over_runs(lambda run: run.source_sends),
    ),
    "core": Column(
        "core packets until all are reached",
        _make_mean_over_runs(lambda run: len(run.epidemic.core)),
    ),
}

ALIKE = 0.15
"""Means of a few runs that differ by less than this share are called about equal."""


UNFINISHED = (
    "At least one run missed a host, so the times cannot be compared. Try a larger fan-out."
)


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
            "However, the hosts below a dead host receive nothing: the tree misses "
            f"{results[0]['missed']:.3g}% of the live hosts."
        )
    return (
        "As long as no host fails, the tree reaches every host. Now try it with the source's "
        "first child dead."
    )


def _describe_gossip_beside_tree(results: Results) -> str:
    left = "some hosts" if results[1]["missed"] else "nobody"
    return f"The second row shows gossip, which the next chapter explains. It misses {left}."


def _describe_pull_result(results: Results) -> str:
    if _has_unfinished_run(results):
        return UNFINISHED
    push, pull = results
    first = _compare_times(pull["half"], push["half"])
    second = _compare_times(pull["all"] - pull["half"], push["all"] - push["half"])
    return (
        f"In these runs, pull takes {first} push for the first half of the hosts, and {second} "
        "push for the second half. However, hosts keep asking even when there is nothing new, "
        "which costs packets."
    )


def _describe_analysis_result(results: Results) -> str:
    if _has_unfinished_run(results):
        return UNFINISHED
    most, *_, fewest = results
    return (
        "Each row has four times as many hosts as the one below it. Sixteen times as many hosts "
        f"need only {most['all'] / fewest['all']:.2g} times as many rounds. This is logarithmic "
        "growth."
    )


def _describe_faults_result(results: Results) -> str:
    faulty, calm = results
    if faulty["missed"]:
        return (
            f"With these faults, {faulty['missed']:.3g}% of the live hosts never receive the "
            "message, because too few packets reach a live host. Try a larger fan-out."
        )
    if _has_unfinished_run(results):
        return UNFINISHED
    return (
        f"With these faults, gossip takes {faulty['all'] / calm['all']:.2g} times as many rounds "
        "as without them. It still reaches every live host, without any need to detect the "
        "failures."
    )


def _describe_topology_result(results: Results) -> str:
    if _has_unfinished_run(results):
        return UNFINISHED
    push, aware = results
    return f"Here, topology-aware gossip takes {_compare_times(aware['all'], push['all'])} push."


def _describe_mail_result(results: Results) -> str:
    mail, both = (result["missed"] for result in results)
    if not mail:
        return "No mail was lost here, so mail alone reaches all servers. Now add some packet loss."
    rest = (
        f"{both:.3g}% still lack it after {HORIZON} rounds"
        if both
        else ("all of them eventually receive it")
    )
    return (
        f"With mail alone, {mail:.3g}% of the servers miss the update. With anti-entropy, {rest}."
    )


INFECTED = "y == (n + 1) / (1 + n * e ** (-β * (n + 1) * t))"
"""The lecture's formula: after t rounds, y of n + 1 hosts have the message."""

FIRST = Arm("push", "push", {"fan_out": 2})
"""The recorded epidemic that plays while Python loads."""

SIZES = (8, 16, 32, 64, 128, 256, 512)
HOSTS = Control("nodes", "Hosts", SIZES, 64)
FAN_OUT = Control("fan_out", "Fan-out (b)", (1, 2, 3, 4, 5, 6, 7, 8), 2)
LOSS = Control("loss", "Packet loss, %", tuple(range(0, 100, 10)), 0)
DEAD = Control("dead", "Dead hosts, %", tuple(range(0, 100, 10)), 0)

CHAPTERS = (
    Chapter(
        name="centralized",
        title="Centralized: the source tells everybody",
        text=(
            "The source has a message for the whole group, and sends a copy to every other host.",
        ),
        arms=(Arm("centralized", "centralized", {"rate_mbit": 0.5}, delays_ms=LINKS_MS),),
        controls=(HOSTS, LOSS),
        columns=("source", "all", "missed"),
        guess=Guess("How many packets does the source send?", "source"),
        found=(
            "The source sends the copies one at a time, so both its work and the time to reach "
            "the last host grow linearly with the number of hosts, N.",
            "With packet loss, the source sends even more, because it retransmits each copy until "
            "the receiver acknowledges it.",
        ),
        steps=(
            (
                "How much does each host send?",
                "The source sends $N - 1$ copies, and the other hosts send none.",
            ),
            (
                "What if the source crashes halfway through?",
                "The hosts at the end of its list receive nothing, because no other host forwards "
                "the message.",
            ),
        ),
    ),
    Chapter(
        name="tree",
        title="Tree: everybody helps",
        text=(
            "Now the hosts form a tree, and each host forwards the message to its two children.",
            "The source's first child may be dead, without the other hosts knowing it.",
        ),
        arms=(
            Arm("tree", "tree", {"repair": "none", "k": 2}, delays_ms=LINKS_MS),
            Arm("push gossip", "push", {"fan_out": 2}, delays_ms=LINKS_MS),
        ),
        controls=(HOSTS, Control("child_dies", "The source's first child is dead", (0, 1), 1)),
        columns=("missed", "all", "sends"),
        guess=Guess("What percentage of the live hosts does the tree miss?", "missed"),
        found=(
            "A tree is fast and cheap: no host sends more than two copies.",
            _describe_tree_result,
            _describe_gossip_beside_tree,
        ),
        steps=(
            (
                "How deep is the tree?",
                "Each host has two children, so each level has twice as many hosts as the one "
                "above it. N hosts therefore need about $log2(N)$ levels.",
            ),
            (
                "Can a tree be repaired?",
                "Yes, with acknowledgements (ACKs) or requests for missing messages (NAKs). SRM "
                "and RMTP work this way, but their control traffic grows in proportion to N.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="push",
        title="Push: tell two others, again and again",
        text=(
            "Gossip needs no tree. In every round, each host that has the message sends it to b "
            "random hosts. The number of targets, b, is called the fan-out.",
        ),
        arms=(Arm("push", "push", formula=True),),
        controls=(HOSTS, FAN_OUT),
        columns=("half", "all", "formula", "sends"),
        guess=Guess("How many rounds does it take to reach every host?", "all"),
        found=(
            "The message spreads slowly at first, and then very quickly. The last hosts must wait "
            "until another host happens to choose them.",
            "Try eight times as many hosts: it takes only a few more rounds.",
        ),
        steps=(
            (
                "How fast does the message spread at first?",
                "Nearly every packet reaches a new host, so the number of hosts with the message "
                "grows by a factor of about $1 + b$ per round.",
            ),
            (
                "How long does that take?",
                "After t rounds, about $(1 + b) ** t$ hosts have the message. This number reaches "
                "N after $log(N) / log(1 + b)$ rounds, although the last hosts take a little "
                "longer.",
            ),
            (
                "Why does it slow down at the end?",
                "Most packets now reach hosts that already have the message.",
            ),
        ),
    ),
    Chapter(
        name="pull",
        title="Pull: ask around",
        text=("With pull, each host asks a few random hosts for new messages in every round.",),
        arms=(Arm("push", "push"), Arm("pull", "pull")),
        controls=(HOSTS, FAN_OUT),
        columns=("half", "all", "sends"),
        guess=Guess("How many rounds does pull take to reach every host?", "all", arm=1),
        found=(_describe_pull_result,),
        steps=(
            (
                "Suppose that a fraction p of the hosts lack the message. How many still lack it "
                "one round later?",
                "A host misses out only if all k of its requests go to hosts that also lack the "
                "message. This has probability $p ** k$, so the new fraction is $p * p ** k == p "
                "** (k + 1)$.",
            ),
            (
                "Why is that so fast?",
                "Even with one request per round, the fraction is squared in every round: 1/10, "
                "1/100, 1/10,000. Reaching the second half of the hosts therefore takes only "
                "about $log(log(N))$ rounds.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="analysis",
        title="Analysis: why log N is low",
        text=(
            "Epidemic theory predicts how many hosts have the message at any time. The plot shows "
            "the prediction as a dashed line, next to the measured curve.",
        ),
        arms=tuple(
            Arm(f"{nodes} hosts", "push", nodes=nodes, formula=True) for nodes in (256, 64, 16)
        ),
        controls=(FAN_OUT,),
        columns=("all", "formula"),
        guess=Guess("How many rounds does it take to reach all 256 hosts?", "all"),
        found=(_describe_analysis_result,),
        steps=(
            (
                "Suppose that x hosts lack the message and y hosts have it, where $x + y == n + "
                "1$. How fast does x fall?",
                "Any two hosts make contact at rate β. There are $x * y$ pairs in which only one "
                "host has the message, so $dx / dt == -β * x * y$.",
            ),
            (
                "What is β for push?",
                "A host sends b packets per round, each to one of the n other hosts, so $β == b / "
                "n$.",
            ),
            (
                "What is the solution?",
                f"Starting from one host, the solution is ${INFECTED}$. This is the dashed line.",
            ),
            (
                "When have nearly all hosts been reached?",
                "After $t == c * log(n)$ rounds, about $1 / n ** (c * b - 2)$ hosts are left. If "
                "$c * b$ is greater than 2, that is less than one host, so the time is "
                "proportional to $log(n)$.",
            ),
            (
                "Why do the runs often take a little longer?",
                "The formula allows fractions of a host, and ignores random variation. In an "
                "actual run, a late first packet delays everything that follows.",
            ),
        ),
    ),
    Chapter(
        name="faults",
        title="Fault tolerance: lose half of everything",
        text=(
            "Now some packets are lost, or some hosts are dead and the others keep sending to "
            "them.",
        ),
        arms=(Arm("with these faults", "push", formula=True), Arm("without", "push", calm=True)),
        controls=(HOSTS, FAN_OUT, replace(LOSS, value=50), DEAD),
        columns=("half", "all", "formula", "missed"),
        guess=Guess("How many rounds does it take to reach every live host?", "all"),
        found=(_describe_faults_result,),
        steps=(
            (
                "How does 50% packet loss change the formula?",
                "Only half of the packets arrive, so b becomes $b / 2$ and the number of rounds "
                "doubles.",
            ),
            (
                "What if half of the hosts are dead?",
                "Half of the packets go to dead hosts, so b becomes $b / 2$ again. There are also "
                "only half as many hosts to reach, which saves a little time.",
            ),
            (
                "Can the message die out?",
                "Yes, if all hosts that have it crash early. This is unlikely once a few hosts "
                "have received it.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="topology",
        title="Topology: spare the core router",
        text=(
            "The hosts are in two subnets, connected by one core router. Push ignores the subnets "
            "when it chooses targets. With topology-aware gossip, a host in a subnet of n hosts "
            "chooses an outside target with a probability of only 1/n.",
        ),
        arms=(Arm("push", "push"), Arm("topology-aware", "topology_aware")),
        controls=(HOSTS, FAN_OUT),
        columns=("core", "all", "sends"),
        guess=Guess(
            "How many packets does topology-aware gossip send through the core?", "core", arm=1
        ),
        found=(
            "With push, half of the packets cross the core router, so its load grows linearly "
            "with N. With topology-aware gossip, the load is at most about 2b packets per round, "
            "regardless of N. The table shows totals over all rounds, and a larger group needs a "
            "few more rounds.",
            _describe_topology_result,
        ),
        steps=(
            (
                "How many packets leave a subnet per round?",
                "Each of its n hosts sends b packets, and each packet leaves the subnet with "
                "probability 1/n. The total is $n * b * (1 / n) == b$, regardless of the number "
                "of hosts.",
            ),
            (
                "Why is it still fast?",
                "The message spreads through a subnet in about log N rounds. After that, a packet "
                "crosses to the other subnet in nearly every round.",
            ),
        ),
        drawn=(0, 1),
    ),
    Chapter(
        name="implementations",
        title="Implementations: a database that forgets nothing",
        text=(
            "Clearinghouse was a directory of names and addresses, replicated on hundreds of "
            "servers. Updates were mailed to all servers, but some mail was lost. Each server "
            "therefore also compared its database periodically with that of a random partner, a "
            "technique called anti-entropy.",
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
        guess=Guess("What percentage of the servers miss an update that is only mailed?", "missed"),
        found=(_describe_mail_result,),
        steps=(
            (
                "Which other systems use gossip?",
                "Bayou and refDBMS (databases), Bimodal Multicast, sensor networks, Cassandra (to "
                "track which servers are alive), and Usenet news servers.",
            ),
        ),
        drawn=(0, 1),
    ),
)

OWN = Chapter(
    name="own",
    title="Your own protocol",
    text=(
        "Now write a protocol yourself, as a Python class. The testbed calls `multicast` at the "
        "source, and `on_message` whenever a host receives a message. Both methods return a list "
        "of actions: `Deliver` hands the message to the application, and `Send` transmits it to "
        "another host.",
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
