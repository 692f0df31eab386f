"""A row for each cell: mean, standard deviation and 95% interval of each metric over its healthy
runs."""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Any

import numpy as np
import pandas as pd

from agents.parts.membership_notes import FAILED
from testbed.analysis import metrics
from testbed.analysis.queries import (
    _added_load,
    _costs,
    _missed_hosts,
    _stalls,
    cell_conditions,
    loads,
    membership,
    networks,
    outcomes,
    spread,
    streams,
)
from testbed.analysis.queries.by_run import events_of, of_run
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.queries.networks import path_loss
from testbed.analysis.queries.spread import of_correct
from testbed.analysis.stats import estimates
from testbed.analysis.summaries import _settings
from testbed.analysis.verdicts import bounds
from testbed.records import _computed
from testbed.records.tables import CELL, RunTables, cached_frame

LEVEL = 0.95
_MTU = 1500

STOPS = _settings.STOPS
"""The retention with which a host spreads a multicast in one round only."""


def rows(tables: RunTables) -> list[dict[str, Any]]:
    """Summary rows of a run directory, in the order of its cells.

    A metric is absent if it does not apply. Its mean is None if a run has an infinite value,
    because a node was missed. The mean of the other runs would hide that. `n` counts the runs or
    batches that have a value, and `infinite` those of them.
    """
    return deepcopy(_computed.result(tables, "summary", lambda: _rows(tables)))


def _rows(tables: RunTables) -> list[dict[str, Any]]:
    per_run = metrics.per_run(tables)
    per_batch = metrics.per_batch(tables)
    names: dict[str, list[str]] = {"run": [], "batch": []}
    for name in metrics.names():
        names[metrics.load(name).OF].append(name)
    summaries = []
    cells = {cell["index"]: cell for cell in tables.manifest.get("experiment", {}).get("cells", ())}
    busiest = {kind: loads.busiest(tables, kind)["label"] for kind in loads.KINDS}
    routers = loads.busiest(tables, "router")["name"]
    verdicts, patterns = _bounds_by_cell(tables), _missed_hosts.describe_by_cell(tables)
    for cell, runs in per_run.groupby("cell"):
        healthy = runs[~runs["voided"].astype(bool)]
        batches = per_batch[(per_batch["cell"] == cell) & ~per_batch["voided"].astype(bool)]
        parameters = {name: _plain(runs[name].iloc[0]) for name in (*CELL, "subnets", "round_s")}
        row: dict[str, Any] = {
            "cell": int(str(cell)),
            **parameters,
            "options": json.loads(parameters["options"]),
            "parameters": dict(cells.get(cell, {}).get("parameters", {})),
            "runs": len(runs),
            "voided": int(runs["voided"].sum()),
        }
        if isinstance(row["fan_out"], float):
            # The column has floats if another protocol lacks the option.
            row["fan_out"] = cells.get(cell, {}).get("options", row).get("fan_out", row["fan_out"])
        if loss := path_loss(cells.get(row["cell"], {})):
            row["path_loss"] = loss
        conditions = cell_conditions.of(tables)[row["cell"]]
        row["clock"] = conditions.run.clock
        row["settings"] = conditions.effective_settings
        row["given_round_s"] = conditions.run.round_s
        row["has_period"] = bool(conditions.rounds_s)
        row["fault_kinds"] = [*dict.fromkeys(fault.kind for fault in conditions.faults)]
        row["fault_settings"] = conditions.fault_settings
        has_crossings = "core_crossings_per_round" in runs and conditions.loses_only_at_receivers
        if has_crossings and conditions.has_central_core:
            row["crossings_are_core_load"] = True
        row["other_losses"] = conditions.other_losses
        for kind, labels in busiest.items():
            if row["cell"] in labels:
                row[f"busiest_{kind}"] = labels[row["cell"]]
        if "busiest_router" in row:
            row |= _routers(cells.get(row["cell"], {}), routers[row["cell"]])
        for table, of in ((_one_population(healthy), "run"), (batches, "batch")):
            present = [name for name in names[of] if name in table]
            for name, column in zip(present, table[present].to_numpy(float).T, strict=True):
                if len(values := column[~np.isnan(column)]):
                    counts = {"n": len(values), "infinite": int(np.isinf(values).sum())}
                    row[name] = describe(values) | counts
        row |= _program_load(tables, row)
        row["about_load"] = _added_load.is_asked(tables)
        row["load_not_measurable"] = _added_load.reason(tables, row["cell"])
        row["only_detects"] = bool(streams.is_detection_only(tables)[runs["run"]].any())
        rate = row.get("false_conviction_rate")
        if rate and row["only_detects"] and row["false_convictions"]["sd"] == 0:
            # Equal counts give no interval. The runs' lengths alone would feign a narrow one.
            rate |= {"sd": 0.0, "low": rate["mean"], "high": rate["mean"]}
        row["live"] = "script" in tables.manifest
        row["loss_is_initial"] = conditions._replaces_loss(is_live=row["live"])
        row["duration_s"] = conditions.run.duration_s
        row |= _endings(tables, healthy, conditions)
        row["bounds"] = verdicts.get(row["cell"], [])
        row["missed_pattern"] = patterns.get(row["cell"])
        if in_ms(row) and "receive_p99_s" in tables.runs:
            late_s = tables.runs["receive_p99_s"][tables.runs["run"].isin(healthy["run"])].mean()
            if late_s > 0:
                row["receive_p99_s"] = float(late_s)
        summaries.append(row)
    return summaries


def _bounds_by_cell(tables: RunTables) -> dict[int, list[dict[str, Any]]]:
    by_cell: dict[int, list[dict[str, Any]]] = {}
    for verdict in bounds.judge(tables):
        for each in verdict.details:
            entry = {"bound": verdict.part, "metric": each["metric"], "hosts": each["hosts"]}
            by_cell.setdefault(each["cell"], []).append(entry | {"verdict": verdict.verdict})
    return by_cell


def _program_load(tables: RunTables, row: Mapping[str, Any]) -> dict[str, Any]:
    """A program's load with the error of the idle rate."""
    name, cell = _added_load.METRIC, row["cell"]
    if cell not in _added_load.at_core(tables) or (load := row.get(name, {})).get("sd") is None:
        return {}
    mean = estimates.Estimate(load["mean"], load["sd"] / math.sqrt(load["n"]), load["n"] - 1)
    low, high = _added_load.with_idle_error(mean, name, tables, cell).interval(LEVEL)
    return {name: load | {"low": max(0.0, float(low)), "high": float(high)}}


def _one_population(runs: pd.DataFrame) -> pd.DataFrame:
    """If only some runs sent a multicast, hosts and traffic are of these runs, as the times are."""
    if "multicasts_sent" not in runs or (sent := runs["multicasts_sent"] > 0).nunique() < 2:
        return runs
    names = [name for name in outcomes.METRICS.values() if name.startswith("hosts_")]
    return runs.assign(**{name: runs[name].where(sent) for name in (*names, "traffic")})


def _endings(tables: RunTables, healthy: pd.DataFrame, cell: Conditions) -> dict[str, Any]:
    """How many healthy runs of a cell ended in a way that a reader must know of."""
    runs = outcomes.by_run(tables).loc[healthy["run"]]
    stopped = outcomes.watched_rounds(tables)[runs.index[runs["ended"] == outcomes.HORIZON]]
    stalled = _stalls.stalled_rounds(tables)[stopped.index].min(skipna=False) if len(stopped) else 0
    waiting = healthy["run"].isin(membership.seconds_waited(tables, FAILED).index)
    planned = streams.should_send(healthy).max() if cell.run.kind == "stream" else 1
    harmful = [fault for fault in cell.faults if not fault.record.lifts]
    temporary = harmful and all(fault.for_s or fault.for_rounds for fault in harmful)
    late = outcomes.late_faults(tables)
    late = late[late["run"].isin(runs.index)]
    return {
        "stopped_runs": len(stopped),
        # On hosts, a run is stopped some milliseconds after its horizon.
        "stopped_after_rounds": math.floor(stopped.min() + 1e-6) if stopped.notna().any() else None,
        "stalled_rounds": math.floor(stalled + 1e-6) if stalled > 0 else None,
        "cost_until": _costs.counted_until(tables, healthy, cell),
        "ends_at_last_delivery": _costs.planned_end(tables, healthy, cell) == _costs.UNTIL_LAST,
        "runs_cut_short": int(_costs.is_cut_short(healthy).sum()),
        "runs_without_multicast": int((runs["ended"] == outcomes.NO_MULTICAST).sum()),
        "runs_before_fault": int((runs["faults_unplayed"] > 0).sum()),
        "late_faults": {
            when: dict(Counter(kinds)) for when, kinds in late.groupby("when")["fault"]
        },
        "runs_within_fault": int((runs["dead"] + runs["cut_off"] > 0).sum()) if temporary else 0,
        "runs_with_reports_due": int((waiting & (healthy.get("noticed", 1) < 1)).sum()),
        "runs_partly_sent": int(runs["multicasts"].between(0, planned, "neither").sum()),
        "runs_with_failed_source": int(runs.index.isin(_with_failed_source(tables)).sum()),
        "runs_with_restarted_receiver": int(
            runs.index.isin(_with_restarted_receiver(tables)).sum()
        ),
        "runs_with_forgotten": int(spread.has_forgotten(tables)[runs.index].sum()),
        "runs_with_second_delivery": int(
            spread.ends_with_second_delivery(tables)[runs.index].sum()
        ),
        "has_endless_churn": any(f.away_rounds and not (f.for_s or f.for_rounds) for f in harmful),
        "runs_reaching_all": int((runs["reached"] == cell.nodes).sum()),
    }


@cached_frame
def _with_failed_source(tables: RunTables) -> pd.Series[Any]:
    """The runs in which a host sent a multicast, and was not correct at the end."""
    run, host = events_of(tables, "multicast", "run", "host")
    sources = pd.DataFrame({"run": run, "host": host})
    return sources["run"].drop(of_correct(tables, sources).index)


@cached_frame
def _with_restarted_receiver(tables: RunTables) -> pd.Series[Any]:
    """The runs in which a delivery counts although its host restarted later, and is not known to
    have stored the multicast or got it again: streams, and runs of programs or older versions."""
    back = [
        (each.run, each.node, each.from_ns)
        for each in membership.away(tables, overlapping=True)
        if each.how in ("kill", "leave") and each.until_ns < math.inf
    ]
    if not back or tables.deliveries.empty:
        return pd.Series([], dtype=int)
    declared = {*tables.manifest.get("memory", ())} - {*tables.manifest.get("programs", ())}
    in_doubt = ~of_run(tables, "protocol").isin(declared)
    in_doubt |= spread.forgets_on_restart(tables) & ~spread.no_stream(tables)
    last = tables.deliveries.groupby(["run", "host", "origin", "sequence"])["time_ns"].max()
    oldest = of_correct(tables, last.groupby(["run", "host"]).min().reset_index())
    pairs = oldest.merge(pd.DataFrame(back, columns=["run", "host", "down_ns"]))
    erased = pairs["run"][pairs["time_ns"] <= pairs["down_ns"]]
    return erased[erased.isin(in_doubt.index[in_doubt])]


def _routers(cell: Mapping[str, Any], busiest: str) -> dict[str, Any]:
    """The fields by which a headline chooses its words for the core and the busiest router."""
    if cell.get("topology", "two_subnets") == "two_subnets":  # most cells: no need to build them
        return {"busiest_is_switch": False, "core_routers": 1}
    graph = networks.graph(cell)
    cores = {"core_routers": len(graph.cores)} if graph.cores else {}
    return {"busiest_is_switch": graph.router(busiest).switch, **cores}


def at_once(row: Mapping[str, Any]) -> bool:
    """Whether the protocol of a row forwards at once, so that rounds say nothing of its times."""
    return bool(row.get("forwarded_at_once", {"mean": 0})["mean"] > 0.5)


def has_large_messages(row: Mapping[str, Any]) -> bool:
    """Whether a message with data takes several packets, so that bytes are its cost."""
    return "sent_bytes" in row and row.get("data_bytes", {"mean": 0})["mean"] > _MTU


def in_ms(row: Mapping[str, Any]) -> bool:
    """Whether the times of a row are given in milliseconds."""
    return at_once(row) or has_large_messages(row)


def describe(values: Iterable[float]) -> dict[str, float | None]:
    """Mean, standard deviation and Student's 95% interval; None if they do not exist."""
    sample = np.asarray(list(values), float)
    if not np.isfinite(sample).all():
        return {"mean": None, "sd": None, "low": None, "high": None}
    if len(sample) < 2:
        return {"mean": float(sample[0]), "sd": None, "low": None, "high": None}
    low, high = estimates.mean(sample).interval(LEVEL)
    sd = float(sample.std(ddof=1))
    return {"mean": float(sample.mean()), "sd": sd, "low": float(low), "high": float(high)}


def _plain(value: Any) -> Any:
    """A value of a table for JSON. NaN, which stands for an option that a protocol lacks, becomes
    None."""
    if isinstance(value, np.generic):
        value = value.item()
    if (isinstance(value, float) and math.isnan(value)) or value is pd.NA:
        return None
    return value


def names(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    """The protocol of each row, with the settings in which the row differs from the others.

    Size, loss and the settings that are paired with the size are left out, because they have
    columns of their own.
    """
    settings = _settings.of(rows)
    return _settings.names(settings, but=_settings.paired(settings))


def names_in_trials(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    """As `names`, for the rows of a sweep. The settings that only change from trial to trial are
    left out, because they have columns of their own."""
    settings = _settings.of(rows)
    trials = [(row.get("trial", place), row["protocol"]) for place, row in enumerate(rows)]
    swept = [
        name
        for name in _settings.varied_by_protocol(settings)
        if not _settings.varies_within(settings, name, trials)
    ]
    return _settings.names(settings, but=[*swept, *_settings.paired(settings)])
