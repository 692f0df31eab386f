"""Judges the laws of growth that a user claims, such as `rounds_to_all = O(log N)`.

Each series of sizes in the table gets a verdict, from the very means that the table shows. So a
sweep, a script's runs and a stored result are judged alike. `stats/_laws.py` has the rule.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import numpy as np

from testbed.analysis.metrics._registry import traits
from testbed.analysis.stats import _laws
from testbed.analysis.stats._growth import TOLERANCE, Growth
from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.summaries import _chosen, _kinds, _law_remedies, _settings, figures, wording
from testbed.analysis.summaries._axes import Grid, TableCell, group
from testbed.analysis.summaries._comparability import ALIKE, Mismatch, find_mismatches
from testbed.analysis.summaries._equal_terms import in_seconds
from testbed.analysis.summaries._law_remedies import Change
from testbed.analysis.summaries._loads import CROSSINGS
from testbed.analysis.summaries._row import Row
from testbed.analysis.summaries.cell_summary import at_once
from testbed.analysis.verdicts import _curves
from testbed.analysis.verdicts.verdict import BOUND, INCONCLUSIVE, Curve, Finding, Verdict, decide
from testbed.experiment import _growth_laws

Advise = Callable[[Change, Sequence[Row]], str]
"""Words a change to the series with these rows as a remedy."""

_ENOUGH_RUNS = 20
"""With 5 or 10 runs of gossip a size, a further size alone often leaves a claim open."""


class _Obstacle(NamedTuple):
    """A reason against any verdict, and the change that removes it."""

    reason: str
    change: Change | None = None


def is_law(verdict: Verdict) -> bool:
    """Whether a verdict is on a claimed law, and not on a number's bound or a shipped claim."""
    return verdict.claim == BOUND and "sizes" in verdict.conditions


def judge(
    rows: Sequence[Row], swept: Sequence[str] = (), advise: Advise = _law_remedies.describe
) -> list[Verdict]:
    """Returns a verdict for each claimed law and each series of sizes among the summary rows."""
    verdicts = []
    rows = [row for row in rows if row.get("laws")]
    for at, law in enumerate(rows[0]["laws"] if rows else ()):
        kinds = _kinds.answering(rows)
        measuring = {k: own for k, own in kinds.items() if any(law["metric"] in r for r in own)}
        for kind, own in (measuring or kinds).items():
            grid = Grid(own, swept)
            axes = ["protocol", *(axis for axis in grid.axes if axis != "nodes")]
            for cells in group(grid.cells, partial(TableCell.values, names=axes)):
                cells.sort(key=lambda cell: cell.row["nodes"])
                settings = {a: cells[0].settings[a] for a in axes if a in cells[0].settings}
                name = " ".join(_name_series(cells[0], axes, kind if len(measuring) > 1 else ""))
                series = [cell.row for cell in cells]
                verdicts.append(_judge_series(series, at, name, settings, advise))
    return verdicts


def _name_series(cell: TableCell, axes: Sequence[str], kind: str) -> Iterator[str]:
    yield cell.row["protocol"]
    if words := [_settings.words(a, cell.settings[a]) for a in axes[1:] if a in cell.settings]:
        yield f"({', '.join(words)})"
    if kind:
        yield kind


def _judge_series(
    rows: Sequence[Row], at: int, name: str, settings: Mapping[str, Any], advise: Advise
) -> Verdict:
    entries = [row["laws"][at] for row in rows]
    bound, metric, law = (entries[0][key] for key in ("bound", "metric", "law"))
    figure = figures.figure(metric)
    means = {row["nodes"]: replace(figure, factor=1.0).mean(row).estimate for row in rows}
    growth, obstacle = Growth(means), next(_find_obstacles(rows, entries), None)
    decision = _laws.Decision(_laws.OPEN) if obstacle else _laws.judge(means, law)
    slowest = _laws.find_slowest(means) if decision.word == _laws.REFUTED else ""
    doubts = [doubt for entry in entries for doubt in entry["doubts"]]
    if any(row.get("runs_before_fault") for row in rows):
        doubts.append("some runs ended before their fault; let it begin earlier")
    ends = [figure.mean(row).value for row in (rows[0], rows[-1])]
    until = "" if entries[0]["during_spread"] else figure.counted(rows)
    finding = Finding(
        claim=BOUND,
        part=bound,
        statement=f"{bound}, over {growth.size_range}",
        source="the experiment",
        expected="supported",
        conditions={**settings, "sizes": [*means]},
        measured=growth.exponent if growth.has_enough_sizes and not obstacle else None,
        unit="exponent of N",
        p_support=decision.p if decision.word == _laws.HOLDS else 1.0,
        p_refute=decision.p if decision.word == _laws.REFUTED else 1.0,
        blocks=(obstacle.reason,) if obstacle else (),
        doubts=tuple(dict.fromkeys(doubts)),
        refutation=f"{slowest} holds" if slowest and not doubts else "no law is shown to hold",
        notes=(f"counted {until}",) if until else (),
        runs=sum(row["runs"] for row in rows),
        voided=sum(row["voided"] for row in rows),
        evidence=entries[0]["evidence"],
        clock=entries[0]["clock"],
        shown=" to ".join(map(_format_mean, ends)) if math.isfinite(sum(ends)) else "",
        curves=() if obstacle else _draw_law(means, law, metric, name),
        details=tuple(
            {"cell": row["cell"], "nodes": row["nodes"], "series": name}
            | {key: entries[0][key] for key in ("metric", "law", "hosts", "during_spread")}
            for row in rows
        ),
    )
    [verdict] = decide([finding], {})
    if verdict.verdict != INCONCLUSIVE:
        return verdict
    if obstacle:
        reasons, change = [obstacle.reason], obstacle.change
    elif doubts:
        reasons, change = [*finding.doubts], _join_remedies(rows, entries)
    else:
        reasons, change = [decision.reason], _choose_addition(rows, means, law, decision)
    return replace(verdict, reasons=tuple(reasons), remedy=advise(change, rows) if change else "")


def _join_remedies(rows: Sequence[Row], entries: Sequence[dict[str, Any]]) -> Change | None:
    """Returns the settings against the blocks and doubts of all sizes. A script has none."""
    for entry in entries:
        if metric := entry.get("spread_metric"):
            claim = f"{metric} = {entry['law']}"
            return Change("Judge the packets a multicast", {}, "latency", claim)
    remedies = [remedy for entry in entries for remedy in entry.get("remedies", {}).items()]
    largest = dict(sorted(remedies))
    return Change("Measure it again", largest) if largest and not rows[0].get("live") else None


def _format_mean(value: float) -> str:
    return f"{value:.1f}" if 1 <= value < 9.95 else figures.number(value)


def _find_obstacles(rows: Sequence[Row], entries: Sequence[dict[str, Any]]) -> Iterator[_Obstacle]:
    """Yields the reasons why the means of a series decide nothing. Only the first one is valid,
    because each check relies on those before it."""
    metric, sizes = entries[0]["metric"], [row["nodes"] for row in rows]
    for reason in (reason for entry in entries for reason in entry["blocks"]):
        yield _Obstacle(reason, _join_remedies(rows, entries))
    if not any(metric in row for row in rows):
        yield _explain_missing(entries[0], rows)
    shown = figures.of(rows)
    measure = _chosen.make_measure(metric, rows, shown)
    has_coverage = shown.topic is not None and shown.topic.best is not None
    for row in rows:
        where = f"with {row['nodes']:,} hosts"
        if (figures.stopped(row) and not row.get("stalled_rounds")) or measure.is_lower_bound(row):
            longest = max(each.get("last_stopped_after_rounds") or 0 for each in rows)
            longer = Change("Let them run longer", {"horizon_rounds": max(100, 4 * longest)})
            yield _Obstacle(f"runs {where} were cut short", longer)
        if has_coverage and shown.share(row) < 1 - ALIKE:
            yield _Obstacle(f"runs {where} missed over a tenth of them; gossip for longer")
        if math.isinf(measure.value(row)) and traits(metric).is_infinite_if_missed:
            yield _explain_missed(f"{where}, a run missed a host", entries[0], rows)
        if metric not in row:
            yield _Obstacle(f"runs {where} have no {metric}; choose another size")
        if not measure.applies(row):
            yield _Obstacle(f"{where}: {measure.obstacle(row) or 'hosts missed'}")
    for timer in filter(None, (entry["unfired_timer"] for entry in entries)):
        rounds = 2 * max(entry["timer_rounds"] for entry in entries)
        change = Change(
            "Let them run longer", {"linger_rounds": rounds, "horizon_rounds": 2 * rounds}
        )
        if entries[0]["during_spread"]:
            claim = entries[0]["bound"].replace(CROSSINGS, figures.LOAD)  # core_load lacks it
            change = Change("Measure the steady load", {}, "core_load", claim)
        yield _Obstacle(f"{timer}, and the runs ended before that", change)
    mismatches = [*find_mismatches(metric, rows, shown)]
    is_in_rounds = traits(metric).kind == "time" and not in_seconds(metric)
    if is_in_rounds and len({row["round_s"] for row in rows if at_once(row)}) > 1:
        mismatches.append(Mismatch.ROUND_LENGTHS)  # the same time is fewer of the longer rounds
    for mismatch in mismatches:
        same = Change("Use one length", {"round_s": max(row["round_s"] or 0 for row in rows)})
        yield _Obstacle(str(mismatch), same if mismatch == Mismatch.ROUND_LENGTHS else None)
    if len({*sizes}) < len(sizes):
        yield _Obstacle("several cells have the same size and settings")
    if lack := _growth_laws.describe_lack(sizes):
        enough = _growth_laws.complete_sizes(sizes, entries[0]["law"])
        more = Change("Add sizes", {"nodes": [n for n in enough if n not in sizes]})
        yield _Obstacle(lack, more)
    for row in rows:
        mean = measure.figure.mean(row)
        if mean.samples < _laws.MIN_RUNS or not math.isfinite(mean.estimate.se):
            more = Change("Add runs", {"repeats": 10 * row["runs"] // max(1, mean.samples)})
            if row["runs"] >= _laws.MIN_RUNS and not figures.is_saturated(rows):
                more = Change("Run them one by one", {"concurrent": 1})
            yield _Obstacle(f"too few independent runs with {row['nodes']:,} hosts", more)


def _explain_missed(reason: str, entry: Mapping[str, Any], rows: Sequence[Row]) -> _Obstacle:
    if not all(math.isfinite(figures.figure("rounds_to_half").mean(row).value) for row in rows):
        return _Obstacle(f"{reason}, and some runs did not reach half of the hosts")
    claim = f"rounds_to_half = {entry['law']}"
    return _Obstacle(reason, Change("Judge a weaker claim", {}, "", claim, entry["metric"]))


def _explain_missing(entry: Mapping[str, Any], rows: Sequence[Row]) -> _Obstacle:
    metric = entry["metric"]
    reason = f"these runs have no {metric}"
    if metric == "core_packets_per_multicast" and "added_core_packets" in rows[0]:
        claim = f"added_core_packets = {entry['law']}"  # tables give both the same head
        return _Obstacle(reason, Change("Judge it outside a stream", {}, "", claim, metric))
    if figures.is_saturated(rows) and traits(metric).is_infinite_if_missed:
        change = Change("Measure the spread", {}, "latency", entry["bound"])
        return _Obstacle(f"{reason}, because they measure only the load", change)
    return _Obstacle(f"{reason}; `testbed list metrics` describes it")


def _choose_addition(
    rows: Sequence[Row], means: _laws.Means, law: str, decision: _laws.Decision
) -> Change:
    """Asks for more runs if half of them would decide with the same means, and else for a size."""
    runs = {row["nodes"]: row["runs"] for row in rows}
    for factor in () if decision.hosts else (2, 4, 8):
        wanted = factor * min(runs.values())
        gains = {n: max(1, wanted / runs[n]) for n in runs}
        finer = {
            n: Estimate(mean.value, mean.se / math.sqrt(gains[n]), mean.df * gains[n])
            for n, mean in means.items()
        }
        if _laws.judge(finer, law).word != _laws.OPEN:
            return Change("Add runs", {"repeats": 2 * wanted})
    largest = max(decision.hosts, 2 * max(means)) if decision.hosts else 4 * max(means)
    if any(runs[n] < _ENOUGH_RUNS and means[n].se > TOLERANCE * means[n].value for n in runs):
        return Change("Add a size and runs", {"nodes": [largest], "repeats": _ENOUGH_RUNS})
    return Change("Add a size", {"nodes": [largest]})


def _draw_law(means: _laws.Means, law: str, metric: str, name: str) -> tuple[Curve, ...]:
    if not (line := _laws.fit_line(means, law)):
        return ()
    between = dict.fromkeys(map(round, np.geomspace(min(means), max(means), 16)))
    label = f"{law} through the smaller sizes"
    return (_curves.curve(wording.metric(metric), {**between, **means}, label, line, name=name),)


def describe_claim(verdict: Verdict) -> str:
    """Such as "core packets a round = O(1), over 16 to 256 hosts"."""
    about, sizes = verdict.details[0], verdict.conditions["sizes"]
    head = figures.figure(about["metric"]).head.replace(" per round", " a round")
    if about["metric"] in figures.BUSIEST.values():  # their heads name only the place
        head = f"packets a round {head}"
    if about["hosts"]:
        head += f" {100 * about['hosts']:.10g}%"
    span = " to ".join(dict.fromkeys(f"{nodes:,}" for nodes in (sizes[0], sizes[-1])))
    window = ", measured during the spread" if about["during_spread"] else ""
    return f"{head} = {about['law']}, over {span} hosts{window}"


def sum_up(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yields a sentence for each claim and range of sizes."""
    for alike in group(verdicts, describe_claim):
        clauses = []
        for same in group(alike, wording.word):
            word, names = wording.word(same[0]), [each.details[0]["series"] for each in same]
            verb = word if same[0].verdict in wording.HELD else f"is {word}"
            clauses.append(f"{verb} for {wording.listed(names, 'series')}")
        yield f"{describe_claim(alike[0])}, {', and '.join(clauses)}"
