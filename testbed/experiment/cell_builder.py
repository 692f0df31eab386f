"""Builds one cell from a combination of settings: fills in the defaults, and checks that the
protocol, network and faults fit together.

A `Document` is a parsed experiment file, and a `Grid` has one value of each setting in its table
`[grid]`. A plugin is a loaded protocol. A program is an external executable that runs in place of a
protocol.
"""

import warnings
from collections.abc import Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from agents.api import Protocol
from agents.options import OptionError, describe, make
from agents.registry import Plugin
from testbed.errors import Notice, UsageError
from testbed.experiment import (
    dead_ratio_fault,
    defaults,
    experiment_file,
    program_settings,
    setting_warnings,
)
from testbed.experiment.cells import Cell, build_graph
from testbed.experiment.experiment_file import Document
from testbed.experiment.faults import Fault, sampling
from testbed.experiment.faults.weather import with_added_loss
from testbed.experiment.files import overlays, text
from testbed.experiment.plan import saturation
from testbed.experiment.programs import catalog as programs
from testbed.experiment.settings import Grid, RunSettings, check_type, make_settings
from topologies import catalog
from topologies.formats import manifest_json
from topologies.graph import Graph
from topologies.model.labels import check_unambiguous


def make_cell(
    document: Document,
    index: int,
    grid: Grid,
    options: Mapping[str, Any],
    parameters: Mapping[str, Any],
    faults: tuple[Fault, ...],
    check_network: bool,
) -> Cell:
    """Fills in the defaults of one cell, and checks that its settings fit together."""
    # The setting `dead_ratio`, the fraction of hosts that are down, is implemented as a fault.
    dead_ratio = None
    if dead_ratio_fault.KEY in document.grid:
        dead_ratio, faults = dead_ratio_fault.split_dead_ratio(faults)
    plugin = programs.load(grid.protocol)
    program = programs.find(grid.protocol)
    for info in describe(plugin.protocol.Options):
        check_type(info, options.get(info.name, info.default))
    filled_options = make(plugin.protocol.Options, options)
    plugin.protocol.check(filled_options, grid.nodes)
    is_built_in = grid.protocol in programs.list_known_names()
    source = str(plugin.path) if program is None else program.source
    settings = _make_run_settings(document, grid, plugin, is_program=program is not None)
    if program is not None:
        program.check_group_size(grid.nodes)
        settings = program_settings.fit_settings_to_program(program, settings, faults)
    topology = grid.topology
    filled_parameters = catalog.fill(topology, parameters, only_used=True)
    is_file = catalog.is_file(topology)
    # The setting `loss_ratio` adds loss to the network, on each link if `loss` is "per_link".
    added_loss = grid.loss_ratio, filled_parameters.get("loss") == "per_link"
    # A fault's `profile` is a schedule of link impairments, which must include the added loss.
    faults = tuple(
        replace(fault, profile=with_added_loss(fault.profile, *added_loss))
        if fault.profile
        else fault
        for fault in faults
    )
    file_graph = None
    if is_file:
        parameter_items = tuple(filled_parameters.items())
        file_graph = build_graph(topology, grid.nodes, grid.loss_ratio, parameter_items)
    overlay = ""
    if settings.overlay:
        overlay = _read_overlay(document.locate_data_file("overlay", settings.overlay), grid.nodes)
    cell = Cell(
        index=index,
        protocol=plugin.name,
        protocol_source=grid.protocol if is_built_in else source,
        options=asdict(filled_options),
        topology=shorten_topology_name(topology),
        parameters=filled_parameters,
        nodes=grid.nodes,
        loss_ratio=grid.loss_ratio,
        timing=grid.timing if program is None else programs.UNKNOWN_TIMING,
        run=settings._convert_duration_to_rounds(),
        faults=faults,
        network="" if file_graph is None else manifest_json.to_text(file_graph),
        overlay=overlay,
        dead_ratio=dead_ratio,
    )
    cell.run.check(cell.nodes)
    # Warn about the protocol's file, and about options that do not suit the round length.
    defaults.warn_of_misfits(plugin, options, cell.run.planned_round_s)
    _check_protocol_support(cell, plugin, is_file)
    if check_network:  # round-based models skip this, so IP addresses do not limit their size
        graph = cell.graph() if file_graph is None else file_graph
        # Record what the testbed omitted or assumed when it read the network from a file.
        cell = replace(cell, left_out=graph.left_out, assumptions=graph.assumptions)
        _check_network(cell, graph)
    return cell


def shorten_topology_name(topology: str) -> str:
    """Returns a topology's name without folder and suffixes: "geant" for `./nets/geant.gml.gz`."""
    return text.unpacked_name(topology).stem


def _make_run_settings(
    document: Document, grid: Grid, plugin: Plugin, *, is_program: bool
) -> RunSettings:
    """Returns the settings of `[run]` for one cell, with the defaults of its kind of run."""
    run_values = {
        key: experiment_file.resolve_run_setting(
            document, key, plugin.name, grid.nodes, program=is_program
        )
        for key in document.run
        if not experiment_file.has_default_horizon(document, key, plugin.name, program=is_program)
    }
    # A "saturated" run measures the load while all hosts gossip. `Protocol.hold` gives a node the
    # multicast from the start; without it, one source must spread the multicast first.
    implements_hold = plugin.protocol.hold is not Protocol.hold
    if run_values.get("kind") == "saturated":
        if document.is_default("sources") and run_values.get("sources") != "all":
            run_values.pop("sources", None)  # this default is meant for another kind of run
        run_values.setdefault("sources", "all" if implements_hold else "one")
    settings = make_settings(RunSettings, run_values)
    if settings.kind == "saturated" and "repeats" not in run_values:
        settings = replace(settings, repeats=saturation.AUTO_REPEATS)
    has_too_many_sources = settings.sources.isdecimal() and int(settings.sources) > grid.nodes
    if has_too_many_sources and document.is_default("sources"):
        defaults.warn_of_lowering("sources", int(settings.sources), grid.nodes, grid)
        settings = replace(settings, sources=str(grid.nodes))
    return settings


def _check_protocol_support(cell: Cell, plugin: Plugin, is_file: bool) -> None:
    """Raises `UsageError` if the protocol lacks a feature that the cell needs, and warns if its IP
    multicast ignores the routes. `is_file` says whether the topology is a user's file."""
    if cell.overlay and not plugin.protocol.OVERLAY:
        raise UsageError(
            f"{plugin.name} does not support a fixed overlay; set it only for protocols that "
            f'do, as in overlay = {{ gossipsub = "{cell.run.overlay}", default = "" }}'
        )
    if cell.run.held and plugin.protocol.hold is Protocol.hold:  # all nodes start with the message
        raise UsageError(
            f"protocol {plugin.name}: no method hold(id, payload, now); define it, because with "
            'sources = "all" every node has a multicast from the start; or set sources = "one" '
            "and enough warmup_rounds"
        )
    # A "flip" fault flips a bit of a node's state, to emulate memory corruption.
    if any(fault.kind == "flip" for fault in cell.faults) and plugin.protocol.flip is Protocol.flip:
        raise UsageError(
            f'protocol {plugin.name}: no method flip(bit); define it, or remove the "flip" fault'
        )
    # `GROUPS` says whether the protocol uses IP multicast or broadcast.
    if plugin.protocol.GROUPS and any(fault.reroute_s is not None for fault in cell.faults):
        message = "reroute_s changes unicast routes only; IP multicast is not rerouted"
        warnings.warn(f"warning: protocol {plugin.name}: {message}", Notice, stacklevel=3)
    if plugin.protocol.GROUPS and is_file and cell.graph().static_paths:
        remark = f"IP multicast follows a spanning tree, and not the routes of {cell.topology}"
        warnings.warn(f"warning: protocol {plugin.name}: {remark}", Notice, stacklevel=3)


def _check_network(cell: Cell, graph: Graph) -> None:
    """Checks a cell's faults against its network, and warns of overridden impairments and
    renumbered nodes. `graph` must be newly built, because a stored graph records neither."""
    for override in graph.overrides:
        warnings.warn(f"{cell.topology}: {override}", Notice, stacklevel=1)
    with dead_ratio_fault.name_setting_in_errors(cell.faults, cell.dead_ratio):
        sampling.check(
            cell.faults,
            cell.graph(),
            kind=cell.run.kind,
            round_s=cell.run.round_s,
            # The longest run: the time from its first multicast to its last, plus the time limit.
            horizon_rounds=cell.run.sending_s() / cell.run.planned_round_s
            + cell.run.horizon_rounds,
            concurrent=cell.run.concurrent,
            length_key="duration_s" if cell.run.duration_s else "horizon_rounds",
            dead_hosts=dead_ratio_fault.find_fault(cell.faults) if cell.dead_ratio else None,
        )
    for fault in cell.faults:
        for target in (fault.nodes, fault.within, *(fault.sets or ())):
            if isinstance(target, str):
                check_unambiguous(graph, f"fault {fault}", target)
    setting_warnings.warn_of_moved_nodes(cell, graph)


def _read_overlay(path: Path, nodes: int) -> str:
    """Reads the file that says which nodes are neighbours, and returns its list of edges as text.
    Raises `OptionError` if it does not have exactly `nodes` nodes."""
    overlay = overlays.read_overlay(path)
    if overlay.nodes != nodes:
        raise OptionError(
            f"overlay {path}: its edges join {overlay.nodes} nodes, but nodes = {nodes}; give each "
            f"node an edge, or set nodes = {overlay.nodes}"
        )
    return overlay.edges
