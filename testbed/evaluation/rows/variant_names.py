"""Names the variants of a protocol that one or several experiments compare, for a plot's legend.

A variant is a protocol with one set of `Conditions`. Conditions for which a plot has an axis do not
make a variant. The name of a variant says how it differs from the others of its protocol: for
example `adaptive` and `fixed` for the timers of the protocol `srm`, or `kill at_s = 0.5` for the
time of a fault.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, fields
from itertools import combinations
from typing import Any

import pandas as pd

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import (
    OBSERVATION_TIME_SETTINGS,
    Conditions,
    find_differences,
)
from testbed.evaluation.rows import fault_names, long_values, optional_parameters, row_settings
from testbed.experiment.settings import RunSettings
from testbed.records.tables import RunTables

VARIANT_COLUMNS = ["protocol", "variant"]
"""The columns that identify a variant."""
_NEVER_NAMED = ("evidence", "protocol", "faults")
"""Settings that no variant name includes. A plot shows `evidence` ("emulated" or "simulated") and
the protocol separately. Faults are named by their fields instead, as in `kill at_s = 0.5`."""
_GRAPHS = ("network", "overlay")
"""The settings whose values identify a whole graph."""
_MAY_FOLLOW_SIZE = ("network", *(each.name for each in fields(RunSettings)))
"""Settings that may have a different value at each size of one experiment."""


@dataclass(frozen=True)
class _DirectoryCell:
    """A cell of one of the run directories."""

    directory: int
    index: int
    conditions: Conditions
    siblings: Sequence[Conditions]
    """The cells of its directory with its protocol and topology, itself included."""

    def values_by_size(self, setting: str) -> dict[Any, Any]:
        """Returns the values that a setting has among the siblings, by number of hosts."""
        if setting == "network":  # the graph's JSON also depends on the loss and the parameters
            return {
                (c.topology, c.nodes, c.loss_ratio, str(c.parameters)): c.settings["network"]
                for c in self.siblings
            }
        if setting == "round_s":
            # Use the user's value, so that "auto" is equal in emulation and simulation.
            return {cell.nodes: cell.run.round_s or "auto" for cell in self.siblings}
        return {cell.nodes: cell.settings[setting] for cell in self.siblings}


def add_variant_column(
    tables: Sequence[RunTables],
    frames: Sequence[pd.DataFrame],
    *,
    group_column: str = "protocol",
    omitted_settings: Collection[str] = (),
) -> list[pd.DataFrame]:
    """Returns each directory's frame of runs with a column `variant`, which says how a run's
    settings differ from the others.

    A row is compared with all rows of all directories that have the same value in the column
    `group_column`. `variant` is empty if these rows all belong to one variant. `omitted_settings`
    lists the settings that the plot shows in another way, such as sizes, and that the names
    therefore omit.
    """
    groups: dict[Any, list[_DirectoryCell]] = {}
    for directory, (one, frame) in enumerate(zip(tables, frames, strict=True)):
        conditions = cell_conditions.read_conditions(one)
        for index, group in dict(zip(frame["cell"], frame[group_column], strict=True)).items():
            own = conditions[index]
            siblings = [
                cell
                for cell in conditions.values()
                if (cell.protocol, cell.topology) == (own.protocol, own.topology)
            ]
            groups.setdefault(group, []).append(_DirectoryCell(directory, index, own, siblings))
    names = {
        (cell.directory, cell.index): name
        for cells in groups.values()
        for cell, name in zip(cells, _name_cells(cells, omitted_settings), strict=True)
    }
    return [
        frame.assign(variant=[names[directory, index] for index in frame["cell"]])
        for directory, frame in enumerate(frames)
    ]


def _name_cells(cells: Sequence[_DirectoryCell], omitted_settings: Collection[str]) -> list[str]:
    """Returns the variant name of each cell. The settings for the length of a run
    (`OBSERVATION_TIME_SETTINGS`), and whether a fault spares the source, mostly follow from other
    settings. So they are named only if two names would otherwise be equal."""
    differing = _find_differences(cells, omitted_settings)
    major = {
        setting: values
        for setting, values in differing.items()
        if setting not in OBSERVATION_TIME_SETTINGS and not setting.endswith(" source")
    }
    short, full = (
        [_format_variant(settings, position) for position in range(len(cells))]
        for settings in (major, differing)
    )
    return short if len({*short}) == len({*full}) else full


def _format_variant(differing: Mapping[str, Sequence[Any]], position: int) -> str:
    own = {setting: values[position] for setting, values in differing.items()}
    return row_settings.format_settings(
        {name: own[name] for name in own if own[name] not in (None, "")}
    )


def _find_differences(
    cells: Sequence[_DirectoryCell], omitted_settings: Collection[str]
) -> dict[str, list[Any]]:
    """Returns the settings that make variants, with the value of each cell."""
    conditions = [cell.conditions for cell in cells]
    parameters = _list_plain_parameters(conditions)
    differing = {}
    for setting, values in find_differences(conditions, (*_NEVER_NAMED, *omitted_settings)).items():
        if setting in _MAY_FOLLOW_SIZE:
            by_size = [cell.values_by_size(setting) for cell in cells]
            if not all(
                _are_consistent_by_size(setting, *pair) for pair in combinations(by_size, 2)
            ):
                differing[setting] = [_join_distinct(each.values()) for each in by_size]
        elif setting.removeprefix("topology.") not in parameters or len({*values} - {None}) > 1:
            # If a topology lacks a parameter, the topologies' names differ already.
            differing[setting] = values
    differing = _merge_live_fault_fields(differing, conditions)
    by_cell = [{name: differing[name][at] for name in differing} for at in range(len(cells))]
    # Long values are stored as hashes, which need readable names.
    by_cell = long_values.replace_digests(by_cell, [each.parameters for each in conditions])
    return {name: [own[name] for own in by_cell] for name in differing}


def _list_plain_parameters(conditions: Sequence[Conditions]) -> set[str]:
    """Returns the topology parameters that make a variant only if their values differ, and not
    merely because some cells lack them."""
    parameters = {name for each in conditions for name in each.parameters}
    if len({each.topology for each in conditions}) == 1:  # `branches` may be the only difference
        parameters -= {"branches"}
    parameters -= {*optional_parameters.find_levels([each.parameters for each in conditions])}
    return parameters


def _merge_live_fault_fields(
    differing: dict[str, list[Any]], conditions: Sequence[Conditions]
) -> dict[str, list[Any]]:
    """If all cells were saved from live networks (by a script or at the prompt), replaces the
    differing fields of faults by one text, `faults`. The field `profile`, which is a schedule of
    link changes, is kept."""
    fault_fields = {name for each in conditions for name in each.fault_settings} & differing.keys()
    if fault_fields and all(each.is_live for each in conditions):
        named_fields = {name for name in fault_fields if not name.endswith(" profile")}
        differing = {name: differing[name] for name in differing if name not in named_fields}
        differing["faults"] = [*map(fault_names.name_live_faults, conditions)]
    return differing


def _are_consistent_by_size(setting: str, one: Mapping[Any, Any], other: Mapping[Any, Any]) -> bool:
    """Returns whether two mappings from size to a setting's value may belong to the same variant.
    They must agree at their common sizes. If they have none, they must share a value, unless the
    values are graphs, which always differ between sizes."""
    if common := one.keys() & other.keys():
        return all(one[size] == other[size] for size in common)
    return setting in _GRAPHS or not {*one.values()}.isdisjoint(other.values())


def _join_distinct(values: Collection[Any]) -> Any:
    """Returns the one value of a list, or its different values as a text."""
    first, *others = dict.fromkeys(values)
    return ",".join(map(str, (first, *others))) if others else first
