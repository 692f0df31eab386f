"""Sends an experiment to a remote machine, follows it, and fetches its run directory.

The remote process does not depend on the connection. If the connection breaks, this module connects
again, and continues to read the job's log where it stopped. It checks the hash of a run directory
before the rename that completes the copy. Only then does it remove the remote directory.
"""

import hashlib
import io
import json
import secrets
import shlex
import sys
import tarfile
import time
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from testbed.errors import TestbedError, UsageError
from testbed.experiment import Experiment
from testbed.progress import Progress, relay_progress
from testbed.records import provenance, run_directory
from testbed.records.atomic_files import ResultsError
from testbed.runner.remote import job_archive, source_archive, ssh_endpoint
from testbed.runner.remote.connection import Connection, connect
from testbed.runner.remote.errors import LostError, RemoteError, UnreachableError
from testbed.runner.remote.job import Job
from testbed.runner.remote.machines import Machine
from testbed.runner.seeded_loading import has_random_network

PATIENCE_S = 300.0
"""For this long, the command tries to connect again each time the connection breaks. The remote
run continues in any case."""

_PAUSE_S = 2.0

_FRUITLESS = 10
"""A request that loses so many connections in a row without progress would fail for ever."""

_SAME = {"settings": "setting", "code": "code", "seed": "--seed", "name": "--name"}
"""What must be equal so that a command continues a job, in words."""


@run_directory.expect_verdicts()
def run(
    machine: Machine,
    experiment: Experiment,
    *,
    seed: int | None,
    command: Sequence[str],
    folder: Path,
    progress: Progress,
    resume: bool = False,
) -> Path:
    """Runs an experiment on a remote machine. Returns the copy of its run directory below `folder`.

    Ctrl-C also ends the remote run. Its finished cells stay there, and `resume` continues after
    them. Raises `RemoteError` if the run cannot be started, if it fails, or if the connection stays
    lost.
    """
    name = f"{datetime.now(UTC).strftime('%Y%m%dT%H%M%S')}-{secrets.token_hex(4)}"
    line = _Reconnector(machine)
    job = Job(experiment, secrets.randbits(32) if seed is None else seed, tuple(command))
    data = job_archive.pack(job)
    line()  # a Ctrl-C during the login has nothing to end
    try:
        # These requests are repeated if the connection breaks. The job still starts only once.
        if resume:
            name = _find_resumable_job(line, data, seed is None, has_random_network(experiment))
            line.ask("start", name, provenance.code_hash(), "again")
        else:
            line.ask("start", name, provenance.code_hash(), data=data)
        return follow_job(line, name, folder, progress)
    except KeyboardInterrupt as interrupt:
        _end_job(line, name, interrupt)
        raise
    finally:
        line.close()


def _find_resumable_job(line: _Reconnector, data: bytes, any_seed: bool, is_random: bool) -> str:
    """Returns the name of the newest remote job that equals the job in the archive `data`. Raises
    `UsageError` if there is none."""
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        about = archive.extractfile(job_archive.ABOUT)
        assert about is not None
        wanted = json.load(about)
    is_omitted = {"seed": any_seed, "name": not wanted["name"]}
    same = [key for key in _SAME if not is_omitted.get(key)]
    there, others, seeds = line.ask("look"), [], []
    jobs = {job["id"]: job for job in (*there["jobs"], *there["interrupted"])}
    for name, job in sorted(jobs.items(), reverse=True):
        if job.get("experiment") == wanted["experiment"]:
            others.append(", ".join(_SAME[key] for key in same if job.get(key) != wanted[key]))
            seeds.append(job.get("seed"))
            if not others[-1]:
                return str(name)
    run = f"run of {wanted['experiment']} on {line.machine.name}"
    if others:
        remedy = "use the same value, or start without --resume"
        if any_seed and is_random:
            remedy = f"your network is random, so add its --seed {seeds[0]}"
        raise UsageError(f"--resume: the {run} was started with a different {others[0]}; {remedy}")
    raise UsageError(f"--resume: there is no unfinished {run}; start without --resume")


def _end_job(line: _Reconnector, name: str, cause: BaseException) -> None:
    """Ends a remote job. If it has results, they stay on the machine, and a note on the exception
    `cause` says so."""
    if line.ask("end", name, "keep")["kept"]:
        kept = f"finished runs are kept on {line.machine.name}"
        cause.add_note(f"{kept}; to continue, repeat `testbed remote run` with --resume")


@run_directory.expect_verdicts()
def fetch(machine: Machine, folder: Path, progress: Progress) -> list[Path]:
    """Waits for the remote run in progress, if there is one, and fetches all finished runs.

    Of a failed run, only finished cells stay on the remote machine. If all runs have failed, raises
    a `RemoteError` with the reason.
    """
    line = _Reconnector(machine)
    fetched, failures = [], []
    try:
        for job in line.ask("look")["jobs"]:
            try:
                fetched.append(follow_job(line, job["id"], folder, progress))
            except LostError:
                raise
            except RemoteError as error:
                failures.append(error)
    except KeyboardInterrupt:
        print(f"testbed: the run on {machine.name} continues", file=sys.stderr)
        raise
    finally:
        line.close()
    if failures and not fetched:
        raise failures[-1]
    return fetched


def stop(machine: Machine) -> int:
    """Ends the runs in progress on a machine. Returns their number."""
    with connect(machine) as connection:
        running = [job["id"] for job in connection.ask("look")["jobs"] if job["alive"]]
        for name in running:
            connection.ask("end", name, "keep")
    return len(running)


class _Reconnector:
    """A connection that is made again if it breaks."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.losses = 0
        """The connections that the current request has lost since it last made progress."""
        self._connection: Connection | None = None

    def __call__(self) -> Connection:
        if self._connection is None:
            self._connection = connect(self.machine)
        return self._connection

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def ask(self, request: str, *arguments: str, data: bytes = b"") -> dict[str, Any]:
        return self.retry(lambda: self().ask(request, *arguments, data=data))

    def retry[Answer](self, request: Callable[[], Answer]) -> Answer:
        """Returns the result of `request`, which is repeated if the connection breaks.

        If the first connection fails, that is an error at once.
        """
        lost_at, self.losses = None, 0
        while True:
            try:
                return request()
            except LostError as error:
                failure: RemoteError = error
                lost_at = time.monotonic()
                self.losses += 1
                if self.losses == 1:
                    text = "connection lost; any remote run continues; reconnecting"
                    print(f"testbed: {self.machine.name}: {text}", file=sys.stderr)
            except UnreachableError as error:
                if lost_at is None:
                    raise
                failure = error
            self.close()
            if time.monotonic() - lost_at > PATIENCE_S or self.losses == _FRUITLESS:
                pick_up = f"fetch the run later: testbed remote fetch {self.machine.name}"
                raise LostError(f"{failure}; {pick_up}") from failure
            time.sleep(_PAUSE_S)


def follow_job(line: _Reconnector, name: str, folder: Path, progress: Progress) -> Path:
    """Shows the log of a job until the job ends, and fetches its run. Raises `RemoteError` if the
    job has failed."""
    log = _Log(progress)

    def relay_log() -> None:
        _, blocks = line().stream("follow", name, str(log.offset))
        for block in blocks:
            line.losses = 0
            log.relay_block(block)

    line.retry(relay_log)
    job = next((job for job in line.ask("look")["jobs"] if job["id"] == name), None)
    if job is None or "run" not in job:
        problem = job["error"] if job else "the run was stopped by `testbed remote stop`"
        failure = RemoteError(f"{line.machine.name}: {problem}")
        _end_job(line, name, failure)
        raise failure
    try:
        path = line.retry(lambda: _fetch_run(line(), job, folder))
    except ResultsError as error:
        kept = (
            f"the run is kept on {line.machine.name}; download it with: testbed remote fetch "
            f"{line.machine.name}"
        )
        raise error.with_hint(kept) from error
    line.ask("end", name)
    return path


class _Log:
    """The log of a job. Lines about progress move the progress bar, and all others are printed."""

    def __init__(self, progress: Progress) -> None:
        self.offset = 0
        self._progress = progress
        self._partial_line = b""

    def relay_block(self, block: bytes) -> None:
        output = block.replace(ssh_endpoint.BEAT, b"")
        self.offset += len(output)
        *lines, self._partial_line = (self._partial_line + output).split(b"\n")
        for line in lines:
            text = line.decode(errors="replace")
            if not relay_progress(text, self._progress):
                print(text, file=sys.stderr)


def _fetch_run(connection: Connection, job: dict[str, Any], folder: Path) -> Path:
    """Copies a run directory. Raises `LostError` if not all of it has arrived."""

    def write_files(partial: Path) -> None:
        document, blocks = connection.stream("results", job["id"])
        digest, rest = hashlib.sha256(), _Reader(blocks, connection.machine.name)
        for file, size in document["files"]:
            with open(job_archive.safe_path(partial, file), "wb") as copy:
                for block in rest.read(size):
                    digest.update(block)
                    copy.write(block)
        if b"".join(rest.read(64)) != digest.hexdigest().encode():
            raise LostError(
                f"{connection.machine.name}: the results were corrupted in transit; try again"
            )

    return job_archive.receive(folder, job, job["run"], write_files)


class _Reader:
    """Reads exact numbers of bytes from blocks of any size."""

    def __init__(self, blocks: Iterator[bytes], machine: str) -> None:
        self._blocks = blocks
        self._machine = machine
        self._rest = b""

    def read(self, size: int) -> Iterator[bytes]:
        while size > 0:
            block = self._rest or next(self._blocks, b"")
            if not block:
                raise LostError(
                    f"{self._machine}: the download of the results was incomplete; try again"
                )
            wanted, self._rest = block[:size], block[size:]
            size -= len(wanted)
            yield wanted


def set_up(machine: Machine, execute: Callable[[Connection, str], int]) -> None:
    """Copies the code of this testbed to a machine, and sets it up.

    `execute` runs a command on that machine, shows its output to the user, and returns its status.
    """
    with connect(machine) as connection:
        folder = connection.ask("install", data=source_archive.pack())["folder"]
        status = execute(connection, f"sh {shlex.quote(folder)}/setup.sh --all")
        if status:
            raise TestbedError(f"{machine.name}: setup.sh exited with status {status}; see above")
        connection.ask("finish", provenance.code_hash())
