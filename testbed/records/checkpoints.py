"""Tables that grow on the disk by *parts*, while the runs behind them go on.

A part has rows of some tables, and facts. The file `parts.jsonl` has a line with a header, and one
for each part, with the length that the file of each table has reached. So a part is there as a
whole or not at all: bytes after the last length belong to a part that was being written when the
command ended. Nobody reads them, and the next part replaces them.

A table is a file of Arrow streams, each after its length. `save` copies the tables into Parquet
files, in chunks that do not depend on the parts. So an interruption leaves no trace in them.
"""

from __future__ import annotations

import json
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from io import FileIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

from testbed.records import atomic_files
from testbed.records.atomic_files import ResultsError
from testbed.records.schema_checks import THREADS_BYTES, RunError
from testbed.records.tables import COLUMNS

if TYPE_CHECKING:
    import pandas as pd
    import pyarrow as pa

LINES = "parts.jsonl"
FILES = "files"
"""The folder for further files of the runs, such as the logs of programs."""

ROWS = 2**20
"""Rows that are in memory at a time while a table is copied: 60 MB of events."""

SYNC_S = 1.0
"""A new part waits for the disk if the last wait was so long ago. So a kill costs no part, and a
power loss costs the parts of about a second. Always waiting would take 10 ms for each cell."""

_LENGTH = 8
"""Bytes of the number before each stream."""


class Checkpoints:
    """The parts in a folder. One process at a time may add some."""

    def __init__(
        self,
        folder: Path | None = None,
        header: Mapping[str, Any] | None = None,
        *,
        reads: bool = False,
    ) -> None:
        """Begins the file with a `header`; without one, opens the parts of a folder, perhaps only
        to read them. Without a folder, the files have no names, and end with this object."""
        self.folder = folder
        self._flags = os.O_RDONLY if reads else os.O_RDWR | os.O_CREAT
        self._open: dict[str, FileIO] = {}
        self._synced = time.monotonic()
        self._parts: list[dict[str, Any]] = []
        if folder is None or header is not None:
            self.header, self._end = dict(header or {}), 0
            self._somewhere(lambda: self._note(self.header))
        else:
            self._read()

    def __len__(self) -> int:
        return len(self._parts)

    def add(self, tables: Mapping[str, pd.DataFrame], **facts: Any) -> None:
        """Adds a part. If the disk is full, all parts move to another one.

        Facts are lists, which are joined over all parts, or numbers, of which the last counts.
        """
        self._somewhere(lambda: self._add(tables, facts))

    def replace(self, parts: int, tables: Mapping[str, pd.DataFrame]) -> None:
        """Replaces the rows of these tables in the last `parts` parts, as a whole or not at all."""
        sizes = [part["sizes"] for part in self._parts[:-parts]]
        starts = {name: sizes[-1].get(name, 0) if sizes else 0 for name in tables}
        self._somewhere(lambda: self._add(tables, {}, starts))

    def add_file(self, name: str, text: bytes) -> None:
        """Adds a further file; `name` may have folders."""

        def write() -> None:
            path = self.files / name
            with atomic_files.catch_write_errors(path):
                atomic_files.make(path.parent)
                path.write_bytes(text)

        self._somewhere(write)

    @property
    def files(self) -> Path:
        """The folder for further files."""
        assert self.folder is not None
        return self.folder / FILES

    def joined(self, fact: str) -> list[Any]:
        """The lists of all parts under that name, as one."""
        return [each for part in self._parts for each in part["facts"].get(fact, ())]

    def last(self, fact: str, default: int) -> int:
        """The number of the last part under that name."""
        values = (part["facts"][fact] for part in reversed(self._parts) if fact in part["facts"])
        return int(next(values, default))

    def table(self, name: str) -> pd.DataFrame:
        """A whole table, in memory."""
        import pyarrow as pa

        frame: pd.DataFrame = pa.concat_tables(self._chunks(name)).to_pandas()
        return frame

    def save(self, folder: Path) -> None:
        """Writes the tables as Parquet files into a folder, and copies further files."""
        import pyarrow.parquet as pq

        with atomic_files.catch_write_errors(folder):
            for name in COLUMNS:
                chunks = self._chunks(name)
                first = next(chunks)
                with pq.ParquetWriter(folder / f"{name}.parquet", first.schema) as file:
                    file.write_table(first)
                    for chunk in chunks:
                        file.write_table(chunk)
            if self.folder is not None and self.files.is_dir():
                shutil.copytree(self.files, folder, dirs_exist_ok=True)

    def close(self) -> None:
        for file in self._open.values():
            file.close()

    def _add(
        self,
        tables: Mapping[str, pd.DataFrame],
        facts: Mapping[str, Any],
        starts: Mapping[str, int] | None = None,
    ) -> None:
        """`starts` has the positions from which the rows of earlier parts are replaced."""
        sizes = self._sizes()
        void = {name: [start, sizes.get(name, 0)] for name, start in (starts or {}).items()}
        for name, table in tables.items():
            if name in sizes and table.empty:
                continue
            for start in range(0, max(len(table), 1), ROWS):
                stream = _stream(table.iloc[start : start + ROWS])
                length = stream.size.to_bytes(_LENGTH, "little")
                sizes[name] = self._write(name, sizes.get(name, 0), length, stream)
        due = time.monotonic() - self._synced > SYNC_S
        if due:
            self._sync(*tables)
        part = {"sizes": sizes, "facts": facts, **({"void": void} if void else {})}
        self._note(part)
        self._parts.append(part)
        if due:
            self._sync(LINES)
            self._synced = time.monotonic()

    def _sizes(self) -> dict[str, int]:
        """The length of each table's file at the end of the last part."""
        return dict(self._parts[-1]["sizes"]) if self._parts else {}

    def _note(self, line: Mapping[str, Any]) -> None:
        text = json.dumps(line, default=str).encode() + b"\n"
        self._end = self._write(LINES, self._end, text)

    def _file(self, name: str) -> FileIO:
        """The open file of a table, or of the lines. It stays readable if its folder is removed."""
        if name not in self._open:
            if self.folder is None:
                with tempfile.TemporaryFile() as file:
                    descriptor = os.dup(file.fileno())
            else:
                path = self.folder / (name if name == LINES else f"{name}.arrows")
                descriptor = os.open(path, self._flags, 0o666)
                atomic_files.chown_to_sudo_user(path)
            self._open[name] = FileIO(descriptor, "r+" if self._flags else "r")
        return self._open[name]

    def _write(self, name: str, position: int, *texts: Any) -> int:
        """Writes at a position of a file. Returns the position after it."""
        with atomic_files.catch_write_errors(self.folder or Path(tempfile.gettempdir())):
            file = self._file(name)
            file.seek(position)
            for text in texts:
                left = memoryview(text)
                while left:
                    left = left[file.write(left) :]
            return file.tell()

    def _sync(self, *names: str) -> None:
        with atomic_files.catch_write_errors(self.folder or Path(tempfile.gettempdir())):
            for name in names:
                atomic_files.sync(self._file(name).fileno())

    def _pieces(self, name: str) -> Iterator[pa.Table]:
        """The streams in the file of a table."""
        import pyarrow as pa

        position, end = 0, self._sizes().get(name, 0)
        void = [part["void"][name] for part in self._parts if name in part.get("void", ())]
        while position < end:
            file = self._file(name).fileno()
            length = int.from_bytes(os.pread(file, _LENGTH, position), "little")
            replaced = any(start <= position < stop for start, stop in void)
            position += _LENGTH + length
            if replaced:
                continue
            try:
                if position > end:
                    raise pa.ArrowInvalid("a stream is longer than the file")
                stream = os.pread(file, length, position - length)
                options = pa.ipc.IpcReadOptions(use_threads=length > THREADS_BYTES)
                yield pa.ipc.open_stream(stream, options=options).read_all()
            except (pa.ArrowInvalid, OSError) as error:
                raise RunError(f"{self.folder}: table {name} is damaged; run again") from error

    def _chunks(self, name: str) -> Iterator[pa.Table]:
        """The table in chunks of `ROWS`. There is at least one, which may be empty.

        A column may be empty in one part, and have numbers in another.
        """
        import pyarrow as pa

        schemas = dict.fromkeys(piece.schema for piece in self._pieces(name))
        none = pa.schema([(column, pa.null()) for column in COLUMNS[name]])
        whole = pa.unify_schemas([*schemas] or [none], promote_options="permissive")
        waiting, rows, first = [whole.empty_table()], 0, True
        for piece in self._pieces(name):
            waiting.append(piece)
            rows += len(piece)
            while rows >= ROWS:
                rest = pa.concat_tables(waiting, promote_options="permissive")
                yield rest.slice(0, ROWS).combine_chunks()
                waiting, rows, first = [whole.empty_table(), rest.slice(ROWS)], rows - ROWS, False
        if rows or first:
            yield pa.concat_tables(waiting, promote_options="permissive").combine_chunks()

    def _read(self) -> None:
        """Reads the header and the whole parts."""
        assert self.folder is not None
        path = self.folder / LINES
        try:
            header, *lines = path.read_bytes().split(b"\n")[:-1]  # a torn line has no line feed
            self.header, self._end = {**json.loads(header)}, len(header) + 1
            for line in lines:
                part = json.loads(line)
                # After a power loss, a line may be there without its rows.
                sizes = {**part["sizes"]}
                if any(os.fstat(self._file(n).fileno()).st_size < sizes[n] for n in sizes):
                    break
                void = {"void": {**part["void"]}} if "void" in part else {}
                self._parts.append({"sizes": sizes, "facts": {**part["facts"]}, **void})
                self._end += len(line) + 1
        except OSError as error:
            raise RunError(f"{path}: {error.strerror}; name another run") from error
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
            raise RunError(f"{path}: damaged; remove its folder, and run again") from error

    def _somewhere(self, write: Callable[[], None]) -> None:
        """Writes something. If the disk is full, first moves all parts to another one."""
        try:
            write()
            return
        except ResultsError:
            if self.folder is None or not self._move(write):
                raise

    def _move(self, write: Callable[[], None]) -> bool:
        """Moves all parts to the first spare folder in which `write` works. Returns whether there
        is one."""
        old, files = self.folder, self._open
        assert old is not None
        for spare in atomic_files.spare_folders():
            with suppress(OSError, shutil.Error, ResultsError):
                self.folder, self._open = spare / old.parent.name / old.name, {}
                shutil.copytree(old, self.folder)
                write()
                for file in files.values():
                    file.close()
                shutil.rmtree(old, ignore_errors=True)
                return True
            shutil.rmtree(spare, ignore_errors=True)
        self.folder, self._open = old, files
        return False


def _stream(table: pd.DataFrame) -> Any:
    """Rows as a stream of Arrow."""
    import pyarrow as pa

    # `Table.from_pandas` would also describe each column, which takes as long for a small table.
    columns = {name: pa.array(column.values, from_pandas=True) for name, column in table.items()}
    arrow_table = pa.table(columns)
    size = arrow_table.get_total_buffer_size()
    out = pa.BufferOutputStream()
    options = pa.ipc.IpcWriteOptions(compression="lz4", use_threads=size > THREADS_BYTES)
    with pa.ipc.new_stream(out, arrow_table.schema, options=options) as stream:
        stream.write_table(arrow_table)
    return out.getvalue()
