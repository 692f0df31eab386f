"""Selects the runs that a named plot shows, by their `Conditions`."""

from collections.abc import Callable, Collection, Iterable, Sequence

import pandas as pd

from testbed.analysis.queries import cell_conditions, notes
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.analysis.queries.load import cost_period
from testbed.evaluation.rows import figures, long_values
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.general import labels
from testbed.reports.plots.style import theme
from testbed.reports.plots.style.renaming import rename
from testbed.spelling import join_words
from testbed.verdicts.selection import ComparableRuns


def list_protocols(tables: Sequence[RunTables]) -> list[str]:
    return sorted({str(name) for each in tables for name in each.runs["protocol"].unique()})


def select_cells(
    tables: Sequence[RunTables], wanted: Callable[[Conditions], object]
) -> list[general.PlotCell]:
    """Returns the cells whose conditions are `wanted`, for the general plot; empty if none of them
    has a result."""
    having = [
        each for each in tables if any(map(wanted, cell_conditions.read_conditions(each).values()))
    ]
    chosen = [cell for cell in general.cells_of(having) if wanted(cell.conditions)]
    return chosen if any(figures.has_result(cell.row) for cell in chosen) else []


def is_single_push(cell: Conditions, retention: str) -> bool:
    """Whether push with this retention spreads one multicast without faults."""
    single = cell.run.kind == "dissemination" and cell.run.sources != "all" and not cell.faults
    return single and cell.protocol == "push" and cell.options.get("retention") == retention


def is_varied(cells: Sequence[general.PlotCell], setting: str) -> bool:
    return len({cell.settings.get(setting) for cell in cells}) > 1


def select_measured(cells: Sequence[general.PlotCell], metrics: Collection[str]) -> tuple[str, ...]:
    """Returns the `metrics` that some cell has."""
    return tuple(name for name in metrics if any(name in cell.row for cell in cells))


def add_conditions(runs: pd.DataFrame, tables: RunTables) -> pd.DataFrame:
    """Returns the runs of one directory with the added columns `conditions` and `evidence`."""
    of_cell = cell_conditions.read_conditions(tables)
    column = pd.Series([of_cell[cell] for cell in runs["cell"]], runs.index, object)
    return runs.assign(conditions=column, evidence=tables.evidence)


def add_cost_until(runs: pd.DataFrame, tables: RunTables) -> pd.DataFrame:
    """Adds the column `cost_until` to healthy rows of `metrics.per_run`. It says until when the
    costs of a run's cell were counted."""
    of_cell = cell_conditions.read_conditions(tables)
    ends = {
        cell: cost_period.find_count_end(tables, runs[runs["cell"] == cell], of_cell[cell])
        for cell in runs["cell"].unique()
    }
    return runs.assign(cost_until=runs["cell"].map(ends))


def query_runs(
    tables: Sequence[RunTables], arm: ComparableRuns, query: Callable[[RunTables], pd.DataFrame]
) -> pd.DataFrame:
    """Returns the rows of a query that belong to the healthy runs of an arm."""
    by_directory = arm.valid_runs.groupby("directory")[["run"]]
    return pd.concat(query(tables[int(str(place))]).merge(runs) for place, runs in by_directory)


def average_note_by_round(
    tables: Sequence[RunTables], arm: ComparableRuns, name: str
) -> pd.Series[float]:
    """Returns the mean value of the notes of that name that the nodes recorded, for each round of
    an arm's runs. The index is in seconds."""
    round_s = float(arm.valid_runs["round_s"].iloc[0])
    rows = query_runs(tables, arm, lambda each: notes.named(each.events, name))
    return rows.groupby(rows["time_ns"] / 1e9 // round_s * round_s)["value"].mean()


def describe_omitted_cells(tables: Sequence[RunTables], drawn: Iterable[Conditions]) -> str:
    """Returns a sentence that names or counts the cells which are not `drawn`; "" if there are
    none."""
    shown = {*drawn}
    every = dict.fromkeys(
        cell for each in tables for cell in cell_conditions.read_conditions(each).values()
    )
    cells = [*every, *shown]
    settings = dict(zip(cells, long_values.list_settings(cells), strict=True))
    omitted = [settings[cell] for cell in every if cell not in shown]
    which = labels.describe_subset(omitted, [settings[cell] for cell in shown])
    text = (
        f" Not drawn: the runs with {which}."
        if which
        else theme.describe_omitted_groups(len(omitted))
    )
    results = name_drawn_results(tables, shown)
    return f" Only runs from {results} are drawn.{text}" if results else text


def name_drawn_results(tables: Sequence[RunTables], drawn: Iterable[Conditions]) -> str:
    """Returns the names of the results that have a `drawn` cell; "" if all results have one."""
    shown = {cell.result for cell in drawn}
    cells = (cell for each in tables for cell in cell_conditions.read_conditions(each).values())
    if not shown or all(cell.result in shown for cell in cells):
        return ""
    return join_words(map(rename, sorted(shown)))


def count_largest_cells(tables: Sequence[RunTables]) -> int:
    """Counts the distinct cells that have the largest size."""
    different = {cell for each in tables for cell in cell_conditions.read_conditions(each).values()}
    sizes = [cell.nodes for cell in different]
    return sizes.count(max(sizes, default=0))


def split_by_size(arms: Sequence[ComparableRuns]) -> list[ComparableRuns]:
    """Splits each arm into one arm for each size that has healthy runs, the largest sizes first."""
    split = [arm.at_size(cell.nodes) for arm in arms for cell in arm.cells]
    return sorted((arm for arm in split if len(arm.valid_runs)), key=lambda arm: -arm.sizes[0])


def select_comparable(
    arms: Sequence[ComparableRuns], shown: Collection[str]
) -> tuple[list[ComparableRuns], int]:
    """Returns the arms that differ from the first arm of the largest size only in the settings
    `shown`, each at one size. Also returns the number of cells that are left out."""
    every = split_by_size(arms)
    kept = [arm for arm in every if not find_differences(every[0].cells + arm.cells, shown)]
    return kept, len(every) - len(kept)
