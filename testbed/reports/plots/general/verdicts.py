"""Collects the verdicts on the user's claims for each cell, in the same words as the terminal.

They are judged on all cells of a result, because a plot may show only some of these.
"""

import math
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from testbed.analysis.queries import cell_choice
from testbed.analysis.queries.conditions import Conditions
from testbed.evaluation.effects import cheapest_cell, row_results
from testbed.evaluation.effects.axes import Grid, group_by
from testbed.evaluation.evaluation import Evaluation
from testbed.evaluation.rows import cell_row, figures, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.bound import Bound, set_limit
from testbed.spelling import join_or_count
from testbed.summary.verdicts import bound_claims, wording
from testbed.summary.verdicts.cheapest_line import describe_cheapest
from testbed.summary.verdicts.claim_text import describe_claim, limits_share_of_runs, word_claim
from testbed.verdicts.verdict import REFUTED, Verdict


class Claim(NamedTuple):
    """One claim in full."""

    text: str
    metric: str
    bound: str = ""
    """The name of a threshold in the rows' `bounds`. A law and a comparison have none."""
    is_comparison: bool = False
    """If so, one verdict is about all cells of a protocol."""


def judge_rows(rows: Sequence[Row], cells: Sequence[Conditions]) -> list[dict[Claim, str]]:
    """Returns, for each row, the claims about it with their verdicts in a word. `cells` are the
    conditions of the rows."""
    words: list[dict[Claim, str]] = [{} for _ in rows]
    for verdict in _judge_means(rows):
        about = verdict.details[0]
        text = describe_claim(verdict) + _describe_missing_runs(Bound(**about["claim"]), cells)
        claim = Claim(text, about["metric"], "", not about["law"])
        for at in (detail["cell"] for detail in verdict.details):
            own = (
                each for each in rows[at].get("comparisons", ()) if each["bound"] == verdict.part
            )
            if all(each["differs_in"] for each in own):  # otherwise it is the baseline
                words[at][claim] = wording.word(verdict)
    entries = [(at, each) for at, row in enumerate(rows) for each in row.get("bounds", ())]
    for alike in group_by(entries, lambda pair: set_limit(Bound(**pair[1]["claim"]))):
        bound = Bound(**alike[0][1]["claim"])
        text = word_claim([each for _, each in alike]) + _describe_missing_runs(bound, cells)
        claim = Claim(text, bound.metric, alike[0][1]["bound"])
        for at, each in alike:
            mean = cell_row.get_entry(rows[at], bound.metric).get("mean")
            # A point on the right side of its line would seem to contradict the verdict.
            seems_kept = mean is not None and Bound(**each["claim"]).is_met_by(mean)
            why = " by some runs" if seems_kept and each["verdict"] == REFUTED else ""
            words[at][claim] = bound_claims.name_verdict(each) + why
    return words


def _describe_missing_runs(bound: Bound, cells: Sequence[Conditions]) -> str:
    """Returns a remark on the configurations that a claim names, but that have no runs; "" if there
    are none. Without it, the verdicts on the other cells would seem to cover the whole claim."""
    missing = []
    for each in cell_choice.list_configurations(bound):
        if not any(cell_choice.has_configuration(cell, each) for cell in cells):
            missing.append(cell_choice.format_configuration(each))
    if not missing:
        return ""
    return f" (open without runs of {join_or_count(missing, 'configurations')})"


def _judge_means(rows: Sequence[Row]) -> Iterator[Verdict]:
    """Judges laws and comparisons, with the index of each row as its cell. A result that repeats
    the settings of another one is judged by itself."""
    numbered = (cell_row.merge(row, {"cell": at}) for at, row in enumerate(rows))
    for layer in zip_longest(*group_by(numbered, lambda row: repr(row["settings"]))):
        yield from Evaluation([*filter(None, layer)]).series_verdicts


def find_bound(claim: Claim, row: Row) -> Bound | None:
    """Returns the threshold that a claim sets for the row's cell; None if it sets none."""
    for each in row.get("bounds", ()):
        if each["bound"] == claim.bound:
            bound = Bound(**each["claim"])
            return None if bound.formula and "limit" not in each else bound
    return None


def list_lines(bound: Bound) -> tuple[float, ...]:
    """Returns the values at which a bound's lines are drawn, in the unit of the plot. If the metric
    is 0 or 1 in each run, that is the mean which the bound's share of runs implies."""
    if limits_share_of_runs(bound):
        return (bound.share if bound.is_met_by(1) else 1 - bound.share,)
    factor = figures.make_figure(bound.metric).factor
    return tuple(
        factor * x for x in (bound.least, bound.most) if x is not None and math.isfinite(x)
    )


def get_percentiles(row: Row, metric: str) -> dict[float, float]:
    """Returns the percentiles of the runs that the bounds on a metric limit, by their rank and in
    the unit of the plot. Infinite ones are left out."""
    return {
        rank: figures.make_figure(metric).factor * value
        for each in row.get("bounds", ())
        if each["metric"] == metric and not limits_share_of_runs(Bound(**each["claim"]))
        for rank, value in each.get("percentiles", ())
        if value is not None
    }


def name_percentile(rank: float) -> str:
    """Returns a legend entry such as "95th percentile of the runs"."""
    suffix = "th" if 10 < rank < 14 else {1.0: "st", 2.0: "nd", 3.0: "rd"}.get(rank % 10, "th")
    return f"{rank:g}{suffix} percentile of the runs"


def find_cheapest(rows: Sequence[Row]) -> Iterator[tuple[int, str]]:
    """Yields the index of the cheapest row that keeps all bounds, with the sentence on it. Only a
    script's result with several kinds of run can have more than one."""
    for own in run_kinds.split_for_table(rows).values():
        grid = Grid(own)
        if choice := cheapest_cell.choose_cheapest_cell(grid, row_results.choose_figures(own)):
            conditions = grid.conditions(choice.candidates, with_size=True)
            yield rows.index(choice.row), f"{conditions}, {describe_cheapest(choice)}"
