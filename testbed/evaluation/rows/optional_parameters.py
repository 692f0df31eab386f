"""Fills in the topology parameters that only some cells were given: the impairments of a level,
`weights`, and the `branches` of a hierarchy. Otherwise a cell with `level1` would get the same
label in tables as one without it."""

from collections.abc import Mapping, Sequence
from typing import Any

from topologies.parameters.setting_names import impairs_level


def find_levels(parameters: Sequence[Mapping[str, Any]]) -> list[str]:
    """Returns the sorted names of the network's levels, such as "level1", that any cell impairs."""
    return sorted(
        {name for given in parameters for name in given if impairs_level(name, given[name])}
    )


def fill_in_parameters(
    settings: Sequence[dict[str, Any]], parameters: Sequence[Mapping[str, Any]]
) -> None:
    """Adds to each cell's `settings` the parameters that only other cells were given. A level that
    it lacks becomes "". If some hierarchy was given by `branches`, those given by `depth` and
    `fan_out` are converted to that form: depth 3 and fan-out 2 become "2x2x2"."""
    cells = [*zip(settings, parameters, strict=True)]

    def name_setting(parameter: str) -> str:
        prefixed = f"topology.{parameter}"
        return prefixed if any(prefixed in row for row in settings) else parameter

    for level in find_levels(parameters):
        for row in (row for row, given in cells if level not in given):
            row.setdefault(name_setting(level), "")
    weighted = {row.get("topology") for row, given in cells if "weights" in given}
    for row, given in cells:
        if "weights" not in given and row.get("topology") in weighted:
            row.setdefault(name_setting("weights"), "")
    hierarchies = [(row, given) for row, given in cells if row.get("topology") == "hierarchy"]
    if not any("branches" in given and "depth" not in given for _, given in hierarchies):
        return
    for row, given in hierarchies:
        if type(given.get("depth")) is int and "fan_out" in given and "branches" not in given:
            row[name_setting("branches")] = "x".join([str(given["fan_out"])] * given["depth"])
            for replaced in ("depth", "fan_out"):
                del row[f"topology.{replaced}" if f"topology.{replaced}" in row else replaced]
