"""Helpers of the plots."""

from __future__ import annotations

import errno
import os
from itertools import pairwise
from pathlib import Path

import pytest

from testbed.reports.plots.style import image_files, mean_intervals, theme


def test_texts_at_one_place_are_moved_apart_evenly_and_others_stay() -> None:
    assert theme.spread_labels([0.0, 0.1, 0.9], 0.2) == pytest.approx([-0.05, 0.15, 0.9])
    assert theme.spread_labels([0.3, 0.3, 0.3], 0.1) == pytest.approx([0.2, 0.3, 0.4])
    assert theme.spread_labels([], 0.1) == []


def test_a_full_disk_leaves_the_previous_plot_intact(tmp_path: Path) -> None:
    file = tmp_path / "core_load.svg"
    file.write_text("before")

    def full(path: Path) -> None:
        path.write_text("half")
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with pytest.raises(OSError, match="No space left"):
        image_files.write_atomically(file, full)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["before"]


def test_a_plot_is_written_through_a_link_whose_target_is_missing(tmp_path: Path) -> None:
    (link := tmp_path / "overview.svg").symlink_to("paper.svg")
    image_files.write_atomically(link, lambda path: path.write_text("new"))
    assert link.is_symlink() and (tmp_path / "paper.svg").read_text() == "new"


def test_a_long_title_stays_inside_its_figure() -> None:
    figure, _ = theme.make_canvas()
    theme.set_title(
        figure, "C6", "half of the nodes dead, or half the group with half the packets?"
    )
    figure.draw_without_rendering()
    assert figure._suptitle.get_window_extent().x1 <= figure.bbox.x1


def test_a_plot_says_how_many_runs_its_means_have():
    assert (
        mean_intervals.describe_run_counts([10, 8, 10], 0.95)
        == "Means of 8 or 10 runs, with 95% CIs"
    )
    assert mean_intervals.describe_run_counts([4]) == "Means of 4 runs"
    assert mean_intervals.describe_run_counts([1, 1], 0.95) == "Single runs"


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("ticks", [2, 10, 30])
@pytest.mark.parametrize("along", ["x", "y"])
def test_labels_of_an_axis_are_never_written_over_each_other(
    tmp_path: Path, ticks: int, along: str
) -> None:
    figure, axes = theme.make_canvas()
    axes.set(**{f"{along}ticks": range(ticks)})
    axes.set(
        **{f"{along}ticklabels": [f"{theme.format_percent(n / 200)} lost" for n in range(ticks)]}
    )
    image_files.save(figure, tmp_path / "plot")
    shown = [
        label for label in getattr(axes, f"{along}axis").get_ticklabels() if label.get_visible()
    ]
    boxes = [label.get_window_extent() for label in shown]
    ends = [(getattr(box, f"{along}0"), getattr(box, f"{along}1")) for box in boxes]
    assert all(high < low for (_, high), (low, _) in pairwise(sorted(ends)))
    assert len(shown) >= min(ticks, 5)


@pytest.mark.parametrize(
    ("share", "text"), [(0, "0%"), (0.005, "0.5%"), (0.07, "7%"), (0.125, "12.5%"), (1, "100%")]
)
def test_a_share_has_the_digits_that_it_needs(share: float, text: str) -> None:
    assert theme.format_percent(share) == text


def test_rows_that_are_listed_from_the_top_keep_their_names(tmp_path: Path) -> None:
    names = ["mail", "rumor", "both"]
    figure, axes = theme.make_canvas()
    axes.barh(names, [1, 2, 3])
    axes.invert_yaxis()
    image_files.save(figure, tmp_path / "plot")
    assert [label.get_text() for label in axes.get_yticklabels()] == names
