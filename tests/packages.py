"""Packages that single tests need. Root gets those of Debian installed; others are told which are
missing, and skip the test."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

APT = ("apt-get", "-o", "DPkg::Lock::Timeout=120", "-q", "-y")

allowed = True
"""False in the short tier, which uses only the packages of the set-up."""

fetched: Path | None = None
"""A folder in which all workers of a session keep the packages that they fetched."""


def need(command: str, package: str) -> str:
    """The path of a command; its package is installed when it is missing, else the test skipped."""
    _assert_allowed(package)
    found = shutil.which(command)
    if found is None and os.geteuid() == 0 and shutil.which(APT[0]):
        install = (*APT, "install", "--no-install-recommends", package)
        # Lists of packages may be missing or old: they are fetched when nothing comes without.
        if not _done(install) and _done((*APT, "update")):
            _done(install)
        found = shutil.which(command)
    if found is None:
        pytest.skip(f"no {command} here: sudo apt-get install {package}")
    return found


def _assert_allowed(package: str) -> None:
    assert allowed, f"`make test` may not fetch {package}; give this test the marker `long`"


def _done(command: Sequence[str], folder: Path | None = None) -> bool:
    env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    done = subprocess.run(command, env=env, capture_output=True, check=False, cwd=folder)
    return done.returncode == 0


def unpacked(package: str, folder: Path) -> Path:
    """A folder with the files of a package and of the libraries that it lacks here.

    Nothing is installed: a daemon's package would start it on the machine.
    """
    _assert_allowed(package)
    wanted, seen = {package}, set()
    while wanted:  # each call of apt-get reads all its lists, so one call fetches many packages
        seen |= wanted
        _fetch(sorted(wanted), folder)
        needs = " ".join(_unpack(name, folder) for name in sorted(wanted))
        named = re.findall(rf"\blib[\w.+-]*\d[\w.+-]*|{re.escape(package)}-[\w.+-]+", needs)
        wanted = {other for other in {*named} - seen if not _done(("dpkg", "-s", other))}
    return folder


def _fetch(names: Sequence[str], folder: Path) -> None:
    """Puts the files of packages into the folder, from `fetched` if another test had them."""
    known = {name: [*fetched.glob(f"{name}_*.deb")] if fetched else [] for name in names}
    if all(known.values()):
        for files in known.values():
            shutil.copy(files[0], folder)
        return
    # In containers, apt keeps no index of its lists, and takes a second to make it for each call.
    index = ("-o", f"Dir::Cache::pkgcache={fetched or folder}/pkgcache.bin")
    download = (*APT, *index, "download", *names)
    if not _done(download, folder) and os.geteuid() == 0:
        _done((*APT, "update"))
        _done(download, folder)
    for file in folder.glob("*.deb") if fetched else ():
        os.replace(shutil.copy(file, fetched / f"{os.getpid()}.partial"), fetched / file.name)


def _unpack(package: str, folder: Path) -> str:
    """Unpacks a package that was fetched into the folder. Returns what it depends on."""
    found = sorted(folder.glob(f"{package}_*.deb"))
    if not found or not _done(("dpkg-deb", "-x", str(found[0]), str(folder))):
        pytest.skip(f"Debian's package {package} cannot be fetched")
    fields = ["dpkg-deb", "-f", str(found[0]), "Depends", "Pre-Depends"]
    return subprocess.run(fields, capture_output=True, text=True, check=True).stdout


def npm(package: str, folder: Path) -> Path:
    """The folder of a package from npm, installed below another folder.

    Without npm the test is skipped: Debian's needs some 400 other packages.
    """
    _assert_allowed(package)
    if shutil.which("npm") is None:
        pytest.skip("no npm here: install Node.js with npm")
    command = ("npm", "install", "--no-audit", "--no-fund", "--prefix", str(folder))
    if not _done((*command, package)):
        pytest.skip(f"npm cannot fetch {package}")
    return folder / "node_modules" / package.partition("@")[0]
