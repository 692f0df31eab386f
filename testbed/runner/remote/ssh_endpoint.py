"""Handles a request on a remote machine. The text of this script is sent with each request.

The machine's own Python runs it. It needs Python 3.7 and the standard library, so it works before
the testbed is set up there. The arguments name the request, and its data comes on standard input.
The script first prints the line `GREETING`, because a shell's start-up files may print something
before the answer.

Each job has a folder `jobs/ID`. `job.pickle` and the user's files were sent with it, `log` has its
output, and `ended.json` has its result. The job holds a lock on its folder as long as it runs.
A job that was ended with finished cells waits in `interrupted/ID` until it is started again.
"""

from __future__ import annotations

import errno
import fcntl
import glob
import hashlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

HOME = os.path.expanduser("~/.local/share/gossip-testbed")
CODE = os.path.join(HOME, "code")
JOBS = os.path.join(HOME, "jobs")
_INTERRUPTED = os.path.join(HOME, "interrupted")
STAMP = os.path.join(CODE, ".code")
"""The file with the hash of the code. It exists only if the set-up was finished."""

GREETING = b"\ngossip-testbed answers:\n"
BEAT = b"\0"
"""This byte is sent while a job prints nothing. A connection without it is taken for dead."""

BEAT_S = 2.0

END_S = 60.0
"""The time that a job has to end after Ctrl-C. Its lab may take up to 45 s on a busy machine."""

FREE_MB = {"install": 1500, "start": 100}
"""The free disk space that a request needs. A set-up that fetches Python takes some 1,200 MB."""


class Refused(Exception):
    """An error whose text the user sees. In it, {machine} stands for the name that the user gave
    this machine."""


def look() -> None:
    """Replies with the installed code's hash, the jobs, and the interrupted jobs, oldest first."""
    with _lock_jobs():
        jobs = [_describe_job(name) for name in _list_jobs()]
        interrupted = [
            _read_about_file(os.path.join(_INTERRUPTED, name)) for name in _list_jobs(_INTERRUPTED)
        ]
    answer({"code": _read_text_or_empty(STAMP), "jobs": jobs, "interrupted": interrupted})


def install() -> None:
    """Replaces the code by the archive on standard input. The new code is used after `finish`."""
    _check_idle()
    _check_disk_space("install")
    new = os.path.join(HOME, ".partial-code")
    shutil.rmtree(new, ignore_errors=True)
    os.makedirs(new)
    _unpack_stdin(new)
    os.makedirs(CODE, exist_ok=True)
    if os.path.exists(STAMP):
        os.remove(STAMP)
    for name in os.listdir(new):
        old = os.path.join(CODE, name)
        if os.path.isdir(old):
            shutil.rmtree(old)
        os.replace(os.path.join(new, name), old)
    os.rmdir(new)
    answer({"folder": CODE})


def worker_setup(code: str) -> None:
    """Answers with what a worker of a cluster needs: the folder of the code, and a free port."""
    _check_code(code)
    with socket.socket() as server:  # Python 3.7 has no `create_server`
        server.bind(("127.0.0.1", 0))
        answer({"folder": CODE, "port": server.getsockname()[1]})


def finish(code: str) -> None:
    """Completes the set-up by recording `code`, the hash of the installed code."""
    with open(STAMP + ".new", "w") as stamp:
        stamp.write(code)
    os.replace(STAMP + ".new", STAMP)
    answer({})


def start(name: str, code: str, again: str = "") -> None:
    """Starts a job from the archive on standard input, unless it exists already. `code` must be the
    hash of the installed code. With `again`, it resumes an interrupted job in its old folder."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # from here on, the connection may break
    folder = os.path.join(JOBS, name)
    if not os.path.isdir(folder) or (again and not _is_job_alive(name)):
        _check_code(code)
        _check_idle()
        _check_disk_space("start")
        if again:
            _admit_job(name, os.path.join(_INTERRUPTED, name))
        else:
            new = os.path.join(JOBS, ".partial-" + name)
            os.makedirs(new, exist_ok=True)
            _unpack_stdin(new)
            try:
                _admit_job(name, new)
            finally:
                shutil.rmtree(new, ignore_errors=True)
    answer({})


def _admit_job(name: str, source: str) -> None:
    """Moves the folder `source` among the jobs and launches it, unless the job runs or is done."""
    folder = os.path.join(JOBS, name)
    with _lock_jobs():
        if _is_job_alive(name):
            return
        _check_idle()  # another job may have started since the first check
        if not os.path.isdir(folder):
            os.rename(source, folder)
        if "run" not in _describe_job(name):
            _launch_job(folder)


def _launch_job(folder: str) -> None:
    lock = os.open(folder, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    with suppress(FileNotFoundError):
        os.remove(os.path.join(folder, "ended.json"))
    python = os.path.join(CODE, ".venv", "bin", "python")
    with open(os.path.join(folder, "log"), "wb") as log:
        job = subprocess.Popen(
            [python, "-m", "testbed.runner.remote.job", folder],
            cwd=CODE,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            pass_fds=[lock],  # the lock ends with the last process that has it
            start_new_session=True,
        )
    with open(os.path.join(folder, "pid"), "w") as pid:
        pid.write(str(job.pid))


def follow(name: str, offset: str) -> None:
    """Sends the log of a job from a position on, until the job ends."""
    answer({})
    # Another command may have stopped and removed the job already.
    with suppress(FileNotFoundError), open(os.path.join(JOBS, name, "log"), "rb") as log:
        log.seek(int(offset))
        beat = time.monotonic()
        while True:
            alive = _is_job_alive(
                name
            )  # before the log is read, so that its last line is not missed
            output = log.read(65536).replace(BEAT, b" ")
            if output or time.monotonic() - beat > BEAT_S:
                send(output or BEAT)
                beat = time.monotonic()
            elif not alive:
                return
            else:
                time.sleep(0.1)


def results(name: str) -> None:
    """Sends the files of a finished run: their names and sizes, their contents, and a hash of the
    contents."""
    job = _describe_job(name)
    if "run" not in job:
        raise Refused("this job has no run to fetch")
    run = job["run"]
    paths = [os.path.join(folder, name) for folder, _, names in os.walk(run) for name in names]
    files = sorted(os.path.relpath(path, run) for path in paths if not os.path.islink(path))
    answer({"files": [[each, os.path.getsize(os.path.join(run, each))] for each in files]})
    digest = hashlib.sha256()
    for each in files:
        with open(os.path.join(run, each), "rb") as file:
            for block in iter(lambda: file.read(65536), b""):
                digest.update(block)
                send(block)
    send(digest.hexdigest().encode())


def end(name: str, keep: str = "") -> None:
    """Ends a job as Ctrl-C would, and removes it. With `keep`, a job with results is put aside
    instead. Answers whether it is kept."""
    folder, aside = os.path.join(JOBS, name), os.path.join(_INTERRUPTED, name)
    with _lock_jobs():
        if _is_job_alive(name):
            _interrupt_job(name)
        if keep and _has_results(folder):
            os.makedirs(_INTERRUPTED, exist_ok=True)
            os.rename(folder, aside)
        elif os.path.isdir(folder):
            shutil.rmtree(folder)
    answer({"kept": os.path.isdir(aside)})


def _interrupt_job(name: str) -> None:
    """Sends SIGINT to a job, and waits until its last process has ended."""
    deadline = time.monotonic() + END_S
    with suppress(ProcessLookupError):  # only its children may be left
        os.kill(int(_read_text_or_empty(os.path.join(JOBS, name, "pid"))), signal.SIGINT)
    while _is_job_alive(name):
        if time.monotonic() > deadline:
            raise Refused(f"{name} did not stop; kill its process on that machine")
        _pause()


@contextmanager
def _lock_jobs() -> Iterator[None]:
    """Lets one request at a time list, launch or end jobs. Otherwise a job that is about to be
    launched or removed would be listed as failed."""
    if not os.path.isdir(JOBS):
        yield
        return
    lock = os.open(JOBS, os.O_RDONLY)
    try:
        while not _try_lock(lock, fcntl.LOCK_EX):
            _pause()
        yield
    finally:
        os.close(lock)


def _try_lock(descriptor: int, kind: int) -> bool:
    try:
        fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _pause() -> None:
    with suppress(OSError):  # the client ignores this line, but would not accept silence
        os.write(1, b"\n")
    time.sleep(0.1)


def _has_results(folder: str) -> bool:
    """Returns whether a job has a run directory, whole or unfinished."""
    return bool(glob.glob(os.path.join(glob.escape(folder), "results", "*", "*", "*")))


def _unpack_stdin(folder: str) -> None:
    with tarfile.open(fileobj=sys.stdin.buffer, mode="r|gz") as archive:
        if hasattr(tarfile, "data_filter"):
            archive.extraction_filter = tarfile.data_filter
        archive.extractall(folder)


def _list_jobs(folder: str = JOBS) -> list[str]:
    names = os.listdir(folder) if os.path.isdir(folder) else []
    return sorted(name for name in names if not name.startswith("."))


def _read_about_file(folder: str) -> dict[str, Any]:
    about = json.loads(_read_text_or_empty(os.path.join(folder, "about.json")) or "{}")
    return {"id": os.path.basename(folder), **about}


def _describe_job(name: str) -> dict[str, Any]:
    folder = _find_job_folder(name)
    alive = _is_job_alive(name)
    job = {"alive": alive, **_read_about_file(folder)}
    ended = _read_text_or_empty(os.path.join(folder, "ended.json"))
    if ended:
        job.update(json.loads(ended))
    elif not alive:
        job["error"] = "its process was killed, or the machine was switched off; run it again"
    return job


def _find_job_folder(name: str) -> str:
    folder = os.path.join(JOBS, name)
    if not os.path.isdir(folder):
        raise Refused("no such job " + name)
    return folder


def _is_job_alive(name: str) -> bool:
    try:
        lock = os.open(os.path.join(JOBS, name), os.O_RDONLY)
    except FileNotFoundError:  # it has been ended and removed
        return False
    try:
        return not _try_lock(lock, fcntl.LOCK_SH)  # another request may test it at the same time
    finally:
        os.close(lock)


def _check_code(code: str) -> None:
    stamp = _read_text_or_empty(STAMP)
    if stamp != code:
        what = "has a different version of the testbed" if stamp else "is not set up"
        raise Refused(what + "; testbed remote setup {machine}")


def _check_idle() -> None:
    for name in _list_jobs():
        if _is_job_alive(name):
            wait = "wait for it: testbed remote fetch {machine}"
            raise Refused(f"busy with {_describe_job(name)['experiment']}; {wait}")


def _check_disk_space(request: str) -> None:
    os.makedirs(HOME, exist_ok=True)
    free_mb = shutil.disk_usage(HOME).free // 2**20
    if free_mb < FREE_MB[request]:
        needed = f"only {free_mb} MB of disk space is free, but {FREE_MB[request]} MB is needed"
        raise Refused(f"{HOME}: {needed}; free up space there")


def _read_text_or_empty(path: str) -> str:
    try:
        with open(path) as file:
            return file.read()
    except FileNotFoundError:
        return ""


def answer(document: dict[str, Any]) -> None:
    send(GREETING + json.dumps(document).encode() + b"\n")


def send(data: bytes) -> None:
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()


def main(request: str, *arguments: str) -> None:
    requests = (look, worker_setup, install, finish, start, follow, results, end)
    try:
        {each.__name__: each for each in requests}[request](*arguments)
    except Refused as error:
        answer({"refused": str(error)})
    except OSError as error:
        remedy = "; free up space there" if error.errno in (errno.ENOSPC, errno.EDQUOT) else ""
        answer({"refused": f"{error.filename or HOME}: {error.strerror}{remedy}"})


if __name__ == "__main__":
    main(*sys.argv[1:])
