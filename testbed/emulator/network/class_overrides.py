"""Replaces the Mininet classes that fail or do nothing on many machines with this package's own.

`from mininet.link import TCLink` is in every script. `Network` looks up here which class to use.
"""

import inspect
from functools import partial
from pathlib import Path
from typing import Any

import mininet.link
import mininet.node
import mininet.nodelib

from testbed.emulator.network.links import Link
from testbed.emulator.network.nat import NAT
from testbed.emulator.network.nodes import CPULimitedHost
from testbed.emulator.network.tclinks import OPTIONS, CabledLink, TCIntf, TCLink
from topologies.formats.link_keywords import is_misspelled

_OURS = {
    mininet.link.TCLink: TCLink,
    mininet.link.TCIntf: TCIntf,
    mininet.nodelib.NAT: NAT,
    mininet.node.CPULimitedHost: CPULimitedHost,
}


class _Custom(partial[Any]):
    """As with Mininet's `custom`, its parameters override the caller's."""

    def __call__(self, /, *args: Any, **params: Any) -> Any:
        return self.func(*args, **(params | self.keywords))


def resolve_class(kind: Any) -> Any:
    """Returns the testbed's replacement for a class of Mininet, or else `kind` itself.

    It may be a class derived from one of Mininet's, or one with parameters: by `functools.partial`
    or Mininet's `custom`.
    """
    if isinstance(kind, partial):
        return type(kind)(resolve_class(kind.func), *kind.args, **kind.keywords)
    if getattr(kind, "__qualname__", "").startswith("custom.<locals>"):
        held = inspect.getclosurevars(kind).nonlocals
        return _Custom(resolve_class(held["cls"]), **held["params"])
    if kind is mininet.node.CPULimitedHost and Path("/sys/fs/cgroup/cpu/tasks").exists():
        return kind  # the control groups that Mininet's own needs
    if kind in _OURS:
        return _OURS[kind]
    for theirs, own in _OURS.items():
        if isinstance(kind, type) and issubclass(kind, theirs) and not issubclass(kind, own):
            return type(kind.__name__, (kind, own), {})
    return kind


def resolve_link_class(cls: Any, params: dict[str, Any]) -> tuple[Any, dict[str, Any]]:
    """Returns the link class and parameters that replace the `cls` and `params` of `addLink`.

    A plain link becomes a TCLink if an option or an interface of a TCLink is given.
    """
    own = {
        name: resolve_class(params[name]) for name in ("intf", "cls1", "cls2") if params.get(name)
    }
    interface = next(filter(_is_tc_interface, own.values()), None)
    given = {**params, **dict(params.get("params1") or ()), **dict(params.get("params2") or ())}
    # A TCLink leaves no interfaces behind when it rejects a keyword.
    is_impaired = given.keys() & OPTIONS or any(map(is_misspelled, given, given.values()))
    if cls in (Link, CabledLink, mininet.link.Link) and (interface or is_impaired):
        cls = TCLink
    cls = resolve_class(cls)
    if isinstance(cls, type) and not issubclass(cls, TCLink):
        return cls, params | own
    # A function may make a link of any class. These interfaces fit them all.
    return cls, {"cls1": interface or TCIntf, "cls2": interface or TCIntf, **params, **own}


def _is_tc_interface(kind: Any) -> bool:
    while isinstance(kind, partial):
        kind = kind.func
    return isinstance(kind, type) and issubclass(kind, TCIntf)
