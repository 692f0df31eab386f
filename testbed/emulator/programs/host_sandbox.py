"""Makes each host look like a machine of its own to its program, with a name, processes and a log.

The first process of a host (PID 1 of its PID namespace) sets this up, starts the program and waits.
When the first process ends, the kernel also ends everything that the program has started, daemons
included. A program sees the files of the real machine, /tmp included, but it has its own /run,
/dev/log and host name. It knows the other hosts by name. There is no name server, so no program
waits for one.
"""

import fcntl
import json
import os
import pwd
import signal
import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, NoReturn

from testbed import process_exit
from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.lab import init_process
from testbed.emulator.programs.pseudo_terminal import open_input, open_output

PAUSE, GO_ON, END = signal.SIGUSR1, signal.SIGUSR2, signal.SIGTERM
"""Signals to the first process of a host: pause all processes, continue them, end them."""

OWN = ns.CLONE_NEWNS | ns.CLONE_NEWUTS | ns.CLONE_NEWIPC
DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
SHARED = ("pts",)
LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
    "stderr": "/proc/self/fd/2",
    "ptmx": "pts/ptmx",
}
LOG = "syslog"
"""The socket in a host's control folder that stands for /dev/log."""

PAYLOAD = Path("/run/testbed/payload")
"""Where a program finds the file of that name in its host's control folder."""

NOT_STARTED = 127
"""The exit status of a command that cannot be run, as in shells."""


@dataclass(frozen=True, slots=True)
class HostSandbox:
    """The names and folders of one host."""

    name: str
    folder: Path
    """The folder of the program. It stays when the program ends."""
    control: Path
    """The folder of the testbed. It holds `hosts` (for /etc/hosts), `resolv.conf` and, for each
    host, a folder with `LOG`."""
    user: str = ""
    hostname: str = ""
    """The name that the program sees, if not `name`."""


class RunningProgram(NamedTuple):
    """A running program: the first process of its host, and the program's pipes."""

    pid: int
    stdin: int
    stdout: int
    """A pipe or a terminal."""
    stderr: int
    status: int
    """Holds an `Ending` as JSON when the program has ended by itself."""

    @property
    def pipes(self) -> list[int]:
        return [*self[1:]]


class Ending(NamedTuple):
    """How a program ended."""

    status: int
    """The exit status, or minus the signal."""
    left: bool
    """Whether processes that the program had started were still running."""


def start(
    place: HostSandbox,
    words: Sequence[str],
    env: Mapping[str, str],
    stop: int,
    *,
    terminal: bool = False,
    interactive: bool = False,
) -> RunningProgram:
    """Starts a program on a host whose network namespace the caller is in.

    `stop` is the signal that ends the program. `terminal` makes its standard output a
    pseudo-terminal, and `interactive` its standard input. A command that cannot be run says so on
    its output and ends with `NOT_STARTED`.
    """
    stdin, to_stdin = open_input(interactive)
    from_stdout, stdout = open_output(terminal)
    from_stderr, stderr = os.pipe()
    from_status, status = os.pipe()
    home = os.open("/proc/self/ns/pid", os.O_RDONLY | os.O_CLOEXEC)
    try:
        ns.unshare(ns.CLONE_NEWPID)  # of the next child
        pid = os.fork()
        if pid == 0:
            _run_init(place, words, env, stop, (stdin, stdout, stderr, status))
        ns.setns(home, ns.CLONE_NEWPID)
    finally:
        for descriptor in {home, stdin, stdout, stderr, status}:
            os.close(descriptor)
    return RunningProgram(pid, to_stdin, from_stdout, from_stderr, from_status)


def run(
    first: int,
    place: HostSandbox,
    words: Sequence[str],
    env: Mapping[str, str],
    terminal: bool = False,
) -> tuple[int, int]:
    """Runs a command in the host sandbox whose init process has the PID `first`. Returns the PID to
    wait for, and a descriptor of the output: a pipe, or a pseudo-terminal if `terminal`."""
    output, written = open_output(terminal)
    pid = os.fork()
    if pid == 0:
        status = NOT_STARTED
        try:
            signal.set_wakeup_fd(-1)  # the driver's, which is closed here
            _keep_only_descriptors((os.open(os.devnull, os.O_RDONLY), written, written))
            host = ns.pidfd_open(first)
            ns.setns(host, OWN | ns.CLONE_NEWNET | ns.CLONE_NEWPID)
            inner = os.fork()
            if inner == 0:
                _exec_command(place, words, env)
            status = _convert_to_shell_status(os.waitstatus_to_exitcode(os.waitpid(inner, 0)[1]))
        except BaseException as error:  # the host may have ended meanwhile
            os.write(2, f"{type(error).__name__}: {error}\n".encode())
        finally:
            os._exit(status)
    os.close(written)
    return pid, output


def _convert_to_shell_status(status: int) -> int:
    return status if status >= 0 else 128 - status


def _run_init(
    place: HostSandbox,
    words: Sequence[str],
    env: Mapping[str, str],
    stop: int,
    descriptors: Sequence[int],
) -> NoReturn:
    """Runs as the first process of a host: sets up the host, starts the program, and waits for its
    end."""
    status = NOT_STARTED
    try:
        signal.set_wakeup_fd(-1)
        process_exit.die_with_parent(signal.SIGKILL)
        heard = {signal.SIGCHLD, PAUSE, GO_ON, END}
        signal.pthread_sigmask(signal.SIG_BLOCK, heard)
        _keep_only_descriptors(descriptors)
        ns.unshare(OWN)
        _mount_host_files(place)
        program = os.fork()
        if program == 0:
            os.close(3)
            _exec_command(place, words, env)
        os.close(0)  # so that the driver notices if the program closes its input
        ending = _supervise_program(program, stop, heard)
        os.write(3, json.dumps(ending).encode())
        status = 0
    except BaseException as error:
        os.write(2, f"{type(error).__name__}: {error}\n".encode())
    finally:
        os._exit(status)


def _supervise_program(program: int, stop: int, heard: set[signal.Signals]) -> Ending:
    """Pauses, continues or ends a host's processes on the driver's signals, and returns how the
    process `program` ended. `stop` is the signal that asks it to end; `heard` are the signals to
    wait for.

    After a requested end, it also waits for the program's other processes, which may still print
    counts. The driver kills the host if that takes too long.
    """
    ended: int | None = None
    signalled = False
    while True:
        number = signal.sigwaitinfo(heard).si_signo
        if number in (PAUSE, GO_ON):  # to all processes but this one
            _kill(-1, signal.SIGSTOP if number == PAUSE else signal.SIGCONT)
        elif number == END:
            signalled = True
            _kill(-program, stop)
        left = True
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                left = False
                break
            if pid == 0:
                break
            if pid == program:
                ended = os.waitstatus_to_exitcode(status)
        if ended is not None and not (left and signalled):
            return Ending(ended, left)


def _kill(pid: int, number: int) -> None:
    try:
        os.kill(pid, number)
    except ProcessLookupError:  # nobody is left to hear it
        pass


def _keep_only_descriptors(descriptors: Sequence[int]) -> None:
    """Closes all descriptors except these, which become 0, 1, 2 and so on. Others would hold pipes
    open."""
    last = len(descriptors)
    above = [fcntl.fcntl(descriptor, fcntl.F_DUPFD, last) for descriptor in descriptors]
    for place, copy in enumerate(above):
        os.dup2(copy, place)
    # Builds of Python for old versions of libc close each number in turn, and the limit on open
    # files may be a billion. FDSize is the size of the descriptor table; see proc_pid_status(5).
    status = Path("/proc/self/status").read_bytes()
    os.closerange(last, int(status.partition(b"\nFDSize:")[2].split()[0]))


def _mount_host_files(place: HostSandbox) -> None:
    """Mounts the host's own files over those of the machine, visible only on this host."""
    socket.sethostname(place.hostname or place.name)
    ns.mount("proc", "/proc", "proc")
    init_process.mount_sys()
    for name in ("hosts", "resolv.conf"):
        _bind_over_file(Path("/etc", name), place.control / name)
    own = os.open(place.folder, os.O_PATH | os.O_DIRECTORY)
    log = os.open(place.control / place.name, os.O_PATH | os.O_DIRECTORY)
    ns.mount("tmpfs", "/run", "tmpfs", ns.MS_NOSUID | ns.MS_NODEV, "mode=755")
    for source, target in ((own, place.folder), (log, Path("/run/testbed"))):
        target.mkdir(parents=True, exist_ok=True)
        ns.mount(f"/proc/self/fd/{source}", str(target), "", ns.MS_BIND)
    _make_devices()


def _bind_over_file(target: Path, source: Path) -> None:
    # The file may be a link into /run, which is empty here. Then there is nothing to cover.
    if target.exists():
        ns.mount(str(source), str(target.resolve()), "", ns.MS_BIND)


def _make_devices() -> None:
    """Makes a /dev with /dev/log and the few devices that programs need."""
    old = os.open("/dev", os.O_PATH | os.O_DIRECTORY)
    ns.mount("tmpfs", "/dev", "tmpfs", ns.MS_NOSUID, "mode=755")
    for name in (*DEVICES, *SHARED):
        source = f"/proc/self/fd/{old}/{name}"
        if not os.path.exists(source):
            continue
        if os.path.isdir(source):
            os.mkdir(f"/dev/{name}")
        else:
            os.close(os.open(f"/dev/{name}", os.O_CREAT | os.O_WRONLY, 0o666))
        ns.mount(source, f"/dev/{name}", "", ns.MS_BIND)
    os.mkdir("/dev/shm")
    os.chmod("/dev/shm", 0o1777)
    for name, target in LINKS.items():
        os.symlink(target, f"/dev/{name}")
    os.symlink(f"/run/testbed/{LOG}", "/dev/log")


def _exec_command(place: HostSandbox, words: Sequence[str], env: Mapping[str, str]) -> NoReturn:
    """Replaces this process by the command. If that fails, the reason goes to its output."""
    try:
        os.setsid()
        if place.user:
            _change_user(place.user, place.folder)
        os.chdir(place.folder)
        for number in (signal.SIGINT, signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores some
            signal.signal(number, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        os.execvpe(words[0], list(words), dict(env))
    except OSError as error:
        os.write(2, f"{words[0]}: {error.strerror}\n".encode())
    except BaseException as error:
        os.write(2, f"{words[0]}: {type(error).__name__}: {error}\n".encode())
    os._exit(NOT_STARTED)


def _change_user(name: str, folder: Path) -> None:
    """Changes to another user, who also gets the folder. If the lab belongs to an ordinary user, it
    has no user except root. In that case a further user namespace shows the same user, and all
    files that belong to it, under the other user's number.
    """
    user = pwd.getpwnam(name)
    try:
        os.setgroups([user.pw_gid])
        os.chown(folder, user.pw_uid, user.pw_gid)
        for path in folder.rglob("*"):
            os.chown(path, user.pw_uid, user.pw_gid, follow_symlinks=False)
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
    except OSError:
        uid, gid = os.geteuid(), os.getegid()
        ns.unshare(ns.CLONE_NEWUSER)
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/gid_map").write_text(f"{user.pw_gid} {gid} 1")
        Path("/proc/self/uid_map").write_text(f"{user.pw_uid} {uid} 1")
