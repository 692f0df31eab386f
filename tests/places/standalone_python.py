"""Pythons of conda-forge in two roles: as the old Python of a system, and as uv's download."""

from __future__ import annotations

import hashlib
import json
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from tests.places.minimal_debian import CACHE, Debian

NEEDED = "{}.{}".format(*sys.version_info)
"""The version that setup.sh fetches, which is that of every .venv."""

RELEASES = "https://github.com/astral-sh/python-build-standalone/releases/download"
"""The start of an address, which uv replaces with that of the mirror."""

MIRROR = "/python-mirror"
UV_SETTINGS = f"""
python-install-mirror = "file://{MIRROR}"
python-downloads-json-url = "{MIRROR}/list.json"
"""

CONTROL = """Package: python3
Version: {version}
Architecture: amd64
Multi-Arch: allowed
Provides: python3-pkg-resources
Maintainer: nobody
Description: an old Python
"""


def of_conda_forge(version: str) -> Path:
    """The folder of a Python, which is kept for later tests."""
    place = CACHE / f"python{version}"
    if not (place / "bin" / "python3").exists():
        conda = next(filter(shutil.which, ("micromamba", "mamba", "conda")), None)
        if conda is None:
            pytest.skip("no micromamba, mamba or conda here")
        channel = ("--override-channels", "-c", "conda-forge")
        create = [conda, "create", "-y", "-q", "-p", place, *channel, f"python={version}"]
        subprocess.run(create, check=True)
    return place


def install_as_only_python(debian: Debian, version: str) -> None:
    """Makes it the package python3, so that no other package brings Debian's own Python."""
    package = debian.root / "tmp" / "python3"
    for folder in ("DEBIAN", "usr/bin"):
        (package / folder).mkdir(parents=True)
    (package / "DEBIAN" / "control").write_text(CONTROL.format(version=version))
    (package / "usr/bin/python3").symlink_to("/usr/python/bin/python3")
    subprocess.run(["cp", "-a", of_conda_forge(version), debian.root / "usr/python"], check=True)
    debian.as_root("dpkg-deb -b /tmp/python3 && dpkg -i /tmp/python3.deb && apt-mark hold python3")


def add_mirror(root: Path) -> None:
    """Gives the Debian in a folder a mirror with the Python that setup.sh fetches, and sends the uv
    of every user there.

    uv knows the hashes of its own downloads, so it also gets a list with the hash of this one.
    """
    place, archive = of_conda_forge(NEEDED), CACHE / f"python{NEEDED}.tar.gz"
    if not archive.exists():
        with tarfile.open(f"{archive}.partial", "w:gz", compresslevel=1) as packed:
            packed.add(place, "python", filter=_omit_bytecode)
        Path(f"{archive}.partial").rename(archive)
    site = Path(f"{root}{MIRROR}")
    (site / "1").mkdir(parents=True)
    shutil.copy(archive, site / "1" / "python.tar.gz")
    told = subprocess.check_output([place / "bin" / "python3", "--version"], text=True).split()[1]
    download = {
        **dict(zip(("major", "minor", "patch"), map(int, told.split(".")), strict=True)),
        "name": "cpython",
        "os": "linux",
        "libc": "gnu",
        "prerelease": "",
        "variant": None,
        "arch": {"family": "x86_64", "variant": None},
        "url": f"{RELEASES}/1/python.tar.gz",
        "sha256": hashlib.sha256(archive.read_bytes()).hexdigest(),
    }
    (site / "list.json").write_text(json.dumps({f"cpython-{told}-linux-x86_64-gnu": download}))
    (root / "etc/uv").mkdir()
    (root / "etc/uv/uv.toml").write_text(UV_SETTINGS)


def _omit_bytecode(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """uv leaves it to the user to compile the standard library."""
    return None if member.name.endswith("/__pycache__") else member
