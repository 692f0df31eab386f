"""Who may import whom, and what no file may hold. Each rule is shown to fail on a bad example."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

from testbed.teaching.checker import purity
from topologies import catalog

ROOT = Path(__file__).parents[2]
PACKAGES = ("agents", "testbed", "topologies")

Files = dict[str, str]
"""Text by path relative to the root, so that a rule can be given a small bad project."""

PURE_AGENTS = {*purity.AGENTS, "seeds", "timing"}

KNOWS_MININET = re.compile(
    r"topologies/mn\.py|testbed/((network|shaping|shell)/.*|topology_files)\.py"
)
PURE_FOLDERS = re.compile(r"testbed/(measures|metrics|theory|claims|plots)/.*\.py")
STARTS_THINGS = {
    *("asyncio", "concurrent", "ctypes", "mininet", "multiprocessing", "os", "pty", "signal"),
    *("socket", "subprocess", "threading"),
}
HOME = re.compile(r"(?<![\w.~$}{-])/(home|root|work|Users|mnt|opt|srv)/")
DOWNLOAD = re.compile(r"https?://[^\s\"')]*(pypi|pythonhosted|debian\.org|ubuntu\.com|/simple)")


LACKING = {"copy_file_range", "memfd_create", "pidfd_open", "setns", "unshare"}
"""Functions of `os` that some builds of Python lack, such as conda's."""


@cache
def imports(source: str, *, but_main: bool = False) -> list[str]:
    """Dotted names that a file imports, at any depth: `from a import b` is `a.b`."""
    found = []
    for node in _nodes(ast.parse(source), but_main):
        if isinstance(node, ast.Import):
            found += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, "relative imports hide what is imported"
            found += [f"{node.module}.{alias.name}" for alias in node.names]
    return found


def _nodes(tree: ast.AST, but_main: bool) -> Iterator[ast.AST]:
    for child in ast.iter_child_nodes(tree):
        if but_main and isinstance(child, ast.If) and "__main__" in ast.unparse(child.test):
            continue
        yield child
        yield from _nodes(child, but_main)


def python(files: Files, pattern: str) -> dict[str, str]:
    return {path: text for path, text in files.items() if re.fullmatch(pattern, path)}


def top(name: str) -> str:
    return name.partition(".")[0]


def agents_stand_alone(files: Files) -> list[str]:
    """`agents` can be copied anywhere: the standard library and itself, nothing else."""
    allowed = {*sys.stdlib_module_names, "agents"}
    return [
        f"{path} imports {name}"
        for path, text in python(files, r"agents/.*\.py").items()
        for name in imports(text)
        if top(name) not in allowed
    ]


def protocols_are_pure(files: Files) -> list[str]:
    """A protocol decides and never acts: no clock, no socket, no randomness of its own."""
    pure = "|".join(PURE_AGENTS)
    return [
        f"{path} {impurity}"
        for path, text in python(files, rf"agents/((protocols|parts)/.*|{pure})\.py").items()
        for impurity in purity.impurities(
            text, PURE_AGENTS if path.count("/") == 1 else purity.AGENTS
        )
    ]


def topologies_are_data(files: Files) -> list[str]:
    """A topology uses `topologies.graph` only; as a script it hands over to the harness."""
    found = []
    for path, text in python(files, r"topologies/.*\.py").items():
        part = Path(path).stem in catalog.PARTS
        for name in imports(text, but_main=True):
            if top(name) == "topologies":
                allowed = part or name.startswith("topologies.graph")
            elif top(name) == "mininet":
                allowed = path == "topologies/mn.py"
            elif top(name) == "testbed":
                allowed = path == "topologies/script.py"
            else:
                allowed = top(name) in sys.stdlib_module_names
            if not allowed:
                found.append(f"{path} imports {name}")
    return found


def judging_starts_nothing(files: Files) -> list[str]:
    """Metrics, theory, claims and plots are functions of tables, whatever they import."""
    found = []
    for start in files:
        if not PURE_FOLDERS.fullmatch(start):
            continue
        seen, todo = {start}, [start]
        while todo:
            path = todo.pop()
            for name in imports(files[path]):
                if top(name) in STARTS_THINGS:
                    found.append(f"{start} reaches {name} through {path}")
                new = _file_of(name, files)
                if new and new not in seen:
                    seen.add(new)
                    todo.append(new)
    return found


def measuring_does_not_judge(files: Files) -> list[str]:
    """What is measured is the same whoever judges it: claims need metrics, never the reverse."""
    return [
        f"{path} imports {name}"
        for path, text in python(files, r"testbed/(measures|metrics)/.*\.py").items()
        for name in imports(text)
        if name.startswith(("testbed.analysis.verdicts", "testbed.analysis.claims"))
    ]


def _file_of(name: str, files: Files) -> str | None:
    path = name.replace(".", "/")
    above = path.rpartition("/")[0]
    candidates = (f"{path}.py", f"{path}/__init__.py", f"{above}.py", f"{above}/__init__.py")
    return next((candidate for candidate in candidates if candidate in files), None)


def few_know_mininet(files: Files) -> list[str]:
    return [
        f"{path} imports {name}"
        for path, text in python(files, r"(agents|testbed|topologies)/.*\.py").items()
        for name in imports(text)
        if top(name) == "mininet" and not KNOWS_MININET.fullmatch(path)
    ]


def rooms() -> list[str]:
    """The rooms of `testbed` from top to bottom, as the table of docs/architecture.md has them."""
    page = (ROOT / "docs" / "architecture.md").read_text()
    table = page.partition("| Room | Holds |")[2].partition("\n\n")[0]
    cells = re.findall(r"^\| (`.*?) \|", table, re.MULTILINE)
    return [name.rstrip("/") for cell in cells for name in re.findall(r"`(.+?)`", cell)]


def rooms_import_downwards(files: Files) -> list[str]:
    """So no two rooms import each other, and each can be read after those below it."""
    order = {name: place for place, name in enumerate(rooms())}
    found = []
    for path, text in python(files, r"testbed/(?!__init__).*\.py").items():
        room = Path(path).parts[1].removesuffix(".py")
        for name in imports(text):
            package, *parts = name.split(".")
            if package != "testbed" or parts[0] == room:
                continue
            private = any(re.match("_[^_]", part) for part in parts[1:-1])
            if private or order[parts[0]] < order[room]:
                found.append(f"{path} imports {name}")
    return found


def every_python_has_what_is_used(files: Files) -> list[str]:
    return [
        f"{path}: os.{node.attr}"
        for path, text in python(files, r"(agents|testbed|topologies)/.*\.py").items()
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Attribute) and ast.unparse(node.value) == "os"
        if node.attr in LACKING
    ]


def nothing_names_a_machine(files: Files) -> list[str]:
    """No download addresses and no folders of somebody's machine."""
    return [
        f"{path}: {match.group()}"
        for path, text in files.items()
        if path != "tests/unit/test_architecture.py"
        for pattern in (HOME, DOWNLOAD)
        for match in pattern.finditer(text)
    ]


@pytest.fixture(scope="module")
def project() -> Files:
    folders = (*PACKAGES, "tests", "benchmarks", "docs", ".ci")
    paths = [path for folder in folders for path in (ROOT / folder).rglob("*") if path.is_file()]
    paths += [path for path in ROOT.iterdir() if path.is_file() and path.name != ".git"]
    texts = {}
    for path in sorted(paths):
        if "__pycache__" not in path.parts and path.suffix not in (".pyc", ".png", ".svg"):
            texts[path.relative_to(ROOT).as_posix()] = path.read_text(errors="replace")
    return texts


Rule = Callable[[Files], list[str]]

BAD: list[tuple[Rule, Files]] = [
    (agents_stand_alone, {"agents/x.py": "import numpy"}),
    (agents_stand_alone, {"agents/x.py": "def f():\n    from testbed.emulator import lab"}),
    (agents_stand_alone, {"agents/protocols/x.py": "import topologies.graph"}),
    (protocols_are_pure, {"agents/protocols/x.py": "import socket"}),
    (protocols_are_pure, {"agents/protocols/x.py": "from time import monotonic"}),
    (protocols_are_pure, {"agents/protocols/x.py": "import asyncio, os, threading"}),
    (protocols_are_pure, {"agents/protocols/x.py": "import random"}),
    (protocols_are_pure, {"agents/protocols/x.py": "from random import choice"}),
    (
        protocols_are_pure,
        {"agents/protocols/x.py": "from agents.runtime import udp_driver as runner"},
    ),
    (protocols_are_pure, {"agents/protocols/x.py": "from agents.protocols.push import Push"}),
    (protocols_are_pure, {"agents/protocols/x.py": "open('/etc/hosts')"}),
    (
        protocols_are_pure,
        {"agents/parts/targets.py": "from agents.runtime.udp_driver import Runner"},
    ),
    (topologies_are_data, {"topologies/x.py": "from testbed.emulator.network import Network"}),
    (topologies_are_data, {"topologies/x.py": "from topologies.parts.layout import lay_out"}),
    (topologies_are_data, {"topologies/graph.py": "import mininet.topo"}),
    (topologies_are_data, {"topologies/mn.py": "import numpy"}),
    (judging_starts_nothing, {"testbed/analysis/claims/x.py": "import subprocess"}),
    (
        judging_starts_nothing,
        {"testbed/analysis/metrics/x.py": "from testbed import y", "testbed/y.py": "import socket"},
    ),
    (
        measuring_does_not_judge,
        {"testbed/analysis/metrics/x.py": "from testbed.analysis.stats import estimates as stats"},
    ),
    (
        measuring_does_not_judge,
        {"testbed/analysis/queries/x.py": "import testbed.analysis.claims.load"},
    ),
    (few_know_mininet, {"testbed/emulator/counters/routers.py": "from mininet.net import Mininet"}),
    (rooms_import_downwards, {"testbed/emulator/lab/x.py": "from testbed import cli"}),
    (
        rooms_import_downwards,
        {"testbed/experiment/faults/x.py": "from testbed.emulator.hosts import session"},
    ),
    (
        rooms_import_downwards,
        {"testbed/runner/x.py": "from testbed.emulator.hosts._quiescence import settle"},
    ),
    (
        every_python_has_what_is_used,
        {"testbed/emulator/lab/x.py": "def f():\n    os.pidfd_open(1)"},
    ),
    (nothing_names_a_machine, {"docs/x.md": "see /home/me/notes"}),
    (nothing_names_a_machine, {"requirements.lock": "--index-url https://example.org/simple"}),
]
RULES = list(dict.fromkeys(rule for rule, _ in BAD))


@pytest.mark.parametrize("rule", RULES)
def test_the_project_keeps_the_rule(rule: Rule, project: Files) -> None:
    assert rule(project) == []


@pytest.mark.parametrize(("rule", "files"), BAD)
def test_a_bad_example_breaks_the_rule(rule: Rule, files: Files) -> None:
    assert rule(files)


def test_a_topology_may_be_a_script() -> None:
    source = "import math\nif __name__ == '__main__':\n    from topologies.script import main"
    assert topologies_are_data({"topologies/x.py": source}) == []


def test_every_room_stands_in_the_table() -> None:
    there = {path.stem for path in (ROOT / "testbed").iterdir() if path.name != "commit.txt"}
    assert there - {"__init__", "__pycache__"} == set(rooms())


def test_every_package_is_looked_at(project: Files) -> None:
    for package in PACKAGES:
        assert python(project, rf"{package}/.*\.py")
