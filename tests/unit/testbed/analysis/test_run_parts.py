"""The parts of a script's load measurement are merged into one run."""

from math import nan
from types import SimpleNamespace
from typing import Any

import pandas as pd

from testbed.analysis.run_parts import merge_parts

COLUMNS = ["seed", "voided", "stop_ns", "window_rounds", "core_packets", "core_packets_per_round"]


def test_the_valid_parts_of_each_rumor_are_merged() -> None:
    tables: Any = SimpleNamespace(manifest={"script": {}})
    parts = [
        (1, True, 1, 5.0, 500.0, 100.0),
        (1, False, 2, 10.0, 20.0, 2.0),
        (2, False, 3, 1.0, nan, 0.1),
        (1, False, 4, 30.0, 180.0, 6.0),
        (2, False, 5, 4.0, 1.0, 0.1),
        (3, True, 6, 7.0, 7.0, 1.0),
        (3, True, 7, 8.0, 8.0, 1.0),
    ]
    wanted = [
        (1, False, 4, 40.0, 200.0, 5.0),
        (2, False, 5, 5.0, nan, 0.1),
        (3, True, 6, 7.0, 7.0, 1.0),
    ]
    runs = pd.DataFrame(parts, columns=COLUMNS).assign(cell=0, kind="saturated")
    merged = merge_parts(tables, runs)[COLUMNS]
    expected = pd.DataFrame(wanted, columns=COLUMNS, index=[1, 2, 5])
    pd.testing.assert_frame_equal(merged, expected, check_exact=True)
