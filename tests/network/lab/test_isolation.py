"""Runs beside each other, and where a run has to live in a world that is not the machine's."""

from __future__ import annotations

import json
import os
import select
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pandas as pd
import pytest

from testbed.emulator.lab import attach
from testbed.records import run_directory
from tests import containers, packages
from tests.tiers import further

pytestmark = [pytest.mark.long, pytest.mark.network]

ROOT = Path(__file__).parents[3]
RUN = [sys.executable, "-m", "testbed", "run", "latency", "--protocol", "push", "--json"]
SMALL = ["--set", "nodes=8", "--set", "round_s=0.2", "--repeats", "2", "--no-plots"]


def run(folder: Path, *above: str, seed: int = 1) -> list[str]:
    return [*above, *RUN, *SMALL, "--seed", str(seed), "--results", str(folder)]


def explained(document: dict[str, object], hosts: int = 8) -> None:
    """The books of a run balance: nobody else's datagram was in them."""
    path = Path(str(document["run_dir"]))
    assert json.loads((path / "health.json").read_text())["unexplained"] == []
    assert len(pd.read_parquet(path / "hosts.parquet")) == hosts
    assert document["plots"] == {} and not (path / "plots").exists()


@pytest.mark.thorough
def test_four_runs_at_once_do_not_see_each_other(tmp_path: Path) -> None:
    """One folder, the same addresses, ports and names of devices: each as if it were alone."""
    before = sorted(os.listdir("/sys/class/net"))
    commands = [
        subprocess.Popen(
            run(tmp_path, seed=seed), cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
        for seed in range(4)
    ]
    numbers = {command.pid for command in commands}
    seen, deadline = 0, time.monotonic() + 60
    while seen < 4 and time.monotonic() < deadline and all(c.poll() is None for c in commands):
        seen = max(seen, len(numbers & {found.command for found in attach.list_labs()}))
        select.select([], [], [], 0.01)
    said = [command.communicate(timeout=120) for command in commands]
    assert [command.returncode for command in commands] == [0] * 4, said
    for out, _ in said:
        explained(json.loads(out))
    assert len({json.loads(out)["run_dir"] for out, _ in said}) == len(
        run_directory.complete_runs(tmp_path)
    )
    assert seen == 4, "all four had a lab at one time"
    assert sorted(os.listdir("/sys/class/net")) == before


@pytest.mark.thorough
@pytest.mark.parametrize(
    "above",
    [
        further(("unshare", "-Ur")),
        ("unshare", "-Urmpf", "--mount-proc"),
        ("unshare", "-Urnm"),
    ],
    ids=["user namespace", "with processes of its own", "with a network of its own"],
)
def test_a_run_inside_another_world(above: tuple[str, ...], tmp_path: Path) -> None:
    if shutil.which(above[0]) is None:
        pytest.skip(f"no {above[0]} here")
    done = subprocess.run(run(tmp_path, *above), cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    explained(json.loads(done.stdout))


@pytest.mark.thorough
@pytest.mark.skipif(os.geteuid() != 0, reason="bwrap hides parts of /proc only for root")
def test_a_container_that_hides_parts_of_proc_gets_a_one_line_error(tmp_path: Path) -> None:
    """As Docker does by default: the kernel allows no other /proc below one with holes."""
    packages.need("bwrap", "bubblewrap")
    world = ["bwrap", "--unshare-all", "--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc"]
    world += ["--tmpfs", "/run", "--bind", str(tmp_path), str(tmp_path), "--cap-add", "ALL"]
    done = subprocess.run(run(tmp_path, *world), cwd=ROOT, capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert "this container hides parts of /proc" in done.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.thorough
@pytest.mark.skipif(os.geteuid() != 0, reason="runc without root wants a user with sub-ids")
def test_a_run_inside_a_container_whose_proc_is_whole(tmp_path: Path) -> None:
    """As `docker run --security-opt seccomp=unconfined --security-opt systempaths=unconfined`."""
    folder = tmp_path / "results"
    folder.mkdir()
    done = containers.run(run(folder), folder, ROOT, filtered=False)
    assert done.returncode == 0, done.stderr
    explained(json.loads(done.stdout))


@pytest.mark.thorough
@pytest.mark.skipif(os.geteuid() != 0, reason="runc without root wants a user with sub-ids")
def test_a_container_without_privileges_judges_by_simulation(tmp_path: Path) -> None:
    """As plain `docker run`."""
    testbed = [sys.executable, "-m", "testbed"]
    folder = tmp_path / "results"
    folder.mkdir()
    judged = [*testbed, "validate", "C14", "--quick", "--seed", "1", "--results", str(folder)]
    done = containers.run(judged, folder, ROOT)
    assert (done.returncode, "holds in simulation" in done.stdout) == (0, True), done.stderr
    said = done.stderr.splitlines()[0]
    assert "so the claims are tested in simulation" in said and "start the container with" in said
