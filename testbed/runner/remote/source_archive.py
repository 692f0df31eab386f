"""Packs the code that `testbed remote setup` sends: a clone without tests, results and docs.

A wheel has the files of the clone's own folder in `testbed/clone/` (setup.py puts them there).
"""

import io
import tarfile
from collections.abc import Iterator

from testbed.install import commit
from testbed.records import provenance

SUFFIXES = (".py", ".toml", ".csv", ".txt", ".html", ".css", ".js")
"""The suffixes of files that belong to the packages. All other files are caches."""


def pack() -> bytes:
    """Returns an archive of the testbed's code, which `sh setup.sh` turns into a working
    installation."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz", compresslevel=6) as archive:
        for name, data in _read_files():
            add_file(archive, name, data)
    return out.getvalue()


def add_file(
    archive: tarfile.TarFile, name: str, data: bytes, mode: int = 0o644, time_s: float = 0
) -> None:
    """Adds a file to an archive. By default all users may read it."""
    entry = tarfile.TarInfo(name)
    entry.size = len(data)
    entry.mode = mode
    entry.mtime = time_s
    archive.addfile(entry, io.BytesIO(data))


def _read_files() -> Iterator[tuple[str, bytes]]:
    record = f"testbed/{commit.RECORD}"
    for path in provenance.list_source_files(*SUFFIXES):
        name = provenance.get_path_in_clone(path)
        if name != record:
            yield name, path.read_bytes()
    yield record, commit.record().encode()
    for name in commit.SET_UP:
        yield name, commit.set_up_file(name).read_bytes()
