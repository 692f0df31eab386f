"""Expands the lists of values that a user gives for a topology's levels and for single fields of
impairments."""

import itertools
import math
import warnings
from collections.abc import Mapping
from typing import Any

from testbed.errors import Notice
from testbed.experiment.experiment_file import DEFAULT, Document
from testbed.experiment.setting_values import as_list
from topologies import catalog
from topologies.graph import GraphError
from topologies.parameters.setting_names import (
    add_named_parameters,
    set_impairment_fields,
    sets_field,
)


def drop_foreign_values(
    document: Document, topology: str, values: Mapping[str, Any]
) -> dict[str, Any]:
    """Returns a topology's parameter values without the shared ones that are meant for another
    topology.

    If a user's topology in the grid has its own `branches` or `level1`, the value is for that one.
    A single field yields to a whole impairment that sets it for this topology alone.
    """
    own_table = document.topology.get(topology, {}) if topology != DEFAULT else {}
    known = add_named_parameters(catalog.parameters(topology), values)
    declared = {
        each.name
        for name in document.names("topology")
        for each in catalog.parameters(name)
        if not (each.is_level or each.replaces)
    }

    def is_foreign(key: str) -> bool:
        head, _, field = key.partition(".")
        if field:
            return any(sets_field(text, field) for text in as_list(own_table.get(head, "")))
        return key in declared and key in known and bool(known[key].is_level or known[key].replaces)

    return {key: value for key, value in values.items() if key in own_table or not is_foreign(key)}


def warn_of_listed_branches(topology: str, axes: Mapping[str, list[Any]]) -> None:
    """Warns that a list such as `branches=2,3,2` makes three networks, and not one tree."""
    numbers = axes.get("branches", []) if topology == "hierarchy" else []
    if len(numbers) > 1 and all(type(each) is int for each in numbers):
        listed, joined = (mark.join(map(str, numbers)) for mark in ",x")
        message = (
            f"branches = {listed} creates {len(numbers)} separate star networks; for a single "
            f"tree, write {joined}"
        )
        warnings.warn(f"warning: {message}", Notice, stacklevel=1)


def warn_of_divided_lists(topology: str, axes: Mapping[str, list[Any]]) -> None:
    """Warns that a list such as `fans=4,3` makes two networks, if the parameter could also take it
    as one value."""
    for parameter in catalog.parameters(topology):
        values = axes.get(parameter.name, [])
        is_flat = not any(isinstance(each, list | tuple) for each in values)
        if parameter.kind is tuple and len(values) > 1 and is_flat:
            listed = ",".join(map(repr, values))
            message = f"{parameter.name} = {listed} creates {len(values)} separate networks"
            remedy = f"for one network with this list, write [[{listed}]]"
            warnings.warn(f"warning: {message}; {remedy}", Notice, stacklevel=1)


def merge_field_axes(
    topology: str, axes: Mapping[str, list[Any]], max_values: int
) -> dict[str, list[Any]]:
    """Turns the axes of single fields into an axis of whole impairments: `access.delay_ms` with 0
    and 20 becomes `access` with "delay_ms=0" and "delay_ms=20". Raises GraphError."""
    joined = {key: values for key, values in axes.items() if "." not in key}
    known = add_named_parameters(catalog.parameters(topology), axes)
    for name in dict.fromkeys(key.partition(".")[0] for key in axes if "." in key):
        fields = {key.partition(".")[2]: axes[key] for key in axes if key.startswith(f"{name}.")}
        texts = [*map(known[name].check, joined.get(name, [known[name].default]))]
        if (count := math.prod(map(len, (texts, *fields.values())))) > max_values:
            raise GraphError(f"{name}: {count:,} combinations; choose at most {max_values:,}")
        combined = (
            set_impairment_fields(name, text, dict(zip(fields, values, strict=True)))
            for text, *values in itertools.product(texts, *fields.values())
        )
        joined[name] = [*dict.fromkeys(combined)]
    return joined
