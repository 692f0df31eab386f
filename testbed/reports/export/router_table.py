"""Makes the tables of `--by router` and `--by level`: a row for each router or level, and a column
for each cell. Cells with different routers, or different kinds of run, get separate tables."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

from testbed import spelling
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.errors import UsageError
from testbed.evaluation.effects.axes import Grid, TableCell, group_by
from testbed.evaluation.rows import cell_row, router_rows, row_settings, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure, count_valid_runs
from testbed.evaluation.rows.load_metric import INTER_SUBNET_SEND_RATE, choose_loads
from testbed.evaluation.rows.router_rows import BYTES, PACKETS, PER_MULTICAST, RouterGroup
from testbed.records.tables import RunTables
from testbed.reports import stored_rows
from testbed.reports.export import table_csv, table_files
from testbed.reports.stored_rows import StoredRows
from testbed.reports.terminal import effects_table, table_layout, text_tables, verdict_lines
from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.table_layout import Heading, Texts
from testbed.reports.terminal.text_tables import Column
from testbed.summary.answer import metric_lines, remark_lines, sample_line
from testbed.summary.notes import make_sentences

_MOST_ROUTERS, _BUSIEST = 40, 5
"""More routers do not fit a screen, which then shows only the busiest ones of each level."""


@dataclass(frozen=True)
class LoadUnit:
    """A unit in which a table can give the load."""

    words: str
    column: str
    """The name of its column in CSV and JSON."""
    metric: str
    """The routers' metric from which it is computed."""
    core_metrics: tuple[str, ...]
    is_per_second: bool = False
    """If so, `metric` is per round, and must be divided by the length of a round."""


_PACKETS_PER_ROUND = LoadUnit(
    "packets per round", "packets_per_round", PACKETS, ("core_packets_per_round",)
)
_BYTES_PER_ROUND = LoadUnit("bytes per round", "bytes_per_round", BYTES, ("core_bytes_per_round",))
_PACKETS_PER_MULTICAST = LoadUnit(
    "packets per multicast",
    "packets_per_multicast",
    PER_MULTICAST,
    ("core_packets_per_multicast", "added_core_packets"),
)
_BYTES_PER_SECOND = LoadUnit(
    "bytes per second", "bytes_per_second", BYTES, ("core_bytes_per_second",), is_per_second=True
)
_UNITS = _PACKETS_PER_ROUND, _BYTES_PER_ROUND, _PACKETS_PER_MULTICAST, _BYTES_PER_SECOND


@dataclass(frozen=True)
class LoadTable:
    """The load of some cells that have the same routers."""

    by: str
    unit: LoadUnit
    stored: StoredRows
    kind: str
    """The kind of run, if live gossip has saved several."""
    grid: Grid
    groups: Sequence[RouterGroup]
    rows: dict[TableCell, list[Row]]
    """For each cell, a summary row for each of the `groups`."""
    omissions: Sequence[str]

    @property
    def title(self) -> str:
        place = "at each router" if self.by == "router" else "summed over each level's routers"
        origin = ", ".join(self.stored.origin.values())
        return f"{self.unit.words.capitalize()} {place}" + (f" ({origin})" if origin else "")

    @property
    def metric(self) -> str:
        return self.unit.metric

    def make_figure(self, cell: TableCell) -> Figure:
        factor = 1 / cell.row["round_s"] if self.unit.is_per_second else 1
        head = "mean" if self.by == "router" else "sum"
        return Figure(self.metric, head, factor=factor)


def load(
    folder: Path, by: str, chosen: Sequence[str] = (), loaded: Sequence[RunTables] = ()
) -> list[LoadTable]:
    """Returns the tables of a stored result `by` "router" or "level", in the unit of the result's
    main load or of each `chosen` metric. Raises `UsageError` if the runs do not allow that."""
    option = spelling.spell_option("by", by)
    if by not in ("router", "level"):
        raise UsageError(f'{option}: choose "router" or "level"')
    units = []
    for name in chosen:
        metric = router_rows.find_router_metric(name, f"metric {name}", option)
        units.append(next(unit for unit in _UNITS if metric in (unit.metric, *unit.core_metrics)))
    results = stored_rows.load(folder, (), loaded)
    router_rows.check_router_counts([row for each in results for row in each.rows], option)
    found = [table for each in results for table in _make_tables(each, by, [*dict.fromkeys(units)])]
    if not found:
        raise UsageError(
            f"{option}: the network has no core from which to count levels; name its core routers "
            f"in the setting core, or try {spelling.spell_option('by', 'router')}"
        )
    return found


def _choose_main_unit(rows: Sequence[Row]) -> LoadUnit:
    """Returns the unit of the first load in the results table."""
    loads = choose_loads(rows)
    if not loads or traits(loads[0].metric).is_per_round:
        return _PACKETS_PER_ROUND
    return _PACKETS_PER_MULTICAST if traits(loads[0].metric).is_per_multicast else _BYTES_PER_SECOND


def _make_tables(stored: StoredRows, by: str, units: Sequence[LoadUnit]) -> Iterator[LoadTable]:
    sources = [tables for tables in stored.tables for _ in tables.runs["cell"].unique()]
    source_of = dict(zip(map(id, stored.rows), sources, strict=True))
    counts = {tables: router_rows.RouterLoads(tables) for tables in stored.tables}
    for kind, rows in run_kinds.split_by_kind(stored.rows).items():
        grid, groups_of, omissions = Grid(rows, stored.swept), {}, []
        for cell, name in zip(grid.cells, _name_cells(grid, grid.cells), strict=True):
            conditions = read_conditions(source_of[id(cell.row)])[cell.row["cell"]]
            if not router_rows.has_router_counts(cell.row):
                omissions.append(f"not shown: {name}, which has no valid per-router counts")
            elif by == "level" and not conditions.graph.cores:
                omissions.append(f"not shown: {name}, whose network has no core")
            else:
                groups_of[cell] = tuple(router_rows.list_groups(conditions.graph, by == "router"))
        main_unit = _choose_main_unit(rows)
        for cells, unit in product(group_by(groups_of, groups_of.get), units or [main_unit]):
            groups, split = groups_of[cells[0]], {}
            for cell in cells:
                split[cell] = _split_row(counts[source_of[id(cell.row)]], cell.row, groups, unit)
            yield LoadTable(by, unit, stored, kind, grid, groups, split, omissions)


def _split_row(
    counts: router_rows.RouterLoads, row: Row, groups: Sequence[RouterGroup], unit: LoadUnit
) -> list[Row]:
    """Returns a row for each group. A core without hosts gets the figure of the main table,
    which has its own counter, and for a program also includes the error of the idle rate."""
    rows = counts.summarize(row, groups, [unit.metric])
    core_metric = next((name for name in unit.core_metrics if name in row), None)
    if core_metric and groups[0].is_whole_core and not groups[0].has_hosts:
        entry: dict[str, Any] = dict(cell_row.get_entry(row, core_metric))
        if unit.is_per_second:
            for key in filter(entry.get, ("mean", "low", "high", "student_half_width")):
                entry[key] *= row["round_s"]
        rows[0] = cell_row.merge(row, {unit.metric: entry})
    return rows


def _name_cells(grid: Grid, cells: Sequence[TableCell]) -> list[str]:
    """Returns the name of each cell, with its size and loss if the cells differ in them."""
    varied = row_settings.list_differing([cell.settings for cell in cells])
    keys = [key for key in ["nodes", "loss_ratio"] if key in varied]
    names = []
    for cell, name in zip(cells, grid.names(cells), strict=True):
        own: dict[str, Any] = {key: cell.settings[key] for key in keys}
        names.append(", ".join(filter(None, [name, row_settings.format_settings(own)])))
    return names


def tabulate(table: LoadTable, *, is_complete: bool = True) -> Texts:
    """Formats a table with its notes. Unless it `is_complete`, it may omit routers."""
    cells, places = [*table.rows], range(len(table.groups))
    shown = [*places] if is_complete else _select_busiest(table)
    groups = [table.groups[at] for at in shown]
    keys = [Column(table.by, [group.name for group in groups])]
    if table.by == "level":
        keys.append(Column("routers", [str(len(group.routers)) for group in groups]))
    elif groups[0].level is not None:
        keys.append(Column("level", [str(group.level) for group in groups]))
    headings = []
    for cell, name in zip(cells, _name_cells(table.grid, cells), strict=True):
        rows = [table.rows[cell][at] for at in shown]
        column = text_tables.make_metric_column(table.make_figure(cell), rows)
        headings.append(Heading(name, [column]))
    notes = [*_list_notes(table, [heading.columns[0] for heading in headings])]
    if len(shown) < len(places):
        notes.append(
            f"showing {len(shown)} of {len(places):,} routers, the busiest of each level; "
            f"{spelling.spell_option('details', True)} lists them all"
        )
    return Texts(keys, headings, make_sentences(notes))


def _select_busiest(table: LoadTable) -> list[int]:
    """Returns the positions of the groups that fit a screen."""
    places = range(len(table.groups))
    if len(places) <= _MOST_ROUTERS:
        return [*places]

    def sum_loads(at: int) -> float:
        entries = (cell_row.get_entry(rows[at], table.metric) for rows in table.rows.values())
        return sum(entry.get("mean") or 0 for entry in entries)

    shown = []
    for level in group_by(places, lambda at: table.groups[at].level):
        shown += sorted(level, key=sum_loads, reverse=True)[:_BUSIEST]
    return sorted(shown)


def _list_notes(table: LoadTable, columns: Sequence[Column]) -> Iterator[str]:
    cells = [*table.rows]
    rows = [cell.row for cell in cells]
    has_intervals = any(entry.has_interval for column in columns for entry in column.entries)
    sample = sample_line.describe_sample(table.grid, cells, [table.metric])
    yield f"{sample}, with 95% CIs" if has_intervals else sample
    if legend := _explain_load(table, cells):
        yield legend
    if not all(all(column.cells) for column in columns):
        yield f"an empty entry means that the {table.unit.words} were not counted"
    if table.by == "level":
        yield "a packet counts each time it leaves a level"
    if any(group.has_hosts for group in table.groups if group.level == 0):
        yield (
            "a router also counts the packets within its own subnets, but the core load of the "
            "main table does not"
        )
    if any(load.metric == INTER_SUBNET_SEND_RATE for load in choose_loads(rows)):
        yield "the core load of the main table ends at the last delivery instead"
    if void_runs := sum(row["voided"] for row in rows):
        yield f"void runs, which are excluded: {void_runs:,}"
    yield from metric_lines.explain_unmeasurable_loads(rows)
    yield from remark_lines.describe_interval_omissions(rows)
    yield from table.omissions


def _explain_load(table: LoadTable, cells: Sequence[TableCell]) -> str:
    """Says over which time the load of these cells was counted; "" if that needs no remark."""
    figure, rows = table.make_figure(cells[0]), [cell.row for cell in cells]
    return text_tables.explain_columns([text_tables.make_metric_column(figure, rows)])


def list_records(tables: Sequence[LoadTable]) -> Iterator[table_csv.Record]:
    """Yields a record for each cell and each router or level, for CSV and JSON."""
    for table in tables:
        name, stored = table.unit.column, table.stored
        taken = {"router", "level", "routers", "runs", "void_runs"}
        all_rows = [cell.row for cell in table.grid.cells]
        settings = table_csv.list_settings(all_rows, table.kind, stored.swept, taken)
        settings_of = dict(zip(table.grid.cells, settings, strict=True))
        for cell, rows in table.rows.items():
            figure = table.make_figure(cell)
            counts = {"runs": count_valid_runs(cell.row), "void_runs": cell.row["voided"]}
            note = _explain_load(table, [cell])
            for group, row in zip(table.groups, rows, strict=True):
                place: table_csv.Record = {"level": group.level, "routers": len(group.routers)}
                if table.by == "router":
                    place = {"router": group.name.removesuffix(" (core)"), "level": group.level}
                yield {
                    **stored.origin,
                    **settings_of[cell],
                    **place,
                    **counts,
                    **table_csv.make_mean_columns(name, figure.mean(row)),
                    f"{name}_note": note,
                }


def _list_parts(tables: Sequence[LoadTable], *, is_complete: bool = True) -> Iterator[Texts | str]:
    """Yields the title and the texts of each table, and the conditions of each experiment."""
    for of_experiment in group_by(tables, lambda table: id(table.stored)):
        for table in of_experiment:
            yield from (table.title, tabulate(table, is_complete=is_complete))
        stored = of_experiment[0].stored
        yield from (*table_files.list_warnings(stored), *table_files.list_conditions(stored))


def show(console: Terminal, tables: Sequence[LoadTable], *, details: bool) -> None:
    for part in _list_parts(tables, is_complete=details):
        if isinstance(part, str):
            console.say(part, indent=verdict_lines.INDENT)
            continue
        lines = table_layout.lay_out(part, console.width, console.signs).lines
        console.unbroken("\n".join(["", *lines, ""]))
        console.say("\n".join([*part.notes, ""]), indent=effects_table.INDENT)


def format_file(tables: Sequence[LoadTable], suffix: str) -> str:
    """Formats the tables for the `suffix` .csv, .md, .tex or .txt."""
    if suffix == ".csv":
        return table_csv.format_csv([*list_records(tables)])
    if suffix in table_files.MARKUPS:
        return table_files.MARKUPS[suffix]([*_list_parts(tables)])
    console = table_files.make_recording_console()
    show(console, tables, details=True)
    return console.export_text()
