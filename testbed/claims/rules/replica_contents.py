"""Checks whether the replicas of a database end up with the values that were written.

Replicas can agree although each of them ignores the same writes. The notes of `STATE` are checksums
of the data, so they are compared with the checksum of the data that should be there. That needs the
checksum of `agents.parts.replicas`. A database with another one is not judged.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import pandas as pd

from agents import streams
from agents.api import MessageId
from agents.parts.replicas import Entry, Replica
from testbed.analysis.queries.protocols import replica_agreement
from testbed.claims.rules import proportions
from testbed.records.tables import RunTables
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

type Writes = Mapping[MessageId, bytes]
"""The payload of each write of a run."""
UNKNOWN = (
    "its `STATE` notes are not checksums from `agents.parts.replicas.Replica`, so its data cannot "
    "be verified; record `Replica.state` in these notes"
)


def assess_final_contents(
    claim: Claim,
    part: str,
    tables: Sequence[RunTables],
    arms: Sequence[ComparableRuns],
    possible: Callable[[Writes], Iterable[int]],
    first: Callable[[MessageId, bytes], int],
) -> list[Finding]:
    """Returns findings on the share of the runs in which all replicas end with the right data.

    `possible` returns the right checksums after all writes of a run, `first` the checksum of a
    database with a single write.
    """
    known = False
    wanted: dict[tuple[tuple[MessageId, bytes], ...], set[float]] = {}

    def ends_with_right_data(runs: pd.DataFrame) -> pd.Series[bool]:
        nonlocal known
        results = []
        for place, run, cell in zip(runs["directory"], runs["run"], runs["cell"], strict=True):
            one = tables[place]
            states, last = (frame[frame["run"] == run] for frame in _get_all_and_latest_states(one))
            written = _reconstruct_writes(one, run, _find_manifest_cell(one, cell)["run"])
            singles = {float(first(*write)) for write in written.items()}
            seen = set(states["state"]) - {0.0}
            known |= not seen or bool(singles & seen)
            key = tuple(written.items())
            if key not in wanted:  # runs with the same writes share the answer
                wanted[key] = set(map(float, possible(written)))
            results.append(set(last["state"]) <= wanted[key])
        return pd.Series(results, index=runs.index, dtype=bool)

    unit = "fraction of runs that end with all that was written"
    judged = proportions.assess_share(
        claim, part, arms, ends_with_right_data, predicted=1.0, unit=unit
    )
    return (
        judged
        if known
        else [claim.finding(part, arm, no_verdict_reasons=(UNKNOWN,)) for arm in arms[:1]]
    )


def compute_checksum(items: Iterable[tuple[bytes, bytes]]) -> int:
    """Returns the checksum of a database with these keys and values."""
    database = Replica()
    for key, value in items:
        database.put(Entry(key, 0, 0, 0, value))
    return database.state


def _get_all_and_latest_states(tables: RunTables) -> tuple[pd.DataFrame, pd.DataFrame]:
    return replica_agreement.tabulate_states(tables), replica_agreement.find_final_states(tables)


def _find_manifest_cell(tables: RunTables, index: int) -> Mapping[str, Any]:
    cells: Sequence[Mapping[str, Any]] = tables.manifest["experiment"]["cells"]
    return next(cell for cell in cells if cell["index"] == index)


def _reconstruct_writes(tables: RunTables, run: int, stream: Mapping[str, Any]) -> Writes:
    events = tables.events
    sent = events[(events["run"] == run) & (events["event"] == "multicast")]
    sent = sent.drop_duplicates(["origin", "sequence"]).sort_values(["origin", "time_ns"])
    places = sent.groupby("origin").cumcount()
    text, size = stream.get("payloads") or "", int(stream["payload_bytes"])
    return {
        MessageId(int(origin), int(sequence)): streams.payload(text, size, int(place), int(origin))
        for origin, sequence, place in zip(sent["origin"], sent["sequence"], places, strict=True)
    }
