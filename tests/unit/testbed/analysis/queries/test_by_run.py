"""The counts of `by_run` are those of pandas, also for rows of no run and runs without rows."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pandas as pd
import pytest

from testbed.analysis import metrics
from testbed.analysis.queries import by_run
from tests import synthetic


@pytest.fixture(scope="module")
def tables():
    """Runs in no order. The events of run 3 belong to no run, and run 2 has none."""
    made = synthetic.latency((4, 8), 3)
    runs = made.runs[made.runs["run"] != 3].sample(frac=1, random_state=1)
    return replace(made, runs=runs, events=made.events[made.events["run"] != 2])


def test_rows_are_counted_and_summed_by_run(tables):
    events, runs = tables.events, tables.runs["run"]
    for weights, wanted in ((None, "size"), (events["peer"], "sum")):
        known = events.groupby("run")["peer"].agg(wanted).reindex(runs, fill_value=0)
        assert by_run.count_per_run(tables, events["run"], weights).to_dict() == known.to_dict()


def test_a_row_gets_the_value_of_its_run(tables):
    nodes = by_run.get_run_column(tables, "nodes")
    found = by_run.look_up_runs(nodes, tables.events["run"])
    np.testing.assert_array_equal(found, tables.events["run"].map(nodes))
    assert np.isnan(found).any()


def test_a_run_without_events_has_no_count_of_sends(tables):
    most = metrics.per_run(tables).set_index("run")["most_sends"]
    known = tables.events.groupby(["run", "host"]).size().groupby("run").max()
    pd.testing.assert_series_equal(most, known.reindex(most.index), check_names=False)
    assert np.isnan(most[2])
