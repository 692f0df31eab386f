"""Enters a host of a running lab from another terminal, like Mininet's `m`.

A lab is found by the name of its first process. So no file is needed, and none remains if a lab is
killed. The payload writes the names of its hosts into the lab's own /run. A host need not have a
process: the command enters the network namespace, which the payload holds open. A lab of another
user cannot be entered. For a lab that was started with sudo, use sudo.
"""

import contextlib
import json
import os
import pwd
import shlex
import shutil
import signal
import sys
import traceback
import warnings
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from agents.options import suggest_names
from testbed import process_exit
from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.lab import init_process
from testbed.errors import LabError, TestbedError, UsageError
from testbed.records import lab_boundary

_HOSTS = Path("/run/testbed/hosts.json")
_NAMES = Path("/run/testbed/hosts")
"""What attached commands find in the place of /etc/hosts."""


@dataclass(frozen=True, slots=True)
class Lab:
    """A running lab."""

    command: int
    """Process number of the command. Users name the lab by it."""
    init: int
    """Process number of the lab's first process, as seen from outside."""
    started: str
    """When `init` started, in the kernel's ticks. A later process with the same number has another
    time."""
    arguments: str
    owner: int = 0
    """Number of the lab's user."""

    def __str__(self) -> str:
        return f"{self.command} ({self.arguments})"


def register(hosts: Mapping[str, int], addresses: Mapping[str, str | None] | None = None) -> None:
    """Publishes hosts for `testbed attach`, by the descriptors of their network namespaces.

    Commands that are attached to a host can use the names in `addresses`.
    The descriptors must stay open in the calling process, which is the payload of a lab. A second
    call replaces the first one; a call without hosts removes them. Outside of a lab this does
    nothing.
    """
    if not lab_boundary.inside():
        return
    if not hosts:
        _HOSTS.unlink(missing_ok=True)
        return
    _HOSTS.parent.mkdir(exist_ok=True)
    known = [f"{address} {name}\n" for name, address in (addresses or {}).items() if address]
    with contextlib.suppress(FileNotFoundError):
        known.insert(0, Path("/etc/hosts").read_text().rstrip("\n") + "\n")
    _NAMES.write_text("".join(known))
    _write_hosts({"pid": os.getpid(), "hosts": dict(hosts)})


def reject_commands(reason: str) -> None:
    """Makes `testbed attach` reject the registered hosts with this reason, unless it is empty."""
    if reason and lab_boundary.inside():
        _write_hosts({**json.loads(_HOSTS.read_text()), "error": reason})


def _write_hosts(table: Mapping[str, object]) -> None:
    whole = _HOSTS.with_suffix(f".{os.getpid()}")
    whole.write_text(json.dumps(table))
    whole.rename(_HOSTS)


def main(host: str, command: Sequence[str] = (), run: str | None = None) -> int:
    """Runs a command, by default the user's shell, in a host; returns its exit status.

    `run` is the number of a lab's command or a part of its command line; None means the only lab
    with hosts. Raises UsageError for an unknown host or lab, and LabError if the kernel refuses
    access.
    """
    lab = _select_lab(list_labs(), run, host)
    arguments = [*command] or [_find_user_shell()]
    if not shutil.which(arguments[0]):
        raise UsageError(f"attach: command {arguments[0]} not found; check its name")
    if not command and sys.stdin.isatty():
        print(
            f"attached to {host} in lab {lab}; the lab keeps running when you exit", file=sys.stderr
        )
    refusal, refuse = os.pipe()
    with warnings.catch_warnings():
        # Python warns about every fork in a process with threads. This one takes no lock
        # before the exec, so it is safe.
        warnings.simplefilter("ignore", DeprecationWarning)
        sys.stdout.flush()
        child = os.fork()
    if not child:
        os.close(refusal)
        _run_in_host(lab, host, arguments, refuse)
    os.close(refuse)
    before = {number: signal.signal(number, signal.SIG_IGN) for number in _KEYS}
    try:
        with open(refusal) as reasons:
            kind, _, text = reasons.read().partition(" ")
        _, status = os.waitpid(child, 0)
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    if text:
        raise UsageError(text) if kind == UsageError.__name__ else LabError(text)
    return os.waitstatus_to_exitcode(status)


_START = "testbed shell two_subnets"

# Ctrl-C and Ctrl-\ are meant for the attached command.
_KEYS = (signal.SIGINT, signal.SIGQUIT)


def _run_in_host(lab: Lab, host: str, command: list[str], refuse: int) -> NoReturn:
    """Runs a command in a host of a lab, and exits with its status. Errors are written to the
    descriptor `refuse`. Call it in a child with one thread, because the kernel requires that for a
    user namespace."""
    try:
        try:
            _enter_lab(lab)
            runner, descriptor = _look_up_host(lab, host)
            process_exit.die_with_parent(signal.SIGKILL)
            attached = os.fork()
            if not attached:
                process_exit.die_with_parent(signal.SIGHUP)
                _enter_host(runner, descriptor)
                os.environ[lab_boundary.MARK] = os.readlink("/proc/self/ns/pid")
                for number in _KEYS:
                    signal.signal(number, signal.SIG_DFL)
                os.execvp(command[0], command)
        except OSError as error:
            raise LabError(f"attach: lab {lab}: {error}; try again with sudo") from error
        os.close(refuse)
        for number in _KEYS:
            signal.signal(number, signal.SIG_IGN)
        _, status = os.waitpid(attached, 0)
        code = os.waitstatus_to_exitcode(status)
        os._exit(code if code >= 0 else 128 - code)
    except TestbedError as error:
        os.write(refuse, f"{type(error).__name__} {error}".encode())
    except BaseException:
        traceback.print_exc()
    os._exit(1)


def _enter_lab(lab: Lab) -> None:
    directory = os.getcwd()
    process = ns.pidfd_open(lab.init)
    if _read_start_time(lab.init) != lab.started:
        raise ProcessLookupError("it has ended")
    ns.setns(process, ns.CLONE_NEWUSER)
    ns.setns(process, init_process.PRIVATE & ~ns.CLONE_NEWUSER)
    os.close(process)
    # The lab has the same files; only the root of its mounts differs.
    with contextlib.suppress(OSError):
        os.chdir(directory)


def _look_up_host(lab: Lab, host: str) -> tuple[int, int]:
    try:
        table = json.loads(_HOSTS.read_text())
    except FileNotFoundError:
        raise LabError(
            f"attach: lab {lab} has no hosts yet; wait until its network is up"
        ) from None
    hosts: dict[str, int] = table["hosts"]
    if host not in hosts:
        raise UsageError(f"attach: unknown host {host}; {suggest_names(host, hosts)}")
    if reason := table.get("error"):
        raise UsageError(f"attach: {host}: {reason}")
    return table["pid"], hosts[host]


def _enter_host(runner: int, descriptor: int) -> None:
    network = os.open(f"/proc/{runner}/fd/{descriptor}", os.O_RDONLY | os.O_CLOEXEC)
    ns.setns(network, ns.CLONE_NEWNET)
    os.close(network)
    # Like mnexec, so that /sys/class/net shows the host's interfaces and not the lab's.
    ns.unshare(ns.CLONE_NEWNS)
    init_process.mount_sys()
    with contextlib.suppress(FileNotFoundError):  # a system without /etc/hosts
        ns.mount(str(_NAMES), "/etc/hosts", "", ns.MS_BIND)


def _select_lab(running: Sequence[Lab], run: str | None, host: str) -> Lab:
    if not running:
        raise UsageError(f"attach: you have no running lab; {_suggest_other_labs(host)}")
    exact = [lab for lab in running if str(lab.command) == run]
    matches = exact or [lab for lab in running if run is None or run in lab.arguments]
    if not matches:
        raise UsageError(
            f"attach: no lab matches --run {run}; running labs: {_format_labs(running)}"
        )
    running, matches = matches, [lab for lab in matches if _has_hosts(lab)]
    if not matches:
        raise UsageError(
            f"attach: no network is up; wait for it, or start one, such as `{_START}`; these "
            f"running commands have no hosts: {_format_labs(running)}"
        )
    if len(matches) > 1:
        number = matches[0].command
        raise UsageError(
            f"attach: several networks are up: {_format_labs(matches)}; choose one by its number "
            f"or by part of its command, such as `testbed attach --run {number} {host}`"
        )
    return matches[0]


def _format_labs(labs: Sequence[Lab]) -> str:
    return ", ".join(str(lab) for lab in labs)


def _has_hosts(lab: Lab) -> bool:
    try:
        return Path(f"/proc/{lab.init}/root{_HOSTS}").exists()
    except OSError:  # the kernel refuses access, or the lab is ending
        return False


def _suggest_other_labs(host: str) -> str:
    """Returns the remedy if this user has no lab. It names the labs of other users, and who may
    enter them."""
    others = [lab for lab in _list_labs_of_all_users() if lab.owner != os.geteuid()]
    if not others:
        return f"start one, such as `{_START}`"
    by_sudo = [lab for lab in others if lab.owner == 0]
    if by_sudo:
        # sudo looks for commands only in its own folders, not in a virtual environment.
        python = shlex.quote(sys.executable)
        return f"for {_format_labs(by_sudo)} use `sudo {python} -m testbed attach {host}`"
    return f"{_format_labs(others)} can be attached to by the user who started it, without sudo"


def _find_user_shell() -> str:
    return os.environ.get("SHELL") or pwd.getpwuid(os.geteuid()).pw_shell or "/bin/sh"


def list_labs() -> list[Lab]:
    """Returns this user's running labs, by the number of their command."""
    return [lab for lab in _list_labs_of_all_users() if lab.owner == os.geteuid()]


def _list_labs_of_all_users() -> list[Lab]:
    labs = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            with contextlib.suppress(OSError):  # the process is ending, or is hidden
                if (lab := _read_lab(entry)) is not None:
                    labs.append(lab)
    return sorted(labs, key=lambda lab: (lab.command, lab.init))


def _read_lab(process: Path) -> Lab | None:
    """Returns the lab whose first process this is; None if it is another process."""
    if (process / "comm").read_text() != f"{init_process.NAME}\n":
        return None
    fields = dict(
        line.split(":", 1) for line in (process / "status").read_text().splitlines() if ":" in line
    )
    command, owner = int(fields["PPid"]), int(fields["Uid"].split()[0])
    # If we are in a lab ourselves, the parent of its first process is not visible.
    if command == 0:
        return None
    init = int(process.name)
    return Lab(command, init, _read_start_time(init), " ".join(_read_command_line(command)), owner)


def _read_command_line(pid: int) -> list[str]:
    """Returns a process's command line, without the Python interpreter and any `-c` code."""
    line = Path(f"/proc/{pid}/cmdline").read_bytes().removesuffix(b"\0")
    name, *words = [os.fsdecode(word) for word in line.split(b"\0")]
    if not Path(name).name.startswith("python") or not words:
        return [Path(name).name, *words]
    if words[0] == "-c":
        return ["-c", *words[2:]]
    return words[1:] if words[0] == "-m" else [Path(words[0]).name, *words[1:]]


def _read_start_time(pid: int) -> str:
    """Returns when a process started, in the kernel's ticks. Raises ProcessLookupError when there
    is no such process."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except FileNotFoundError:
        raise ProcessLookupError(f"no process {pid}") from None
    fields = text.rpartition(")")[2].split()
    if fields[0] in "ZX":  # it has ended, but is not reaped yet
        raise ProcessLookupError(f"no process {pid}")
    return fields[19]
