"""A virtual machine without an emulating processor: Debians in folders, and QEMU in a lab.

Nothing of it is installed on this machine, and nothing of it is left there. A folder has the
computer of a user with Vagrant and libvirt, which is entered in a lab. Another folder becomes the
disk of a box. Its packages and libraries are set up at the speed of this machine, as the emulated
one is 20 to 50 times slower.
"""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from testbed.emulator.kernel import namespaces as ns
from tests import packages

HERE = Path(__file__).parent
COMPUTER = (
    "dnsmasq-base",  # gives the machine its address
    "git",
    "libvirt-daemon-system",
    "qemu-system-x86",
    "qemu-utils",
    "vagrant-libvirt",
)
BOX = (
    "ca-certificates",
    "linux-image-cloud-amd64",
    "make",
    "openssh-server",
    "sudo",
    "systemd-sysv",
    "udev",
)
BOXES = ".vagrant.d/boxes/debian-VAGRANTSLASH-bookworm64/0/libvirt"
PROJECT = "/gossip-testbed"
QEMU = """
user = "root"
group = "root"
security_driver = "none"
stdio_handler = "file"
namespaces = []
cgroup_controllers = []
remember_owner = 0
"""
"""libvirt's precautions for machines of strangers need devices and daemons that a lab lacks."""


def debian(
    folder: Path, included: tuple[str, ...], last: str = "true", suite: str = "bookworm"
) -> subprocess.Popen[bytes]:
    """Starts to make a Debian with these packages. The command `last` gets the folder as $1."""
    if os.geteuid() != 0:
        pytest.skip("needs root, for the users and devices of a Debian in a folder")
    if platform.machine() != "x86_64":
        pytest.skip(f"its machine has an Intel processor, this one {platform.machine()}")
    command = [
        packages.need("mmdebstrap", "mmdebstrap"),
        "--variant=minbase",
        f"--include={','.join(included)}",
        "--aptopt=APT::Install-Recommends false",
        "--dpkgopt=force-unsafe-io",
        "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-exclude=/usr/share/locale/*",
        "--dpkgopt=path-exclude=/usr/share/man/*",
        f"--customize-hook={last}",
        suite,
        str(folder),
    ]
    with open(f"{folder}.log", "wb") as log:
        return subprocess.Popen(command, stdout=log, stderr=log)


def made(folder: Path, project: Path) -> Path:
    """A computer with a clone of the project, and with the box that its Vagrantfile asks for."""
    computer, box, key = folder / "computer", folder / "box", folder / "key"
    clone = folder / "gossip-testbed"
    subprocess.run(["git", "clone", "-q", project, clone], check=True)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    last = f'sh {HERE / "box.sh"} "$1" {clone} {key}.pub'
    with debian(computer, COMPUTER) as one, debian(box, BOX, last) as other:
        pass
    if one.returncode:
        said = Path(f"{computer}.log").read_text().splitlines()
        pytest.skip(f"Debian's packages cannot be had: {said[-1]}")
    assert other.returncode == 0, Path(f"{box}.log").read_text()
    shutil.move(clone, f"{computer}{PROJECT}")
    (computer / "etc/libvirt/qemu.conf").write_text(QEMU)
    (computer / "etc/libvirt/libvirtd.conf").write_text('auth_unix_rw = "none"\n')
    add_box(computer, box, key)
    return computer


def add_box(computer: Path, box: Path, key: Path) -> None:
    """As `vagrant box add` does, but with less copying. The folder `box` becomes its disk."""
    place = computer / BOXES
    place.mkdir(parents=True)
    for file in (box / "vmlinuz", box / "initrd.img", key):
        shutil.copy(file, place)
    shutil.copy(HERE / "box.Vagrantfile", place / "Vagrantfile")
    (place / "metadata.json").write_text('{"provider":"libvirt","format":"qcow2","virtual_size":8}')
    mkfs = packages.need("mkfs.ext4", "e2fsprogs")
    subprocess.run([mkfs, "-q", "-d", box, place / "disk.raw", "8G"], check=True)
    shutil.rmtree(box)
    # libvirt copies the image of a box, so this one only refers to the disk.
    image = ["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", f"/{BOXES}/disk.raw"]
    subprocess.run(["chroot", computer, *image, f"/{BOXES}/box.img"], check=True)


class Computer:
    """A computer that `made` has made, in a lab. What it runs ends with the lab."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.project = Path(f"{root}{PROJECT}")
        for name in ("dev", "proc", "run", "sys"):
            ns.mount(f"/{name}", f"{root}/{name}", "", ns.MS_BIND | ns.MS_REC)
        self._log = open(root / "var/log/libvirtd.log", "wb")
        subprocess.Popen(self._command("libvirtd"), stdout=self._log, stderr=self._log)
        deadline = time.monotonic() + 120
        while not Path("/run/libvirt/libvirt-sock").exists():
            assert time.monotonic() < deadline, Path(self._log.name).read_text()
            time.sleep(0.1)

    def _command(self, *words: str) -> list[str]:
        own = ("HOME=/", "LANG=C.UTF-8", "PATH=/usr/sbin:/usr/bin:/sbin:/bin")
        vagrant = ("VAGRANT_CHECKPOINT_DISABLE=1", "VAGRANT_BOX_UPDATE_CHECK_DISABLE=1")
        memory = "TESTBED_MEMORY_MB=2048"
        inside = ("chroot", str(self.root), "env", "-i", "-C", PROJECT)
        return [*inside, *own, *vagrant, memory, *words]

    def vagrant(self, *arguments: str) -> str:
        """What a command of Vagrant prints, which must succeed."""
        began = time.monotonic()
        done = subprocess.run(
            self._command("vagrant", *arguments),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        print(f"vagrant {' '.join(arguments)}: {time.monotonic() - began:.0f} s\n{done.stdout}")
        assert done.returncode == 0
        return done.stdout
