"""The colours and labels in the plot of live gossip."""

from __future__ import annotations

import pytest
from matplotlib.text import Annotation

from testbed.live import spread_plot
from testbed.live.spread_series import SpreadSeries
from testbed.reports.plots.style.theme import line_styles, protocol_style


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


@pytest.mark.parametrize("first", ["push", "pull"])
def test_six_rumors_differ_in_colour_and_in_dashes(first: str) -> None:
    styles = line_styles([(first, "1"), *(("push", name) for name in "23456")]).values()
    assert len({each.colour for each in styles}) == len({each.line for each in styles}) == 6
    assert len({*draw_lines(first, *["push"] * 5)}) == 6


def test_the_lines_of_36_routers_have_distinct_styles() -> None:
    styles = line_styles([("", str(router)) for router in range(36)]).values()
    assert len({(each.colour, each.line) for each in styles}) == 36


def test_options_that_differ_between_protocols_are_named() -> None:
    series = [
        SpreadSeries(name, {"fan_out": fan_out, "c": 1}, "h1", [], [], 2, [(0, 1)], None, None)
        for name, fan_out in (("push", 2), ("pull", 1))
    ]
    legend = spread_plot.draw(series).axes[0].get_legend()
    assert [text.get_text() for text in legend.get_texts()] == [
        "1. push (fan_out = 2) from h1",
        "2. pull (fan_out = 1) from h1",
    ]


def test_labels_of_changes_cover_neither_the_data_nor_each_other() -> None:
    changes = [(at, f"loss {at}% on level 1") for at in (1, 2, 3, 19, 20)]
    series = SpreadSeries("push", {}, "h1", [], changes, 20, [(0, 1), (20, 4)], None, None)
    figure = spread_plot.draw([series])
    figure.draw_without_rendering()
    (axes,) = figure.axes
    boxes = [text.get_window_extent() for text in axes.texts if text.get_text()]
    assert len(boxes) == len(changes)
    boxes += [axes.bbox, axes.get_legend().get_window_extent()]
    assert all(box.count_overlaps(boxes) == 1 for box in boxes)


def test_no_line_crosses_the_labels_of_simultaneous_changes() -> None:
    changes = [(16.0, "link r1-r3 up"), (19.5, "restart h8"), (19.5, "loss 0% on level 1")]
    changes += [(19.5, "loss 0% on level 2"), (17.0, "heal")]
    series = SpreadSeries("push", {}, "h1", [], changes, 20, [(0, 1), (20, 4)], None, None)
    figure = spread_plot.draw([series])
    figure.draw_without_rendering()
    texts = [text for text in figure.axes[0].texts if isinstance(text, Annotation)]
    labels = [text.get_window_extent().padded(-1) for text in texts if text.get_text()]
    stems = [text.arrow_patch.get_window_extent() for text in texts if text.arrow_patch]
    assert len(labels) == len(changes) and stems
    assert not any(label.overlaps(stem) for label in labels for stem in stems)


def test_a_change_is_marked_only_on_the_rumors_that_saw_it() -> None:
    reach = [(0, 1), (2, 3), (9, 4)]
    earlier = SpreadSeries("push", {}, "h1", [], [], 9, reach, None, None)
    later = SpreadSeries("push", {}, "h1", [], [(5, "link r0-r1 down")], 9, reach, None, None)
    (axes,) = spread_plot.draw([earlier, later]).axes
    assert len(axes.lines) == 2
    assert [each.get_offsets().tolist() for each in axes.collections] == [[[5, 3]]]
    assert "link r0-r1 down (line 2)" in [text.get_text() for text in axes.texts]
    (axes,) = spread_plot.draw([later, later]).axes
    assert [*axes.lines[-1].get_xdata()] == [5, 5]
    assert "link r0-r1 down" in [text.get_text() for text in axes.texts]
