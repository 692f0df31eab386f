"""Finds the user's files of a stored result: the originals, or else a working copy of `sources`.

The user's code may write files, so it does not run inside a stored result.
"""

import hashlib
import os
import shutil
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from testbed.experiment.files.listings import Listing, fingerprint_folder
from testbed.experiment.files.private_files import explain_private
from testbed.experiment.sources import FOLDER, has_digest, hash_file
from testbed.records import atomic_files, run_directory

WORKING_COPIES = ".working-copies"
"""The folder for working copies, inside the results folder."""


class Originals:
    """The user's own files of a stored result."""

    def __init__(self, manifest: Mapping[str, Any], folder: str = "") -> None:
        """`folder` replaces the stored working directory, which may have been moved or cloned."""
        originals: Mapping[str, str] = manifest.get("originals", {})
        self._manifest, self._first_folder = manifest, originals.get(".", "")
        self.folder = folder or self._first_folder
        self.paths = {
            name: self._rebase_path(path) for name, path in originals.items() if name != "."
        }
        """By the name of the copy."""

    def list_data_changes(self) -> Iterator[str]:
        """Yields a message for each data file that the stored runs read, or folder that they
        listed, that has changed since."""
        yield from self.list_edits(self._manifest.get("opened") or {})
        for name, old in self._manifest.get("listed", {}).items():
            new = fingerprint_folder(self._rebase_path(old["folder"]), old["pattern"])
            if change := describe_change(name, old, new):
                yield change

    def list_code_changes(self, exempt: str = "") -> Iterator[str]:
        """Yields a clause for each changed or missing file that is not a data file, except
        `exempt`."""
        return self.list_edits(self.paths.keys() - {exempt, *(self._manifest.get("opened") or ())})

    def list_edits(self, names: Iterable[str]) -> Iterator[str]:
        """Yields a clause for each of the named files that is missing or has changed."""
        digests = self._manifest.get("sources", {}) | self._manifest.get("rewritten", {})
        for name in sorted(self.paths.keys() & names):
            if not os.path.isfile(self.paths[name]):
                yield f"{name} is missing"
            elif not has_digest(Path(self.paths[name]), digests.get(name)):
                yield f"{name} has changed since the stored runs"

    def _rebase_path(self, path: str) -> str:
        if not Path(path).is_relative_to(self._first_folder):
            return path
        return str(self.folder / Path(path).relative_to(self._first_folder))


def describe_change(name: str, old: Listing, new: Listing) -> str:
    """Describes how the files in a folder differ between two listings; "" if they do not."""
    if old["digest"] == new["digest"]:
        return ""
    now = "others" if old["files"] == new["files"] else new["files"]
    files = "file" if old["files"] == 1 else "files"
    return f"{name} matched {old['files']} {files} and matches {now} here"


def make_working_copy(stored_dir: Path, manifest: Mapping[str, Any], results: Path) -> Path:
    """Copies a result's folder `sources` below `results`, so that the user's code can write there,
    and returns the copy's path. The same files give the same path, as `--resume` needs. Private
    files that were added later are only linked."""
    run_directory.check_writable(results)
    source = stored_dir.resolve() / FOLDER
    files = (file for file in source.rglob("*") if file.is_file() or file.is_symlink())
    names = sorted(str(file.relative_to(source)) for file in files if file.suffix != ".pyc")
    kept = {
        n for n in names if (source / n).is_file() and not explain_private(source / n, [source])
    }
    kept |= manifest.get("sources", {}).keys() - manifest.get("not_copied", {}).keys()
    digests = {name: hash_file(source / name) for name in names if name in kept}
    key = hashlib.sha256(ascii((source, names, digests)).encode()).hexdigest()[:12]
    copy = results.resolve() / WORKING_COPIES / key / FOLDER
    with atomic_files.catch_write_errors(copy):
        for name in (".", *manifest.get("written", ()), *map(os.path.dirname, names)):
            if (copy / name).resolve().is_relative_to(copy):
                atomic_files.make_folder(copy / name)
        for name in names:
            if name in kept and hash_file(copy / name) != digests[name]:
                atomic_files.chown_to_sudo_user(Path(shutil.copy(source / name, copy / name)))
            elif not os.path.lexists(copy / name):
                (copy / name).symlink_to(source / name)
    return copy
