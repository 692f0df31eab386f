"""A metric declares its kind, its range and its better direction, or takes them from its unit."""

import math

import pytest

from testbed.analysis import metrics
from testbed.analysis.metrics import registry


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({"unit": "periods"}, ("time", (0, math.inf), "less")),
        ({"unit": "packets per multicast"}, ("cost", (0, math.inf), "less")),
        ({"unit": "bytes per node and second"}, ("rate", (0, math.inf), "less")),
        ({"unit": "ratio of runs"}, ("run_share", (0, 1), "neither")),
        ({"unit": "votes", "kind": "share", "better": "more"}, ("share", (0, 1), "more")),
        ({"unit": "seconds", "range": (-1, 1), "better": "neither"}, ("time", (-1, 1), "neither")),
    ],
)
def test_the_unit_gives_the_traits_that_are_not_declared(monkeypatch, arguments, expected):
    monkeypatch.setitem(registry._METRICS, "mine", metrics.metric(**arguments)(lambda _: None))
    traits = registry.traits("mine")
    assert (traits.kind, traits.range, traits.better) == expected


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("kind", "load"),
        ("better", "lower"),
        ("if_missed", True),
        ("range", (1, 0)),
        ("range", 1),
        ("mean_over", "hosts"),
    ],
)
def test_an_invalid_trait_is_refused(name, value):
    with pytest.raises(ValueError, match=f"^{name} is .*; (it must be|give)"):
        metrics.metric(unit="hops", **{name: value})
