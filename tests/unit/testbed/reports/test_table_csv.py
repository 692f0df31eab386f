"""`table.csv` has the table's figures in the metrics' own units, and its caveats as notes."""

import csv

import pytest

from testbed.reports import _table_csv, frames
from tests.unit.testbed.analysis.summaries.test_headline import row


def read_back(folder, metric, rows):
    _table_csv.store(folder, [each | {"chosen_metrics": [metric]} for each in rows])
    return [*csv.DictReader((folder / _table_csv.FILE).read_text().splitlines())]


def test_a_time_is_in_seconds_although_the_table_shows_ms(tmp_path):
    (record,) = read_back(tmp_path, "seconds_to_all", [row("push", seconds_to_all=0.25)])
    assert record["seconds_to_all_mean"] == "0.25"


def test_a_note_says_that_means_are_not_comparable(tmp_path):
    load = "core_packets_per_round"
    for round_s, is_noted in ((0.1, False), (1, True)):
        rows = [row("push", **{load: 8}) | {"given_round_s": each} for each in (0.1, round_s)]
        for record in read_back(tmp_path, load, rows):
            assert record.get(f"{load}_note", "").startswith("not comparable") == is_noted


@pytest.mark.parametrize(("table", "owner"), [("options", "protocol"), ("parameters", "topology")])
def test_a_users_setting_named_runs_has_a_column_of_its_own(tmp_path, table, owner):
    usual = row("push", runs=5, traffic=2) | {"parameters": {}}
    rows = [usual | {table: {"runs": value}} for value in (5, 20)]
    records = read_back(tmp_path, "traffic", rows)
    assert [(each[f"{owner}.runs"], each["runs"]) for each in records] == [("5", "5"), ("20", "5")]
    assert [*frames.cells(rows)[f"{owner}.runs"]] == [5, 20]
