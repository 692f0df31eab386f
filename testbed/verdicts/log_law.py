"""Describes in words whether measured means support O(log N), which is called the log law here.
`stats.growth_classes` has the tests."""

from testbed.analysis.stats import growth_classes
from testbed.analysis.stats.growth_classes import SQRT, Growth
from testbed.spelling import join_words

MORE_RUNS = "use more repeats"


def describe_growth(growth: Growth, subject: str) -> str:
    """Returns a sentence on how the `subject` grows. For log N, it names the faster laws that are
    not ruled out."""
    sentence = growth.describe(subject)
    if growth.law != growth_classes.LOG:
        return sentence
    faster = [law for law in growth.not_ruled_out if law != "log log N"]
    return (
        f"{sentence}, but these sizes cannot rule out {join_words(faster, 'or')}"
        if faster
        else sentence
    )


def list_no_support_reasons(growth: Growth, rule_out: str = SQRT) -> list[str]:
    """Returns at most one reason why the means do not show O(log N), or do not rule out the law
    `rule_out`. A mean that is constant or falls is O(log N), too."""
    if not growth.has_enough_sizes:
        return ["no growth rate can be fitted to a mean of 0"]
    falls = growth.exponent.interval(growth_classes.LEVEL).high < 0 and not growth.still_rises
    if growth.law == growth_classes.CONSTANT or falls:
        return []
    if growth.exceeds_log or growth.sqrt_wins:
        return [_describe_misfit(growth)]
    if not growth.log_fits:
        return [f"the runs vary too much to show that log N fits; {MORE_RUNS}"]
    alternative = rule_out if growth.law == growth_classes.LOG else SQRT
    if growth.law != growth_classes.LOG or alternative in growth.not_ruled_out:
        return [f"these runs cannot distinguish log N from {alternative}; {MORE_RUNS}"]
    return []


def suggest_remedy(growth: Growth) -> str:
    """Returns advice if a mean is 0, or if log N surely does not fit. Otherwise returns "", because
    more runs may help."""
    if any(mean.value == 0 for mean in growth.means.values()):
        return "the multicast took no time; give the links a delay"
    if growth.has_enough_sizes and list_no_support_reasons(growth) and growth.surely_exceeds_log:
        return "look for a step of the protocol, or a path, that takes longer in larger groups"
    return ""


def _describe_misfit(growth: Growth) -> str:
    largest = max(growth.means)
    on_sqrt = ", and sqrt N fits far better" if growth.sqrt_wins else ""
    text = (
        f"log N does not fit{on_sqrt}: the smaller sizes predict {growth.log_prediction.value:.3g} "
        f"for {largest:,} hosts, but the measured value is {growth.means[largest].value:.3g}"
    )
    if growth.surely_exceeds_log:
        return text
    return f"{text}; larger sizes would show whether the difference is significant"


def list_notes(growth: Growth) -> list[str]:
    """Returns notes for the report's page: how well log N fits, and which growth rates are ruled
    out."""
    if not growth.has_enough_sizes:
        return []
    low, high = growth.excess.interval(2 * growth_classes.LEVEL - 1)
    lines = [
        f"at {max(growth.means):,} hosts, the mean deviates by {growth.excess.value:+.0%} "
        f"[{low:+.0%}, {high:+.0%}] from a log N fit to the smaller sizes; log N is accepted if "
        f"any excess is not significant or is within {growth_classes.TOLERANCE:.0%}, "
        "and the interval "
        f"ends below {growth_classes.MAX_EXCESS:+.0%}"
    ]
    if growth.law == growth_classes.CONSTANT:
        return lines
    if growth.log_fits:
        lines.append(
            "an additional term that grows like N is ruled out only if it exceeds that interval"
        )
    if open_laws := growth.not_ruled_out:
        lines.append(f"{growth.size_range} cannot rule out {join_words(open_laws, 'or')}")
    if ruled_out := [law for law in growth_classes.ALTERNATIVES if law not in open_laws]:
        lines.append(f"{growth.size_range} rule out {', '.join(ruled_out)}")
    return lines
