"""The load of saved live gossip from its start until its save, from the table `recording`."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

lazy import numpy as np
lazy import pandas as pd

lazy from testbed.analysis.queries import cell_conditions
lazy from testbed.analysis.queries.conditions import Conditions
lazy from testbed.analysis.queries.load import over_time
lazy from testbed.errors import UsageError
lazy from testbed.records import load_series
lazy from testbed.records.tables import RunTables


class RecordedChange(NamedTuple):
    """A fault or a change of a link, in seconds since the start of its gossip."""

    time_s: float
    text: str


@dataclass(frozen=True)
class RecordedGossip:
    """The agents of one `start_gossip` call."""

    tables: RunTables
    number: int
    cells: Sequence[Conditions]
    """The conditions of its runs."""
    round_s: float
    changes: Sequence[RecordedChange]
    is_late: bool

    @property
    def protocol(self) -> str:
        return self.cells[0].protocol

    def is_shorter_than_round(self, durations_s: pd.Series[float]) -> pd.Series[bool]:
        slack = load_series.get_slack_rounds(is_virtual=self.cells[0].run.clock == "skip")
        # The clock counts whole nanoseconds.
        return durations_s < self.round_s * (1 - slack) - 1e-9

    def list_settings(self) -> dict[str, Any]:
        """Returns the settings that all its runs share."""
        first, *others = (_list_settings(cell) for cell in self.cells)
        shared = {k: v for k, v in first.items() if all(each.get(k) == v for each in others)}
        return shared | {"round_s": self.round_s}

    def sum_load(self, group: over_time.RouterSet | None) -> pd.DataFrame:
        """Returns `time_s`, `duration_s`, `packets` and `bytes` of each interval, for a group of
        routers or with None for the core. It has no rows if that load was not recorded."""
        rows = self.tables.recording[self.tables.recording["gossip"] == self.number]
        if group and not load_series.records_each_router(self.cells[0].graph):
            rows = rows[:0]
        return _convert_to_seconds(over_time.sum_load(rows, ["time_ns", "duration_ns"], group))


def list_gossips(tables: RunTables) -> list[RecordedGossip]:
    """Returns the gossips that have cells in these tables. Experiments and the results of 2.0.0
    have none."""
    script, gossips = tables.manifest.get("script", {}), []
    for entry in script.get("gossips", ()):
        runs = tables.runs[tables.runs["cell"].isin(entry["cell_indices"])]
        if len(runs):
            conditions = cell_conditions.read_conditions(tables)
            cells = [conditions[cell] for cell in runs["cell"].unique()]
            changes = [RecordedChange(c["time_ns"] / 1e9, c["text"]) for c in entry["changes"]]
            round_s = float(runs["round_s"].iloc[0])
            is_late = bool(entry.get("late"))
            gossips.append(
                RecordedGossip(tables, entry["gossip"], cells, round_s, changes, is_late)
            )
    return gossips


def tabulate_recording(tables: RunTables) -> pd.DataFrame:
    """Returns `Result.recording`. Raises `UsageError` if there is none."""
    frames = []
    for gossip in list_gossips(tables):
        rows = _convert_to_seconds(tables.recording[tables.recording["gossip"] == gossip.number])
        if len(rows):
            rows.insert(1, "protocol", gossip.protocol)
            rows.insert(
                2, "round", rows["time_s"].map(_number_rounds(gossip, rows["time_s"].unique()))
            )
            texts = _assign_changes(gossip.changes, rows["time_s"].unique())
            frames.append(rows.assign(changes=rows["time_s"].map(texts)))
    if not frames:
        raise UsageError(
            "recording: this result has none, because only live gossip on a network with routers "
            "is recorded, and not by 2.0.0 or earlier; for the load during each run, use timeline"
        )
    return pd.concat(frames, ignore_index=True)


def describe_changes(
    gossips: Sequence[RecordedGossip], most: int, round_s: float | None = None
) -> str:
    """Lists the first `most` changes with their times, and counts the others. Returns "" if there
    are none. With `round_s`, the times are in rounds of that length."""
    phrases = []
    for gossip in gossips:
        which = f" of gossip {gossip.number}" if len(gossips) > 1 else ""
        for time_s, text in gossip.changes:
            time = f"round {time_s / round_s:.1f}" if round_s else f"{time_s:.1f} s"
            phrases.append(f"{text} at {time}{which}")
    if len(phrases) > most:
        phrases[most:] = [f"and {len(phrases) - most} more"]
    return "; ".join(phrases)


def _number_rounds(gossip: RecordedGossip, starts_s: Iterable[float]) -> dict[float, int]:
    """Returns the round in which each interval starts, by its start. That is the nearest round, or
    the next one if the previous interval began late enough to have the same."""
    numbers, number = {}, -1
    for start_s in starts_s:
        nearest = round(start_s / gossip.round_s)
        number = numbers[start_s] = nearest + 1 if nearest <= number else nearest
    return numbers


def _list_settings(cell: Conditions) -> Mapping[str, Any]:
    settings = {"topology": cell.topology, "nodes": cell.nodes, "loss_ratio": cell.loss_ratio}
    for name, value in cell.parameters.items():
        settings[f"topology.{name}" if name == "fan_out" or name in cell.options else name] = value
    settings |= {**cell.options, "timing": cell.timing, "payload_bytes": cell.run.payload_bytes}
    return settings | {"clock": cell.run.clock, "label": cell.label, "result": cell.result}


def _convert_to_seconds(rows: pd.DataFrame) -> pd.DataFrame:
    rows = rows.assign(time_ns=rows["time_ns"] / 1e9, duration_ns=rows["duration_ns"] / 1e9)
    return rows.rename(columns={"time_ns": "time_s", "duration_ns": "duration_s"})


def _assign_changes(changes: Iterable[RecordedChange], starts_s: Any) -> dict[float, str]:
    """Returns the changes in each interval as one text, by the interval's start."""
    texts: dict[float, list[str]] = {start_s: [] for start_s in starts_s}
    for time_s, text in changes:
        texts[starts_s[np.searchsorted(starts_s, time_s, side="right") - 1]].append(text)
    return {start_s: "; ".join(each) for start_s, each in texts.items()}
