"""Names the variants of a protocol that one or several experiments compare.

A variant is a protocol with one set of options, topology parameters, faults and settings.
Conditions for which a plot has an axis do not make a variant. The name of a variant says how it
differs from the others of its protocol: `adaptive` and `fixed` for SRM, `kill at_s = 0.5` for a
tree.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import fields
from itertools import combinations
from typing import Any

import pandas as pd

from testbed.analysis.queries import cell_conditions, networks
from testbed.analysis.queries.cell_conditions import Conditions, differences
from testbed.analysis.verdicts import conditions
from testbed.analysis.verdicts.selection import distinguishing_conditions
from testbed.experiment.settings import RunSettings
from testbed.records.tables import RunTables

COLUMNS = ("topology", "nodes", "loss_ratio", "timing", "fan_out", "replacement", "retention")
"""Columns of runs in which variants may differ, besides `options`."""
VARIANT = ["protocol", "variant"]
_ALONG_SIZES = ("network", *(each.name for each in fields(RunSettings)))
"""Settings that may change with the size within one experiment."""
_Key = tuple[int, int]
"""The place of a directory, and the index of a cell in it."""


def named(
    tables: Sequence[RunTables],
    frames: Sequence[pd.DataFrame],
    *,
    among: str = "protocol",
    beside: Collection[str] = (),
) -> list[pd.DataFrame]:
    """Rows of runs, for each directory, with a column `variant` that says in what each differs.

    A row is compared with all rows of all directories that have the same value in the column
    `among`. `variant` is empty if there is only one. `beside` names conditions that the plot shows
    in another way, such as sizes.
    """
    alike: dict[Any, dict[_Key, dict[str, Any]]] = {}
    for place, (one, frame) in enumerate(zip(tables, frames, strict=True)):
        parameters = conditions.parameters(one)
        needed = frame.columns.isin(["cell", "options", among, *COLUMNS])
        for row in frame.loc[:, needed].drop_duplicates("cell").to_dict("records"):
            values = {name: _plain(row[name]) for name in COLUMNS}
            values |= json.loads(row["options"])
            kept = {name: value for name, value in values.items() if name not in beside}
            kept["parameters"] = parameters.get(row["cell"])
            alike.setdefault(row[among], {})[place, row["cell"]] = kept
    directories = [cell_conditions.of(one) for one in tables]
    for group in alike.values():
        for key, further in _without_a_column(directories, group, beside).items():
            group[key] |= further
    called = {key: name for group in alike.values() for key, name in _names(group).items()}
    return [
        frame.assign(variant=[called[place, cell] for cell in frame["cell"]])
        for place, frame in enumerate(frames)
    ]


def _names(group: Mapping[_Key, Mapping[str, Any]]) -> dict[_Key, str]:
    """How long runs were watched, and whether a fault spares the source, mostly follow from other
    settings. They are named only if the names would be equal without them."""

    def is_minor(name: str) -> bool:
        return name in cell_conditions.WINDOW or name.endswith(" source")

    major = [{n: value for n, value in each.items() if not is_minor(n)} for each in group.values()]
    short, full = (
        [distinguishing_conditions(each, cells) for each in cells]
        for cells in (major, [*map(dict, group.values())])
    )
    return dict(zip(group, short if len({*short}) == len({*full}) else full, strict=True))


def _without_a_column(
    directories: Sequence[Mapping[int, Conditions]], keys: Collection[_Key], beside: Collection[str]
) -> dict[_Key, dict[str, Any]]:
    """For each of some cells, its other settings in which the cells differ, worded for a name."""
    cells = {(at, index): directories[at][index] for at, index in keys if index in directories[at]}
    shown = {"evidence", "protocol", "faults", *COLUMNS, *beside}  # a fault's fields name it
    for cell in cells.values():
        shown |= {*cell.options, *cell.parameters, *networks.UNIMPAIRED} - {*_ALONG_SIZES}
        shown |= {name for name in cell.settings if name.startswith(("protocol.", "topology."))}
    owners = {key: (key[0], cell.protocol, cell.topology) for key, cell in cells.items()}
    series = {
        (at, protocol, topology): [
            cell
            for cell in directories[at].values()
            if (cell.protocol, cell.topology) == (protocol, topology)
        ]
        for at, protocol, topology in {*owners.values()}
    }
    further: dict[_Key, dict[str, Any]] = {key: {} for key in cells}
    for name, values in differences([*cells.values()], shown).items():
        if name in _ALONG_SIZES:
            courses = {owner: _course(name, each) for owner, each in series.items()}
            if all(_agree(name, *pair) for pair in combinations(courses.values(), 2)):
                continue
            values = [_joined(courses[owner].values()) for owner in owners.values()]
        for key, value in zip(cells, values, strict=True):
            # Of a long value, the digest is enough.
            short = re.sub(r"(?s)[^#]*\.\.\. (?=#)", "", value) if isinstance(value, str) else value
            further[key][name] = conditions._word(name, short)
    return further


def _course(name: str, series: Sequence[Conditions]) -> dict[Any, Any]:
    """The values of a setting in one experiment, by all that they may follow."""
    if name == "network":
        return {
            (c.topology, c.nodes, c.loss_ratio, str(c.parameters)): c.settings[name] for c in series
        }
    if name == "round_s":  # as it was given, so that hosts and simulator agree on "auto"
        return {cell.nodes: cell.run.round_s or "auto" for cell in series}
    return {cell.nodes: cell.settings[name] for cell in series}


def _agree(name: str, one: Mapping[Any, Any], other: Mapping[Any, Any]) -> bool:
    """Whether two courses may be parts of one, by the rule for arms."""
    if common := one.keys() & other.keys():
        return all(one[key] == other[key] for key in common)
    return name in ("network", "overlay") or not {*one.values()}.isdisjoint(other.values())


def _joined(values: Collection[Any]) -> Any:
    first, *others = dict.fromkeys(values)
    return ",".join(map(str, (first, *others))) if others else first


def of(frame: pd.DataFrame, arm: tuple[str, str]) -> pd.DataFrame:
    """The rows that belong to one (protocol, variant)."""
    return frame[(frame["protocol"] == arm[0]) & (frame["variant"] == arm[1])]


def _plain(value: Any) -> Any:
    """A value as it was before the columns of several directories were joined."""
    if isinstance(value, str):
        return value
    if pd.isna(value):
        return None
    return int(value) if float(value).is_integer() and not isinstance(value, bool) else value
