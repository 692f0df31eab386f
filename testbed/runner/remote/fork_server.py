"""Starts the jobs of a worker in a cluster.

A small job takes less time than loading its libraries. So a fork server is a process that loads
them once, and then forks a process for each job. It reads the folder of each job from its standard
input, and answers with the job's exit status. It ends with the worker, and so does its job.

The worker cannot fork a job itself, because it has several threads, and the child could deadlock.
"""

import gc
import json
import os
import subprocess
import sys
import warnings
from collections import deque
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from subprocess import PIPE

from testbed.records import provenance

LOG = "log"
"""The file in a job's folder that has its output."""

_idle: deque[ForkServer] = deque()
"""Each thread of a worker takes a fork server from here for one job."""


class ForkServer:
    """The worker's end of a fork server."""

    def __init__(self) -> None:
        self._code = provenance.code_hash()
        command = [sys.executable, "-m", "testbed.runner.remote.fork_server"]
        self._process = subprocess.Popen(command, stdin=PIPE, stdout=PIPE, bufsize=0)

    def usable(self) -> bool:
        """Returns whether the fork server still runs, and has loaded the testbed's files as they
        are now."""
        return self._process.poll() is None and self._code == provenance.code_hash()

    def run(self, folder: Path) -> int:
        """Runs the job in `folder`. Returns its exit status, or that of the fork server if that
        ended first."""
        assert self._process.stdin and self._process.stdout
        with suppress(BrokenPipeError):
            self._process.stdin.write(f"{json.dumps(str(folder))}\n".encode())
        answer = self._process.stdout.readline()
        if not answer:
            self.close()
        return int(answer or self._process.returncode)

    def close(self) -> None:
        """Closes the pipes and waits for the end of the fork server."""
        with self._process:
            pass


def run(folder: Path) -> int:
    """Runs the job in a folder, and returns its exit status. It is thread-safe."""
    (folder / LOG).touch()
    server = _take_idle_server()
    status = server.run(folder)
    _idle.append(server)
    return status


def _take_idle_server() -> ForkServer:
    with suppress(IndexError):
        while not (server := _idle.pop()).usable():
            server.close()
        return server
    return ForkServer()


def _serve_jobs() -> int:
    """Forks a process for each job folder on standard input. Returns in each forked process with
    the job's exit status, and in the fork server with 0 when the worker has ended."""
    answers = os.dup(1)
    # Python would warn in each job's log of the idle threads that libraries have started on
    # import. The fork server runs no code in them.
    warnings.filterwarnings("ignore", r"This process .* is multi-threaded", DeprecationWarning)
    for line in sys.stdin:
        folder = Path(json.loads(line))
        with open(folder / LOG, "ab") as log:
            for stream in (1, 2):
                os.dup2(log.fileno(), stream)
        # Only now, so that the log says why if a library is missing.
        import_module("testbed.runner.emulation")
        import_module("testbed.runner.simulation")
        from testbed.runner.remote import job

        gc.freeze()  # otherwise each job would look for garbage in the libraries
        if not (child := os.fork()):
            os.close(answers)
            job.end_with_worker()
            return job.main(folder)
        os.write(answers, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    return 0


if __name__ == "__main__":
    sys.exit(_serve_jobs())
