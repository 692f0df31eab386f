"""Summarizes each cell in one row: the mean, standard deviation and 95% confidence interval of each
metric, over the cell's runs that are not void.

`cell_row.Row` explains the fields. A batch is a group of runs whose packets the routers counted
together. In a saturated run, all hosts gossip continuously, and only the load is measured. The
horizon is a run's time limit.
"""

import json
import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Any, cast

import numpy as np
import pandas as pd

from agents.parts.membership_notes import FAILED
from testbed.analysis import metrics, omitted_delay, run_parts
from testbed.analysis.queries import (
    cell_choice,
    cell_conditions,
    fault_draws,
    missed_hosts,
    networks,
    outcomes,
    polling,
    program_runs,
    spread,
    streams,
)
from testbed.analysis.queries.by_run import get_run_column, select_event_columns
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import (
    added_load,
    between_groups,
    core_counts,
    cost_period,
    independent_runs,
    loads,
)
from testbed.analysis.queries.loss_text import list_other_losses
from testbed.analysis.queries.networks import path_loss
from testbed.analysis.queries.protocols import membership
from testbed.analysis.queries.spread import select_correct_nodes
from testbed.analysis.stats import estimates
from testbed.evaluation.rows import intervals, percentile_entries, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.bound import Bound, read_bounds
from testbed.experiment.expect.metric_traits import fit_metric
from testbed.records import computed
from testbed.records.tables import CELL, RunTables, cached_frame
from testbed.verdicts.bounds import cell_evidence, censoring, looks, means, thresholds
lazy from testbed.analysis.queries.load.core_choice import find_busier_than_core

CONFIDENCE_LEVEL = 0.95
"""The confidence level of the intervals."""
_MTU = 1500


def summarize_cells(tables: RunTables) -> list[Row]:
    """Returns a summary row for each cell of a run directory, in the order of the cells.

    A row has an entry for each metric that applies to the cell. In the entry, `n` is the number of
    runs or batches that have a value, and `infinite` is how many of these values are infinite, as
    the time to reach all nodes is if a node was missed. If any value is infinite, the mean is None:
    a mean of the other runs would hide the failure.
    """
    return deepcopy(computed.memoize_result(tables, "summary", lambda: _compute_rows(tables)))


def _compute_rows(tables: RunTables) -> list[Row]:
    rows = _summarize_runs(tables)
    _add_first_runs(rows, tables)
    _add_bound_verdicts(rows, tables)
    return rows


def _add_first_runs(rows: Sequence[Row], tables: RunTables) -> None:
    """Adds the fields for claims that are tested on only the first runs of a cell.

    Some tests are valid only at sample sizes that were fixed in advance. The field `looks` lists
    these interim analyses. For each such size, `first_runs` stores how the summary of that many
    runs differs from the summary of all runs.
    """
    by_cell = {row["cell"]: row for row in rows}
    remaining_sizes = {row["cell"]: _list_tested_counts(row, tables) for row in rows}
    first_runs: dict[int, dict[str, dict[str, Any]]] = {}
    while counts := {cell: sizes.pop() for cell, sizes in remaining_sizes.items() if sizes}:
        for partial_row in _summarize_runs(looks.select_first_runs(tables, counts)):
            row = by_cell[partial_row["cell"]]
            changed = {
                name: x for name, x in partial_row.items() if name not in row or x != row.get(name)
            }
            difference = {
                "changed": changed,
                "missing": [name for name in row if name not in partial_row],
            }
            first_runs.setdefault(partial_row["cell"], {})[str(partial_row["runs"])] = difference
    for cell, row in by_cell.items():
        if cell in first_runs:
            row["first_runs"] = first_runs[cell]
        looks_by_claim = _list_comparison_looks(row, tables)
        all_looks = [look for each in looks_by_claim.values() for look in each]
        if any(look.omitted_runs or not look.is_only for look in all_looks):
            row["looks"] = {name: [*map(list, each)] for name, each in looks_by_claim.items()}


def _list_comparison_looks(row: Row, tables: RunTables) -> dict[str, list[looks.Look]]:
    """Returns the interim analyses (looks) of each claim that compares this cell with another, by
    the claim's text. The key "" has a single analysis, of the number of runs first planned."""
    looks_by_claim = {}
    for entry in row.get("comparisons", ()):
        looks_by_claim[""] = looks.list_looks(tables, row["cell"], None)
        looks_by_claim[entry["bound"]] = looks.list_looks(
            tables, row["cell"], Bound(**entry["claim"])
        )
    return looks_by_claim


def _list_tested_counts(row: Row, tables: RunTables) -> list[int]:
    """Returns each sample size at which a claim tests a mean of this cell, if that sample omits
    some of the cell's runs."""
    conditions = cell_conditions.read_conditions(tables)[row["cell"]]
    tested = [look for each in _list_comparison_looks(row, tables).values() for look in each]
    for bound in read_bounds(tables.manifest):
        is_about_mean_load = bound.mean and means.needs_fixed_sample(bound, conditions)
        if is_about_mean_load and cell_choice.is_about(bound, conditions, ""):
            tested += looks.list_looks(tables, row["cell"], bound)
    return sorted({look.runs for look in tested if look.omitted_runs})


def _summarize_runs(tables: RunTables) -> list[Row]:
    # A script may split one load measurement into several runs, which are merged into one row.
    per_run = run_parts.merge_parts(tables, metrics.per_run(tables))
    per_batch = metrics.per_batch(tables)
    summaries = []
    manifest_cells = {
        cell["index"]: cell for cell in tables.manifest.get("experiment", {}).get("cells", ())
    }
    busiest_labels = {kind: loads.find_busiest(tables, kind)["label"] for kind in loads.KINDS}
    busiest_routers = loads.find_busiest(tables, "router")["name"]
    missed_patterns = missed_hosts.describe_by_cell(tables)
    waits = polling.tabulate_waits(tables)
    percentiles = percentile_entries.summarize_percentiles(tables, CONFIDENCE_LEVEL)
    for cell, runs in per_run.groupby("cell"):
        valid_runs = runs[~runs["voided"].astype(bool)]
        batches = per_batch[(per_batch["cell"] == cell) & ~per_batch["voided"].astype(bool)]
        row = _start_row(int(str(cell)), runs, manifest_cells.get(cell, {}))
        conditions = cell_conditions.read_conditions(tables)[row["cell"]]
        _add_conditions(row, conditions)
        for kind, labels in busiest_labels.items():
            if row["cell"] in labels:
                row[f"busiest_{kind}"] = labels[row["cell"]]
        if "busiest_router" in row:
            row |= _describe_routers(
                tables, manifest_cells.get(row["cell"], {}), busiest_routers[row["cell"]]
            )
        counted_runs = outcomes.blank_runs_without_multicast(valid_runs)
        samples = _add_metrics(row, tables, counted_runs, "run")
        samples |= _add_metrics(row, tables, batches, "batch")
        row |= percentiles.get(row["cell"], {})
        _add_load_fields(row, tables, batches, conditions)
        _add_polling_delays(row, tables, waits.loc[valid_runs["run"]])
        # `about_load` says that the experiment measures an external program's load, not its times.
        row["about_load"] = added_load.is_load_experiment(tables)
        row["load_not_measurable"] = added_load.get_unmeasurable_reason(tables, row["cell"])
        row["only_detects"] = bool(streams.is_detection_only(tables)[runs["run"]].any())
        _collapse_false_conviction_interval(row)
        row["live"] = "script" in tables.manifest
        row |= row_settings.describe_script(conditions)
        # The loss ratio is only the initial one if a fault replaces it during the run.
        row["loss_is_initial"] = conditions.replaces_loss(is_live=row["live"])
        row["duration_s"] = conditions.run.duration_s
        row |= _summarize_endings(tables, valid_runs, conditions)
        if abandoned := censoring.count_abandoned_runs(runs):
            row["abandoned_runs"] = abandoned
        for bound in read_bounds(tables.manifest):
            # `hosts` is the fraction of hosts in a claim such as the time to reach 90% of them.
            if bound.hosts and bound.metric in row:
                row.setdefault("reach_shares", {})[bound.metric] = bound.hosts
        for name, values in samples.items():
            row[name] = intervals.fit_interval(name, row, values, CONFIDENCE_LEVEL)
        _add_omitted_delays(row, tables, valid_runs["run"])
        row["bounds"] = []
        for entry in cell_evidence.list_entries(
            tables, row["cell"], forwards_at_once=forwards_on_receipt(row)
        ):
            name = "delivery_ratio" if "delivery_ratio" in samples else "coverage"
            entry["min_coverage"] = float(counted_runs[name].min()) if name in samples else 0.0
            # A "law" is a claimed growth rate, such as O(log N).
            row.setdefault("laws" if entry["law"] else "comparisons", []).append(entry)
        row["missed_pattern"] = missed_patterns.get(row["cell"])
        _add_receive_lag(row, tables, valid_runs)
        summaries.append(cast(Row, row))
    if chosen := fit_metrics(tables.manifest.get("metrics", ()), summaries):
        for summary in summaries:
            summary["chosen_metrics"] = [*chosen]
    return summaries


def fit_metrics(names: Iterable[str], rows: Sequence[Row]) -> list[str]:
    """Returns the metrics that a user named. A metric that appears in no row is replaced by its
    equivalent for the rows' kind of run."""
    kinds = {row.get("settings", {}).get("kind", "") for row in rows}
    fitted = (
        name if any(name in row for row in rows) else fit_metric(name, kinds) for name in names
    )
    return [*dict.fromkeys(fitted)]


def _start_row(index: int, runs: pd.DataFrame, cell: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a new row with a cell's parameters and counts of runs. `cell` is its entry in the
    manifest, or empty."""
    parameters = {
        name: _to_json_value(runs[name].iloc[0]) for name in (*CELL, "subnets", "round_s")
    }
    row: dict[str, Any] = {
        "cell": index,
        **parameters,
        "options": json.loads(parameters["options"]),
        "parameters": dict(cell.get("parameters", {})),
        "runs": len(runs),
        "voided": int(runs["voided"].sum()),
    }
    if isinstance(row["fan_out"], float):
        # The column has floats if another protocol lacks the option.
        row["fan_out"] = cell.get("options", row).get("fan_out", row["fan_out"])
    if loss := path_loss(cell):
        row["path_loss"] = loss
    return row


def _add_conditions(row: dict[str, Any], conditions: Conditions) -> None:
    row["clock"] = conditions.run.clock
    row["settings"] = conditions.effective_settings
    if conditions.has_default_warm_up:
        row["has_default_warm_up"] = True
    row["given_round_s"] = conditions.run.round_s
    row["has_period"] = bool(conditions.rounds_s)
    row["fault_kinds"] = [*dict.fromkeys(fault.kind for fault in conditions.faults)]
    row["fault_settings"] = conditions.fault_settings
    row["other_losses"] = list_other_losses([conditions])
    if not conditions.loses_only_at_receivers:  # packets are also lost before their last link
        row["has_shared_loss"] = True
    if conditions.has_delay_or_rate:
        row["has_delay_or_rate"] = True


def _add_metrics(
    row: dict[str, Any], tables: RunTables, table: pd.DataFrame, level: str
) -> dict[str, estimates.Floats]:
    """Adds an entry for each metric of this `level`, "run" or "batch", that has values in `table`.
    Returns the independent samples of these metrics."""
    # A metric's `OF` says whether it has a value per run or per batch.
    metric_names = [n for n in metrics.names() if level == metrics.load(n).OF and n in table]
    # The batches of older results do not name their runs, so each counts as a separate run.
    unnamed = -1 - np.arange(len(table))
    run_numbers = np.asarray(table.get("run" if level == "run" else "first_run", unnamed))
    samples = {}
    for name, column in zip(metric_names, table[metric_names].to_numpy(float).T, strict=True):
        if len(values := column[~np.isnan(column)]):
            # Runs with the same draw of random faults are not independent, and form one sample.
            draws = fault_draws.count_shared(tables, run_numbers[~np.isnan(column)])
            if level == "batch" and not draws:
                values = independent_runs.make_samples(tables, table.index, column)
            counts = {"n": len(values), "infinite": int(np.isinf(values).sum())}
            if draws:
                values = independent_runs.merge_draws(tables, run_numbers, column)
                counts["draws"] = draws
            row[name] = summarize_values(values) | counts
            samples[name] = values
    return samples


def _add_load_fields(
    row: dict[str, Any],
    tables: RunTables,
    batches: pd.DataFrame,
    conditions: Conditions,
) -> None:
    """Adds the fields that say how the load was measured, and what the intervals leave out."""
    all_valid_runs = tables.valid_runs()
    valid_runs = all_valid_runs[all_valid_runs["cell"] == row["cell"]]
    if "core_crossings_per_round" in row and core_counts.confirms_inter_subnet_sends(
        tables, valid_runs, batches
    ):
        row["crossings_are_core_load"] = True
    row |= _widen_load_interval(tables, row)
    if conditions.run.kind == "saturated" and len(batches):
        lengths = independent_runs.measure_run_lengths(tables, batches)
        row["measured_rounds"] = [min(lengths), max(lengths)]
        if timer := independent_runs.find_biasing_timer(tables, row["cell"], batches):
            row["slow_timer"] = timer
    if omissions := independent_runs.list_interval_omissions(tables, row["cell"], batches):
        row["interval_omits"] = omissions


def _add_polling_delays(row: dict[str, Any], tables: RunTables, waits: pd.DataFrame) -> None:
    """Adds by how much each time may be too long, and the polling period (`ask_s`), if an external
    program was polled for its deliveries. `waits` has the largest such error of each run."""
    mean_waits = waits.mean()
    if late := {name: float(x) for name, x in mean_waits.items() if x > 0 and name in row}:
        row["late_by_polling"] = late
        row["ask_s"] = program_runs.get_programs(tables)[row["protocol"]]["ask_s"]


def _add_omitted_delays(row: dict[str, Any], tables: RunTables, runs: pd.Series[int]) -> None:
    """Adds by how much each time may be too short, because virtual time ignores the links' rates.
    Marks the times that this makes lower bounds."""
    if not omitted_delay.compute_omitted_seconds(tables)[runs].any():
        return
    for name in filter(row.__contains__, metrics.names()):
        omitted = float(omitted_delay.find_omitted_delays(tables, name, runs).mean())
        if omitted and row[name]["mean"] is not None:
            row.setdefault("omitted_delay", {})[name] = omitted
            if omitted > omitted_delay.MAX_RATIO * row[name]["mean"]:
                row[name] |= {"is_lower_bound": True, "low": None, "high": None}


def _collapse_false_conviction_interval(row: dict[str, Any]) -> None:
    """Shrinks the interval of `false_conviction_rate` to its mean, if a failure detector made
    equally many false convictions (reports that a live host has failed) in all runs."""
    false_conviction_rate = row.get("false_conviction_rate")
    if false_conviction_rate and row["only_detects"] and row["false_convictions"]["sd"] == 0:
        # All runs have the same count, so the rates differ only by the runs' lengths. An
        # interval from these differences would be misleadingly narrow.
        false_conviction_rate |= {
            "sd": 0.0,
            "low": false_conviction_rate["mean"],
            "high": false_conviction_rate["mean"],
        }


def _add_receive_lag(row: dict[str, Any], tables: RunTables, valid_runs: pd.DataFrame) -> None:
    """Adds the agents' delay in handling packets, if the row's times are shown in milliseconds."""
    if is_shown_in_ms(row) and "receive_p99_s" in tables.runs:
        receive_lag_s = tables.runs["receive_p99_s"][
            tables.runs["run"].isin(valid_runs["run"])
        ].mean()
        if receive_lag_s > 0:
            row["receive_p99_s"] = float(receive_lag_s)


def _add_bound_verdicts(rows: Sequence[Row], tables: RunTables) -> None:
    """Adds the verdict on each of the user's numeric bounds to the `bounds` of its cell's row."""
    by_cell = {row["cell"]: row["bounds"] for row in rows}
    for verdict in thresholds.evaluate(tables, rows):
        for detail in verdict.details:
            entry = {"bound": verdict.part} | {key: detail[key] for key in detail if key != "cell"}
            has_figure = math.isfinite(verdict.measured) and not verdict.blocked
            entry |= {
                "verdict": verdict.verdict,
                "measured": float(verdict.measured) if has_figure else None,
                # The fraction of runs that must meet the bound, unless the bound is on the mean.
                "share": None if Bound(**detail["claim"]).applies_to_mean else verdict.predicted,
                "runs": detail["runs"] if has_figure else 0,
            }
            by_cell[detail["cell"]].append(entry)


def _widen_load_interval(tables: RunTables, row: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the row's entry for the load that an external program's multicasts add, with a wider
    interval; an empty dictionary if there is no such interval.

    The program's idle traffic is measured and subtracted from the load of every batch. The wider
    interval includes the error of that measurement.
    """
    cell = row["cell"]
    name = (
        added_load.METRIC
        if cell in added_load.measure_at_core(tables)
        else between_groups.PER_MULTICAST
    )
    if not program_runs.get_programs(tables) or (load := row.get(name, {})).get("sd") is None:
        return {}
    count = load.get("draws", load["n"])
    mean = estimates.Estimate(load["mean"], load["sd"] / math.sqrt(count), count - 1)
    low, high = between_groups.add_idle_error(mean, name, tables, cell).interval(CONFIDENCE_LEVEL)
    return {name: load | {"low": max(0.0, float(low)), "high": float(high)}}


def _summarize_endings(
    tables: RunTables, valid_runs: pd.DataFrame, conditions: Conditions
) -> dict[str, Any]:
    """Returns the fields of a row that say how the cell's runs ended, such as the number of runs
    that were stopped at the horizon, or that ended before a fault began."""
    run_outcomes = outcomes.tabulate_outcomes(tables).loc[valid_runs["run"]]
    rounds_until_stop = outcomes.count_watched_rounds(tables)[
        run_outcomes.index[run_outcomes["ended"] == outcomes.HORIZON]
    ]
    stalled_rounds = (
        outcomes.count_stalled_rounds(tables)[rounds_until_stop.index].min(skipna=False)
        if len(rounds_until_stop)
        else 0
    )
    awaits_failure_report = valid_runs["run"].isin(
        membership.compute_seconds_waited(tables, FAILED).index
    )
    planned_multicasts = (
        streams.count_planned_multicasts(valid_runs).max() if conditions.run.kind == "stream" else 1
    )
    # Leave out the entries that only end other faults, such as `heal`.
    harmful_faults = [fault for fault in conditions.faults if not fault.record.ends_other_faults]
    are_faults_temporary = harmful_faults and all(
        fault.for_s or fault.for_rounds for fault in harmful_faults
    )
    late_faults = outcomes.tabulate_late_faults(tables)
    late_faults = late_faults[late_faults["run"].isin(run_outcomes.index)]
    # In emulation, a run is stopped some milliseconds after its horizon.
    horizons = [math.floor(rounds + 1e-6) for rounds in rounds_until_stop.dropna()]
    return {
        "stopped_runs": len(rounds_until_stop),
        "stopped_after_rounds": min(horizons, default=None),
        "last_stopped_after_rounds": max(horizons, default=None),
        "stalled_rounds": math.floor(stalled_rounds + 1e-6) if stalled_rounds > 0 else None,
        # Until when the runs' messages and bytes were counted; "" if the counts are totals.
        "cost_until": cost_period.find_count_end(tables, valid_runs, conditions),
        "ends_at_last_delivery": cost_period.find_planned_end(tables, valid_runs, conditions)
        == cost_period.LAST_DELIVERY,
        "runs_cut_short": int(cost_period.is_cut_short(valid_runs).sum()),
        "runs_without_multicast": int((run_outcomes["ended"] == outcomes.NO_MULTICAST).sum()),
        "runs_before_fault": int((run_outcomes["faults_unplayed"] > 0).sum()),
        "late_faults": {
            when: dict(Counter(kinds)) for when, kinds in late_faults.groupby("when")["fault"]
        },
        "runs_within_fault": int((run_outcomes["dead"] + run_outcomes["cut_off"] > 0).sum())
        if are_faults_temporary
        else 0,
        "runs_with_reports_due": int(
            (awaits_failure_report & (valid_runs.get("noticed", 1) < 1)).sum()
        ),
        "runs_partly_sent": int(
            run_outcomes["multicasts"].between(0, planned_multicasts, "neither").sum()
        ),
        "runs_with_failed_source": int(
            run_outcomes.index.isin(_find_runs_with_failed_source(tables)).sum()
        ),
        "runs_with_restarted_receiver": int(
            run_outcomes.index.isin(_find_runs_with_restarted_receiver(tables)).sum()
        ),
        # A host that restarts may forget the multicast, and may then receive it a second time.
        "runs_with_forgotten": int(spread.has_forgotten(tables)[run_outcomes.index].sum()),
        "runs_with_second_delivery": int(
            spread.ends_with_second_delivery(tables)[run_outcomes.index].sum()
        ),
        "has_endless_churn": any(
            # Only churn has `away_rounds`, the mean time for which a node stays away.
            fault.away_rounds and not (fault.for_s or fault.for_rounds)
            for fault in harmful_faults
        ),
        "runs_reaching_all": int((run_outcomes["reached"] == conditions.nodes).sum()),
    }


@cached_frame
def _find_runs_with_failed_source(tables: RunTables) -> pd.Series[Any]:
    """Returns the numbers of the runs in which a source was down or cut off at the end."""
    run, host = select_event_columns(tables, "multicast", "run", "host")
    sources = pd.DataFrame({"run": run, "host": host})
    # A "correct" node is up and not cut off.
    return sources["run"].drop(select_correct_nodes(tables, sources).index)


@cached_frame
def _find_runs_with_restarted_receiver(tables: RunTables) -> pd.Series[Any]:
    """Returns the numbers of the runs in which a restart may have erased a multicast that still
    counts as delivered.

    In these runs, a host restarted after a delivery, and the records do not show whether it had
    stored the multicast or got it again. That happens in streams, with external programs, and in
    run directories of older versions.
    """
    restarts = [
        (absence.run, absence.node, absence.from_ns)
        for absence in membership.list_absences(tables, overlapping=True)
        if absence.how in ("kill", "leave") and absence.until_ns < math.inf
    ]
    if not restarts or tables.deliveries.empty:
        return pd.Series([], dtype=int)
    protocols_with_known_memory = {*tables.manifest.get("memory", ())} - {
        *tables.manifest.get("programs", ())
    }
    may_have_forgotten = ~get_run_column(tables, "protocol").isin(protocols_with_known_memory)
    may_have_forgotten |= spread.forgets_on_restart(tables) & ~spread.is_not_stream(tables)
    last_delivery_ns = tables.deliveries.groupby(["run", "host", "origin", "sequence"])[
        "time_ns"
    ].max()
    oldest_deliveries = select_correct_nodes(
        tables, last_delivery_ns.groupby(["run", "host"]).min().reset_index()
    )
    deliveries_and_restarts = oldest_deliveries.merge(
        pd.DataFrame(restarts, columns=["run", "host", "down_ns"])
    )
    affected_runs = deliveries_and_restarts["run"][
        deliveries_and_restarts["time_ns"] <= deliveries_and_restarts["down_ns"]
    ]
    return affected_runs[affected_runs.isin(may_have_forgotten.index[may_have_forgotten])]


def _describe_routers(
    tables: RunTables, cell: Mapping[str, Any], busiest_router: str
) -> dict[str, Any]:
    """Returns the fields of a row that say whether the busiest router is a switch, how many core
    routers the network has, and which router is busier than a core that the testbed chose."""
    if cell.get("topology", "two_subnets") == "two_subnets":  # most cells: no need to build them
        return {"busiest_is_switch": False, "core_routers": 1}
    graph = networks.rebuild_graph(cell)
    core_fields: dict[str, Any] = {"core_routers": len(graph.cores)} if graph.cores else {}
    if graph.core_is_chosen:
        # These protocols avoid the core by design.
        spares_core = cell["protocol"] in core_counts.CORE_AVOIDING_PROTOCOLS
        if busier := find_busier_than_core(tables, cell["index"], graph, spares_core=spares_core):
            core_fields["busier_than_core"] = busier
    return {"busiest_is_switch": graph.router(busiest_router).switch, **core_fields}


def forwards_on_receipt(row: Mapping[str, Any]) -> bool:
    """Returns whether the protocol of a row forwards a multicast on receipt, instead of in its next
    round. Times in rounds are then meaningless."""
    return bool(row.get("forwarded_at_once", {"mean": 0})["mean"] > 0.5)


def has_large_messages(row: Mapping[str, Any]) -> bool:
    """Returns whether the data messages of a row are larger than one packet on average. Traffic is
    then better measured in bytes than in messages."""
    return "sent_bytes" in row and row.get("data_bytes", {"mean": 0})["mean"] > _MTU


def is_shown_in_ms(row: Mapping[str, Any]) -> bool:
    """Returns whether the times of a row are shown in milliseconds instead of rounds."""
    return forwards_on_receipt(row) or has_large_messages(row)


def summarize_values(values: Iterable[float]) -> dict[str, float | None]:
    """Returns the mean, the standard deviation and the ends of Student's 95% confidence interval.
    All are None if a value is not finite; all but the mean are None for a single value."""
    sample = np.asarray(list(values), float)
    if not np.isfinite(sample).all():
        return {"mean": None, "sd": None, "low": None, "high": None}
    if len(sample) < 2:
        return {"mean": float(sample[0]), "sd": None, "low": None, "high": None}
    low, high = estimates.mean(sample).interval(CONFIDENCE_LEVEL)
    sd = float(sample.std(ddof=1))
    return {"mean": float(sample.mean()), "sd": sd, "low": float(low), "high": float(high)}


def _to_json_value(value: Any) -> Any:
    """Converts a value of a table to a type that JSON can hold. NaN, which stands for an option
    that a protocol lacks, becomes None."""
    if isinstance(value, np.generic):
        value = value.item()
    if (isinstance(value, float) and math.isnan(value)) or value is pd.NA:
        return None
    return value


def make_row_labels(rows: Sequence[Row]) -> list[str]:
    """Returns a label for each row: its protocol, and the settings in which it differs from the
    other rows, as in `push (fan_out = 2)`.

    Size, loss and the settings that change only together with the size are left out, because tables
    show them in columns of their own.
    """
    settings = row_settings.find_varied(rows)
    return row_settings.name_rows(
        settings, omitted_settings=row_settings.list_paired_with_size(settings)
    )


def label_sweep_rows(rows: Sequence[Row]) -> list[str]:
    """Returns a label for each row of a sweep, as `make_row_labels` does. It also omits the
    settings that vary only between the sweep's trials, because these have their own columns."""
    settings = row_settings.find_varied(rows)
    trials = [(row.get("trial", index), row["protocol"]) for index, row in enumerate(rows)]
    swept_settings = [
        name
        for name in row_settings.list_varied_within_protocol(settings)
        if not row_settings.varies_within(settings, name, trials)
    ]
    return row_settings.name_rows(
        settings, omitted_settings=[*swept_settings, *row_settings.list_paired_with_size(settings)]
    )
