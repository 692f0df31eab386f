"""Words a user's claim in full, with everything that the testbed has added to it.

The plots and JUnit take their words from `word_claim`. So do the screen and the page, except that
they print a threshold as an inequality, with `format_threshold`.

    rounds_to_all <= 10      at most 10 rounds to all, in 95% of the runs
    reached_all >= 99.9%     all hosts reached in at least 99.9% of the runs
    seconds_to_all < 1.5     under 1.5 s to all, in 95% of the runs, with rounds of 0.5 s
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice
from testbed.evaluation.effects.axes import group_by
from testbed.evaluation.rows import figures
from testbed.experiment.expect.bound import Bound, list_limits
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.spelling import join_or_count, join_words
from testbed.summary.verdicts import wording
from testbed.verdicts.bounds.claim_scope import FROM_SENDERS, SATURATED
from testbed.verdicts.verdict import Verdict

_HEADS = {
    "traffic": "messages per host",
    "traffic_to_last": "messages per host",
    "reached_all": "all hosts reached",
    **{name: name for name in PERCENTILES},
    **{f"seconds_to_p{percent}": f"ms to {percent}%" for percent in (50, 95, 99)},  # of one run
    **{
        metric: f"packets per round {figures.figure(metric).head}"
        for metric in figures.BUSIEST.values()
    },
}
"""The metrics whose column has a head that says too little in a sentence."""
_COUNTED = re.compile(r"(rounds|hosts|messages|packets|core packets|core bytes|core Mbit/s)\b")
"""Heads that read well after a number."""
_SYMBOLS = {"at least": ">=", "over": ">", "at most": "<=", "under": "<", "=": "="}
_OF_PERCENTILE = "over all deliveries"
_COMPARATIVES = {"under": "below", "over": "above"}


def describe_claim(verdict: Verdict) -> str:
    """Returns the user's claim that a verdict judges, in words."""
    if verdict.details and "claim" in verdict.details[0]:
        return word_claim(verdict.details, verdict.conditions.get("sizes", ()))
    return verdict.statement


def word_claim(scopes: Sequence[Mapping[str, Any]], sizes: Sequence[int] = ()) -> str:
    """Returns one claim in words. `scopes` has, for each judged cell, the claim and how it was
    measured (see `describe_scope`). `sizes` are the host counts over which a law was judged."""
    bound = Bound(**scopes[0]["claim"])
    terms = [*_list_terms(bound, scopes)]
    if bound.grows:
        span = [f"over {_format_range([f'{nodes:,}' for nodes in sizes])} hosts"] if sizes else []
        return ", ".join([f"{_name_subject(bound)} = {bound.grows}", *terms, *span])
    whole = _OF_PERCENTILE if bound.metric in PERCENTILES else "on average"
    if bound.baseline:
        return ", ".join([_describe_comparison(bound), whole, *terms])
    if limits_share_of_runs(bound):
        return ", ".join([_describe_share_of_runs(bound), *terms])
    runs = whole if bound.of_mean else f"in {_format_percent(bound.share)} of the runs"
    return ", ".join([_describe_numeric_bound(bound), runs, *terms])


def format_threshold(scopes: Sequence[Mapping[str, Any]]) -> str:
    """Returns a numeric bound as the title of its verdicts, such as "mean rounds to all <= 12, at
    40% loss". `scopes` are those of `word_claim`."""
    bound = Bound(**scopes[0]["claim"])
    terms = [*_name_cells(bound.cells, "for"), *_list_terms(bound, scopes)]
    if limits_share_of_runs(bound):
        return ", ".join([_describe_share_of_runs(replace(bound, cells="")), *terms])
    subject, unit = re.sub(r"\bms\b", "seconds", _name_metric(bound)), ""
    is_share = traits(bound.metric).is_share
    if not (is_share or _COUNTED.match(subject) or "seconds" in subject.split()):
        subject = _name_without_unit(bound)
        unit = "" if _includes_unit(subject, bound.metric) else _name_unit(bound.metric)
    limits = []
    for word, limit in list_limits(bound):
        number = _format_percent(limit) if is_share else f"{limit:,.12g}"
        limits.append(f"{_SYMBOLS[word]} {bound.formula or number}")
    inequality = f"{' and '.join(limits)} {unit}".rstrip() if limits else "without a limit"
    if not bound.of_mean:
        terms.insert(0, f"in {_format_percent(bound.share)} of the runs")
    elif bound.metric in PERCENTILES:
        terms.insert(0, _OF_PERCENTILE)
    elif subject.startswith(("mean ", "median ", "max ", "most ", "on ")):
        terms.insert(0, "on average")
    else:
        subject = f"mean {subject}"
    return ", ".join([f"{subject} {inequality}", *terms])


def limits_share_of_runs(bound: Bound) -> bool:
    """Returns whether a bound says in what fraction of the runs an event happens."""
    is_binary = traits(bound.metric).kind == "run_share"
    return is_binary and not bound.of_mean and bound.keeps(0) != bound.keeps(1)


def _list_terms(bound: Bound, scopes: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yields phrases on the hosts that were counted, the time window and the length of a round."""
    periods = dict.fromkeys(scope.get("load_period", "") for scope in scopes)
    for key in ("counted_hosts", "window"):
        texts = dict.fromkeys(scope.get(key, "") for scope in scopes)
        some = " in some cells" if len(texts) > 1 and key == "window" else ""
        if key == "window" and all(periods):
            yield f"measured {' or '.join(periods)}"
        elif any(texts):
            shown = ("in the steady state" if text == SATURATED else text for text in texts if text)
            yield " or ".join(shown) + some
    counts = {n for scope in scopes for n in scope.get("partitioned_hosts") or [0]}
    if most := max(counts):
        amount = f"up to {most:,}" if len(counts) > 1 else f"{most:,}"
        yield f"excluding {amount} partitioned {'hosts' if most > 1 else 'host'}"
    if limits := sorted({end for scope in scopes for end in scope.get("time_limit_rounds") or ()}):
        span = _format_range([f"{round(each, 1):,.12g}" for each in limits])
        yield f"within the time limit of {span} {'round' if span == '1' else 'rounds'}"
    if bound.metric in FROM_SENDERS:
        yield "counted at the senders"
    if rounds := sorted({scope["round_s"] for scope in scopes if scope.get("round_s")}):
        yield f"with rounds of {_format_range([f'{each:.3g}' for each in rounds])} s"


def _describe_numeric_bound(bound: Bound) -> str:
    limits = list_limits(bound)
    head = _name_metric(bound)
    is_share = traits(bound.metric).is_share
    numbers = []
    for word, limit in limits:
        number = _format_percent(limit) if is_share else f"{limit:,.12g}"
        numbers.append(f"{'exactly' if word == '=' else word} {bound.formula or number}")
    amount = " and ".join(numbers) or "any number of"  # JSON cannot store an infinite limit
    if is_share:
        text = f"{head} {amount}"
    elif time := re.fullmatch(r"(mean |median |max )?(?:ms|seconds) (to .+)", head):
        text = f"{time[1] or ''}{amount} s {time[2]}"
    elif _COUNTED.match(head):
        is_one = limits and limits[-1][1] == 1 and not bound.formula
        singular = re.sub(r"(?<!/)s\b", "", head, count=1)
        text = f"{amount} {singular if is_one else head}"
    else:
        head, unit = _name_without_unit(bound), _name_unit(bound.metric)
        has_unit = _includes_unit(head, bound.metric)
        text = f"{head} {amount}" if has_unit else f"{head} {amount} {unit}".rstrip()
    return " ".join([text, *_name_cells(bound.cells, "for")])


def _describe_share_of_runs(bound: Bound) -> str:
    share = bound.share if bound.keeps(1) else 1 - bound.share
    relations = ("over", "under") if bound.strict else ("at least", "at most")
    event = " ".join([_name_metric(bound), *_name_cells(bound.cells, "for")])
    return f"{event} in {relations[bound.keeps(0)]} {_format_percent(share)} of the runs"


def _describe_comparison(bound: Bound) -> str:
    [(relation, factor)] = list_limits(bound)
    subject = _name_subject(bound)
    is_plural = _COUNTED.match(subject) or subject.startswith(("seconds", "kB"))
    amount = _COMPARATIVES.get(relation, relation) + ("" if factor == 1 else f" {factor:g} times")
    baseline = " ".join(_name_cells(bound.baseline, "of"))
    return f"{subject}: {amount} {'those' if is_plural else 'that'} {baseline}"


def _name_subject(bound: Bound) -> str:
    """Names the metric and the cells that a claimed law or comparison is about, without a unit."""
    head = _name_metric(bound)
    if bound.grows and bound.metric in _HEADS and bound.metric not in figures.BUSIEST.values():
        head = figures.figure(bound.metric).head
    return " ".join([re.sub(r"\bms\b", "seconds", head), *_name_cells(bound.cells, "of")])


def _name_metric(bound: Bound) -> str:
    head = _HEADS.get(bound.metric) or figures.figure(bound.metric).head
    return f"{head} {_format_percent(bound.hosts)} of the hosts" if bound.hosts else head


def _name_without_unit(bound: Bound) -> str:
    """Returns the metric's name in words. It avoids a column head with a converted unit, such as
    "kB sent per host"."""
    is_scaled = figures.figure(bound.metric).factor != 1
    return bound.metric.replace("_", " ") if is_scaled else _name_metric(bound)


def _includes_unit(head: str, metric: str) -> bool:
    return "/s" in head or " per round" in head or _name_unit(metric) in head.lower().split()


def _name_unit(metric: str) -> str:
    unit = metrics.load(metric).UNIT if metric in metrics.names() else ""
    return unit.replace("period", "round").replace("node", "host").replace("seconds", "s")


def _name_cells(text: str, preposition: str) -> Iterator[str]:
    """Yields a phrase for each named setting: "of push", "at 50% loss", "with fan_out = 2"."""
    for key, values in cell_choice.parse_choice(text).items():
        if key == cell_choice.PROTOCOL:
            yield f"{preposition} {join_words(values)}"
        elif key == "nodes":
            yield f"with {join_words(values)} hosts"
        elif key == "loss_ratio" and all(re.fullmatch(r"\d*\.?\d+%?", each) for each in values):
            losses = join_words(v if v.endswith("%") else _format_percent(float(v)) for v in values)
            yield "without loss" if losses == "0%" else f"at {losses} loss"
        else:
            yield f"with {key} = {join_words(values)}"


def _format_range(texts: Sequence[str]) -> str:
    return " to ".join(dict.fromkeys([texts[0], texts[-1]]))


def _format_percent(share: float) -> str:
    return f"{100 * share:.10g}%"


def describe_growth_test(verdict: Verdict) -> str:
    """Returns a note on the sizes and the growth that a law which holds was tested against; "" for
    other verdicts."""
    sizes = [f"{each['nodes']:,}" for each in verdict.details if each.get("is_tested")]
    if not (sizes and verdict.verdict in wording.HELD):
        return ""
    excluded = verdict.details[0]["excluded_growth"]
    return f"the means at {join_words(sizes)} hosts exclude growth as fast as {excluded}"


def summarize_verdicts(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yields a sentence for each claim and range of sizes."""
    for alike in group_by(verdicts, describe_claim):
        clauses = []
        for same in group_by(alike, wording.word):
            word, names = wording.word(same[0]), [each.details[0]["series"] for each in same]
            verb = word if same[0].verdict in wording.HELD else f"is {word}"
            clauses.append(f"{verb} for {join_or_count(names, 'series')}")
        yield f"{describe_claim(alike[0])}, {', and '.join(clauses)}"
