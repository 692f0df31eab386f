"""How often a validation supports C5, C6 and C7 on hosts if they are true, and how many datagrams
it takes.

Draws whole validations with the repeats of the shipped experiments. Times, sends and reached nodes
come from the independent reference; if only the number of reached nodes matters, from the
synchronous engine. The claims' own `assess` and `judge` get these runs. Holm's procedure is applied
to the registered family, including the parts that are judged by models. If a part stays open,
further looks follow. The result is how often each part is supported.

    python benchmarks/fault_power.py [--quick] [--validations 500] [--stretch 1.03] [--markdown]
"""

from __future__ import annotations

import argparse
import gc
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import claims
from testbed.analysis.stats import estimates
from testbed.claims.lecture import die_out, node_failure, packet_loss
from testbed.claims.rules.model_samples import FACTOR, ModelSampler
from testbed.experiment import Cell
from testbed.experiment.faults import describe
from testbed.runner.validation import plans
from testbed.simulator.oracles import reference
from testbed.verdicts import verdict
from testbed.verdicts.selection import ComparableRuns

POOL = 4000
SEED = 21
"""Differs from the seed with which the claims draw their own predictions."""

FAMILY = packet_loss.CLAIM.family


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--quick", action="store_const", const="quick", dest="variant")
    parser.set_defaults(variant="default")
    parser.add_argument("--validations", type=int, default=500)
    parser.add_argument("--stretch", type=float, default=1.0)
    parser.add_argument("--markdown", action="store_true", help="tables in Markdown")
    arguments = parser.parse_args()
    plan = plans.make(["C1", "C5", "C6", "C7"], arguments.variant, (), {})
    own = {name for claim in (node_failure, die_out) for name in claim.CLAIM.experiments}
    cells = {step.name: step.experiment.cells for step in plan.steps_of(own, 0)}
    pools = {(name, cell.index): _pool(cell) for name in cells for cell in cells[name]}
    print(shown(_cost(cells, pools), arguments.markdown), end="\n\n")
    print(shown(_power(cells, pools, plan.levels(FAMILY), arguments), arguments.markdown))


def _pool(cell: Cell) -> reference.Sample:
    return reference.sample(
        cell.nodes,
        int(cell.options["fan_out"]),
        runs=POOL,
        seed=SEED,
        replacement=bool(cell.options["replacement"]),
        loss_ratio=cell.loss_ratio,
        crashed=cell.nodes // 2 if cell.faults in node_failure.HALF_DEAD else 0,
        crash_ratio=0.2 if cell.faults == die_out.CRASHES else 0.0,
        rounds=1 if cell.options["retention"] == "infect_and_die" else float("inf"),
        horizon=float(cell.run.horizon_rounds),
    )


def _cost(cells: dict[str, Any], pools: dict[Any, reference.Sample]) -> pd.DataFrame:
    return pd.DataFrame(
        {
            "experiment": name,
            "nodes": cell.nodes,
            "loss": cell.loss_ratio,
            "fan-out": cell.options["fan_out"],
            "repeats": cell.run.repeats,
            "datagrams": round(float(pools[name, cell.index].sends.mean()) * cell.run.repeats),
        }
        for name in cells
        for cell in cells[name]
    )


def _power(
    cells: dict[str, Any],
    pools: dict[Any, reference.Sample],
    levels: Sequence[float],
    arguments: argparse.Namespace,
) -> pd.DataFrame:
    rng = np.random.default_rng(SEED)
    engines = ModelSampler(SEED, FACTOR[arguments.variant])
    modelled = [f for m in (packet_loss, node_failure, die_out) for f in m.model(engines)]
    counts: Counter[str] = Counter()
    gc.freeze()
    for _ in range(arguments.validations):
        arms: dict[str, list[ComparableRuns]] = {}
        words: dict[str, str] = {}
        for look, level in enumerate(levels):
            for _ in range(2 ** max(0, look - 1)):
                arms = _more_runs(arms, cells, pools, rng, arguments.stretch)
            findings = _findings(arms, rng, quick=arguments.variant == "quick")
            for row in claims.decide_claims([*findings, *modelled], {FAMILY: level}):
                name = f"{row.claim} {row.part}"
                still_open = words.get(name, verdict.INCONCLUSIVE) == verdict.INCONCLUSIVE
                if row.evidence == "emulated" and row.runs and still_open:
                    words[name] = row.verdict
            whole = {*words.values()} == {verdict.SUPPORTED}
            counts["all, at the first look"] += whole and not look
            if verdict.INCONCLUSIVE not in words.values():
                break
        counts["all"] += whole
        for name, word in words.items():
            counts[name] += word == verdict.SUPPORTED
    return supported(counts, arguments.validations)


def supported(counts: Mapping[str, int], validations: int) -> pd.DataFrame:
    """In which share of the validations each part was supported, with its interval."""
    rows = []
    for name, times in sorted(counts.items()):
        low, high = estimates.Proportion(times, validations).interval(0.95)
        share = f"{times / validations:.3f}"
        rows.append({"part": name, "supported": share, "95%": f"{low:.3f}..{high:.3f}"})
    return pd.DataFrame(rows)


def _more_runs(
    earlier: dict[str, list[ComparableRuns]],
    cells: dict[str, Any],
    pools: dict[Any, reference.Sample],
    rng: Any,
    stretch: float,
) -> dict[str, list[ComparableRuns]]:
    """The arms of each experiment, after it has run once more."""
    arms = {
        name: [_arm(group, pools, name, rng, stretch) for group in _grouped(cells[name])]
        for name in cells
    }
    for name, before in earlier.items():
        arms[name] = [
            replace(new, rows=pd.concat([old.rows, new.rows], ignore_index=True))
            for old, new in zip(before, arms[name], strict=True)
        ]
    return arms


def _findings(
    arms: dict[str, list[ComparableRuns]], rng: Any, *, quick: bool
) -> list[verdict.Finding]:
    packets, (dead,) = arms["half_the_packets_die"], arms["half_the_nodes_die"]
    packets = [*packets, *arms.get("latency", ())]
    lossy, clean = (
        {arm.conditions["fan_out"]: arm for arm in packets if arm.conditions["loss_ratio"] == loss}
        for loss in (packet_loss.LOSS, 0.0)
    )
    b = dead.conditions["fan_out"]
    found = packet_loss.assess(packets, quick=quick) + node_failure.assess(dead, lossy[b], clean[b])
    dying = [*lossy.values(), *arms.get("infect_and_die", ()), *arms.get("early_death", ())]
    return found + die_out.add_missing_parts(die_out.assess(dying, _first_rounds(rng)))


def _grouped(cells: Any) -> list[list[Cell]]:
    groups: dict[Any, list[Cell]] = {}
    for cell in cells:
        groups.setdefault((cell.loss_ratio, cell.options["fan_out"]), []).append(cell)
    return list(groups.values())


def _arm(
    group: list[Cell], pools: dict[Any, reference.Sample], name: str, rng: Any, stretch: float
) -> ComparableRuns:
    frames = []
    for cell in group:
        pool = pools[name, cell.index]
        chosen = rng.integers(0, POOL, cell.run.repeats)
        frames.append(
            pd.DataFrame(
                {
                    "nodes": cell.nodes,
                    "rounds_to_all": pool.rounds_to_all[chosen] * stretch,
                    "sends_to_last_infection": pool.sends[chosen],
                    "reach": pool.reach[chosen],
                    "infected_at": [*pool.infected_at[chosen, : pool.alive] * stretch],
                    "directory": 0,
                }
            )
        )
    cell = group[0]
    conditions = {
        "evidence": "emulated",
        "topology": cell.topology,
        "subnets": 2,
        "timing": cell.timing,
        **{key: cell.options[key] for key in ("fan_out", "replacement", "retention")},
        "loss_ratio": cell.loss_ratio,
        "faults": describe(cell.faults),
    }
    rows = pd.concat(frames, ignore_index=True).assign(voided=False, unhealthy="")
    return ComparableRuns("push", conditions, rows, faults=cell.faults)


def _first_rounds(rng: Any) -> Any:
    """How many the source's own round reaches, and who of them dies out: by the limit's law."""

    def draw(arm: ComparableRuns, infected: int) -> estimates.Proportion:
        b, loss = int(arm.conditions["fan_out"]), float(arm.conditions["loss_ratio"])
        reached = rng.binomial(b, 1 - loss, len(arm.rows))
        trials = int((reached == infected).sum())
        chance = die_out.infect_and_die_extinction(b, loss) ** infected
        return estimates.Proportion(int(rng.binomial(trials, chance)), trials)

    return draw


def shown(frame: pd.DataFrame, markdown: bool) -> str:
    if not markdown:
        return frame.to_string(index=False)
    lines = [list(frame.columns), ["---"] * len(frame.columns)]
    lines += [[str(value) for value in row] for row in frame.itertuples(index=False)]
    return "\n".join("| " + " | ".join(map(str, line)) + " |" for line in lines)


if __name__ == "__main__":
    main()
