"""The limits of a container, from the files that each version of control groups has."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import control_groups
from testbed.control_groups import read_memory_limits, read_processor_quotas


def machine(root: Path, own: str, files: dict[str, object]) -> Path:
    places = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in {"proc/self/cgroup": own, **places}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    return root


@pytest.mark.parametrize(
    ("own", "files", "quotas"),
    [
        ("0::/", {"cpu.max": "max 100000"}, []),
        ("0::/", {"cpu.max": "150000 100000"}, [1.5]),
        ("0::/a/b", {"a/cpu.max": "2 1", "a/b/cpu.max": "3 1", "c/cpu.max": "1 1"}, [2, 3]),
        ("1:cpu:/", {"cpu/cpu.cfs_quota_us": -1, "cpu/cpu.cfs_period_us": 10}, []),
        (
            "1:cpu,cpuacct:/docker/a",
            {"cpu/cpu.cfs_quota_us": 5, "cpu/cpu.cfs_period_us": 10},
            [0.5],
        ),
    ],
)
def test_the_quotas_of_the_own_group_and_of_those_above_count(tmp_path, own, files, quotas) -> None:
    assert sorted(read_processor_quotas(machine(tmp_path, own, files))) == quotas


def test_the_file_cache_is_free_but_a_tmpfs_is_not(tmp_path: Path) -> None:
    stat = "anon 10\nfile 80\nshmem 30\ninactive_file 45\nactive_file 5"
    files = {"memory.max": 100, "memory.current": 90, "memory.stat": stat}
    assert [*read_memory_limits(machine(tmp_path, "0::/", files))] == [(100, 60)]


def test_version_1_limits_memory_too(tmp_path: Path) -> None:
    files = {
        "memory/memory.limit_in_bytes": 9223372036854771712,
        "memory/a/memory.limit_in_bytes": 100,
        "memory/a/memory.usage_in_bytes": 90,
        "memory/a/memory.stat": "inactive_file 1\ntotal_inactive_file 45\ntotal_active_file 5",
    }
    assert [*read_memory_limits(machine(tmp_path, "4:memory:/a\n0::/", files))] == [(100, 60)]


def write_memory_files(root: Path, limit: str | None = None, used: str = "0") -> Path:
    (root / "proc").mkdir()
    (root / "proc/meminfo").write_text("MemTotal: 99 kB\nMemFree: 5 kB\nMemAvailable: 40 kB\n")
    if limit is not None:
        (root / "sys/fs/cgroup").mkdir(parents=True)
        (root / "sys/fs/cgroup/memory.max").write_text(limit + "\n")
        (root / "sys/fs/cgroup/memory.current").write_text(used + "\n")
    return root


@pytest.mark.parametrize(
    ("limit", "used", "free"),
    [(None, "0", 40960), ("max", "0", 40960), ("30000", "10000", 20000), ("10", "20", 0)],
)
def test_free_memory_respects_the_kernel_and_the_control_group_limit(
    tmp_path: Path, limit: str | None, used: str, free: int
) -> None:
    assert control_groups.free_bytes(write_memory_files(tmp_path, limit, used)) == free
