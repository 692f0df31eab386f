"""Everything that is needed to repeat a result: code, kernel, tools, machine and the exact
command."""

import hashlib
import os
import platform
import shlex
import subprocess
import sys
import warnings
from collections.abc import Hashable, Iterable, Iterator
from functools import cache, lru_cache
from importlib import metadata
from pathlib import Path
from typing import Any

from testbed import machine
from testbed.errors import Notice
from testbed.experiment.files import private_files
from testbed.install import commit
from testbed.install.commit import REPOSITORY
from testbed.records import lab_boundary

SYSCTLS = (
    "net/core/rmem_default",
    "net/core/rmem_max",
    "net/core/netdev_max_backlog",
    "net/ipv4/ip_forward",
    "net/ipv4/neigh/default/gc_thresh3",
    "net/ipv4/conf/all/send_redirects",
    "net/ipv4/conf/all/rp_filter",
    "net/bridge/bridge-nf-call-iptables",
    "kernel/sched_autogroup_enabled",
)
"""Settings of the kernel that change the results of a run. They are only read."""

PACKAGES = ("mininet", "numpy", "pandas", "scipy", "matplotlib", "pyarrow")
TOOLS = (("nft", "--version"), ("tc", "-V"), ("ip", "-V"))


def describe_environment(protocols: Iterable[str] = ()) -> dict[str, Any]:
    """Returns the manifest's entries on the code, the command, the tools and the machine.

    `protocols` may be a user's files, which the hash then includes.
    """
    hashed = code_hash(protocols)
    return {
        "version": find_own_version(),
        "code": hashed,
        **_read_git_state(hashed),
        **_report_stale_modules(),
        "command": private_files.hide_passwords(shlex.join(["testbed", *sys.argv[1:]])),
        "kernel": platform.release(),
        "python": platform.python_version(),
        "packages": {name: _find_package_version(name) for name in PACKAGES},
        "tools": {name: _read_first_output_line(name, flag) for name, flag in TOOLS},
        "sysctls": {name.replace("/", "."): _read_sysctl(name) for name in SYSCTLS},
        "machine": {
            "architecture": platform.machine(),
            "cpu": _read_cpu_model(),
            "cores": machine.count_processors(),
            "memory_mb": machine.memory_bytes() // 2**20,
            "root": _find_caller_uid() == 0,
        },
    }


_imported: dict[str, Hashable] = {}
"""The state of the file of each of our modules, when a run first found the module imported."""


def _report_stale_modules() -> dict[str, list[str]]:
    """Warns of the testbed's modules whose files were edited after their import, because Python
    keeps running the old code. Returns the manifest's entry that names them."""
    names = []
    for name, module in list(sys.modules.items()):
        ours = name.partition(".")[0] in ("testbed", "agents", "topologies")
        if ours and (file := getattr(module, "__file__", None)) and name == module.__name__:
            state = _stat_file(file)
            if _imported.setdefault(file, state) != state:
                names.append(name)
    if not names:
        return {}
    warnings.warn(
        f"warning: {', '.join(names)}: edited after Python imported it, so this run uses the old "
        "code; restart Python",
        Notice,
        stacklevel=2,
    )
    return {"stale": sorted(names)}


@cache
def _read_git_state(_code: str) -> dict[str, Any]:
    """Returns the commit, and whether files are modified. The result is cached for each hash of the
    code, because git takes longer than a small simulation."""
    return {"commit": commit.commit(), "modified": commit.modified()}


def code_hash(more: Iterable[str | Path] = ()) -> str:
    """Returns a hash of all files that decide what a run does and how it is judged, and of `more`
    files.

    The commit alone is not enough, because files may have been changed since.
    """
    own = (
        *_walk_source_files((".py", ".toml", ".csv")),
        str(commit.set_up_file("requirements.lock")),
    )
    digest = _hash_own_files(own, (*map(_stat_file, own),)).copy()
    for file in filter(os.path.isfile, sorted(set(map(Path, more)))):
        if private_files.is_secret(file):
            digest.update(private_files.stamp_file(file).encode())
        else:
            _add_files_to_digest(digest, [file])
    return digest.hexdigest()[:16]


def files_hash(files: Iterable[str | Path]) -> str:
    """Returns a hash of the names and contents of these files, without the testbed's code."""
    digest = hashlib.sha256()
    _add_files_to_digest(digest, files)
    return digest.hexdigest()


@lru_cache(maxsize=1)
def _hash_own_files(files: tuple[str, ...], _states: Hashable) -> hashlib._Hash:
    """Returns the digest of the testbed's own files. Each run of a sweep needs it, so it is cached
    until the files' `_states` change."""
    digest = hashlib.sha256()
    _add_files_to_digest(digest, files)
    return digest


def _stat_file(path: str) -> Hashable:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_size, status.st_ctime_ns


def _add_files_to_digest(digest: hashlib._Hash, files: Iterable[str | Path]) -> None:
    for path in files:
        if os.path.isfile(path):
            with open(path, "rb", buffering=0) as file:
                text = file.read()
            digest.update(f"{os.path.basename(path)}\n{len(text)}\n".encode() + text)


def list_source_files(*suffixes: str) -> list[Path]:
    """Returns the testbed's files with these suffixes, sorted by their paths in a clone. A clone
    and a wheel have the same ones."""
    return [*map(Path, _walk_source_files(suffixes))]


def _walk_source_files(suffixes: tuple[str, ...]) -> Iterator[str]:
    """Yields the paths of the testbed's files with these suffixes, as strings. Each run needs them,
    and pathlib would take ten times as long."""
    own = REPOSITORY / "testbed"
    packages = {own.name: own} | {name: commit.set_up_file(name) for name in commit.BESIDE}
    for _, package in sorted(packages.items()):
        files = []
        for folder, below, names in os.walk(package):
            left_out = ("__pycache__", "clone") if folder == str(own) else ("__pycache__",)
            below[:] = [name for name in below if name not in left_out]
            files += [f"{folder}/{name}" for name in names if name.endswith(suffixes)]
        yield from sorted(files)


def get_path_in_clone(source: Path) -> str:
    """Returns the relative path that one of the testbed's files has in a clone."""
    packed = REPOSITORY / "testbed" / "clone"
    above = packed if packed in source.parents else REPOSITORY
    return source.relative_to(above).as_posix()


def _find_caller_uid() -> int:
    """Returns the id of the user who gave the command, as seen outside the lab. Inside a lab, every
    user is called root."""
    user = os.getuid()
    if not lab_boundary.inside():
        return user
    for line in Path("/proc/self/uid_map").read_text().splitlines():
        first, outside, count = map(int, line.split())
        if first <= user < first + count:
            return outside + user - first
    return user


@cache
def find_own_version() -> str:
    try:
        return str(sys.modules["testbed"].__version__)
    except OSError, KeyError, ValueError:  # the packages were copied without their pyproject.toml
        return "unknown"


@cache
def _find_package_version(package: str) -> str:
    if version := getattr(sys.modules.get(package), "__version__", None):
        return str(version)  # its metadata would take 3 ms to read
    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:
        return "missing"


@cache
def _read_first_output_line(*command: str) -> str:
    return _read_command_output(list(command)).split("\n")[0] or "missing"


def _read_command_output(command: list[str]) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=10, check=False)
    except OSError, subprocess.TimeoutExpired:
        return ""
    return (done.stdout or done.stderr).strip() if done.returncode == 0 else ""


def _read_sysctl(name: str) -> str | None:
    try:
        return Path("/proc/sys", name).read_text().strip()
    except OSError:
        return None


def _read_cpu_model() -> str:
    if sys.platform == "darwin":
        return _read_first_output_line("sysctl", "-n", "machdep.cpu.brand_string")
    for line in Path("/proc/cpuinfo").read_text().splitlines():
        if line.startswith("model name"):
            return line.partition(":")[2].strip()
    return platform.processor() or "unknown"
