"""Packs an experiment for a remote machine, and unpacks the run directory that comes back.

The files of the user's own protocols are sent with the experiment. The remote copies are deleted
soon, so the manifest of the run gets the original paths again.
"""

import hashlib
import io
import json
import os
import pickle
import re
import tarfile
import warnings
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from agents import opened_files
from testbed.errors import Notice
from testbed.experiment import fresh_imports
from testbed.experiment.files import user_modules
from testbed.experiment.files.private_files import SECRET
from testbed.experiment.programs import catalog, program_files
from testbed.experiment.programs.description import MAELSTROM
from testbed.experiment.sources import FOLDER, Sources
from testbed.records import atomic_files, provenance, run_directory
from testbed.runner.remote import source_archive
from testbed.runner.remote.errors import RemoteError
from testbed.runner.remote.job import FILE, Job

ABOUT = "about.json"

_NAME = re.compile(r"\w[\w.-]*")
"""The names that are accepted from another machine for an experiment and a run."""


def pack(job: Job, said: set[str] | None = None) -> bytes:
    """Returns a job as a tar.gz archive, with the files of the user's protocols. Warns of files
    that are not sent; `said` collects the warnings, so that none is given twice."""
    try:
        return _build_archive(job, set() if said is None else said)
    except OSError as error:
        raise RemoteError(f"{error.filename}: {error.strerror}, so it cannot be sent") from error


def _build_archive(job: Job, said: set[str]) -> bytes:
    files: dict[str, Path] = {}
    moved = {}
    for source in dict.fromkeys(cell.protocol_source for cell in job.experiment.cells):
        if source.startswith(f"{MAELSTROM}:"):
            raise RemoteError(
                f"{source}: cannot tell which files it needs; describe the node in a TOML file, "
                'start = ["{here}/my-node"], which is sent with the files that it names'
            )
        if os.path.isabs(source):
            protocol = Path(os.path.normpath(source))
            if protocol.suffix.lower() == ".toml":
                places = _choose_program_files(protocol, said)
            else:
                places = _choose_protocol_files(protocol, job.experiment.sources, said)
            moved[source] = places[protocol]
            files |= {place: path for path, place in places.items()}
    cells = (
        replace(cell, protocol_source=moved.get(cell.protocol_source, cell.protocol_source))
        for cell in job.experiment.cells
    )
    sent = replace(job, experiment=replace(job.experiment, cells=tuple(cells)))
    settings = json.dumps(job.experiment.manifest(), sort_keys=True, default=str)
    about = {
        "experiment": job.experiment.name,
        "started": datetime.now(UTC).isoformat(timespec="seconds"),
        "sources": {place: source for source, place in moved.items()},
        "seed": job.seed,
        "name": job.experiment.origin.get("name"),
        "settings": hashlib.sha256(settings.encode()).hexdigest(),
        "code": provenance.code_hash(files.values()),
    }
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as archive:
        source_archive.add_file(archive, ABOUT, json.dumps(about).encode())
        source_archive.add_file(archive, FILE, pickle.dumps(sent))
        for place, path in files.items():
            state = path.stat()
            mode = state.st_mode & 0o777
            source_archive.add_file(archive, place, path.read_bytes(), mode, state.st_mtime)
    return out.getvalue()


def _choose_protocol_files(protocol: Path, sources: Sources, said: set[str]) -> dict[Path, str]:
    """Maps a protocol's file, its neighbours and the data files that it has opened so far to their
    paths in the job's folder."""
    catalog.load(str(protocol))  # loading a sweep's later trials has forgotten this one's files
    fresh_imports.check_variables(str(protocol))
    readers = catalog.list_code_files(str(protocol))
    neighbours = {}
    for path in user_modules.select_neighbours(protocol, [*map(Path, readers[1:])]):
        if (name := sources.names.get(path.resolve(), "")) in sources.contents:
            neighbours[path] = name
    if modules := ", ".join(file for file in readers[1:] if Path(file) not in neighbours):
        remedy = "make them importable on the other machine"
        _warn_once(f"{protocol.name} is sent without {modules}; {remedy}", said)
    opened = {
        Path(path).resolve() for file in readers for path in opened_files.list_opened_files(file)
    }
    data = {path: name for path, name in sources.list_opened().items() if path in opened}
    for path, name in [*data.items()]:
        if reason := sources.reasons.get(name):
            problem = f"{protocol.name} reads {name}, which is not sent ({reason})"
            if not os.path.isabs(name):
                remedy = "use a world-readable, non-hidden file in its folder"
                if reason == SECRET:
                    remedy = "keep it outside your folder, at the same path on both machines"
                raise RemoteError(f"{problem}; {remedy}")
            _warn_once(f"{problem}; put it at that path on the other machine", said)
            del data[path]
    names = data | neighbours | {protocol: sources.names.get(protocol, protocol.name)}
    return {path: f"{FOLDER}/{name}" for path, name in names.items()}


def _warn_once(notice: str, said: set[str]) -> None:
    if notice and notice not in said:
        said.add(notice)
        warnings.warn(notice, Notice, stacklevel=1)


def _choose_program_files(protocol: Path, said: set[str]) -> dict[Path, str]:
    """Maps the files that are sent with a program to their paths in the job's folder."""
    files, notice = program_files.choose_files_to_send(protocol)
    _warn_once(notice, said)
    # Files beside two protocols may have the same name, so each has its own folder.
    folder = f"protocols/{hashlib.sha256(bytes(protocol)).hexdigest()[:8]}"
    top = os.path.commonpath([file.parent for file in files])
    return {file: f"{folder}/{file.relative_to(top)}" for file in sorted(files)}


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
        _restore_source_paths(directory.partial / run_directory.MANIFEST, about["sources"])
        return directory.finish()


def safe_path(folder: Path, file: str) -> Path:
    """Returns the path of `file` below `folder`, and makes the folders above it. Another machine
    has chosen the name, so one that could leave `folder` raises `RemoteError`."""
    if "\0" in file or {"", ".", ".."} & {*file.split("/")}:
        raise RemoteError(f"{file!r}: not the name of a file in a run directory")
    path = folder / file
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def _restore_source_paths(manifest: Path, sources: dict[str, str]) -> None:
    if not sources:
        return
    document = json.loads(manifest.read_text())
    for cell in document["experiment"]["cells"]:
        for source, path in sources.items():
            if cell["protocol_source"].endswith(source):
                cell["protocol_source"] = path
    atomic_files.write_atomically(manifest, json.dumps(document, indent=2, sort_keys=True) + "\n")
