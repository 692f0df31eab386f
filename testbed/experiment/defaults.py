"""Adjusts default values that would conflict with the user's settings.

A default is a value of a shipped experiment, or one that the user's own file leaves out.
"""

import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from agents.options import OptionError, describe, make
from agents.registry import Plugin
from testbed.errors import Notice
from testbed.experiment import dead_ratio_fault, experiment_file
from testbed.experiment.cells import Cell, build_graph
from testbed.experiment.experiment_file import BySize, Document
from testbed.experiment.faults import Fault
from testbed.experiment.files import overlays
from testbed.experiment.probes.protocol_traits import knows_options
from testbed.experiment.programs import catalog as programs
from testbed.experiment.setting_values import as_list
from testbed.experiment.settings import Grid, check_type
from topologies import catalog
from topologies.graph import GraphError

_LARGER_SIZES = [2**power for power in range(2, 11)]
"""Tried if all our sizes are too small. Two cores carry the last one."""


def has_own_size(topology: str) -> bool:
    return getattr(catalog.find_builder(topology), "fixed", False)


def is_left_to_default(tables: Document, key: str, values: Mapping[str, Any]) -> bool:
    """Returns whether the user has not set `key`: it is missing from `values`, or comes from a
    shipped experiment."""
    return key not in values or tables.is_default(key)


def has_default_sizes(tables: Document, cells: Sequence[Cell]) -> bool:
    """Returns whether the numbers of hosts come from no setting, topology or overlay file."""
    if any(map(has_own_size, tables.names("topology"))):
        return False
    is_sized = any(cell.overlay or cell.parameters.get("hosts_per_subnet") for cell in cells)
    return is_left_to_default(tables, "nodes", tables.grid) and not is_sized


def adjust_subnet_count(tables: Document, topology: str, values: dict[str, Any]) -> dict[str, Any]:
    """Returns a shipped topology's parameters with the default number of subnets adjusted to
    `hosts_per_subnet`, or lowered to the user's smallest `nodes`."""
    listed = values.get("hosts_per_subnet")
    given = (
        [] if is_left_to_default(tables, "nodes", tables.grid) else as_list(tables.grid["nodes"])
    )
    least = min((size for size in given if type(size) is int), default=None)
    for each in () if catalog.is_file(topology) else catalog.parameters(topology):
        if each.name in ("subnets", "leaves") and is_left_to_default(tables, each.name, values):
            subnets = values.get(each.name, each.default)
            if isinstance(listed, list):
                return {**values, each.name: len(listed)}
            if least and 1 < least < subnets and _find_network_error(topology, values, least):
                _issue_notice(
                    f"{each.name} is lowered from {subnets} to {least}, because nodes = {least}"
                )
                return {**values, each.name: least}
    return values


def pool_rounds(tables: Document) -> None:
    """Raises a shipped experiment's `rounds` for a network of fixed size, so that this one size
    sends as many datagrams as all shipped sizes together; a load needs that many for its precision.
    The limit is the largest total of rounds that any protocol has."""
    rounds = tables.run.get("rounds")
    if not (tables.is_default("rounds") and isinstance(rounds, dict)):
        return
    series = [each for each in rounds.values() if isinstance(each, BySize)]
    most = max((sum(each.values()) for each in series), default=0)
    for each in series:
        host_rounds = sum(nodes * number for nodes, number in each.items())
        each.update({nodes: min(most, host_rounds // nodes) for nodes in each})


def _find_network_error(topology: str, values: Mapping[str, Any], nodes: int) -> str:
    """Returns why the topology cannot be built with `nodes` hosts; "" if it can."""
    try:
        filled = catalog.fill(topology, values, only_used=True)
        build_graph(topology, nodes, 0.0, (*sorted(filled.items()),))
    except GraphError as error:
        return str(error)
    return ""


def choose_sizes(
    tables: Document,
    protocol: str,
    options: Mapping[str, Any],
    topology: str,
    parameters: Mapping[str, Any],
    fault_sets: Sequence[Sequence[Fault]],
    network: bool,
) -> list[Any]:
    """Returns the numbers of nodes for one point of the grid. Default sizes that are too small for
    the user's settings are dropped or replaced."""
    listed = as_list(tables.grid.get("nodes", Grid().nodes))
    if "nodes" not in tables.grid and (own := catalog.find_fixed_size(topology, parameters)):
        return [own]
    if "nodes" in tables.grid and not (tables.is_default("nodes") and tables.chosen):
        return listed
    if parameters.get("hosts_per_subnet") is not None:
        return [catalog.build(topology, **parameters).nodes]
    if of_overlays := _read_overlay_sizes(tables):
        return of_overlays

    def find_size_error(nodes: int) -> str:
        sources = str(tables.run.get("sources"))
        if sources.isdecimal() and int(sources) > nodes:
            return f"sources = {sources}"
        built = network and not catalog.is_file(topology)
        of_network = _find_network_error(topology, parameters, nodes) if built else ""
        return (
            of_network
            or _find_protocol_error(protocol, options, nodes)
            or _find_fault_error(tables, fault_sets, nodes)
        )

    if not (reason := find_size_error(min(listed)).partition(";")[0]):
        return listed
    larger = [size for size in _LARGER_SIZES if size > max(listed)]
    least = next((size for size in (*sorted(listed), *larger) if not find_size_error(size)), None)
    if least is None:  # the size is not the mistake, and making the cell names it
        return listed
    fitting = [size for size in listed if size >= least] or [least]
    _issue_notice(
        f"nodes = {_join_numbers(fitting)} instead of {_join_numbers(listed)}, because of {reason}"
    )
    return fitting


def _find_fault_error(tables: Document, fault_sets: Sequence[Sequence[Fault]], nodes: int) -> str:
    """Returns a message if a fault's share of `nodes` is less than one host; otherwise "". It
    checks the faults of all cells, so that all cells get the same sizes."""
    for faults in fault_sets:
        for fault in faults:
            shares = (
                each for each in (fault.nodes, *(fault.sets or ())) if isinstance(each, float)
            )
            if any(0 < share * nodes < 1 - 1e-9 for share in shares):
                is_setting = (
                    dead_ratio_fault.KEY in tables.grid
                    and fault is dead_ratio_fault.find_fault(faults)
                )
                cause = (
                    f"{dead_ratio_fault.KEY} = {fault.nodes}"
                    if is_setting
                    else f"the fault {fault}"
                )
                return f"{cause}, which selects none of {nodes} hosts"
    return ""


def _read_overlay_sizes(tables: Document) -> list[int]:
    """Returns `[n]` if all overlay files of the experiment have n nodes; otherwise an empty
    list."""
    named = tables.run.get("overlay")
    names = named.values() if isinstance(named, dict) else [named]
    files = (
        tables.locate_data_file("overlay", name) for name in names if name and isinstance(name, str)
    )
    numbers = {overlays.read_overlay(file).nodes for file in files}
    return [*numbers] if len(numbers) == 1 else []


def lower_default_options(tables: Document, grid: Grid, values: dict[str, Any]) -> dict[str, Any]:
    """Returns a protocol's options with a default `fan_out` or `neighbours` lowered if the network
    has too few hosts."""
    if not (has_own_size(grid.topology) or _find_protocol_error(grid.protocol, values, grid.nodes)):
        return values
    lowered, others = dict(values), grid.nodes - 1
    for info in experiment_file.describe_options("protocol", grid.protocol):
        value = values.get(info.name, info.default)
        is_count = info.name in ("fan_out", "neighbours") and type(value) is int
        if is_count and value > others and is_left_to_default(tables, info.name, values):
            lowered[info.name] = others
            warn_of_lowering(info.name, value, others, grid)
    return lowered


def _find_protocol_error(protocol: str, values: Mapping[str, Any], nodes: int) -> str:
    """Returns why the protocol refuses these options with `nodes` hosts; "" if it accepts them."""
    plugin = programs.load(protocol).protocol
    try:
        for info in describe(plugin.Options):
            check_type(info, values.get(info.name, info.default))
        plugin.check(make(plugin.Options, values), nodes)
    except OptionError as error:
        return str(error)
    return ""


def warn_of_lowering(key: str, old: int, new: int, grid: Grid) -> None:
    because = f"{Path(grid.topology).stem} has {grid.nodes} hosts"
    _issue_notice(f"{key} is lowered from {old} to {new}, because {because}")


def _join_numbers(numbers: Sequence[int]) -> str:
    return ",".join(map(str, numbers))


def _issue_notice(note: str) -> None:
    warnings.warn(note, Notice, stacklevel=1)


def warn_of_misfits(plugin: Plugin, given: Mapping[str, Any], round_s: float) -> None:
    """Issues the warnings about a protocol's file, and warns of each `given` option that the
    protocol reports as unsuitable for rounds of `round_s`."""
    name, protocol = plugin.name, plugin.protocol
    if not knows_options(protocol, "misfits"):
        return
    misfits = protocol.misfits(make(protocol.Options, given), round_s)
    for key, instead in misfits.items() if isinstance(misfits, Mapping) else ():
        if key in given:
            message = (
                f"{key} = {given[key]} is incompatible with a round of {round_s:g} s, so {name}"
            )
            warnings.warn(f"warning: {message} {instead}; set round_s", Notice, stacklevel=2)
