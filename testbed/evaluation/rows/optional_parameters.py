"""Fills in the topology parameters that only some cells were given: levels, and the `branches` of a
hierarchy. Otherwise a cell with `level1` would have the same name as one without it."""

from collections.abc import Mapping, Sequence
from typing import Any

from topologies.parameters.setting_names import impairs_level


def find_levels(parameters: Sequence[Mapping[str, Any]]) -> list[str]:
    """Returns the sorted names of the network's levels, such as "level1", that any cell impairs."""
    return sorted({name for own in parameters for name in own if impairs_level(name, own[name])})


def fill_in_parameters(
    settings: Sequence[dict[str, Any]], parameters: Sequence[Mapping[str, Any]]
) -> None:
    """Adds to each cell's `settings` the parameters that only other cells were given. A level that
    it lacks becomes "". Next to a hierarchy with `branches`, its `depth` and `fan_out` are written
    as `branches` too."""
    cells = [*zip(settings, parameters, strict=True)]

    def name_setting(parameter: str) -> str:
        prefixed = f"topology.{parameter}"
        return prefixed if any(prefixed in own for own in settings) else parameter

    for level in find_levels(parameters):
        for own in (own for own, given in cells if level not in given):
            own.setdefault(name_setting(level), "")
    hierarchies = [(own, given) for own, given in cells if own.get("topology") == "hierarchy"]
    if not any("branches" in given and "depth" not in given for _, given in hierarchies):
        return
    for own, given in hierarchies:
        if type(given.get("depth")) is int and "fan_out" in given and "branches" not in given:
            own[name_setting("branches")] = "x".join([str(given["fan_out"])] * given["depth"])
            for replaced in ("depth", "fan_out"):
                del own[f"topology.{replaced}" if f"topology.{replaced}" in own else replaced]
