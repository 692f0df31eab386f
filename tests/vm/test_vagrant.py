"""The Vagrantfile with the real Vagrant, whose machine is an sshd in a lab: no virtual machine.

What is tested is all that the project adds to Vagrant: its steps, and the way of files there and
back. No provider and no box is.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from testbed.emulator import lab
from testbed.emulator.kernel import namespaces as ns
from tests import packages
from tests.sshd import PORT, Machine

pytestmark = pytest.mark.vm

ROOT = Path(__file__).parents[2]
PROVIDER = Path(__file__).with_name("here_provider.rb")
RUN = "results/latency/20260101T000000.000000Z-1"


class Guest(Machine):
    """An sshd whose sessions have a root folder of their own, with this machine's folders in it."""

    def __init__(self, sshd: str, folder: Path, clone: Path) -> None:
        self.root, self.clone = Path("/run/root"), clone
        self.root.mkdir()
        for path in Path("/").iterdir():
            beside = self.root / path.name
            if path.is_symlink():
                beside.symlink_to(path.readlink())
            elif path.is_dir():
                beside.mkdir()
                ns.mount(str(path), str(beside), "", ns.MS_BIND | ns.MS_REC)
        programs = self.root / "usr" / "local" / "sbin"
        ns.mount("tmpfs", str(programs), "tmpfs", 0, "mode=755")
        (programs / "sudo").write_text('#!/bin/sh\nexec "$@"\n')
        (programs / "sudo").chmod(0o755)
        super().__init__(sshd, folder, f"ChrootDirectory {self.root}")
        # As Debian's does without a console: it must not spoil the status of what went before.
        (self.there / ".bash_logout").write_text("false\n")

    def vagrant(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        home = self.here / "vagrant"
        home.mkdir(exist_ok=True)
        shutil.copy(PROVIDER, home / "Vagrantfile")
        key = self.here / ".ssh" / "id_ed25519"
        environment = {
            "HERE": str(self.here / "state"),
            "HERE_SSH": f"127.0.0.1 {PORT} there {key}",
            "HOME": str(self.here),
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            "VAGRANT_DEFAULT_PROVIDER": "here",
            "VAGRANT_HOME": str(home),
        }
        return subprocess.run(
            ["vagrant", *arguments],
            cwd=self.clone,
            env={**os.environ, **environment},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=300,
        )


@pytest.mark.timeout(1200)  # nine commands of Vagrant, each of which takes half a minute if busy
def test_a_vagrant_machine_works_through_its_life_cycle_from_a_windows_clone(
    tmp_path: Path,
) -> None:
    sshd = packages.unpacked("openssh-server", tmp_path) / "usr" / "sbin" / "sshd"
    packages.need("vagrant", "vagrant")
    clone = tmp_path / "a clone"  # as Git on Windows checks it out
    subprocess.run(["git", "clone", "-qc", "core.autocrlf=true", ROOT, clone], check=True)
    lab.call(lambda: cycle(Guest(sshd, tmp_path / "machines", clone)))


def cycle(guest: Guest) -> None:
    def done(*arguments: str, status: int = 0) -> str:
        said = guest.vagrant(*arguments)
        assert said.returncode == status, said.stdout
        return said.stdout

    there, results = guest.root / "vagrant", guest.clone / "results"
    setup = (guest.clone / "setup.sh").read_bytes()
    assert b"\r" not in setup
    (guest.clone / "setup.sh").write_text("echo broken off; exit 7\n")
    assert "broken off" in done("up", status=1)
    guest.with_libraries(Path("/vagrant"), there)
    (guest.clone / "setup.sh").write_bytes(setup)
    (there / "mine.py").write_text("made there")
    (guest.clone / "CITATION.cff").unlink()
    done("up")
    assert (there / "setup.sh").read_bytes() == setup
    assert not (there / "CITATION.cff").exists()
    assert (there / "mine.py").exists()

    simulate = ".venv/bin/python -m testbed simulate latency --protocol push --set nodes=8"
    done("ssh", "-c", f"cd /vagrant && {simulate} --repeats 2 --seed 1")
    (manifest,) = results.glob("latency/2*/manifest.json")
    said = json.loads(manifest.read_text())
    head = subprocess.run(
        ["git", "-C", guest.clone, "rev-parse", "HEAD"], capture_output=True, text=True
    )
    assert (said["commit"], said["modified"]) == (head.stdout.strip(), True)
    assert list(results.glob("latency/latest/plots/*.png"))

    done("ssh", "-c", "exit 3", status=3)
    partial = there / "results" / "latency" / ".partial-1"
    partial.mkdir()
    (partial / "manifest.json").write_text("{}")
    done("halt")
    assert not (results / "latency" / ".partial-1").exists()
    done("up")
    shutil.rmtree(there / "results")
    done("halt")
    done("up")
    guest.end()
    assert "is not responding" in done("destroy", "-f", status=1)
    os.environ["TESTBED_DISCARD_RESULTS"] = "1"
    done("destroy", "-f")
