"""A host's shell behaves like Mininet's, whether it starts directly or through `mnexec`."""

from __future__ import annotations

import errno
import gc
import multiprocessing
import os
import select
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NoReturn

import pytest
from mininet.topo import SingleSwitchTopo

from testbed.emulator.kernel import namespaces
from testbed.emulator.network import Host, Network, nodes, shell_start
from testbed.errors import TestbedError
from tests.network.mininets import single
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

MS_SHARED = 0x100000
STARTS = pytest.mark.parametrize("has_threads", [True, False], ids=["direct", "mnexec"])


def forbid_threads() -> None:
    def refuse(_thread: threading.Thread) -> NoReturn:
        raise RuntimeError("can't start new thread")

    threading.Thread.start = refuse  # the lab ends with the test


def list_open_files() -> list[str]:
    return [path.resolve().name for path in Path("/proc/self/fd").iterdir()]


def read_mounts() -> str:
    return Path("/proc/thread-self/mountinfo").read_text()


@STARTS
def test_a_shell_leads_its_own_session_and_inherits_no_descriptor(has_threads: bool) -> None:
    if not has_threads:
        forbid_threads()
    with single() as net:
        os.set_inheritable(os.pipe()[1], True)
        os.putenv("COURSE", "networks")  # which `os.environ` does not see
        host = net["h1"]
        assert host.cmd("echo $$ $COURSE $1") == f"{host.pid} networks mininet:h1\r\n"
        assert os.getsid(host.pid) == host.pid
        assert "pipe:" not in host.cmd("ls -l /proc/$$/fd")
        assert host.cmd("ls /sys/class/net").split() == ["h1-eth0", "lo"]


def test_the_caller_keeps_its_inheritable_descriptors() -> None:
    with single() as net:
        _, writer = os.pipe()
        os.set_inheritable(writer, True)
        net["h1"].cmd("true")
        assert os.get_inheritable(writer)


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_a_file_that_becomes_garbage_while_a_shell_starts_is_closed(monkeypatch) -> None:
    reader, writer = os.pipe2(os.O_NONBLOCK)

    def make_garbage() -> None:
        cycle = [open(writer, "wb")]
        cycle.append(cycle)
        del cycle
        _ = [[] for _ in range(10 * gc.get_threshold()[0])]  # enough to start a collection

    with single() as net:
        monkeypatch.setattr(shell_start, "mount_sys", make_garbage)
        net["h1"].cmd("true")
        assert gc.isenabled()
        gc.collect()
        assert os.read(reader, 1) == b""


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_the_pipes_of_an_abandoned_child_are_closed() -> None:
    with single() as net:
        child = subprocess.Popen(["sleep", "600"], stdout=subprocess.PIPE)
        pid, pipe = child.pid, f"pipe:[{os.fstat(child.stdout.fileno()).st_ino}]"
        del child
        os.kill(pid, signal.SIGKILL)
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        assert pipe in list_open_files()
        net["h1"].cmd("true")
        assert pipe not in list_open_files()


def test_a_signal_handler_can_wait_for_the_end_of_a_pipe_while_a_shell_starts(monkeypatch) -> None:
    reader, writer = os.pipe()
    readable, is_handling = [], threading.Event()

    def wait_for_end(*_) -> None:
        os.close(writer)
        is_handling.set()
        readable.extend(select.select([reader], [], [], 30)[0])

    def interrupt() -> None:
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        assert is_handling.wait(60)

    signal.signal(signal.SIGUSR1, wait_for_end)
    with single() as net:
        monkeypatch.setattr(shell_start, "mount_sys", interrupt)
        net["h1"].cmd("true")
        assert readable == [reader]


def test_the_collector_stays_off_while_any_thread_starts_a_shell(monkeypatch) -> None:
    states, first_is_starting, second_is_starting = [], threading.Event(), threading.Event()

    def watch() -> None:
        if not first_is_starting.is_set():
            first_is_starting.set()
            second_is_starting.wait(0.3)
        else:
            second_is_starting.set()
            first.result()
        states.append(gc.isenabled())

    with single() as net, ThreadPoolExecutor(1) as pool:
        monkeypatch.setattr(shell_start, "mount_sys", watch)
        first = pool.submit(net["h1"].cmd, "true")
        assert first_is_starting.wait(60)
        net["h2"].cmd("true")
        assert states == [False, False] and gc.isenabled()


def test_a_shell_inherits_no_descriptor_on_a_kernel_without_close_range(monkeypatch) -> None:
    monkeypatch.setattr(namespaces, "_SYS_CLOSE_RANGE", -1)
    with single() as net:
        os.set_inheritable(os.pipe()[1], True)
        assert "pipe:" not in net["h1"].cmd("ls -l /proc/$$/fd")


@STARTS
def test_a_shell_does_not_echo_and_has_the_real_stty(has_threads: bool) -> None:
    if not has_threads:
        forbid_threads()
    with single() as net:
        net["h1"].cmd("sh -c 'kill -9 $$'")  # bash then restores the settings of its terminal
        assert net["h1"].cmd("type -t stty; env | grep FUNC_stty") == "file\r\n"
        assert "-echo" in net["h1"].cmd("stty -a").split()


@STARTS
def test_the_caller_keeps_its_mounts_and_its_directory(has_threads: bool, tmp_path: Path) -> None:
    if not has_threads:
        forbid_threads()
    namespaces.mount("none", "/", "", namespaces.MS_REC | MS_SHARED)  # as under systemd
    os.chdir(tmp_path)
    with single() as net:
        before = read_mounts()
        assert net["h1"].cmd("pwd").strip() == str(tmp_path)
        assert net["h1"].cmd(f"mount -t tmpfs none {tmp_path} && touch {tmp_path}/own") == ""
        assert (read_mounts(), Path.cwd()) == (before, tmp_path)
        assert net["h2"].cmd(f"ls {tmp_path}") == ""


@STARTS
def test_a_shell_gets_the_directory_and_environment_of_its_nodes_creation(has_threads, tmp_path):
    if not has_threads:
        forbid_threads()
    os.chdir(tmp_path)
    os.environ["RATE"] = "1"
    with single() as net:
        os.chdir("/")
        os.environ.update(RATE="2", LATER="3")
        assert net["h1"].cmd("echo $PWD $RATE $LATER").split() == [str(tmp_path), "1"]
        assert net["h1"].pexec("printenv RATE")[0] == "2\n"


def test_sys_is_not_mounted_unless_the_mounts_became_private(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    namespaces.mount("none", "/", "", namespaces.MS_REC | MS_SHARED)
    mount = namespaces.mount

    def fail_for_root(source: str, target: str, *rest: Any) -> None:
        if target == "/":
            raise OSError(errno.EINVAL, "Invalid argument", "mount /")
        mount(source, target, *rest)

    monkeypatch.setattr(namespaces, "mount", fail_for_root)
    with single() as net:
        before = read_mounts()
        with pytest.raises(TestbedError, match=r"h1: .* private mounts \(mount /: Invalid"):
            net["h1"].cmd("true")
        assert read_mounts() == before


def test_a_shell_starts_in_an_atexit_handler() -> None:
    script = (
        "import atexit, testbed\n"
        "net = testbed.Network('two_subnets', nodes=2)\n"
        "net.start()\n"
        "atexit.register(lambda: print(net['h1'].cmd('ls /sys/class/net')))"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )
    assert done.stdout.split() == ["h1-eth0", "lo"], done.stderr


def test_other_threads_wait_while_one_starts_the_shell() -> None:
    starting, asked = threading.Event(), threading.Event()

    class Slow(Host):
        def _popen(self, cmd: list[str], **params: Any) -> Any:
            if not starting.is_set():
                starting.set()
                asked.wait(0.3)  # it must not be answered before the shell runs
            return super()._popen(cmd, **params)

    with single(host=Slow) as net, ThreadPoolExecutor(1) as pool:
        first = pool.submit(net["h1"].pexec, "echo first")
        assert starting.wait(60)
        second = net["h1"].pexec("echo second")
        asked.set()
        assert [first.result(), second] == [("first\n", "", 0), ("second\n", "", 0)]


@pytest.mark.parametrize("shape", [two_subnets.build(2), SingleSwitchTopo(2)])
def test_a_background_job_outlives_the_worker_process_that_started_it(shape: Any) -> None:
    with Network(shape) as net:
        context = multiprocessing.get_context("fork")
        worker = context.Process(target=net["h1"].cmd, args=["sleep 600 &"])
        worker.start()
        worker.join()
        assert net["h1"].cmd("jobs").split() == ["[1]+", "Running", "sleep", "600", "&"]


def test_a_worker_process_can_use_a_host_whose_lock_another_thread_held(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(nodes, "_MOST_SHARED_SHELLS", 0)  # so the fork does not wait for the lock
    with single() as net, ThreadPoolExecutor(1) as pool:
        host = net["h1"]
        worker = multiprocessing.get_context("fork").Process(target=host.cmd, args=["true"])
        pool.submit(host._lock.acquire).result()
        worker.start()
        pool.submit(host._lock.release).result()
        worker.join(60)
        worker.kill()
        assert worker.exitcode == 0


def test_the_testbeds_own_forks_start_no_shell() -> None:
    with Network(SingleSwitchTopo(2, lopts={"delay": "1ms"})) as net:
        subprocess.run(["true"], preexec_fn=os.setsid, check=True)
        assert [host._shell for host in net.hosts] == [None, None]


class StartsShell(Host):
    def startShell(self, mnopts: str | None = None) -> None:
        super().startShell("-c")
        self.cmd("COURSE=networks")


class ChangesCommand(Host):
    def _popen(self, cmd: list[str], **params: Any) -> Any:
        place = cmd.index("env") + 1
        return super()._popen([*cmd[:place], "COURSE=networks", *cmd[place:]], **params)


class PrefixesCommand(Host):
    def _popen(self, cmd: list[str], **params: Any) -> Any:
        return super()._popen(["env", "COURSE=networks", *cmd], **params)


class ChangesParameters(Host):
    def _popen(self, cmd: list[str], **params: Any) -> Any:
        return super()._popen(cmd, env=os.environ | {"COURSE": "networks"}, **params)


@pytest.mark.parametrize("kind", [StartsShell, ChangesCommand, PrefixesCommand, ChangesParameters])
def test_a_subclass_may_change_how_the_shell_starts(kind: type[Host]) -> None:
    with single(host=kind) as net:
        answer = net["h1"].cmd("echo $COURSE; ls /sys/class/net")
        assert answer.split() == ["networks", "h1-eth0", "lo"]
