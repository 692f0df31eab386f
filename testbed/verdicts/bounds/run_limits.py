"""Tests whether a large enough fraction of a cell's runs meet a limit.

Each run either meets the limit or violates it, so the test is the exact binomial test. A run whose
outcome is unknown, for example because it ended too early, counts as a violation when confirming
the claim, and as a success when refuting it. A run that has no value of the metric for another
reason is excluded, and a note gives the number of such runs.

A `Bound` is a parsed claim, with the lower limit `least` and the upper limit `most`.
`bound.is_met_by(x)` says whether x meets them. `bound.share` is the fraction of the runs that must
do so. A `ComparableRuns` has the runs of one protocol under one set of conditions: all their
`rows`, the `valid_runs`, which are not void, and their settings in `cells`. A `Finding` is a test
result.
"""

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import pandas as pd

from testbed.analysis.metrics.registry import display
from testbed.analysis.queries import cell_conditions, fault_draws, host_clock, program_runs
from testbed.analysis.queries.load import cost_period
from testbed.analysis.stats.clustered import estimate_share
from testbed.analysis.stats.estimates import Interval, Proportion
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.verdicts.advice import limit_advice
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.bounds import censoring, claim_scope, reliability, samples, timing_errors
from testbed.verdicts.bounds.flaws import IGNORED_RATES, Flaw
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, BOUND, Finding


@dataclass(frozen=True)
class _Runs:
    """A cell's runs, grouped by whether it is known if they meet the limit."""

    valid: pd.DataFrame
    """The runs that are not void."""
    with_value: pd.DataFrame
    """The valid runs that have a value of the metric."""
    known_values: list[float]
    """The values for which it is certain whether they meet the limit."""
    uncertain: pd.DataFrame
    """The other runs with a value. They ended too early, or are in `lateness_s` or `too_fast`."""
    lateness_s: pd.Series[float]
    """The testbed's own delay, for each run whose value it may have moved across the limit."""
    too_fast: int = 0
    """The number of runs whose value might cross the limit if the links' bandwidth limits, which
    virtual time ignores, had been applied."""
    unfinished: int = 0
    """The number of runs that have no value because they missed a host."""
    abandoned: int = 0
    """The number of runs that a script saved while they were still spreading."""

    @property
    def total(self) -> int:
        """The number of runs that take part in the test."""
        return len(self.with_value) + self.unfinished + self.abandoned


def evaluate_runs(
    bound: Bound, cell: ComparableRuns, tables: RunTables, alpha: float = ALPHA
) -> tuple[Finding, Change | None]:
    """Returns the result of the test at the error rate `alpha`, and a change to the experiment that
    would decide it, or None."""
    [nodes] = cell.sizes
    conditions = cell_conditions.read_conditions(tables)[samples.get_cell_index(cell)]
    runs = _classify_runs(bound, cell, tables)
    met = Proportion(sum(map(bound.is_met_by, runs.known_values)), len(runs.known_values))

    # The undecided runs are the slow ones, so they cannot be left out. A verdict must hold however
    # they would have ended, and it reports the fraction that is least favourable to it.
    undecided = runs.total - met.trials
    # If runs shared their random faults, `draws` is the number of independent samples; otherwise 0.
    draws = fault_draws.count_shared(tables, runs.with_value["run"]) if runs.total else 0
    lowest = estimate_share(met.successes, runs.total, draws)
    highest = estimate_share(met.successes + undecided, runs.total, draws)
    p_support, p_refute = lowest.p_above(bound.share), highest.p_below(bound.share)
    is_open = min(p_support, p_refute) > alpha
    measured: Proportion | None = highest if p_refute <= alpha else lowest

    flaws = []
    if not runs.total and not cell.list_problems(least=1):
        flaws.append(Flaw(f"{cell.protocol} N={nodes}: these runs have no {bound.metric}"))
    if undecided and is_open:
        flaws += _explain_undecided_runs(bound, runs, cell, tables)
        measured = None
    if runs.total and p_refute > alpha and (no_receivers := reliability.check_receivers(cell)):
        flaws.append(no_receivers)
    change = next((flaw.remedy for flaw in reversed(flaws) if flaw.remedy), None)
    reasons: tuple[str, ...] = ()
    if is_open and runs.total and not flaws:
        reason, change = limit_advice.advise_on_fraction(bound, met, draws, cell.runs, conditions)
        reasons = (reason,)

    # If a cost was not counted until the protocol stopped sending, this says when the count ended.
    cost_until = ""
    if display(bound.metric).cost:
        cost_until = cost_period.find_count_end(tables, runs.valid, conditions)
    statement, notes_on_counting = _qualify_bound(bound, cost_until)
    notes = (*_list_data_gaps(bound, runs, met, tables), *notes_on_counting)
    violations = f"{met.trials - met.successes} of {runs.total} runs broke it"
    finding = Finding(
        claim=BOUND,
        part=str(bound),
        statement=f"{statement}, in at least {bound.share:.4g} of the runs",
        source="the experiment",
        clock=host_clock.name_cell_clocks([conditions]),
        expected="supported",
        conditions={
            "protocol": cell.protocol,
            "nodes": nodes,
            **cell.conditions,
            "options": cell.options,
            "parameters": cell.parameters,
        },
        predicted=bound.share,
        measured=measured if runs.total else None,
        unit="fraction of runs",
        margin=Interval(bound.share, math.inf),
        p_support=p_support,
        p_refute=p_refute,
        no_verdict_reasons=tuple(flaw.reason for flaw in flaws),
        no_support_reasons=reasons,
        refutation="; ".join([violations + _describe_violations(bound, runs.known_values), *notes]),
        notes=notes,
        cost_until=cost_until,
        details=({"undecided_runs": undecided},) if undecided else (),
        runs=cell.runs,
        voided=cell.voided,
        evidence=cell.conditions["evidence"],
    )
    return finding, change


def _classify_runs(bound: Bound, cell: ComparableRuns, tables: RunTables) -> _Runs:
    valid = censoring.mark_unfinished_runs(bound, cell.valid_runs, tables)
    no_rows = valid.iloc[:0]
    with_value = valid.dropna(subset=bound.metric) if bound.metric in valid else no_rows
    if with_value.empty:
        return _Runs(valid, no_rows, [], no_rows, pd.Series(dtype=float))
    is_uncertain = censoring.flag_undecided_runs(bound, with_value, tables)
    lateness_s = timing_errors.find_decisive_lateness(bound, with_value[~is_uncertain], tables)
    is_uncertain = is_uncertain | with_value.index.isin(lateness_s.index)
    is_too_fast = ~is_uncertain & timing_errors.may_cross_with_rates(bound, with_value, tables)
    is_uncertain = is_uncertain | is_too_fast
    return _Runs(
        valid,
        with_value,
        known_values=with_value[bound.metric][~is_uncertain].tolist(),
        uncertain=with_value[is_uncertain],
        lateness_s=lateness_s,
        too_fast=int(is_too_fast.sum()),
        unfinished=censoring.count_unfinished_without_value(bound.metric, valid),
        abandoned=censoring.count_abandoned_runs(cell.rows),
    )


def _explain_undecided_runs(
    bound: Bound, runs: _Runs, cell: ComparableRuns, tables: RunTables
) -> Iterator[Flaw]:
    yield from reliability.check_unfinished_runs(bound.metric, runs.valid)
    yield from reliability.check_abandoned_runs(cell.rows)
    if runs.too_fast:
        yield IGNORED_RATES
    if ended_early := len(runs.uncertain) - len(runs.lateness_s) - runs.too_fast:
        yield limit_advice.explain_early_end(bound, runs.uncertain, ended_early, runs.total, tables)
    if len(runs.lateness_s):
        yield Flaw(timing_errors.explain_lateness(bound, runs.lateness_s, runs.with_value, tables))


def _list_data_gaps(bound: Bound, runs: _Runs, met: Proportion, tables: RunTables) -> Iterator[str]:
    """Yields notes on runs that lack the bound's metric, or a measurement of their lateness."""
    valid, included = runs.valid, len(runs.with_value) + runs.unfinished
    if 0 < included < len(valid):
        excluded = len(valid) - included
        yield f"{excluded} of {len(valid)} runs have no {bound.metric}, and are excluded"
    lateness_metric = timing_errors.LATENESS_METRICS.get(bound.metric)
    if lateness_metric and met.successes < met.trials:
        # These programs use the Maelstrom protocol, whose messages the testbed relays.
        maelstrom_runs = valid[valid["run"].isin(program_runs.list_maelstrom_runs(tables))]
        if maelstrom_runs[lateness_metric].isna().any():
            yield (
                "the times include the testbed's own delay, which cannot be measured on this "
                "network"
            )


def _qualify_bound(bound: Bound, cost_until: str) -> tuple[str, list[str]]:
    """Returns the bound in words that say how its metric was counted, and notes on that."""
    statement, notes = str(bound), []
    if cost_until:
        statement += f" {cost_period.format_count_end(cost_until)}"
        notes.append(cost_period.format_count_note(cost_until))
    if bound.metric in claim_scope.SENDER_TRACE_METRICS:
        statement += " as sent"
        notes.append("this is counted at the senders, not at the core")
    return statement, notes


def _describe_violations(bound: Bound, values: Iterable[float]) -> str:
    """Returns the end of a sentence on the values that violate a bound, such as ", with 9 to
    12"."""
    violating = sorted(value for value in values if not bound.is_met_by(value))
    phrases = []
    if finite := [*filter(math.isfinite, violating)]:
        ends = dict.fromkeys(f"{value:.4g}" for value in (finite[0], finite[-1]))
        phrases.append(f"with {' to '.join(ends)}")
    if math.inf in violating:
        phrases.append("by not finishing")
    return f", {' or '.join(phrases)}" if phrases else ""


def measure_percentiles(
    bound: Bound, cell: ComparableRuns, tables: RunTables
) -> Iterator[list[float | None]]:
    """Yields the rank and the value of each percentile of the runs that a bound limits, such as the
    95th for an upper limit and the 5th for a lower one. An infinite value becomes None."""
    valid = censoring.mark_unfinished_runs(bound, cell.valid_runs, tables)
    values = sorted(valid[bound.metric].dropna())
    count = max(1, math.ceil(round(bound.share * len(values), 9)))
    sides = (
        (bound.least, 1 - bound.share, values[-count]),
        (bound.most, bound.share, values[count - 1]),
    )
    for limit, rank, value in sides:
        if limit is not None:
            yield [round(100 * rank, 9), value if math.isfinite(value) else None]
