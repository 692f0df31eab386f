"""Chooses the metrics that a plain table of means, or `compare`, shows by default.

A row summarizes one cell. In a saturated run, all hosts gossip continuously, and only the load is
measured. A conviction is a failure detector's report that a host has failed. `false_convictions`
counts the false positives, and `pause_convictions` the reports about hosts that were only paused.
"""

from collections.abc import Sequence

from testbed.analysis.metrics.registry import shown_in
from testbed.evaluation.rows import (
    cell_row,
    cell_summary,
    figures,
    load_metric,
    measurement_checks,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import is_shown_in_ms
from testbed.evaluation.rows.figures import Figure


def _choose_table_kind(rows: Sequence[Row]) -> str:
    """Returns the kind of table for these rows. Each metric declares, in `shown_in`, the kinds of
    table in which it has a column.

    The kinds are "rounds" for single multicasts, "stream" for a series of multicasts, "detectors"
    for failure detection alone, "members" for failure detection during a stream, "programs" for
    external programs, and "maelstrom" for programs that use the Maelstrom test protocol. "at_once"
    is for protocols whose times are in milliseconds, mostly because they forward on receipt.
    """
    has_streams = any(map(cell_row.is_stream, rows))
    results = [row for row in rows if figures.has_result(row)]
    if figures.has_detection_only(rows):
        return "detectors"
    # `noticed` is the fraction of the expected failure reports that were made.
    if has_streams and any("noticed" in row for row in rows):
        return "members"
    if any("maelstrom_valid" in row for row in rows):
        return "maelstrom"
    if figures.has_programs(rows):
        return "program_stream" if has_streams else "programs"
    # `outdated` is the fraction of replicas with stale data.
    if results and all(is_shown_in_ms(row) and "outdated" not in row for row in results):
        return "stream_at_once" if has_streams else "at_once"
    return "stream" if has_streams else "rounds"


def choose_default_columns(rows: Sequence[Row]) -> list[Figure]:
    """Returns the metrics that get a column for these rows, each with its format."""
    shown = list(shown_in(_choose_table_kind(rows)))
    if figures.is_saturated(rows):  # total traffic would only reflect the length of the runs
        shown = [name for name in shown if name != "traffic"]
        if any(row.get("topology") != "two_subnets" for row in rows):
            shown += figures.BUSIEST_LOAD_METRICS.values()
    # The fraction of stale replicas is more informative than the number of different states.
    if any("outdated" in row for row in rows):
        shown = [name for name in shown if name != "different_states"]
    # The time until replicas agree replaces the times to reach half of the hosts and all of them.
    if all("rounds_to_agreement" in row for row in rows):
        shown = [name for name in shown if name not in ("rounds_to_half", "rounds_to_all")]
    if any(figures.make_figure("false_convictions").mean(row).value > 0 for row in rows):
        shown.append(figures.FALSE_RATE)
    if figures.FALSE_RATE in shown and "false_convictions" not in shown:
        shown.insert(shown.index(figures.FALSE_RATE), "false_convictions")
    if any(figures.make_figure("pause_convictions").mean(row).value > 0 for row in rows):
        shown.append("pause_convictions")
    if (
        load := load_metric.choose_core_load(rows)
    ) and load.metric == load_metric.INTER_SUBNET_SEND_RATE:
        shown = [load.metric if name == figures.CORE_LOAD_METRIC else name for name in shown]
    return figures.choose_table_columns(rows, shown)


MIN_RUNS = 2
"""The minimum number of runs for a confidence interval."""


def choose_load_metrics(rows: Sequence[Row]) -> list[str]:
    """Returns one load metric for each of three places, if the `rows` have one: the core, the links
    between top-level groups (such as regions), and the busiest link. The busiest router is added if
    a network has no core, or if the testbed may have picked the wrong routers as its core."""
    per_round = not any(cell_row.is_stream(row) or cell_summary.is_shown_in_ms(row) for row in rows)
    per_round &= not figures.has_programs(rows)  # programs have different gossip periods
    units = ["round", "multicast"] if per_round or figures.is_saturated(rows) else ["multicast"]
    core = ["core_packets_per_multicast", "added_core_packets"]
    if "round" in units:
        # Older results have one router count for all concurrent runs. The rate of packets sent to
        # other subnets comes from the senders' traces, and so has a value for each run.
        core = [
            figures.CORE_LOAD_METRIC,
            *(
                [load_metric.INTER_SUBNET_SEND_RATE]
                if load_metric.has_inter_subnet_send_rate(rows)
                else []
            ),
            *core,
        ]

    def choose_best_metric(names: Sequence[str]) -> list[str]:
        """Returns the first of the metrics that the most rows have, preferably one that has a
        confidence interval and was counted over the same kind of period in all rows."""
        counts = {
            name: [cell_row.get_entry(row, name)["n"] for row in rows if name in row]
            for name in names
        }
        ranks = {
            name: (len(ns), min(ns) >= MIN_RUNS, measurement_checks.is_comparable_load(name, rows))
            for name, ns in counts.items()
            if ns
        }
        return [max(ranks, key=ranks.__getitem__)] if ranks else []

    router, link = (
        [f"busiest_{kind}_packets_per_{u}" for u in units] for kind in figures.BUSIEST_LOAD_METRICS
    )
    between = [f"between_groups_packets_per_{unit}" for unit in units]
    places = core, between, router if load_metric.needs_busiest_router(rows) else [], link
    return [name for names in places for name in choose_best_metric(names)]
