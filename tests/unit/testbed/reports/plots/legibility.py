"""Finds texts that a reader of a figure could not read."""

from __future__ import annotations

from itertools import combinations
from unittest import mock

from matplotlib.backend_bases import RendererBase
from matplotlib.figure import Figure
from matplotlib.text import Text
from matplotlib.transforms import Bbox


def faults(figure: Figure) -> list[str]:
    """Texts outside the figure or over other text, and legends over axes."""
    boxes: dict[Text, Bbox] = {}

    def measure(text: Text, renderer: RendererBase) -> None:
        if text.get_visible() and text.get_text().strip():
            boxes[text] = text.get_window_extent(renderer).padded(-0.5)

    with mock.patch.object(Text, "draw", measure):
        figure.draw_without_rendering()
    legends = filter(None, [*figure.legends, *(axes.get_legend() for axes in figure.axes)])
    outside = [text for text, box in boxes.items() if figure.bbox.count_contains(box.corners()) < 4]
    pairs = [(a, b) for a, b in combinations(boxes, 2) if boxes[a].overlaps(boxes[b])]
    return [
        *(f"outside: {text.get_text()!r}" for text in outside),
        *(f"{one.get_text()!r} over {other.get_text()!r}" for one, other in pairs),
        *(
            "a legend over axes"
            for legend in legends
            if any(legend.get_window_extent().overlaps(axes.bbox) for axes in figure.axes)
        ),
    ]
