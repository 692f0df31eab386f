"""How `make site` gets Pyodide: by npm or without it, and only with the pinned checksum."""

from __future__ import annotations

import base64
import hashlib
import json
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from testbed import errors
from testbed.teaching.site import fetch_pyodide
from testbed.teaching.site.pyodide_bundle import PYODIDE, VERSION

ROOT = Path(__file__).parents[5]


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A stand-in for the package, whose checksum is pinned, on a machine without npm."""
    content, file = tmp_path / "content", tmp_path / f"pyodide-{VERSION}.tgz"
    content.mkdir()
    for name in (*PYODIDE, "package.json"):
        (content / name).write_text(json.dumps({"version": VERSION}))
    with tarfile.open(file, "w:gz") as archive:
        archive.add(content, "package")
    digest = base64.b64encode(hashlib.sha512(file.read_bytes()).digest()).decode()
    monkeypatch.setattr(fetch_pyodide, "SHA512", digest)
    monkeypatch.setattr(fetch_pyodide, "ADDRESS", file.as_uri())
    monkeypatch.setenv("PATH", str(tmp_path))
    return file


def test_it_is_fetched_once_without_npm(package: Path, tmp_path: Path) -> None:
    fetch_pyodide.fetch(tmp_path / "pyodide")
    package.unlink()
    fetch_pyodide.fetch(tmp_path / "pyodide")
    assert {file.name for file in (tmp_path / "pyodide").iterdir()} == {*PYODIDE, "package.json"}


def test_npm_fetches_it_where_it_is_installed(package: Path, tmp_path: Path) -> None:
    mirror = package.rename(tmp_path / "content" / package.name)
    (tmp_path / "npm").write_text(f"#!/bin/sh\n/bin/cp '{mirror}' .\n")
    (tmp_path / "npm").chmod(0o755)
    fetch_pyodide.fetch(tmp_path / "pyodide")
    assert (tmp_path / "pyodide" / "package.json").exists()


def test_a_wrong_or_missing_package_is_named_and_leaves_nothing(
    package: Path, tmp_path: Path
) -> None:
    package.write_bytes(package.read_bytes()[:-1])
    with pytest.raises(errors.TestbedError, match=f"{package.name}: .* wrong checksum"):
        fetch_pyodide.fetch(tmp_path / "pyodide")
    package.unlink()
    with pytest.raises(errors.TestbedError, match=f"{package.name}: .*No such file.*try again"):
        fetch_pyodide.fetch(tmp_path / "pyodide")
    assert not (tmp_path / "pyodide").exists()


@pytest.mark.usefixtures("package")
def test_without_npm_and_a_registry_both_are_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetch_pyodide, "ADDRESS", "")
    with pytest.raises(errors.TestbedError, match=r"install npm.*npm_config_registry"):
        fetch_pyodide.fetch(tmp_path / "pyodide")


@pytest.mark.long
@pytest.mark.browser
def test_make_site_writes_the_page_with_the_real_pyodide(tmp_path: Path) -> None:
    if shutil.which("npm") is None:
        pytest.skip("no npm here: install Node.js with npm")
    places = [f"SITE={tmp_path}/site", f"PYODIDE={tmp_path}/pyodide"]
    subprocess.run(["make", "site", *places], cwd=ROOT, check=True)
    assert (tmp_path / "site" / "index.html").exists()
    assert next((tmp_path / "site").rglob("pyodide.asm.wasm")).read_bytes().startswith(b"\0asm")
