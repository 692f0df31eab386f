"""Tests of testbed.emulator.lab.attach with a lab in another process."""

from __future__ import annotations

import dataclasses
import os
import select
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from testbed.emulator import lab
from testbed.emulator.kernel import namespaces
from testbed.emulator.lab import attach
from testbed.errors import LabError, UsageError

pytestmark = [pytest.mark.long, pytest.mark.network]

ROOT = Path(__file__).parents[3]

PROGRAM = """
import subprocess, sys
from testbed.emulator import lab
from testbed.emulator.kernel import namespaces
from testbed.emulator.lab import attach

def main():
    networks = {name: namespaces.new_netns() for name in ("h1", "h2")}
    for name, network in networks.items():
        with namespaces.in_netns(network):
            subprocess.run(["ip", "link", "add", f"{name}-eth0", "type", "veth"], check=True)
    if "bare" not in sys.argv:
        attach.register(networks, {"h1": "10.0.0.1", "h2": "10.0.0.2", "r0": None})
    print("up", flush=True)
    sys.stdin.read()
    return 0

sys.exit(lab.run(main))
"""


@pytest.fixture(autouse=True)
def alone(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hides the labs that others have on this machine."""
    everyone = attach.list_labs

    def mine() -> list[attach.Lab]:
        children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
        return [found for found in everyone() if str(found.command) in children]

    monkeypatch.setattr(attach, "list_labs", mine)


@pytest.fixture
def start() -> Iterator[Callable[[str], subprocess.Popen[str]]]:
    running = []

    def start(word: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            [sys.executable, "-c", PROGRAM, word],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        running.append(process)
        assert process.stdout and process.stdout.readline() == "up\n"
        return process

    yield start
    for process in running:
        process.communicate()


def test_a_command_runs_in_the_network_of_the_host_and_in_the_lab(
    start: Callable[[str], object], capfd: pytest.CaptureFixture[str]
) -> None:
    start("one")
    command = "ls /sys/class/net; ip -o link; cat /proc/1/comm; pwd"
    assert attach.main("h2", ["sh", "-c", command]) == 0
    out = capfd.readouterr().out.split("\n")
    assert out[:3] == ["h2-eth0", "lo", "veth0"]
    assert "h2-eth0" in "".join(out[3:6])
    assert out[6:8] == ["testbed-lab", os.getcwd()]


def test_names_of_hosts_mean_their_addresses(
    start: Callable[[str], object], capfd: pytest.CaptureFixture[str]
) -> None:
    start("one")
    before = Path("/etc/hosts").read_text()
    assert attach.main("h1", ["getent", "hosts", "h2"]) == 0
    assert capfd.readouterr().out.split() == ["10.0.0.2", "h2"]
    assert attach.main("h1", ["cat", "/etc/hosts"]) == 0
    assert capfd.readouterr().out.startswith(before)
    assert Path("/etc/hosts").read_text() == before


def test_a_program_attached_to_a_host_knows_that_it_is_in_a_lab(
    start: Callable[[str], object],
) -> None:
    start("one")
    code = "import sys; from testbed.emulator import lab; sys.exit(5 if lab.inside() else 6)"
    assert attach.main("h1", [sys.executable, "-c", code]) == 5


def test_the_exit_status_of_the_command_is_returned(start: Callable[[str], object]) -> None:
    start("one")
    assert attach.main("h1", ["false"]) == 1
    assert attach.main("h1", ["sh", "-c", "kill -9 $$"]) == 137


def test_the_command_ends_with_the_lab(start: Callable[[str], subprocess.Popen[str]]) -> None:
    process = start("one")
    code = f"import os, signal; os.write(1, b'in'); signal.pause() # {process.pid}"
    called = f"'h1', ['{sys.executable}', '-c', {code!r}], '{process.pid}'"
    program = f"from testbed.emulator.lab import attach; attach.main({called})"
    attached = subprocess.Popen([sys.executable, "-c", program], cwd=ROOT, stdout=subprocess.PIPE)
    assert attached.stdout and attached.stdout.read(2) == b"in"
    process.kill()
    assert attached.stdout.read() == b""
    assert attached.wait() == 0


def test_an_unknown_host_is_answered_with_the_near_ones(start: Callable[[str], object]) -> None:
    start("one")
    with pytest.raises(UsageError, match=r"unknown host h11; did you mean h1\? available: h1, h2"):
        attach.main("h11", ["true"])


def test_an_unknown_command_is_an_error_of_usage(start: Callable[[str], object]) -> None:
    start("one")
    with pytest.raises(UsageError, match="command nonsense not found"):
        attach.main("h1", ["nonsense"])


def test_without_a_lab_it_says_so() -> None:
    with pytest.raises(UsageError, match="you have no running lab"):
        attach.main("h1", ["true"])


def test_labs_without_hosts_are_no_networks(
    start: Callable[[str], subprocess.Popen[str]],
) -> None:
    """As those of simulations."""
    first, second = start("bare"), start("bare")
    with pytest.raises(
        UsageError, match=r"no network is up; .*testbed shell two_subnets"
    ) as caught:
        attach.main("h1", ["true"])
    assert str(caught.value).endswith(f": {first.pid} (-c bare), {second.pid} (-c bare)")


def test_of_several_labs_one_is_named_by_number_or_words(
    start: Callable[[str], subprocess.Popen[str]],
) -> None:
    first, second = start("alpha"), start("beta")
    with pytest.raises(UsageError, match="several networks are up") as caught:
        attach.main("h1", ["true"])
    assert f"{first.pid} (-c alpha), {second.pid} (-c beta); choose one" in str(caught.value)
    assert f"`testbed attach --run {first.pid} h1`" in str(caught.value)
    assert attach.main("h1", ["true"], run="beta") == 0
    assert attach.main("h1", ["true"], run=str(second.pid)) == 0
    with pytest.raises(UsageError, match="several networks are up"):
        attach.main("h1", ["true"], run="a")
    with pytest.raises(UsageError, match="no lab matches --run gamma"):
        attach.main("h1", ["true"], run="gamma")


def test_attach_ignores_a_lab_without_hosts(start: Callable[[str], object]) -> None:
    """As that of a simulation."""
    start("bare")
    start("beta")
    assert attach.main("h1", ["true"]) == 0


def test_a_lab_is_listed_as_long_as_it_lives(
    start: Callable[[str], subprocess.Popen[str]],
) -> None:
    process = start("one")
    (found,) = attach.list_labs()
    assert (found.command, found.arguments) == (process.pid, "-c one")
    init = namespaces.pidfd_open(found.init)
    process.kill()
    assert select.select([init], [], [], 10)[0]
    os.close(init)
    assert attach.list_labs() == []


def test_attach_refuses_a_lab_whose_pid_was_reused(
    start: Callable[[str], object], monkeypatch: pytest.MonkeyPatch
) -> None:
    start("one")
    (found,) = attach.list_labs()
    monkeypatch.setattr(attach, "list_labs", lambda: [dataclasses.replace(found, started="1")])
    with pytest.raises(LabError, match="it has ended"):
        attach.main("h1", ["true"])


def test_another_users_process_of_that_name_is_no_lab(
    start: Callable[[str], object], monkeypatch: pytest.MonkeyPatch
) -> None:
    start("one")
    assert len(attach.list_labs()) == 1
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    assert attach.list_labs() == []


def test_attaching_to_another_users_lab_names_the_user_to_run_as(
    start: Callable[[str], subprocess.Popen[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    process = start("one")
    remedy = "use `sudo .* -m testbed attach h1" if os.geteuid() == 0 else "the user who started it"
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    with pytest.raises(UsageError, match=rf"{process.pid} \(-c one\).* {remedy}"):
        attach.main("h1", ["true"])


SHELL = ["-m", "testbed", "shell", "two_subnets", "--nodes", "4"]
SCRIPT = [str(ROOT / "topologies" / "two_subnets.py"), "--hosts", "4"]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("user", [None, 65534], ids=["caller", "plain user"])
@pytest.mark.parametrize("words", [SHELL, SCRIPT], ids=["shell", "script"])
def test_hosts_and_routers_of_a_command_line_are_found(words: list[str], user: int | None) -> None:
    if user is not None and os.geteuid() != 0:
        pytest.skip("the caller is unprivileged")
    who: dict[str, Any] = {"user": user, "group": user, "extra_groups": [] if user else None}
    if subprocess.run(["test", "-x", sys.executable], **who).returncode:
        pytest.skip(f"{sys.executable} is closed to other users")
    more: dict[str, Any] = {**who, "cwd": ROOT, "text": True, "stdout": subprocess.PIPE}
    opened = subprocess.Popen([sys.executable, *words], stdin=subprocess.PIPE, **more)
    try:
        assert opened.stdout and "4 hosts, 3 routers" in opened.stdout.readline()
        attached = [sys.executable, "-m", "testbed", "attach", "--run", str(opened.pid)]
        for name, address in (("h3", "10.0.0.9 \n"), ("r0", "172.16.0.0 172.16.0.2 \n")):
            done = subprocess.run([*attached, name, "hostname", "-I"], **more)
            assert (done.returncode, done.stdout) == (0, address)
    finally:
        opened.communicate("quit\n")


def test_a_lab_in_a_lab_sees_none_of_its_surroundings(
    start: Callable[[str], subprocess.Popen[str]],
) -> None:
    process = start("one")
    assert lab.call(attach.list_labs) == []
    assert [found.command for found in attach.list_labs()] == [process.pid]


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (b"/x/.venv/bin/python3\0/x/.venv/bin/testbed\0run\0latency\0", "testbed run latency"),
        (b"python\0-m\0testbed\0run\0", "testbed run"),
        (b"/usr/bin/testbed\0run\0", "testbed run"),
    ],
)
def test_a_lab_is_known_by_the_words_that_were_typed(
    line: bytes, words: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Path, "read_bytes", lambda _: line)
    assert " ".join(attach._read_command_line(1)) == words


@pytest.mark.in_lab
def test_two_programs_of_a_lab_can_register_at_the_same_moment(monkeypatch) -> None:
    rename = Path.rename

    def rename_after_another_program(file: Path, target: Path) -> Path:
        monkeypatch.setattr(Path, "rename", rename)
        if not (other := os.fork()):
            try:
                attach.register({"other": 0})
            finally:
                os._exit(0)
        os.waitpid(other, 0)
        assert "other" in target.read_text()
        return rename(file, target)

    monkeypatch.setattr(Path, "rename", rename_after_another_program)
    attach.register({"own": 0})
    assert "own" in attach._HOSTS.read_text()
