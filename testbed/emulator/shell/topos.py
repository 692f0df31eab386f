"""The `Topo` classes of a file, and the arguments with which `mn --custom FILE` would make one."""

import argparse
import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial, wraps
from pathlib import Path
from typing import Any, NamedTuple

from mininet.topo import Topo
from mininet.util import customClass, splitArgs

from agents.options import suggest_names
from testbed.emulator import network, script_files
from testbed.errors import UsageError


class Chosen(NamedTuple):
    name: str
    topo: Any
    options: dict[str, Any]
    """Further arguments of `Mininet`."""
    left_out: list[str]


def makers(found: Mapping[str, Any]) -> dict[str, Callable[..., Any]]:
    """Returns the class or function that makes each Topo of a file, by name. `found` has the file's
    global variables."""
    if isinstance(table := found.get("topos") or found.get("TOPOS"), Mapping):  # mn takes both
        return dict(table)
    own = [
        each
        for each in found.values()
        if isinstance(each, type)
        and issubclass(each, Topo)
        and each.__module__ == found["__name__"]
    ]
    bases = {base for each in own for base in each.__mro__[1:]}
    return {each.__name__: each for each in own if each not in bases}


def get_signature(make: Any) -> inspect.Signature:
    """Returns the parameters of a Topo. Old ones have them in `__init__`, new ones in `build`."""
    call = partial(make.__init__, None) if inspect.isclass(make) else make
    of_call = script_files.read_signature(call)
    named = any(each.kind is each.POSITIONAL_OR_KEYWORD for each in of_call.parameters.values())
    if named or not hasattr(make, "build"):
        return of_call
    return script_files.read_signature(partial(make.build, None))


def replace_values(
    found: Mapping[str, Any], values: Mapping[str, Any], replaced: Callable[[], None]
) -> None:
    """Patches Mininet's `Topo`, so that `values` override the arguments whenever the script creates
    its Topo; `replaced` is called each time. `found` has the file's global variables."""
    seen = set()

    def create_topo(cls: Any, /, *_args: Any, **_params: Any) -> Any:
        if cls not in seen:
            seen.add(cls)
            for make in makers(found).values():
                if own := _map_to_class_parameters(make, cls, values):
                    _override_arguments(cls, own, replaced)
        return object.__new__(cls)

    Topo.__new__ = create_topo


def _map_to_class_parameters(
    make: Callable[..., Any], cls: type, values: Mapping[str, Any]
) -> dict[str, Any]:
    """Returns `values`, keyed by the parameters of `cls` to which `make` passes them:
    `lambda n=4: Star(n)` may pass `n` as `size`. Empty unless `make` passes all of them to that
    class unchanged."""
    marks, given = {name: object() for name in values}, dict[str, Any]()

    def record(made: type, /, *args: Any, **params: Any) -> None:
        if made is cls:
            given.update(zip(_list_positional_parameters(cls), args, strict=False), **params)
        raise TypeError("no Topo can be built from marks")

    new, Topo.__new__ = Topo.__new__, record
    with suppress(Exception):
        make(**marks)
    Topo.__new__ = new
    names = {own: name for own in given for name in marks if given[own] is marks[name]}
    return {own: values[names[own]] for own in names} if {*names.values()} == {*values} else {}


def _override_arguments(cls: Any, values: Mapping[str, Any], replaced: Callable[[], None]) -> None:
    init, names = cls.__init__, _list_positional_parameters(cls)

    @wraps(init)
    def init_with_values(topo: Any, /, *args: Any, **params: Any) -> None:
        if type(topo) is cls:
            rest = dict(values)
            args = (*map(rest.pop, names, args), *args[len(names) :])
            params |= rest
            replaced()
        init(topo, *args, **params)

    cls.__init__ = init_with_values


def _list_positional_parameters(cls: type) -> list[str]:
    parameters = get_signature(cls).parameters.values()
    return [each.name for each in parameters if each.kind < each.VAR_POSITIONAL]


def make_topo(
    found: Mapping[str, Any],
    arguments: Sequence[str],
    which: str = "",
    classes: Mapping[str, Any] | None = None,
    /,
    **values: Any,
) -> Chosen:
    """Creates a Topo from a file's global variables, `found`. `which` names the Topo unless
    `arguments` do, and `values` override its parameters. `arguments` are `--topo star,5` and other
    options of `mn`, or only `star,5` or `5`. `classes` are the switch and controller classes for
    Open vSwitch, if it runs. Raises UsageError."""
    known = makers(found)
    if not known:
        raise UsageError("neither creates a network nor defines a Topo; add one of them")
    given, rest = _parse_mn_options(arguments)
    source = Path(found["__file__"]).read_bytes()
    if script_files.has_read_arguments() and re.search(rb"\bargv\b|\bparse_args\b", source):
        rest = []  # the file itself has read them, and not just a library
    elif unknown := [word for word in rest if re.match("-+[a-zA-Z]", word)]:
        raise UsageError(f"{unknown[0]}: unknown option; a Topo takes --topo, --link, --mac, --arp")
    words = [word for each in (given.topo, *rest) for word in each.split(",") if word]
    named = words.pop(0) if words and (given.topo or words[0] in known) else which
    name = named or next(iter(known))
    if name not in known:
        asked = f"--topo {name}" if given.topo else f"which = {name!r}"
        raise UsageError(f"{asked}: no such Topo; {suggest_names(name, known)}")
    _, args, params = splitArgs(",".join(["", *words]))
    wanted = get_signature(known[name])
    try:
        wanted.bind(*args, **params | values)
    except TypeError as error:
        form = ",".join([name, *(each.upper() for each in wanted.parameters)])
        raise UsageError(
            f"{name}: {error}; write {form} after the file, or as topology.arguments"
        ) from None
    options = {"autoSetMacs": given.mac, "autoStaticArp": given.arp}
    if given.link:
        options["link"] = partial(network.TCLink, **splitArgs(given.link)[2])
    left_out = []
    for key in _IGNORED:
        kind, *_ = (value := getattr(given, key)).split(",")
        if classes and (cls := classes.get(_OF_OPENFLOW.get(key, {}).get(kind, ""))):
            options[key] = customClass({kind: cls}, value)
        elif value:
            left_out.append(f"--{key} {value}")
    if not named and len(known) > 1:
        left_out.append(f"the other Topos ({', '.join([*known][1:])}), which --topo chooses")
    return Chosen(name, known[name](*args, **params | values), options, left_out)


_IGNORED = ("controller", "switch", "host", "test")
_OF_OPENFLOW = {
    "controller": {
        "remote": "RemoteController",
        "ryu": "Ryu",
        "nox": "NOX",
        "none": "NullController",
    },
    "switch": {"ovs": "OVSSwitch", "ovsk": "OVSSwitch", "ovsbr": "OVSBridge"},
}
"""The classes for the values of these options of `mn`."""


def _parse_mn_options(arguments: Sequence[str]) -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    for name in ("topo", "link", *_IGNORED):
        parser.add_argument(f"--{name}", default="")
    for name in ("mac", "arp"):
        parser.add_argument(f"--{name}", action="store_true")
    try:
        return parser.parse_known_args(arguments)
    except argparse.ArgumentError as error:
        raise UsageError(f"{error}; write it like --topo star,5") from None
