"""The limits of a container or a service: those of this process's control groups, and of the groups
above them.

The files are described in Linux's `admin-guide/cgroup-v2`, and for version 1 in
`admin-guide/cgroup-v1/memory` and `scheduler/sched-bwc`. Swap space is left out.
"""

import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

IN_LAB = "run/.testbed-cgroups"
"""In a lab, whose own /sys hides the groups, this link leads to them."""

_ROOT = Path("/")

_MEMORY = (
    ("memory.max", "memory.current", ("active_file", "inactive_file", "slab_reclaimable")),
    (
        "memory.limit_in_bytes",
        "memory.usage_in_bytes",
        ("total_active_file", "total_inactive_file"),
    ),
)
"""For versions 2 and 1: the limit, the use, and the caches in `memory.stat` that the kernel gives
back. `file` and `cache` will not do, because they include the files of a tmpfs."""

_NO_LIMIT = 2**62
"""Version 1 shows a larger number for a group without a limit of memory."""


def find_mount_point(root: Path = _ROOT) -> Path:
    """Returns the folder in which the control groups are mounted."""
    with suppress(PermissionError):
        if (root / IN_LAB).is_symlink():
            return root / IN_LAB
    return root / "sys/fs/cgroup"


def read_processor_quotas(root: Path = _ROOT) -> Iterator[float]:
    """Yields the processor quota of each control group that has one, in processors."""
    for group in _list_group_folders("cpu", root):
        for files in (("cpu.max",), ("cpu.cfs_quota_us", "cpu.cfs_period_us")):
            words = [word for name in files for word in _read_or_empty(group / name).split()]
            if len(words) == 2 and words[0].isdecimal():  # no quota is "max" or -1
                yield int(words[0]) / int(words[1])


def read_memory_limits(root: Path = _ROOT) -> Iterator[tuple[int, int]]:
    """Yields the limit and the free memory of each control group that has a limit, in bytes."""
    for group in _list_group_folders("memory", root):
        for limit_file, use_file, caches in _MEMORY:
            text = _read_or_empty(group / limit_file).strip()
            if text.isdecimal() and (limit := int(text)) < _NO_LIMIT:
                lines = map(str.split, _read_or_empty(group / "memory.stat").splitlines())
                cached = sum(int(size) for name, size in lines if name in caches)
                used = max(int(_read_or_empty(group / use_file) or 0) - cached, 0)
                yield limit, max(limit - used, 0)


def free_bytes(root: Path = _ROOT) -> int:
    """Returns the free memory of the machine, or of the control group if that has less. On macOS,
    which compresses and swaps as needed, there is no limit."""
    try:
        fields = (root / "proc/meminfo").read_text(encoding="ascii").split()
    except FileNotFoundError:
        return sys.maxsize
    free = int(fields[fields.index("MemAvailable:") + 1]) * 1024
    return min([free, *(left for _, left in read_memory_limits(root))])


def _list_group_folders(controller: str, root: Path) -> set[Path]:
    """Returns the folders of this process's control groups and of their ancestors. Not all exist: a
    container may see its own group at the top, under the name that the group has outside."""
    top = find_mount_point(root)
    folders = {top}
    for line in _read_or_empty(root / "proc/self/cgroup").splitlines():
        _, controllers, name = line.split(":", 2)
        if not controllers or controller in controllers.split(","):
            mount, own = top / controller if controllers else top, Path(name.lstrip("/"))
            folders |= {mount / group for group in (own, *own.parents)}
    return folders


def _read_or_empty(path: Path) -> str:
    try:
        return path.read_text("utf-8", "surrogateescape")
    except OSError:
        return ""
