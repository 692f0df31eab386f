"""The colours in the plot of live gossip."""

from __future__ import annotations

from testbed.live import spread_plot
from testbed.live.spread_series import SpreadSeries
from testbed.reports.plots.style.theme import protocol_style


def draw_lines(*protocols: str) -> list[tuple[str, str]]:
    """Returns the colour and the line style of one rumor per protocol."""
    reach = [(0, 1), (2, 4)]
    series = [SpreadSeries(name, {}, "h1", [], [], 2, reach, None, None) for name in protocols]
    figure = spread_plot.draw(series)
    return [(line.get_color(), line.get_linestyle()) for line in figure.axes[0].lines]


def test_each_of_several_protocols_has_its_usual_colour() -> None:
    protocols = "topology_aware", "push", "push"
    lines = draw_lines(*protocols)
    assert [colour for colour, _ in lines] == [protocol_style(name).colour for name in protocols]
    assert len({*lines}) == 3


def test_the_rumors_of_one_protocol_differ_in_colour() -> None:
    assert len({colour for colour, _ in draw_lines("push", "push", "push")}) == 3
