"""Compares emulated runs in virtual time with their simulation, record by record."""

from collections.abc import Iterator
from dataclasses import dataclass

import pandas as pd

from testbed.records.tables import COLUMNS, TRAFFIC_COLUMNS, RunTables

VIRTUAL_TIME_TWIN_EXPERIMENT = "twins_skip"
"""The experiment that a validation simulates with the seeds of its runs on hosts."""

_EVENTS = ("send", "receive", "duplicate", "deliver", "lost", "multicast", "tick", "note")
"""What protocols do and see. The drivers' own records, such as that of their exit, differ."""


@dataclass(frozen=True)
class RecordComparison:
    """The result for all runs that have the same seed in both directories, and are not void."""

    runs: int
    records: int
    """On hosts: events, the counts of routers and links, and the end of each run."""
    differences: dict[int, str]
    """For each run on hosts that differs, one record that only one side has."""


def is_twins_skip(tables: RunTables) -> bool:
    return bool(tables.manifest.get("experiment", {}).get("name") == VIRTUAL_TIME_TWIN_EXPERIMENT)


def compare_records(hosts: RunTables, simulated: RunTables) -> RecordComparison:
    """Compares every event to the nanosecond, and every count of a router or link."""
    valid = hosts.runs[~hosts.runs["voided"] & hosts.runs["seed"].isin(simulated.runs["seed"])]
    run_on_hosts = valid.set_index("seed")["run"]
    records = 0
    differences: dict[int, str] = {}
    for ours, theirs in zip(
        *(_list_record_tables(t, run_on_hosts) for t in (hosts, simulated)), strict=True
    ):
        records += len(ours)
        both = pd.concat([ours.assign(surplus=1), theirs.assign(surplus=-1)])
        sums = both.groupby([*ours], dropna=False, observed=True)["surplus"].sum().reset_index()
        for row in sums[sums["surplus"] != 0].drop_duplicates("run").to_dict("records"):
            side = "in emulation" if row.pop("surplus") > 0 else "in simulation"
            run, fields = row.pop("run"), ", ".join(f"{k} {v}" for k, v in row.items())
            differences.setdefault(int(run), f"only {side}: {fields}")
    return RecordComparison(len(valid), records, dict(sorted(differences.items())))


def _list_record_tables(tables: RunTables, run_on_hosts: pd.Series[int]) -> Iterator[pd.DataFrame]:
    """Yields the events, router counts, link counts, loads over time and run endings to compare.
    Runs are renumbered by `run_on_hosts`, which maps each seed to its emulated run."""
    numbers = tables.runs.set_index("run")["seed"].map(run_on_hosts).dropna().astype(int)

    def renumber(table: pd.DataFrame) -> pd.DataFrame:
        table = table[table["run"].isin(numbers.index)]
        return table.assign(run=table["run"].map(numbers))

    events = tables.events.loc[tables.events["event"].isin(_EVENTS), [*COLUMNS["events"]]]
    # Only emulated agents count their pending timers in the `sequence` of a tick.
    yield renumber(events.assign(sequence=events["sequence"].mask(events["event"] == "tick", 0)))
    run_of_batch = tables.batches.groupby("batch")["first_run"].first()
    for counts in tables.routers, tables.links:
        places = [name for name in ("router", "source", "target", "part") if name in counts]
        counts = counts.assign(run=counts["batch"].map(run_of_batch))
        yield renumber(counts[["run", *places, *TRAFFIC_COLUMNS]])
    for series in tables.timeline, tables.router_timeline:
        yield renumber(series.assign(run=series["batch"].map(run_of_batch)).drop(columns="batch"))
    runs = tables.runs
    ends = runs[["run", "survivors"]].assign(
        lasted_ns=runs["stop_ns"] - runs["start_ns"],
        quiet_ns=(runs["quiet_ns"] - runs["start_ns"]).where(runs["quiet_ns"] >= 0, -1),
    )
    yield renumber(ends)
