"""Tests all claims that a user has stated: growth rates, comparisons and thresholds.

Thresholds are tested in each run directory. Growth rates and comparisons are tested on the rows of
all trials together. `entry.evaluate` calls both steps.

A `Bound` is a user's claim of any of these kinds; a threshold is also called a numeric bound. A
trial is the run directory of one point of a sweep, and a row summarizes one cell. The function
`advise` turns a suggested change of settings into advice for the user.
"""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from testbed.analysis.queries import cell_choice
from testbed.analysis.queries.cell_choice import Configuration, list_configurations
from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.evaluation.expect import comparison_claims, growth_claims
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import summarize_cells
from testbed.experiment.expect.bound import (
    Bound,
    has_numeric_limit,
    read_bounds,
    set_limit,
    to_fields,
)
from testbed.records.tables import RunTables
from testbed.verdicts.advice import remedy_text
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.advice.remedy_text import RemedyWriter
from testbed.verdicts.bounds import thresholds
from testbed.verdicts.verdict import BOUND, Finding, Verdict, decide


class TrialVerdicts(NamedTuple):
    """The verdicts on the thresholds of one run directory, with what `combine_trials` needs to know
    about it. So a sweep need not keep its tables."""

    claims: Sequence[Bound]
    on_numbers: Sequence[Verdict]
    """The verdicts on the numeric bounds."""
    evidence: str
    """Whether the runs were "emulated" or "simulated"."""
    configurations: Collection[Configuration] = ()
    """The combinations of settings that a claim names, such as `push, nodes=16`, and that have runs
    in this trial."""


def is_series_verdict(verdict: Verdict) -> bool:
    """Returns whether a verdict is on a user's growth rate or comparison, and so spans cells."""
    about = verdict.details[0] if verdict.claim == BOUND and verdict.details else {}
    return "claim" in about and not has_numeric_limit(Bound(**about["claim"]))


def select_numeric_bounds(verdicts: Iterable[Verdict]) -> list[Verdict]:
    """Returns the verdicts on a user's numeric bounds, each of which is about one cell."""
    return [each for each in verdicts if each.claim == BOUND and not is_series_verdict(each)]


def evaluate_series(
    rows: Sequence[Row],
    swept: Sequence[str] = (),
    advise: RemedyWriter = remedy_text.describe_remedy,
) -> list[Verdict]:
    """Returns the verdicts on growth rates and comparisons, which span several summary rows."""
    return [
        *growth_claims.evaluate_growth_rates(rows, swept, advise),
        *comparison_claims.evaluate_comparisons(rows, swept, advise),
    ]


def evaluate_thresholds(tables: RunTables, point: Mapping[str, Any]) -> TrialVerdicts:
    """Evaluates the numeric bounds of one trial. Its swept settings, `point`, are added to the
    conditions of each verdict unless these already include them."""
    verdicts, claims = [], read_bounds(tables.manifest)
    for verdict in thresholds.evaluate(tables, summarize_cells(tables)) if claims else ():
        conditions = verdict.conditions
        known = {*conditions, *conditions["options"], *conditions["parameters"]}
        swept = {key: x for key, x in point.items() if key.rpartition(".")[2] not in known}
        verdicts.append(replace(verdict, conditions={**conditions, **swept}))
    ran = set()
    for configuration in {each for bound in claims for each in list_configurations(bound)}:
        for index in tables.runs["cell"].unique():
            if cell_choice.has_configuration(read_conditions(tables)[index], configuration):
                ran.add(configuration)
    return TrialVerdicts(claims, verdicts, tables.evidence, ran)


def combine_trials(
    trials: Iterable[TrialVerdicts],
    rows: Sequence[Row],
    swept: Sequence[str],
    advise: RemedyWriter = remedy_text.describe_remedy,
) -> list[Verdict]:
    """Returns the verdicts on growth rates and comparisons across the `rows` of all trials, and
    then the verdicts on the numeric bounds of each trial."""
    trials = [*trials]
    on_numbers = [each for trial in trials for each in trial.on_numbers]
    verdicts = evaluate_series(rows, swept, advise) + remedy_text.add_bound_remedies(
        on_numbers, rows, advise
    )
    # A verdict stores a limit such as `2*log2(N)` as its value in one cell. `set_limit` resets that
    # value, so that the claim equals the one that the user stated.
    evaluated_claims = [
        set_limit(Bound(**each["claim"])) for verdict in verdicts for each in verdict.details[:1]
    ]
    claims = dict.fromkeys(each for trial in trials for each in trial.claims)
    ran = {each for trial in trials for each in trial.configurations}
    for bound in claims:
        evidence = trials[0].evidence
        if bound not in evaluated_claims:
            reason = "this claim applies to none of the result's cells"
            verdicts.append(_make_open_verdict(bound, bound.cells or "all", reason, rows, evidence))
            continue
        for missing in (each for each in list_configurations(bound) if each not in ran):
            name = cell_choice.format_configuration(missing)
            reason = "this configuration has no runs"
            verdict = _make_open_verdict(bound, name, reason, rows, evidence)
            verdicts.append(replace(verdict, remedy=_advise_addition(missing, rows, advise)))
    return verdicts


def _advise_addition(missing: Configuration, rows: Sequence[Row], advise: RemedyWriter) -> str:
    """Returns the remedy for a configuration without runs. `--extend` applies a setting to all
    protocols, so the advice need not name one. It cannot add a protocol that never ran, because the
    result does not record that protocol's file."""
    settings = dict(missing)
    protocol = settings.pop(cell_choice.PROTOCOL, "")
    protocol_rows = [
        row for row in rows if not protocol or cell_choice.has_protocol(protocol, row["protocol"])
    ]
    # "live" marks the runs of a script or the prompt.
    if not (protocol_rows and settings) or rows[0].get("live"):
        return f"Add the missing runs: run {cell_choice.format_configuration(missing)}"
    values: dict[str, Any] = {**settings}
    for key, text in settings.items():
        with suppress(ValueError):  # numbers are shown without quotes
            values[key] = json.loads(text)
    if "nodes" in values:
        values["nodes"] = [values["nodes"]]
    return advise(Change("Add the missing runs", values, adds_cells=True), protocol_rows)


def _make_open_verdict(
    bound: Bound, series: str, reason: str, rows: Sequence[Row], evidence: str
) -> Verdict:
    finding = Finding(
        claim=BOUND,
        part=str(bound),
        statement=str(bound),
        source="the experiment",
        expected="supported",  # the user expects the claim to hold
        conditions={"sizes": []},
        no_verdict_reasons=(reason,),
        runs=sum(row["runs"] for row in rows),
        evidence=evidence,
        details=({"series": series, "metric": bound.metric, "claim": to_fields(bound)},),
    )
    return decide([finding], {})[0]
