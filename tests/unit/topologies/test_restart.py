"""A script is restarted only if the lines that have run can run twice."""

import ast
import re
from pathlib import Path

import pytest

from topologies.restart import find_side_effect

ROOT = Path(__file__).parents[3]

HARMLESS = {
    "options": """
import argparse, logging
from pathlib import Path
parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--log", type=Path, default=Path.home() / "sweep.log")
args = parser.parse_args()
if args.log.is_dir():
    parser.error("--log: give a file")
if args.log.exists():
    raise SystemExit("the log exists")
logging.basicConfig(level=logging.DEBUG if args.log else logging.INFO)
""",
    "paths": """
import os, sys
from os.path import abspath, dirname
if (clone := dirname(dirname(abspath(__file__)))) not in sys.path:
    sys.path.insert(0, os.environ.get("CLONE", clone))
os.environ.setdefault("MPLBACKEND", "Agg")
""",
    "definitions": """
import functools, os
from dataclasses import dataclass, field
@dataclass(frozen=True)
class Log:
    lines: list = field(default_factory=list)
    def rotate(self):
        os.replace("sweep.log", "sweep.log.old")
@functools.cache
def read(): return open("sweep.log").read()
clear = lambda: open("sweep.log", "w")
""",
    "banner": """
import sys
from mininet.log import setLogLevel
setLogLevel("info")
SIZES = [2**n for n in (4, 5, 6)]
print("os.remove('log')", f"{len(SIZES)} sizes", file=sys.stderr, flush=True)
""",
    "own main": """
import pathlib, sys
HERE = pathlib.Path(__file__).resolve().parent
for folder in (HERE, HERE.parent):
    if (folder / "testbed").is_dir():
        sys.path.append(str(folder))
""",
}
HARMFUL = {
    "argument": 'print("start", file=open("sweep.log", "a"))',
    "method of a path": 'from pathlib import Path; Path("log").resolve().replace("log.old")',
    "default": 'import shutil\ndef save(backup=shutil.move("log", "log.old")): pass',
}
READING = (
    "input()",
    "import sys; first, second = sys.stdin",
    "from sys import stdin\nfor line in stdin: pass",
    "import argparse; argparse.ArgumentParser().add_argument('log', type=open)",
    "import logging; logging.basicConfig(filename='log')",
    "from os import remove as print; print('log')",
)


def find_above_import(lines: str) -> int | None:
    return find_side_effect(f"{lines}\nimport testbed\nopen('log', 'w')", lines.count("\n") + 2)


@pytest.mark.parametrize("name", HARMLESS)
def test_preparations_are_harmless(name: str) -> None:
    assert find_above_import(HARMLESS[name]) is None


@pytest.mark.parametrize("lines", [*HARMFUL.values(), *READING])
def test_the_line_of_a_side_effect_is_found(lines: str) -> None:
    assert find_above_import(lines) == lines.count("\n") + 1


@pytest.mark.parametrize(("block", "line"), [("if True", None), ("for n in 1, 2", 3)])
def test_the_rest_of_a_block_has_run_only_in_a_loop(block: str, line: int | None) -> None:
    assert find_side_effect(f"{block}:\n    import testbed\n    open('log', 'w')", 2) == line


def test_every_script_of_the_project_can_be_restarted() -> None:
    scripts = [file.read_text() for file in ROOT.glob("examples/*.py") if file.stem != "testbed"]
    scripts += [file.read_text() for file in ROOT.glob("topologies/*.py")]
    for page in (ROOT / "README.md", *ROOT.glob("docs/**/*.md")):
        scripts += re.findall(r"^```python\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)
    checked = 0
    for script in scripts:
        start = re.search(r"^(import|from) testbed\b|main\(__file__\)", script, re.MULTILINE)
        if start:
            assert find_side_effect(script, script[: start.end()].count("\n") + 1) is None, script
            checked += 1
    assert checked > 20


def test_the_code_before_a_restart_has_the_syntax_of_an_old_python() -> None:
    for name in "topologies/restart.py", "topologies/script.py":
        ast.parse((ROOT / name).read_text(), feature_version=(3, 8))
