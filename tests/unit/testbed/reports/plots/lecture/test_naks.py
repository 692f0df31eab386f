"""The plots of C15 and C16 draw what was counted, and the prediction beside it."""

from __future__ import annotations

import dataclasses

import pandas as pd
import pytest

from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values
from testbed.reports.plots.lecture import nak_backoff, nak_implosion, rmtp_status
from tests import synthetic
from tests.unit.testbed.claims.test_naks import joined, run, srm, stormy
from tests.unit.testbed.reports.plots.small_runs import Runs

pytestmark = pytest.mark.long


def reports() -> RunTables:
    parts = [synthetic.reporting(3, nodes, options="{}") for nodes in (8, 16)]
    return joined(parts)


@pytest.mark.thorough
def test_requests_lie_beside_their_formula(tmp_path) -> None:
    settings = "nodes=6,12", "repeats=1", "concurrent=1", "suppression=true,false"
    figure = nak_implosion.draw([Runs(tmp_path)("nak_implosion", *settings)])
    total = (
        plotted_values.read_table(figure).query("metric == 'requests_per_loss'").set_index("series")
    )
    alone = total.loc["without suppression"]
    assert alone["mean"].tolist() == alone["predicted"].tolist() == [5, 11]
    expected = [1 + (n - 1) / 2 - 2 ** (1 - n) for n in (6, 12)]  # with C2 = 2
    assert total.loc["SRM", "predicted"].tolist() == expected
    assert len(figure.axes) == 2


def test_requests_over_time_are_those_of_a_loss() -> None:
    tables = [
        run(srm, (16,), losses=4, d1=60.0),
        run(stormy, (16,), losses=4, d1=60.0, backoff=False),
    ]
    numbers = nak_backoff.table(tables)
    storm = numbers[numbers["variant"] == "without backoff"]
    assert storm["requests"].sum() * nak_backoff.BIN == pytest.approx(15 * 8, rel=0.2)
    assert nak_backoff.draw(tables) is not None


def test_one_variant_alone_is_no_comparison() -> None:
    assert nak_backoff.draw([run(srm, (16,), losses=4, d1=60.0)]) is None


def test_status_is_drawn_in_the_network_and_at_the_source(tmp_path) -> None:
    """There are two subnets, so the source hears N/2 - 1 neighbours and one designated receiver."""
    settings = "nodes=8,16", "repeats=1", "concurrent=1", "subnets=2", "loss_ratio=0"
    figure = rmtp_status.draw([Runs(tmp_path)("rmtp_status", *settings)])
    (axes,) = figure.axes
    drawn = {each.get_label(): each.get_ydata() for each in axes.lines if each.get_gid() == "means"}
    assert drawn["in the whole network"] == pytest.approx([7, 15], rel=1 / 40)  # of 40 periods
    assert drawn["at the source"] == pytest.approx([4, 8], rel=1 / 40)
    assert plotted_values.read_table(figure)["predicted"].tolist() == [7, 15, 4, 8]


def test_voided_runs_are_not_drawn() -> None:
    tables = reports()
    voided = dataclasses.replace(tables, runs=tables.runs.assign(voided=True))
    assert rmtp_status.draw([voided]) is None
    lost = run(srm, losses=4)
    nothing = dataclasses.replace(lost, runs=pd.DataFrame(lost.runs.assign(voided=True)))
    assert nak_implosion.draw([nothing]) is None
