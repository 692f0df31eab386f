"""Packs an experiment for a remote machine, and unpacks the run directory that comes back.

The files of the user's own protocols are sent with the experiment. The remote copies are deleted
soon, so the manifest of the run gets the original paths again.
"""

from __future__ import annotations

import hashlib
import io
import json
import pickle
import re
import tarfile
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from testbed.experiment.programs.description import MAELSTROM
from testbed.records import atomic_files, run_directory
from testbed.runner.remote import source_archive
from testbed.runner.remote.errors import RemoteError
from testbed.runner.remote.job import FILE, Job

ABOUT = "about.json"

_NAME = re.compile(r"\w[\w.-]*")
"""The names that are accepted from another machine for files and folders."""


def pack(job: Job) -> bytes:
    """The archive of a job's folder."""
    cells, files = [], {}
    for cell in job.experiment.cells:
        if cell.protocol_source.startswith(f"{MAELSTROM}:"):
            raise RemoteError(
                f"{cell.protocol_source}: its files are unknown; describe the node in a TOML file, "
                'start = ["{here}/my-node"], which is sent with the files that it names'
            )
        path = Path(cell.protocol_source)
        if path.is_absolute():
            # Files beside two protocols may have the same name, so each has its own folder.
            source = f"protocols/{hashlib.sha256(str(path).encode()).hexdigest()[:8]}/{path.name}"
            files[source] = path
            files |= _named(path, source)
            cell = replace(cell, protocol_source=source)
        cells.append(cell)
    sent = replace(job, experiment=replace(job.experiment, cells=tuple(cells)))
    about = {
        "experiment": job.experiment.name,
        "started": datetime.now(UTC).isoformat(timespec="seconds"),
        "sources": {source: str(path) for source, path in files.items()},
    }
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as archive:
        source_archive.add(archive, FILE, pickle.dumps(sent))
        source_archive.add(archive, ABOUT, json.dumps(about).encode())
        for source, path in files.items():
            source_archive.add(archive, source, path.read_bytes(), path.stat().st_mode & 0o777)
    return out.getvalue()


def _named(program: Path, source: str) -> dict[str, Path]:
    """The files that a program's description names with `{here}`. The keys are their paths in the
    job's folder."""
    if program.suffix != ".toml":
        return {}
    names = re.findall(r"\{here\}/([\w./-]+)", program.read_text(encoding="utf-8"))
    files = {f"{source.rpartition('/')[0]}/{name}": program.parent / name for name in names}
    return {place: path for place, path in files.items() if path.is_file() and ".." not in place}


def receive(folder: Path, about: dict[str, Any], run: str, fill: Callable[[Path], object]) -> Path:
    """Copies a run directory from a remote machine to a place below `folder`, completely or not at
    all. Returns its path.

    `about` is the content of the job's file `about.json`, and `run` the remote path of the
    directory. `fill` writes the files into a folder. It is not called if the run was copied before.
    """
    experiment, name = str(about["experiment"]), Path(run).name
    seed = name.rpartition("-")[2]
    if not (_NAME.fullmatch(experiment) and _NAME.fullmatch(name) and seed.isdecimal()):
        raise RemoteError(f"{run!r}: not the name of a run directory")
    if run_directory.is_complete_run(folder / experiment / name):
        return folder / experiment / name
    with run_directory.new_run(folder, experiment, int(seed), name) as directory:
        with atomic_files.catch_write_errors(directory.partial):
            fill(directory.partial)
        _rename_sources(directory.partial / run_directory.MANIFEST, about["sources"])
        return directory.finish()


def safe_path(folder: Path, file: str) -> Path:
    """The path for a file below `folder`; makes the folders above it. Another machine has chosen
    the name, so it is checked."""
    if not all(map(_NAME.fullmatch, file.split("/"))):
        raise RemoteError(f"{file!r}: not the name of a file in a run directory")
    path = folder / file
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def _rename_sources(manifest: Path, sources: dict[str, str]) -> None:
    if not sources:
        return
    document = json.loads(manifest.read_text())
    for cell in document["experiment"]["cells"]:
        for source, path in sources.items():
            if cell["protocol_source"].endswith(source):
                cell["protocol_source"] = path
    atomic_files.write_atomically(manifest, json.dumps(document, indent=2, sort_keys=True) + "\n")
