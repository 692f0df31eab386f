"""The load over time, from the tables `timeline` and `router_timeline`."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import numpy.typing as npt
import pandas as pd

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.load import independent_runs
from testbed.analysis.stats import estimates
from testbed.errors import UsageError
from testbed.records import load_series
from testbed.records.tables import ROUTER_TRAFFIC_COLUMNS, RunTables, cached_frame

Floats = npt.NDArray[np.float64]

_SLACK = 0.02
"""The fraction of an interval that a run may lack and still cover it. In real time, the first and
the last reading are never exactly on time."""


class RouterSet(NamedTuple):
    """One router, or all routers of a level."""

    routers: frozenset[str]
    is_level: bool


def sum_load(rows: pd.DataFrame, keys: Sequence[str], group: RouterSet | None) -> pd.DataFrame:
    """Returns the `packets` and `bytes` of a group of routers, or with None of the core, for each
    combination of the columns `keys`. It has no rows unless all these routers were recorded."""
    prefix = "core_"
    if group:
        prefix = "level_" if group.is_level else ""
        rows = rows[rows["router"].isin(group.routers)]
        if rows["router"].nunique() < len(group.routers):
            rows = rows[:0]
    traffic = rows[[*keys]].assign(packets=rows[f"{prefix}packets"], bytes=rows[f"{prefix}bytes"])
    return traffic.dropna().groupby([*keys], as_index=False).sum()


@cached_frame
def tabulate_intervals(tables: RunTables, *, of_routers: bool = False) -> pd.DataFrame:
    """Returns the rows of `Result.timeline` without the settings, or such rows for each router. The
    concurrent runs of an external program are counted together, and have the number of the first
    one."""
    rows = tables.router_timeline if of_routers else tables.timeline
    traffic_columns = ROUTER_TRAFFIC_COLUMNS if of_routers else ("core_packets", "core_bytes")
    batches = tables.batches.drop_duplicates("batch").set_index("batch")
    batches = batches.reindex(index=rows["batch"], columns=["first_run", "voided"])
    runs = tables.runs.set_index("run").reindex(batches["first_run"])
    time_s = rows["time_ns"].to_numpy(float) / 1e9
    return pd.DataFrame(
        {
            "run": runs.index.to_numpy(int),
            "cell": runs["cell"].to_numpy(int),
            "round": np.rint(time_s / runs["round_s"].to_numpy(float)).astype(int),
            "time_s": time_s,
            "duration_s": rows["duration_ns"].to_numpy(float) / 1e9,
            **({"router": rows["router"].array} if of_routers else {}),
            **{name: rows[name].to_numpy(int) for name in traffic_columns},
            "voided": batches["voided"].to_numpy(bool),
        }
    )


def require_series(tables: Sequence[RunTables], asked: str, *, of_routers: bool = False) -> None:
    """Raises `UsageError` with the reason if no run has a series. `asked` begins the message."""
    if any(len(each.router_timeline if of_routers else each.timeline) for each in tables):
        return
    cells = [cell for each in tables for cell in cell_conditions.read_conditions(each).values()]
    if of_routers and not any(load_series.records_each_router(cell.graph) for cell in cells):
        reason = (
            f"only the core is recorded over time with more than {load_series.MAX_ROUTERS} "
            f"routers, and their network has {min(len(cell.graph.routers) for cell in cells)}; "
            "omit this option, or do not plot against time"
        )
    elif not any(cell.graph.cores for cell in cells):
        reason = "their network has no core; name its routers with the setting core"
    elif any(cell.is_live or cell.run.kind != "dissemination" for cell in cells) or any(
        fault.is_timed for cell in cells for fault in cell.faults
    ):
        versions = "versions up to 2.0.0" if of_routers else "versions before 2.0.0"
        reason = (
            f"{versions} and the engines rounds and counts do not record it; "
            "run the experiment again in emulation or with the engine event"
        )
    else:
        reason = (
            "only streams, saturated runs, runs with timed faults and saved live gossip record "
            'it; set kind = "stream", or draw the plot infection_curve to see a multicast spread'
        )
    series = "series per router" if of_routers else "series of the core's load"
    raise UsageError(f"{asked}: these runs have no {series}, because {reason}")


@dataclass(frozen=True)
class Series:
    """The valid runs of one cell that have a series, on common intervals."""

    tables: RunTables
    intervals: pd.DataFrame
    """The `packets` and `bytes` by `run`, `time_s` and `duration_s`."""
    rounds_s: Mapping[int, float]
    """The length of a round, by run."""
    edges_s: Floats

    @property
    def is_shared(self) -> bool:
        """Whether some series count several runs of an external program together."""
        batches = self.tables.batches
        return bool((batches["runs"][batches["first_run"].isin([*self.rounds_s])] > 1).any())

    def average(self, column: str, *, per_round: bool, level: float) -> pd.DataFrame:
        """Returns the `mean` rate of a column, per round or per second, in each interval that some
        `runs` cover. `low` and `high` are the ends of its Student interval; NaN for one sample."""
        length_s, rates = self.edges_s[1] - self.edges_s[0], {}
        by_run = self.intervals.groupby("run")
        for run, round_s in self.rounds_s.items():
            traffic = _resample(by_run.get_group(run), column, self.edges_s)
            rates[run] = traffic / length_s * (round_s if per_round else 1)
        rows = []
        for time_s, values in zip(self.edges_s, np.transpose([*rates.values()]), strict=False):
            samples = independent_runs.merge_draws(self.tables, [*rates], values)
            if len(samples):
                low = high = math.nan
                if len(samples) > 1:
                    low, high = estimates.mean(samples).interval(level)
                runs = np.isfinite(values).sum()
                rows.append((time_s, length_s, runs, samples.mean(), np.maximum(low, 0), high))
        return pd.DataFrame(rows, columns=["time_s", "duration_s", "runs", "mean", "low", "high"])


def select_series(tables: RunTables, cell: int, group: RouterSet | None = None) -> Series | None:
    """Returns a cell's series of a group of routers, or by default of the core; None if no valid
    run covers a whole interval. The parts in which a script stores a long load are one run."""
    rows = tabulate_intervals(tables, of_routers=group is not None)
    rows = rows[(rows["cell"] == cell) & ~rows["voided"]]
    intervals = sum_load(rows, ["run", "time_s", "duration_s"], group)
    if intervals.empty:
        return None
    intervals = _join_parts(tables, intervals)
    runs = tables.runs[tables.runs["run"].isin(intervals["run"])]
    round_s = runs["round_s"].max()
    start_s = round_s * max(0, round(intervals["time_s"].min() / round_s))
    span_s = (intervals["time_s"] + intervals["duration_s"]).max() - start_s
    # The counters may have been read less often than planned, as in saturated runs.
    read_rounds = round(intervals["duration_s"].median() / round_s)
    length_s = round_s * max(load_series.count_interval_rounds(span_s / round_s), read_rounds)
    edges_s = start_s + length_s * np.arange(int(span_s / length_s + _SLACK) + 1)
    if len(edges_s) < 2:
        return None
    return Series(tables, intervals, dict(zip(runs["run"], runs["round_s"], strict=True)), edges_s)


def _join_parts(tables: RunTables, intervals: pd.DataFrame) -> pd.DataFrame:
    """Returns the intervals with the parts of each load end to end, under the number of the first
    part. Any unmeasured time between two parts is omitted."""
    samples = independent_runs.number_samples(tables).groupby(tables.batches["first_run"]).first()
    parts = intervals.groupby("run").agg(begin_s=("time_s", "min"), length_s=("duration_s", "sum"))
    parts = parts.assign(
        part=parts.index, sample=samples, round_s=get_run_column(tables, "round_s")
    )
    # A rate per round needs rounds of one length.
    by_load = parts.groupby(["sample", "round_s"])
    earlier_s = by_load["length_s"].cumsum() - parts["length_s"]
    shifts_s = by_load["begin_s"].transform("first") - parts["begin_s"] + earlier_s
    return intervals.assign(
        run=intervals["run"].map(by_load["part"].transform("first")),
        time_s=intervals["time_s"] + intervals["run"].map(shifts_s),
    )


def _resample(intervals: pd.DataFrame, column: str, edges_s: Floats) -> Floats:
    """Returns one run's amount of a `column` between each two edges; NaN outside the run. An
    interval that an edge divides is split in proportion."""
    last = intervals.iloc[-1]
    times_s = np.append(intervals["time_s"], last["time_s"] + last["duration_s"])
    totals = np.append(0, intervals[column].cumsum())
    if not last["duration_s"]:  # its packets belong to the round that had just begun
        times_s, totals = times_s[:-1], totals[:-1]
    slack_s = _SLACK * (edges_s[1] - edges_s[0])
    is_inside = (edges_s >= times_s[0] - slack_s) & (edges_s <= times_s[-1] + slack_s)
    at_edges: Floats = np.where(is_inside, np.interp(edges_s, times_s, totals), np.nan)
    return np.diff(at_edges)
