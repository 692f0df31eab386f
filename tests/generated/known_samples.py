"""Draws cases whose value by hand is missed by a poor sample: dead hosts under a protocol with
leaders, a timer of 30 to 300 rounds, and a share from 0.5 to 0.99.

Each case has one metric, and one bound that is clearly broken: a load is a tenth too high, or runs
fail twice as often as allowed. No expected value depends on the runs that the testbed chose.
"""

from __future__ import annotations

import warnings
from contextlib import chdir
from dataclasses import dataclass, field
from math import comb
from pathlib import Path
from random import Random

import testbed
from tests.generated.known_loads import BROKEN_BY, ROUND_S, Report

_LEADERS = """
from agents.protocols.push import Push

class Mine(Push):
    def draw(self):
        view, own = self.view, self.view.groups[0]
        far = [subnet[0] for subnet in view.subnets if subnet != own and view.me == own[0]]
        return [self.rng.choice([node for node in own if node != view.me]), *far]
"""
_TIMED = """
from agents.api import Send, SetTimer
from agents.protocols.push import Push

class Mine(Push):
    sends = ()

    def on_start(self, now):
        return [SetTimer("sync", now + {period_s} * {first})]

    def on_round(self, k, now):
        actions = super().on_round(k, now)
        self.sends = [action for action in actions if isinstance(action, Send)]
        return actions

    def on_timer(self, name, now):
        opposite = len(self.view.everyone) - 1 - self.view.me
        copies = [Send(opposite, send.message) for send in self.sends] * {copies}
        return [SetTimer(name, now + {period_s} * {interval}), *copies]
"""
_SCHEDULES = {
    "fixed": ("1", "1"),
    "staggered": ("self.rng.random()", "1"),
    "late": ("self.rng.uniform(1, 2)", "1"),
    "jittered": ("self.rng.uniform(0.75, 1.25)",) * 2,
}
"""The time of a timer's first firing and its later intervals, in periods."""
_SENDS_ONCE = """
from agents.protocols.push import Push

class Mine(Push):
    unsent = ()

    def multicast(self, payload, now):
        self.unsent = [node for node in self.view.everyone if node != self.view.me]
        return super().multicast(payload, now)

    def draw(self):
        targets, self.unsent = list(self.unsent), ()
        return targets
"""


@dataclass(frozen=True)
class Case:
    subject: str
    code: str = field(repr=False)
    settings: dict[str, object]
    metric: str
    value: float
    bound: str
    note: str = ""


def _draw_dead_hosts(rng: Random) -> Case:
    """Every subnet keeps a live host, so a run reaches all hosts only if no leader is dead."""
    subnets, size, dead = rng.choice([2, 3]), rng.choice([4, 5, 6]), rng.choice([1, 2])
    nodes = subnets * size
    share = comb(nodes - subnets, dead) / comb(nodes, dead)
    settings = {"topology": "star", "subnets": subnets, "nodes": nodes, "dead_ratio": dead / nodes}
    settings |= {"retention": "forever", "repeats": rng.choice([20, 40, 80])}
    return Case("dead hosts", _LEADERS, settings, "reached_all", share, _break_share(share))


def _draw_timer(rng: Random) -> Case:
    """Each host sends one packet a round to a random host, and `copies` a period to the other
    subnet."""
    nodes, period = rng.choice([4, 6, 8]), rng.randint(30, 300)
    schedule, copies = rng.choice([*_SCHEDULES]), period // rng.choice([2, 4])
    first, interval = _SCHEDULES[schedule]
    code = _TIMED.format(period_s=period * ROUND_S, first=first, interval=interval, copies=copies)
    metric, load = "core_packets_per_round", nodes * (nodes / 2 / (nodes - 1) + copies / period)
    settings = {"kind": "saturated", "nodes": nodes, "fan_out": 1, "retention": "forever"}
    bound = f"{metric} = {{ most = {load / BROKEN_BY} }}"
    return Case("timers", code, settings, metric, load, bound, f"{schedule}, {period} rounds")


def _draw_share(rng: Random) -> Case:
    """The source sends one packet to each host, so each is missed with the chance `loss`. The share
    is that of the runs which reach all hosts, or that of the receivers which are reached."""
    nodes, share = rng.choice([4, 6, 8]), 1 - 0.5 * 0.02 ** rng.random()
    metric, value, loss = "reached_all", share, 1 - share ** (1 / (nodes - 1))
    if rng.random() < 0.5:
        metric, value, loss = "residue", (1 - share) * (nodes - 1) / nodes, 1 - share
    settings = {"nodes": nodes, "loss_ratio": loss, "retention": "infect_and_die"}
    settings["repeats"] = rng.choice([20, 40, 80])
    bound = _break_share((1 - loss) ** (nodes - 1))
    return Case("shares", _SENDS_ONCE, settings, metric, value, bound)


def _break_share(share: float) -> str:
    return f"residue = {{ most = 0, share = {(1 + share) / 2} }}"


def draw(seed: int) -> Case:
    rng = Random(f"{seed} samples")
    case = (_draw_dead_hosts, _draw_timer, _draw_share)[seed % 3](rng)
    case.settings.update(rng.choice([{}, {"concurrent": 4}, {"concurrent": "auto"}]), seed=seed)
    return case


def check(case: Case, folder: Path, engine: str = "simulator") -> Report:
    (folder / "mine.py").write_text(case.code)
    (folder / "known.toml").write_text(f'[grid]\nprotocol = "./mine.py"\n[expect]\n{case.bound}\n')
    run, clock = (
        (testbed.simulate, {}) if engine == "simulator" else (testbed.run, {"clock": engine})
    )
    with chdir(folder), warnings.catch_warnings(action="ignore"):
        (row,) = run("./known.toml", plots=False, progress=False, **case.settings, **clock).summary
    if row["voided"] == row["runs"]:
        return Report(["all runs are void"], [])
    low, high = row[case.metric]["low"], row[case.metric]["high"]
    if low is None:  # equal runs: only a fraction may hide a rare event
        low, high = (0, 1) if case.metric == "residue" else [row[case.metric]["mean"]] * 2
    (bound,) = row["bounds"]
    return Report(
        misses=[] if low <= case.value <= high else [f"the interval is {low:.5g} to {high:.5g}"],
        kept=[] if bound["verdict"] in ("refuted", "inconclusive") else [bound["bound"]],
    )
