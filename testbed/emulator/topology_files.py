"""Topologies in files of users: `./mine.py` with `@topology`, or with a `Topo` of Mininet.

A `Topo` may be in `topos = {...}`, as for `mn --custom`, or be a class of the file. If there is
none, the file is run as a script until it starts its network. Files are read in a lab. No network
is made there: calls of Mininet are only recorded.
"""

from __future__ import annotations

import ast
import inspect
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from pathlib import Path
from types import ModuleType
from typing import Annotated, Any, NoReturn

from testbed.emulator import lab
from testbed.experiment.files import text
from topologies import catalog
from topologies.formats import mininet_topo
from topologies.graph import Domain, Graph, Hosts, LanKind, OfSingleLinks, ReceiverLoss, impaired
from topologies.parts.elements import GraphError, suggest_names
from topologies.parts.parameters import Parameter, describe, fill

_Build = Callable[..., Graph]

_Core = Annotated[str, Domain(help="name of the core router; by default the one in the middle")]
_Which = Annotated[str, Domain(help="which Topo of the file")]
_KINDS: dict[type, Any] = {int: int, float: float, str: str, tuple: Sequence[int]}
"""The types of a Topo's own parameters that can be set, by the types of their defaults."""


@dataclass(frozen=True)
class FileTopology:
    """The `build` of a file, which runs in a lab. It has the signature in `parameters`."""

    path: Path
    parameters: tuple[Parameter, ...]
    fixed: bool
    """Whether the topology has a number of hosts of its own."""

    def __call__(self, **values: Any) -> Graph:
        return lab.call(partial(_grow, self.path, values))


def find(name: str) -> FileTopology:
    """Reads the file of that path. Raises GraphError."""
    path = _path(name)
    return _read(path, path.stat().st_mtime_ns, catalog.reading(str(path)))


def _path(name: str) -> Path:
    path = text.user_path(name).absolute()
    if not path.is_file():
        raise GraphError(f"topology {name}: no such file; give the path of a Python file")
    return path


def script(name: str) -> Path | None:
    """The path of a file that was written for Mininet; None if it uses `@topology`."""
    path = _path(name)
    try:
        tree = ast.parse(path.read_bytes())
    except (SyntaxError, ValueError):  # running it says where
        return path
    imports = (node for node in ast.walk(tree) if isinstance(node, ast.ImportFrom))
    names = {f"{node.module}.{each.name}" for node in imports for each in node.names}
    return None if "topologies.graph.topology" in names else path


@lru_cache
def _read(path: Path, _changed_ns: int, _reading: int) -> FileTopology:
    def examine() -> tuple[tuple[Parameter, ...], bool]:
        build = _builder(path)
        return describe(build), hasattr(build, "fixed")

    return FileTopology(path, *lab.call(examine))


def _grow(path: Path, values: Mapping[str, Any]) -> Graph:
    build = _builder(path)
    return build(**fill(build, values))


def _builder(path: Path) -> _Build:
    """The `build` of a file. Call this only in a lab of its own, because it changes Mininet."""
    os.dup2(sys.stderr.fileno(), 1)  # standard output may be a JSON document
    _record_networks()
    found = _run(path, f"topology_file.{path.stem}")
    build = found.get("build")
    if callable(build) and {*catalog.COMMON} <= inspect.signature(build).parameters.keys():
        return build  # type: ignore[no-any-return]
    made = makers(found) or makers(_run(path, "__main__"))
    if not made:
        raise GraphError(
            f"{path.name}: no topology; define a Topo of Mininet, or a function `build` with "
            "@topology"
        )
    return _build(path.stem, made, str(found.get("core", "")))


def _run(path: Path, name: str) -> dict[str, Any]:
    """Runs a file and returns what it defines. If it starts a network, `topos` is that one."""
    module = ModuleType(name)
    module.__file__ = str(path)
    sys.modules[name], sys.argv = module, [str(path)]  # dataclasses look their module up by name
    sys.path.insert(0, str(path.parent))
    sys.dont_write_bytecode = True  # bytecode hides an edit of the same size within one second
    try:
        exec(compile(path.read_bytes(), str(path), "exec"), module.__dict__)
    except _Started as network:
        made = network.topo
        module.__dict__["topos"] = {path.stem: lambda: made}
    except (Exception, SystemExit) as error:
        reason = " ".join(str(error).split())
        raise GraphError(
            f"{path.name}: {type(error).__name__}: {reason}; make the file run without arguments"
        ) from error
    return vars(module)


def makers(found: Mapping[str, Any]) -> dict[str, Callable[..., Any]]:
    """What makes each Topo of a file, by name."""
    from mininet.topo import Topo

    if isinstance(found.get("topos"), Mapping):
        return dict(found["topos"])
    own = [
        each
        for each in found.values()
        if isinstance(each, type)
        and issubclass(each, Topo)
        and each.__module__ == found["__name__"]
    ]
    bases = {base for each in own for base in each.__mro__[1:]}
    return {each.__name__: each for each in own if each not in bases}


def _build(name: str, makers: Mapping[str, Callable[..., Any]], core: str) -> _Build:
    """The `build` for the Topos of a file. With a single one, its own parameters can be set."""
    first = next(iter(makers))

    def build(
        hosts: Hosts = None,
        loss_ratio: ReceiverLoss = 0.0,
        core: _Core = core,
        lan: LanKind = "switched",
        links: OfSingleLinks = "",
        which: _Which = first,
        **own: Any,
    ) -> Graph:
        if which not in makers:
            raise GraphError(f"which = {which!r}: no such Topo; {suggest_names(which, makers)}")
        try:
            made = makers[which](**own)
        except TypeError as error:
            raise GraphError(f"{which}: {error}; give its parameters defaults") from error
        graph = (
            made
            if isinstance(made, Graph)
            else replace(mininet_topo.read(made, name, core), lan=lan)
        )
        if hosts not in (None, graph.nodes):
            raise GraphError(f"nodes = {hosts}: {name} has {graph.nodes}; leave nodes out")
        return impaired(graph, links, loss_ratio)

    own = _own_parameters(makers[first]) if len(makers) == 1 else []
    common = [*inspect.signature(build).parameters.values()][:-1]
    shown = [each for each in common if each.name != "which" or len(makers) > 1]
    own = [each for each in own if each.name not in (known.name for known in common)]
    build.__signature__ = inspect.Signature([*shown, *own])  # type: ignore[attr-defined]
    build.__annotations__ = {each.name: each.annotation for each in (*shown, *own)}
    build.fixed = True  # type: ignore[attr-defined]
    return build


def _own_parameters(make: Callable[..., Any]) -> list[inspect.Parameter]:
    """The parameters of a Topo that can be set as text, each with its type."""
    target = make.build if isinstance(make, type) else make  # type: ignore[attr-defined]
    return [
        each.replace(kind=each.KEYWORD_ONLY, annotation=_KINDS[type(each.default)])
        for each in inspect.signature(target).parameters.values()
        if type(each.default) in _KINDS
    ]


class _Started(BaseException):
    """Ends a script that starts a network. It is no Exception, so that scripts do not catch it."""

    def __init__(self, topo: Any) -> None:
        super().__init__()
        self.topo = topo


class _Part:
    """Stands for a node, link or controller. Calls of its methods have no effect."""

    def __init__(self, name: str = "") -> None:
        self.name = name

    def __str__(self) -> str:
        return self.name

    def __getattr__(self, _name: str) -> Callable[..., str]:
        return lambda *_args, **_options: ""


class _Recorder:
    """Stands for a network. It draws a Topo of the calls that make nodes and links."""

    topo: Any
    hosts = switches = controllers = links = ()

    def addHost(self, name: str, cls: Any = None, **options: Any) -> _Part:
        return _Part(self.topo.addHost(name, **options))

    def addSwitch(self, name: str, cls: Any = None, **options: Any) -> _Part:
        return _Part(self.topo.addSwitch(name, **options))

    def addLink(
        self, node1: Any, node2: Any, port1: Any = None, port2: Any = None, **options: Any
    ) -> _Part:
        self.topo.addLink(str(node1), str(node2), port1, port2, **options)
        return _Part()

    def build(self) -> NoReturn:
        raise _Started(self.topo)

    start = build

    def __getitem__(self, name: str) -> _Part:
        return _Part(name)

    def __getattr__(self, _name: str) -> Callable[..., _Part]:
        return lambda *names, **_options: _Part(*map(str, names[:1]))


def _record_networks() -> None:
    """Makes each new network of Mininet a `_Recorder`."""
    from mininet.net import Mininet
    from mininet.topo import Topo

    def record(net: Any, topo: Any = None, **_options: Any) -> None:
        if topo or getattr(net, "graph", None):
            raise _Started(topo or net.graph)
        net.__class__ = _Recorder
        net.topo = Topo()

    Mininet.__init__ = record
