"""Writes sentences on single metrics: those that the user chose, and times and loads that need a
warning or an explanation.

A *row* has the summary statistics of one cell. A `Figure` is a metric with its display format, and
a `Measure` is a figure that has a column in the results table. `measure.obstacle(row)` is the
reason why a row has no mean, and `measure.applies(row)` says whether its mean may be tested.
`COVERAGE` is the measure of how many hosts were reached. A *program* is an external executable that
runs in place of a protocol.
"""

from collections.abc import Iterable, Iterator, Sequence

from testbed.analysis import omitted_delay
from testbed.analysis.queries import polling
from testbed.analysis.queries.load import added_load
from testbed.analysis.queries.load.core_counts import CORE_AVOIDING_PROTOCOLS
from testbed.evaluation.effects import row_results
from testbed.evaluation.effects.axes import group_by
from testbed.evaluation.effects.chosen_metrics import (
    describe_lacking_metrics,
    list_available_metrics,
    list_chosen_metrics,
    name_required_runs,
)
from testbed.evaluation.effects.compared_measures import COVERAGE, TIME, Measure
from testbed.evaluation.rows import cell_summary, figures, measurement_checks, percentile_entries
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure
from testbed.evaluation.rows.load_metric import (
    choose_busiest_load,
    choose_load_between_groups,
    get_busier_router,
    is_core_idle,
    needs_busiest_router,
)
from testbed.experiment.expect.metric_traits import CORE_TOTALS, PERCENTILES
from testbed.spelling import join_or_count
from testbed.summary.answer import result_words


def describe_means(row: Row, chosen: Sequence[Measure]) -> Iterator[str]:
    """Yields a sentence on each metric that the user chose, for a result with only one cell. Such a
    result is printed without a table."""
    for measure in chosen:
        name = measure.figure.metric
        if (
            name in list_chosen_metrics([row])
            and measure.kind != COVERAGE
            and not measure.obstacle(row)
        ):
            mean = measure.figure.mean(row)
            number, interval = result_words.format_with_interval(mean)
            # `above` is the prefix of a lower bound. `omits_transmission_delay` means that virtual
            # time ignored the links' rates. `amounts` formats the mean with its unit.
            above = "at least " if measurement_checks.omits_transmission_delay(name, row) else ">"
            amount = measure.amounts([row], above=above)
            if interval:
                amount = amount.replace(figures.format_number(mean.value), number, 1) + interval
            # With too few runs for a confidence interval, mark the mean as approximate.
            amount = f"about {amount}" if mean.has_too_few_runs else amount
            omission = describe_omission(measure, row)
            subject = f"{name} of all deliveries" if name in PERCENTILES else f"the mean of {name}"
            if name in CORE_TOTALS.values():  # the user may have chosen it by its other name
                subject = "the mean load"
            yield f"{subject} was {amount}" + (f", which {omission}" if omission else "")
            yield from percentile_entries.explain_missing_intervals(name, [row])


def describe_omission(measure: Measure, row: Row) -> str:
    """Returns a remark if a time is too short because hosts were missed; otherwise ""."""
    is_partial = measure.kind == TIME and not measure.applies(row)
    is_partial &= measure.figure.metric not in PERCENTILES
    if measurement_checks.omits_transmission_delay(measure.figure.metric, row):
        is_partial = row_results.has_failed(row, measure.shown)
    return "excludes missing deliveries" if is_partial else ""


def describe_missing(rows: Sequence[Row], chosen: Sequence[Measure]) -> Iterator[str]:
    """Yields a sentence on the user's chosen metrics that no row has, and on each that has no
    mean."""
    rows = [*filter(figures.has_result, rows)]
    lacking = [
        name for name in list_chosen_metrics(rows) if name not in list_available_metrics(rows)
    ]
    if lacking := [
        n for n in lacking if not any(measurement_checks.is_unmeasurable(n, r) for r in rows)
    ]:
        for similar_metrics in group_by(lacking, lambda name: name_required_runs(name, rows)):
            yield describe_lacking_metrics(similar_metrics, rows)
    for measure in (each for each in chosen if each.figure.metric in list_chosen_metrics(rows)):
        if all(reasons := dict.fromkeys(map(measure.obstacle, rows))):
            name = measure.figure.metric
            subject = f"{name} is" if name in PERCENTILES else f"there is no mean of {name}:"
            yield f"{subject} {' or '.join(reasons)}"


def list_time_warnings(rows: Sequence[Row], shown: Iterable[Figure]) -> Iterator[str]:
    """Yields a warning for each program whose times may be too long, because the testbed polls its
    hosts every `ask_s` seconds. This concerns the `shown` metrics and those that the user has set
    thresholds on. Also yields a warning if a shown time is a lower bound, because virtual time
    ignored the links' rates."""
    metrics = {figure.metric for figure in shown}
    if any(
        measurement_checks.omits_transmission_delay(metric, row)
        for metric in metrics
        for row in rows
    ):
        yield (
            "times are lower bounds, because virtual time ignores the links' rates; "
            + omitted_delay.describe_remedy()
        )
    poll_intervals_s = {
        row["protocol"]: row["ask_s"]
        for row in rows
        if row.get("late_by_polling", {}).keys()
        & {*metrics, *(bound["metric"] for bound in row.get("bounds", ()))}
    }
    for name, ask_s in poll_intervals_s.items():
        yield (
            f"the times of {name} are overestimated by up to ask_s = {ask_s:g} s, because its "
            f"hosts are polled; {polling.REMEDY}"
        )


def explain_busiest_router(rows: Sequence[Row]) -> list[str]:
    """Returns a note that says why the busiest router's load is shown, and names that router.
    The list is empty if that load is not shown."""
    if not (needs_busiest_router(rows) and choose_busiest_load(rows)):
        return []
    device = figures.name_busiest_device(rows)  # "router" or "switch"
    reason = "there is no core"
    if any("core_routers" in row for row in rows):
        reason += " in some cells"
    if choose_load_between_groups(rows):
        reason += ", so the load is counted between the top-level groups"
    # These routers carried significantly more packets than the core that the testbed chose.
    if busier := [*dict.fromkeys(filter(None, map(get_busier_router, rows)))]:
        cause, affected_rows = "the chosen core may be wrong", rows
        avoiding = sorted({row["protocol"] for row in rows if get_busier_router(row)})
        # `CORE_AVOIDING_PROTOCOLS` lists the protocols that avoid any core by design, so a busier
        # router does not suggest that the wrong core was chosen.
        if {*avoiding} <= {*CORE_AVOIDING_PROTOCOLS}:
            verb = "avoid" if len(avoiding) > 1 else "avoids"
            cause = f"{' and '.join(avoiding)} {verb} the chosen core"
            affected_rows = [row for row in rows if row["protocol"] in avoiding]
        some = "" if all(map(get_busier_router, affected_rows)) else "in some cells, "
        routers = join_or_count(busier, "others")
        reason = f"{cause}: {some}{routers} carried more of the packets between subnets"
    elif is_core_idle(rows):
        reason = "no packet crossed the core"
    protocols: dict[str, dict[str, None]] = {}
    for row in rows:
        if "busiest_router" in row:
            protocols.setdefault(row["protocol"], {})[row["busiest_router"]] = None
    names = {protocol: " or ".join(each) for protocol, each in protocols.items()}
    named = ", ".join(f"{name} for {protocol}" for protocol, name in names.items())
    if len({*names.values()}) == 1:
        named = next(iter(names.values()))
    return [f"{reason}; the busiest {device} is {named}"]


def explain_unmeasurable_loads(rows: Sequence[Row]) -> list[str]:
    """Returns a sentence for each program whose load is not measurable, with the reason and the
    remedy."""
    names = cell_summary.make_row_labels(rows)
    groups: dict[tuple[str, str], list[Row]] = {}
    for name, row in zip(names, rows, strict=True):
        if reason := row.get("load_not_measurable"):
            groups.setdefault((name, reason), []).append(row)
    sentences = []
    for (name, reason), affected_rows in groups.items():
        some = (
            f" in {len(affected_rows)} of {names.count(name)} cells"
            if len(affected_rows) < names.count(name)
            else ""
        )
        sentences.append(
            f"the load per multicast of {name} is {added_load.NOT_MEASURABLE}{some}: "
            + added_load.explain_reason(reason, all(row.get("has_period") for row in affected_rows))
        )
    return sentences
