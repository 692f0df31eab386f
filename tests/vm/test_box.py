"""Where the box comes from, with the real Vagrant and its provider for VirtualBox.

VirtualBox itself is a stand-in, which writes down its commands and refuses to import a box. Each
command runs in a lab, where no address but loopback can be reached.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from testbed.emulator import lab
from tests import packages
from tests.vm import emulated

pytestmark = pytest.mark.vm

IMAGE = "debian-13-generic-amd64.qcow2"
VBOXMANAGE = """#!/bin/sh
echo "$*" >>"$HOME/commands"
[ "$1" = "${INTERRUPT:-}" ] && { kill -INT $PPID; sleep 1; exit 1; }
case "$1" in
--version) echo 7.0.20r163906 ;;
clonemedium) cp "$3" "$HOME/image"; echo 0%...40%... >&2 ;;
convertfromraw) cp "$2" "$HOME/seed" ;;
export) [ -z "${FULL:-}" ] && echo machine >"$4" || { echo VERR_DISK_FULL >&2; exit 1; } ;;
import) exit 1 ;;
esac
"""


class User:
    """Somebody with an empty Vagrant home, and with a folder like Debian's that is served."""

    def __init__(self, folder: Path) -> None:
        self.home, self.project, self.site = folder, folder / "project", folder / "a site"
        shutil.copytree(emulated.ROOT / "vagrant", self.project / "vagrant")
        shutil.copy(emulated.ROOT / "Vagrantfile", self.project)
        (folder / "VBoxManage").write_text(VBOXMANAGE)
        (folder / "VBoxManage").chmod(0o755)
        self.site.mkdir()
        with open(self.site / "SHA512SUMS", "w") as sums:
            for name in (IMAGE.replace("amd64", "arm64"), IMAGE):
                (self.site / name).write_text(name)
                print(hashlib.sha512(name.encode()).hexdigest(), "", name, file=sums)

    def up(self, **variables: str) -> str:
        """What `vagrant up` prints. `{site}` in a variable is the address of the folder."""

        def run() -> str:
            site = emulated.served(self.site)
            environment = {
                "HOME": str(self.home),
                "PATH": f"{self.home}:{os.environ['PATH']}",
                "VAGRANT_CHECKPOINT_DISABLE": "1",
                "VAGRANT_HOST_ARCHITECTURE": "amd64",
                **{name: value.format(site=site) for name, value in variables.items()},
            }
            command = ["vagrant", "up", "--provider", "virtualbox"]
            done = subprocess.run(
                command, cwd=self.project, env=environment, capture_output=True, text=True
            )
            assert done.returncode == 1
            return (done.stdout + done.stderr).replace(site, "{site}")

        return lab.call(run)

    def boxes(self) -> list[str]:
        assert not list((self.home / ".vagrant.d" / "tmp").iterdir())
        return [box.name for box in (self.home / ".vagrant.d" / "boxes").iterdir()]

    def commands(self) -> list[str]:
        return (self.home / "commands").read_text().splitlines()

    def box(self, folder: Path) -> Path:
        folder.mkdir(parents=True)
        (folder / "metadata.json").write_text('{"provider": "virtualbox"}')
        (folder / "box.ovf").touch()
        return folder


@pytest.fixture
def user(tmp_path: Path) -> User:
    packages.need("vagrant", "vagrant")
    return User(tmp_path)


def test_a_box_is_made_once_of_the_image_and_a_seed(user: User) -> None:
    said = user.up(TESTBED_IMAGE=str(user.site))
    assert "Importing base box 'gossip-testbed/debian-13-" in said
    assert "Progress: 40%" in said
    assert (user.home / "image").read_text() == IMAGE
    assert "Building the box" not in user.up(TESTBED_IMAGE=str(user.site))
    assert len(user.boxes()) == 1

    blkid = [packages.need("blkid", "util-linux"), "-p", user.home / "seed"]
    found = subprocess.check_output(blkid, text=True)
    assert 'LABEL="CIDATA"' in found and 'TYPE="iso9660"' in found
    read = [packages.need("bsdtar", "libarchive-tools"), "-xOf", user.home / "seed", "USER-DATA"]
    first, _, settings = subprocess.check_output(read, text=True).partition("\n")
    (login,) = json.loads(settings)["users"]
    assert (first, login["name"]) == ("#cloud-config", "vagrant")
    assert login["ssh_authorized_keys"][0].endswith("vagrant insecure public key")


def test_an_arm_processor_gets_its_own_image_and_machine(user: User) -> None:
    user.up(TESTBED_IMAGE="{site}/", VAGRANT_HOST_ARCHITECTURE="arm64")
    assert (user.home / "image").read_text() == "debian-13-generic-arm64.qcow2"
    assert any(line.endswith("--platform-architecture arm") for line in user.commands())


def test_without_a_network_debians_address_and_the_other_ways_are_named(user: User) -> None:
    said = user.up()
    address = "https://cloud.debian.org/images/cloud/trixie/latest/SHA512SUMS"
    assert f"{address} could not be fetched: Could not resolve host" in said
    assert "vagrant up --provider docker" in said
    assert user.boxes() == []


@pytest.mark.parametrize(
    "source, problem",
    [
        ("{site}", f"{{site}}/{IMAGE} has a wrong checksum"),
        ("{site}/debian-13-generic-arm64.qcow2", "arm64.qcow2 could not be fetched: The requested"),
        ("{site}/other.qcow2", "{site}/SHA512SUMS has no checksum for other.qcow2"),
        ("nowhere", "nowhere/SHA512SUMS could not be copied: No such file or directory"),
    ],
)
def test_a_wrong_image_stops_the_start_and_leaves_nothing(
    user: User, source: str, problem: str
) -> None:
    (user.site / IMAGE).write_text("cut sho")
    (user.site / IMAGE.replace("amd64", "arm64")).unlink()
    said = user.up(TESTBED_IMAGE=source)
    assert problem in said
    assert "TESTBED_BOX=" in said
    assert user.boxes() == []
    assert not any(line.startswith("createvm") for line in user.commands())


def test_a_failed_conversion_leaves_nothing_in_virtualbox(user: User) -> None:
    assert "VERR_DISK_FULL" in user.up(TESTBED_IMAGE="{site}", FULL="1")
    assert user.boxes() == []
    verbs = [line.split()[0] for line in user.commands()]
    assert verbs[verbs.index("export") :][:3] == ["export", "unregistervm", "closemedium"]


@pytest.mark.parametrize("step", ["createvm", "clonemedium", "export"])
def test_an_interrupted_conversion_leaves_no_box(user: User, step: str) -> None:
    assert "Interrupted. No box was created" in user.up(TESTBED_IMAGE="{site}", INTERRUPT=step)
    assert user.boxes() == []
    verbs = [line.split()[0] for line in user.commands()]
    assert verbs[verbs.index(step) + 1] == "unregistervm"


def test_the_machine_gets_a_serial_port(user: User) -> None:
    ruby = "ruby { |_, machine| puts machine.provider_config.customizations.inspect }"
    shown = f"config.trigger.before(:up) {{ |trigger| trigger.{ruby} }}"
    with open(user.project / "Vagrantfile", "a") as vagrantfile:
        print(f'Vagrant.configure("2") {{ |config| {shown} }}', file=vagrantfile)
    assert '"--uart1", "0x3F8", "4"' in user.up(TESTBED_IMAGE="{site}")


def test_a_box_of_the_registry_gets_the_advice_to_name_an_address(user: User) -> None:
    assert "registry has no boxes after 2026" in user.up(TESTBED_BOX="bento/debian-12")


def test_a_box_of_the_users_own_is_taken_from_its_address(user: User) -> None:
    with tarfile.open(user.site / "class.box", "w") as box:
        box.add(user.box(user.home / "box"), ".")
    assert "Importing base box '{site}/class.box'" in user.up(TESTBED_BOX="{site}/class.box")
    said = user.up(TESTBED_BOX="{site}/none.box")
    assert "The box {site}/none.box could not be added" in said
    assert "vagrant up --provider docker" in said
    both = user.up(TESTBED_BOX="{site}/class.box", TESTBED_IMAGE="{site}")
    assert "TESTBED_IMAGE cannot be used" in both
