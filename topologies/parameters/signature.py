"""Derives a topology's parameters from the signature of its `build` function, and checks their
values. They are read from its signature, and checked at each call.

The command line, experiment files and `mn` all describe and check parameters from the annotations:
`subnets: Annotated[int, Domain(low=1, help="around the core")] = 2`.
"""

from __future__ import annotations

import functools
import inspect
import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from types import UnionType
from typing import (
    Annotated,
    Any,
    Literal,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from agents.options import OptionInfo, suggest_names
from topologies.links.impairments import LossKind
from topologies.links.percent import read_percentages, replace_percentages
from topologies.model.errors import GraphError
from topologies.parameters.lists import convert_nested, count_list_levels
from topologies.parameters.setting_names import (
    NamedSetting,
    OfAnyLevel,
    WithFields,
    add_named_parameters,
    set_impairment_fields,
)

MOST = 1 << 20
"""The most hosts, or subnets. No machine holds so many, so a typing mistake gives an error and does
not use up the memory."""


@dataclass(frozen=True, slots=True)
class Domain:
    """The valid range of a parameter (inclusive), with its unit and help text."""

    low: float | None = None
    high: float | None = None
    unit: str = ""
    help: str = ""
    replaces: tuple[str, ...] = ()
    """The parameters to which this one is an alternative. If it is given, they get None in place of
    their defaults. Otherwise it is None itself."""


class OptionalDomain(Domain):
    """Marks a parameter that results omit, and that its function gets as None, if it has its
    default."""


class _ImpairmentDomain(Domain, WithFields):
    pass


Lan = Literal["routed", "switched"]
Metric = Literal["delay", "hops", "direct"]
Sizes = int | Sequence[int]

# Parameters that topologies share.
Hosts = Annotated[
    int | None,
    Domain(
        2,
        MOST,
        "hosts",
        "total number of hosts, 4 per subnet by default; experiments set it to `nodes`",
    ),
]
HostsPerSubnet = Annotated[
    Sizes | None,
    Domain(1, None, "hosts", "one size for all subnets, or a list of sizes such as 3,5"),
]
ReceiverLoss = Annotated[
    float, Domain(0, 1, "", "fraction of datagrams lost; `loss` selects where")
]
WhereLost = Annotated[
    LossKind,
    Domain(
        help="end_to_end: apply loss_ratio once, on the link into the receiver; per_link: apply it "
        "on every link"
    ),
]
LinkLoss = Annotated[
    float, Domain(0, 1, "", "loss on each link between two routers, per direction")
]
DelayOfAccess = Annotated[
    float, Domain(0, 3.6e6, "ms", "delay between host and router, per direction")
]
DelayOfCore = Annotated[
    float, Domain(0, 3.6e6, "ms", "delay of each link between two routers, per direction")
]
OfAccess = Annotated[
    str,
    _ImpairmentDomain(
        help="additional impairments of host links in both directions, such as "
        "jitter_ms=5,rate_mbit=10"
    ),
]
OfAccessUp = Annotated[
    str,
    _ImpairmentDomain(help="impairments from the host to its router only, in addition to `access`"),
]
OfCore = Annotated[
    str,
    _ImpairmentDomain(
        help="the routers that form the core, such as r1,r2, and additional impairments of all "
        "links between routers in both directions, such as jitter_ms=5,rate_mbit=10"
    ),
]
OfCoreUp = Annotated[
    str, _ImpairmentDomain(help="impairments towards the core only, in addition to `core`")
]
OfSingleLinks = Annotated[
    str,
    Domain(
        help="additional impairments of individual links. Name a host, a subnet, two routers or "
        "the lower router for both directions, or one direction: h3 delay_ms=20; s2 rate_mbit=5; "
        "r1-r2 loss_ratio=0.2; r3 jitter_ms=5; r3>r1 loss_ratio=0.5"
    ),
]
HostClasses = Annotated[
    str,
    Domain(
        help="additional impairments for a percentage of the hosts, in both directions or (with "
        "the prefix up_) on the uplink only: 80% rate_mbit=50,up_rate_mbit=25; 20% rate_mbit=1000"
    ),
]
Routing = Annotated[
    Metric,
    Domain(
        help="delay: lowest delay, then fewest hops; hops: fewest hops; direct: the direct link to "
        "the destination router if there is one, otherwise lowest delay"
    ),
]
LanKind = Annotated[
    Lan,
    Domain(
        help="routed: traffic within a subnet also passes through its router; switched: an "
        "ordinary LAN"
    ),
]


@dataclass(frozen=True, slots=True)
class Parameter(NamedSetting):
    """One parameter of a `build`. `kind` is int, float, str, or tuple for a list of sizes."""

    @property
    def domain(self) -> str:
        """The values allowed, in words."""
        return self.domain_words

    def accepts(self, value: Any) -> bool:
        if self.kind in (int, float, str) or isinstance(value, bool):
            return OptionInfo.accepts(self, value)
        numbers = value if self.kind is tuple and isinstance(value, list | tuple) else [value]
        return bool(numbers) and all(map(replace(self, kind=int).accepts, numbers))

    def check(self, value: Any) -> Any:
        """Returns the value in the parameter's type. Raises GraphError for a wrong one, also for a
        number given as text, unless it is a percentage."""
        if value is None and self.default is None:
            return None
        if (self.name, self.kind) == ("core", str) and isinstance(value, list | tuple):
            value = ",".join(map(str, value))
        if self.has_fields and isinstance(value, Mapping):
            value = set_impairment_fields(self.name, "", value)
        if self.replaces and self.kind is str and type(value) is int:  # 12, beside 3x4
            value = str(value)
        value = self._normalize_spelling(value)
        if not self.accepts(value):
            example = ", such as loss_ratio=0.2,delay_ms=5" if self.has_fields else ""
            raise GraphError(self.refusal(value) + example)
        return self.kind(value) if self.kind is float or isinstance(value, list) else value

    def _normalize_spelling(self, value: Any) -> Any:
        """Returns the usual spelling of a value, so that all spellings give the same cell and
        seeds."""
        if not isinstance(value, str):
            return value
        if self.kind is float:
            return read_percentages(self.name, value)
        if self.has_fields or self.name in ("links", "host_classes"):
            return replace_percentages(value)
        if self.replaces and self.name == "branches":
            return re.sub(r"(?<=\d) *[xX*\N{MULTIPLICATION SIGN}] *(?=\d)", "x", value)
        return value

    def parse(self, text: str) -> Any:
        """Parses and checks a value from a string. The numbers of a list are joined by `,` or
        `+`."""
        if self.kind is str or text.endswith("%"):
            return self.check(text)
        parts = re.split("[,+]", text) if self.kind is tuple else [text]
        try:
            numbers = [float(part) if self.kind is float else int(part) for part in parts]
        except ValueError:
            raise GraphError(self.refusal(text)) from None
        return self.check(numbers if len(numbers) > 1 else numbers[0])


@dataclass(frozen=True, slots=True)
class _ListParameter(Parameter):
    """A list, such as the loss at each level. Its values are tuples."""

    item: Parameter | None = None
    """None: the items may be anything."""
    takes_single: bool = False
    """Whether `build` also takes one item without a list. Otherwise it gets a list of one."""
    is_usually_single: bool = False
    """Whether it is declared like `float | list[float] = 5.0`. An experiment then takes a flat list
    as one value for each cell. A `Sequence` is always one value, like `Sizes`."""
    list_levels: int = 0
    """Down to this depth, `build` expects lists and not tuples."""

    @property
    def domain_words(self) -> str:
        return f"a list, each item {self.item.domain_words}" if self.item else "a list"

    @property
    def default_words(self) -> str:
        return str(convert_nested(list, self.default))

    def accepts(self, value: Any) -> bool:
        items = value if isinstance(value, list | tuple) else [value]
        return self.item is None or all(map(self.item.accepts, items))

    def check(self, value: Any) -> Any:
        if value is None and self.default is None:
            return None
        if not self.accepts(value):
            raise GraphError(self.refusal(value))
        is_complete = self.takes_single or isinstance(value, list | tuple)
        return convert_nested(tuple, value if is_complete else [value])

    def parse(self, text: str) -> Any:
        try:
            if self.item is None or text.startswith("["):
                items = json.loads(text if text.startswith("[") else f"[{text}]")
            else:
                items = [*map(self.item.parse, re.split("[,+]", text))]
        except ValueError:
            raise GraphError(self.refusal(text)) from None
        return self.check(items[0] if len(items) == 1 and self.takes_single else items)


@functools.cache
def describe(build: Callable[..., Any]) -> tuple[Parameter, ...]:
    """Returns the parameters of a `build`, in the order of its signature."""
    if isinstance(known := getattr(build, "parameters", None), tuple):
        return known
    hints = get_type_hints(build, include_extras=True)
    signature = inspect.signature(build).parameters.values()
    return tuple(
        _make_parameter(each.name, hints.get(each.name, type(each.default)), each.default)
        for each in signature
    )


def _make_parameter(name: str, hint: Any, default: Any) -> Parameter:
    about = Domain()
    if get_origin(hint) is Annotated:
        hint, about = get_args(hint)
    is_sizes = hint in (Sizes, Sizes | None) and not isinstance(default, list)
    if not is_sizes and (parameter := _make_list_parameter(name, hint, default, about)):
        return parameter
    options = [kind for kind in get_args(hint) or (hint,) if kind is not type(None)]
    choices = tuple(options) if get_origin(hint) is Literal else ()
    kinds = {get_origin(kind) or kind for kind in options}
    if not kinds or isinstance(default, dict | set):
        raise GraphError(
            f"parameter {name} = {default!r}: make it a number, a string or a list, "
            f"as in `{name}: int = 2` or `{name}: int | None = None`"
        )
    kind = str if choices else tuple if Sequence in kinds else kinds.pop()
    return Parameter(
        *(name, kind, default, about.unit, about.low, about.high, choices, about.help),
        replaces=about.replaces,
        is_optional=isinstance(about, OptionalDomain),
        has_fields=isinstance(about, WithFields),
        is_level=isinstance(about, OfAnyLevel),
    )


def _make_list_parameter(name: str, hint: Any, default: Any, about: Domain) -> Parameter | None:
    """Returns a list parameter if the hint allows a list, as `list[int]` or `float |
    Sequence[float]` do; otherwise None."""
    options = get_args(hint) if get_origin(hint) in (Union, UnionType) else (hint,)
    by_kind = {get_origin(each) or each: each for each in options if each is not type(None)}
    kind = next((each for each in by_kind if each in (list, tuple, Sequence)), None)
    if kind is None:
        return None
    item = None
    match [*{*get_args(by_kind[kind])} - {...}]:
        case [only] if get_origin(only) is Annotated:
            item = _make_parameter(name, only, None)
        case [only] if only in (int, float, str) or get_origin(only) is Literal:
            item = _make_parameter(name, Annotated[only, about], None)
    return _ListParameter(
        name,
        tuple,
        convert_nested(tuple, default),
        about.unit,
        help=about.help,
        item=item,
        takes_single=len(by_kind) > 1,
        is_usually_single=(
            len(by_kind) > 1 and kind is not Sequence and isinstance(default, int | float | str)
        ),
        list_levels=max(map(count_list_levels, (by_kind[kind], default))) if kind is list else 0,
    )


def fill(
    build: Callable[..., Any], values: Mapping[str, Any], *, only_used: bool = False
) -> dict[str, Any]:
    """Returns all parameters of a `build`, checked and with defaults filled in. Raises GraphError
    for an unknown one.

    A default that an alternative replaces becomes None. With `only_used`, it is left out, and so
    are levels and alternatives that are not given. A single field, such as `access.delay_ms`, joins
    its impairment. In a built-in topology, a list of sizes sets the default number of subnets.
    """
    known = add_named_parameters(describe(build), values)
    for name in values:
        if name not in known:
            raise GraphError(f"no parameter {name!r}; {suggest_names(name, known)}")
    replaced = {
        other
        for name in values
        for other in known[name].replaces
        if values[name] and values.get(other) is None
    }
    filled: dict[str, Any] = {}
    for name, parameter in known.items():
        if name in replaced:
            filled[name] = None
        elif "." not in name:
            with suggest_ratio_name(name, values.get(name), known):
                value = parameter.check(values[name]) if name in values else parameter.default
            filled[name] = value
    listed = filled.get("hosts_per_subnet")
    # In a user's topology, a parameter with one of these names may mean something else.
    if isinstance(listed, tuple) and build.__module__.startswith("topologies."):
        for name in known.keys() & {"subnets", "leaves"} - values.keys():
            filled[name] = known[name].check(len(listed))
    for name in (name for name in values if "." in name):
        head, _, single = name.partition(".")
        filled[head] = set_impairment_fields(head, filled[head], {single: values[name]})
    if not only_used:
        return filled
    unused = replaced | {
        name
        for name in filled
        if ((known[name].is_level or known[name].replaces) and not filled[name])
        or (known[name].is_optional and filled[name] == known[name].default)
    }
    return {name: value for name, value in filled.items() if name not in unused}


@contextmanager
def suggest_ratio_name(
    name: str, value: Any, known: Collection[str], *, as_option: bool = False
) -> Iterator[None]:
    """Adds a hint at `loss_ratio` to the error if the block refuses a number for a parameter such
    as `loss`. With `as_option`, the hint also names `--loss-ratio`."""
    try:
        yield
    except GraphError as error:
        share = f"{name}_ratio"
        if share not in known or not re.fullmatch(r"\d+(\.\d*)?%?", str(value)):
            raise
        number = float(str(value).rstrip("%"))
        number = number / 100 if number > 1 else number
        option = f" (--{share.replace('_', '-')} {number:g})" if as_option else ""
        raise GraphError(f"{error}; for a fraction, set {share} = {number:g}{option}") from None


def sizes(hosts: int | None, hosts_per_subnet: Sizes | None, subnets: int) -> list[int]:
    """Returns the number of hosts in each subnet. They differ by at most 1: 7 hosts in 2 subnets
    are 4 and 3.

    If `hosts_per_subnet` is given, it decides, and `hosts` must agree with it. Raises GraphError.
    """
    if hosts_per_subnet is None:
        hosts = 4 * subnets if hosts is None else hosts
        if hosts < subnets:
            raise GraphError(
                f"hosts = {hosts}: fewer than the {subnets} subnets; each subnet needs a host"
            )
        each, over = divmod(hosts, subnets)
        return [each + (place < over) for place in range(subnets)]
    if isinstance(hosts_per_subnet, int):
        hosts_per_subnet = (hosts_per_subnet,) * subnets
    if len(hosts_per_subnet) != subnets:
        raise GraphError(
            f"hosts_per_subnet = {list(hosts_per_subnet)}: {len(hosts_per_subnet)} numbers for "
            f"{subnets} subnets; give one for each"
        )
    total = sum(hosts_per_subnet)
    if hosts is not None and hosts != total:
        raise GraphError(
            f"hosts = {hosts}: hosts_per_subnet adds up to {total}; make them match, or remove "
            "one of them"
        )
    return list(hosts_per_subnet)
