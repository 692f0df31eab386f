"""Rejects a protocol if its modules in this process differ from a fresh import of their files.

A script may have set their variables, which other processes do not see, or edited their data
files. To find out, a child process imports the modules again. It cannot change files.
"""

import ctypes
import fcntl
import importlib
import os
import pickle
import runpy
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any

from agents import neighbour_modules, opened_files
from testbed.errors import UsageError
from testbed.experiment.files import user_modules
from testbed.experiment.files.module_variables import hash_all_variables
from testbed.experiment.probes import dry_run

_EFFECTS = ("os.remove", "os.rename", "os.rmdir", "os.system", "subprocess.Popen", "socket.connect")

# From landlock(7) and prctl(2). The numbers are the same on x86 and ARM.
_CREATE_RULESET, _RESTRICT_SELF, _SET_NO_NEW_PRIVS = 444, 446, 38
_WRITE_REMOVE_AND_MAKE = 0x1FF2


def check_variables(source: str) -> None:
    """Raises UsageError if a script has set variables that emulated or remote agents would lack."""
    modules = user_modules.find_loaded_modules(Path(source)) if source.endswith(".py") else {}
    if modules and (names := ", ".join(sorted(_compare(Path(source), modules)[0]))):
        names = neighbour_modules.strip_packages(names)
        raise UsageError(
            f"{names}: changed in this process, but emulated and remote agents import the files "
            "themselves; put the value in the file or in an option of the protocol, and call "
            "importlib.reload on the module"
        )


def check_data(source: str) -> None:
    """Raises UsageError if a module of the protocol may hold the old data of an edited file."""
    modules = user_modules.find_loaded_modules(Path(source)) if source.endswith(".py") else {}
    stale = {path: user_modules.find_stale_data(path) for path in modules}
    unwatched = {path for path in modules if not user_modules.is_import_known(modules[path])}
    if unwatched and not any(stale.values()):  # the second import shows which files they read
        changed, literals = _compare(Path(source), modules)
        for path in unwatched:
            own = {name for name in changed if name.rpartition(".")[0] == modules[path].__name__}
            stale[path] = _list_recent_data(path) if own - literals else set()
            if not stale[path]:
                user_modules.record_import(modules[path], is_untouched=not own)
    for path, files in stale.items():
        if files:
            raise UsageError(
                f"{min(files).name} has changed since {path.name} read it; call importlib.reload "
                f"on {modules[path].__name__} before you set its variables, or restart Python"
            )
    user_modules.record_state_before_runs(modules)


def _list_recent_data(module: Path) -> set[Path]:
    """Returns the module's data files that were written since this process started."""
    started_s = 0.0
    with suppress(OSError):  # only Linux has this file
        ticks = int(Path("/proc/self/stat").read_text().rpartition(")")[2].split()[19])
        age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - ticks / os.sysconf("SC_CLK_TCK")
        started_s = time.time() - age_s
    opened = map(Path, opened_files.list_opened_files(module))
    return {file for file in opened if file.suffix != ".py" and file.stat().st_mtime > started_s}


def _compare(protocol: Path, modules: dict[Path, ModuleType]) -> tuple[set[str], set[str]]:
    """Returns the changed variables, as in `helper.FAN_OUT`, and the changed literals among
    them. If the modules cannot be imported again, only the literals are found."""
    literals = {*user_modules.hash_variables(modules)}
    if not (answer := dry_run.read_from_child(partial(_import_twice, protocol, modules))):
        return literals, literals
    changed, filled_by_import = pickle.loads(answer)
    return changed, literals - filled_by_import


def _import_twice(protocol: Path, modules: dict[Path, ModuleType]) -> tuple[set[str], set[str]]:
    """Returns the variables that differ now from two new imports, and the literals that an import
    itself modifies. A value that differs in each import, such as a time, does not count."""
    sys.dont_write_bytecode = True
    _discard_writes_to_open_files()
    effects = _EFFECTS if _forbid_file_changes() else (*_EFFECTS, "sqlite3.connect")
    sys.addaudithook(partial(_exit_before_effect, effects))
    hashes = [_hash_variables(modules)]
    kept = []  # or a new object could get the identity of an old one
    for _ in range(2):
        for module in modules.values():
            kept.append({**vars(module)})
            importlib.reload(module)
        builtins = neighbour_modules.make_builtins(neighbour_modules.make_package(protocol))
        runpy.run_path(str(protocol), {"__builtins__": builtins})  # it may set variables itself
        hashes.append(_hash_variables(modules))
    now, first, second = hashes
    changed = {name for name in now if now[name] != first.get(name) == second.get(name)}
    return changed, {*user_modules.hash_variables(modules)}


def _hash_variables(modules: dict[Path, ModuleType]) -> dict[str, bytes]:
    hashes = {}
    for path, module in modules.items():
        for name, digest in hash_all_variables(module, by_identity=False).items():
            if not user_modules.is_run_state(path, f"{module.__name__}.{name}"):
                hashes[f"{module.__name__}.{name}"] = digest
    return hashes


def _discard_writes_to_open_files() -> None:
    """Points the inherited descriptors of writable files, such as a script's log, at /dev/null.
    The log of `opened_files` has no name, and stays."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    for descriptor in map(int, os.listdir("/dev/fd")):
        with suppress(OSError):  # the listing had a descriptor of its own
            is_writable = fcntl.fcntl(descriptor, fcntl.F_GETFL) & (os.O_WRONLY | os.O_RDWR)
            if is_writable and os.path.isfile(descriptor) and os.fstat(descriptor).st_nlink:
                os.dup2(nowhere, descriptor)


def _forbid_file_changes() -> bool:
    """Makes the kernel deny this process all changes to files, because an audit hook does not see
    those of compiled libraries. Returns False if it lacks Landlock."""
    if sys.platform != "linux":
        return False
    libc, denied = ctypes.CDLL(None), ctypes.c_uint64(_WRITE_REMOVE_AND_MAKE)
    ruleset = libc.syscall(_CREATE_RULESET, ctypes.byref(denied), ctypes.sizeof(denied), 0)
    libc.prctl(_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    return bool(libc.syscall(_RESTRICT_SELF, ruleset, 0) == 0)


def _exit_before_effect(effects: tuple[str, ...], event: str, arguments: tuple[Any, ...]) -> None:
    writes = event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR)
    if writes or event in effects:
        os._exit(0)
