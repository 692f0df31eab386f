"""The faults of a run from second 10 to second 20, with rounds of a second."""

from __future__ import annotations

import pytest

from testbed.live.changes import Change
from testbed.live.saving.recorded_faults import RecordedFaults, convert_to_faults
from topologies import catalog
from topologies.graph import Impairment

GRAPH = catalog.build("two_subnets", hosts=4)


def at(time_s: float, kind: str, **fields) -> Change:
    return Change(kind, "words", time_ns=round(time_s * 1e9), **fields)


def loss(time_s: float, ratio: float, *way: str) -> Change:
    return at(time_s, "weather", impairments={way: Impairment(loss_ratio=ratio)})


def recorded(changes: list[Change]) -> RecordedFaults:
    return convert_to_faults(changes, GRAPH, 10**10, 2 * 10**10, 1.0)


@pytest.mark.parametrize(
    ("changes", "faults", "correct"),
    [
        ([at(1, "partition", sides=((0,),)), at(2, "heal"), at(21, "kill", nodes=(1,))], [], 4),
        ([at(1, "kill", nodes=(1, 2)), at(2, "restart", nodes=(1,))], ["kill [2] at_round 0"], 3),
        ([at(12.5, "link_down", link=("r0", "r2"))], ["link_down r0-r2 between_rounds [2,3]"], 2),
        ([at(1, "link_down", link=("h2", "r1"))], ["link_down [1] at_round 0"], 3),
        ([at(1, "partition", sides=((2, 3),))], ["partition [s2] at_round 0"], 2),
        ([loss(9, 0.5, "r1", "h1")], [], 4),
        ([loss(11, 0.5, "r0", "r1")], ["weather between_rounds [1,2] 1 rows"], 4),
        (
            [loss(11, 0.5, "r1", "h1"), loss(14, 0, "r1", "h1")],
            ["loss [0] between_rounds [1,2] for_rounds 3 loss_ratio 0.5"],
            4,
        ),
    ],
)
def test_changes_become_faults(changes: list[Change], faults: list[str], correct: int) -> None:
    found = recorded(changes)
    assert ([*map(str, found.faults)], len(found.state.correct(0))) == (faults, correct)
    assert not found.undescribed


def test_the_timeline_has_the_exact_time() -> None:
    (step,) = recorded([at(12.5, "kill", nodes=(3,))]).timeline.steps
    assert (step.at_s, step.do, step.nodes) == (2.5, "kill", (3,))


@pytest.mark.parametrize(
    "change", [at(11, ""), at(1, "link_down", link=("x", "y")), loss(11, 0.5, "x", "y")]
)
def test_a_change_without_a_fault_is_named(change: Change) -> None:
    assert recorded([change]).undescribed == ["words"]
