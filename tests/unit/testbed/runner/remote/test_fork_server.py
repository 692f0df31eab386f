"""Jobs as a worker of a cluster runs them, without a cluster."""

from __future__ import annotations

import os
import pickle
import select
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from testbed.emulator.kernel import namespaces
from testbed.records import provenance
from testbed.runner.remote import fork_server, job

pytestmark = pytest.mark.long

WORKER = """
import pathlib, sys
from testbed.runner.remote import fork_server
fork_server.run(pathlib.Path(sys.argv[1]))
"""


class Code:
    """Runs in the job that unpickles it."""

    def __init__(self, text):
        self.text = text

    def __reduce__(self):
        return exec, (f"import os, signal; {self.text}",)


def folder_of(tmp_path, text):
    folder = tmp_path / str(len(os.listdir(tmp_path)))
    folder.mkdir()
    (folder / job.FILE).write_bytes(pickle.dumps(Code(text)))
    return folder


def said(tmp_path, text):
    """The exit status and the log of a job."""
    folder = folder_of(tmp_path, text)
    return fork_server.run(folder), (folder / fork_server.LOG).read_text()


def parent(tmp_path):
    status, log = said(tmp_path, "print(os.getppid()); raise SystemExit(3)")
    assert status == 3
    return int(log)


def waiting(tmp_path):
    """The folder of a job that never ends, and a function that waits for it to begin. The function
    returns the process numbers of the job and its starter."""
    os.mkfifo(pipe := tmp_path / "pipe")
    tell = f"open({str(pipe)!r}, 'w').write(f'{{os.getpid()}} {{os.getppid()}}')"
    folder = folder_of(tmp_path, f"{tell}; signal.pause()")
    return folder, lambda: map(int, pipe.read_text().split())


def ends(pid):
    """Returns a function that says whether the process ends within a minute."""
    descriptor = namespaces.pidfd_open(pid)
    return lambda: bool(select.select([descriptor], [], [], 60)[0])


@pytest.fixture(autouse=True, scope="module")
def closed():
    yield
    while fork_server._idle:
        fork_server._idle.pop().close()


def test_one_fork_server_outlives_killed_and_failed_jobs(tmp_path):
    first = parent(tmp_path)
    assert said(tmp_path, "os.kill(os.getpid(), signal.SIGKILL)") == (-signal.SIGKILL, "")
    status, log = said(tmp_path, "1 / 0")
    assert status == 1 and log.endswith("ZeroDivisionError: division by zero\n")
    assert parent(tmp_path) == first


@pytest.mark.thorough
def test_a_starter_is_replaced_if_the_code_has_changed(tmp_path, monkeypatch):
    first = parent(tmp_path)
    monkeypatch.setattr(provenance, "code_hash", partial(str, "another"))
    assert parent(tmp_path) != first
    assert not os.path.exists(f"/proc/{first}")


def test_a_starter_that_is_killed_ends_its_job_and_is_replaced(tmp_path):
    folder, begun = waiting(tmp_path)
    with ThreadPoolExecutor() as threads:
        status = threads.submit(fork_server.run, folder)
        child, first = begun()
        ended = ends(child)
        os.kill(first, signal.SIGKILL)
        assert status.result() == -signal.SIGKILL
    assert ended()
    assert parent(tmp_path) != first


def test_a_job_and_its_starter_end_with_their_worker(tmp_path):
    folder, begun = waiting(tmp_path)
    with subprocess.Popen([sys.executable, "-c", WORKER, folder]) as worker:
        both = [*map(ends, begun())]
        worker.kill()
    assert [ended() for ended in both] == [True, True]
