"""Parses the growth rates ("laws") that a user can claim, such as O(log N), and says which network
sizes are needed to test them."""

import math
import re
from collections.abc import Collection
from itertools import combinations, pairwise
from operator import itemgetter

from testbed.errors import UsageError

CONSTANT, LOG, LINEAR = "O(1)", "O(log N)", "O(N)"
LAWS = (CONSTANT, LOG, "O(sqrt N)", LINEAR, "O(N log N)", "O(N^2)")
"""From the slowest."""

MIN_SIZES, MIN_SPAN = 4, 16
"""The sizes that are tested, and the least ratio of the largest to the smallest. With less, a step
of a staircase looks like a faster law."""
_BEST_SPAN = 64
"""Still smaller networks say little about the asymptotic growth."""
_MIN_STEP = 1.5
"""The least ratio of two sizes that both count. Every law predicts the mean at 256 hosts from that
at 240."""
MIN_LOG_HOSTS = 1024
"""Up to 256 hosts, no test can distinguish log N from the N^(1/3) rounds of a 3-D torus."""

ONLY_UPPER = (
    "only big-O claims can be tested, because a few group sizes can bound a growth rate from "
    "above, but not from below"
)

_N = r"(n|\(n\))"
_LOG_NAME = "(log(_?2|_?10|₂)?|ln|lg)"
_LOG = _LOG_NAME + _N
_SPELLINGS = (
    "1|const(ant)?",
    f"{_LOG}|logarithmic",
    rf"(sqrt|√){_N}|n\^(0?\.5|\(0?\.5\)|\(1/2\))",
    "n|linear",
    f"n[*·×]?{_LOG}",
    r"n(\^2|\^\(2\)|²|[*·×]n)|quadratic",
)


def parse(text: str) -> str:
    """Returns the standard name of a growth law, such as "O(log N)" for `ln n`; "" if the text
    names no known law."""
    plain = re.sub(r"[\s\\]", "", text.lower()).replace("**", "^")
    plain = re.sub(r"^o\((.*)\)$", r"\1", plain.replace("{", "(").replace("}", ")"))
    spelt = (law for law, form in zip(LAWS, _SPELLINGS, strict=True) if re.fullmatch(form, plain))
    is_little_o = text.lstrip().startswith("o")  # o(N) excludes N, so it is another claim
    return "" if is_little_o else next(spelt, "")


def read(text: str, place: str) -> str:
    """Returns the standard name of the growth law in a text. Raises `UsageError` for an unknown
    law; `place` begins its message."""
    if law := parse(text):
        return law
    plain = re.sub(r"[\s\\]", "", text.lower())
    other = re.fullmatch(r"(?:θ|ω|o|theta|omega)\((.*)\)", plain)
    if other and (law := parse(other[1])):
        raise UsageError(f"{place}: {ONLY_UPPER}; write {law}")
    if law := _round_up_log_log(other[1] if other else plain):
        hint = ". `testbed validate C10` tests it for pull" if law == LOG else ""
        raise UsageError(
            f"{place}: log log N grows by only 50% from 16 to 256 hosts, so these sizes cannot "
            f"distinguish it from other growth rates; claim {law}{hint}"
        )
    raise UsageError(
        f"{place}: {text!r} is not a known growth rate; choose one of {', '.join(LAWS)}, or use "
        "<= or >= for a numeric bound or a comparison"
    )


def _round_up_log_log(plain: str) -> str:
    """Returns the slowest known law that bounds a formula with log log N; "" if there is none."""
    term = re.search(rf"([*·×/+]?){_LOG_NAME}({_LOG}|\({_LOG}\))[*·×]?", plain)
    if not (term and (rest := parse(plain.replace(term[0], "", 1) or "1"))):
        return ""
    is_faster = rest == CONSTANT or term[1] not in ("/", "+")
    return next(iter(LAWS[LAWS.index(rest) + is_faster :]), "")


def drop_close_sizes(sizes: Collection[int]) -> list[int]:
    """Returns the group sizes that are at least a factor of 1.5 apart, in ascending order. Of two
    close sizes, the larger is kept."""
    spaced: list[int] = []
    for nodes in sorted(sizes, reverse=True):
        if not spaced or _MIN_STEP * nodes <= spaced[0]:
            spaced.insert(0, nodes)
    return spaced


def choose_tested_sizes(sizes: Collection[int]) -> list[int]:
    """Returns the four sizes on which a growth law is tested; none if there are too few. They are
    spread as evenly as possible over the largest factor of 64."""
    if lacks_sizes(sizes):
        return []
    *smaller, largest = drop_close_sizes(sizes)
    if largest < MIN_SPAN * smaller[0]:
        smaller[0] = min(sizes)  # it was dropped in favour of a slightly larger size
    step = min(_BEST_SPAN, largest / smaller[0]) ** (1 / (MIN_SIZES - 1))

    def measure_unevenness(chosen: tuple[int, ...]) -> float:
        aims = (largest / step**steps for steps in range(MIN_SIZES - 1, 0, -1))
        return sum(math.log(n / aim) ** 2 for n, aim in zip(chosen, aims, strict=True))

    choices = [c for c in combinations(smaller, MIN_SIZES - 1) if MIN_SPAN * c[0] <= largest]
    return [*min(choices, key=measure_unevenness), largest]


def explain_too_few_sizes(sizes: Collection[int]) -> str:
    """Returns why these group sizes allow no verdict on a growth law; "" if they do."""
    if len(sizes) < MIN_SIZES or max(sizes) < MIN_SPAN * min(sizes):
        return f"a verdict needs {MIN_SIZES} sizes, the largest {MIN_SPAN} times the smallest"
    if len(drop_close_sizes(sizes)) < MIN_SIZES:
        return f"a verdict needs {MIN_SIZES} sizes that are a factor of {_MIN_STEP} or more apart"
    return ""


def lacks_sizes(sizes: Collection[int]) -> bool:
    return bool(explain_too_few_sizes(sizes))


def complete_sizes(
    sizes: Collection[int], law: str, subnets: int = 0, fan_out: int = 0
) -> list[int]:
    """Returns the group sizes plus the further sizes that a verdict on the growth law needs,
    sorted. It prefers small groups, which are cheap, but each added one has at least 8 hosts, fills
    the subnets and gives each host `fan_out` peers."""
    found = {*sizes}
    while law == LOG and max(found) < MIN_LOG_HOSTS:
        found.add(max(found) * (4 if 2 * max(found) < MIN_LOG_HOSTS else 2))
    least = max(8, subnets, fan_out + 1)
    while lacks_sizes(found):
        gaps = [(larger // n, n) for n, larger in pairwise(sorted(found)) if larger >= 4 * n]
        if min(found) // 4 >= max(least, max(found) / _BEST_SPAN):  # a wide span needs fewer runs
            found.add(min(found) // 4)
        elif gaps and len(drop_close_sizes(found)) < MIN_SIZES:
            factor, lower = max(gaps, key=itemgetter(0))  # of equal ones, the cheapest
            found.add(lower * 2 ** int(math.log2(factor) / 2))  # near the middle of the widest gap
        elif min(found) // 2 >= least:
            found.add(min(found) // 2)
        else:
            found.add(2 * max(found))
    return sorted(found)
