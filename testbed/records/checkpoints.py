"""Saves an experiment's tables to disk in parts (checkpoints) while it runs.

Each checkpoint, or *part*, adds rows to some tables, and metadata (*facts*). The index
`parts.jsonl` has a header line, and a line for each part with the size of each table's file. So a
part is atomic: bytes beyond the last recorded size belong to a part that was being written when the
command ended. They are never read, and the next part overwrites them.

Parts are read in the order of their fact `run`, the number of their last run, because networks that
run side by side finish in any order. A part without that fact follows the part before it.

A table's file is a sequence of Arrow streams, each prefixed by its length. `save` copies the tables
into Parquet files, in chunks that do not depend on the parts. So an interruption leaves no trace in
them.
"""

import json
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from io import FileIO
from pathlib import Path
from typing import Any

lazy import pandas as pd
lazy import pyarrow as pa
lazy import pyarrow.parquet as pq

from testbed.records import atomic_files
from testbed.records.atomic_files import ResultsError
from testbed.records.schema_checks import THREADS_BYTES, RunError
from testbed.records.tables import COLUMNS

LINES = "parts.jsonl"
FILES = "files"
"""The folder for further files of the runs, such as the logs of programs."""

LOOK = "looks"
"""The fact that describes the runs which are added to decide claims. Later parts hold them."""

ROWS = 2**20
"""The number of rows that are in memory at a time while a table is copied: 60 MB of events."""

SYNC_S = 1.0
"""The minimum interval between two calls of fsync. A killed process loses no part, and a power loss
costs the parts of about a second. Syncing every part would take 10 ms per cell."""

_LENGTH_PREFIX_BYTES = 8
"""The size of the length field before each stream."""


class Checkpoints:
    """The checkpoints of one experiment, in a folder. Only one process at a time may add to
    them."""

    def __init__(
        self,
        folder: Path | None = None,
        header: Mapping[str, Any] | None = None,
        *,
        reads: bool = False,
    ) -> None:
        """With a `header`, starts new checkpoints in `folder`. Without one, opens the existing
        ones, read-only if `reads` is true. Without a folder, uses temporary files that end with
        this object."""
        self.folder = folder
        self._spare_folder: Path | None = None
        """The temporary folder into which `folder` was moved because its disk was full."""
        self._flags = os.O_RDONLY if reads else os.O_RDWR | os.O_CREAT
        self._open_files: dict[str, FileIO] = {}
        self._last_sync_s = time.monotonic()
        self._parts: list[dict[str, Any]] = []
        if folder is None or header is not None:
            self.header, self._index_size = dict(header or {}), 0
            self._write_or_move(lambda: self._append_index_line(self.header))
        else:
            self._read_index()

    def __len__(self) -> int:
        return len(self._parts)

    def add(self, tables: Mapping[str, pd.DataFrame], **facts: Any) -> None:
        """Adds a checkpoint. If the disk is full, all checkpoints move to another disk.

        Each keyword is metadata: a list, to be read with `joined`, or a number, to be read with
        `last`.
        """
        self._write_or_move(lambda: self._append_part(tables, facts))

    def replace(
        self, parts: int, tables: Mapping[str, pd.DataFrame], run: int | None = None
    ) -> None:
        """Atomically replaces the rows that the last `parts` checkpoints added to these tables.
        With `run`, the replaced checkpoints end at the one whose last run has this number."""
        end, facts = len(self), {} if run is None else {"run": run}
        if facts:
            end = [part["facts"].get("run") for part in self._parts].index(run) + 1
        before, after = self._get_table_sizes(end - parts), self._get_table_sizes(end)
        ranges = {name: [before.get(name, 0), after.get(name, 0)] for name in tables}
        self._write_or_move(lambda: self._append_part(tables, facts, ranges))

    def begin_look(self, look: Mapping[str, Any]) -> None:
        """Records that runs are being added to finished cells, for another look (test) of the
        claims. New runs and networks are numbered from `earlier_runs` and `first_boot`."""
        run = self.last("run", 0)
        first_network_id = max((entry["boot"] + 1 for entry in self.joined("boots")), default=0)
        self.add({}, run=run, earlier_runs=run, first_boot=first_network_id, **{LOOK: [look]})

    def list_finished_cells(self) -> set[int]:
        """Returns the indices of the cells that lack no runs."""
        finished: set[int] = set()
        for part in self._parts:
            for look in part["facts"].get(LOOK, ()):
                finished -= {entry["index"] for entry in look["cells"]}
            finished.update(part["facts"].get("cells", ()))
        return finished

    def add_file(self, name: str, text: bytes) -> None:
        """Adds a file, such as a log, for the run directory. `name` is a relative path."""

        def write_file() -> None:
            path = self.files / name
            with atomic_files.catch_write_errors(path):
                atomic_files.make_folder(path.parent)
                path.write_bytes(text)

        self._write_or_move(write_file)

    @property
    def files(self) -> Path:
        """Returns the folder of the files that `add_file` writes."""
        assert self.folder is not None
        return self.folder / FILES

    def joined(self, fact: str) -> list[Any]:
        """Concatenates the lists that all checkpoints have stored under the name `fact`."""
        facts = (self._parts[index]["facts"] for index in self._sort_parts())
        return [each for known in facts for each in known.get(fact, ())]

    def last(self, fact: str, default: int) -> int:
        """Returns the latest number that a checkpoint has stored under the name `fact`, or
        `default`."""
        facts = (self._parts[index]["facts"] for index in reversed(self._sort_parts()))
        return int(next((known[fact] for known in facts if fact in known), default))

    def table(self, name: str) -> pd.DataFrame:
        """Reads a whole table into memory."""
        frame: pd.DataFrame = pa.concat_tables(self._read_chunks(name)).to_pandas()
        return frame

    def save(self, folder: Path) -> None:
        """Writes the tables as Parquet files into a folder, and copies further files."""
        with atomic_files.catch_write_errors(folder):
            for name in COLUMNS:
                chunks = self._read_chunks(name)
                first = next(chunks)
                # Arrow would take a path with a colon for a URI.
                with (
                    open(folder / f"{name}.parquet", "wb") as file,
                    pq.ParquetWriter(file, first.schema) as writer,
                ):
                    writer.write_table(first)
                    for chunk in chunks:
                        writer.write_table(chunk)
            if self.folder is not None and self.files.is_dir():
                shutil.copytree(self.files, folder, dirs_exist_ok=True)

    def close(self) -> None:
        for file in self._open_files.values():
            file.close()

    def _append_part(
        self,
        tables: Mapping[str, pd.DataFrame],
        facts: Mapping[str, Any],
        replaced_ranges: Mapping[str, list[int]] | None = None,
    ) -> None:
        """Appends a checkpoint. `replaced_ranges` has, by table, the two file offsets between which
        earlier rows are replaced."""
        sizes = self._get_table_sizes(len(self))
        for name, table in tables.items():
            if name in sizes and table.empty:
                continue
            for start in range(0, max(len(table), 1), ROWS):
                stream = _encode_stream(table.iloc[start : start + ROWS])
                length = stream.size.to_bytes(_LENGTH_PREFIX_BYTES, "little")
                sizes[name] = self._write_at(name, sizes.get(name, 0), length, stream)
        is_sync_due = time.monotonic() - self._last_sync_s > SYNC_S
        if is_sync_due:
            self._fsync_files(*tables)
        part = {
            "sizes": sizes,
            "facts": facts,
            **({"void": replaced_ranges} if replaced_ranges else {}),
        }
        self._append_index_line(part)
        self._parts.append(part)
        if is_sync_due:
            self._fsync_files(LINES)
            self._last_sync_s = time.monotonic()

    def _get_table_sizes(self, parts: int) -> dict[str, int]:
        """Returns the size of each table's file after the first `parts` checkpoints."""
        return dict(self._parts[parts - 1]["sizes"]) if parts > 0 else {}

    def _sort_parts(self) -> list[int]:
        """Returns the indices of the checkpoints in the order of their runs."""
        runs = [0]
        for part in self._parts:
            runs.append(part["facts"].get("run", runs[-1]))
        return sorted(range(len(self)), key=lambda index: runs[index + 1])

    def _append_index_line(self, line: Mapping[str, Any]) -> None:
        text = json.dumps(line, default=str).encode() + b"\n"
        self._index_size = self._write_at(LINES, self._index_size, text)

    def _get_file(self, name: str) -> FileIO:
        """Returns the open file of a table, or of the index. It stays readable if its folder is
        removed."""
        if name not in self._open_files:
            if self.folder is None:
                with tempfile.TemporaryFile() as file:
                    descriptor = os.dup(file.fileno())
            else:
                path = self.folder / (name if name == LINES else f"{name}.arrows")
                descriptor = os.open(path, self._flags, 0o666)
                atomic_files.chown_to_sudo_user(path)
            self._open_files[name] = FileIO(descriptor, "r+" if self._flags else "r")
        return self._open_files[name]

    def _write_at(self, name: str, position: int, *buffers: Any) -> int:
        """Writes `buffers` at a position of a file. Returns the position after them."""
        with atomic_files.catch_write_errors(self.folder or Path(tempfile.gettempdir())):
            file = self._get_file(name)
            file.seek(position)
            for buffer in buffers:
                unwritten = memoryview(buffer)
                while unwritten:
                    unwritten = unwritten[file.write(unwritten) :]
            return file.tell()

    def _fsync_files(self, *names: str) -> None:
        with atomic_files.catch_write_errors(self.folder or Path(tempfile.gettempdir())):
            for name in names:
                atomic_files.fsync_descriptor(self._get_file(name).fileno())

    def _read_streams(self, name: str) -> Iterator[pa.Table]:
        """Yields the Arrow streams in a table's file, except replaced streams."""
        replaced_ranges = [
            part["void"][name] for part in self._parts if name in part.get("void", ())
        ]
        for index in self._sort_parts():
            start, end = (self._get_table_sizes(parts).get(name, 0) for parts in (index, index + 1))
            if not any(first <= start < stop for first, stop in replaced_ranges):
                yield from self._read_range(name, start, end)

    def _read_range(self, name: str, position: int, end: int) -> Iterator[pa.Table]:
        """Yields the Arrow streams between two offsets of a table's file."""
        while position < end:
            file = self._get_file(name).fileno()
            length = int.from_bytes(os.pread(file, _LENGTH_PREFIX_BYTES, position), "little")
            position += _LENGTH_PREFIX_BYTES + length
            try:
                if position > end:
                    raise pa.ArrowInvalid("a stream is longer than the file")
                stream = os.pread(file, length, position - length)
                options = pa.ipc.IpcReadOptions(use_threads=length > THREADS_BYTES)
                yield pa.ipc.open_stream(stream, options=options).read_all()
            except (pa.ArrowInvalid, OSError) as error:
                raise RunError(f"{self.folder}: table {name} is damaged; run again") from error

    def _read_chunks(self, name: str) -> Iterator[pa.Table]:
        """Yields a table in chunks of `ROWS` rows. There is at least one, which may be empty.

        The schemas of the checkpoints are unified, because a column may be all null in some of
        them.
        """
        schemas = dict.fromkeys(piece.schema for piece in self._read_streams(name))
        null_schema = pa.schema([(column, pa.null()) for column in COLUMNS[name]])
        schema = pa.unify_schemas([*schemas] or [null_schema], promote_options="permissive")
        waiting, rows, first = [schema.empty_table()], 0, True
        for piece in self._read_streams(name):
            waiting.append(piece)
            rows += len(piece)
            while rows >= ROWS:
                rest = pa.concat_tables(waiting, promote_options="permissive")
                yield rest.slice(0, ROWS).combine_chunks()
                waiting, rows, first = [schema.empty_table(), rest.slice(ROWS)], rows - ROWS, False
        if rows or first:
            yield pa.concat_tables(waiting, promote_options="permissive").combine_chunks()

    def _read_index(self) -> None:
        """Reads the header and the complete checkpoints from the index."""
        assert self.folder is not None
        path = self.folder / LINES
        try:
            header, *lines = path.read_bytes().split(b"\n")[:-1]  # a torn line has no line feed
            self.header, self._index_size = {**json.loads(header)}, len(header) + 1
            for line in lines:
                part = json.loads(line)
                # After a power loss, a line may be there without its rows.
                sizes = {**part["sizes"]}
                if any(os.fstat(self._get_file(n).fileno()).st_size < sizes[n] for n in sizes):
                    break
                void = {"void": {**part["void"]}} if "void" in part else {}
                self._parts.append({"sizes": sizes, "facts": {**part["facts"]}, **void})
                self._index_size += len(line) + 1
        except OSError as error:
            file = error.filename or path
            raise RunError(f"{file}: {error.strerror}; name another run") from error
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
            raise RunError(f"{path}: damaged; remove its folder, and run again") from error

    def remove(self) -> None:
        """Removes the folder of the checkpoints."""
        if self.folder is not None:
            self._remove(self.folder)

    def _remove(self, folder: Path) -> None:
        shutil.rmtree(folder, ignore_errors=True)
        if self._spare_folder is not None:
            with suppress(OSError):  # someone has put other files there
                folder.parent.rmdir()
                self._spare_folder.rmdir()

    def _write_or_move(self, write: Callable[[], None]) -> None:
        """Calls `write`. If the disk is full, moves all checkpoints to another disk, and calls it
        again."""
        try:
            write()
            return
        except ResultsError:
            if self.folder is None or not self._move_to_spare_folder(write):
                raise

    def _move_to_spare_folder(self, write: Callable[[], None]) -> bool:
        """Moves all parts to the first spare folder in which `write` works. Returns whether there
        is one."""
        old, files = self.folder, self._open_files
        assert old is not None
        for spare in atomic_files.make_spare_folders():
            with suppress(OSError, shutil.Error, ResultsError):
                self.folder, self._open_files = spare / old.parent.name / old.name, {}
                shutil.copytree(old, self.folder)
                write()
                for file in files.values():
                    file.close()
                self._remove(old)
                self._spare_folder = spare
                return True
            shutil.rmtree(spare, ignore_errors=True)
        self.folder, self._open_files = old, files
        return False


def _encode_stream(table: pd.DataFrame) -> Any:
    """Encodes a table as a compressed Arrow stream."""
    # `Table.from_pandas` would also describe each column, which takes as long for a small table.
    columns = {name: pa.array(column.values, from_pandas=True) for name, column in table.items()}
    arrow_table = pa.table(columns)
    size = arrow_table.get_total_buffer_size()
    out = pa.BufferOutputStream()
    options = pa.ipc.IpcWriteOptions(compression="lz4", use_threads=size > THREADS_BYTES)
    with pa.ipc.new_stream(out, arrow_table.schema, options=options) as stream:
        stream.write_table(arrow_table)
    return out.getvalue()
