"""`vagrant up` in earnest: the life of a virtual machine or a container, and what a user does.

Vagrant's home is empty at first, and no address but loopback can be reached.
"""

from __future__ import annotations

import platform
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from testbed.emulator import lab
from testbed.records import run_directory
from tests import pages
from tests.places import standalone_python
from tests.vm import emulated

pytestmark = [pytest.mark.vm, pytest.mark.timeout(5400)]

RUN = "testbed run latency --protocol push --set nodes=4 --set round_s=4 --repeats 1"


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path
    shutil.rmtree(tmp_path)  # gigabytes


def test_a_libvirt_machine_works_through_its_life_cycle(folder: Path) -> None:
    root, guest = emulated.made(folder, emulated.LIBVIRT, emulated.CLOUD_IMAGE)
    standalone_python.add_mirror(guest)
    emulated.cloud_image(guest, folder / "site")

    def in_a_lab() -> None:
        image = emulated.served(folder / "site")
        small = {"TESTBED_CPUS": "1", "TESTBED_MEMORY_MB": "2048"}
        computer = emulated.with_libvirt(root, TESTBED_IMAGE=image, **small)
        assert "Checksum verified" in computer.vagrant("up")
        assert "20G" in computer.there("df -h /"), "the image of 3 GB has grown"
        assert life(computer) != platform.release()

    lab.call(in_a_lab)


def test_a_container_works_through_its_life_cycle(folder: Path) -> None:
    root, guest = emulated.made(folder, emulated.PODMAN, ("apt-utils",))
    standalone_python.add_mirror(guest)
    with emulated.with_podman(root, guest) as computer:
        computer.vagrant("up", "--provider", "docker")
        assert "no installed boxes" in computer.vagrant("box", "list")
        assert "claims below hold.\nEmulated" in computer.there(pages.VALIDATE)
        assert (computer.project / "results/validation/latest/report.html").exists()
        assert life(computer) == platform.release()


def life(computer: emulated.Computer) -> str:
    """Uses a machine that is up, and destroys it. Returns the kernel of its run."""
    there = computer.there
    assert re.search(r"yes +faults", there(".venv/bin/testbed doctor")), "with nftables 1.1"
    earlier = {*computer.project.glob("results/latency/2*")}
    there(f".venv/bin/{RUN}")
    (run,) = {*computer.project.glob("results/latency/2*")} - earlier
    tables = run_directory.load(run)
    assert set(tables.deliveries["host"]) == {0, 1, 2, 3}, "the source delivers, too"
    shutil.rmtree(run / "plots")
    there(f"rm -r results/latency/{run.name}/plots; .venv/bin/testbed plot results/latency/latest")
    assert list(run.glob("plots/*.png"))
    there("sudo apt-get install -y --no-install-recommends iputils-ping mininet")
    pinged = there('printf "pingall\\nexit\\n" | sudo python3 topologies/two_subnets.py --hosts 4')
    assert "0% dropped (12/12 received)" in pinged

    computer.vagrant("halt")
    computer.vagrant("up")
    there(f"ls results/latency/{run.name}")
    computer.vagrant("destroy", "-f")
    assert "not created" in computer.vagrant("status")
    return tables.manifest["kernel"]
