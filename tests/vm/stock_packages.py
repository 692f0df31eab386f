"""Debian 13's kernel and QEMU, unpacked into .venv. Nothing is installed, so it needs no root.

apt keeps package lists of its own for this, and checks Debian's signatures. The programs run with
Debian 13's libraries, whatever this machine has.
"""

from __future__ import annotations

import fcntl
import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

FOLDER = Path(sys.prefix).resolve() / "stock-kernel"
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
RELEASES = ("bullseye", "bookworm", "trixie", "oldstable", "stable", "testing", "unstable", "sid")
PROGRAMS = ("qemu-system-x86", "busybox-static", "kmod", "procps", "linux-sysctl-defaults")
MODULES = (
    "net",
    "lib",
    "crypto",
    "arch",
    "fs/9p",
    "fs/netfs",
    "fs/overlayfs",
    "drivers/net/*.ko.xz",
)
"""The other modules are for hardware and file systems that the guest lacks. depmod would take half
a minute to read them."""


class Unavailable(Exception):
    """This machine cannot get the packages."""


def fetch() -> None:
    """Downloads the packages into `FOLDER`, unless that was done before. Raises `Unavailable`."""
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (FOLDER / "complete").exists():
            return
        if platform.machine() != "x86_64" or not (shutil.which("apt-get") and KEYRING.exists()):
            raise Unavailable("it needs x86-64, apt-get and the package debian-archive-keyring")
        if not os.access(FOLDER.parent, os.W_OK):
            raise Unavailable(f"{FOLDER.parent} belongs to another user; use a clone of your own")
        shutil.rmtree(FOLDER, ignore_errors=True)
        for package in _download(FOLDER / "apt"):
            subprocess.run(["dpkg-deb", "-x", package, FOLDER], check=True)
        shutil.rmtree(FOLDER / "apt")
        (FOLDER / "lib").symlink_to("usr/lib")
        _index_modules()
        (FOLDER / "complete").touch()


def release() -> str:
    """The kernel's version, as `uname -r` prints it."""
    return next((FOLDER / "usr/lib/modules").iterdir()).name


def program(path: str) -> list[str]:
    """The command that starts an unpacked program, such as `sbin/depmod`."""
    libraries = FOLDER / "usr/lib/x86_64-linux-gnu"
    loader = libraries / "ld-linux-x86-64.so.2"
    return [str(loader), "--library-path", str(libraries), str(FOLDER / "usr" / path)]


def _mirror() -> str:
    """DEBIAN_MIRROR, or else the mirror of Debian that this machine uses."""
    if chosen := os.environ.get("DEBIAN_MIRROR"):
        return chosen
    fields = "$(RELEASE) $(COMPONENT) $(REPO_URI)"
    listing = ["apt-get", "indextargets", "--no-release-info", "--format", fields]
    sources = [line.split() for line in subprocess.check_output(listing, text=True).splitlines()]
    for suite, *rest in sources:
        # Other vendors also name their suites after Debian's, but have none for updates.
        if [f"{suite}-updates", *rest] in sources and suite in RELEASES:
            return rest[-1]
    for suite, *_, address in sources:
        if suite in RELEASES and address.endswith("/debian/"):
            return address
    raise Unavailable("apt knows no mirror of Debian here; name one with DEBIAN_MIRROR=URL")


def _download(state: Path) -> list[Path]:
    for name in ("lists", "archives"):
        (state / name / "partial").mkdir(parents=True)
    (state / "sources.list").write_text(f"deb [signed-by={KEYRING}] {_mirror()} trixie main\n")
    (state / "status").touch()
    # The machine's proxies still count. Its hooks would clean the machine's own cache.
    (state / "apt.conf").write_text(f"""
        #clear APT::Update;
        Dir::Etc {{ SourceList "{state}/sources.list"; SourceParts "-"; }};
        Dir::State "{state}" {{ Lists "lists"; status "{state}/status"; }};
        Dir::Cache "{state}" {{ archives "archives"; pkgcache "pkgcache.bin"; }};
        Acquire {{ Languages "none"; Retries "3"; }};
    """)

    def apt(tool: str, *words: str) -> str:
        command = [tool, "-q", "-c", str(state / "apt.conf"), *words]
        done = subprocess.run(command, cwd=state, capture_output=True, text=True, check=False)
        if done.returncode and "Failed to fetch" not in done.stderr:
            raise RuntimeError(f"{tool} {words[0]}: {done.stderr}")
        if done.returncode:
            raise Unavailable(f"{done.stderr.strip()}\nDEBIAN_MIRROR=URL names another mirror")
        return done.stdout

    apt("apt-get", "update", "--error-on=any")
    apt("apt-get", "install", "-y", "--download-only", "--no-install-recommends", *PROGRAMS)
    kernel = apt("apt-cache", "depends", "--important", "linux-image-amd64").split()[-1]
    apt("apt-get", "download", kernel)
    return sorted(state.rglob("*.deb"))


def _index_modules() -> None:
    modules = FOLDER / "usr/lib/modules" / release() / "kernel"
    every = modules.rename(FOLDER / "all-modules")
    for path in [path for pattern in MODULES for path in every.glob(pattern)]:
        os.renames(path, modules / path.relative_to(every))
    shutil.rmtree(every)
    subprocess.run([*program("sbin/depmod"), "-b", FOLDER, release()], check=True)
