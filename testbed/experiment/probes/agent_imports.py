"""Rejects a protocol that needs a module which emulated agents cannot import.

Agents start without installed libraries and without PYTHONPATH, see `agents.runtime.launcher`. A
child process drops these too, loads the protocol, and runs it for a few rounds. So an import in a
function counts only if the function is called, and an optional import does not count.
"""

import os
import pickle
import sys
from collections.abc import Mapping
from functools import partial
from importlib.machinery import BuiltinImporter, FrozenImporter, PathFinder
from pathlib import Path
from typing import Any

from agents import registry
from agents.neighbour_modules import strip_packages
from agents.options import make
from testbed.errors import UsageError
from testbed.experiment.files import user_modules
from testbed.experiment.probes import dry_run

_ROUNDS = 16
"""Enough for gossip to reach all nodes of a dry run."""


def check_imports(source: str, options: Mapping[str, Any], nodes: int) -> None:
    """Raises `UsageError` if a user's protocol imports a module that agents would not find."""
    if not (source.endswith(".py") and any(user_modules.list_imported_names(Path(source), ""))):
        return
    answer = dry_run.read_from_child(partial(_find_missing_module, source, options, nodes))
    if answer and (name := pickle.loads(answer)):
        file = Path(source).name
        raise UsageError(
            f"{file} imports {name}, but emulated agents can import only the standard library, "
            f"`agents` and the files next to the protocol; move {name} next to {file} if it is "
            "your own module, remove the import, or simulate the protocol"
        )


def _find_missing_module(source: str, options: Mapping[str, Any], nodes: int) -> str:
    """Returns the name of a module that the protocol fails to import as an agent, or ""."""
    _forget_libraries()
    try:
        protocol, nodes = registry.load(source).protocol, min(nodes, dry_run.MAX_NODES)
        setup = dry_run.Setup(
            protocol,
            nodes,
            groups=((range(nodes),),) * nodes,
            round_s=1.0,
            rounds=_ROUNDS,
            has_overlay=protocol.OVERLAY,
            all_hold=False,
            options_text="",
            options=make(protocol.Options, options),
        )
        group = dry_run.Group(setup, seed=0)
        group.start()
        for k in range(1, _ROUNDS + 1):
            group.run_round(k)
    except Exception as error:  # the run itself reports other errors
        for cause in (error, error.__cause__):
            if isinstance(cause, ModuleNotFoundError) and cause.name:
                top = strip_packages(cause.name).partition(".")[0]
                return "" if top in sys.stdlib_module_names else top
    return ""


def _forget_libraries() -> None:
    """Leaves this process with the modules and the search path of an agent."""
    standard = os.path.dirname(os.__file__)
    folders = [each for each in sys.path if each.startswith(standard)]
    sys.path[:] = [each for each in folders if not user_modules.is_installed(Path(each))]
    sys.path.insert(0, str(registry.FOLDER.parents[1]))
    sys.meta_path[:] = [BuiltinImporter, FrozenImporter, PathFinder]
    kept = {*sys.stdlib_module_names, "agents", "__main__"}
    for name in [*sys.modules]:
        if name.partition(".")[0] not in kept:
            del sys.modules[name]
    registry.forget_edited(everything=True)
