"""Bundles the files that run Python in the browser: Pyodide, and the modules of this project that
the page needs."""

import base64
import gzip
import io
import json
import subprocess
import sys
import zipfile
from collections.abc import Mapping
from pathlib import Path

from testbed.errors import UsageError

VERSION = "314.0.8"
"""Its first number is the version of Python that all modules of `find_modules` must support."""
SHA512 = "74Wq1kXOC+CCEzAfxuRAO701nAcCMLjf8NrwvWpu8S41dVMXwXmLQ05dYB+F4e46AdnGo0oq7YHSVUpHsoarLQ=="
"""The checksum of that version's npm package, as `npm view pyodide@VERSION` gives it."""
PYODIDE = (
    *("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm", "pyodide-lock.json"),
    "python_stdlib.zip",
)
PROJECT = "project.zip"
PACKAGE = Path(__file__).parents[2]
DATA = (
    *("teaching/grading/run.*", "teaching/grading/assignments/*.toml"),
    *("teaching/grading/assignments/*.py", "teaching/grading/answers/*.py"),
    *("reports/html/templates/epidemic.html", "teaching/site/templates/answer.html"),
)
"""Files that the modules read."""
ROOTS = ("agents", "topologies", "testbed", "jinja2", "markupsafe")
MISSING = (
    *("numpy", "pandas", "scipy", "click", "fcntl", "grp", "pwd", "resource", "termios"),
    "markupsafe._speedups",
)
"""Modules that the browser does not have, and some that the page does without."""
LOADED = f"""
import sys
sys.modules.update(dict.fromkeys({MISSING}))
from agents import registry
from testbed.teaching.site import run_button
from topologies import catalog
for name in registry.names():
    registry.load(name)
catalog.find_builder("two_subnets")
for name, module in list(sys.modules.items()):
    if name.partition(".")[0] in {ROOTS} and getattr(module, "__file__", None):
        print(name.count(".") + module.__file__.endswith("__init__.py"), module.__file__)
"""
"""Prints the file of each module that the page needs, and how many folders belong to its name."""


def check(pyodide: Path) -> None:
    """Raises `UsageError` if the folder has not the right version of Pyodide."""
    try:
        version = json.loads((pyodide / "package.json").read_text("utf-8"))["version"]
    except OSError, ValueError, KeyError:
        version = "none"
    if version != VERSION:
        raise UsageError(
            f"Pyodide in {pyodide}: {version}, wanted {VERSION}; run `npm install --no-save "
            f"pyodide@{VERSION}` here, or name its folder with --pyodide; in a clone, `make site` "
            "downloads it and builds the page"
        )


def collect_files(pyodide: Path) -> dict[str, bytes]:
    """Returns the contents of Pyodide's files and of the project's archive, by their names."""
    return {**{name: (pyodide / name).read_bytes() for name in PYODIDE}, PROJECT: pack_project()}


def encode_files(found: Mapping[str, bytes]) -> dict[str, str]:
    """Returns each file compressed and in Base64, for a page that embeds the files."""
    return {
        name: base64.b64encode(gzip.compress(data, mtime=0)).decode()
        for name, data in found.items()
    }


def pack_project() -> bytes:
    """Returns a zip archive of what the page needs of the project and of its libraries."""
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as packed:
        for name, file in sorted(find_modules().items()):
            packed.write(file, name)
        for pattern in DATA:
            for file in sorted(PACKAGE.glob(pattern)):
                packed.write(file, Path(PACKAGE.name, file.relative_to(PACKAGE)))
    return archive.getvalue()


def find_modules() -> dict[str, Path]:
    """Returns the file of each module that the page loads, by its path in the archive."""
    run = [sys.executable, "-c", LOADED]
    root = Path(__file__).parents[3]
    stdout = subprocess.run(run, cwd=root, check=True, capture_output=True, text=True).stdout
    paths = {}
    for line in stdout.splitlines():
        depth, _, file = line.partition(" ")
        paths["/".join(Path(file).parts[-int(depth) - 1 :])] = Path(file)
    return paths
