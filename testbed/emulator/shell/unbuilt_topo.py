"""Reads the `Topo` of a file without building its network, on a machine that has no labs.

The file is imported, so its main program does not run, and neither do the classes of its nodes.
"""

import inspect
import os
import shlex
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any, NoReturn

import mininet.clean
import mininet.net

from testbed.emulator import network, script_files, without_lab
from testbed.emulator.shell import topos
from topologies.formats import mininet_topo
from topologies.formats.wiring import Wiring, abbreviate_distinct_names
from topologies.graph import Graph, GraphError


class _NeedsNetwork(SystemExit):
    """Ends a file where it makes its network."""


def refuse_networks() -> None:
    """Patches this process, so that a topology file stops where it would create a network."""
    pid = os.getpid()

    def refuse(*_args: Any, **_params: Any) -> NoReturn:
        if os.getpid() != pid:  # a pool would wait for ever for a worker that exits
            raise GraphError("a worker process cannot build a network here; build it in the script")
        raise _NeedsNetwork

    mininet.net.Mininet.__init__ = refuse
    network.Network.__init__ = refuse  # type: ignore[method-assign]


def prepare() -> None:
    """Patches this process, so that a topology file cannot create a network or change files."""
    refuse_networks()
    mininet.clean.Cleanup.cleanup = mininet.clean.cleanup = lambda: None
    without_lab.guard_files()


def _import_file(path: Path, arguments: list[str]) -> tuple[dict[str, Any], bool]:
    """Imports a file. Returns its global variables, and whether it has a main program."""
    module = ModuleType("topology_file")
    with suppress(_NeedsNetwork):
        script_files.execute(path, module, arguments)
        return vars(module), b"__main__" in path.read_bytes()
    return vars(module), True


def read(
    path: Path, arguments: str, which: str, values: dict[str, Any], make: Callable[[], Any] | None
) -> tuple[Wiring | Graph, str]:
    """Returns the network of the file's Topo, or of the one that `make` returns, and a phrase for
    the user on the limits of reading it unbuilt. `arguments` and `which` choose the Topo, and
    `values` are its parameters. Call it only in a process of its own. Raises GraphError."""
    prepare()
    try:
        chosen, has_main = (
            (topos.Chosen("", make(), {}, []), False)
            if make
            else _load_topo(path, shlex.split(arguments), which, values)
        )
        if isinstance(chosen.topo, Graph):
            return chosen.topo, ""
        for *_, options in chosen.topo.links(withInfo=True):
            _add_options_of_class(options, options.get("cls") or chosen.options.get("link"))
        wiring = mininet_topo.extract_wiring(chosen.topo)
    except (Exception, SystemExit) as error:
        raise GraphError(script_files.describe_error(error, path)) from None
    left_out, problems = [*chosen.left_out], [*wiring.problems]
    if has_main and not which:
        left_out.append("its main program")
        problems.append(
            "without namespaces, its main program cannot run (to use only its Topo, set "
            f"topology.which={chosen.name}, set the Topo's arguments as topology.NAME, and pass "
            "the options of Mininet(link=...) to addLink)"
        )
    classes = {node: chosen.topo.nodeInfo(node).get("cls") for node in chosen.topo.nodes()}
    if custom := [node for node, kind in classes.items() if kind and not _is_standard(kind)]:
        names = abbreviate_distinct_names(custom)
        left_out.append(f"the behaviour of custom node classes ({names})")
        problems.append(
            f"without namespaces, the classes of {names} cannot set their routes and queues "
            "(use a machine where `testbed doctor` reports that emulation works)"
        )
    return (
        replace(wiring, left_out=left_out, problems=problems),
        f"from its Topo {type(chosen.topo).__name__} alone, because this machine has no namespaces "
        "(so routes are not checked, and compiled libraries could change your files)",
    )


def _is_standard(kind: Any) -> bool:
    return isinstance(kind, type) and kind.__module__.startswith(("mininet.", "testbed."))


def _add_options_of_class(options: dict[str, Any], maker: Any) -> None:
    """Adds to a link's `options` the options bound in its class `maker`, as by
    `partial(TCLink, loss=5)` or Mininet's `custom`. Raises GraphError for a user's own class."""
    if isinstance(maker, partial):
        options.update(maker.keywords | options)
        return _add_options_of_class(options, maker.func)
    if inspect.isfunction(maker) and maker.__module__ == "mininet.util":
        custom = inspect.getclosurevars(maker).nonlocals
        options.update(custom["params"])
        return _add_options_of_class(options, custom["cls"])
    for kind in filter(None, (maker, *map(options.get, ("intf", "cls1", "cls2")))):
        if not _is_standard(kind):
            raise GraphError(
                f"link {options['node1']}-{options['node2']}: without namespaces, the loss and "
                f"delay of its class {getattr(kind, '__name__', kind)} cannot be read; pass them "
                "to addLink, with the class TCLink"
            )


def _load_topo(
    path: Path, arguments: list[str], which: str, values: dict[str, Any]
) -> tuple[topos.Chosen, bool]:
    """Returns the file's Topo, and whether the file has a main program."""
    names, has_main = _import_file(path, arguments)
    if not topos.makers(names):
        raise GraphError(
            "defines no Topo, and without namespaces a script's network cannot be built; define a "
            "Topo, or use a machine where `testbed doctor` reports that emulation works"
        )
    return topos.make_topo(names, arguments, which, **values), has_main
