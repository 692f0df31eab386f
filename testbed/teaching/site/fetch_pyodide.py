"""Fetches the npm package of Pyodide for `make site`, and checks it against its pinned checksum.

npm fetches it if it is installed, because it knows the user's mirror and certificates. Otherwise
the package comes from the registry that the variable `npm_config_registry` names: Debian's npm
would need some 400 other packages.
"""

import base64
import hashlib
import io
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import urllib.request
from http.client import HTTPException
from pathlib import Path

from testbed.errors import TestbedError, UsageError
from testbed.teaching.site import pyodide_bundle
from testbed.teaching.site.pyodide_bundle import PYODIDE, SHA512, VERSION

REGISTRY = os.environ.get("npm_config_registry", "").rstrip("/")  # noqa: SIM112 - npm's spelling
ADDRESS = REGISTRY and f"{REGISTRY}/pyodide/-/pyodide-{VERSION}.tgz"
TIMEOUT_S = 60
"""How long the registry may be silent."""


def fetch(folder: Path) -> None:
    """Puts Pyodide into the folder, unless it is there. Raises `TestbedError` if that fails."""
    try:
        return pyodide_bundle.check(folder)
    except UsageError:
        print(f"site: fetching Pyodide {VERSION}", file=sys.stderr)
    source = f"npm pack pyodide@{VERSION}" if shutil.which("npm") else ADDRESS
    if not source:
        raise TestbedError(
            "npm was not found; install it (sudo apt-get install npm), or set npm_config_registry "
            "to the address of an npm registry"
        )
    try:
        package = _download() if source == ADDRESS else _download_with_npm(source)
        if base64.b64encode(hashlib.sha512(package).digest()).decode() != SHA512:
            raise OSError("the package has the wrong checksum")
        _unpack(package, folder)
    except (OSError, HTTPException) as error:
        raise TestbedError(
            f"{source}: {error}; try again, or copy the folder {folder} from another machine"
        ) from None


def _download() -> bytes:
    with urllib.request.urlopen(ADDRESS, timeout=TIMEOUT_S) as response:
        return bytes(response.read())


def _download_with_npm(command: str) -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        words = [*command.split(), "--loglevel=error"]
        if status := subprocess.run(words, cwd=folder, stdout=subprocess.DEVNULL).returncode:
            raise OSError(f"exited with status {status}")
        return Path(folder, f"pyodide-{VERSION}.tgz").read_bytes()


def _unpack(package: bytes, folder: Path) -> None:
    """Extracts Pyodide's files into a folder. package.json marks the folder as complete, so it is
    removed first and written last."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "package.json").unlink(missing_ok=True)
    with tarfile.open(fileobj=io.BytesIO(package)) as archive:
        for name in (*PYODIDE, "package.json"):
            content = archive.extractfile(f"package/{name}")
            assert content is not None
            (folder / name).write_bytes(content.read())


if __name__ == "__main__":
    try:
        fetch(Path(sys.argv[1]))
    except TestbedError as failure:
        sys.exit(f"site: {failure}")
