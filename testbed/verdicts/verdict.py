"""Turns the measurements for claims into verdicts, by rules that all claims share.

A claim's function `judge` returns *findings*. Each has an estimate, a p-value for support, a
p-value for refutation, and any reasons against a verdict. `decide` makes the verdicts of all claims
together, because the level of each test depends on the others. A *family* is a group of claims that
share one error rate. Holm's procedure covers all tests of a family, even if only some were run,
once for support and once for refutation.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from typing import Any, TypedDict

from testbed.analysis.stats import estimates
from testbed.verdicts.advice import more_runs

ALPHA = 0.05
"""The error rate of a family, for wrong support and again for wrong refutation."""

SUPPORTED, REFUTED, INCONCLUSIVE = "supported", "refuted", "inconclusive"
NOT_RUN = "not run"
"""For a claim that was not judged. This is neither a verdict nor a failure."""

BOUND = "expect"
"""Stands for the number of a claim if a verdict is about a bound that the experiment expects."""

VERIFIED = "verified (model)"
"""The best verdict from simulated evidence: it agrees with the theory from which it was built."""
MODELLED = ("simulated", "computed")
"""Kinds of evidence that come from a model. Arithmetic does not."""

CURVE_LEVEL = 0.95
"""Of the intervals in a `Curve`. They are only drawn, so they are not adjusted for the family."""


class Curve(TypedDict):
    """Measured means beside their prediction. Curves with the same axes share a picture."""

    name: str
    """Tells it from the others in its picture."""
    prediction: str
    x: str
    y: str
    """These three are labels."""
    log: str
    """The logarithmic axes: "", "x", "y" or "xy"."""
    points: list[dict[str, float]]
    """Each has `x`, and those of `mean`, `low`, `high` and `predicted` that are finite."""


@dataclass(frozen=True)
class Finding:
    """The measurement and test result for one part of a claim, before it gets a verdict.

    A claim has one finding per part and set of conditions. `decide` corrects the p-values of all
    findings for multiple testing, and turns each finding into a `Verdict`.
    """

    claim: str
    """The claim's id, such as "C11", or `BOUND` for a user's claim."""
    part: str
    statement: str
    source: str
    expected: str
    """The verdict that was expected before the runs."""
    conditions: Mapping[str, Any] = field(default_factory=dict)
    predicted: float | estimates.Interval = math.nan
    """An interval if theory gives only bounds."""
    measured: estimates.Measured | None = None
    unit: str = ""
    margin: estimates.Interval | None = None
    """The part holds if the value lies between these bounds. An infinite bound makes the test
    one-sided."""
    p_support: float = 1.0
    """The p-value of the test that the part holds. A small value supports it."""
    p_refute: float = 1.0
    """The p-value of the test that the part is false. A small value refutes it."""
    skipped: str = ""
    """The reason why the part was not tested; empty if it was."""
    no_verdict_reasons: tuple[str, ...] = ()
    """Reasons why the runs can neither support nor refute the part, such as too many void runs."""
    no_support_reasons: tuple[str, ...] = ()
    """Reasons why the runs cannot support the part, although they can still refute it."""
    refutation: str = ""
    """The fact that refutes the claim, if the measured number alone does not explain it."""
    notes: tuple[str, ...] = ()
    runs: int = 0
    voided: int = 0
    """How many of the `runs` are void, and so were left out."""
    evidence: str = "emulated"
    check: bool = False
    """Whether it is a sanity check of the testbed. A check is left out of the correction for
    multiple testing, and is never refuted."""
    plot: str = ""
    details: tuple[Mapping[str, Any], ...] = ()
    """The rows of a table that breaks down the measured value, for example by size."""
    own: str = ""
    """The name of the user's protocol, if it was tested in place of the claim's protocol. The claim
    itself is then neither supported nor refuted."""
    achieved_loss_ratio: float | None = None
    """The fraction of the packets that the kernel dropped in the runs with loss, if the claim is
    about loss. None for simulations."""
    assumption: str = ""
    """The assumption that these runs do not meet, if that is why it is `skipped`."""
    from_model: bool = False
    """Whether the numbers come from a model of the protocol, instead of its code."""
    curves: tuple[Curve, ...] = ()
    """The data of the claim's charts in the HTML report."""
    summary: str = ""
    """Replaces `Part.summary` and `Part.says` if these would not be true of the network."""
    shown: str = ""
    """What the runs showed, in plain words and true whatever the verdict, such as "the load grows
    like N over 8 to 128 hosts". It is printed in the claim's line."""
    remedy: str = ""
    """What the user can do if the part is open or untested, unless more runs are the remedy."""
    clock: str = ""
    """For emulated runs, "real" or "skip" (virtual time); otherwise empty."""
    length: Mapping[str, int] = field(default_factory=dict)
    """The settings that would add samples, `repeats` or `rounds`, with their current values."""
    reach_shown_up_to: int = 0
    """The largest size for which the runs show that 95% of them reach every host; 0 if the part is
    not about that."""
    further_test: str = ""
    """Any other condition that `p_support` tests. It completes the phrase "not shown to be", if the
    part is open although its interval lies within the margin."""
    unfinished_runs: frozenset[tuple[int, int]] = frozenset()
    """The cell and the seed of each run that missed a host."""
    missed_pattern: str = ""
    """What the missed hosts have in common. It is printed after the reason for a refutation."""
    assumption_details: str = ""
    """How the runs violate the `assumption`, and how to meet it. The text is appended to the
    assumption, so it begins with a space or a punctuation mark."""
    needed_runs: int = 0
    """The estimated total of `repeats` that decides a user's claim, if it is open only for lack of
    runs and its test stays valid while runs are added. Otherwise 0."""
    needed_nodes: float = math.inf
    """The largest size that needs further runs if the part is open."""
    cost_until: str = ""
    """For a user's limit on a cost that is not a total, when the count ended; see `cost_period`."""


@dataclass(frozen=True)
class Verdict:
    """One row of the table: a part of a claim under its conditions. `row` makes it ready for
    JSON."""

    claim: str
    part: str
    conditions: Mapping[str, Any]
    statement: str
    source: str
    predicted: float | estimates.Interval
    measured: float
    low: float
    high: float
    level: float
    """The level of the interval low..high, adjusted for the family: 1 - 2 alpha of a one-sided
    test."""
    margin: estimates.Interval | None
    p: float
    """The p of support, adjusted for the family and its looks, to be compared with `ALPHA`."""
    p_refute: float
    unit: str
    runs: int
    voided: int
    evidence: str
    verdict: str
    reasons: tuple[str, ...]
    notes: tuple[str, ...]
    expected: str
    check: bool
    plot: str
    details: tuple[Mapping[str, Any], ...] = ()
    parts: int = 0
    """The number of parts that the claim has, checks left out; 0 if it is not known."""
    more_runs: int = 0
    """How many more runs would decide, if they are like these; 0 if they would not."""
    own: str = ""
    """See `Finding.own`."""
    achieved_loss_ratio: float | None = None
    assumption: str = ""
    """See `Finding.assumption`."""
    from_model: bool = False
    curves: tuple[Curve, ...] = ()
    summary: str = ""
    """See `Finding.summary`."""
    shown: str = ""
    """See `Finding.shown`."""
    remedy: str = ""
    """See `Finding.remedy`."""
    clock: str = ""
    """See `Finding.clock`."""
    needs: Mapping[str, int] = field(default_factory=dict)
    """The setting that would decide an open part, such as {"repeats": 80}, if there is one."""
    blocked: bool = False
    """Whether its runs may not be judged, so that `measured` decided nothing."""
    refutation: str = ""
    """The fact that refuted it, if that is not only the measured number."""
    reach_shown_up_to: int = 0
    """See `Finding.reach_shown_up_to`."""
    skipped: str = ""
    """See `Finding.skipped`."""
    assumption_details: str = ""
    """See `Finding.assumption_details`."""
    refutation_predicted: bool = False
    """Whether the prediction lies outside the margin, so that more runs should refute the part."""
    needed_runs: int = 0
    """See `Finding.needed_runs`."""
    cost_until: str = field(default="", compare=False)
    """See `Finding.cost_until`. It is not stored, because users' claims are tested on loading."""

    def row(self) -> dict[str, Any]:
        """Returns the fields as plain values. Numbers that are not finite become None."""
        stored = asdict(self)
        del stored["cost_until"]
        return {name: _to_json_value(value) for name, value in stored.items()}

    @classmethod
    def of_row(cls, row: Mapping[str, Any]) -> Verdict:
        """Restores a verdict from the plain values of `row`. Missing fields are empty."""
        known = {each.name for each in fields(cls)}
        stored = {name: _from_json_value(name, row[name]) for name in known & row.keys()}
        return cls(**{**_EMPTY, **stored})


_TEXTS = ("part", "statement", "source", "unit", "evidence", "expected", "plot", "own")
_EMPTY: dict[str, Any] = {
    **dict.fromkeys(_TEXTS, ""),
    **dict.fromkeys(("predicted", "measured", "low", "high", "level", "p", "p_refute"), math.nan),
    **dict.fromkeys(("reasons", "notes", "details"), ()),
    "conditions": {},
    "margin": None,
    "runs": 0,
    "voided": 0,
    "parts": 0,
    "more_runs": 0,
    "check": False,
}
"""Values for missing fields. Every row has at least its claim and its verdict."""
_SHARED = {each.name for each in fields(Finding)} & {each.name for each in fields(Verdict)}
"""The fields that a verdict takes from its finding."""


def decide(
    findings: Sequence[Finding],
    registered: Mapping[str, int],
    families: Mapping[str, str] | None = None,
    alphas: Mapping[str, float] | None = None,
    among: int = 1,
) -> list[Verdict]:
    """Returns a verdict for each finding, by Holm's procedure within its family.

    `registered` counts the parts of every registered claim, checks left out. `families` names the
    family of a claim; claims that it does not name are one family. A claim that was run under
    several sets of conditions adds its further findings to its family. `alphas` has the error rates
    of families that were already judged at earlier looks. `among` is the number of families in the
    whole validation: they share one error rate for the refutation of true claims. The rate of false
    support is not divided among them, because that would take many more emulated runs.
    """
    of = families or {}
    steps: dict[int, tuple[estimates.Step, estimates.Step]] = {}
    for family in dict.fromkeys(of.get(f.claim, "") for f in findings):
        members = [f for f in findings if of.get(f.claim, "") == family]
        parts = {claim: n for claim, n in registered.items() if of.get(claim, "") == family}
        alpha = (alphas or {}).get(family, ALPHA)
        tests = [f for f in members if not f.check]
        steps |= _test_family(tests, parts, alpha, among)
        steps |= {id(f): _test_check(f, ALPHA if tests else alpha) for f in members if f.check}
    # A network may add a part to a claim.
    found = Counter(
        c for c, part in {(f.claim, f.part) for f in findings if not f.check} if part != "all"
    )
    whole = {claim: max(number, found[claim]) for claim, number in registered.items()}
    return [_make_verdict(f, *steps[id(f)], whole.get(f.claim, 0)) for f in findings]


def _test_family(
    tests: Sequence[Finding], registered: Mapping[str, int], alpha: float, among: int
) -> dict[int, tuple[estimates.Step, estimates.Step]]:
    """Returns the results of Holm's procedure for one family: the steps for support and for
    refutation, by the `id()` of each finding."""
    counts = Counter(f.claim for f in tests if not f.assumption)
    family = sum(max(parts, counts.get(claim, 0)) for claim, parts in registered.items())
    family += sum(count for claim, count in counts.items() if claim not in registered)
    family = max(family, 1)
    outside = estimates.Step(alpha, 1.0, False)
    steps = {id(f): (outside, outside) for f in tests if f.assumption}
    tests = [f for f in tests if not f.assumption]
    support = _apply_holm([f.p_support for f in tests], family, alpha)
    refute = _apply_holm([f.p_refute for f in tests], family, alpha / among)
    return steps | dict(zip(map(id, tests), zip(support, refute, strict=True), strict=True))


def _apply_holm(p_values: Sequence[float], family: int, alpha: float) -> list[estimates.Step]:
    """Applies Holm's procedure at the level `alpha`, for `family` tests in all. Each adjusted p is
    rescaled so that it can be compared with `ALPHA`."""
    steps = estimates.holm(p_values, family, alpha)
    return [step._replace(p=min(1.0, step.p * ALPHA / alpha)) for step in steps]


def _test_check(finding: Finding, alpha: float) -> tuple[estimates.Step, estimates.Step]:
    """Returns the test results for support and for refutation of a check, without Holm's
    correction. Support is tested at the level `alpha`, and refutation at `ALPHA`."""
    support, refute = min(1.0, finding.p_support * (ALPHA / alpha)), finding.p_refute
    return (
        estimates.Step(alpha, support, support <= ALPHA),
        estimates.Step(ALPHA, refute, refute <= ALPHA),
    )


def _make_verdict(
    finding: Finding, support: estimates.Step, refute: estimates.Step, parts: int = 0
) -> Verdict:
    more = (
        0
        if support.rejected or refute.rejected
        else _estimate_more_runs(finding, 1 - 2 * support.alpha)
    )
    is_decided = refute.rejected or (support.rejected and not finding.no_support_reasons)
    needs = {} if is_decided else _suggest_run_length(finding, more, 1 - 2 * support.alpha)
    word, reasons = _choose_verdict_and_reasons(
        finding, support, refute, _advise_on_more_runs(finding, more, needs)
    )
    step = refute if word == REFUTED else support
    level = 1 - 2 * step.alpha
    measured = finding.measured
    low, high = measured.interval(level) if measured else estimates.Interval(math.nan, math.nan)
    decided: dict[str, Any] = {
        "conditions": dict(finding.conditions),
        "measured": measured.value if measured else math.nan,
        "p_refute": refute.p,
        "refutation": finding.refutation if word == REFUTED else "",
    }
    return Verdict(
        **{name: getattr(finding, name) for name in _SHARED} | decided,
        low=low,
        high=high,
        level=level,
        p=support.p,
        verdict=word,
        reasons=reasons,
        parts=parts,
        more_runs=more,
        needs=needs,
        blocked=bool(finding.no_verdict_reasons),
        refutation_predicted=_is_refutation_predicted(finding),
    )


def _estimate_more_runs(finding: Finding, level: float) -> int:
    """Returns how many more runs would take the interval clear of the margin's bounds, if the
    measured value stays the same. 0 if more runs would not lead to a verdict, or their number
    cannot be estimated."""
    if finding.measured is None or finding.margin is None or not finding.runs:
        return 0
    low, high = finding.measured.interval(level)
    value = float(finding.measured.value)  # NumPy would warn of an infinite time
    bound = min(finding.margin, key=lambda bound: abs(value - bound))
    room = abs(value - bound)
    if (
        finding.no_verdict_reasons
        or finding.no_support_reasons
        or finding.skipped
        or finding.remedy
        or not 0 < high - low < math.inf > room > 0
    ):
        return 0
    if isinstance(share := finding.measured, estimates.Proportion):
        # Near 0 or 1, its interval shrinks like 1/n and not like 1/sqrt(n).
        trials = share._trials_to_decide(bound, (1 - level) / 2, 10**8)
        return math.ceil(finding.runs * (trials - share.trials) / share.trials) if trials else 0
    # An interval may be wider on one side of its value.
    return estimates.extra_runs(finding.runs, high - value if bound > value else value - low, room)


def _suggest_run_length(finding: Finding, more: int, level: float) -> dict[str, int]:
    """Returns the values of `repeats` or `rounds` that are likely to decide a finding; {} if more
    runs would not help, or if `Finding.length` names no setting. `more` is the estimated number of
    further runs needed."""
    if finding.no_verdict_reasons or finding.skipped or finding.remedy:
        return {}
    interval = finding.measured.interval(level) if finding.measured else None
    margin = finding.margin
    if margin and isinstance(finding.measured, estimates.Proportion):
        margin = estimates.Interval(max(0.0, margin.low), min(1.0, margin.high))
    factor = more_runs.choose_factor(finding.runs, more, interval, margin)
    return more_runs.scale_settings(finding.length, factor)


def _advise_on_more_runs(finding: Finding, more: int, needs: Mapping[str, int]) -> str:
    """Says what more runs would do for an open part; "" if it has another remedy, or reasons
    against support."""
    if finding.no_support_reasons or finding.remedy:
        return ""
    if finding.length:
        return more_runs.describe_needed_runs(needs) or (
            "the result is too close to the limit to decide"
        )
    if finding.check:  # it pools the runs of all cells, so a count would name no setting
        return "more repeats or rounds would narrow the interval"
    return (
        f"about {more:,} more runs may give a verdict"
        if more
        else "more repeats would narrow the interval"
    )


def _choose_verdict_and_reasons(
    finding: Finding, support: estimates.Step, refute: estimates.Step, advice: str
) -> tuple[str, tuple[str, ...]]:
    if finding.skipped:
        return NOT_RUN, (f"not run: {finding.skipped}",)
    if finding.no_verdict_reasons:
        return INCONCLUSIVE, finding.no_verdict_reasons
    if refute.rejected and not finding.check:
        reason = finding.refutation or f"not {_describe_margin(finding.margin)}"
        return REFUTED, (reason, finding.missed_pattern) if finding.missed_pattern else (reason,)
    if refute.rejected:
        what = finding.refutation or f"not {_describe_margin(finding.margin)}"
        if finding.own:
            return INCONCLUSIVE, (what,)
        return INCONCLUSIVE, (
            f"{what}: the agents or the network do not behave as this check expects, so these "
            "runs cannot support the claim",
        )
    if not support.rejected:
        bounds = _describe_margin(finding.margin)
        if finding.further_test and _fails_further_test(finding, support.alpha):
            bounds = finding.further_test
        unproven = f"not shown to be {bounds}"
        if _is_refutation_predicted(finding):
            unproven += (
                f"; the reference predicts {finding.predicted:.3g}, which is outside this margin, "
                "so more runs should refute the claim"
            )
        return INCONCLUSIVE, (
            "; ".join(filter(None, [unproven, advice])),
            *finding.no_support_reasons,
        )
    if finding.no_support_reasons:
        return INCONCLUSIVE, finding.no_support_reasons
    return (VERIFIED if finding.evidence in MODELLED else SUPPORTED), ()


def _is_refutation_predicted(finding: Finding) -> bool:
    """Whether theory puts the measured value outside the margin, so that enough runs refute the
    part. That does not follow for a user's protocol or bound, for a check, or for a part that has
    its own rule of refutation."""
    if finding.own or finding.claim == BOUND or finding.check or finding.refutation:
        return False
    if finding.measured is None or finding.margin is None or finding.no_verdict_reasons:
        return False
    if isinstance(finding.predicted, estimates.Interval):
        return False
    return bool(finding.predicted < finding.margin.low or finding.predicted > finding.margin.high)


def _fails_further_test(finding: Finding, alpha: float) -> bool:
    """Whether the test of support fails although the interval lies within the margin."""
    if finding.measured is None or finding.margin is None or finding.p_support <= alpha:
        return False
    low, high = finding.measured.interval(1 - 2 * alpha)
    return finding.margin.low < low and high < finding.margin.high


def _describe_margin(margin: estimates.Interval | None) -> str:
    if margin is None:
        return "within its margin"
    if math.isinf(margin.low):
        return f"below {margin.high:g}"
    if math.isinf(margin.high):
        return f"above {margin.low:g}"
    return f"within {margin.low:.4g}..{margin.high:.4g}"


def _to_json_value(value: Any) -> Any:
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    if isinstance(value, Mapping):
        return {str(k): _to_json_value(v) for k, v in value.items()}
    if isinstance(value, tuple | list):
        return [_to_json_value(v) for v in value]
    return value.item() if hasattr(value, "item") else value


def _from_json_value(name: str, value: Any) -> Any:
    """Restores the value of a verdict's field from its JSON form."""
    if name in ("margin", "predicted") and isinstance(value, list | tuple):
        low, high = value
        return estimates.Interval(
            -math.inf if low is None else low, math.inf if high is None else high
        )
    if value is None and name in _EMPTY:
        return _EMPTY[name]
    return tuple(value) if isinstance(value, list) else value
