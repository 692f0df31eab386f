"""Every protocol of the folder keeps its promises, whatever the network and the nodes do.

New files are included on the day they appear. What each check is worth is shown by mutants: a
protocol that drops the check for duplicates, sends nothing again, or delivers as it comes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from agents import registry
from testbed.simulator.sandbox.schedule import CALM_S, Crash, Schedule
from testbed.teaching.checker import promises
from tests.tiers import further

pytestmark = pytest.mark.long

NAMES = registry.names()
MOST = 24
"""Variants of a protocol that are tried here; `testbed check` goes through all of them."""


def variants(name: str) -> list[dict[str, Any]]:
    """Those of a protocol, evenly thinned out if there are many."""
    found = list(promises.generate_option_variants(registry.load(name), Schedule(nodes=9)))
    return found[:: -(-len(found) // MOST)] if found else found


def list_cases(name: str) -> Iterator[object]:
    """A variant is in a tier only if it has a value that no earlier variant has."""
    tried: set[str] = set()
    for values in variants(name):
        new = {*map(str, values.items())} - tried
        tried |= new
        yield (name, values) if new else further(name, values)


VARIANTS = [case for name in NAMES for case in list_cases(name)]
times = st.floats(0.0, CALM_S)
pauses = st.one_of(st.none(), times)
nodes = st.integers(0, 8)


@st.composite
def crashes(draw: st.DrawFn) -> Crash:
    at_s = draw(times)
    back = draw(pauses)
    return Crash(draw(nodes), at_s, None if back is None else at_s + back)


schedules = st.builds(
    Schedule,
    seed=st.integers(0, 10**6),
    nodes=st.integers(2, 9),
    subnets=st.integers(1, 3),
    loss_ratio=st.sampled_from([0.0, 0.1, 0.5, 0.9]),
    duplicate_ratio=st.sampled_from([0.0, 0.5]),
    delay_s=st.sampled_from([0.0, 0.01, 0.5]),
    late_s=st.sampled_from([0.0, 0.05]),
    multicasts=st.lists(st.tuples(times, st.integers(0, 2)), min_size=1, max_size=8).map(
        lambda found: tuple(sorted(found))
    ),
    crashes=st.lists(crashes(), max_size=3).map(tuple),
)


@pytest.mark.parametrize("name", NAMES)
@settings(max_examples=30, deadline=None)
@given(schedule=schedules)
def test_a_protocol_keeps_its_promises(name: str, schedule: Schedule) -> None:
    assert promises.broken_promises(registry.load(name), schedule) == []


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize("examples", [8, pytest.param(25, marks=pytest.mark.thorough)])
@pytest.mark.parametrize(("name", "values"), VARIANTS, ids=str)
def test_a_protocol_keeps_its_remaining_promises_under_other_options(
    name: str, values: dict[str, Any], examples: int
) -> None:
    plugin = registry.load(name)

    @settings(max_examples=examples, deadline=None)
    @given(schedule=schedules)
    def check(schedule: Schedule) -> None:
        assume(promises.accepts_options(plugin, schedule, values))
        assert promises.broken_promises(plugin, schedule, values) == []

    check()


@pytest.mark.parametrize("name", NAMES)
@settings(max_examples=10, deadline=None)
@given(schedule=schedules)
def test_fuzzed_datagrams_break_no_promise_of_a_protocol(name: str, schedule: Schedule) -> None:
    plugin = registry.load(name)
    assert promises.broken_under_fuzzing(plugin, schedule) == []
