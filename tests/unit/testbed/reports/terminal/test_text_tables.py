"""Tables of figures at the width of a terminal."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from testbed.reports.terminal import table_layout, text_tables
from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.entry_marks import TableEntry
from testbed.reports.terminal.text_tables import Column
from testbed.runner.sweep import Sweep
from testbed.runner.sweep.text_table import show

LONG = "buffered_push (packet_limit = 20, random_subset)"
MEAN: dict[str, float | None] = {"mean": 12.31, "sd": 1.0, "low": 12.0, "high": 12.6}
NEVER: dict[str, float | None] = dict.fromkeys(MEAN)


def printed(columns: list[Column], width: int, **options: Any) -> list[str]:
    console = Terminal()
    console.size = width, 25
    with console.capture() as capture:
        table_layout.show_columns(console, columns, **options)
    return capture.get().splitlines()


@pytest.mark.parametrize("width", [200, 80, 60, 50])
def test_a_number_stays_on_one_line_and_a_name_is_whole(width: int) -> None:
    numbers = [Column(f"core packets {n}", ["12.3±0.3", "never"]) for n in range(4)]
    lines = printed([Column("protocol", [LONG, "push"]), *numbers], width)
    assert max(map(len, lines)) <= width
    assert sum(line.count("12.3±0.3") for line in lines) == 4
    assert "…" not in "".join(lines)
    assert set(LONG.split()) <= set(" ".join(lines).split())


def test_a_table_that_is_too_wide_is_split_and_each_part_names_the_rows() -> None:
    keys = [Column("protocol", ["centralized"]), Column("nodes", ["64"])]
    numbers = [Column(f"duplicates {n}", [f"0.99{n}±0.004"]) for n in range(9)]
    lines = printed([*keys, *numbers], 80, keys=2)
    words = " ".join(lines).split()
    assert max(map(len, lines)) <= 80
    assert [words.count(word) for word in ("protocol", "centralized", "64")] == [2, 2, 2]
    assert words.count("duplicates") == 9 and {each.cells[0] for each in numbers} <= set(words)


def test_discarded_runs_are_counted() -> None:
    assert text_tables.describe_repeated_runs({"repeated_cells": 0, "repeated_runs": 0}) == []
    assert "7 runs were discarded" in text_tables.describe_repeated_runs({"repeated_runs": 7})[0]
    assert "repeated 2 times" in text_tables.describe_repeated_runs({"repeated_cells": 2})[0]


def test_a_table_has_the_columns_that_differ() -> None:
    names = Column("protocol", ["clearinghouse (none, mail)", "push"])
    loss = Column("loss", ["0.1", "0.1"])
    numbers = [Column(f"metric {n}", ["12.34±0.05", "1"]) for n in range(3)]
    assert text_tables.remove_redundant_columns([names, loss, *numbers]) == (
        [names, *numbers],
        "loss 0.1",
    )
    one = [Column("protocol", ["push"]), Column("loss", ["0.1"])]
    assert text_tables.remove_redundant_columns(one) == (one, "")


def estimate(mean: float, half_width: float) -> dict[str, float | None]:
    return {"mean": mean, "sd": 1.0, "low": mean - half_width, "high": mean + half_width, "n": 5}


@pytest.mark.parametrize(
    ("value", "half_width", "text"),
    [
        (23.2, 93, "23±93"),
        (7.26, 1.24, "7.3±1.2"),
        (0.998, 0.246, "1.0±0.2"),
        (0.9996, 0.005, "0.9996±0.0050"),
    ],
)
def test_a_mean_has_the_digits_that_its_interval_allows(value, half_width, text) -> None:
    assert text_tables.format_mean(estimate(value, half_width)) == text


def test_the_means_of_a_column_have_the_same_decimals() -> None:
    means = estimate(4.91, 0.62), estimate(11.23, 2.14), estimate(252.4, 16.2)
    rows = [{"nodes": 8, "runs": 5, "voided": 0, "traffic": each} for each in means]
    (column,) = (each for each in text_tables.make_result_columns(rows) if each.head == "traffic")
    assert column.cells == ["4.9±0.6", "11.2±2.1", "252±16"]


def test_only_the_last_column_has_the_colour_of_a_verdict(monkeypatch) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    columns = [Column("", ["an open port", "b"]), Column("verdict", ["holds", "open"])]
    *_, first, second, _ = printed(columns, 80, styles={"open": "yellow"})
    assert "\x1b" not in first and second.endswith("\x1b[33mopen\x1b[0m")


def test_a_terminal_too_narrow_for_the_numbers_still_shows_every_digit() -> None:
    lines = printed([Column("nodes", ["4294967296"]), Column("traffic", ["12.34±0.05"])], 16)
    assert max(map(len, lines)) <= 16
    text = "".join(lines)
    assert all(text.count(digit) for digit in "429679±5") and "…" not in text


def test_equal_runs_have_no_interval_though_their_mean_is_rounded() -> None:
    nearly = {"mean": 14.8, "sd": 1e-15, "low": 14.8 - 2e-15, "high": 14.8 + 2e-15}
    assert text_tables.format_mean(nearly) == "14.8"
    assert text_tables.format_mean(MEAN) == "12.3±0.3"
    assert text_tables.format_mean({**MEAN, "low": None, "high": None}) == "12.3"
    assert text_tables.format_mean(None) == ""


def test_a_sweeps_screen_omits_a_column_of_never_and_cuts_no_name(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    key = "protocol.push.retention"
    rows: list[dict[str, Any]] = [
        {
            key: "infect_and_die",
            "protocol": protocol,
            "nodes": nodes,
            "loss_ratio": 0.0,
            "runs": 5,
            "voided": nodes == 8,
            "rounds_to_half": MEAN,
            "rounds_to_all": NEVER,
            "residue": MEAN,
            "traffic": MEAN,
            "core_packets_per_round": MEAN,
        }
        for protocol, nodes in (("topology_aware", 8), ("push", 16))
    ]
    show(Sweep(Path("folder"), "latency", 1, "simulated", 2, 0, rows), [key])
    text = capsys.readouterr().out
    assert ["never"] * 2 in [column.cells for column in text_tables.make_sweep_columns(rows, [key])]
    assert "rounds to all" not in text and "inf " not in text and "topology_aware" in text
    assert text.count("12.3±0.3") == 6  # the time to half, the load and the cost
    assert "4 of 5" in text


def test_the_legend_explains_the_signs_in_a_column() -> None:
    entries = [
        TableEntry(">40 in 3/20", sign=">", unfinished=(3, 20)),
        TableEntry("5 of 6 runs", counts_finished_runs=True),
    ]
    column = Column("rounds", [entry.text for entry in entries], entries=entries)
    assert text_tables.explain_columns([column]) == (
        "> marks a lower bound: runs were stopped at that point; 3/20 stands for 3 of 20 runs; 5 "
        "of 6 runs reached that point, and the others did not"
    )
