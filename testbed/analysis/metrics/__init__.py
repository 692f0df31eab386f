"""Metrics: each one computes one number for each run or batch.

A metric is a function with `@metric` in a file of this folder. Its name is the function's, and the
first line of its docstring is what `testbed list metrics` shows:

    @metric(unit="periods")
    def rounds_to_all(tables: RunTables) -> pd.Series[float]:
        '''Time until the last correct node has the multicast.'''

`@metric(..., traced=True)` marks a metric that counts sends, receipts or hops. These are not
recorded for external programs, so the metric is missing for their runs.

`@metric(..., needs=streams.has_streams)` names a condition on the tables. Where it is false, the
metric is missing for all runs, and is not computed. Most metrics apply to one kind of run only, and
computing all of them would take most of the time after a small run.

`@metric(..., cost=True)` marks a count that grows as long as nodes send. If the protocol had not
stopped, headlines, tables, axes and bounds say until when it was counted.

These arguments classify the metric. Without them, the first three follow from its unit.

    kind="time"             or "cost": not tested in a cell that missed hosts
         "rate"             a cost per round or second: only compared if all protocols stop, or none
         "peak"             grows with a run's length, so saturated runs must be equally long
         "share"            from 0 to 1. A "run_share" is 0 or 1 in each run, and a
                            "delivery_share" is a fraction of the expected deliveries
         "other"
    range=(-1, 1)           no interval leaves it; by default from 0 up, and 0 to 1 for a share
    better="less"           or "more" or "neither"; a plot of two metrics circles the best cells
    if_missed="infinite"    a time from the multicast on that is infinite if hosts were missed
    mean_over="deliveries"  or "multicasts": a time that is a mean over these within each run

These arguments control how the metric is displayed. Without them, its name and unit are shown.

    words="traffic"             on an axis, and in the title of a plot
    live_words="live hosts missed"      replaces `words` if some hosts are dead
    head="kB sent per host"     its column heading
    shown_as="kB per host"      the unit after a number; `{s}` ends a plural. Seconds are converted
                                to "ms", and bytes to "kB" or "MB"
    axis_unit="kB"              the same unit on an axis, if it needs other words there
    shown_in=("rounds", "overview")     the tables and plots that show it by default; see
    `display_labels`

A metric returns a series, indexed by run, or with a row for each row of `batches`. It is NaN where
the metric does not apply, and infinite for something that never happened. Only the metrics of
`percentiles` are indexed by cell.
"""

from testbed.analysis.metrics.definition import Metric, always, metric
from testbed.analysis.metrics.registry import load, names, per_batch, per_run

__all__ = ["Metric", "always", "load", "metric", "names", "per_batch", "per_run"]
