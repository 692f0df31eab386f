"""`vagrant up` in earnest: the life of a virtual machine, and what a user does in it."""

from __future__ import annotations

import platform
import shutil
from pathlib import Path

import pytest

from testbed.emulator import lab
from testbed.records import run_directory
from tests.vm import emulated

pytestmark = pytest.mark.vm

ROOT = Path(__file__).parents[2]
RUN = "testbed run latency --protocol push --set nodes=4 --set round_s=4 --repeats 1"


@pytest.mark.timeout(3600)
def test_the_life_of_a_virtual_machine(tmp_path: Path) -> None:
    computer = emulated.made(tmp_path, ROOT)
    try:
        lab.call(lambda: life(emulated.Computer(computer)))
    finally:
        shutil.rmtree(computer)  # gigabytes


def life(computer: emulated.Computer) -> None:
    def there(command: str) -> str:
        return computer.vagrant("ssh", "-c", f"cd /vagrant && {command}")

    computer.vagrant("up")
    there(".venv/bin/testbed doctor")
    there(f".venv/bin/{RUN}")
    (run,) = computer.project.glob("results/latency/2*")
    tables = run_directory.load(run)
    assert tables.manifest["kernel"] != platform.release()
    assert set(tables.deliveries["host"]) == {0, 1, 2, 3}, "the source delivers, too"
    shutil.rmtree(run / "plots")
    there(f"rm -r results/latency/{run.name}/plots; .venv/bin/testbed plot results/latency/latest")
    assert list(run.glob("plots/*.png"))
    pinged = there('printf "pingall\\nexit\\n" | sudo python3 topologies/two_subnets.py --hosts 4')
    assert "0% dropped (12/12 received)" in pinged

    computer.vagrant("halt")
    computer.vagrant("up")
    there(f"ls results/latency/{run.name}")
    computer.vagrant("destroy", "-f")
    assert "not created" in computer.vagrant("status")
