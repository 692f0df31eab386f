"""Checks printed numbers against the values of runs, with tests of its own."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from itertools import permutations
from statistics import fmean, stdev

from scipy.special import stdtr

from tests.generated.recount import Cell
from tests.generated.screen import NUMBER, number, require, shows

FAILURES = ("residue", "outdated", "misled")
"""The metrics that are 0 if all went well. For the other shares, that is 1."""


def numbers_in(text: str) -> list[str]:
    return re.findall(NUMBER, text)


def check_numbers(texts: Sequence[str], values: Sequence[float], what: str) -> None:
    """A sentence has at least two significant digits."""
    pairs = zip(texts, values, strict=True)
    right = all(shows(text, value, 0.05 * abs(value)) for text, value in pairs)
    require(right, f"{what} is {[round(value, 4) for value in values]}, not {list(texts)}")


def check_range(text: str, values: Sequence[float], what: str, whole: float = math.nan) -> None:
    """A part of a `whole` has at least one decimal. It looks like nothing or all only if it is."""
    ends = numbers_in(text)
    texts, extremes = (ends[0], ends[-1]), [min(values), max(values)]
    if re.search(r"[\d%] and \d", text):
        require(len(values) == 2, f"two figures for {len(values)} cells")
        extremes = [*values]
    if math.isnan(whole):
        check_numbers(texts, extremes, what)
        return
    for end, value in zip(texts, extremes, strict=True):
        exact = number(end) in (0, whole)
        require(shows(end, value, 0 if exact else 0.05), f"{what} is {extremes}, not {text}")


def mean_of(cell: Cell, metric: str) -> float:
    values = cell.values(metric)
    require(values, f"{cell} has no {metric}")
    return fmean(values)


def is_whole(cell: Cell, metric: str) -> bool:
    return mean_of(cell, metric) == (0 if metric in FAILURES else 1)


def is_clearly_below(mine: Sequence[float], theirs: Sequence[float], alpha: float) -> bool:
    """Whether chance is no explanation. Runs without scatter have only their order to show it."""
    if all(max(each) - min(each) < 1e-9 for each in (mine, theirs)):
        orders = math.comb(len(mine) + len(theirs), len(mine))
        return mine[0] < theirs[0] * (1 - 1e-4) and 1 / orders <= alpha
    return is_below(mine, theirs, -1e-4 * fmean(theirs), alpha)


def check_unclear(samples: Sequence[Sequence[float]], alpha: float = 0.025) -> None:
    require(min(len(samples), *map(len, samples)) > 1, "nothing could be tested")
    clear = any(is_clearly_below(*pair, alpha) for pair in permutations(samples, 2))
    require(not clear, f"the difference is clear: {samples}")


def is_below(
    mine: Sequence[float], theirs: Sequence[float], margin: float = 0, alpha: float = 0.05
) -> bool:
    """Whether one mean is below another one plus a margin, by Welch's test."""
    if min(len(mine), len(theirs)) < 2:
        return False
    shares = [(stdev(each) ** 2 / len(each), len(each) - 1) for each in (mine, theirs)]
    gap, variance = fmean(theirs) + margin - fmean(mine), sum(share for share, _ in shares)
    if variance < 1e-18:
        return gap > 1e-9
    df = variance**2 / sum(share**2 / each for share, each in shares)
    return bool(stdtr(df, gap / math.sqrt(variance)) >= 1 - alpha)
