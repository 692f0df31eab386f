"""Reads the files of a class from a folder or a zip archive, and from students' archives in it.

Archives are read in memory and never unpacked, so no path in them can lead to another place.
"""

import io
import os
import re
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO, NamedTuple
from zipfile import ZIP_DEFLATED, ZIP_STORED, BadZipFile, ZipFile, ZipInfo

from testbed.errors import UsageError

KEPT = ".grades"
"""The grader's cache. A folder that has it holds grades, and is no student's."""
MB = 1_000_000
FILE_MB = {".py": 1, ".txt": 1, ".yml": 100, ".zip": 100}
"""The files that are read, and their largest sizes: solutions, receipts, names and archives."""
CLASS_MB = 2000
"""The most that the archive of a class may hold, and the most that is kept in memory."""
IGNORED = re.compile(r"\..*|__.*|venv|site-packages|node_modules|Thumbs\.db|desktop\.ini")
UNREADABLE = (OSError, ValueError, EOFError, RuntimeError, BadZipFile, zlib.error)
ENCRYPTED, UTF_8 = 0x1, 0x800
"""Flags of an archive's entry."""


class Upload(NamedTuple):
    """A file, or an empty folder. A student's archive counts as a folder in the path."""

    path: PurePosixPath
    data: bytes = b""
    problem: str = ""
    """Why it could not be read."""
    is_folder: bool = False


def read_uploads(source: Path) -> list[Upload]:
    """Returns the files and empty folders of a folder or zip archive, sorted. Raises `UsageError`.

    It skips hidden names, names that begin with `__`, libraries, `Thumbs.db` and `desktop.ini`, and
    subfolders on disk that hold the grader's cache. A student's archive is replaced by its .py
    files. Only .py, .txt and .yml files have their `data`.
    """
    if not os.path.isdir(source) and source.suffix.lower() != ".zip":
        raise UsageError(
            f"{source}: not a folder or a .zip file; specify the one that contains the solutions"
        )
    uploads, size, top = [], 0, PurePosixPath()
    try:
        for upload in _read_folder(source, top) if source.is_dir() else _read_archive(source, top):
            uploads.append(upload)
            if (size := size + len(upload.data)) > CLASS_MB * MB:
                raise ValueError(f"contains over {CLASS_MB:,} MB; split it into smaller parts")
    except UNREADABLE as error:
        raise UsageError(f"{source}: {_describe_error(error)}") from error
    return sorted(uploads)


def _read_folder(folder: Path, place: PurePosixPath, cloned: bool = False) -> Iterator[Upload]:
    cloned = cloned or bool(place.parts and (folder / ".git").exists())
    entries = [entry for entry in folder.iterdir() if not IGNORED.fullmatch(entry.name)]
    if place.parts and not entries:
        yield Upload(place, is_folder=True)
    for entry in entries:
        path = place / os.fsencode(entry.name).decode(errors="replace")
        try:
            # A link that a student has committed could lead to the work of another.
            if entry.is_symlink() and (cloned or (place.parts and entry.is_dir())):
                yield Upload(path, problem="is a link; submit the file itself")
            elif entry.is_file():
                yield from _read_file(path, partial(_open_binary, entry))
            elif not (entry / KEPT).exists():
                yield from _read_folder(entry, path, cloned)
        except OSError as error:
            yield Upload(path, problem=_describe_error(error))


def _open_binary(file: Path) -> IO[bytes]:
    return file.open("rb")


def _read_archive(file: Path | IO[bytes], place: PurePosixPath) -> Iterator[Upload]:
    most_mb = FILE_MB[".zip"] if place.parts else CLASS_MB
    with ZipFile(file) as archive:
        entries = {
            _decode_entry_path(entry): entry for entry in archive.infolist() if not entry.is_dir()
        }
        wanted = [path for path in entries if not any(map(IGNORED.fullmatch, path.parts))]
        if sum(entries[path].file_size for path in wanted) > most_mb * MB:
            raise ValueError(f"contains over {most_mb:,} MB; remove the large files")
        for path in wanted:
            entry = entries[path]
            # Python cannot limit how much the other methods decompress.
            if entry.flag_bits & ENCRYPTED or entry.compress_type not in (ZIP_STORED, ZIP_DEFLATED):
                raise ValueError(
                    "is encrypted or uses an unsupported compression method; create a plain zip "
                    "file"
                )
            if not place.parts:
                # A damaged download must not cost a student points, so errors end the command.
                yield from _read_file(path, partial(archive.open, entry))
            elif path.suffix.lower() == ".py":
                yield from _read_file(place / path, partial(archive.open, entry))
        if not place.parts:
            yield from _list_empty_folders(archive, wanted)


def _list_empty_folders(archive: ZipFile, files: list[PurePosixPath]) -> list[Upload]:
    """Returns the archive's folders that are empty, or have only ignored files."""
    folders: set[PurePosixPath] = set()
    for entry in archive.infolist():
        with suppress(ValueError):  # some programs write an entry for the top folder, "/"
            path = _decode_entry_path(entry)
            folders.update(path.parents, [path] if entry.is_dir() else [])
    folders = {path for path in folders if not any(map(IGNORED.fullmatch, path.parts))}
    filled = {path.parent for path in (*folders, *files)}
    return [Upload(path, is_folder=True) for path in folders - filled]


def _decode_entry_path(entry: ZipInfo) -> PurePosixPath:
    name = entry.filename
    if not entry.flag_bits & UTF_8:  # many programs write UTF-8 without saying so
        with suppress(UnicodeError):
            name = name.encode("cp437").decode()
    path = PurePosixPath(name.replace("\\", "/"))
    if path.is_absolute() or ".." in path.parts or not path.parts:
        raise ValueError(
            f"the path {name!r} points outside the archive; create the archive from inside its "
            "folder"
        )
    return path


def _read_file(path: PurePosixPath, opened: Callable[[], IO[bytes]]) -> list[Upload]:
    suffix = path.suffix.lower()
    if suffix not in FILE_MB:
        return [Upload(path)]
    with opened() as file:
        data = file.read(FILE_MB[suffix] * MB + 1)
    if len(data) > FILE_MB[suffix] * MB:
        return [Upload(path, problem=f"is larger than {FILE_MB[suffix]} MB; submit a smaller file")]
    if suffix != ".zip":
        return [Upload(path, data)]
    try:
        return [*_read_archive(io.BytesIO(data), path)] or [Upload(path, problem="has no .py file")]
    except UNREADABLE as error:
        return [Upload(path, problem=_describe_error(error))]


def _describe_error(error: Exception) -> str:
    if isinstance(error, (BadZipFile, EOFError, zlib.error)):
        return "is not a valid zip file; create or download it again"
    return getattr(error, "strerror", None) or str(error)
