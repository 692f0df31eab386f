"""The overview draws a claimed law through the smaller sizes."""

from __future__ import annotations

from pathlib import Path

import pytest
from matplotlib.figure import Figure

import testbed
from testbed.reports.plots import _numbers


@pytest.mark.long
def test_the_last_mean_lies_on_a_true_law_and_above_a_false_one(tmp_path: Path) -> None:
    """The central sender sends N - 1 messages."""
    result = testbed.simulate(
        "latency",
        protocol="centralized",
        nodes=[4, 8, 16, 32, 64],
        repeats=5,
        expect=["most_sends = O(N)", "most_sends = O(log N)"],
        results=tmp_path,
        seed=1,
        plots=False,
        progress=False,
    )
    (axes,) = result.plot("overview", Figure().subplots()).axes
    linear, log = (line.get_xydata()[-1] for line in axes.lines if line.get_gid() == "claimed")
    assert [*linear] == pytest.approx([64, 63]) and log[0] == 64 and log[1] < 50
    last = _numbers.read_table(result.plot("overview")).iloc[-1]
    assert [*last[["metric", "mean", "O(log N)"]]] == ["most_sends", 63, log[1]]
    (axes,) = result.plot(x="protocol", y="most_sends").axes
    assert "claimed" not in [line.get_gid() for line in axes.lines]
