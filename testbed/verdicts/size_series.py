"""Groups runs into series of growing networks, and checks whether a series can show a growth
rate."""

from bisect import insort
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise

import pandas as pd

from testbed.analysis.queries.networks import UNIMPAIRED
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection
from testbed.verdicts.claim import Claim
from testbed.verdicts.predicted_load import LECTURES_NETWORK
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding
from topologies.parameters.setting_names import impairs_level


def join_size_series(arms: Sequence[ComparableRuns]) -> list[ComparableRuns]:
    """Joins the arms that are one network at different sizes. They differ in their number of
    subnets, or in a parameter that sets the size, such as `hosts_per_subnet`."""
    series: list[list[ComparableRuns]] = []
    for arm in arms:
        free = {"round_s", *_find_sizing_parameters(arm, arms)}
        for members in series:
            if all(_continues_series(arm, other, free) for other in members):
                members.append(arm)
                break
        else:
            series.append([arm])
    return [_merge_arms(members) if members[1:] else members[0] for members in series]


def _find_sizing_parameters(arm: ComparableRuns, arms: Sequence[ComparableRuns]) -> set[str]:
    """Returns the parameters of a topology that have another value at each size, as names of
    settings."""
    own, names = arm.cells[0], set()
    cells = [cell for each in arms for cell in each.cells if cell.topology == own.topology]
    levels = {name for name, value in own.parameters.items() if impairs_level(name, value)}
    for name in own.parameters.keys() - UNIMPAIRED.keys() - levels:
        pairs = {(cell.nodes, str(cell.parameters.get(name))) for cell in cells}
        if all(len({*column}) == len(pairs) for column in zip(*pairs, strict=True)):
            names.add(f"topology.{name}" if f"topology.{name}" in own.settings else name)
    return names


def _continues_series(arm: ComparableRuns, other: ComparableRuns, free: set[str]) -> bool:
    return {*arm.sizes}.isdisjoint(other.sizes) and len(
        selection.group_comparable_arms([arm, other], free)
    ) == 1


def _merge_arms(arms: Sequence[ComparableRuns]) -> ComparableRuns:
    """Returns one arm with the rows of all these arms. A condition or parameter in which they
    differ is None."""
    conditions, parameters = (
        {
            name: value if all(each.get(name) == value for each in stated) else None
            for name, value in stated[0].items()
        }
        for stated in ([arm.conditions for arm in arms], [arm.parameters for arm in arms])
    )
    return replace(
        arms[0],
        conditions=conditions,
        parameters=parameters,
        rows=pd.concat([arm.rows for arm in arms], ignore_index=True),
        cells=tuple(sorted((c for arm in arms for c in arm.cells), key=lambda cell: cell.nodes)),
    )


def list_size_problems(
    arm: ComparableRuns, span: int = 1, sizes: int = rules.LEAST_SIZES
) -> tuple[str, ...]:
    """Returns a reason against a verdict on growth if the arm has fewer than `sizes` sizes, or its
    largest is below `span` times its smallest; otherwise ()."""
    if len(arm.sizes) >= sizes and max(arm.sizes) >= span * min(arm.sizes):
        return ()
    largest = f", with the largest at least {span} times the smallest" if span > 1 else ""
    return (f"sizes {arm.sizes}: needs at least {sizes} sizes{largest}",)


def extend_sizes(sizes: Sequence[int]) -> list[int]:
    """Returns these sizes, with as few doublings added as a verdict on growth needs."""
    enough = sorted(sizes)
    while enough[-1] < rules.LEAST_SPAN * enough[0]:
        enough.append(2 * enough[-1])
    while len(enough) < rules.LEAST_SIZES:
        below, _ = max(pairwise(enough), key=lambda pair: pair[1] / pair[0])  # the widest gap
        insort(enough, 2 * below)
    return enough


def is_registered_series(arm: ComparableRuns) -> bool:
    """Whether an arm has several sizes, all on the shipped `two_subnets` with equal subnets. Only
    then do C11 and C12 require a minimum number of sizes to judge a constant."""
    return len(arm.sizes) > 1 and _is_on_shipped_two_subnets(arm)


def _is_on_shipped_two_subnets(arm: ComparableRuns) -> bool:
    shipped = all(cell.topology == "two_subnets" and not cell.network for cell in arm.cells)
    return shipped and arm.meets(*LECTURES_NETWORK)


def report_too_few_sizes(
    claim: Claim, part: str, arm: ComparableRuns, span: int = 1
) -> Finding | None:
    """Returns None if the arm has enough sizes to show growth. Otherwise returns a finding that is
    blocked on the shipped `two_subnets`, and skipped on other networks, which may have no further
    sizes. `span` is the required ratio of the largest size to the smallest."""
    if not (problems := list_size_problems(arm, span)):
        return None
    if _is_on_shipped_two_subnets(arm):
        return claim.finding(part, arm, no_verdict_reasons=problems)
    assumed = (
        f"there are enough sizes to measure growth: at least {rules.LEAST_SIZES}, with the "
        f"largest at least {rules.LEAST_SPAN} times the smallest"
    )
    return report_unmet_assumption(
        claim, part, arm, assumed, f"only {', '.join(map(str, arm.sizes))} hosts"
    )


def report_unmet_assumption(
    claim: Claim, part: str, arm: ComparableRuns, assumed: str, instead: str
) -> Finding:
    """Returns a skipped finding with the reason "it assumes that `assumed` (here: `instead`)". If
    the arm breaks one of the claim's own assumptions, the reason names that one."""
    unmet = assume.Assumption(assumed, lambda _: False, lambda _: instead)
    return claim.outside(part, arm, also=[unmet]) or claim.finding(part, arm, skipped=instead)
