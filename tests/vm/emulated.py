"""A virtual machine without an emulating processor: Debians in folders, and QEMU in a lab.

Nothing of it is installed on this machine, and nothing of it is left there. A folder has the
computer of a user with Vagrant and libvirt, which is entered in a lab. Another folder becomes a
cloud image, which is served on the lab's loopback. The emulated machine is 20 to 50 times slower
than this one.
"""

from __future__ import annotations

import functools
import os
import platform
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from testbed.emulator.kernel import namespaces as ns
from tests import packages

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
LIBVIRT = (
    "dnsmasq-base",  # gives the machine its address
    "libvirt-daemon-system",
    "qemu-system-x86",
    "qemu-utils",
    "vagrant-libvirt",
)
PODMAN = ("crun", "iproute2", "iptables", "netavark", "podman", "podman-docker", "vagrant")
CLOUD_IMAGE = (
    *("apt-utils", "ca-certificates", "cloud-guest-utils", "cloud-init"),
    *("cloud-initramfs-growroot", "e2fsprogs", "grub-pc-bin", "libnss-myhostname"),
    *("libpam-systemd", "linux-image-amd64", "netplan.io", "openssh-server", "sudo"),
    *("systemd-resolved", "systemd-sysv", "udev", "zstd"),
)
"""Those packages of Debian's image that take part in its start."""
MIRROR = f'sh {HERE / "mirror.sh"} "$1" {ROOT} {sys.executable}'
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

CONTAINERS = """
[containers]
cgroups = "disabled"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
[network]
network_backend = "netavark"
"""
"""The computer has no control groups of its own, and no systemd."""
OWN_ROOT = """
mount --bind . . && cd "$PWD"
mount -t proc proc proc
mount -t sysfs sysfs sys
for folder in dev/shm run sys/fs/cgroup; do mount -t tmpfs tmpfs $folder; done
pivot_root . mnt
umount --lazy /mnt
ip link set lo up
echo ready
exec cat
"""
"""Makes the current folder the root, until the input ends. Below a mere chroot, the kernel would
refuse the user namespaces of a run."""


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


def made(folder: Path, programs: tuple[str, ...], guest: tuple[str, ...]) -> tuple[Path, Path]:
    """A computer with these programs and a clone of the project, and a Debian 13 for its machine
    with the packages `guest`."""
    computer, machine = folder / "computer", folder / "guest"
    # systemd-resolved has replaced the file that names this machine's name servers.
    last = f'cp --remove-destination /etc/resolv.conf "$1/etc" && {MIRROR}'
    with debian(computer, ("git", *programs)) as one, debian(machine, guest, last, "trixie") as two:
        pass
    if one.returncode:
        said = Path(f"{computer}.log").read_text().splitlines()
        pytest.skip(f"Debian's packages cannot be had: {said[-1]}")
    assert two.returncode == 0, Path(f"{machine}.log").read_text()
    subprocess.run(["git", "clone", "-q", ROOT, f"{computer}{PROJECT}"], check=True)
    return computer, machine


def cloud_image(guest: Path, site: Path) -> None:
    """Makes the folder `site` as Debian's folder of cloud images, with the guest as its image."""
    for command, package in {"sfdisk": "fdisk", "qemu-img": "qemu-utils"}.items():
        packages.need(command, package)
    subprocess.run(["sh", HERE / "cloud_image.sh", guest, site], check=True)


def served(site: Path) -> str:
    """The address on loopback at which a folder is served from now on."""
    handler = functools.partial(SimpleHTTPRequestHandler, directory=site)
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


class Computer:
    """A computer that `made` has made. `enter` is the command that runs another one in it."""

    def __init__(self, root: Path, enter: list[str], **variables: str) -> None:
        self.project = Path(f"{root}{PROJECT}")
        variables |= {"HOME": "/root", "LANG": "C.UTF-8", "PATH": "/usr/sbin:/usr/bin"}
        variables["VAGRANT_CHECKPOINT_DISABLE"] = "1"
        given = [f"{name}={value}" for name, value in variables.items()]
        self._enter = [*enter, "env", "-i", "-C", PROJECT, *given]

    def command(self, *words: str) -> list[str]:
        """The command that runs these words on the computer, in the folder of the project."""
        return [*self._enter, *words]

    def vagrant(self, *arguments: str) -> str:
        """What a command of Vagrant prints, which must succeed."""
        began = time.monotonic()
        done = subprocess.run(
            self.command("vagrant", *arguments),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        print(f"vagrant {' '.join(arguments)}: {time.monotonic() - began:.0f} s\n{done.stdout}")
        assert done.returncode == 0
        return done.stdout

    def there(self, command: str) -> str:
        """What a command prints in the machine, in the folder of the project."""
        return self.vagrant("ssh", "-c", f"cd /vagrant && {command}")


def with_libvirt(root: Path, **variables: str) -> Computer:
    """Starts libvirt on a computer. Call it in a lab: what it runs ends with the lab."""
    for name in ("dev", "proc", "run", "sys"):
        ns.mount(f"/{name}", f"{root}/{name}", "", ns.MS_BIND | ns.MS_REC)
    (root / "etc/libvirt/qemu.conf").write_text(QEMU)
    (root / "etc/libvirt/libvirtd.conf").write_text('auth_unix_rw = "none"\n')
    file = "emulated.Vagrantfile"
    computer = Computer(root, ["chroot", str(root)], VAGRANT_VAGRANTFILE=file, **variables)
    shutil.copy(HERE / file, computer.project)
    log = open(root / "var/log/libvirtd.log", "wb")
    subprocess.Popen(computer.command("libvirtd"), stdout=log, stderr=log)
    deadline = time.monotonic() + 120
    while not Path("/run/libvirt/libvirt-sock").exists():
        assert time.monotonic() < deadline, Path(log.name).read_text()
        time.sleep(0.1)
    return computer


@contextmanager
def with_podman(root: Path, guest: Path) -> Iterator[Computer]:
    """A computer on which podman answers to `docker`, with `guest` as the image debian:13.

    It has namespaces of its own, but is no lab: podman makes devices, which a lab may not.
    """
    (root / "etc/containers/containers.conf").write_text(CONTAINERS)
    (root / "etc/containers/nodocker").touch()
    private = ["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", OWN_ROOT]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(private, cwd=root, **pipes) as holder:
        assert holder.stdout.readline()
        spaces = f"/proc/{holder.pid}/ns"
        enter = [f"--mount={spaces}/mnt", f"--net={spaces}/net", f"--pid={spaces}/pid_for_children"]
        # A build in a container of its own would need control groups.
        computer = Computer(root, ["nsenter", *enter], BUILDAH_ISOLATION="chroot")
        pack = ["tar", "-cC", guest, "."]
        with subprocess.Popen(pack, stdout=subprocess.PIPE) as tar:
            load = computer.command("docker", "import", "-", "docker.io/library/debian:13")
            subprocess.run(load, stdin=tar.stdout, check=True)
        yield computer
