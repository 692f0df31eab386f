"""C7 on runs as hosts would leave them: right ones are supported, wrong ones are not."""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import Any

import numpy as np
import pandas as pd
import pytest

from testbed.analysis.stats.estimates import Proportion
from testbed.claims.lecture import die_out
from testbed.experiment.faults import Fault, describe
from testbed.simulator.oracles import reference
from testbed.verdicts import verdict
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import INCONCLUSIVE, REFUTED, SUPPORTED, Finding

pytestmark = pytest.mark.long

SIZES = {8: 400, 16: 300, 32: 200, 64: 120, 128: 60}


def arm(
    loss_ratio: float,
    fan_out: int = 2,
    faults: tuple[Fault, ...] = (),
    *,
    stated_loss: float | None = None,
    sizes: Mapping[int, int] = SIZES,
    retention: str = "forever",
    **drawn: Any,
) -> ComparableRuns:
    """An arm of epidemics that the reference draws; `stated_loss` is what the runs claim."""
    frames = []
    for nodes, runs in sizes.items():
        given = {key: value(nodes) if callable(value) else value for key, value in drawn.items()}
        sample = reference.sample(nodes, fan_out, runs=runs, seed=5, loss_ratio=loss_ratio, **given)
        columns = {"rounds_to_all": sample.rounds_to_all, "reach": sample.reach}
        columns["sends_to_last_infection"] = sample.sends
        columns["infected_at"] = [*sample.infected_at[:, : sample.alive]]
        frames.append(pd.DataFrame({"nodes": nodes, **columns}))
    conditions = {
        "evidence": "emulated",
        "topology": "two_subnets",
        "subnets": 2,
        "timing": "free",
        "fan_out": fan_out,
        "replacement": True,
        "retention": retention,
        "loss_ratio": loss_ratio if stated_loss is None else stated_loss,
        "faults": describe(faults),
    }
    rows = pd.concat(frames, ignore_index=True).assign(voided=False, unhealthy="", directory=0)
    return ComparableRuns("push", conditions, rows, faults=faults)


def verdicts(findings: list[Finding]) -> dict[str, str]:
    return {row.part: row.verdict for row in verdict.decide(findings, {})}


def dying(fan_out: int, *, loss_ratio: float = 0.5, **drawn: Any) -> ComparableRuns:
    given = {"sizes": {64: 1500}, "retention": "infect_and_die", "replacement": False, **drawn}
    return arm(loss_ratio, fan_out, stated_loss=0.5, **given)


def crashing(ratio: float) -> ComparableRuns:
    return arm(
        0.0, 2, die_out.CRASHES, sizes={64: 1500}, crash_ratio=ratio, replacement=False, horizon=8.0
    )


def first_round(falls: bool) -> Any:
    """Runs that died out by how many their source reached: as q0^m, or as q0 whatever m."""

    def after(_: ComparableRuns, infected: int) -> Any:
        chance = 0.236 ** (infected if falls else 1)
        return Proportion(round(700 * chance), 700)

    return after


def test_early_deaths_as_predicted_support_c7() -> None:
    arms = [arm(0.5, b, sizes={64: 800}) for b in (2, 4)]
    arms += [dying(3, rounds=1), dying(4, rounds=1), crashing(0.2)]
    rows = verdicts(die_out.assess(arms, first_round(falls=True)))
    assert set(rows.values()) == {SUPPORTED}
    assert len(rows) == 6


def test_wrong_deaths_refute_each_part_of_c7() -> None:
    arms = [arm(0.5, 2, sizes={64: 800}, rounds=3), dying(3), dying(4), crashing(0.01)]
    rows = verdicts(die_out.assess(arms, first_round(falls=False)))
    del rows[die_out.SELDOM]
    assert set(rows.values()) == {REFUTED}
    assert len(rows) == 5


@pytest.mark.parametrize(
    ("loss_ratio", "rounds", "expected"),
    [(0.9, 1, REFUTED), (0.4, 1, SUPPORTED), (0.5, 9, INCONCLUSIVE)],
)
def test_an_epidemic_dies_out_seldom_but_not_never(
    loss_ratio: float, rounds: int, expected: str
) -> None:
    """With 40% loss fewer die out than theory says for 50%, but the lecture names no share."""
    runs = dying(4, rounds=rounds, loss_ratio=loss_ratio)
    found = die_out.assess([runs], first_round(falls=True))
    assert verdicts(found)[die_out.SELDOM] == expected


def test_multicasts_that_share_their_dead_nodes_are_still_independent() -> None:
    """Given the dead, the law of T does not depend on who they are: one draw of the dead or many.

    The spread of batch means tells: were there a common part, it would exceed that of shuffled
    batches. 40 batches of 25 epidemics each, drawn with one set of dead nodes a batch.
    """
    rng = Random(8)
    times = np.array([_batch(rng) for _ in range(40)])
    between = times.mean(axis=1).var(ddof=1)
    shuffled = np.random.default_rng(1).permuted(times.ravel()).reshape(times.shape)
    expected = shuffled.var(ddof=1) / 25
    # A variance of 40 batches has a relative standard error of sqrt(2/39) = 0.23.
    assert between / expected == pytest.approx(1.0, abs=5 * 0.23)


def _batch(rng: Random) -> list[float]:
    dead = set(rng.sample(range(32), 16))
    return [_time_with_dead(dead, rng) for _ in range(25)]


def _time_with_dead(dead: set[int], rng: Random) -> float:
    """Synchronous push of fan-out 2 from a random survivor until all survivors have it."""
    alive = [node for node in range(32) if node not in dead]
    has, rounds = {rng.choice(alive)}, 0
    while len(has) < len(alive):
        rounds += 1
        hit = {rng.choice([n for n in range(32) if n != me]) for me in has for _ in range(2)}
        has |= hit - dead
    return float(rounds)
