"""Finds what `--protocol` names: a protocol of the testbed, or a program that a TOML file
describes.

`serf` means `testbed/experiment/programs/shipped/serf.toml`, and `./mine.toml` means a file
anywhere. `maelstrom:./my-node` means a node that was written for Maelstrom, without any file. The
runner treats a program as a protocol without messages, because it cannot see the program's timers
and datagrams.
"""

import os
from dataclasses import dataclass, make_dataclass
from functools import cache
from pathlib import Path
from typing import Any

from agents import registry
from agents.api import Protocol
from agents.options import OptionError, option, suggest_names
from agents.registry import Plugin
from testbed.experiment.files import text, user_modules
from testbed.experiment.programs import description, description_reader, mistaken
from testbed.experiment.programs.description import MAELSTROM, Program

FOLDER = Path(__file__).parent / "shipped"

UNKNOWN_TIMING = ""
"""Stands for a mode of `agents.timing`, since nobody knows when the rounds of a program begin."""

DEFAULT_PERIOD_S = 1.0
"""The gossip period that the runner assumes for a program without one."""


@dataclass(frozen=True)
class NoOptions:
    """Those of a program whose description names none."""


class ProgramStub(Protocol):
    """Stands for the class of a protocol. The program makes all decisions itself."""

    Options = NoOptions


@cache
def _make_stub_class(options: tuple[tuple[str, Any], ...], speaks: str) -> type[Protocol]:
    """Returns a protocol class that stands for a program, with these options and their defaults."""
    if not options:
        return ProgramStub
    choices = {description.NEIGHBOURS: description.SHAPES} if speaks else {}
    fields = [
        (name, type(default), option(default, choices=choices.get(name)))
        for name, default in options
    ]
    made = make_dataclass("Options", fields, frozen=True)
    return type("Foreign", (ProgramStub,), {"Options": made})


def names() -> list[str]:
    """Lists the shipped programs, sorted."""
    files = (name for name in os.listdir(FOLDER) if name.endswith(".toml"))
    return sorted(name.removesuffix(".toml") for name in files)


def find(name: str) -> Program | None:
    """Returns the program with that name or path, or None if the name is a protocol's. Raises
    `UsageError`."""
    if name.startswith(f"{MAELSTROM}:"):
        return description_reader.parse(name)
    if name.lower().endswith(".toml"):
        return _read_cached(text.user_path(name).absolute(), name)
    return _read_cached(FOLDER / f"{name}.toml", name) if name in names() else None


def load(name: str) -> Plugin:
    """Loads a protocol like `agents.registry.load`, or a program in the same form. Raises
    `OptionError` or `UsageError` if the name is neither.
    """
    program = find(name)
    if program is not None:
        stub = _make_stub_class((*program.options.items(),), program.speaks)
        return Plugin(program.name, program.path, stub, {})
    is_path = name.endswith(".py") or "/" in name
    if is_path and mistaken.is_program(name):
        raise OptionError(
            f"protocol {name}: this is a program, with no subclass of agents.api.Protocol; "
            f"{mistaken.suggest_description(name)}"
        )
    if is_path:
        user_modules.watch_protocol(text.user_path(name))
    try:
        return registry.load(name)
    except OptionError as error:
        if is_path and mistaken.is_program(name, surely=False):
            raise OptionError(
                f"{error}. If it is a program, {mistaken.suggest_description(name)}"
            ) from error
        if is_path or name in registry.names():
            raise
    beside = next((each for each in (name, f"{name}.toml") if os.path.isfile(each)), None)
    hint = (
        f"for the file, write ./{beside}"
        if beside
        else suggest_names(name, list_known_names(), None)
    )
    raise OptionError(f"protocol {name!r}: not found; {hint}")


def forget_edited() -> None:
    """Makes `find` and `load` read the files of users again."""
    user_modules.forget_edited()
    registry.forget_edited()
    _read_cached.cache_clear()
    mistaken.is_program.cache_clear()


def list_code_files(name: str) -> list[str]:
    """Returns the files with the code of a protocol or program: its own, the user's modules that it
    imports, and the files that its commands name by a whole path."""
    program = find(name)
    if program is None:
        shipped = name in registry.names()
        return [
            name,
            *(() if shipped else user_modules.list_module_files(Path(name).expanduser())),
        ]
    return [str(program.path), *program.code_files()]


def list_known_names() -> list[str]:
    """Returns the names of all protocols and shipped programs."""
    return [*registry.names(), *names()]


@cache
def _read_cached(path: Path, source: str) -> Program:
    return description_reader.read(path, source)
