"""Formulas from the literature that the tests compare the testbed's models and simulators with.

The slopes are leading terms for large groups in synchronous rounds. Each phase lasts ln N divided
by the logarithm of its growth factor per round [Frieze & Grimmett, Discrete Appl. Math. 10, 1985;
Fountoulakis, Huber & Panagiotou, INFOCOM 2010; Doerr & Kostrygin, ICALP 2017].

`mean_field` takes the chain's mean step in each round [Pittel, SIAM J. Appl. Math. 47(1), 1987].
The residues of rumor mongering are from [Demers et al., PODC 1987, section 1.4].
"""

import math
from collections.abc import Sequence
from math import exp, expm1, inf, log, log1p

import numpy as np
from numpy.typing import NDArray

from testbed.analysis.theory.branching import _solve_extinction
from testbed.analysis.theory.chain import Chain, mean
from testbed.analysis.theory.coupon_collector import _list_infection_probabilities
from testbed.analysis.theory.k_ary_tree import _check_parameters
from testbed.analysis.theory.pull_chain import pull_success_probability
from testbed.analysis.theory.rumor import _check_k, _solve_final_size
from testbed.analysis.theory.srm_star import _count_receivers
from testbed.analysis.theory.uniform_crossings import uniform_crossings
from testbed.simulator.rounds.distinct_hits import (
    check_fan_out,
    check_ratio,
    compute_miss_probability,
)

Floats = NDArray[np.float64]


def push_slope(fan_out: int = 1, loss_ratio: float = 0.0) -> float:
    """Rounds to infect everyone by push, per ln N: 1/ln(1+bq) + 1/(bq).

    Infinite if all datagrams are lost. push_slope() = 2.443, push_slope(1, loss_ratio=0.5) = 4.466
    """
    rate = fan_out * _compute_arrival_ratio(loss_ratio)
    return 1.0 / log1p(rate) + 1.0 / rate if rate > 0.0 else inf


def pull_slope(fan_out: int = 1, loss_ratio: float = 0.0, legs: int = 2) -> float:
    """Rounds to all per ln N for pull: 1/ln(1+kr) - 1/(k ln(1-r)), r = (1-loss_ratio)^legs.

    Without loss the second half takes O(ln ln N), which adds nothing to the slope.
    pull_slope() = 1.443, pull_slope(1, 0.5, legs=1) = 3.909
    """
    success = pull_success_probability(loss_ratio, legs)
    if success == 0.0:
        return inf
    tail = 0.0 if success == 1.0 else -1.0 / (fan_out * log1p(-success))
    return 1.0 / log1p(fan_out * success) + tail


def push_pull_slope(loss_ratio: float = 0.0, legs: int = 2) -> float:
    """Rounds to all per ln N for push-pull with fan-out 1: 1/ln(1+q+r) + 1/(q - ln(1-r)).

    push_pull_slope() = 0.910 = 1/ln 3 [Karp et al. 2000], push_pull_slope(0.5, legs=1) = 2.281
    """
    kept, success = _compute_arrival_ratio(loss_ratio), pull_success_probability(loss_ratio, legs)
    if kept == 0.0:
        return inf
    tail = 0.0 if success == 1.0 else 1.0 / (kept - log1p(-success))
    return 1.0 / log1p(kept + success) + tail


def topology_aware_slope(fan_out: int = 1) -> float:
    """Rounds to all per ln N for topology-aware push over two equal subnets: 2/ln(1+b) + 1/b.

    The rumor grows in the first subnet until about one node a round sends outside, then grows
    and finishes in the second one. topology_aware_slope() = 3.885, which is 1.59 push_slope()
    """
    return 2.0 / log1p(fan_out) + 1.0 / fan_out


def push_residue(nodes: int, rounds: float, fan_out: int = 1, loss_ratio: float = 0.0) -> float:
    """The number of nodes that push has not infected after many rounds.

    N^(1 + bq/ln(1+bq)) e^(-bq t), against the lecture's N^2 e^(-bt) from the continuous model.
    For N = 64..512 and targets that may repeat the exact mean is 0.9 to 1.1 times this for b = 1,
    1.1 to 1.35 times for b = 2, and up to 2.3 times for b = 4.
    push_residue(256, 11, fan_out=2) = 0.00173; the exact mean is 0.00217
    """
    rate = fan_out * _compute_arrival_ratio(loss_ratio)
    if rate == 0.0:
        return float(nodes - 1)
    return float(exp((1.0 + rate / log1p(rate)) * log(nodes) - rate * rounds))


def _compute_arrival_ratio(loss_ratio: float) -> float:
    check_ratio("loss_ratio", loss_ratio)
    return 1.0 - loss_ratio


def mean_field(
    protocol: str,
    nodes: int,
    rounds: int,
    fan_out: int = 1,
    *,
    replacement: bool = False,
    loss_ratio: float = 0.0,
    legs: int = 2,
    crashed: int = 0,
    sources: float = 1.0,
) -> Floats:
    """Returns the number of infected nodes after each of round 0..rounds, by the deterministic
    recurrence for the protocol push, pull or push_pull.

    Parameters as for the chains, at any size; ValueError for another protocol.
    mean_field("push", 64, rounds=6) ends with 36.97; the exact mean is 36.82
    """
    if protocol not in ("push", "pull", "push_pull"):
        raise ValueError(f"protocol = {protocol} is not push, pull or push_pull")
    if not replacement:
        check_fan_out(nodes - 1, fan_out)
    check_ratio("loss_ratio", loss_ratio)
    others, alive = nodes - 1, nodes - crashed
    success = pull_success_probability(loss_ratio, legs)
    draws, sends = (1, fan_out) if replacement else (fan_out, 1)
    unhit_by_one = (1.0 - draws * (1.0 - loss_ratio) / others) ** sends
    curve = np.empty(rounds + 1)
    curve[0] = sources
    for number in range(rounds):
        infected = curve[number]
        left = alive - infected
        if protocol != "pull":
            left *= unhit_by_one**infected
        if protocol != "push":
            asked = min(infected, others)
            left *= compute_miss_probability(
                others, asked, fan_out, success, replacement=replacement
            )[0]
        curve[number + 1] = alive - left
    return curve


def pull_step(susceptible_ratio: float, fan_out: int = 1, success_ratio: float = 1.0) -> float:
    """The fraction still susceptible after one round of pulls, in a large group.

    p_{i+1} = p_i (1 - r + r p_i)^k, r the success of a pull; without loss p_i^(k+1), the
    lecture's recurrence [Demers et al. 1987, 1.3]. Domain: 0 <= susceptible_ratio <= 1.
    pull_step(0.1, fan_out=2) = 0.001; with success_ratio=0.5 it is 0.03025
    """
    check_ratio("susceptible_ratio", susceptible_ratio)
    check_ratio("success_ratio", success_ratio)
    kept = 1.0 - success_ratio + success_ratio * susceptible_ratio
    return float(susceptible_ratio * kept**fan_out)


def blind_coin_residue(k: float) -> float:
    """The residue if every contact, needed or not, ends the gossip with chance 1/k.

    ds/dt = -si, di/dt = si - i/k give s = e^(-k(1-s)), 1 up to k = 1: then it never takes off.
    blind_coin_residue(1) = 1, blind_coin_residue(2) = 0.2032
    """
    _check_k(k)
    return _solve_final_size(k)


def infective_fraction(susceptible: float, k: float) -> float:
    """Returns the fraction of the nodes that gossip while the fraction `susceptible` lacks the
    rumor, if an unnecessary contact ends a node's gossip with chance 1/k.

    i(s) = (k+1)/k (1-s) + (1/k) ln s. infective_fraction(0.5, 1) = 0.3069, the maximum for k=1
    """
    _check_k(k)
    if not 0.0 < susceptible <= 1.0:
        raise ValueError(f"susceptible = {susceptible} is not within 0 (excluded)..1")
    return (k + 1.0) / k * (1.0 - susceptible) + log(susceptible) / k


def residue_of_traffic(traffic: float) -> float:
    """The residue of any push without connection limit that sent `traffic` updates a node: e^-m.

    residue_of_traffic(3.3) = 0.0369
    """
    if traffic < 0:
        raise ValueError(f"traffic = {traffic} is negative")
    return exp(-traffic)


def residue_of_limited_traffic(traffic: float) -> float:
    """The least residue of push with a connection limit of 1 and no hunting: e^(-m/(1-1/e)).

    A node that several call takes one call, and the rejected send nothing: a cycle with a
    fraction i active leaves e^(-i) of the susceptible at a traffic of 1 - e^(-i). If all were
    active in every cycle this would be the residue; it lies between this and e^(-m).
    residue_of_limited_traffic(3.3) = 0.0054
    """
    if traffic < 0:
        raise ValueError(f"traffic = {traffic} is negative")
    return exp(traffic / expm1(-1.0))


def push_counter_residue(k: int, nodes: int) -> float:
    """The residue of push with feedback and counter, by cycles: the recurrence of the means.

    A contact is useful if its partner was susceptible at the cycle's start and then resets the
    counter; the k-th unnecessary one in a row ends the gossip.
    push_counter_residue(1, 1000) = 0.1745, push_counter_residue(2, 1000) = 0.0368
    """
    _check_k(k)
    if nodes < 2:
        raise ValueError(f"nodes = {nodes} is less than 2")
    susceptible = 1.0 - 1.0 / nodes
    stages = np.zeros(k)
    stages[0] = 1.0 / nodes
    while (active := float(stages.sum())) > 1e-12:
        after = np.zeros(k)
        after[1:] = stages[:-1] * (1.0 - susceptible)
        after[0] += active * susceptible - susceptible * expm1(-active)
        susceptible *= exp(-active)
        stages = after
    return susceptible


def sd_sends(nodes: int, loss_ratio: float = 0.0) -> float:
    """Standard deviation of the sends up to the last infection; it stays near 1.28 N for large N.

    Domain: as `mean_sends`.
    sd_sends(64) = 78.5
    """
    return math.sqrt(sum((1 - p) / p**2 for p in _list_infection_probabilities(nodes, loss_ratio)))


def count_cut_off(nodes: int, arity: int, failed: int = 1) -> int:
    """Returns how many nodes miss a multicast when `failed` does not forward: itself and all below
    it.

    count_cut_off(15, 2) = 7; the root's failure cuts off everybody
    """
    _check_parameters(nodes, arity)
    if not 0 <= failed < nodes:
        raise ValueError(f"failed = {failed} is not within 0..{nodes - 1}")
    first, last, total = failed, failed, 0
    while first < nodes:
        total += min(last, nodes - 1) - first + 1
        first, last = first * arity + 1, last * arity + arity
    return total


def uniform_exponent(sizes: Sequence[int]) -> float:
    """The log-log slope of the crossings of two equal subnets over `sizes`: just below 1.

    Finite groups keep it there, since a node cannot pick itself. Domain: two different sizes or
    more. uniform_exponent([16, 32, 64, 128, 256]) = 0.979
    """
    if len(set(sizes)) < 2:
        raise ValueError(f"sizes = {list(sizes)}: a slope needs two different sizes")
    load = [uniform_crossings((n - n // 2, n // 2)) for n in sizes]
    return float(np.polyfit([math.log(n) for n in sizes], np.log(load), 1)[0])


def infect_and_die_reach(fan_out: float, loss_ratio: float = 0.0) -> float:
    """The fraction that infect-and-die reaches in a large group when it does not die out early.

    The largest root of r = 1 - exp(-b q r) [Kermack & McKendrick 1927; Eugster et al., IEEE
    Computer 37(5), 2004]. It is 0.7968 for b = 2, and for b = 4 with 50% loss.
    """
    check_ratio("loss_ratio", loss_ratio)
    if fan_out < 0:
        raise ValueError(f"fan_out = {fan_out} is negative")
    offspring = fan_out * (1.0 - loss_ratio)
    if offspring <= 1.0:
        return 0.0
    return 1.0 - _solve_extinction(lambda z: exp(-offspring * (1.0 - z)))


def mean_infected(chain: Chain, rounds: int) -> Floats:
    """The expected number of infected nodes after each of round 0..rounds."""
    curve: Floats = chain.infected(rounds) @ np.arange(chain.alive + 1)
    return curve


def sd(pmf: Floats) -> float:
    """The standard deviation of a distribution over 0, 1, 2, ...: sd([0, 0.5, 0.5]) = 0.5"""
    values = np.arange(len(pmf))
    return float(np.sqrt(pmf @ (values - mean(pmf)) ** 2))


def tree_depth(nodes: int, arity: int) -> int:
    """Hops from the root of a K-ary tree to its deepest node: tree_depth(1000, 2) = 9

    Domain: nodes >= 1, arity >= 2.
    """
    _check_parameters(nodes, arity)
    hops, node = 0, nodes - 1
    while node:
        node, hops = (node - 1) // arity, hops + 1
    return hops


def srm_request_delay(group: int, c1: float, c2: float) -> float:
    """The expected time to the first request, in one-way delays d: C1 + C2/group.

    srm_request_delay(64, c1=2, c2=2) = 2.031
    """
    receivers = _count_receivers(group, c2)
    return c1 + c2 / (receivers + 1)
