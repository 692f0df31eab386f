"""A small simulation beside that of an earlier release. docs/performance.md has more ratios."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
RELEASE = "08674d7"
SIMULATE = ("-m", "testbed", "simulate", "latency", "--set", "nodes=8", "--repeats", "1")


@pytest.fixture
def release(tmp_path):
    folder = tmp_path / "release"
    folder.mkdir()
    unpack = f'git -C "$0" archive {RELEASE} | tar -x'
    if subprocess.run(["sh", "-c", unpack, ROOT], cwd=folder, capture_output=True).returncode:
        pytest.skip(f"needs git, and a clone that has the commit {RELEASE}")
    return folder


def processor_s(process):
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0
    return usage.ru_utime + usage.ru_stime


def test_a_simulation_with_plots_on_demand_takes_half_the_time_of_the_release(release, tmp_path):
    """Both run at the same time, and processor time counts. So a busy machine changes nothing."""

    def start(code, *more):
        command = [sys.executable, *SIMULATE, "--results", tmp_path / "results" / code.name, *more]
        variables = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}
        return subprocess.Popen(command, cwd=code, env=variables, stdout=subprocess.DEVNULL)

    def ratio():
        now, then = start(ROOT, "--no-plots"), start(release)
        return processor_s(now) / processor_s(then)

    ratio()  # the first call compiles
    assert ratio() <= 0.5
