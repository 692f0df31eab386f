"""A program that follows a released manual finds its names, and its calls keep their meaning.

`tests/recorded/names.txt` lists the names that the manual shows, or that a file imports which users
copy: `module:Name` or `module:Name.member`, and the same with `(parameter)`. `signatures.txt` has
the signatures of the callables among them, with `...` for a default that is not a literal.
"""

import inspect
import re
from importlib import import_module
from inspect import Parameter
from pathlib import Path

import pytest

RECORDED = Path(__file__).parents[1] / "recorded"
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def get_member(owner, name):
    """Returns None for an attribute that only instances have."""
    if hasattr(owner, name):
        return getattr(owner, name)
    if inspect.ismodule(owner):
        return import_module(f"{owner.__name__}.{name}")
    for base in owner.__mro__[:-1]:
        is_assigned = re.search(rf"self\.{name}\b.*=", inspect.getsource(base))
        if is_assigned or name in inspect.get_annotations(base):
            return None
    raise AttributeError(f"{owner.__name__} has no member {name}")


def resolve(label):
    module, _, path = label.partition(":")
    found = import_module(module)
    for name in path.split("."):
        found = get_member(found, name)
    return found


def parse_parameters(text):
    """Returns the parameters of a signature such as `(a, b=1)`."""
    scope = {}
    exec(f"def function{text}: ...", scope)
    return inspect.signature(scope["function"]).parameters


def find_breaks(promised, present):
    """Returns the names of the parameters by which a promised call could fail or change."""
    broken = set()
    before = [name for name, each in promised.items() if each.kind in POSITIONAL]
    now = [name for name, each in present.items() if each.kind in POSITIONAL]
    for place, name in enumerate(before):
        if now[place : place + 1] != [name]:
            broken.add(name)
    for name, old in promised.items():
        if old.kind in VARIADIC:
            is_kept = any(each.kind == old.kind for each in present.values())
        elif name not in present:
            is_kept = False
        elif old.default is ...:
            is_kept = present[name].default is not Parameter.empty
        else:
            is_kept = old.default is Parameter.empty or old.default == present[name].default
        if not is_kept:
            broken.add(name)
    for name, new in present.items():
        if name not in promised and new.default is Parameter.empty and new.kind not in VARIADIC:
            broken.add(name)
    return broken


def test_every_documented_name_and_parameter_exists():
    for line in (RECORDED / "names.txt").read_text().split():
        label, _, parameter = line.rstrip(")").partition("(")
        found = resolve(label)
        assert not parameter or parameter in inspect.signature(found).parameters, line


def test_documented_calls_keep_their_meaning():
    breaks = {}
    for line in (RECORDED / "signatures.txt").read_text().splitlines():
        label, bracket, rest = line.partition("(")
        present = inspect.signature(resolve(label)).parameters
        if broken := find_breaks(parse_parameters(bracket + rest), present):
            breaks[label] = broken
    assert breaks == {}


@pytest.mark.parametrize(
    ("present", "broken"),
    [
        ("(a, b=1, new=0, *, c=5, newer=0, **more)", ""),
        ("(a, b=1, *, c=5, new, **more)", "new"),
        ("(a, new=0, b=1, *, c=5, **more)", "b"),
        ("(a, *, b=1, c=5, **more)", "b"),
        ("(a, b=2, *, c=5, **more)", "b"),
        ("(a, b=1, *, c, **more)", "c"),
        ("(a, b=1, **more)", "c"),
        ("(a, b=1, *, c=5)", "more"),
    ],
)
def test_a_changed_signature_is_noticed(present, broken):
    promised = parse_parameters("(a, b=1, *, c=..., **more)")
    assert find_breaks(promised, parse_parameters(present)) == set(broken.split())
