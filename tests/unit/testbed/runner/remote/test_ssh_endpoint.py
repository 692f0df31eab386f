"""Requests about one job that overlap, as those of `remote stop` and of the waiting command do."""

from __future__ import annotations

import fcntl
import json
import os
import select
import signal
import subprocess
import sys
import tarfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from testbed.emulator.kernel import namespaces
from testbed.runner.remote import ssh_endpoint

pytestmark = pytest.mark.long

JOB = """\
import os, signal, sys

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
signal.signal(signal.SIGINT, signal.SIG_DFL)
with open("started", "w") as started:
    started.write(str(os.getpid()))
with open("signalled", "w") as signalled:
    signal.sigwait([signal.SIGINT])
    signalled.write("yes")
with open("finish") as finish:
    finish.read()
with open(os.path.join(sys.argv[-1], "ended.json"), "w") as ended:
    ended.write('{"error": "interrupted"}')
"""
"""A job that reports its steps through named pipes, and ends when the test lets it."""


class Remote:
    """A home folder in which the script answers requests. The job `j` waits to be resumed."""

    def __init__(self, folder: Path, cleanup: ExitStack) -> None:
        self.folder, self.cleanup = folder, cleanup
        home = folder / ".local/share/gossip-testbed"
        self.code, self.job = home / "code", home / "jobs/j"
        self.job.mkdir(parents=True)
        python = self.code / ".venv/bin/python"
        python.parent.mkdir(parents=True)
        python.write_text(f'#!/bin/sh\nexec "{sys.executable}" job.py "$@"\n')
        python.chmod(0o755)
        (self.code / "job.py").write_text(JOB)
        (self.code / ".code").write_text("hash")
        for step in ("started", "signalled", "finish"):
            os.mkfifo(self.code / step)

    def send(self, *request: str) -> subprocess.Popen:
        command = [sys.executable, "-I", ssh_endpoint.__file__, *request]
        environment = {**os.environ, "HOME": str(self.folder)}
        process = subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
        )
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        return process

    def start_job(self) -> None:
        assert answer(self.send("start", "j", "hash", "again")) == {}
        pid = int((self.code / "started").read_text())
        self.cleanup.callback(kill, pid, namespaces.pidfd_open(pid))


def kill(pid: int, pidfd: int) -> None:
    has_ended = select.select([pidfd], [], [], 0)[0]
    os.close(pidfd)
    if not has_ended:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def answer(request: subprocess.Popen) -> dict:
    """Waits for a request to end. Heartbeats follow the answer if a job is slow to exit."""
    output, _ = request.communicate()
    return json.loads(output.partition(ssh_endpoint.GREETING)[2].splitlines()[0])


def is_waiting(request: subprocess.Popen) -> bool:
    """A request that waits sends empty lines. An answer has its greeting in the second line."""
    return [request.stdout.readline() for _ in range(2)] == [b"\n", b"\n"]


@pytest.fixture
def remote(tmp_path: Path):
    with ExitStack() as cleanup:
        yield Remote(tmp_path, cleanup)


def test_a_job_that_is_being_stopped_is_not_listed_as_failed(remote) -> None:
    remote.start_job()
    stop = remote.send("end", "j", "keep")
    assert (remote.code / "signalled").read_text() == "yes"
    stop.send_signal(signal.SIGSTOP)  # it cannot remove the job
    (remote.code / "finish").write_text("")
    assert answer(remote.send("follow", "j", "0")) == {}
    look = remote.send("look")
    assert is_waiting(look)
    stop.send_signal(signal.SIGCONT)
    assert answer(stop) == {"kept": False}
    assert answer(look)["jobs"] == []


def test_two_commands_that_end_a_job_both_keep_its_results(remote) -> None:
    cell = remote.job / "results/latency/unfinished-1/cell"
    cell.parent.mkdir(parents=True)
    cell.touch()
    remote.start_job()
    first = remote.send("end", "j", "keep")
    assert (remote.code / "signalled").read_text() == "yes"
    second = remote.send("end", "j", "keep")
    assert is_waiting(second)
    (remote.code / "finish").write_text("")
    assert [answer(first), answer(second)] == [{"kept": True}] * 2
    assert answer(remote.send("look"))["interrupted"] == [{"id": "j"}]


def test_a_job_is_rejected_if_another_one_starts_during_its_upload(remote) -> None:
    (remote.job / "about.json").write_text('{"experiment": "latency"}')
    second = remote.send("start", "k", "hash")
    while not remote.job.with_name(".partial-k").exists():
        assert second.poll() is None
        time.sleep(0.01)
    remote.start_job()
    tarfile.open(fileobj=second.stdin, mode="w|gz").close()
    assert answer(second)["refused"].startswith("busy with latency;")
    assert os.listdir(remote.job.parent) == ["j"]


def test_following_a_removed_job_sends_no_log(remote) -> None:
    output, _ = remote.send("follow", "removed", "0").communicate()
    assert output == ssh_endpoint.GREETING + b"{}\n"


def test_two_requests_that_test_a_dead_job_do_not_take_each_other_for_the_job(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr(ssh_endpoint, "JOBS", str(tmp_path))
    (tmp_path / "j").mkdir()
    flock, other = fcntl.flock, []

    def lock_and_overlap(descriptor: int, operation: int) -> None:
        flock(descriptor, operation)
        monkeypatch.setattr(fcntl, "flock", flock)
        other.append(ssh_endpoint._is_job_alive("j"))

    monkeypatch.setattr(fcntl, "flock", lock_and_overlap)
    assert [ssh_endpoint._is_job_alive("j"), *other] == [False, False]


def test_a_job_is_ended_although_only_its_children_are_left(remote) -> None:
    remote.start_job()
    with open("/proc/sys/kernel/pid_max") as limit:  # no process has this number
        (remote.job / "pid").write_text(limit.read())
    stop = remote.send("end", "j")
    assert is_waiting(stop)
