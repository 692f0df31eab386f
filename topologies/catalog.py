"""Finds topologies by name. `star` is `topologies/star.py`, with a function `build(...) -> Graph`,
and `./mine.py` is a file of the user."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

from agents.options import suggest_names
from topologies import file_reader_hook
from topologies.graph import Graph
from topologies.model.errors import GraphError
from topologies.parameters import signature
from topologies.parameters.setting_names import add_named_parameters
from topologies.parameters.signature import Parameter

FOLDER = Path(__file__).parent

PARTS = {"catalog", "file_reader_hook", "graph", "mn", "restart", "script"}
"""Files in this folder that are not topologies."""

COMMON = ("hosts", "loss_ratio")
"""Parameters that every topology has. The testbed sets them to `nodes` and `loss_ratio` of its
grid."""


def names() -> list[str]:
    """Returns the sorted names of the built-in topologies."""
    stems = (path.stem for path in FOLDER.iterdir() if path.suffix == ".py")
    return sorted(stem for stem in stems if stem[0].islower() and stem not in PARTS)


def find_builder(name: str) -> Callable[..., Graph]:
    """Returns a topology's `build` function. Raises GraphError if there is no such topology or
    function."""
    if is_file(name) and file_reader_hook.find_file is not None:
        return file_reader_hook.find_file(name)
    if name not in names():
        hint = suggest_names(name, names())
        with suppress(OSError, ValueError):  # no file can have an empty or overlong name
            for beside in filter(Path.is_file, (Path(name), Path(name).with_suffix(".py"))):
                hint = f"to use the file, write ./{beside}"
        raise GraphError(f"unknown topology {name!r}; {hint}")
    build = getattr(importlib.import_module(f"topologies.{name}"), "build", None)
    if not callable(build):
        raise GraphError(f"topologies/{name}.py: no function `build`; define one")
    missing = [each for each in COMMON if each not in (p.name for p in signature.describe(build))]
    if missing:
        raise GraphError(f"topologies/{name}.py: build has no {missing[0]!r}; add that parameter")
    return cast(Callable[..., Graph], build)


def is_file(name: str) -> bool:
    """Whether a name is the path of a user's file."""
    return name.endswith(".py") or "/" in name or is_data(name)


def is_data(name: str) -> bool:
    """Whether a name is the path of a graph or a table, and not of a program."""
    refused = (".xlsx", ".xls", ".ods", ".yaml", ".zip", ".bz2")
    read = (".graphml", ".xml", ".gml", ".json", ".csv", ".tsv", ".gz", ".xz")
    return name.lower().endswith((*read, *refused))


def is_networkx(value: object) -> bool:
    """Whether a value is a graph of networkx. It does not import that library."""
    return "networkx" in sys.modules and isinstance(value, sys.modules["networkx"].Graph)


def forget_files() -> None:
    """Makes the next build read users' topology files again. A file may import modules or read
    data, so its own text does not tell whether its network has changed."""
    if not file_reader_hook.keeps_readings:
        file_reader_hook.reading += 1


def get_cache_version(name: str) -> int:
    """Returns a cache key that changes when a user's topology must be built again; 0 for a shipped
    one."""
    return hash((file_reader_hook.reading, str(file_reader_hook.seed))) if is_file(name) else 0


def find_fixed_size(name: str, parameters: Mapping[str, Any]) -> int | None:
    """Returns the number of hosts of a topology with a fixed size; None for any other."""
    make = find_builder(name)
    return make(**parameters).nodes if getattr(make, "fixed", False) else None


def arguments(name: str) -> tuple[Parameter, ...]:
    """Returns all parameters of a topology, in the order of its `build`."""
    return signature.describe(find_builder(name))


def parameters(name: str) -> tuple[Parameter, ...]:
    """Returns a topology's parameters except `hosts` and `loss_ratio`."""
    return tuple(each for each in arguments(name) if each.name not in COMMON)


def fill(name: str, values: Mapping[str, Any], *, only_used: bool = False) -> dict[str, Any]:
    """Returns a topology's own parameters, checked and with defaults filled in. `only_used` leaves
    out unused ones, such as an empty `level1`, as stored results do."""
    known = add_named_parameters(parameters(name), values)
    for key in values:
        if key not in known:
            raise GraphError(
                f"topology {name} has no parameter {key!r}; {suggest_names(key, known)}"
            )
    filled = signature.fill(find_builder(name), values, only_used=only_used)
    return {key: value for key, value in filled.items() if key in known}


def parse(name: str, texts: Mapping[str, str]) -> dict[str, Any]:
    """Parses and checks a topology's parameters from strings. Raises GraphError for an unknown name
    or a wrong value."""
    known = add_named_parameters(arguments(name), texts)
    for key in texts:
        if key not in known:
            raise GraphError(
                f"topology {name} has no parameter {key!r}; {suggest_names(key, known)}"
            )
    values = {}
    for key, text in texts.items():
        with signature.suggest_ratio_name(key, text, known, as_option=True):
            values[key] = text if "." in key else known[key].parse(text)
    return values


def build(name: str, /, **parameters: Any) -> Graph:
    """Builds a topology by name. Raises GraphError for an invalid name, parameter or value."""
    make = find_builder(name)
    return make(**signature.fill(make, parameters, only_used=True))
