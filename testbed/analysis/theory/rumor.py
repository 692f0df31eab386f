"""Mean fields of rumor mongering: how many nodes it never reaches, and at what traffic.

Model: fractions s susceptible, i infective (gossiping), the rest removed, with one uniform partner
a cycle [Demers et al., Epidemic algorithms for replicated database maintenance, PODC 1987 and
Xerox CSL-89-1, section 1.4]. The differential equations leave out cycles and fluctuations; the
recurrences of `push_coin_residue` and `push_counter_residue` keep the cycles.
"""

from __future__ import annotations

from math import exp, expm1, log

import numpy as np


def feedback_coin_residue(k: float) -> float:
    """The fraction never reached when an unnecessary contact ends the gossip with chance 1/k.

    ds/dt = -si, di/dt = si - (1-s)i/k give s = e^(-(k+1)(1-s)). Domain: k > 0.
    feedback_coin_residue(1) = 0.2032, feedback_coin_residue(2) = 0.0595
    """
    _check_k(k)
    return _solve_final_size(k + 1.0)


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


def push_coin_residue(k: float, nodes: int) -> float:
    """The residue of push with feedback and coin, by cycles: the recurrence of the means.

    Contacts of one cycle do not know of each other, so several may be useful at the same node. That
    leaves out fewer nodes than the differential equations, in which contacts follow one another.
    push_coin_residue(1, 1000) = 0.1745, push_coin_residue(2, 1000) = 0.0499
    """
    _check_k(k)
    if nodes < 2:
        raise ValueError(f"nodes = {nodes} is less than 2")
    susceptible, active = 1.0 - 1.0 / nodes, 1.0 / nodes
    while active > 1e-12:
        infected = -susceptible * expm1(-active)
        susceptible, active = (
            susceptible * exp(-active),
            infected + active * (1.0 - (1.0 - susceptible) / k),
        )
    return susceptible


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


def _solve_final_size(strength: float) -> float:
    """Returns the smallest root of s = exp(-strength (1-s)); 1 up to strength 1."""
    if strength <= 1.0:
        return 1.0
    susceptible = 0.0
    while (after := exp(-strength * (1.0 - susceptible))) - susceptible > 1e-15:
        susceptible = after
    return susceptible


def _check_k(k: float) -> None:
    if not k > 0:
        raise ValueError(f"k = {k} is not above 0")
