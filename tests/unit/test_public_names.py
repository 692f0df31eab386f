"""Released names stay, and a later name is in the reference or has an underscore.

tests/recorded/names.txt has a line for each released module, with the names at its top level. They
were all promised. Later promises are made by the reference. A later name joins the file only if
other modules share it, and a public module is its natural place.
"""

import ast
import re
from collections.abc import Iterator, Mapping, Sequence
from importlib import import_module
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
NOT_MODULES = ("testbed.teaching.grading.answers.", "testbed.teaching.grading.assignments.")
PLUG_INS = {
    "agents.protocols": r"[A-Z][a-z]\w*",  # the protocol, its options and its messages
    "topologies": "build",
    "testbed.analysis.claims": "CLAIM|predict|judge|model",
    "testbed.analysis.metrics": "UNIT|OF|compute",
    "testbed.reports.plots": "TITLE|CLAIMS|NEEDS|draw|fits",
}
"""Packages whose files the reference lists by their bare names, and what such a file defines."""
Names = Mapping[str, set[str]]


def defined(body: Sequence[ast.stmt]) -> Iterator[str]:
    for node in body:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                yield node.name
            case ast.Assign([ast.Name("__all__")], ast.List(items) | ast.Tuple(items)):
                yield from (str(each.value) for each in items if isinstance(each, ast.Constant))
            case ast.Assign() | ast.AnnAssign():
                for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                    names = (each for each in ast.walk(target) if isinstance(each, ast.Name))
                    yield from (each.id for each in names if isinstance(each.ctx, ast.Store))
            case ast.If() if re.search("__main__|TYPE_CHECKING", ast.unparse(node.test)):
                yield from defined(node.orelse)
            case ast.If() | ast.Try():
                yield from defined(node.body + node.orelse)


def public_names(root: Path) -> Names:
    by_module = {}
    for package in ("agents", "testbed", "topologies"):
        for path in sorted((root / package).rglob("*.py")):
            module = ".".join(path.relative_to(root).with_suffix("").parts)
            module = module.removesuffix(".__init__")
            if "._" not in module and not module.startswith(NOT_MODULES):
                names = defined(ast.parse(path.read_bytes()).body)
                by_module[module] = {name for name in names if not name.startswith("_")}
    return by_module


def released() -> Names:
    lines = (ROOT / "tests/recorded/names.txt").read_text(encoding="utf-8").splitlines()
    return {module: set(names) for module, *names in map(str.split, lines)}


def unlisted(today: Names, before: Names, reference: str) -> list[str]:
    """The new modules and names that no heading or table row of the reference begins with."""
    entries = set(re.findall(r"^(?:#+|\|) \[?`?(?:testbed )?([\w.]+)", reference, re.MULTILINE))

    def is_listed(module: str, name: str) -> bool:
        package = module.rpartition(".")[0]
        if package in PLUG_INS and re.fullmatch(PLUG_INS[package], name):
            return True
        if package in ("testbed.analysis.metrics", "testbed.cli.commands") and name in entries:
            return True
        top = module.partition(".")[0]  # the reference has the name under which it is exported
        return any(each.startswith(top) and each.endswith(f".{name}") for each in entries)

    missing = []
    for module, names in today.items():
        new = sorted(names - before.get(module, set()))
        if module in before or any(is_listed(module, name) for name in new):
            missing += [f"{module}:{name}" for name in new if not is_listed(module, name)]
        elif module not in entries:
            missing.append(module)
    return missing


def test_a_new_name_is_in_the_reference_or_private() -> None:
    pages = (ROOT / "docs/reference").glob("*.md")
    reference = "\n".join(page.read_text(encoding="utf-8") for page in pages)
    missing = unlisted(public_names(ROOT), released(), reference)
    assert not missing, f"give these an underscore, or list them in docs/reference: {missing}"


@pytest.mark.parametrize(
    ("file", "source", "missing"),
    [
        ("testbed/old.py", "def kept(): ...\ndef helper(): ...", ["testbed.old:helper"]),
        ("testbed/old.py", "if True:\n    LIMIT, _other = 1, 2", ["testbed.old:LIMIT"]),
        ("testbed/old/__init__.py", "__all__ = ['helper']", ["testbed.old:helper"]),
        ("testbed/old.py", "def residue(): ...", ["testbed.old:residue"]),
        ("testbed/old.py", "class Listed: ...", []),
        ("testbed/new.py", "def helper(): ...", ["testbed.new"]),
        ("testbed/_new.py", "def helper(): ...", []),
        ("testbed/analysis/metrics/new.py", "def residue(): ...", []),
        ("topologies/new.py", "def build(): ...\nSIZE = 4", ["topologies.new:SIZE"]),
    ],
)
def test_unlisted_public_names_are_found_in_example_sources(
    tmp_path: Path, file: str, source: str, missing: list[str]
) -> None:
    (tmp_path / file).parent.mkdir(parents=True)
    (tmp_path / file).write_text(source)
    reference = "### `testbed.Listed`\nIt has a `helper`.\n| `residue` | ratio |"
    assert unlisted(public_names(tmp_path), {"testbed.old": {"kept"}}, reference) == missing


@pytest.mark.long
def test_no_released_name_is_gone() -> None:
    today = public_names(ROOT)
    gone = [
        f"{module}:{name}"
        for module, names in released().items()
        for name in sorted(names - today.get(module, set()))
        if not hasattr(import_module(module), name)
    ]
    assert not gone, "add a row for each to the table of old names; see CONTRIBUTING.md"
