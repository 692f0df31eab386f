"""Runs a command on Debian 13's stock kernel, which has netem and the default limits.

    .venv/bin/python -m tests.vm.stock_kernel testbed run latency --quick

The guest sees this machine's files, but can change only one folder. The command starts there, as a
plain user with 1,024 descriptors. The guest has no network. Its clock counts a nanosecond for each
instruction and skips idle time (QEMU's -icount), so a busy machine makes no run late.
"""

from __future__ import annotations

import argparse
import lzma
import os
import shlex
import shutil
import stat
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.vm import stock_packages
from tests.vm.stock_packages import FOLDER, Unavailable, program, release

ROOT = Path(__file__).resolve().parents[2]
BUSYBOX = FOLDER / "usr/bin/busybox"
NOBODY = 65534
FASTER = (
    "mitigations=off nokaslr init_on_alloc=0 cryptomgr.notests "
    "initcall_blacklist=jent_mod_init,trace_eval_init,init_kprobe_trace"
)
"""Leaves out hardening, self-tests and tracing, which are slow to emulate."""

INIT = """#!/busybox sh
set -e
/busybox mkdir /bin
/busybox --install -s /bin
for module in /*.ko; do insmod $module; done
share() { mkdir -p $2; mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000,$3 $1 $2; }
share root /machine cache=loose,ro
mkdir /new /memory
mount -t tmpfs tmpfs /memory
mkdir /memory/upper /memory/work
mount -t overlay -o lowerdir=/machine,upperdir=/memory/upper,workdir=/memory/work overlay /new
cd /new
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t devtmpfs devtmpfs dev
mkdir dev/pts dev/shm
ln -s /proc/self/fd dev/fd
mount -t devpts -o ptmxmode=666 devpts dev/pts
for folder in run dev/shm; do mount -t tmpfs tmpfs $folder; done
share folder var/tmp/folder cache=mmap
cp /modprobe /main run
echo /run/modprobe >proc/sys/kernel/modprobe
exec switch_root /new /run/main
"""

MAIN = """#!/bin/sh
{sysctl} >/dev/null
sh -ec {setup} || exit
{busybox} ip link set lo up
{busybox} stty -F /dev/ttyS1 raw
cd /var/tmp/folder
{{ {command} </dev/null 2>&1; echo $? >/dev/ttyS2; }} | {busybox} cat >/dev/ttyS1
{busybox} poweroff -f
"""


def run(command: Sequence[str], folder: Path, setup: str = "") -> int:
    """Runs a command in `folder`, and returns its exit status. Before that, the guest's root runs
    the shell script `setup`. Raises `Unavailable`."""
    stock_packages.fetch()
    folder.mkdir(parents=True, exist_ok=True)
    user, group = _user()
    if user != os.getuid():
        for path in (folder, *folder.iterdir()):
            os.chown(path, user, group, follow_symlinks=False)
    elif user == 0:
        print(f"other users cannot read {ROOT} or its Python, so root runs this", file=sys.stderr)
    with tempfile.TemporaryDirectory() as name:
        boot = Path(name)
        _write_initramfs(boot, _as_user(command, user, group), setup)
        subprocess.run(_qemu(folder.resolve()), cwd=boot, stdin=subprocess.DEVNULL, check=True)
        if status := (boot / "status").read_text().strip():
            return int(status)
        console = (boot / "console").read_text(errors="replace")
        raise RuntimeError(f"the guest ended before its command; its console:\n{console}")


def _user() -> tuple[int, int]:
    """The caller's user and group. Root becomes `nobody` if others may read the project."""
    needed = ROOT, FOLDER, Path(sys.base_prefix).resolve()
    folders = [each for folder in needed for each in (folder, *folder.parents)]
    if os.getuid() == 0 and all(each.stat().st_mode & stat.S_IXOTH for each in folders):
        return NOBODY, NOBODY
    return os.getuid(), os.getgid()


def _as_user(command: Sequence[str], user: int, group: int) -> list[str]:
    path = f"{FOLDER.parent}/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"
    return [
        *("env", "-i", f"PATH={path}", f"PYTHONPATH={ROOT}", "HOME=/var/tmp", "LANG=C.UTF-8"),
        *("prlimit", "--nofile=1024:524288"),  # as systemd sets them for a login
        *("setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", *command),
    ]


def _write_initramfs(boot: Path, command: Sequence[str], setup: str) -> None:
    modprobe = [*program("sbin/modprobe"), "-C", "/dev/null", "-d", str(FOLDER)]
    listing = [*modprobe, "-S", release(), "--show-depends", "-a", "9pnet_virtio", "9p", "overlay"]
    lines = subprocess.check_output(listing, text=True).splitlines()
    for number, line in enumerate(dict.fromkeys(lines)):
        module = Path(line.removeprefix("insmod ").strip())
        (boot / f"{number}.ko").write_bytes(lzma.decompress(module.read_bytes()))
    sysctl = [*program("sbin/sysctl"), "-p", str(FOLDER / "usr/lib/sysctl.d/50-default.conf")]
    scripts = {
        "init": INIT,
        "modprobe": f'#!/bin/sh\nexec {shlex.join(modprobe)} "$@"\n',
        "main": MAIN.format(
            sysctl=shlex.join(sysctl),
            setup=shlex.quote(setup),
            busybox=shlex.quote(str(BUSYBOX)),
            command=shlex.join(command),
        ),
    }
    for name, text in scripts.items():
        (boot / name).write_text(text)
        (boot / name).chmod(0o755)
    shutil.copy(BUSYBOX, boot)
    names = "\n".join(os.listdir(boot)).encode()
    pack = [str(BUSYBOX), "cpio", "-o", "-H", "newc", "-F", "initramfs"]
    subprocess.run(pack, cwd=boot, input=names, capture_output=True, check=True)


def _qemu(folder: Path) -> list[str]:
    share = "local,security_model=none,multidevs=remap"
    return [
        *("setpriv", "--pdeathsig=KILL", *program("bin/qemu-system-x86_64")),
        *("-L", f"{FOLDER}/usr/share/qemu", "-L", f"{FOLDER}/usr/share/seabios"),
        *("-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-m", "3072"),
        *("-accel", "tcg", "-cpu", "Nehalem", "-icount", "shift=0,sleep=off"),
        *("-kernel", f"{FOLDER}/boot/vmlinuz-{release()}", "-initrd", "initramfs"),
        *("-append", f"console=ttyS0 quiet panic=-1 {FASTER}"),
        *("-serial", "file:console", "-serial", "stdio", "-serial", "file:status"),
        *("-virtfs", f"{share},mount_tag=root,readonly=on,path=/"),
        *("-virtfs", f"{share},mount_tag=folder,path={str(folder).replace(',', ',,')}"),
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("command", nargs=argparse.REMAINDER, help="starts in results/stock-kernel")
    command = parser.parse_args().command
    if not command:
        parser.error("name a command, such as: testbed doctor")
    try:
        return run(command, ROOT / "results/stock-kernel")
    except Unavailable as error:
        parser.exit(2, f"no stock kernel: {error}\n")
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
