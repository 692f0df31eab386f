"""Chooses the figures that describe some rows, and finds the rows that lack them or missed
hosts.

A *figure* is a metric with its heading and unit. The argument `shown` holds the figures for
success, time and cost. Its `topic` says what the runs measure: a `SINGLE_MULTICAST`, a
`STREAM` of them, failure reports (`FAILURE_DETECTION`), `BIT_FLIPS`, or only a load, in which case
`topic.best` is None. `shown.share` is a row's fraction of success, and `shown.is_complete_success`
says whether that is 100%.
"""

from collections.abc import Sequence
from dataclasses import replace

from testbed.evaluation.rows import cell_row, figures, load_metric
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import SummaryFigures, count_valid_runs


def choose_figures(rows: Sequence[Row]) -> SummaryFigures:
    """Returns the figures that the summary sentences state. If the topic is flipped bits or failure
    reports, but no row has usable figures on it and some row missed hosts, the topic becomes the
    missed hosts."""
    shown, rows = figures.choose_summary_figures(rows), [*filter(figures.has_result, rows)]
    if shown.topic is None:  # a cell without a receiver has no fraction of deliveries
        shown = figures.choose_summary_figures(
            rows := [*filter(figures.has_receiver, rows)] or rows
        )
    if shown.topic and not shown.time:  # a cell in which nothing arrived has no time
        timed = [row for row in rows if any(name in row for name in shown.topic.times)]
        shown = replace(
            shown,
            time=figures.choose_summary_figures(timed).time
            if figures.choose_summary_figures(timed).topic is shown.topic
            else None,
        )
    is_stream = all(map(cell_row.is_stream, rows))
    # A stream that tests failure detection keeps its topic, because hosts that are dead or cut off
    # are not expected to receive its multicasts.
    topics = (figures.BIT_FLIPS,) if is_stream else (figures.BIT_FLIPS, figures.FAILURE_DETECTION)
    if shown.topic not in topics or figures.has_detection_only(rows):
        return shown
    if any(has_figures(row, shown) for row in rows):
        return shown
    delivery = SummaryFigures(figures.STREAM if is_stream else figures.SINGLE_MULTICAST, None, None)
    has_misses = any(has_figures(row, delivery) and has_failed(row, delivery) for row in rows)
    return delivery if has_misses else shown


def has_figures(row: Row, shown: SummaryFigures) -> bool:
    """Returns whether a row has a result that a sentence can state without the table. It has none
    if, for example, faults left no receiver."""
    if cell_row.is_detector(row) or shown.topic is None:
        return cell_row.is_detector(row)
    # The metric of success has a value in at most half of the valid runs.
    is_from_few_runs = 2 * figures.make_figure(shown.topic.metric).mean(
        row
    ).runs <= count_valid_runs(row)
    if shown.topic is figures.FAILURE_DETECTION:  # a detector is right to ignore short outages
        # For a single multicast, count only dead hosts. If hosts were merely cut off, the number of
        # missed hosts is more informative than the failure reports.
        failed_hosts = (
            figures.count_removed_hosts(row)
            if cell_row.is_stream(row)
            else figures.count_hosts("dead", row)
        )
        # "runs_with_reports_due" counts the runs that ended with failure reports outstanding.
        has_reports_due = failed_hosts and row.get("runs_with_reports_due")
        return shown.is_complete_success(row) or bool(has_reports_due and not is_from_few_runs)
    if shown.topic.best is None:  # a load of 0 means that there was nothing to send, or no path
        return shown.share(row) > 0 or any(
            each.mean(row).value > 0 for each in load_metric.choose_loads([row])
        )
    if shown.topic is not figures.SINGLE_MULTICAST:
        if is_from_few_runs:
            return False
        # A run that was stopped at its time limit is incomplete even with 100% success. For
        # example, all replicas may have the last update, but lack earlier ones.
        if shown.is_complete_success(row) and figures.count_stopped_runs(row):
            return False
    return figures.has_receiver(row)


def has_failed(row: Row, shown: SummaryFigures) -> bool:
    """Returns whether a run missed a host or a failure report, or left outdated or wrong data,
    depending on the topic of `shown`. Always false for a load."""
    return bool(shown.topic and shown.topic.best is not None and not shown.is_complete_success(row))
