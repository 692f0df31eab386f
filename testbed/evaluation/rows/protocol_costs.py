"""Compares protocols on a stream (a series of multicasts): how much arrives and when, and how many
packets that takes as the group grows.

The numbers are for the plot that compares gossip with other multicast protocols (`third_approach`).
They come from valid runs without faults other than packet loss. Each run is one sample, except for
the core's packet counts, where a sample is a batch of concurrent runs.

Control packets, which carry no data, are counted from a run's first multicast to its last. Some
protocols send them for as long as a run lasts, so a later end would add the wait for the slowest
node to their cost.

The column `evidence` is "emulated" or "simulated", and `variant` names the settings that
distinguish the runs of one protocol.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions, program_runs, streams
from testbed.analysis.queries.load import cost_period
from testbed.analysis.queries.played_faults import count_started_hosts
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.evaluation.rows import variant_names
from testbed.records.tables import RunTables

LEVEL = 0.95
SERIES = [*variant_names.VARIANT_COLUMNS, "evidence", "loss_ratio"]
"""Rows with the same values in these columns form one line of a plot. One exponent of growth with
the number of nodes is fitted to each line."""
POINT = [*SERIES, "nodes"]
"""The columns that identify one point of such a line."""
PLOT_AXES = ("nodes", "loss_ratio")
"""A plot has an axis or a panel for these settings, so the names of variants omit them."""

_RUN_COLUMNS = {
    "delivery_ratio": ("delivery_ratio",),
    "atomicity": ("atomicity",),
    "t_last_s": ("t_last_s",),
    "data": ("data_per_message",),
    "control": ("control",),
    "duplicates": ("duplicates_per_message",),
    "source": ("source_data_per_message", "source_control"),
    "source_heard_control": ("source_heard_control",),
    "member_heard_control": ("member_heard_control",),
}
"""Maps each column of `tabulate_costs` to the columns of `select_comparable_streams` whose sum it
is. `atomicity` is the fraction of multicasts that reached all receivers or none, and `t_last_s` is
the time until the last delivery. The rest count packets per multicast: `source` counts all that the
source sends, `source_heard_control` the control packets that it receives, and
`member_heard_control` the control packets that each other node receives, on average."""
_BATCH_COLUMNS = {
    "core": ("core_packets_per_message",),
    "core_data": ("core_data_per_message",),
    "core_control": ("core_control_per_message",),
}
"""The same mapping for the core's packets, which are counted per batch."""
_COLUMNS_WITH_INTERVAL = ("delivery_ratio", "atomicity", "t_last_s")
"""Columns that have an interval in the table."""
_COLUMNS_WITH_EXPONENT = ("t_last_s", *tuple(_RUN_COLUMNS)[3:], "core")
"""Columns for which the table gives the exponent of their growth with the number of nodes."""


def select_comparable_streams(tables: Sequence[RunTables]) -> list[pd.DataFrame]:
    """Returns the runs of each directory that can be compared, with `variant`, `evidence` and
    metrics."""
    frames = []
    for one in tables:
        runs = _select_faultless_streams(metrics.per_run(one).assign(evidence=one.evidence))
        control = {
            name: runs["run"].map(count) for name, count in _count_control_datagrams(one).items()
        }
        t_last_s = runs["seconds_to_last"]
        frames.append(runs.assign(t_last_s=t_last_s, **control)[~runs["voided"].astype(bool)])
    return variant_names.add_variant_column(tables, frames, omitted_settings=PLOT_AXES)


def _count_control_datagrams(tables: RunTables) -> dict[str, pd.Series[float]]:
    """Returns each run's control packets per multicast.

    `sending=True` limits a count to the time between the run's first and last multicast. The counts
    are NaN for external programs, because they write no trace.
    """
    is_program = program_runs.is_program_run(tables)
    counts = {
        "control": streams.count_per_multicast(tables, "send", data=False, sending=True),
        "source_control": streams.count_per_multicast(
            tables, "send", data=False, by_sources=True, sending=True
        ),
        "source_heard_control": streams.count_control_received(
            tables, by_sources=True, sending=True
        ),
        "member_heard_control": streams.count_control_per_member(
            tables, count_started_hosts(tables), sending=True
        ),
    }
    return {name: count.where(~is_program) for name, count in counts.items()}


def tabulate_costs(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each variant, evidence, loss and size: the means over its runs, and their
    growth with the size.

    For the fractions and the time, `*_low` and `*_high` are the ends of Student's t interval. They
    are missing for a single run, and if all runs have the same value, for example because
    everything arrived: without variance there is no interval. `median_s` and `p95_s` are
    percentiles of the delivery delays of all runs together. `*_exponent` is the slope against the
    size on log-log axes. It is missing if there are fewer than three sizes, or if a mean is zero.
    """
    rows = [
        row
        for one, runs in _pair_tables_with_streams(tables)
        for row in _summarize_cells(one, runs)
    ]
    if not rows:
        return pd.DataFrame(columns=POINT)
    rows.sort(key=lambda row: [row[name] for name in POINT])
    costs = pd.DataFrame([_flatten_estimates(row) for row in rows])
    growth = [
        {
            f"{name}_exponent{part}": number
            for name in _COLUMNS_WITH_EXPONENT
            for part, number in zip(
                ("", "_low", "_high"), _estimate_exponent(line, name), strict=True
            )
        }
        for line in _group_by_series(rows).values()
        for _ in line
    ]
    return pd.concat([costs, pd.DataFrame(growth)], axis=1)


def tabulate_message_types(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the datagrams per multicast for each variant, evidence, loss, size, message type and
    `place` of counting, over all runs together.

    The places are `core`, `sender sends` and `sender hears`. The core counts each outgoing copy of
    a packet until the runs end. At the sender, control packets are counted as in `tabulate_costs`.
    If a type does not occur in a place, it has no row there.
    """
    rows = []
    for result, runs in _pair_tables_with_streams(tables):
        sent, core, batches = (
            streams.tabulate_multicasts(result),
            streams.tabulate_core_packets(result),
            _select_valid_batches(result),
        )
        events = streams.select_source_events(result.events[result.events["time_ns"] >= 0], sent)
        is_data = streams.is_data_event(result, events)
        events = pd.concat([events[is_data], streams.select_while_sending(events[~is_data], sent)])
        sends = events[events["event"] == "send"]
        heard = events[events["event"].isin(["receive", "duplicate"])]
        before_last = streams.select_while_sending(sent, sent, "sent_ns")
        names, data = (
            result.manifest.get("message_types", {}),
            result.manifest.get("data_types", ()),
        )
        for cell, cell_runs in runs.groupby("cell"):
            cell_batches = batches[batches["cell"] == cell]["batch"]
            all_sent, sent_before_last = (
                each["run"].isin(cell_runs["run"]).sum() for each in (sent, before_last)
            )
            seen = {
                "core": core[core["batch"].isin(cell_batches)]
                .groupby("type")["per_multicast"]
                .mean()
            }
            for place, at_sender in (("sender sends", sends), ("sender hears", heard)):
                counts = _count_by_type(at_sender, cell_runs)
                seen[place] = counts / np.where(counts.index.isin(data), all_sent, sent_before_last)
            rows += [
                {name: cell_runs.iloc[0][name] for name in POINT}
                | {"place": place, "type": names.get(str(kind), str(kind)), "data": kind in data}
                | {"per_multicast": number}
                for place, kinds in seen.items()
                for kind, number in kinds.items()
                if number > 0
            ]
    return pd.DataFrame(rows, columns=[*POINT, "place", "type", "data", "per_multicast"])


def find_voided_cells(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the first run of each cell that would be compared, except that all its runs are void.
    In the index, `place` is the position of the cell's run directory in `tables`."""
    named = variant_names.add_variant_column(
        tables, [_select_faultless_streams(one.runs) for one in tables], omitted_settings=PLOT_AXES
    )
    runs = pd.concat(named, keys=range(len(tables)), names=["place"])
    voided = (
        runs["voided"].astype(bool).groupby([runs.index.get_level_values("place"), runs["cell"]])
    )
    return runs[voided.transform("all")].groupby(["place", "cell"]).first()


def _select_faultless_streams(runs: pd.DataFrame) -> pd.DataFrame:
    """Returns the streams without faults other than lost datagrams."""
    return runs[(runs["kind"] == "stream") & (runs["faults"] == "")]


def _pair_tables_with_streams(
    tables: Sequence[RunTables],
) -> Iterator[tuple[RunTables, pd.DataFrame]]:
    """Yields each run directory that has streams to compare, together with these runs."""
    for one, runs in zip(tables, select_comparable_streams(tables), strict=True):
        if len(runs):
            yield one, runs


def _select_valid_batches(tables: RunTables) -> pd.DataFrame:
    batches = metrics.per_batch(tables)
    return batches[~batches["voided"].astype(bool)]


def _count_by_type(events: pd.DataFrame, runs: pd.DataFrame) -> pd.Series[int]:
    return events[events["run"].isin(runs["run"])].groupby("type").size()


def _summarize_cells(tables: RunTables, runs: pd.DataFrame) -> Iterator[dict[str, Any]]:
    """Yields one row for each cell, in which measured values are `Estimate`s."""
    batches, pairs = _select_valid_batches(tables), streams.tabulate_first_deliveries(tables)
    conditions = cell_conditions.read_conditions(tables)
    for cell, cell_runs in runs.groupby("cell"):
        cell_batches = batches[batches["cell"] == cell]
        delays_s = pairs[pairs["run"].isin(cell_runs["run"])]["delay_s"]
        yield {
            **{name: cell_runs.iloc[0][name] for name in POINT},
            "runs": len(cell_runs),
            "multicasts": int(cell_runs.iloc[0]["messages"]),
            "cost_until": cost_period.find_count_end(tables, cell_runs, conditions[int(str(cell))]),
            "median_s": delays_s.median(),
            "p95_s": delays_s.quantile(0.95),
            **{
                name: _estimate_mean_of_sum(cell_runs, parts)
                for name, parts in _RUN_COLUMNS.items()
            },
            **{
                name: _estimate_mean_of_sum(cell_batches, parts)
                for name, parts in _BATCH_COLUMNS.items()
            },
        }


def _estimate_mean_of_sum(rows: pd.DataFrame, parts: Sequence[str]) -> Estimate:
    """Returns the mean of a sum of columns. Its standard error is NaN with under two values."""
    values = rows[[*parts]].sum(axis=1, skipna=False).dropna()
    return estimates.mean(values) if len(values) > 1 else Estimate(float(values.mean()), np.nan)


def _flatten_estimates(row: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the row with each `Estimate` replaced by its value. The fractions and the time also
    get the ends of their interval, as `*_low` and `*_high`."""
    plain: dict[str, Any] = {}
    for name, value in row.items():
        plain[name] = value.value if isinstance(value, Estimate) else value
        if name in _COLUMNS_WITH_INTERVAL:
            ends = value.interval(LEVEL) if value.se > 0 else (np.nan, np.nan)
            low, high = np.clip(ends, 0.0, np.inf if name == "t_last_s" else 1.0)
            plain |= {f"{name}_low": float(low), f"{name}_high": float(high)}
    return plain


def _group_by_series(rows: Sequence[Mapping[str, Any]]) -> dict[Any, list[Mapping[str, Any]]]:
    """Groups the rows by protocol, variant, evidence and loss, and keeps their order."""
    lines: dict[Any, list[Mapping[str, Any]]] = {}
    for row in rows:
        lines.setdefault(tuple(row[name] for name in SERIES), []).append(row)
    return lines


def _estimate_exponent(line: Sequence[Mapping[str, Any]], name: str) -> tuple[float, float, float]:
    """Returns the exponent of a column's growth over the sizes of a line, and the ends of its
    interval. There is an interval only if each size has several samples."""
    means = [row[name] for row in line]
    if len({row["nodes"] for row in line}) < 3 or not all(mean.value > 0 for mean in means):
        return (np.nan,) * 3
    growth = estimates.exponent([row["nodes"] for row in line], means)
    if not np.isfinite([mean.se for mean in means]).all():
        return growth.value, np.nan, np.nan
    return (growth.value, *growth.interval(LEVEL))
