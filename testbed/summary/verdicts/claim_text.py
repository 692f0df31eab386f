"""Describes a user's claim in full, with the conditions under which the testbed tested it.

`word_claim` puts a claim into words for the plots and JUnit. The terminal and the HTML report use
it too, except that they print a threshold as an inequality, with `format_threshold`.

    rounds_to_all <= 10      at most 10 rounds to all, in 95% of the runs
    reached_all >= 99.9%     all hosts reached in at least 99.9% of the runs
    seconds_to_all < 1.5     under 1.5 s to all, in 95% of the runs, with rounds of 0.5 s

A `Bound` is a parsed claim. It is about a growth rate (`grows`), a comparison with a `baseline`, or
a numeric limit. A limit applies to the mean (`applies_to_mean`), or must be met by the fraction
`share` of the runs. `bound.is_met_by(x)` says whether the value x meets it, and `bound.cells`
selects the configurations. A metric `is_share` if it is a fraction, and is a "run_share" if it is 0
or 1 in each run.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice
from testbed.evaluation.effects.axes import group_by
from testbed.evaluation.rows import figures
from testbed.experiment.expect.bound import Bound, get_limit_in_rounds, list_limits
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.spelling import join_or_count, join_words
from testbed.summary.verdicts import wording
from testbed.verdicts.bounds.claim_scope import SATURATED, SENDER_TRACE_METRICS
from testbed.verdicts.verdict import Verdict


class _Quantity(NamedTuple):
    """The words for a metric that reads well after a number, as in "at most 10 rounds to all"."""

    unit: str
    """The unit, in which `{s}` is the placeholder for the plural ending."""
    rest: str = ""
    """The words after the unit, such as "to all"."""
    statistic: str = ""
    """A word that precedes the number, such as "median"."""

    def format(self, amount: str = "", *, unit: str = "", is_one: bool = False) -> str:
        """Returns the name, with the `amount` in it if there is one. `unit` replaces its own."""
        unit = unit or self.unit.format(s="" if is_one else "s")
        return " ".join(filter(None, [self.statistic, amount, unit, self.rest]))


_SECONDS = "second{s}"
_UNITS_BY_PREFIX = {
    "rounds": "round{s}",
    "seconds": _SECONDS,
    "hosts": "host{s}",
    "core_packets": "core packet{s}",
    "core_bytes": "core byte{s}",
}
"""The unit of a metric whose name has such a prefix. The remainder of the name follows the unit, so
`rounds_to_all` becomes "rounds to all"."""
_QUANTITIES = {
    "traffic": _Quantity("message{s}", "per host"),
    "traffic_to_last": _Quantity("message{s}", "per host"),
    "added_core_packets": _Quantity("core packet{s}", "per multicast"),
    "core_mbit_per_second": _Quantity("core Mbit/s"),
    figures.BUSIEST_LOAD_METRICS["router"]: _Quantity("packet{s}", "per round at busiest router"),
    figures.BUSIEST_LOAD_METRICS["link"]: _Quantity("packet{s}", "per round on busiest link"),
    "rounds_second_half": _Quantity("round{s}", "from half to all"),
    "t_last": _Quantity("round{s}", "to last"),
    "seconds_to_arrival": _Quantity(_SECONDS, "to arrival", "mean"),
    "seconds_to_last": _Quantity(_SECONDS, "to last", "mean"),
    "median_to_last": _Quantity(_SECONDS, "to last", "median"),
    "longest_to_last": _Quantity(_SECONDS, "to last", "max"),
    **{f"seconds_to_p{percent}": _Quantity(_SECONDS, f"to {percent}%") for percent in (50, 95, 99)},
}
"""The quantities that do not follow from the name of their metric."""
_NAMES_IN_SECONDS = {
    "max_stable_latency": "max stable seconds",
    "median_stable_latency": "median stable seconds",
    "max_stable_lateness": "lateness in max seconds",
    "median_stable_lateness": "lateness in median seconds",
}
"""The names of metrics that the results table shows in milliseconds, although claims give them in
seconds. "Stable latency" is the Maelstrom test tool's time until no read misses a broadcast, and
"lateness" is the part of it that the testbed's own delays may have caused."""
_NAMES = {"reached_all": "all hosts reached", **{name: name for name in PERCENTILES}}
"""The names to use in a sentence for metrics whose column heading would not read well there."""
_GROWTH_SUBJECTS = {
    **{name: figures.name_metric(name) for name in ("traffic", "traffic_to_last", "reached_all")},
    **{name: f"{name} seconds" for name in PERCENTILES},
    **{f"seconds_to_p{percent}": f"mean seconds to {percent}%" for percent in (50, 95, 99)},
}
"""The names that these metrics get in a claim about a growth rate."""
_STATISTICS = ("t_ave", "max_stable_latency", "median_stable_latency")
"""Metrics outside `_QUANTITIES` whose names already include a statistic, so that "mean" must not
precede them. `t_ave` is the average delivery latency."""
_SYMBOLS = {"at least": ">=", "over": ">", "at most": "<=", "under": "<", "=": "="}
_OF_PERCENTILE = "over all deliveries"
_COMPARATIVES = {"under": "below", "over": "above"}


def describe_claim(verdict: Verdict) -> str:
    """Returns the user's claim that a verdict is about, in words."""
    if verdict.details and "claim" in verdict.details[0]:
        return word_claim(verdict.details, verdict.conditions.get("sizes", ()))
    return verdict.statement


def word_claim(scopes: Sequence[Mapping[str, Any]], sizes: Sequence[int] = ()) -> str:
    """Returns one claim in words. `scopes` has, for each tested cell, the claim and how it was
    measured (see `describe_scope`). `sizes` are the host counts over which a growth rate was
    tested."""
    bound = Bound(**scopes[0]["claim"])
    qualifiers = [*_list_qualifiers(bound, scopes)]
    if bound.grows:
        span = [f"over {_format_range([f'{nodes:,}' for nodes in sizes])} hosts"] if sizes else []
        return ", ".join([f"{_name_subject(bound)} = {bound.grows}", *qualifiers, *span])
    averaging = _OF_PERCENTILE if bound.metric in PERCENTILES else "on average"
    if bound.baseline:
        return ", ".join([_describe_comparison(bound), averaging, *qualifiers])
    if limits_share_of_runs(bound):
        return ", ".join([_describe_share_of_runs(bound), *qualifiers])
    runs = averaging if bound.applies_to_mean else f"in {_format_percent(bound.share)} of the runs"
    return ", ".join([_describe_numeric_bound(bound), runs, *qualifiers])


def format_threshold(scopes: Sequence[Mapping[str, Any]]) -> str:
    """Returns a numeric bound as the title of its verdicts, such as "mean rounds to all <= 12, at
    40% loss". `scopes` are those of `word_claim`."""
    bound = Bound(**scopes[0]["claim"])
    qualifiers = [*_name_cells(bound.cells, "for"), *_list_qualifiers(bound, scopes)]
    if limits_share_of_runs(bound):
        return ", ".join([_describe_share_of_runs(replace(bound, cells="")), *qualifiers])
    quantity, is_share = _find_quantity(bound), traits(bound.metric).is_share
    subject, unit = _name_metric(bound), ""
    if not (is_share or quantity or bound.metric in _NAMES_IN_SECONDS):
        subject = _name_without_unit(bound)
        unit = "" if _includes_unit(subject, bound.metric) else _name_unit(bound.metric)
    if rounds := get_limit_in_rounds(bound):
        bound, unit = replace(bound, formula=rounds), _name_rounds(rounds)
    limits = []
    for word, limit in list_limits(bound):
        number = _format_percent(limit) if is_share else f"{limit:,.12g}"
        limits.append(f"{_SYMBOLS[word]} {bound.formula or number}")
    inequality = f"{' and '.join(limits)} {unit}".rstrip() if limits else "without a limit"
    if not bound.applies_to_mean:
        qualifiers.insert(0, f"in {_format_percent(bound.share)} of the runs")
    elif bound.metric in PERCENTILES:
        qualifiers.insert(0, _OF_PERCENTILE)
    elif _is_named_after_statistic(bound):
        qualifiers.insert(0, "on average")
    else:
        subject = f"mean {subject}"
    return ", ".join([f"{subject} {inequality}", *qualifiers])


def _is_named_after_statistic(bound: Bound) -> bool:
    if quantity := _find_quantity(bound):
        return bool(quantity.statistic)
    return bound.metric in _STATISTICS or bound.metric.startswith("most_")


def limits_share_of_runs(bound: Bound) -> bool:
    """Returns whether a bound says in what fraction of the runs an event happens."""
    is_binary = traits(bound.metric).kind == "run_share"
    return is_binary and not bound.applies_to_mean and bound.is_met_by(0) != bound.is_met_by(1)


def _list_qualifiers(bound: Bound, scopes: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yields phrases on the hosts that were counted, the time window and the length of a round."""
    if hosts := _list_distinct(scopes, "counted_hosts"):
        yield " or ".join(hosts)
    if window := _describe_window(scopes):
        yield window
    counts = {n for scope in scopes for n in scope.get("partitioned_hosts") or [0]}
    if most := max(counts):
        amount = f"up to {most:,}" if len(counts) > 1 else f"{most:,}"
        yield f"excluding {amount} partitioned {'hosts' if most > 1 else 'host'}"
    if limits := sorted({end for scope in scopes for end in scope.get("time_limit_rounds") or ()}):
        span = _format_range([f"{round(each, 1):,.12g}" for each in limits])
        yield f"within the time limit of {span} {'round' if span == '1' else 'rounds'}"
    if bound.metric in SENDER_TRACE_METRICS:
        yield "counted at the senders"
    if rounds := sorted({scope["round_s"] for scope in scopes if scope.get("round_s")}):
        yield f"with rounds of {_format_range([f'{each:.3g}' for each in rounds])} s"


def _describe_window(scopes: Sequence[Mapping[str, Any]]) -> str:
    """Says during which part of the runs the metric was measured; "" if that needs no mention."""
    if all(scope.get("load_period") for scope in scopes):
        return f"measured {' or '.join(_list_distinct(scopes, 'load_period'))}"
    windows = _list_distinct(scopes, "window")
    text = " or ".join("in the steady state" if each == SATURATED else each for each in windows)
    is_uniform = len({scope.get("window", "") for scope in scopes}) == 1
    return f"{text} in some cells" if text and not is_uniform else text


def _list_distinct(scopes: Sequence[Mapping[str, Any]], key: str) -> list[str]:
    return [*dict.fromkeys(scope[key] for scope in scopes if scope.get(key))]


def _name_rounds(amount: str) -> str:
    return "round" if amount == "1" else "rounds"


def _describe_numeric_bound(bound: Bound) -> str:
    limits = list_limits(bound)
    if rounds := get_limit_in_rounds(bound):
        text = f"{bound.metric} {limits[0][0]} {rounds} {_name_rounds(rounds)}"
        return " ".join([text, *_name_cells(bound.cells, "for")])
    quantity = _find_quantity(bound)
    is_share = traits(bound.metric).is_share
    numbers = []
    for word, limit in limits:
        number = _format_percent(limit) if is_share else f"{limit:,.12g}"
        numbers.append(f"{'exactly' if word == '=' else word} {bound.formula or number}")
    amount = " and ".join(numbers) or "any number of"  # JSON cannot store an infinite limit
    if is_share:
        text = f"{_name_metric(bound)} {amount}"
    elif quantity and quantity.unit == _SECONDS:
        text = quantity.format(amount, unit="s")
    elif quantity:
        is_one = bool(limits) and limits[-1][1] == 1 and not bound.formula
        text = quantity.format(amount, is_one=is_one)
    else:
        name, unit = _name_without_unit(bound), _name_unit(bound.metric)
        has_unit = _includes_unit(name, bound.metric)
        text = f"{name} {amount}" if has_unit else f"{name} {amount} {unit}".rstrip()
    return " ".join([text, *_name_cells(bound.cells, "for")])


def _describe_share_of_runs(bound: Bound) -> str:
    fraction = bound.share if bound.is_met_by(1) else 1 - bound.share
    relations = ("over", "under") if bound.strict else ("at least", "at most")
    event = " ".join([_name_metric(bound), *_name_cells(bound.cells, "for")])
    return f"{event} in {relations[bound.is_met_by(0)]} {_format_percent(fraction)} of the runs"


def _describe_comparison(bound: Bound) -> str:
    [(relation, factor)] = list_limits(bound)
    subject = _name_subject(bound)
    quantity = _find_quantity(bound)
    is_plural = not quantity.statistic if quantity else bound.metric == "sent_bytes"
    amount = _COMPARATIVES.get(relation, relation) + ("" if factor == 1 else f" {factor:g} times")
    baseline = " ".join(_name_cells(bound.baseline, "of"))
    return f"{subject}: {amount} {'those' if is_plural else 'that'} {baseline}"


def _name_subject(bound: Bound) -> str:
    """Names the metric and the cells that a growth rate or a comparison is about."""
    name = _name_metric(bound)
    if bound.grows:
        name = _GROWTH_SUBJECTS.get(bound.metric, name)
    return " ".join([name, *_name_cells(bound.cells, "of")])


def _find_quantity(bound: Bound) -> _Quantity | None:
    """Returns the words for a time or a count; None if the metric cannot follow a number."""
    quantity = _QUANTITIES.get(bound.metric)
    for prefix, unit in _UNITS_BY_PREFIX.items():
        if quantity is None and bound.metric.startswith(f"{prefix}_"):
            quantity = _Quantity(unit, figures.name_metric(bound.metric.removeprefix(f"{prefix}_")))
    if bound.metric == "core_bytes_per_second":  # its heading is "B/s at core"
        return None
    if quantity and bound.hosts:  # the claim is about reaching this fraction of the hosts
        rest = f"{quantity.rest} {_format_percent(bound.hosts)} of the hosts"
        return quantity._replace(rest=rest)
    return quantity


def _name_metric(bound: Bound) -> str:
    """Returns the metric in words. A time is in seconds, even if its column has milliseconds."""
    if quantity := _find_quantity(bound):
        return quantity.format()
    names = _NAMES | _NAMES_IN_SECONDS
    return names.get(bound.metric) or figures.make_figure(bound.metric).head


def _name_without_unit(bound: Bound) -> str:
    """Returns the metric's name in words. It avoids a column heading with a converted unit, such as
    "kB sent per host"."""
    is_scaled = figures.make_figure(bound.metric).factor != 1
    return bound.metric.replace("_", " ") if is_scaled else _name_metric(bound)


def _includes_unit(name: str, metric: str) -> bool:
    return "/s" in name or " per round" in name or _name_unit(metric) in name.lower().split()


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


def _format_percent(fraction: float) -> str:
    return f"{100 * fraction:.10g}%"


def describe_growth_test(verdict: Verdict) -> str:
    """For a claimed growth rate that holds, returns a note on the tested sizes and on the faster
    growth that the data rule out. Returns "" for other verdicts."""
    sizes = [f"{each['nodes']:,}" for each in verdict.details if each.get("is_tested")]
    if not (sizes and verdict.verdict in wording.HOLDING_VERDICTS):
        return ""
    excluded = verdict.details[0]["excluded_growth"]
    return f"the means at {join_words(sizes)} hosts exclude growth as fast as {excluded}"


def summarize_verdicts(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yields a sentence for each claim and range of sizes."""
    for same_claim in group_by(verdicts, describe_claim):
        clauses = []
        for same_outcome in group_by(same_claim, wording.word):
            word, names = (
                wording.word(same_outcome[0]),
                [each.details[0]["series"] for each in same_outcome],
            )
            verb = word if same_outcome[0].verdict in wording.HOLDING_VERDICTS else f"is {word}"
            clauses.append(f"{verb} for {join_or_count(names, 'series')}")
        yield f"{describe_claim(same_claim[0])}, {', and '.join(clauses)}"
