"""The table of effects fits the terminal, and the pages and DataFrames have the same entries."""

from __future__ import annotations

import pytest

from testbed.analysis.summaries import _answer, _effects
from testbed.reports import _effects_table
from testbed.reports.html import notebook
from testbed.reports.terminal import Terminal
from tests.unit.testbed.analysis.summaries.test_headline import row


def grid(name: str = "pull", residue: float = 0) -> list[dict]:
    return [
        row(protocol, 9, 0.1, rounds_to_all=time, traffic=2 * time, core_packets_per_round=17)
        | {"loss_ratio": loss, "cell": 0}
        | ({"residue": {"mean": residue, "low": residue, "high": residue}} if time == 12 else {})
        for protocol, times in (("push", (4, 8)), (name, (3, 12)))
        for loss, time in zip((0, 0.5), times, strict=True)
    ]


def printed(rows: list[dict], width: int = 80) -> list[str]:
    console = Terminal()
    console.width = width
    with console.capture() as capture:
        _effects_table.show(console, _answer.of(rows))
    return capture.get().splitlines()


def test_each_comparison_is_a_line_and_each_measure_a_column() -> None:
    assert printed(grid()) == [
        "        rounds to all       core packets a round  messages a host",
        "From 0% to 50% loss",
        "  push  4 to 8, 2 times     17, flat              8 to 16, 2 times",
        "  pull  3 to 12, 4 times    17, flat              6 to 24, 4 times",
        "Against push, without loss",
        "  pull  3 vs 4, 0.75 times  17 vs 17, alike       6 vs 8, 0.75 times",
        "Against push, at 50% loss",
        "  pull  12 vs 8, 1.5 times  17 vs 17, alike       24 vs 16, 1.5 times",
    ]


@pytest.mark.parametrize("width", [60, 80])
@pytest.mark.parametrize("name", ["topology_aware", "a" * 40])
def test_long_names_and_four_measures_fit_without_losing_a_word(name: str, width: int) -> None:
    rows = grid(name, residue=0.01)
    lines = printed(rows, width)
    assert max(map(len, lines)) <= width
    words = " ".join(lines).split()
    for word in {word for each in _answer.of(rows).effects for word in each["text"].split()}:
        assert word in words


def test_a_page_has_the_interval_of_each_ratio() -> None:
    answer = _answer.of(grid())
    (table,) = _effects_table.for_page(answer)
    assert table.groups[0][1][0][:2] == ["push", "4 to 8, 2 times [1.9, 2.1]"]
    assert answer.title == "The effects of the loss and the protocol"
    first = answer.effects[0]
    assert tuple(first) == _effects.FIELDS
    assert first["ratio_low"] < first["ratio"] == 2 < first["ratio_high"]


def test_a_headline_that_a_caller_gives_is_shown() -> None:
    assert "<strong>Mine &lt;b&gt;</strong>" in notebook.validation("Mine <b>", [], [], None)
    assert _answer.of(grid()).with_headline("Mine.").opening == "Mine."


def test_different_footnotes_have_different_marks(monkeypatch: pytest.MonkeyPatch) -> None:
    heads = [("time", ""), ("load", "(pull only until then)"), ("cost", "until then")]
    monkeypatch.setattr(_effects.Table, "heads", heads)
    lines = printed(grid())
    assert lines[0].split() == ["time", "load*", "cost**"]
    assert lines[-1] == "* counted for pull only until then. ** counted until then."
