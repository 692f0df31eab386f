"""Builds the tables `events` and `deliveries` from the agents' traces.

A trace is an agent's binary log: a record for each round, send, receipt and delivery. Start reading
at `read_events`, which merges all traces into one table. `select_deliveries` extracts the time at
which each host received the multicast.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from agents import trace
from agents.runtime import shared_trace
from agents.trace import Event
from testbed.records.fidelity.agent_datagrams import select_datagrams
from testbed.records.fidelity.packet_counts import AgentCounts
from testbed.records.tables import COLUMNS

RECORD = np.dtype(trace.DTYPE)
"""The layout of one record in an agent's trace."""
JOURNAL = np.dtype(shared_trace.DTYPE)
"""The layout of a record in a trace that several agents share: a `RECORD` and its node."""
EVENTS = [event.name for event in Event]
"""The names of the kinds of event. A record stores the index in this list, plus 1."""


def parse_trace(data: bytes) -> tuple[npt.NDArray[Any], int]:
    """Parses one trace. Returns its valid records, and the number of records that are incomplete or
    of an unknown event."""
    record_count = len(data) // RECORD.itemsize
    records = np.frombuffer(data, dtype=RECORD, count=record_count)
    is_known = records["event"] - np.uint8(1) < len(EVENTS)  # 0 becomes 255
    unknown_count = record_count - int(np.count_nonzero(is_known))
    torn_count = 1 if len(data) % RECORD.itemsize else 0
    known_records = records[is_known] if unknown_count else records
    return known_records, torn_count + unknown_count


type Piece = tuple[npt.NDArray[Any], npt.NDArray[np.int32], int]
"""A chunk of trace records: the records, the host of each, and the number of records that were
skipped because they are torn (written only in part) or of an unknown event."""

PIECE = 1_000_000
"""The number of records that are read from a shared trace at a time: 50 MB."""


def read_traces(folder: Path) -> Piece:
    """Reads all traces in a folder. Returns the records, the host of each, and the number of torn
    (incomplete) records, which includes records of unknown events.

    The records of each host are in the order in which they were written. Killing an agent can tear
    only its last record; more torn records point to a problem with the disk.
    """
    return join_trace_chunks(read_pieces(folder))


def read_pieces(
    folder: Path, read: dict[Path, int] | None = None, most: int = 0
) -> Iterator[Piece]:
    """Yields the trace records in a folder in chunks.

    `read` holds the number of bytes already read from each file, and is updated. So a second call
    continues where the first one ended, while the agents still write. `most` is the maximum number
    of records in a chunk; with 0, it is `PIECE`.
    """
    read = {} if read is None else read
    for path in sorted(folder.glob("*.trace"), key=lambda path: int(path.stem)):
        with path.open("rb") as file:
            file.seek(read.get(path, 0))
            data = file.read()
        read[path] = read.get(path, 0) + len(data) // RECORD.itemsize * RECORD.itemsize
        records, torn = parse_trace(data)
        yield records, np.full(len(records), int(path.stem), dtype=np.int32), torn
    for path in sorted(folder.glob(f"*{shared_trace.SUFFIX}")):
        while True:
            records, hosts = _read_shared_trace(path, read.get(path, 0), most or PIECE)
            read[path] = read.get(path, 0) + len(records) * JOURNAL.itemsize
            yield records, hosts, 0
            if len(records) < (most or PIECE):
                break


def _read_shared_trace(
    path: Path, offset: int, max_records: int
) -> tuple[npt.NDArray[Any], npt.NDArray[np.int32]]:
    """Reads the next records in the shared trace of a process, and the node of each."""
    tagged_records = np.fromfile(path, JOURNAL, max_records, offset=offset)
    written_count = np.count_nonzero(tagged_records["event"])  # the rest of the file is still zero
    tagged_records = tagged_records[:written_count]
    raw_bytes = tagged_records.view(np.uint8).reshape(len(tagged_records), JOURNAL.itemsize)
    records = np.ascontiguousarray(raw_bytes[:, : RECORD.itemsize]).view(RECORD).reshape(-1)
    return records, tagged_records["node"].astype(np.int32)


def join_trace_chunks(pieces: Iterable[Piece]) -> Piece:
    """Joins several chunks of trace records into one."""
    record_arrays, host_arrays, torn_count = [np.empty(0, RECORD)], [np.empty(0, np.int32)], 0
    for records, piece_hosts, piece_torn in pieces:
        record_arrays.append(records)
        host_arrays.append(piece_hosts)
        torn_count += piece_torn
    return concatenate_records(record_arrays), np.concatenate(host_arrays), torn_count


def concatenate_records(parts: Iterable[npt.NDArray[Any]]) -> npt.NDArray[Any]:
    """Concatenates arrays of trace records. They are copied as raw bytes, which is twenty times as
    fast as copying them as records."""
    return np.concatenate([part.view(np.uint8) for part in parts]).view(RECORD)


def select_records_between(pieces: Sequence[Piece], from_ns: int, to_ns: int) -> list[Piece]:
    """Returns the records after `from_ns`, up to and including `to_ns`."""
    return [
        (records, hosts, torn) if within.all() else (records[within], hosts[within], torn)
        for records, hosts, torn in pieces
        if (within := (from_ns < records["time_ns"]) & (records["time_ns"] <= to_ns)).any()
    ]


def read_events(
    folder: Path, runs: pd.DataFrame, read: dict[Path, int] | None = None
) -> tuple[pd.DataFrame, int]:
    """Reads the traces in a folder. Returns the table `events`, and the number of torn records.

    `read` holds the number of bytes already read from each file, and is updated.

    Times count from the start of the run. Records that belong to none of the `runs` are left out,
    except for drops, errors and exits. These get run 0, and keep the time of the agents' clock.
    """
    start_ns, torn_count = runs.set_index("run")["start_ns"], 0
    # Piece by piece, because ten million records and their table take 1 GB together.
    column_chunks = [_make_event_columns(np.empty(0, RECORD), np.empty(0, np.int32), start_ns)]
    for records, hosts, piece_torn in read_pieces(folder, read):
        column_chunks.append(_make_event_columns(records, hosts, start_ns))
        torn_count += piece_torn
    columns = {
        name: np.concatenate([chunk.pop(name) for chunk in column_chunks])
        for name in list(column_chunks[0])
    }
    return _make_event_table(columns), torn_count


def select_deliveries(events: pd.DataFrame) -> pd.DataFrame:
    """Returns the table `deliveries`: the events in which a node, or the source itself, delivered a
    multicast to its application."""
    delivered = events[events["event"] == "deliver"]
    return delivered[list(COLUMNS["deliveries"])].reset_index(drop=True)


def agent_counts(folder: Path, kills: Mapping[int, int]) -> dict[int, AgentCounts]:
    """Counts the datagrams that each node's agent sent and read, from the traces in a folder.
    `kills` says how often each node's agent was killed, and is copied into the result."""
    sent, received = np.zeros(0, np.int64), np.zeros(0, np.int64)
    for records, hosts, _ in read_pieces(folder):
        piece_counts = count_datagrams(records, hosts, {})
        node_count = max(len(sent), len(piece_counts))
        sent, received = (
            np.pad(totals, (0, node_count - len(totals))) for totals in (sent, received)
        )
        sent[: len(piece_counts)] += np.array(
            [count.sent for count in piece_counts.values()], np.int64
        )
        received[: len(piece_counts)] += np.array(
            [count.received for count in piece_counts.values()], np.int64
        )
    return {
        node: AgentCounts(int(sent[node]), int(received[node]), kills.get(node, 0))
        for node in range(len(sent))
    }


def count_datagrams(
    records: npt.NDArray[Any], hosts: npt.NDArray[np.int32], kills: Mapping[int, int]
) -> dict[int, AgentCounts]:
    """Counts the datagrams that each node sent and read, from trace records and the host of each
    record. `kills` says how often each node's agent was killed, and is copied into the result."""
    sends, reads = select_datagrams(records)
    node_count = int(hosts.max(initial=-1)) + 1
    sent = np.bincount(hosts[sends], minlength=node_count)
    received = np.bincount(hosts[reads], minlength=node_count)
    is_exit = records["event"] == Event.exit
    # Datagrams that were read after the end of the runs. The trace has only their number.
    read_at_exit = np.bincount(
        hosts[is_exit], weights=records["sequence"][is_exit], minlength=node_count
    )
    return {
        node: AgentCounts(
            int(sent[node]), int(received[node] + read_at_exit[node]), kills.get(node, 0)
        )
        for node in range(node_count)
    }


def make_events(
    records: npt.NDArray[Any], hosts: npt.NDArray[np.int32], start_ns: pd.Series[int]
) -> pd.DataFrame:
    """Makes the table `events` from trace records and the host of each. `start_ns` has the start
    time of each run."""
    return _make_event_table(_make_event_columns(records, hosts, start_ns))


def make_empty_events() -> pd.DataFrame:
    """Returns an empty table `events`, with all its columns."""
    return make_events(np.empty(0, RECORD), np.empty(0, np.int32), pd.Series(dtype=np.int64))


def _make_event_columns(
    records: npt.NDArray[Any], hosts: npt.NDArray[np.int32], start_ns: pd.Series[int]
) -> dict[str, npt.NDArray[Any]]:
    """Converts trace records into the columns of the table `events`. Times become relative to
    `start_ns`, the start of each run."""
    run_indexes = start_ns.index.get_indexer(pd.Index(records["run"]))
    # Events of the calibration are dropped. Some kinds of events are kept even if they belong to no
    # run.
    is_kept = (run_indexes >= 0) | np.isin(records["event"], [Event.drop, Event.error, Event.exit])
    if not is_kept.all():
        records, hosts, run_indexes = records[is_kept], hosts[is_kept], run_indexes[is_kept]
    # The index -1 is the last one. The 0 there is for records that belong to no run.
    run_numbers = np.append(start_ns.index.to_numpy(np.int32), np.int32(0))
    run_starts_ns = np.append(start_ns.to_numpy(np.int64), 0)
    time_ns = records["time_ns"] - run_starts_ns[run_indexes]
    columns: dict[str, npt.NDArray[Any]] = {
        "run": run_numbers[run_indexes],
        "time_ns": time_ns,
        "host": hosts,
        "event": records["event"].astype(np.int8) - np.int8(1),
        **{name: np.ascontiguousarray(records[name]) for name in COLUMNS["events"][4:]},
        "reason": np.ascontiguousarray(records["reason"]),
    }
    # The record of a large message has its size in `parent`, because `bytes` has only 16 bits.
    parent, event_codes = columns["parent"], records["event"]
    is_large = (parent > 0) & (event_codes != Event.deliver) & (event_codes != Event.note)
    columns["bytes"] = np.where(is_large, parent, columns["bytes"])
    columns["parent"] = np.where(is_large, -1, parent)
    return columns


def _make_event_table(columns: dict[str, npt.NDArray[Any]]) -> pd.DataFrame:
    events = pd.Categorical.from_codes(columns["event"], categories=pd.Index(EVENTS))
    return pd.DataFrame({**columns, "event": events}, copy=False)
