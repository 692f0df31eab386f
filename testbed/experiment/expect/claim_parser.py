"""Parses the claims of `--expect`. The text is only matched against patterns, never evaluated.

    METRIC[(CELLS)]  =  LAW
    METRIC[(CELLS)]  <, <=, >, >=  NUMBER[UNIT] [in SHARE of the runs]
    mean|median METRIC[(CELLS)]  <, <=, >, >=  NUMBER[UNIT]
    METRIC[(CELLS)]  <, <=, >, >=  [FACTOR *] BASELINE

A formula may replace a NUMBER. Each claim becomes a table of `[expect]`, which `expectations`
checks.
"""

import re
import warnings
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NoReturn

from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment.expect import (
    expectations,
    formulas,
    growth_laws,
    metric_names,
    parser_hints,
    unit_conversion,
)
from testbed.experiment.expect.bound import (
    HOST_FRACTION_METRICS,
    QUOTED_VALUE,
    Bound,
    can_limit_single_runs,
)
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.expect.metric_words import split_words

_NUMBER = r"(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d{1,3})?"
_CELLS = rf"(?:{QUOTED_VALUE}|[^()])*+"
_VALUE = rf"(?:{QUOTED_VALUE}|[^<>≤≥])++"
_SUBJECT = rf"(?P<name>[^()<>=≤≥]+?) ?(?:\((?P<cells>{_CELLS})\))?(?: ?(?P<hosts>\d+\.?\d*) ?%)?"
_CLAIM = re.compile(rf"{_SUBJECT} ?(?P<relation><=|>=|≤|≥|==?|<|>) ?(?P<value>{_VALUE})")
_STATISTIC = re.compile(r"(?i:(?:the )?(mean|average|avg|median) (?:of )?)(.+)")
_SHARE_OF_RUNS = re.compile(rf"(.+?),? in (?:at least )?({_NUMBER}) ?% of (?:the |all )?runs")
_AMOUNT = re.compile(rf"({_NUMBER}) ?(%|[^\W\d][\w /]*)?")
_FORMULA_WITH_UNIT = re.compile(
    r"(.*(?:[\d)²]|\b[Nn]))(?: ?(?=%)| (?![Nn]\b|ln|log|sqrt))(%|[a-zA-Z][\w /]*)"
)
_TIMES = r" ?(?:[*×·]|x |times |of ) ?"
_FACTOR_FIRST = re.compile(rf"(?P<factor>{_NUMBER} ?%?){_TIMES}(?P<baseline>.+)")
_FACTOR_LAST = re.compile(rf"(?P<baseline>.+?) ?(?:[*×·]| x ) ?(?P<factor>{_NUMBER} ?%?)")
_PROTOCOL = re.compile(r"[\w.~/][\w.~/:-]*")
_LIMITS = {"<=": "most", "≤": "most", "<": "most", ">=": "least", "≥": "least", ">": "least"}
_AS_SHARES = {"hosts_reached": "coverage", "hosts_missed": "residue"}
"""The metrics that are meant if a number of hosts is given in percent, or as a fraction after
the head of a column."""
_IN_WORDS = {
    "at most": "<=",
    "at least": ">=",
    "under": "<",
    "below": "<",
    "over": ">",
    "above": ">",
}
"""Verdicts and columns write the relations in this way."""


@dataclass(frozen=True)
class _Claim:
    """The parts of a typed claim, as text."""

    place: str
    """The option with its text, which begins each error."""
    name: str
    metric: str
    relation: str
    value: str
    hosts: float | None
    """The fraction of the hosts that the metric is about, if it takes one."""

    def refuse(self, reason: str) -> NoReturn:
        raise UsageError(f"{self.place}: {reason}")


def add_typed_bounds(bounds: Sequence[Bound], texts: Sequence[str]) -> tuple[Bound, ...]:
    """Returns `bounds` plus the bounds parsed from `texts`, without duplicates. Raises
    `UsageError`."""
    for text in texts:
        bounds = (*bounds, *parse(text, bounds))
    return tuple(dict.fromkeys(bounds))


def parse(text: str, earlier: Sequence[Bound] = ()) -> tuple[Bound, ...]:
    """Parses a claim of `--expect` into bounds. If the claim names no share of the hosts, it takes
    that of an `earlier` bound on the same metric. Raises `UsageError`."""
    place = spelling.choose_spelling(f"--expect {text!r}", f"expect={text!r}")
    text = " ".join(text.split())
    if not (match := _CLAIM.fullmatch(text) or _CLAIM.fullmatch(_replace_relation(text))):
        raise UsageError(
            f"{place}: a claim needs <, <=, >, >= or =; {parser_hints.suggest_claim(text)}"
        )
    if " than " in re.sub(QUOTED_VALUE, "", text) and not match["cells"]:
        raise UsageError(
            f"{place}: a comparison needs a factor; {parser_hints.suggest_claim(text)}"
        )
    statistic, name = _split_statistic(match["name"], place)
    match = _CLAIM.fullmatch(match.string, match.end("name") - len(name)) or match
    metric, percent = _find_metric(match, place)
    known = next((each.hosts for each in earlier if each.metric == metric), None)
    hosts = _read_number(f"{percent}%") if percent else known
    claim = _Claim(
        place, f"{statistic} {name}".strip(), metric, match["relation"], match["value"], hosts
    )
    fields = _read_limit(claim) if claim.relation in _LIMITS else _read_equation(claim)
    if match["cells"] is not None:
        fields["cells"] = match["cells"]
    if statistic:
        fields |= _read_statistic(claim, statistic, fields)
    if hosts is not None:
        fields["hosts"] = hosts
    elif metric in HOST_FRACTION_METRICS:
        example = f"{statistic} {metric} 99% {claim.relation} {claim.value}".strip()
        claim.refuse(f'the percentage of hosts is missing; write "{example}"')
    if known and fields["hosts"] != known:
        claim.refuse(f"another bound has hosts = {known:g}; use the same percentage for both")
    return expectations.read("", {metric: fields}, place=place)


def _split_statistic(name: str, place: str) -> tuple[str, str]:
    """Splits "mean traffic" into "mean" or "median", and the rest. The first part is "" if there
    is none, or if it belongs to a column heading such as "mean ms to last"."""
    match = _STATISTIC.fullmatch(name)
    if match and (
        match[2] in metric_names.read_declarations() or not metric_names.find_metric(name, place)
    ):
        return "median" if match[1].lower() == "median" else "mean", match[2]
    return "", name


def _read_statistic(claim: _Claim, statistic: str, fields: dict[str, Any]) -> dict[str, Any]:
    """Returns the fields that "mean" or "median" adds to the other `fields` of a claim."""
    if "share" in fields:
        claim.refuse(f'write either "{statistic}" or a percentage of the runs, but not both')
    if statistic == "mean":
        return {"mean": True}
    is_load = metric_names.read_declarations()[claim.metric]["of"] == "batch"
    if is_load and not can_limit_single_runs(claim.metric):
        claim.refuse('this load has no median; write "mean" instead')
    if fields.keys() & {"grows", "baseline"}:
        claim.refuse('comparisons and growth rates have no median; write "mean" instead')
    return {"share": 0.5}


def _replace_relation(text: str) -> str:
    """Returns "traffic <= 5" for "traffic is at most 5". A comparison in words stays as it is."""
    pattern = rf" (?:is |are )?({'|'.join(_IN_WORDS)}) (?!.* than )"
    return re.sub(pattern, lambda match: f" {_IN_WORDS[match[1]]} ", text, count=1)


def _find_metric(match: re.Match[str], place: str) -> tuple[str, str]:
    """Returns the metric of a claim, and the percentage of the hosts if the metric takes one."""
    name, percent = match["name"], match["hosts"] or ""
    if percent and (metric := metric_names.find_metric(f"{name} {percent}%", place)):
        return metric, ""
    metric = metric_names.find_metric(re.sub(r" to$", " to reach", name), place)
    amount = _SHARE_OF_RUNS.sub(r"\1", match["value"])
    if amount.endswith("%") or (name != metric and re.fullmatch(r"0?\.\d*[1-9]\d*", amount)):
        metric = _AS_SHARES.get(metric, metric)
    if not metric and (quantile := re.fullmatch(r"\w+_to_p?(100|\d\d?)(\d*)", name)):
        percent = ".".join(filter(None, quantile.groups()))
    if percent and metric not in HOST_FRACTION_METRICS:
        cells = f"({match['cells']})" if match["cells"] else ""
        subject = f"{HOST_FRACTION_METRICS[name.startswith('rounds')]}{cells} {percent}%"
        example = f"{subject} {match['relation']} {match['value']}"
        problem = "this metric does not take a percentage of hosts" if metric else "no such metric"
        raise UsageError(
            f'{place}: {problem}; for the time to reach a percentage of hosts, write "{example}"'
        )
    if not metric:
        raise UsageError(f"{place}: {_explain_unknown(match)}")
    return metric, percent


def _explain_unknown(match: re.Match[str]) -> str:
    name, claimed = match["name"], f"{match['relation']} {match['value']}"
    if percentile := re.fullmatch(r"p(\d\d)(\d*) (\w+)", name):
        share = ".".join(filter(None, percentile.group(1, 2)))
        example = f"{percentile[3]} {claimed} in {share}% of the runs"
        return f'for a percentile of the runs, write "{example}"'
    if "_" not in name and (metric := parser_hints.guess_metric(name)):
        return (
            f'no such metric; did you mean "{metric} {claimed}"? `testbed list metrics` lists '
            "them all"
        )
    return metric_names.describe_unknown(name)


def _read_equation(claim: _Claim) -> dict[str, Any]:
    """Parses the right side of `=`: a growth law, or an exact value, which must be 0 or a share of
    100%."""
    is_share = metric_names.read_traits(claim.metric).is_share
    if claim.value == "1" and not is_share:
        remark = f'this is read as the growth rate O(1); for the number, write "{claim.name} <= 1"'
        warnings.warn(f"{claim.place}: {remark}", Notice, stacklevel=1)
    elif _AMOUNT.fullmatch(_SHARE_OF_RUNS.sub(r"\1", claim.value)):
        fields = _read_amount(claim, "most", claim.value)
        if fields["most"] != 0 and not (is_share and fields["most"] == 1):
            example = f"{claim.name} <= {claim.value}"
            claim.refuse(f'results vary between runs, so use <= or >=, as in "{example}"')
        return fields | {"least": fields["most"]}
    return {"grows": claim.value}


def _read_limit(claim: _Claim) -> dict[str, Any]:
    """Reads the right side of an inequality: a number, a formula, a comparison, or a law in O
    notation."""
    key, is_strict = _LIMITS[claim.relation], claim.relation in ("<", ">")
    if re.match(r"[OoΘθΩω] ?\(|(?i:theta|omega) ?\(", claim.value):
        if key == "least" or is_strict:
            claim.refuse(f"{growth_laws.ONLY_UPPER}; write = in place of {claim.relation}")
        return {"grows": claim.value}
    with suppress(ValueError):  # also -1, 1_000 and inf
        return {key: _convert_from_column_unit(claim, float(claim.value)), "strict": is_strict}
    if not formulas.is_formula(claim.value):
        try:
            return _read_amount_or_comparison(claim, key) | {"strict": is_strict}
        except UsageError:
            if not _has_only_settings(claim):
                raise
    return _read_formula(claim, key) | {"strict": is_strict}


def _has_only_settings(claim: _Claim) -> bool:
    """Returns whether a limit is arithmetic on names that are neither metrics nor growth rates."""
    try:
        names = formulas.list_names(_SHARE_OF_RUNS.sub(r"\1", claim.value))
    except formulas.FormulaError:
        return False
    return not any(metric_names.find_metric(n, claim.place) or growth_laws.parse(n) for n in names)


def _read_formula(claim: _Claim, key: str) -> dict[str, Any]:
    """Parses a formula as `_read_amount` parses a number. A unit becomes a factor of it."""
    formula, rest = claim.value, ""
    if with_share := _SHARE_OF_RUNS.fullmatch(formula):
        formula, rest = with_share[1], formula[with_share.end(1) :]
    if with_unit := _FORMULA_WITH_UNIT.fullmatch(formula):
        formula, rest = with_unit[1], f" {with_unit[2]}{rest}"
    try:
        formula = formulas.normalize(formula)
    except formulas.FormulaError as error:
        law = growth_laws.parse(claim.value)
        claim.refuse(
            f'{error}; for a growth rate, write "{claim.name} = {law}"' if law else f"{error}"
        )
    fields = _read_amount(claim, key, f"1{rest}")
    if isinstance(fields[key], str):  # the unit is a round
        return fields | {key: f"({formula}) * round_s"}
    return fields | {key: formula if fields[key] == 1 else f"{fields[key]!r} * ({formula})"}


def _read_amount_or_comparison(claim: _Claim, key: str) -> dict[str, Any]:
    product = _FACTOR_FIRST.fullmatch(claim.value) or _FACTOR_LAST.fullmatch(claim.value)
    if not product and re.match(_NUMBER, claim.value):
        return _read_amount(claim, key, claim.value)
    factor, baseline = product.group("factor", "baseline") if product else ("1", claim.value)
    return {key: _read_number(factor), "baseline": _read_baseline(claim, baseline)}


def _read_amount(claim: _Claim, key: str, text: str) -> dict[str, Any]:
    """Parses the number, unit and optional share of the runs in `text` into fields of a `Bound`.
    The number goes under `key`, which is "least" or "most"."""
    fields = {}
    if with_share := _SHARE_OF_RUNS.fullmatch(text):
        text, fields = with_share[1], {"share": _read_number(f"{with_share[2]}%")}
    if not (amount := _AMOUNT.fullmatch(text)):
        claim.refuse(f"{claim.relation} takes a number such as 1500 or 0.5; {parser_hints.FORMS}")
    number, unit = amount.groups()
    own_unit = metric_names.read_declarations()[claim.metric]["unit"]
    if not unit:
        return fields | {key: _convert_from_column_unit(claim, float(number))}
    traits = metric_names.read_traits(claim.metric)
    if unit == "%" and traits.is_share:
        is_lower = _LIMITS.get(claim.relation) != "most"
        if traits.kind == "run_share" and float(number) == 100 and is_lower:
            example = f"{claim.name} >= 99%"
            claim.refuse(f'no number of runs can confirm 100%; write "{example}"')
        return fields | {key: _read_number(text)}
    if claim.metric in PERCENTILES and unit in ("round", "rounds"):
        return fields | {key: f"{float(number):.12g} * round_s"}
    if (value := unit_conversion.convert(number, unit, own_unit)) is None:
        claim.refuse(_explain_wrong_unit(claim, number, unit, own_unit))
    return fields | {key: value}


def _explain_wrong_unit(claim: _Claim, number: str, unit: str, own_unit: str) -> str:
    problem = f"{claim.metric} is measured in {own_unit.replace('period', 'round')}, not {unit}"
    for one, other in (("rounds", "seconds"), ("seconds", "rounds")):
        twin = metric_names.read_declarations().get(claim.metric.replace(one, other, 1))
        if twin and unit_conversion.convert(number, unit, twin["unit"]) is not None:
            name = f"{_split_statistic(claim.name, claim.place)[0]} {twin['name']}".strip()
            return f'{problem}; write "{name} {claim.relation} {claim.value}"'
    example = f"{claim.name} {claim.relation} {number}{'%' if unit == '%' else ''} * push"
    return f'{problem}; write a number in that unit, or a comparison such as "{example}"'


def _read_baseline(claim: _Claim, text: str) -> str:
    """Returns the baseline cells that a text names: "push" for `push`, and "loss_ratio=0" for
    `traffic(loss_ratio=0)`."""
    if law := growth_laws.parse(text):
        claim.refuse(f'{text} is not a limit; for a growth rate, write "{claim.name} = {law}"')
    if _PROTOCOL.fullmatch(text) and not metric_names.find_metric(text, claim.place):
        return text
    if _PROTOCOL.fullmatch(text) or not (other := re.fullmatch(_SUBJECT, text)):
        claim.refuse(f"{text} is neither a number nor a protocol; {parser_hints.FORMS}")
    statistic, name = _split_statistic(other["name"], claim.place)
    is_same = statistic != "median" and metric_names.find_metric(name, claim.place) == claim.metric
    if not (other["cells"] and is_same):
        example = f"{claim.metric}(loss_ratio=0)"
        claim.refuse(f"a baseline must be a protocol, or the same metric in other cells: {example}")
    if other["hosts"] and _read_number(f"{other['hosts']}%") != claim.hosts:
        claim.refuse(
            f"only the baseline is about {other['hosts']}% of the hosts; both sides must measure "
            "the same thing, so remove that percentage"
        )
    return other["cells"]


def _convert_from_column_unit(claim: _Claim, number: float) -> float:
    """Converts a bare number from the unit in a column's head to the metric's unit: "ms to all <=
    500" means 0.5 s."""
    declared = metric_names.read_declarations()[claim.metric]
    unit = declared.get("shown_as", "").partition(" ")[0]
    is_in_head = unit.lower() in split_words(claim.name)
    scaled = unit_conversion.convert(repr(number), unit, declared["unit"]) if is_in_head else None
    return number if scaled is None else scaled


def _read_number(text: str) -> float:
    """Returns the value of "0.5" or "50%". It is exact, so that 99.9% equals 0.999."""
    return float(Decimal(text.rstrip(" %")) / (100 if text.endswith("%") else 1))
