"""Mean-field models of rumor mongering: how many nodes it misses, and how much traffic it sends.

Model: fractions s susceptible, i infective (gossiping), the rest removed, with one uniform partner
a cycle [Demers et al., Epidemic algorithms for replicated database maintenance, PODC 1987 and
Xerox CSL-89-1, section 1.4]. The differential equations leave out cycles and fluctuations; the
recurrence of `push_coin_residue` keeps the cycles.
"""

from math import exp, expm1


def feedback_coin_residue(k: float) -> float:
    """The fraction never reached when an unnecessary contact ends the gossip with chance 1/k.

    ds/dt = -si, di/dt = si - (1-s)i/k give s = e^(-(k+1)(1-s)). Domain: k > 0.
    feedback_coin_residue(1) = 0.2032, feedback_coin_residue(2) = 0.0595
    """
    _check_k(k)
    return _solve_final_size(k + 1.0)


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
