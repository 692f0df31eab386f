"""Lets a validation test its claims early, without a higher error rate.

A validation that stops as soon as its claims are decided needs fewer runs, but tests several times.
Each of these interim analyses is called a *look*.

With 5% at each of three looks, 11% of the validations would err. So the error rate is divided among
the looks beforehand [Lan & DeMets 1983]: up to a share t of the runs, alpha t^3 may be spent
[Jennison & Turnbull 2000, 7.2], which leaves most for the end.

A look may use the increase since the previous look. The sum is alpha by Bonferroni's inequality,
for any tests and any dependence between the looks. So Holm's procedure can be used at each look.
Sharper bounds use this dependence. They would raise the last look from 0.035 to 0.042, but hold
only for normal increments and a single test.
"""

from collections.abc import Sequence

POWER = 3.0
"""The power of t. After half of the runs, an eighth of the error rate may be spent."""

DOUBLING = (0.8, 0.1, 0.05, 0.05)
"""The shares of the error rate for looks that each double the runs. The first decides almost
always. Doubling the runs gains more power than the smaller shares cost."""

DOUBLING_ONCE = (0.8, 0.2)
"""The same for only two looks."""


def allocate_error_rate(looks: Sequence[float], alpha: float) -> list[float]:
    """Returns the error rate that each interim analysis (look) may use. `looks` are rising shares
    of the runs, and the last one is 1.

    allocate_error_rate([1/3, 2/3, 1], 0.05) = [0.0019, 0.0130, 0.0352]
    """
    before = (0.0, *looks[:-1])
    if not looks or looks[-1] != 1 or any(b >= a for b, a in zip(before, looks, strict=True)):
        raise ValueError(
            f"looks {tuple(looks)}: give increasing fractions of the runs, ending with 1"
        )
    return [alpha * (a**POWER - b**POWER) for b, a in zip(before, looks, strict=True)]


def count_new_runs(total: int, looks: Sequence[float], place: int) -> int:
    """Returns how many of the `total` runs are added for the interim analysis with the index
    `place`; at least one. `looks` has the share of the runs that is done at each analysis.

    count_new_runs(100, [0.25, 0.5, 1.0], 2) = 50
    """
    before = looks[place - 1] if place else 0.0
    return max(1, round(total * looks[place]) - round(total * before))
