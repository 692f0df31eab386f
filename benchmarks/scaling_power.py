"""The budget of `validate --quick`: how long it takes, and how often it supports claims that are
true.

Draws whole validations with the repeats and rounds of the shipped experiments: times and sends from
the independent reference, and counts at the core from a binomial distribution. It applies the
claims' own `assess` functions, Holm's procedure over the registered family and all looks, and
counts how often every part is supported. `--stretch` makes all times longer by a factor, as late
timers and latency do. `--load 1.05` multiplies the load of the core router. At the ends of their
margins, C11's constant (1.03) and C12's load (1.05) are wrong. They may be supported in at most 5%
of the validations.

    python benchmarks/scaling_power.py [--validations 1000] [--stretch 1.03] [--load 1.05]
"""

from __future__ import annotations

import argparse
import gc
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import claims, experiment
from testbed.analysis.stats import estimates
from testbed.analysis.stats.alpha_spending import DOUBLING
from testbed.claims.lecture import push_latency, topology_aware, uniform_core_load
from testbed.claims.rules import constant_load
from testbed.claims.rules.model_samples import ModelSampler
from testbed.experiment import Cell
from testbed.simulator.oracles import reference
from testbed.verdicts import verdict
from testbed.verdicts.selection import ComparableRuns

POOL = 4000
"""Number of reference epidemics for each cell. The runs of a validation are drawn from them."""

SEED = 20
"""Differs from the seed with which the claims draw their own predictions."""

BOOT_S = 1.5
"""Time to start and remove a network with its agents, once for each size and experiment."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--validations", type=int, default=1000)
    parser.add_argument("--stretch", type=float, default=1.0)
    parser.add_argument("--load", type=float, default=1.0)
    parser.add_argument("--markdown", action="store_true", help="tables in Markdown")
    arguments = parser.parse_args()
    budget = Budget(arguments.stretch, arguments.load)
    print(budget.table(arguments.markdown))
    print()
    print(power(budget, arguments.validations, arguments.markdown))


class Budget:
    """The cells of the experiments for the claims, and random runs of each."""

    def __init__(self, stretch: float = 1.0, load: float = 1.0) -> None:
        self.stretch, self.load = stretch, load
        self.latency = experiment.load("latency", variant="quick").cells
        self.core = experiment.load("core_load", variant="quick").cells
        self.rng = np.random.default_rng(SEED)
        self.modelled = push_latency.model(ModelSampler())
        """C1's part on large groups. Chance hardly changes it, so it is drawn only once."""
        self.pools = {cell.index: _pool(cell) for cell in self.latency}

    def table(self, markdown: bool) -> str:
        rows = [self._row("latency", cell) for cell in self.latency]
        rows += [self._row("core_load", cell) for cell in self.core]
        frame = pd.DataFrame(rows)
        boots = frame[["experiment", "nodes"]].drop_duplicates().shape[0]
        total = (
            f"{frame['datagrams'].sum():,.0f} datagrams, {frame['seconds'].sum():.0f} s of sending "
            f"and {boots} networks of {BOOT_S} s: {frame['seconds'].sum() + boots * BOOT_S:.0f} s"
        )
        return f"{_show(frame, markdown)}\n\n{total}"

    def _row(self, name: str, cell: Cell) -> dict[str, Any]:
        run, fan_out = cell.run, int(cell.options["fan_out"])
        if run.kind == "saturated":
            at_once = max(1, int(run.datagrams_per_s * (run.round_s or 0.5) / cell.nodes / fan_out))
            measured = run.rounds + run.warmup_rounds * min(at_once, run.rounds)
            datagrams = float(measured * cell.nodes * fan_out)
        else:
            datagrams = float(self.pools[cell.index].sends.mean()) * run.repeats
        return {
            "experiment": name,
            "protocol": cell.protocol,
            "nodes": cell.nodes,
            "fan-out": fan_out,
            "repeats": run.repeats if run.kind == "dissemination" else "",
            "measured rounds": run.rounds if run.kind == "saturated" else "",
            "datagrams": round(datagrams),
            "seconds": round(datagrams / run.datagrams_per_s, 1),
        }

    def runs(self) -> list[ComparableRuns]:
        """All arms of one look."""
        return [
            self.spread("push"),
            self.spread("topology_aware"),
            self.saturated("push", lambda nodes: nodes / 2 / (nodes - 1)),
            self.saturated("topology_aware", lambda nodes: 2 / nodes),
        ]

    def spread(self, protocol: str) -> ComparableRuns:
        """An arm of disseminations with one validation's repeats."""
        rows = []
        for cell in self.latency:
            if cell.protocol != protocol:
                continue
            pool = self.pools[cell.index]
            chosen = self.rng.integers(0, POOL, cell.run.repeats)
            times = pool.rounds_to_all[chosen] * self.stretch
            rows.append(
                pd.DataFrame(
                    {
                        "nodes": cell.nodes,
                        "rounds_to_all": times,
                        "sends_to_last_infection": pool.sends[chosen],
                    }
                )
            )
        return _arm(protocol, self.latency, pd.concat(rows, ignore_index=True))

    def saturated(self, protocol: str, chance: Any) -> ComparableRuns:
        """An arm of batches with one validation's rounds, ten rows a size."""
        rows = []
        for cell in self.core:
            if cell.protocol != protocol:
                continue
            rounds = cell.run.rounds / 10
            sends = round(rounds * cell.nodes * int(cell.options["fan_out"]))
            packets = self.rng.binomial(sends, min(1.0, self.load * chance(cell.nodes)), 10)
            rows.append(
                pd.DataFrame(
                    {"nodes": cell.nodes, "runs": 1, "rounds": rounds, "core_packets": packets}
                )
            )
        return _arm(protocol, self.core, pd.concat(rows, ignore_index=True))


def validations(budget: Budget, count: int) -> Iterator[tuple[int, list[verdict.Verdict]]]:
    """Validations with their further looks: the number of looks, and the verdicts."""
    levels = [share * verdict.ALPHA for share in DOUBLING]
    gc.freeze()  # statsmodels collects garbage at each of Holm's procedures
    for _ in range(count):
        arms: list[ComparableRuns] = []
        fallen: dict[str, verdict.Verdict] = {}
        looks = 0
        for level in levels:
            for _ in range(2 ** max(0, looks - 1)):
                drawn = budget.runs()
                arms = [_joined(*pair) for pair in zip(arms, drawn, strict=True)] if arms else drawn
            for row in _judge([*budget.modelled], arms, level):
                name = f"{row.claim} {row.part}"
                if name not in fallen or fallen[name].verdict == verdict.INCONCLUSIVE:
                    fallen[name] = row
            looks += 1
            if all(row.check or row.verdict != verdict.INCONCLUSIVE for row in fallen.values()):
                break
        yield looks, [*fallen.values()]


def _judge(
    modelled: list[verdict.Finding], arms: list[ComparableRuns], level: float
) -> list[verdict.Verdict]:
    uniform, aware, uniform_load, aware_load = arms
    findings = [
        *modelled,
        *push_latency.assess(uniform),
        *uniform_core_load.assess(uniform_load),
        constant_load.assess_constant_load(topology_aware.CLAIM, "load: form", aware_load),
        topology_aware.assess_load(aware_load),
        topology_aware.assess_time(aware),
        topology_aware.assess_slowdown(aware, uniform),
    ]
    return claims.decide_claims(findings, {"scaling": level})


def _joined(one: ComparableRuns, other: ComparableRuns) -> ComparableRuns:
    return replace(one, rows=pd.concat([one.rows, other.rows], ignore_index=True))


def power(budget: Budget, count: int, markdown: bool) -> str:
    """How often each part, and all of them together, come out supported and refuted."""
    found: dict[str, Counter[str]] = {}
    second = 0
    for looks, verdicts in validations(budget, count):
        second += looks > 1
        words = {
            f"{row.claim} {row.part}": row.verdict for row in verdicts if row.evidence == "emulated"
        }
        missed = [word for word in words.values() if word != verdict.SUPPORTED]
        words["all"] = missed[0] if missed else verdict.SUPPORTED
        for name, word in words.items():
            found.setdefault(name, Counter())[word] += 1
    rows = []
    for name, times in sorted(found.items(), key=lambda item: (item[0] == "all", item[0])):
        low, high = estimates.Proportion(times[verdict.SUPPORTED], count).interval(0.95)
        share = f"{times[verdict.SUPPORTED] / count:.4f}"
        rows.append(
            {
                "part": name,
                "supported": share,
                "95%": f"{low:.4f}..{high:.4f}",
                "refuted": times[verdict.REFUTED],
            }
        )
    return (
        f"{_show(pd.DataFrame(rows), markdown)}\n\n{count} validations, {second} with a second "
        f"look; times stretched by {budget.stretch:g}, load multiplied by {budget.load:g}"
    )


def _pool(cell: Cell) -> reference.Sample:
    return reference.sample(
        cell.nodes,
        int(cell.options["fan_out"]),
        runs=POOL,
        seed=SEED,
        topology_aware=cell.protocol == "topology_aware",
        replacement=bool(cell.options["replacement"]),
    )


def _arm(protocol: str, cells: tuple[Cell, ...], rows: pd.DataFrame) -> ComparableRuns:
    cell = cells[0]
    conditions = {
        "evidence": "emulated",
        "topology": cell.topology,
        "subnets": 2,
        "timing": cell.timing,
        "fan_out": cell.options["fan_out"],
        "replacement": cell.options["replacement"],
        "retention": cell.options["retention"],
        "loss_ratio": cell.loss_ratio,
    }
    return ComparableRuns(protocol, conditions, rows.assign(voided=False, unhealthy=""))


def _show(frame: pd.DataFrame, markdown: bool) -> str:
    if not markdown:
        return frame.to_string(index=False)
    lines = [list(frame.columns), ["---"] * len(frame.columns)]
    lines += [
        [f"{v:,}" if isinstance(v, int | float) else str(v) for v in row]
        for row in frame.itertuples(index=False)
    ]
    return "\n".join("| " + " | ".join(map(str, line)) + " |" for line in lines)


if __name__ == "__main__":
    main()
