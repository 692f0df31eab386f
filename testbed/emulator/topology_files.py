"""Topologies in files of users: `./mine.py` with `@topology`, or a script or `Topo` for Mininet.

Files are executed in a lab. For Mininet, the network is really built there, and then read, see
`testbed.emulator.shell.reading`. A machine without labs executes them in a child process.
"""

import ast
import os
import re
import sys
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache, partial
from pathlib import Path
from types import ModuleType
from typing import Any

from agents import opened_files
from testbed.emulator import script_draws, script_files, without_lab
from testbed.experiment.files import python_source, text
from topologies import catalog
from topologies.formats.limits import UNKNOWN_FORMAT
from topologies.graph import Graph
from topologies.model.errors import GraphError
from topologies.parameters.signature import Parameter, describe, fill

_IMPORT = re.compile(rb"^[^#\n]*\bimport[ \t]+[\w(*]", re.MULTILINE)
"""A script may have any suffix, but it cannot make a network without an import."""


@dataclass(frozen=True)
class FileTopology:
    """The `build` of a file, which runs in a lab. It has the signature in `parameters`."""

    path: Path
    parameters: tuple[Parameter, ...]
    fixed: bool
    """Whether the topology has a number of hosts of its own."""

    def __call__(self, **values: Any) -> Graph:
        grow = partial(_build_graph, self.path, values)
        return without_lab.call_isolated(grow, grow)


def find(name: str) -> Callable[..., Graph]:
    """Returns the `build` function of the topology file at the path `name`. Raises GraphError."""
    path = _resolve_path(name)
    return _read(path, path.stat().st_mtime_ns, catalog.get_cache_version(str(path)))


def source_of(topo: Any) -> tuple[str, str] | None:
    """Returns the name of a `Topo` or of its class, and the text of a file with its network. None
    for any other value. Raises GraphError."""
    kind = topo if isinstance(topo, type) else type(topo)
    if not any(base.__module__ == "mininet.topo" for base in kind.__mro__):
        return None
    from testbed.emulator.shell import script_topology

    make = topo if topo is kind else lambda: topo
    return kind.__name__, script_topology.source_of(make, kind.__name__)


def read_topo(topo: Any) -> Callable[..., Graph]:
    """Returns the `build` function of a `Topo`, as an experiment reads it. It has the parameters of
    a Mininet script. Raises GraphError."""
    source = source_of(topo)
    assert source is not None
    name, content = source
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, f"{name}.py")
        path.write_text(content)
        return find(str(path))


def _resolve_path(name: str) -> Path:
    path = text.user_path(name).absolute()
    if not os.path.isfile(path):
        raise GraphError(f"topology {name}: no such file; give the path of a Python file")
    return path


def find_mininet_script(name: str) -> Path | None:
    """Returns the path of a file that was written for Mininet; None if it uses `@topology`."""
    path = _resolve_path(name)
    source = path.read_bytes()
    if path.suffix != ".py" and not _IMPORT.search(source):
        raise GraphError(f"{path.name}: {UNKNOWN_FORMAT}")
    try:
        tree = python_source.parse(source)
    except SyntaxError, ValueError:  # running it says where
        return path
    except RecursionError, MemoryError:
        raise GraphError(
            f"{path.name}: is nested too deeply for Python; split its longest line"
        ) from None
    imports = (node for node in ast.walk(tree) if isinstance(node, ast.ImportFrom))
    names = {f"{node.module}.{each.name}" for node in imports for each in node.names}
    builds = (n for n in tree.body if isinstance(n, ast.FunctionDef) and n.name == "build")
    decorators = {ast.unparse(each).split(".")[-1] for n in builds for each in n.decorator_list}
    return None if "topologies.graph.topology" in names or "topology" in decorators else path


@lru_cache
def _read(path: Path, _changed_ns: int, _reading: int) -> Callable[..., Graph]:
    from testbed.emulator.shell import script_topology  # it loads Mininet

    opened_files.start()
    opened_files.forget(path)
    opened_files.watch(path)
    if find_mininet_script(str(path)) and (topology := script_topology.examine(path)):
        return topology
    parameters = partial(_read_parameters, path)
    return FileTopology(path, without_lab.call_isolated(parameters, parameters), False)


def _read_parameters(path: Path) -> tuple[Parameter, ...]:
    return describe(_load_build(path))


def _build_graph(path: Path, values: Mapping[str, Any]) -> Graph:
    build = _load_build(path)
    try:
        return script_draws.mark_if_drawn(build(**fill(build, values, only_used=True)))
    except GraphError:
        raise
    except (Exception, SystemExit) as error:
        raise GraphError(script_files.describe_error(error, path)) from error


def _load_build(path: Path) -> Callable[..., Graph]:
    """Returns the `build` of a file. Call this only in a process of its own."""
    os.dup2(sys.stderr.fileno(), 1)  # standard output may be a JSON document
    script_draws.seed_generators()
    try:
        build = script_files.execute(path, ModuleType(f"topology_file.{path.stem}")).get("build")
    except (Exception, SystemExit) as error:
        raise GraphError(script_files.describe_error(error, path)) from error
    if not script_files.is_build(build):
        raise GraphError(f"{path.name}: no topology; define a function `build` with @topology")
    return build  # type: ignore[return-value]
