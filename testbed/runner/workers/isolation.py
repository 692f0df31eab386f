"""Runs a module that loads a student's solution, without the teacher's files and variables.

The process gets mount, PID, network and IPC namespaces from unshare(1). Its root directory is an
empty tmpfs, into which programs, libraries and the solution are mounted read-only. It then enters
a new user namespace, in which it cannot change these mounts; see mount_namespaces(7).
"""

import os
import runpy
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from importlib import import_module
from itertools import product
from pathlib import Path

from testbed import process_exit
from testbed.emulator.kernel import namespaces as ns

_UNSHARE = "unshare --mount-proc --pid --net --ipc --kill-child"
_VARIABLES = ("PATH", "LD_LIBRARY_PATH")
"""The only variables that a solution inherits. Some builds of Python need the second to start."""
_INSTALLED = ("bin", "sbin", "lib", "lib64", "pyvenv.cfg")
"""The visible parts of an installation prefix. The rest may be a user's own directory."""
_SYSTEM = ("/etc/ld.so.cache", "/etc/alternatives", "/dev/null", "/dev/urandom")
_ROOT = Path("/dev/shm")
"""The mount point of the new root. Any directory that exists on every system would do."""


def run_module(
    module: str,
    paths: Sequence[Path],
    text: str,
    timeout_s: float,
    *,
    hidden: Path,
    isolated: bool = True,
) -> subprocess.CompletedProcess[bytes]:
    """Runs a module with the absolute `paths` as its arguments, and `text` as its input. The first
    path is the solution. A second one is a writable folder for the results of an emulation. The
    package's folder `hidden` appears empty. Raises `subprocess.TimeoutExpired`."""
    python = [sys.executable, "-B", "-P", "-m"]
    unshare = _UNSHARE.split()
    if isolated and os.geteuid():  # root would lose its access to other users' directories
        unshare.append("--map-root-user")
    command = [*unshare, *python, __name__, str(hidden)] if isolated else python
    environment = {name: os.environ[name] for name in _VARIABLES if name in os.environ}
    environment["OPENBLAS_NUM_THREADS"] = "1"  # each thread counts against the memory limit
    # `python -m` searches the working directory, which may hold the other students' files.
    folders = [each for each in sys.path if os.path.realpath(each) != os.getcwd()]
    environment["PYTHONPATH"] = os.pathsep.join([*folders, str(Path(__file__).parents[3])])
    return subprocess.run(
        [*command, module, *paths],
        input=text.encode(),
        env=environment,
        capture_output=True,
        timeout=timeout_s,
        check=False,
        start_new_session=True,  # Ctrl-C would look like an error of the solution
    )


def _list_software() -> list[str]:
    """Returns the paths of programs and libraries. Of a clone, it returns only the packages,
    because teachers may keep their files there."""
    prefixes = ("/", "/usr", "/usr/local", sys.base_prefix, sys.prefix)
    paths = [os.path.join(*parts) for parts in product(prefixes, _INSTALLED)]
    paths += [folder for folder in sys.path if folder.endswith("-packages")]
    for package in ("testbed", "agents", "topologies"):
        paths += import_module(package).__path__
    return sorted(filter(os.path.exists, {*paths, *_SYSTEM}))


def _isolate(hidden: str, solution: str, results: str = "") -> None:
    """Replaces the root directory of the calling process, which must have only one thread."""
    readable = [*_list_software(), solution]
    writable = [results, "/proc", "/sys"] if results else []  # a lab needs the last two
    sources = {path: os.open(path, os.O_PATH) for path in readable + writable}
    owner = os.stat(solution)  # under sudo, the teacher
    umask = os.umask(0)  # the owner must be able to use the new directories
    ns.mount("tmpfs", str(_ROOT), "tmpfs", data="size=256m")
    for name in ("run", "tmp"):
        (_ROOT / name).mkdir()
    for path, source in sources.items():
        ns.bind(source, Path(f"{_ROOT}{path}"), writable=path in writable)
        os.close(source)
    ns.mount("tmpfs", f"{_ROOT}{hidden}", "tmpfs", ns.MS_RDONLY)
    ns.replace_root(_ROOT)
    os.umask(umask)
    if owner.st_uid != os.geteuid():
        with suppress(PermissionError):  # an unprivileged user, on a drive without owners
            ns.switch_user(owner.st_uid, owner.st_gid)
        process_exit.die_with_parent(signal.SIGKILL)  # the switch has cancelled --kill-child
    maps = {"setgroups": "deny", "uid_map": f"0 {os.geteuid()} 1", "gid_map": f"0 {os.getegid()} 1"}
    ns.unshare(ns.CLONE_NEWUSER)
    if results:  # only a mapped user can create a lab
        for name, text in maps.items():
            Path("/proc/self", name).write_text(text)


if __name__ == "__main__":
    folder, entry = sys.argv.pop(1), sys.argv.pop(1)
    _isolate(folder, *sys.argv[1:])
    runpy.run_module(entry, run_name="__main__", alter_sys=True)
