"""Tests whether the measured loss agrees with the configured loss, apart from chance.

There is one exact binomial test for each ratio, over all packets of a network. Separate tests of
each run would void correct runs with unusual losses, and so bias the others. The number of packets
itself depends on the losses, because runs end when all nodes have the multicast, and protocols
repeat lost packets. That does not invalidate the test: the losses in excess of the ratio are a
martingale, so large deviations are just as rare.
"""

from collections.abc import Mapping

import scipy

FALSE_ALARM = 1e-6
"""The error rate for all ratios of one network. A full validation builds some 100 networks."""


def describe_wrong_ratios(by_ratio: Mapping[float, tuple[int, int]]) -> list[str]:
    """Returns a message for each configured loss ratio that the measured loss contradicts.
    `by_ratio` maps each ratio to its numbers of dropped and offered packets."""
    return [
        f"configured loss {ratio:g}, measured {dropped / offered:.4g}, n = {offered:,}: this "
        "difference is very unlikely to be random; has tc or another program changed the loss? "
        "benchmarks/impairments.py tests this kernel's loss backends"
        for ratio, (dropped, offered) in sorted(by_ratio.items())
        if offered and p_value(dropped, offered, ratio) < FALSE_ALARM / len(by_ratio)
    ]


def p_value(dropped: int, offered: int, ratio: float) -> float:
    """Returns the p-value of an exact two-sided binomial test: twice the smaller tail. p_value(8,
    10, 0.5) = 0.109"""
    fewer = scipy.special.bdtr(dropped, offered, ratio)
    more = scipy.special.bdtrc(dropped - 1, offered, ratio) if dropped else 1.0
    return min(1.0, 2 * float(min(fewer, more)))
