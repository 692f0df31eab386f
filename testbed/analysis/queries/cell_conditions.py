"""Reads the `Conditions` of each cell from a result's manifest and tables."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import fields, replace
from typing import Any
from weakref import WeakKeyDictionary

import pandas as pd

from testbed.analysis.queries import faults as stored_faults
from testbed.analysis.queries.conditions import ENGINES_WITHOUT_NETWORK, Conditions
from testbed.analysis.queries.load.link_utilization import measure_link_use
from testbed.experiment.faults import KINDS
from testbed.experiment.probes.recurring_timers import read_timers
from testbed.experiment.settings import RunSettings
from testbed.records.tables import RunTables
from topologies.graph import GraphError

_IP_PROTOCOL_TCP = 6
_cache: WeakKeyDictionary[RunTables, dict[int, Conditions]] = WeakKeyDictionary()


def read_conditions(tables: RunTables) -> Mapping[int, Conditions]:
    """Returns the conditions of each cell, by its index."""
    if tables not in _cache:
        cells = {cell["index"]: cell for cell in _read_cells_from_runs(tables)}
        for cell in tables.manifest.get("experiment", {}).get("cells", ()):
            cells[cell["index"]] = cells.get(cell["index"], {}) | cell
        engine = str(tables.manifest.get("engine", ""))
        round_lengths = _collect_round_lengths(tables)
        counting_routers = _collect_routers_counting_returns(tables)
        sent_tcp = _find_cells_with_tcp(tables)
        conditions = {
            index: replace(
                parse_conditions(cell, tables.evidence, engine),
                rounds_s=round_lengths.get(index, ()),
                counting_returns=counting_routers.get(index),
                sent_tcp=sent_tcp.get(index),
                is_live="script" in tables.manifest,
            )
            for index, cell in cells.items()
        }
        for index, node in _find_fixed_sources(tables).items():
            with suppress(GraphError):  # the cell's topology is not installed on this machine
                host = conditions[index].graph.hosts[node].name
                conditions[index] = replace(conditions[index], source_host=host)
        _cache[tables] = {
            index: _add_link_use(cell, tables, index) for index, cell in conditions.items()
        }
    return _cache[tables]


def _find_fixed_sources(tables: RunTables) -> dict[int, int]:
    """Returns the source node of each cell in which a script's valid multicasts all had one."""
    origins = tables.manifest.get("script", {}).get("origins")
    if not origins:
        return {}
    runs = tables.valid_runs().query("kind == 'dissemination'")
    sources = runs["run"].map({each["run"]: each["source"] for each in origins})
    fixed = {}
    for cell, nodes in sources.groupby(runs["cell"]):
        if nodes.nunique() == 1:
            fixed[int(str(cell))] = int(nodes.iloc[0])
    return fixed


def _collect_routers_counting_returns(tables: RunTables) -> dict[int, frozenset[str]]:
    """Returns `Conditions.counting_returns` for each cell that has router counts."""
    by_cell = dict.fromkeys(tables.batches.get("cell", ()), frozenset[str]())
    if "returned_packets" in tables.routers:
        counted = tables.routers[tables.routers["returned_packets"].notna()]
        cells = counted["batch"].map(tables.batches.groupby("batch")["cell"].first())
        names = counted["router"].groupby(cells).unique()
        by_cell |= zip(names.index.astype(int), map(frozenset, names), strict=True)
    return by_cell


def _find_cells_with_tcp(tables: RunTables) -> dict[int, bool]:
    """Returns whether routers counted TCP packets, for each cell with counts of a program."""
    if not tables.manifest.get("programs") or tables.counters.empty:
        return {}
    counted = tables.counters[tables.counters["packets"] > 0]
    cells = counted["batch"].map(tables.batches.groupby("batch")["cell"].first())
    # The low byte of a program's packet type is its IP protocol number.
    has_tcp = (counted["type"] % 256 == _IP_PROTOCOL_TCP).groupby(cells).any()
    return dict(zip(has_tcp.index.astype(int), map(bool, has_tcp), strict=True))


def _add_link_use(cell: Conditions, tables: RunTables, index: int) -> Conditions:
    try:
        if cell.is_program or cell.over_tcp or not (cell.rounds_s and cell.has_queues):
            return cell
    except GraphError:  # the cell's topology is not installed on this machine
        return cell
    return replace(
        cell,
        link_use=measure_link_use(tables, index, cell.graph, in_virtual_time=cell.skips_idle_time),
    )


def _collect_round_lengths(tables: RunTables) -> dict[int, tuple[float, ...]]:
    programs = tables.manifest.get("programs", {})
    round_lengths: dict[int, tuple[float, ...]] = {}
    columns = (tables.runs.get(name, ()) for name in ("cell", "protocol", "round_s"))
    for cell, protocol, round_s in dict.fromkeys(zip(*columns, strict=False)):
        if protocol not in programs or programs[protocol].get("period_s"):
            round_lengths[cell] = (*round_lengths.get(cell, ()), round_s)
    return round_lengths


def parse_conditions(
    cell: Mapping[str, Any], evidence: str = "emulated", engine: str = ""
) -> Conditions:
    """Returns the conditions of a cell of a manifest. Missing settings get their defaults."""
    run_settings = {each.name for each in fields(RunSettings)} & cell.get("run", {}).keys()
    field_values = {each.name: cell[each.name] for each in fields(Conditions) if each.name in cell}
    field_values |= {
        "run": RunSettings(**{name: cell["run"][name] for name in run_settings}),
        "faults": stored_faults.read_cell_faults(cell),
        "timers": read_timers(cell),
        "evidence": evidence,
        "engine": engine if engine in ENGINES_WITHOUT_NETWORK else "",
    }
    return Conditions(**field_values)


def _read_cells_from_runs(tables: RunTables) -> Iterator[dict[str, Any]]:
    """Yields the settings of each cell from the table `runs`, for tables that have no manifest."""
    grid_columns = ("protocol", "topology", "nodes", "loss_ratio", "timing")
    options, run = ("fan_out", "replacement", "retention"), ("kind", "sources", "round_s")
    if "cell" not in tables.runs:
        return
    is_needed = tables.runs.columns.isin(
        ["cell", "options", "faults", *grid_columns, *options, *run]
    )
    for row in tables.runs.loc[:, is_needed].drop_duplicates("cell").to_dict("records"):
        present_values = {name: value for name, value in row.items() if not pd.isna(value)}
        common = {name: present_values[name] for name in options if name in present_values}
        yield {
            "index": present_values["cell"],
            **{name: present_values[name] for name in grid_columns if name in present_values},
            "options": common | json.loads(str(present_values.get("options", "{}"))),
            "run": {name: present_values[name] for name in run if name in present_values},
            "faults": [
                {"kind": word} for word in present_values.get("faults", "").split() if word in KINDS
            ],
        }
