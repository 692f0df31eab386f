"""Draws validations of protocols whose laws of growth are known, and checks what they print.

A case has a claim, a network, settings and a protocol. The truth of the claim's title follows from
how the case was built. The case runs as `testbed validate --quick --simulate`, and only its screen
and exit status are read.

Latency is log N, N^(1/3), sqrt N or log N + N/200, and load is constant, log N or N. Some networks
are partitioned, have one size, or gain subnets as they grow. Some protocols miss hosts only in
large networks, or add core load only while the multicast spreads. A true claim may stay open if
its latency fits log N poorly by chance, or because 150 rounds are too few for the growth test of a
replaced protocol's load.
"""

from __future__ import annotations

import io
import re
import shlex
import warnings
from contextlib import chdir, redirect_stderr, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from random import Random
from unittest import mock

from testbed import cli

LOG, CONSTANT, LINEAR = "log N", "constant", "N"
SHORT_RUN_ROUNDS = 6

WAITS = {
    LOG: ("0", "0.5", "math.log(n) / 4"),
    "N^(1/3)": ("1.3 * n ** (1 / 3) - math.log(n)",),
    "sqrt N": ("math.sqrt(n) / 2 + 1 - math.log(n)",),
    "log N + N/200": ("n / 200",),
}
"""By the law of the time: rounds that a host waits before it delivers. Gossip itself adds about
ln N."""

LEAVES = {
    CONSTANT: ("1", "1", "0.5", "2"),
    LOG: ("math.log2(n) / 4",),
    LINEAR: ("None",),
}
"""By the law of the core's load: a target lies outside a group of g hosts with this factor over g.
With None, all hosts are equally likely."""

DEAF = ("rng.random() < 1 / 3000", "n > 500 and rng.random() < 0.3 / n", "view.me == 100")
"""Whether a host ignores the multicast. With 1,024 hosts, 26% of the runs or more miss one."""

FORWARDS = ("1", "0.25")
"""The chance that a host sends its first copy at once to any host. Saturated rounds have no first
copies, so only the load while the multicast spreads grows."""

PROTOCOL = '''"""Push with a time like {time}, and a load of the core like {load}."""

import math
from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send, SetTimer


class Copy(Message):
    __slots__ = ()


@dataclass(frozen=True)
class Options:
    """The fan-out, if the protocol has one."""

    {options}


class Known(Protocol):
    Options = Options
    MESSAGES = (Copy,)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        n, self.copy = view.nodes, None
        self.wait_s, self.leaves = view.round_s * ({wait}), {leaves}
        self.is_deaf, self.forwards = {deaf}, {forwards}
        self.groups = [range(view.me, view.me + 1)]
        for group in [range(n)] if self.leaves is None else view.groups:
            if len(group) > len(self.groups[-1]):
                self.groups.append(group)

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now)]

    def hold(self, id, payload, now):
        self.copy = Copy(*id, body=payload)
        return [Deliver(id)]

    def on_message(self, message, sender, now):
        if self.copy or self.is_deaf:
            return ()
        delivery = self.hold(message.id, message.body, now)
        actions = [SetTimer("deliver", now + self.wait_s)] if self.wait_s else delivery
        if self.forwards and self.rng.random() < self.forwards:
            anyone = (self.view.me + self.rng.randrange(1, self.view.nodes)) % self.view.nodes
            actions.append(Send(anyone, self.copy))
        return actions

    def on_timer(self, name, now):
        return [Deliver(self.copy.id)]

    def on_round(self, k, now):
        copies = getattr(self.options, "fan_out", 2) if self.copy else 0
        return [Send(self.draw(), self.copy) for _ in range(copies)]

    def draw(self):
        level, chance = 1, self.rng.random()
        while level + 1 < len(self.groups) and chance < self.leaves / len(self.groups[level]):
            level += 1
        group, inner = self.groups[level], self.groups[level - 1]
        host = group.start + self.rng.randrange(len(group) - len(inner))
        return host + len(inner) if host >= inner.start else host
'''

CAMPUS = "source,target,loss_ratio\ntop,west,{}\ntop,east,0.02\nwest,w1,0.01\nwest,w2,0\n"
ON_CAMPUS = ("topology=./campus.csv", "weights=*=0,east=3,w1=2,w2=1", "core=top")
NETWORKS = (
    (),
    ("topology=star", "subnets=3"),
    ("topology=hierarchy",),
    ("topology=leaf_spine", "leaves=2"),
    ON_CAMPUS,
)
CUTS = (("link_loss_ratio=1",), ("links=h1 loss_ratio=1",), ON_CAMPUS)
"""No multicast reaches every host. The last one's file has a link that loses everything."""
SETTINGS = ((), (), ("loss_ratio=0.2",), ("link_loss_ratio=0.05",), ("core_delay_ms=2",))
SIZES = ("8,16,32,64,128", "8,16,32,64,128", "9,18,36,72,144", "12,20,32,64,192")

CUT, ONE_SIZE, MORE_SUBNETS = "cut in two", "one size", "more subnets in larger groups"
MISSES, BURST = "misses hosts in large groups", "the load grows only while the multicast spreads"
KINDS = (
    ("C1", "log N + N/200", LINEAR, ""),
    ("C1", LOG, LINEAR, CUT),
    ("C12", LOG, CONSTANT, MORE_SUBNETS),
    ("C12", LOG, CONSTANT, ""),
    ("C1", LOG, LINEAR, ""),
    ("C11", LOG, LINEAR, ""),
    ("C1", "N^(1/3)", LINEAR, ""),
    ("C12", "log N + N/200", CONSTANT, ""),
    ("C11", LOG, CONSTANT, ""),
    ("C1", "sqrt N", LINEAR, ""),
    ("C12", LOG, CONSTANT, ONE_SIZE),
    ("C5", LOG, LINEAR, CUT),
    ("C11", LOG, LOG, ""),
    ("C12", LOG, LOG, ""),
    ("C12", LOG, LINEAR, ""),
    ("C1", LOG, LINEAR, ONE_SIZE),
    ("C12", LOG, CONSTANT, CUT),
    ("C1", LOG, LINEAR, MISSES),
    ("C12", LOG, CONSTANT, BURST),
    ("C12", LOG, CONSTANT, MISSES),
)
"""The claim, the laws of time and load, and what is special. Seeds take them in turn, so that a few
seeds have several kinds."""

HOLDS = re.compile(r"\bC\d+\*? holds(?! in part)|\b(?<!partly )satisfies C\d+|These hold")
STATED_LAW = re.compile(r"the (time|core load) (is constant|grows like (?:log N|N)) over")


@dataclass(frozen=True)
class Case:
    seed: int
    claim: str
    time: str
    load: str
    special: str
    settings: tuple[str, ...]
    files: dict[str, str]
    """Without a protocol's file, the shipped protocol runs."""

    @property
    def arguments(self) -> list[str]:
        old = "topology_aware" if self.claim == "C12" else "push"
        replaced = [f"--replace={old}=./known.py"] * ("known.py" in self.files)
        settings = [f"--set={setting}" for setting in self.settings]
        asked = ["validate", self.claim, "--quick", "--simulate", f"--seed={self.seed}"]
        return [*asked, *replaced, *settings]

    @property
    def may_hold(self) -> bool:
        """Whether the title is true, and the runs can show that."""
        needed = {"C11": (self.time, LINEAR), "C12": (LOG, CONSTANT)}.get(self.claim)
        return not self.special and (self.time, self.load) == (needed or (LOG, self.load))

    def __str__(self) -> str:
        laws = ", ".join(filter(None, [f"time {self.time}, load {self.load}", self.special]))
        return f"testbed {shlex.join(self.arguments)}  # {laws}"


@dataclass(frozen=True)
class Report:
    screen: str
    holds: bool
    findings: list[str]

    @property
    def lacks_only_rounds(self) -> bool:
        """Whether the only reason against the title is that the load's growth test needs more."""
        reasons = re.findall(r"not shown to be (.*?);", " ".join(self.screen.split()))
        growth_test = r"growing more slowly|O\(\w\), because the load with"
        return bool(reasons) and all(re.match(growth_test, each) for each in reasons)


def draw(seed: int) -> Case:
    rng = Random(seed)
    claim, time, load, special = KINDS[seed % len(KINDS)]
    settings = [*rng.choice(NETWORKS), *rng.choice(SETTINGS), f"nodes={rng.choice(SIZES)}"]
    if special == CUT:
        settings = [*rng.choice(CUTS), rng.choice(["nodes=6", "nodes=8,16"])]
    elif special == ONE_SIZE:
        settings[-1] = f"nodes={rng.choice([12, 32])}"
    elif special == MORE_SUBNETS:
        settings = ["topology=star", "subnets=2,4,8,16,32", "hosts_per_subnet=4"]
    settings += ["rounds=150"] * (claim in ("C11", "C12")) + ["repeats=25"] * (claim != "C11")
    files = {"campus.csv": CAMPUS.format(1 if special == CUT else 0.05)}
    if special in ("", MISSES, BURST) or (
        claim != "C5" and seed >= len(KINDS) and rng.random() < 0.5
    ):
        settings += ["protocol=topology_aware"] * (claim == "C12")  # push is only its baseline
        files["known.py"] = PROTOCOL.format(
            time=time,
            load=load,
            options=rng.choice(["fan_out: int = 2", "fan_out: int = 2", "pass"]),
            wait=rng.choice(WAITS[time]),
            leaves=rng.choice(LEAVES[load]),
            deaf=rng.choice(DEAF) if special == MISSES else False,
            forwards=rng.choice(FORWARDS) if special == BURST else 0,
        )
    return Case(seed, claim, time, load, special, tuple(settings), files)


def check(case: Case, folder: Path) -> Report:
    """Runs a case in this folder, and lists the false statements of its output."""
    screen, status = _validate(case, folder)
    text = " ".join(screen.split())
    holds = bool(HOLDS.search(re.sub(r"whether your protocol \w+ satisfies", "", text)))
    findings = []
    if holds and not case.may_hold:
        findings.append("a title holds that is false, or that these runs cannot show")
    if status == 0 and not case.may_hold and case.special != ONE_SIZE:
        findings.append("the exit status is 0")
    if status == 3 and (case.may_hold or case.special == ONE_SIZE):
        findings.append("a true title is refuted")
    if status not in (0, 3, 4) or re.search(r"Error\b|its claim file raised an error", text):
        findings.append("the validation failed")
    true_laws = {
        "time": case.time,
        "core load": LINEAR if case.special == MORE_SUBNETS else case.load,
    }
    for subject, words in STATED_LAW.findall(text):
        if words not in (f"is {true_laws[subject]}", f"grows like {true_laws[subject]}"):
            findings.append(f'"the {subject} {words}" is false')
    return Report(screen, holds, findings)


def _validate(case: Case, folder: Path) -> tuple[str, int]:
    """The screen and the exit status. Plots and the page are left out, which halves the time."""
    for name, text in case.files.items():
        (folder / name).write_text(text)
    with (
        chdir(folder),
        warnings.catch_warnings(),
        mock.patch("testbed.reports.plots.draw", return_value={}),
        mock.patch("testbed.runner.validation.early_verdicts.draw_plot"),
        mock.patch("testbed.reports.html.write", return_value="no page"),
        # These protocols have no slow timers, so short runs save most of the time.
        mock.patch("testbed.experiment.plan.saturation.LONG_RUN_ROUNDS", SHORT_RUN_ROUNDS),
        mock.patch(
            "testbed.analysis.queries.load.independent_runs.LONG_RUN_ROUNDS", SHORT_RUN_ROUNDS
        ),
        redirect_stdout(io.StringIO()) as screen,
        redirect_stderr(screen),
    ):
        warnings.simplefilter("default")
        status = cli.main(case.arguments)
    return screen.getvalue(), status
