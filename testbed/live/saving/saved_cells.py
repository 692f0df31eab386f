"""Groups a script's runs into cells, which are the combinations of settings in a result.

A script has no grid of settings, so this module derives the settings from the script's networks.
Tables, plots and claims tell cells apart by their settings. If a script varies something that has
no setting, such as the loss of a link in its `Topo`, that becomes a topology parameter.
"""

import json
import math
from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import lru_cache
from itertools import combinations
from numbers import Real
from typing import Any

from testbed.analysis.queries import faults
from testbed.errors import UsageError
from testbed.experiment import Cell
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.probes.recurring_timers import read_timers
from testbed.experiment.programs import catalog as programs
from testbed.experiment.settings import RunSettings
from testbed.live.saving.description import Description
from testbed.live.saving.measurement import Measurement
from testbed.live.saving.network_differences import make_digest, name_differences
from testbed.live.saving.network_settings import (
    NetworkSettings,
    complete_parameters,
    replace_impairments,
)
from topologies import catalog
from topologies.formats import manifest_json
from topologies.graph import Graph, GraphError
from topologies.links.derived_settings import derive_settings, find_added_loss, read_fields
from topologies.links.directions import map_impairments
from topologies.model.core_setting import split_core

_RUN_SETTINGS = ("round_s", "payload_bytes")
_WIRING = "wiring"
"""The parameter for a difference between networks that has no other name."""
UNLABELLED = "unlabelled"
_MAX_LABEL_LENGTH = 40
"""Tables and plots shorten a longer value of a setting."""

_serialize_graph = lru_cache(maxsize=8)(manifest_json.to_text)
_derive_settings = lru_cache(maxsize=256)(derive_settings)


def make_measured_cell(measured: Measurement) -> Cell:
    """Returns the cell of a measured run, including its faults and its label."""
    # `policy` says whether the fault may hit the multicast's source, with the default filled in.
    cell_faults = tuple(replace(fault, source=fault.policy) for fault in measured.faults.faults)
    cell = make_cell(measured.start_command, measured.network, measured.settings)
    return replace(cell, faults=cell_faults, label=measured.label)


def check_label(label: Any) -> str | float | None:
    """Returns the `label` of a save as a string, a plain number or None. Raises `UsageError`."""
    if isinstance(label, Real) and not isinstance(label, bool) and math.isfinite(label):
        return int(number) if (number := float(label)).is_integer() else number
    if label is None:
        return None
    if (
        isinstance(label, str)
        and label.isprintable()
        and 0 < len(label.strip()) <= _MAX_LABEL_LENGTH
    ):
        return label.strip()
    remedy = f"give a number, or one line of 1 to {_MAX_LABEL_LENGTH} characters"
    raise UsageError(f"label={label!r}: not usable as a row label; {remedy}")


def complete_labels(cells: Sequence[Cell]) -> list[Cell]:
    """Returns the cells with "unlabelled" for a missing label, if any cell has one. Otherwise a
    cell without a label would match every label."""
    if all(cell.label is None for cell in cells):
        return [*cells]
    return [replace(cell, label=UNLABELLED) if cell.label is None else cell for cell in cells]


def make_cell(start_command: StartCommand, network: Description, settings: RunSettings) -> Cell:
    """Returns the cell for live runs with this start command, network and settings. It stores the
    network as text, unless a built-in topology reproduces that network."""
    cell = Cell(
        index=0,
        protocol=programs.load(start_command.protocol).name,
        protocol_source=start_command.protocol,
        options=start_command.options,
        topology=network.topology,
        parameters=_convert_lists_to_tuples(
            json.loads(json.dumps(dict(network.parameters), default=_to_json_value))
        ),
        nodes=network.graph.nodes,
        loss_ratio=network.loss_ratio,
        timing=programs.UNKNOWN_TIMING
        if programs.find(start_command.protocol)
        else start_command.timing,
        run=settings,
    )
    if _is_built_from_settings(cell, network.graph):
        return cell
    return replace(
        cell, network=_serialize_graph(network.graph), assumptions=network.graph.assumptions
    )


def _is_built_from_settings(cell: Cell, graph: Graph) -> bool:
    """Returns whether a built-in topology makes this graph from the cell's settings."""
    if cell.topology in catalog.names():
        with suppress(GraphError):
            return _serialize_graph(replace(cell, network="").graph()) == _serialize_graph(graph)
    return False


def _to_json_value(value: Any) -> Any:
    """Converts NumPy's values to Python's, and other objects to strings."""
    return value.tolist() if hasattr(value, "tolist") else str(value)


def _convert_lists_to_tuples(parameters: Mapping[str, Any]) -> dict[str, Any]:
    return {name: tuple(v) if isinstance(v, list) else v for name, v in parameters.items()}


def read_stored_cell(stored: Mapping[str, Any], parameters: Mapping[str, Any]) -> Cell:
    """Returns a cell from its entry in a manifest, with the `parameters` that it had before
    `distinguish_cells`."""
    run = RunSettings(**stored["run"])
    return Cell(
        **{
            **stored,
            "parameters": _convert_lists_to_tuples(parameters),
            "run": run,
            "faults": faults.read_cell_faults(stored),
            "timers": read_timers(stored),
        }
    )


def make_identity_key(cell: Cell) -> str:
    """Returns a key that is equal for the cells of runs that are repeats of one another."""
    run = replace(cell.run, repeats=1, rounds=1)
    network, parameters = cell.network or _serialize_graph(cell.graph()), _without_core_names(cell)
    normalized = replace(cell, index=0, run=run, network=network, parameters=parameters)
    # These fields are derived from dry runs of the protocol, and are not settings.
    normalized = replace(normalized, timers=(), early_loads=())
    label = UNLABELLED if cell.label is None else cell.label
    return json.dumps(asdict(normalized) | {"label": label}, sort_keys=True, default=str)


def distinguish_cells(cells: Sequence[Cell]) -> tuple[list[Cell], list[str]]:
    """Adds parameters that express the differences between the cells' networks and runs. Returns
    the cells, and the new names apart from the impairments and `core`."""
    graphs = [cell.graph() for cell in cells]
    described = _complete_impairments(_describe_impairments(cells), graphs)
    derived: dict[str, list[Any]] = {}
    for name in _RUN_SETTINGS:
        values = [getattr(cell.run, name) for cell in cells]
        if _varies([_make_series_key(cell, name) for cell in cells], cells, values):
            derived[name] = values

    def make_group_keys(*more: Iterable[Any]) -> list[Hashable]:
        """Returns a key for each cell, equal for cells with the same settings, the same
        `derived` parameters so far, and the same values in `more`."""
        settings = [(_make_series_key(cell, _WIRING), cell.nodes) for cell in described]
        return [*zip(settings, *derived.values(), *more, strict=True)]

    taken = {name for cell in cells for name in (*cell.parameters, *cell.options)}
    derived |= name_differences(graphs, make_group_keys(), taken)
    cores = [graph.cores for graph in graphs]
    # If some networks still differ in more than their core, tell them apart by a hash.
    if len({*make_group_keys(cores)}) < len({*make_group_keys(graphs)}):
        derived[_WIRING] = [make_digest(_serialize_graph(graph)) for graph in graphs]
    if not (derived or any(cell.network for cell in described)):
        return described, []
    core_varies = _varies([*map(_make_series_key, cells)], cells, cores)
    distinguished = []
    for index, (cell, graph) in enumerate(zip(described, graphs, strict=True)):
        cell = replace(cell, network=cell.network or _serialize_graph(graph))
        parameters = _with_core_names(cell, always=core_varies)
        parameters |= {name: derived[name][index] for name in derived}
        distinguished.append(replace(cell, parameters=parameters))
    return distinguished, [*derived]


def _varies(keys: Sequence[Hashable], cells: Sequence[Cell], values: Sequence[Any]) -> bool:
    """Returns whether the values differ between cells of the same key and size."""
    groups = [(key, cell.nodes) for key, cell in zip(keys, cells, strict=True)]
    return len({*zip(groups, values, strict=True)}) > len({*groups})


def _describe_impairments(cells: Sequence[Cell]) -> list[Cell]:
    """Returns the cells with settings for the impairments in which networks with equal parameters
    differ, such as those of a `Topo`. A network of another size always has other links, so it
    counts as different only if its highest losses are."""
    if not any(cell.network for cell in cells):
        return [*cells]
    keys = [_make_series_key(cell, "loss_ratio") for cell in cells]
    impairments = [frozenset(map_impairments(cell.graph()).items()) for cell in cells]
    if len({*zip(keys, impairments, strict=True)}) == len({*keys}):
        return [*cells]
    settings = [_derive_settings(cell.graph(), _get_added_loss(cell)) for cell in cells]
    peaks = [*map(_find_highest_losses, cells)]
    has_unequal_losses = len({*zip(keys, peaks, strict=True)}) > len({*keys})
    varied = set()
    for name in {name for each in settings for name in each}:
        values = [each.get(name) for each in settings]
        has_loss = any("loss_ratio" in value for value in values if value)
        if _varies(keys, cells, values) or (has_loss and has_unequal_losses and len({*values}) > 1):
            varied.add(name)
    described = []
    for cell, own in zip(cells, settings, strict=True):
        chosen = {name: text for name, text in own.items() if name in varied}
        described.append(replace(cell, parameters=replace_impairments(cell.parameters, chosen)))
    return _store_networks(described, [cell.graph() for cell in cells], cells)


def _get_added_loss(cell: Cell) -> float:
    return find_added_loss(cell.graph(), cell.loss_ratio, cell.parameters)


def _find_highest_losses(cell: Cell) -> tuple[float, ...]:
    """Returns the highest loss of a link between routers, and of a host's link."""
    graph, highest = cell.graph(), [0.0, 0.0]
    for ends, fields in read_fields(graph, _get_added_loss(cell)).items():
        kind = 0 if all(end in graph.numbers for end in ends) else 1
        highest[kind] = max(highest[kind], fields.get("loss_ratio", 0.0))
    return (*highest,)


def _complete_impairments(cells: Sequence[Cell], graphs: Sequence[Graph]) -> list[Cell]:
    """Returns the cells with the fields that only other cells of their topology set."""
    completed = [*cells]
    for topology in {cell.topology for cell in cells}:
        indices = [index for index, cell in enumerate(cells) if cell.topology == topology]
        networks = [
            NetworkSettings(graphs[i], cells[i].loss_ratio, cells[i].parameters) for i in indices
        ]
        for index, parameters in zip(indices, complete_parameters(networks), strict=True):
            completed[index] = replace(cells[index], parameters=parameters)
    return _store_networks(completed, graphs, cells)


def _store_networks(
    cells: Sequence[Cell], graphs: Sequence[Graph], earlier: Sequence[Cell]
) -> list[Cell]:
    """Returns the cells, each with its network as text if its new parameters do not rebuild it."""
    stored = []
    for cell, graph, old in zip(cells, graphs, earlier, strict=True):
        if cell.network or cell == old or _is_built_from_settings(cell, graph):
            stored.append(cell)
        else:
            stored.append(replace(cell, network=_serialize_graph(graph)))
    return stored


def number_variants(cells: Sequence[Cell], derived: Sequence[str]) -> list[int]:
    """Returns a variant number, from 1, for each cell. It tells apart networks that have the same
    settings, but another structure or core. Returns an empty list if all numbers are 1. The
    arguments are the result of `distinguish_cells`."""
    networks: defaultdict[Hashable, dict[Hashable, int]] = defaultdict(dict)
    structural, numbers = {*derived} - {*_RUN_SETTINGS}, []
    for cell in cells:
        given = {name: value for name, value in cell.parameters.items() if name not in structural}
        numbered = networks[_make_series_key(replace(cell, parameters=given), _WIRING), cell.nodes]
        numbers.append(numbered.setdefault(cell.graph(), len(numbered) + 1))
    return numbers if max(numbers, default=1) > 1 else []


def _with_core_names(cell: Cell, *, always: bool) -> dict[str, Any]:
    """Returns the cell's parameters, with the names of its actual core routers in `core`. If
    `always` is false, the names are set only if the parameter already has some."""
    named, impairments = split_core(cell.parameters.get("core") or "")
    if not (always or named):
        return {**cell.parameters}
    parts = [*sorted(cell.graph().cores), impairments]
    return {**cell.parameters, "core": ",".join(filter(None, parts))}


def _without_core_names(cell: Cell) -> dict[str, Any]:
    """Returns the cell's parameters without the routers' names in `core`. The cell's graph knows
    the core anyway."""
    return {**cell.parameters, "core": split_core(cell.parameters.get("core") or "")[1]}


def describe_unequal_conditions(cells: Sequence[Cell]) -> list[str]:
    """Returns a warning if two protocols ran at one size and loss, but never under the same
    conditions. Tables and plots name only the differences between cells of one protocol."""
    groups: defaultdict[Hashable, dict[str, set[Hashable]]] = defaultdict(dict)
    for cell in cells:
        by_protocol = groups[cell.nodes, cell.loss_ratio, cell.run.kind]
        faults_text = json.dumps([*map(asdict, cell.faults)], default=str)
        conditions = cell.graph(), faults_text, cell.run.payload_bytes
        by_protocol.setdefault(cell.protocol, set()).add(conditions)
    for by_protocol in groups.values():
        for one, other in combinations(by_protocol, 2):
            if by_protocol[one].isdisjoint(by_protocol[other]):
                return [
                    f"{one} and {other} ran with different faults, links or payloads, so their "
                    "results are not comparable; use the same conditions for both, and repeat "
                    "kills and partitions for each gossip"
                ]
    return []


def _make_series_key(cell: Cell, feature: str = "") -> Hashable:
    """Returns the cell's settings that may account for the value of `feature`, which is
    "loss_ratio" for the impairments, one of `_RUN_SETTINGS`, or `_WIRING`.

    A feature that differs between cells with equal keys becomes a parameter. The key omits other
    settings: if a script changed a link along with one of them, the link's effect would otherwise
    be attributed to that setting.
    """
    parameters = json.dumps(_without_core_names(cell), sort_keys=True, default=str)
    link_loss_depends_on_setting = cell.parameters.get("loss") == "per_link" or cell.loss_ratio == 1
    if feature in ("round_s", _WIRING) or (
        link_loss_depends_on_setting and feature == "loss_ratio"
    ):
        return cell.topology, parameters, cell.loss_ratio, cell.timing
    return cell.topology, parameters
