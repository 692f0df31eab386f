"""Whether a protocol draws the receivers of its messages as it declares (`Message.DRAWN`)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from agents.api import Send
from agents.registry import Plugin
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import Schedule

if TYPE_CHECKING:
    from testbed.analysis.theory.target_laws import Ints

NODES, SUBNETS = 12, 3
ENOUGH = 2000
"""Number of draws to test. They nearly always reveal a node that is never chosen, or chosen twice
as often."""
LONGEST_S, STEP_S = 120.0, 5.0
"""Longest time of the run. If a protocol has drawn fewer receivers by then, these are tested."""
LEAST_P = 1e-6
"""The share of checks that fail although the draws are right."""

CALM = Schedule(
    nodes=NODES,
    subnets=SUBNETS,
    multicasts=tuple((place / 20, place % NODES) for place in range(40)),
)
"""A run without faults in which every node multicasts."""


def violations(plugin: Plugin, options: object) -> list[str]:
    """Deviations from the declared law in a run without faults; none if the protocol declares no
    law."""
    problems = []
    for law in sorted({message.DRAWN for message in plugin.messages.values()} - {""}):
        world = Sandbox(plugin, options, CALM)
        drawn: list[tuple[int, int, int]] = []
        while len(drawn) < ENOUGH and world.now < LONGEST_S:
            world.advance(world.now + STEP_S)
            drawn = [
                (me, action.to, action.message.round)
                for me, action in world.actions
                if isinstance(action, Send)
                and isinstance(action.to, int)
                and law == action.message.DRAWN
            ]
        if drawn:
            import numpy as np  # most protocols of users declare no law, and need no numpy

            problems += _wrong(law, np.array(drawn), bool(getattr(options, "replacement", True)))
    return problems


def _wrong(law: str, drawn: Ints, replacement: bool) -> list[str]:
    """`drawn` has a row for each draw, in order: sender, receiver, the sender's round."""
    import numpy as np

    from testbed.analysis.theory import target_laws

    senders, receivers, rounds = drawn[np.argsort(drawn[:, 0], kind="stable")].T
    free = (senders[1:] == senders[:-1]) & (replacement | (rounds[1:] != rounds[:-1]))
    chances = [target_laws.chances(law, view.me, view.groups) for view in CALM.views]
    fits = target_laws.fits(chances.__getitem__, senders, receivers, np.flatnonzero(free) + 1)
    if impossible := fits["targets"].impossible:
        return [
            f"{impossible} of {len(drawn)} receivers are not allowed by DRAWN = {law!r}, such as "
            "the sender itself"
        ]
    return [
        f"the {name} of {fit.draws} receivers do not follow DRAWN = {law!r} (p = {fit.p:.1g})"
        for name, fit in fits.items()
        if fit.p < LEAST_P
    ]
