"""Finds the protocol, program and topology files that an experiment file refers to.

A path inside an experiment file is relative to that file's folder. If no file exists there, it is
relative to the current folder.
"""

import os
import shlex
import warnings
from contextlib import suppress
from pathlib import Path
from typing import Any

from testbed.errors import Notice
from testbed.experiment.programs.description import MAELSTROM
from topologies import catalog as topologies


def resolve_paths(value: Any, folder: Path, source: str) -> Any:
    """Returns a name or a list of names, with each path replaced by the file in the experiment's
    `folder` if that exists. `source` is the experiment's name in warnings."""
    if isinstance(value, list):
        return [resolve_paths(each, folder, source) for each in value]
    if not isinstance(value, str):
        return value
    # `maelstrom:COMMAND` names a program for the Maelstrom test tool. Its arguments may be paths.
    if value.startswith(prefix := f"{MAELSTROM}:"):
        with suppress(ValueError):  # an unclosed quote is reported when the program is loaded
            arguments = shlex.split(value.removeprefix(prefix))
            resolved = [_prefer_file_in_folder(each, folder, source) for each in arguments]
            if resolved != arguments:
                return prefix + shlex.join(resolved)
    if topologies.is_file(value) or value.lower().endswith(".toml"):
        return _prefer_file_in_folder(value, folder, source)
    return value


def _prefer_file_in_folder(name: str, folder: Path, source: str) -> str:
    path = folder / name
    if not os.path.isfile(path) or (os.path.isfile(name) and path.samefile(name)):
        return name
    if os.path.isfile(name):
        note = (
            f"inside {source}, {name} refers to {path}; only paths on the command line "
            "are relative to the current folder"
        )
        warnings.warn(note, Notice, stacklevel=1)
    return str(path)
