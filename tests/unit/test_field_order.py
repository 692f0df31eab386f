"""A new field of a public dataclass or named tuple goes last, so positional arguments keep working.

tests/recorded/fields.txt has the order of the first releases. test_signatures.py checks the fields
that came later.
"""

import ast
from collections.abc import Iterator
from dataclasses import astuple
from pathlib import Path

import pytest

from testbed.experiment.settings import RunSettings

ROOT = Path(__file__).parents[2]


def fields(source: str) -> Iterator[tuple[str, list[str]]]:
    for node in ast.parse(source).body:
        if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
            head = " ".join(map(ast.unparse, (*node.decorator_list, *node.bases)))
            if ("dataclass" in head or "NamedTuple" in head) and "kw_only" not in head:
                lines = (ast.unparse(each) for each in node.body if isinstance(each, ast.AnnAssign))
                yield node.name, [each.split(":")[0] for each in lines if "ClassVar" not in each]


def public_fields(root: Path) -> dict[str, list[str]]:
    found = {}
    for package in ("agents", "testbed", "topologies"):
        for path in sorted((root / package).rglob("*.py")):
            source = path.read_text(encoding="utf-8")
            if "dataclass" in source or "NamedTuple" in source:
                file = path.relative_to(root).as_posix()
                found |= {f"{file}:{name}": own for name, own in fields(source)}
    return found


def test_released_fields_keep_their_places() -> None:
    lines = (ROOT / "tests/recorded/fields.txt").read_text(encoding="utf-8").splitlines()
    released = {name: own for name, *own in map(str.split, lines)}
    today = public_fields(ROOT)
    # It inherits all its fields.
    today["topologies/parts/parameters.py:Parameter"][:0] = today["agents/options.py:OptionInfo"]
    moved = []
    for name, order in released.items():
        suffix = name[name.index(":") :]  # a class may move to another file
        homes = [name] if name in today else [each for each in today if each.endswith(suffix)]
        if not any(today[home][: len(order)] == order for home in homes):
            moved.append(name)
    assert not moved, "put new fields last"


@pytest.mark.parametrize(
    ("last", "overlay", "agents"),
    [
        (("process",), "", "process"),
        (("ring.txt",), "ring.txt", "crew"),
        (("crew", "process"), "crew", "process"),
    ],
)
def test_run_settings_take_both_released_orders(
    last: tuple[str, ...], overlay: str, agents: str
) -> None:
    settings = RunSettings(*astuple(RunSettings())[:14], *last)
    assert (settings.overlay, settings.agents) == (overlay, agents)
