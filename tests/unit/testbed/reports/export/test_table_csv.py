"""The CSV file has each metric in its own unit."""

from __future__ import annotations

import csv
from pathlib import Path

from testbed.reports.export import table_csv
from tests.unit.testbed.reports.terminal.test_effects_table import words
from tests.unit.testbed.summary.answer.test_headline import row


def test_a_time_is_in_seconds_although_the_screen_has_ms(tmp_path: Path) -> None:
    rows = [
        row(name, seconds_to_all=time) | {"chosen_metrics": ["seconds_to_all"], "round_s": 0.1}
        for name, time in (("push", 0.25), ("pull", 0.5))
    ]
    assert "push 250" in words(rows)
    table_csv.store(tmp_path, rows)
    push, _ = csv.DictReader((tmp_path / table_csv.FILE).read_text().splitlines())
    assert {push[f"seconds_to_all_{part}"] for part in ("mean", "low", "high")} == {"0.25"}
