"""Expands an experiment's lists of values into cells, one for each combination.

An "axis" is a setting with its list of values. The grid's settings, the options of protocols, the
parameters of topologies and the fields of faults can all be axes.
"""

import itertools
import math
import warnings
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from agents.options import OptionInfo
from testbed.errors import Notice, UsageError
from testbed.experiment import (
    defaults,
    experiment_file,
    faults,
    topology_axes,
)
from testbed.experiment.cell_builder import make_cell
from testbed.experiment.cells import Cell
from testbed.experiment.experiment_file import DEFAULT, Document
from testbed.experiment.setting_values import as_list
from testbed.experiment.settings import Grid, make_settings
from topologies import catalog
from topologies.graph import GraphError
from topologies.model.core_setting import has_only_router_names
from topologies.parameters.lists import takes_list_as_one_value

MAX_CELLS = 10_000
"""The maximum number of cells of an experiment. The largest built-in experiment has 100, so more
cells than this are probably a typing mistake."""


def make_cells(document: Document, check_network: bool) -> Iterator[Cell]:
    """Yields a cell for each combination of the values in the experiment's lists. With
    `check_network`, each cell's network is built and checked."""
    axes = {
        name: as_list(document.grid.get(name, getattr(Grid(), name)))
        for name in experiment_file.GRID
    }
    for kind in ("protocol", "topology"):
        axes[kind] = document.names(kind)
    for axis, values in axes.items():
        if not values:
            raise UsageError(f"{document.source}: {axis} = []: name at least one")
    axis_names = ("protocol", "topology", "loss_ratio", "timing")
    option_axes = {
        (kind, name): collect_axes(document, kind, name)
        for kind in ("protocol", "topology")
        for name in axes[kind]
    }
    _check_cell_count(document, axes, option_axes)
    fault_sets = document.fault_sets()
    cell_indexes = itertools.count()
    for grid_point in itertools.product(*(axes[axis] for axis in axis_names)):
        protocol, topology = grid_point[:2]
        choices = (
            _combine_values(option_axes["protocol", protocol]),
            _combine_values(option_axes["topology", topology]),
            fault_sets,
        )
        seen_combinations = []
        for options, given_parameters, fault_set in itertools.product(*choices):
            parameters = defaults.adjust_subnet_count(document, topology, given_parameters)
            for nodes in defaults.choose_sizes(
                document, protocol, options, topology, parameters, fault_sets, check_network
            ):
                grid = make_settings(
                    Grid, {**dict(zip(axis_names, grid_point, strict=True)), "nodes": nodes}
                )
                if experiment_file.is_cell_left_out(document, protocol, nodes):
                    continue
                adjusted_options = defaults.lower_default_options(document, grid, options)
                # Lowering a default to fit a small network can make two combinations equal.
                combination = adjusted_options, parameters, fault_set, nodes
                if adjusted_options == options or combination not in seen_combinations:
                    seen_combinations.append(combination)
                    yield make_cell(
                        document,
                        next(cell_indexes),
                        grid,
                        adjusted_options,
                        parameters,
                        fault_set,
                        check_network,
                    )


def _check_cell_count(
    document: Document,
    axes: Mapping[str, Sequence[Any]],
    option_axes: Mapping[tuple[str, str], Mapping[str, Sequence[Any]]],
) -> None:
    """Raises `UsageError` if the grid would have too many cells. It only counts them, so it is fast
    even for a huge grid."""
    option_counts = {
        owner: math.prod(map(len, options.values())) for owner, options in option_axes.items()
    }
    cell_count = 0
    for protocol, topology in itertools.product(axes["protocol"], axes["topology"]):
        cell_count += option_counts["protocol", protocol] * option_counts["topology", topology]
    for axis in ("loss_ratio", "timing", "nodes"):
        cell_count *= len(axes[axis])
    cell_count *= faults.number_of(document.faults)
    if cell_count > MAX_CELLS:
        raise UsageError(
            f"{document.source}: {cell_count:,} cells, one for each combination of the values in "
            f"lists; choose at most {MAX_CELLS:,}"
        )


def collect_axes(document: Document, kind: str, name: str) -> dict[str, list[Any]]:
    """Returns the list of values that the grid has for each option of a protocol, or for each
    parameter of a topology. `kind` is "protocol" or "topology", and `name` says which one."""
    options_by_name: dict[str, dict[str, Any]] = getattr(document, kind)
    values = {**options_by_name.get(DEFAULT, {}), **options_by_name.get(name, {})}
    if kind == "topology":
        # Drop the values that are meant for the experiment's other topologies.
        values = topology_axes.drop_foreign_values(document, name, values)
    declared = {info.name: info for info in experiment_file.describe_options(kind, name, values)}
    # The parameter `core` may name the core routers, and may give impairments for their links. Only
    # topologies that have the parameter `core_up` accept impairments there. The others get just the
    # router names that the user typed (`typed_core`).
    if kind == "topology" and document.typed_core and "core_up" not in declared:
        values["core"] = document.typed_core
    axes = {
        key: _make_axis(declared[key], value) for key, value in values.items() if key in declared
    }
    for key in axes:
        if not axes[key]:
            raise UsageError(f"{document.source}: {kind}.{name}.{key} = []: name at least one")
    if kind == "topology" and has_only_router_names(axes.get("core")):
        axes["core"] = _resolve_cores(name, declared, axes)
    if kind == "protocol":
        return axes
    # A user may not expect that `branches=2,3,2` makes three networks instead of one.
    topology_axes.warn_of_listed_branches(name, axes)
    topology_axes.warn_of_divided_lists(name, axes)
    return topology_axes.merge_field_axes(name, axes, MAX_CELLS)


def _resolve_cores(
    topology: str, parameter_names: Collection[str], axes: Mapping[str, list[Any]]
) -> list[str]:
    """Returns the values of the parameter `core`, when the user gave a list of router names.

    Normally the routers form one core together, so there is one value. If a Mininet topology cannot
    be built with that core, each router is the core of a separate cell.
    """
    routers, joint_core = axes["core"], ",".join(axes["core"])
    uses_topology_decorator = "core_up" in parameter_names  # `@topology` adds this parameter
    if uses_topology_decorator or len(routers) == 1:
        return [joint_core]
    # Only Mininet topologies have the parameter `loops`. In others, `core` may mean anything.
    if "loops" not in parameter_names:
        return routers
    for parameters in _combine_values({**axes, "core": [joint_core]}):
        try:
            catalog.build(topology, **parameters)
        except GraphError as error:
            for router in routers:  # if a single router also fails, raise that error instead
                catalog.build(topology, **{**parameters, "core": router})
            message = (
                f"warning: core = {joint_core}: each router is used as the core in a separate "
                f"configuration; {error}"
            )
            warnings.warn(message, Notice, stacklevel=1)
            return routers
    return [joint_core]


def _combine_values(axes: Mapping[str, Sequence[Any]]) -> Iterator[dict[str, Any]]:
    """Yields a dictionary for each way of choosing one value from every list in `axes`."""
    for combination in itertools.product(*axes.values()):
        yield dict(zip(axes, combination, strict=True))


def _make_axis(parameter: OptionInfo, value: Any) -> list[Any]:
    """Returns the list of values that a parameter takes in the grid. For a parameter that is itself
    a list, such as the sizes of subnets, that is a list of lists."""
    if takes_list_as_one_value(parameter) and not (
        isinstance(value, list) and value and isinstance(value[0], list)
    ):
        return [value]
    return as_list(value)
