"""Assigns the numbers of message types in the tables of a run directory.

A user's protocol may use a TYPE of any other protocol. In the tables, each further protocol with
such a type has its own numbers, so whoever reads them need not know the protocol.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pandas as pd

from agents.api import Message
from testbed.experiment import Cell, Experiment
from testbed.experiment.programs import catalog

PROTOCOL_STRIDE = 4096
"""The distance between the numbers of two protocols. Those of programs' packets are smaller."""


def assign_numbers(experiment: Experiment, first: Sequence[str] = ()) -> dict[str, dict[int, int]]:
    """Returns, for each protocol, a mapping from its message TYPEs to their numbers in the tables.
    The protocols in `first` are numbered first, so that a stored result keeps its numbers."""
    if planned := experiment.origin.get("extends", experiment.origin).get("type_numbers"):
        return {name: dict(pairs) for name, pairs in planned}
    owners: dict[int, list[str]] = {}
    found: dict[str, dict[int, int]] = {}
    classes = _load_message_classes(experiment)
    for name in dict.fromkeys([*first, *classes]):
        for kind in classes[name]:
            before = owners.setdefault(kind, [])
            found.setdefault(name, {})[kind] = kind + PROTOCOL_STRIDE * len(before)
            before.append(name)
    return found


def select_cells(experiment: Experiment, cells: Sequence[Cell]) -> Experiment:
    """Returns the experiment with only these cells, whose protocols keep their numbers."""
    numbers = [*assign_numbers(experiment).items()]
    return replace(experiment, cells=tuple(cells), origin={"type_numbers": numbers})


def list_numbered_classes(experiment: Experiment) -> list[tuple[int, type[Message]]]:
    """Returns each message class of an experiment with its number in the tables."""
    known = assign_numbers(experiment)
    return [
        (known[name][kind], message)
        for name, messages in _load_message_classes(experiment).items()
        for kind, message in messages.items()
    ]


def renumber_types(
    experiment: Experiment, tables: Mapping[str, pd.DataFrame]
) -> dict[str, pd.DataFrame]:
    """Returns the tables with each message TYPE replaced by a number that is unique to its
    protocol."""
    protocols = {cell.index: cell.protocol for cell in experiment.cells}
    cells = {
        "events": tables["runs"].set_index("run")["cell"],
        "counters": tables["batches"].drop_duplicates("batch").set_index("batch")["cell"],
    }
    changed = dict(tables)
    for protocol, known in assign_numbers(experiment).items():
        for kind, number in known.items():
            for name, cell in cells.items() if kind != number else ():
                table = changed[name]
                mine = table[str(cell.index.name)].map(cell).map(protocols) == protocol
                wrong = mine & (table["type"] == kind)
                changed[name] = table.assign(type=table["type"].astype("int64").mask(wrong, number))
    return changed


def _load_message_classes(experiment: Experiment) -> dict[str, Mapping[int, type[Message]]]:
    """Returns the message classes of each protocol or program, by TYPE."""
    sources = {cell.protocol: cell.protocol_source for cell in experiment.cells}
    return {name: catalog.load(source).messages for name, source in sorted(sources.items())}
