"""Converts the setting `dead_ratio` into a fault that kills this fraction of the hosts at the
start."""

import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from typing import Any, cast

from testbed.errors import Notice, UsageError
from testbed.experiment.faults import Fault
from testbed.experiment.settings import Grid, make_settings

KEY = "dead_ratio"


def add_fault(source: str, tables: list[dict[str, Any]], values: Sequence[Any]) -> None:
    """Adds a kill fault for the `dead_ratio` `values` to the `[[faults]]` tables, or sets the
    shares of an existing one. `source` names the experiment in messages."""
    if not values:
        raise UsageError(f"{source}: {KEY} = []: name at least one")
    if 1 in values:
        raise UsageError(f"{source}: {KEY} = 1: the source must stay alive; use a fraction below 1")
    shares = [float(make_settings(Grid, {KEY: value}).dead_ratio) for value in values]
    if table := next(filter(_kills_a_share, tables), None):
        message = f"{source}: {KEY} replaces nodes = {table['nodes']} in the kill fault"
        warnings.warn(message, Notice, stacklevel=1)
        table["nodes"] = shares
    else:
        tables.append({"kind": "kill", "at_round": 0, "nodes": shares, "source": "excluded"})


def find_fault(faults: Sequence[Fault]) -> Fault:
    """Returns the kill fault that `dead_ratio` stands for. The cell's ratio must be above 0."""
    return next(fault for fault in faults if _kills_a_share(asdict(fault)))


def split_dead_ratio(faults: tuple[Fault, ...]) -> tuple[float, tuple[Fault, ...]]:
    """Returns a cell's `dead_ratio` and its faults, given the faults after `add_fault`. For a ratio
    of 0, the setting's fault is dropped."""
    share = cast(float, find_fault(faults).nodes)
    return share, faults if share else list_other_faults(faults, share)


def list_other_faults(faults: Sequence[Fault], dead_ratio: float | None) -> tuple[Fault, ...]:
    """Returns the faults except the one that `dead_ratio` stands for. Stored results may have that
    fault even for a ratio of 0."""
    own = next((f for f in faults if f.nodes == dead_ratio and _kills_a_share(asdict(f))), None)
    return tuple(fault for fault in faults if fault is not own)


@contextmanager
def name_setting_in_errors(faults: Sequence[Fault], dead_ratio: float | None) -> Iterator[None]:
    """Prefixes `dead_ratio` to a `UsageError` about its fault, because the user never wrote that
    fault."""
    try:
        yield
    except UsageError as error:
        if not dead_ratio or str(find_fault(faults)) not in str(error):
            raise
        raise UsageError(f"{KEY} = {dead_ratio:g}: {error}") from error


def _kills_a_share(table: Mapping[str, Any]) -> bool:
    """Whether a share of all nodes, without the source, is dead from the start to the end."""
    given = {name: value for name, value in table.items() if value is not None}
    nodes = given.pop("nodes", None)
    is_share = any(isinstance(n, float) for n in (nodes if isinstance(nodes, list) else [nodes]))
    forms = ({"kind": "kill", time: 0, "source": "excluded"} for time in ("at_round", "at_s"))
    return is_share and {"source": "excluded", **given} in forms
