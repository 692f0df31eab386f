"""What claims say of programs: their form is judged, our model is left out of it."""

from __future__ import annotations

import math
from dataclasses import replace

import pytest

from testbed import claims
from testbed.analysis import metrics
from testbed.reports.plots import plotted_values
from testbed.reports.plots.standard import core_traffic
from testbed.verdicts.verdict import NOT_RUN, REFUTED, SUPPORTED
from tests import synthetic

pytestmark = pytest.mark.long


def verdicts(tables, **replacements: str) -> dict[str, str]:
    if replacements:
        rows = claims.judge(["C1"], [tables], replacements)
    else:
        rows = claims.decide_claims(claims.of_programs([tables]))
    return {f"{row.claim} {row.part}": row.verdict for row in rows}


@pytest.mark.thorough
@pytest.mark.parametrize("period_s", [synthetic.ROUND_S, None])
def test_a_program_that_gossips_is_supported_whether_it_has_a_period_or_not(period_s) -> None:
    found = verdicts(synthetic.program(repeats=100, period_s=period_s))
    assert found["C1 form"] == found["C11 form"] == found["C20 whole"] == SUPPORTED
    assert found["C1 check: time"] == NOT_RUN


@pytest.mark.thorough
@pytest.mark.parametrize(("runs_per_start", "is_supported"), [(5, True), (50, False)])
def test_the_runs_of_one_start_are_one_sample(runs_per_start: int, is_supported: bool) -> None:
    tables = synthetic.program(repeats=100)
    starts = tables.runs.groupby("cell").cumcount() // runs_per_start + 1
    found = verdicts(replace(tables, runs=tables.runs.assign(program_start=starts)))
    assert (found["C1 form"] == SUPPORTED) == is_supported  # it pools the starts of all sizes
    assert found["C20 whole"] != SUPPORTED


def test_a_program_that_floods_from_its_source_is_refuted() -> None:
    tables = synthetic.program(draw=synthetic.linear_flood, load=lambda nodes: nodes**1.5)
    assert verdicts(tables) == verdicts(tables) | {"C1 form": REFUTED, "C11 form": REFUTED}


def test_a_program_takes_the_place_of_push() -> None:
    found = verdicts(synthetic.program(repeats=100), push="mine")
    assert found["C1 form"] == SUPPORTED


def test_unobserved_traffic_of_a_program_is_nan_and_not_zero() -> None:
    row = metrics.per_run(synthetic.program((8,), 2, period_s=None)).iloc[0]
    assert math.isnan(row["traffic"]) and math.isnan(row["rounds_to_all"])
    assert row["seconds_to_all"] > 0 and row["residue"] == 0


def test_the_core_traffic_of_a_program_is_drawn_busy_and_idle() -> None:
    figure = core_traffic.draw([synthetic.program(repeats=4)])
    assert figure is not None
    means = plotted_values.read_table(figure).groupby("metric")["mean"].min()
    assert means[core_traffic.BUSY] > means[core_traffic.IDLE] > 0
