"""The probability that an epidemic dies out while it is small.

Model: a branching process. In a large group the first infected nodes do not contact each other, so
all of them have independent, identically distributed offspring. The extinction probability is the
smallest root of z = f(z), f the offspring's generating function [Harris, The Theory of Branching
Processes, 1963, I.6]. Leaves out: targets that are drawn twice, which matters once the infected are
a fair part of the group.
"""

from collections.abc import Callable

from testbed.simulator.rounds.distinct_hits import check_ratio

# For a critical process, the iteration approaches 1 like 1/steps. This many steps limit the error
# to 1e-5.
_MAX_STEPS = 200_000


def infect_and_die_extinction(fan_out: int, loss_ratio: float = 0.0, sources: int = 1) -> float:
    """The probability that a rumor dies out early when each node gossips one round only.

    z = (1-q+qz)^b, to the power of the number of sources. Domain: fan_out >= 1.
    infect_and_die_extinction(4, loss_ratio=0.5) = 0.0874
    """
    _check_parameters(fan_out, loss_ratio, sources)
    kept = 1.0 - loss_ratio
    if fan_out * kept <= 1.0:
        return 1.0 if fan_out > 1 or kept < 1.0 else 0.0
    return _solve_extinction(lambda z: (loss_ratio + kept * z) ** fan_out) ** sources


def crash_extinction(
    fan_out: int, crash_ratio: float, loss_ratio: float = 0.0, sources: int = 1
) -> float:
    """The probability of dying out early when infected nodes gossip on until they crash.

    An infected node crashes with `crash_ratio` at the start of every round, before it sends:
    z = f + (1-f) z (1-q+qz)^b. crash_extinction(2, crash_ratio=0.1) = 0.1009
    """
    _check_parameters(fan_out, loss_ratio, sources)
    check_ratio("crash_ratio", crash_ratio)
    if crash_ratio == 0.0:
        return 0.0
    kept, stays = 1.0 - loss_ratio, 1.0 - crash_ratio
    if stays * (1.0 + fan_out * kept) <= 1.0:
        return 1.0
    return (
        _solve_extinction(lambda z: crash_ratio + stays * z * (loss_ratio + kept * z) ** fan_out)
        ** sources
    )


def _solve_extinction(offspring: Callable[[float], float]) -> float:
    """Returns the smallest fixed point in 0..1 of a generating function, by iterating from 0."""
    chance = 0.0
    for _ in range(_MAX_STEPS):
        after = offspring(chance)
        if after - chance < 1e-15:
            return after
        chance = after
    return chance


def _check_parameters(fan_out: int, loss_ratio: float, sources: int) -> None:
    check_ratio("loss_ratio", loss_ratio)
    if fan_out < 1 or sources < 1:
        raise ValueError(f"fan_out = {fan_out} and sources = {sources} must be at least 1")
