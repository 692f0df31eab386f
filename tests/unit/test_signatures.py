"""Released members stay, and a call of a released function, class or method keeps working.

tests/recorded/signatures.txt has a line for each. After `()` come the parameters: `?` marks an
optional one, those after `*` are keyword-only, and `*args` and `**kwargs` stand for any further
ones. At a release, this adds the new names and parameters, and drops none:

    python -m tests.unit.test_signatures
"""

import inspect
from collections.abc import Iterator
from enum import Enum
from importlib import import_module
from pkgutil import resolve_name

import pytest

from agents import _moved as of_agents
from testbed._compat import moved
from tests.unit.test_public_names import ROOT, public_names, released
from topologies import _moved as of_topologies

RECORD = ROOT / "tests/recorded/signatures.txt"
OLD_NAMES = {"agents": of_agents.MOVED, "testbed": moved.MOVED, "topologies": of_topologies.MOVED}
FIELD = object()
"""Stands for an attribute that a class declares, but only its objects have."""


def list_own_bases(kind: type) -> list[type]:
    return [base for base in kind.__mro__ if base.__module__.partition(".")[0] in OLD_NAMES]


def list_members(kind: type) -> set[str]:
    return {*vars(kind), *inspect.get_annotations(kind)}


def list_names() -> Iterator[str]:
    """Yields the public functions and classes, their members, and the old names that still work."""
    names = {
        f"{module}:{name}": resolve_name(f"{module}:{name}")
        for table in (released(), public_names(ROOT))
        for module in table
        for name in table[module]
        if hasattr(import_module(module), name)
    }
    yield from (name for name in names if describe(name))
    classes = {name: value for name, value in names.items() if inspect.isclass(value)}
    for name, kind in classes.items():
        for base in list_own_bases(kind):
            if base is kind or base not in classes.values():  # a public base has its own lines
                yield from (f"{name}.{each}" for each in list_members(base) if each[0] != "_")
    for top, table in OLD_NAMES.items():
        yield from (f"{top}.{old}" for old in table if ":" in old and not old.endswith("*"))


def look_up(name: str) -> object:
    try:
        return resolve_name(name)
    except AttributeError:
        owner, _, member = name.rpartition(".")
        if ":" in owner and any(member in list_members(b) for b in resolve_name(owner).__mro__):
            return FIELD
        raise


def has_own_signature(value: object) -> bool:
    """The signatures of Python's own classes differ between its versions."""
    if not inspect.isclass(value):
        return callable(value) and inspect.isfunction(
            inspect.unwrap(getattr(value, "__func__", value))
        )
    if issubclass(value, Enum) or getattr(value, "_is_protocol", False):
        return False
    return any({"__init__", "__new__"} & vars(base).keys() for base in list_own_bases(value))


def describe(name: str) -> list[str]:
    """Returns `()` and the parameters; nothing for a value that is not called."""
    if not has_own_signature(value := look_up(name)):
        return []
    words = ["()"]
    for each in inspect.signature(value).parameters.values():
        if each.kind is each.KEYWORD_ONLY and "*" not in words:
            words.append("*")
        if each.kind is each.VAR_POSITIONAL:
            words.append("*args")
        elif each.kind is each.VAR_KEYWORD:
            words.append("**kwargs")
        elif each.default is each.empty:
            words.append(each.name)
        elif not each.name.startswith("_"):
            words.append(f"{each.name}?")
    return words


def is_compatible(old: list[str], new: list[str]) -> bool:
    if not (old and new):
        return old == new
    old_names, new_names = ([word.rstrip("?") for word in words] for words in (old, new))
    positional = old_names[: old.index("*")] if "*" in old else old_names
    positional = [name for name in positional if name != "**kwargs"]
    required = {word for word in new if word.isidentifier()}
    return (
        new_names[: len(positional)] == positional
        and set(old_names) - {"*"} <= set(new_names)
        and required <= set(old)
    )


def read_record() -> dict[str, list[str]]:
    lines = RECORD.read_text(encoding="utf-8").splitlines()
    return {name: words for name, *words in map(str.split, lines)}


def list_breaks() -> Iterator[str]:
    for name, old in read_record().items():
        try:
            new = describe(name)
        except (AttributeError, ImportError):
            yield f"{name} is gone"
        else:
            if not is_compatible(old, new):
                was, now = (" ".join(words) or "an attribute" for words in (old, new))
                yield f"{name} was `{was}` and is `{now}`"


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("() a b? * c?", "() a b? d? * c?", True),
        ("() a b? * c?", "() a? b? c?", True),
        ("() a b? * c?", "() x b? * c?", False),
        ("() a b? * c?", "() a d? b? * c?", False),
        ("() a b? * c?", "() a b * c?", False),
        ("() a b? * c?", "() a b? * c? d", False),
        ("() a b? * c?", "() a b? **kwargs", False),
        ("() a **kwargs", "() a b? **kwargs", True),
        ("() a **kwargs", "() a", False),
        ("() a *args", "() a b? *args", False),
        ("() self", "", False),
        ("", "() self", False),
    ],
)
def test_compatibility_is_decided_correctly_for_example_signatures(
    old: str, new: str, expected: bool
) -> None:
    assert is_compatible(old.split(), new.split()) == expected


def test_released_members_and_calls_keep_working() -> None:
    breaks = [*list_breaks()]
    assert not breaks, "\n".join(["keep what was released; see CONTRIBUTING.md", *breaks])


if __name__ == "__main__":
    test_released_members_and_calls_keep_working()
    names = sorted({*read_record(), *list_names()})
    lines = (" ".join([name, *describe(name)]) for name in names)
    RECORD.write_text("\n".join(lines) + "\n", encoding="utf-8")
