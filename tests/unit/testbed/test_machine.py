"""A Mac simulates and plots; Windows gets one line. Both are imitated."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[3]
COMMAND = "from testbed.__main__ import main; sys.exit(main())"


def on(system: str, folder: Path, code: str, *words: str) -> subprocess.CompletedProcess[str]:
    imitated = f"import sys, sysconfig, pytest\nsysconfig.get_config_vars()\n{system}\n{code}"
    return subprocess.run(
        [sys.executable, "-c", imitated, *words],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )


MACOS = "from tests.other_systems import imitate_macos; imitate_macos()"
WINDOWS = "from tests.other_systems import imitate_windows; imitate_windows()"


def test_a_mac_simulates_and_plots(tmp_path: Path) -> None:
    words = "simulate latency --protocol push --set nodes=8,16 --set repeats=3 --seed 1"
    done = on(MACOS, tmp_path, COMMAND, *words.split())
    assert done.returncode == 0, done.stderr
    assert list(tmp_path.glob("results/latency/latest/**/*.png"))


@pytest.mark.thorough
def test_a_mac_validates_by_simulation(tmp_path: Path) -> None:
    words = "validate first_half --quick --registered --sudo --seed 1"
    done = on(MACOS, tmp_path, COMMAND, *words.split())
    assert done.returncode == 0, done.stderr
    assert "the claims are tested in simulation: emulated hosts need Linux" in done.stderr


@pytest.mark.parametrize("words, status", [("run latency", 2), ("doctor", 1)])
def test_a_mac_is_told_that_hosts_need_linux(tmp_path: Path, words: str, status: int) -> None:
    done = on(MACOS, tmp_path, COMMAND, *words.split())
    assert done.returncode == status
    said = done.stdout + done.stderr
    assert "vagrant up" in said
    assert "Traceback" not in said and "apt-get" not in said


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize(
    "code",
    [
        COMMAND,
        "import testbed; testbed.load()",
        "import testbed; testbed.simulate('latency')",
        "import testbed; testbed.validate()",
        "import testbed; testbed.sweep('latency', over={'fan_out': [1, 2]})",
        "from testbed import Network",
        f"import runpy; runpy.run_path({str(ROOT / 'topologies/star.py')!r}, run_name='__main__')",
    ],
    ids=["command", "load", "simulate", "validate", "sweep", "Network", "script"],
)
def test_windows_gets_one_line(tmp_path: Path, code: str) -> None:
    done = on(WINDOWS, tmp_path, code)
    (line,) = done.stderr.splitlines()
    assert done.returncode == 1
    assert "WSL" in line and "vagrant" in line


def test_the_pytest_plugin_loads_on_windows(tmp_path: Path) -> None:
    done = on(
        WINDOWS, tmp_path, "import pytest_testbed; print(pytest_testbed._find_emulation_obstacle())"
    )
    assert "need Linux" in done.stdout, done.stderr
