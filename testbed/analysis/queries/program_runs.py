"""Queries on runs of external programs. These write no trace, and some have no gossip period."""

from collections.abc import Mapping
from typing import Any

import pandas as pd

from testbed.analysis.queries import notes
from testbed.analysis.queries.by_run import get_run_column
from testbed.experiment.programs.note_names import BROADCASTS
from testbed.records.tables import RunTables, cached_frame


def get_programs(tables: RunTables) -> Mapping[str, Any]:
    """Returns the programs that these runs used, with their descriptions."""
    by_name: Mapping[str, Any] = tables.manifest.get("programs", {})
    return by_name


def is_program_run(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each run, whether its nodes were programs."""
    return get_run_column(tables, "protocol").isin([*get_programs(tables)])


def list_maelstrom_runs(tables: RunTables) -> list[int]:
    """Returns the runs in which Maelstrom nodes were told to broadcast."""
    if not any(program.get("speaks") for program in get_programs(tables).values()):
        return []
    return [*notes.named(tables.events, BROADCASTS)["run"].unique()]


@cached_frame
def is_program_batch(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each batch, whether its nodes were programs."""
    protocols = tables.runs.drop_duplicates("cell").set_index("cell")["protocol"]
    return tables.batches["cell"].map(protocols).isin([*get_programs(tables)])


def is_idle_batch(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each batch, whether no node multicast anything."""
    return tables.batches["idle"].isin([True])


def is_tail_batch(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each row of `batches`, whether it has a program's packets after the end of its
    runs."""
    if not get_programs(tables):
        return pd.Series(False, index=tables.batches.index)
    return tables.batches["batch"].duplicated() & is_program_batch(tables) & ~is_idle_batch(tables)


def mask_runs_without_period(tables: RunTables, values: pd.Series[float]) -> pd.Series[float]:
    """Returns values that count gossip periods, with NaN for the runs whose nodes have no
    period."""
    named = [name for name, program in get_programs(tables).items() if program["period_s"] is None]
    if not named:
        return values
    return values.where(~get_run_column(tables, "protocol").isin(named))


def tabulate_program_events(tables: RunTables) -> pd.DataFrame:
    """Returns the events that descriptions of programs name, with the columns cell, name, run, host
    and seconds since the start of the run. Voided runs are left out."""
    runs = tables.runs[~tables.runs["voided"].astype(bool)].set_index("run")
    frames = []
    for program, described in get_programs(tables).items():
        program_runs = runs.index[runs["protocol"] == program]
        for name in described.get("events", ()):
            events = notes.named(tables.events, name)
            events = events[events["run"].isin(program_runs)]
            frames.append(
                pd.DataFrame(
                    {
                        "cell": events["run"].map(runs["cell"]),
                        "name": name,
                        "run": events["run"],
                        "host": events["host"],
                        "seconds": events["time_ns"] / 1e9,
                    }
                )
            )
    columns = ["cell", "name", "run", "host", "seconds"]
    return pd.concat(frames, ignore_index=True) if frames else pd.DataFrame(columns=columns)
