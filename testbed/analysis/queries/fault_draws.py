"""Finds the runs that shared one random draw: of faults, of a program's start, or of a script's
seed. Together they are one sample.

More runs with the same dead hosts say nothing about other dead hosts, and the same holds for the
neighbours that a program chooses when it starts. Runs share faults in real time, in validations,
and in results of older versions. A script's runs share a seed if it gives the same one to several
calls of `start_gossip`.
"""

from collections.abc import Iterable
from typing import Any
from weakref import WeakKeyDictionary

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables


def are_shared(tables: RunTables) -> bool:
    """Returns whether any runs of a directory shared one random draw."""
    return bool(_find_first_runs(tables))


def label_runs(tables: RunTables, runs: Iterable[int]) -> list[int]:
    """Returns a label for each of these run numbers. Runs have the same label if they shared a
    random draw."""
    first_runs = _find_first_runs(tables)
    return [first_runs.get(run, run) for run in runs]


def count_shared(tables: RunTables, runs: Iterable[int]) -> int:
    """Returns the number of random draws among these runs; 0 if no two of them shared one."""
    if not are_shared(tables):
        return 0
    labels = label_runs(tables, set(runs))
    draws = len(set(labels))
    return draws if draws < len(labels) else 0


def is_program_start(cell: Conditions) -> bool:
    """Returns whether the draw that a cell's runs may share is a program's start."""
    return cell.is_program and not any(fault.is_random for fault in cell.faults)


def find_cells_with_repeated_seeds(tables: RunTables) -> set[int]:
    """Returns the cells in which valid runs from several calls of `start_gossip` share a seed."""
    origins = tables.manifest.get("script", {}).get("origins")
    if not origins:
        return set()
    runs = tables.valid_runs()
    gossips = runs["run"].map({each["run"]: each["gossip"] for each in origins})
    counts = gossips.groupby([runs["cell"], runs["seed"]]).transform("nunique")
    return {*runs["cell"][counts > 1]}


def describe_repeated_seeds(runs: int, seeds: int) -> str:
    """Says that a script's runs had too few seeds, and names the remedy."""
    count = f"{seeds} seeds" if seeds > 1 else "one seed"
    return f"the {runs} runs had only {count}; pass a different seed to each start_gossip"


def describe_shortage(runs: int, draws: int, *, of_program: bool = False) -> str:
    """Says that the runs had too few draws of their faults, or too few starts `of_program`, and
    names the remedy."""
    if of_program:
        starts = f"{draws} starts" if draws > 1 else "one start"
        return f"the {runs} runs had only {starts} of the program; raise repeats"
    shared = f"{draws} draws" if draws > 1 else "one random draw"
    return f"the {runs} runs had only {shared} of their faults; set concurrent = 1"


_cache: WeakKeyDictionary[RunTables, dict[int, int]] = WeakKeyDictionary()


def _find_first_runs(tables: RunTables) -> dict[int, int]:
    """Maps each run that reused a draw to the first run with that draw."""
    if tables in _cache:
        return _cache[tables]
    cells = cell_conditions.read_conditions(tables)
    latest: dict[int, tuple[Any, int]] = {}
    first_runs: dict[int, int] = {}
    if "program_start" in tables.runs:
        for _, group in tables.runs.groupby(["cell", "boot", "program_start"])["run"]:
            first, *others = group.tolist()
            first_runs |= dict.fromkeys(others, first)
    if "script" in tables.manifest:
        # The parts of a load have one seed too, but `independent_runs` merges those.
        spreads = tables.runs[tables.runs["kind"] != "saturated"]
        for _, group in spreads.groupby(["cell", "seed"])["run"]:
            first, *others = group.tolist()
            first_runs |= dict.fromkeys(others, first)
    for timeline in tables.manifest.get("timelines", ()):
        index, runs = timeline.get("cell"), timeline["runs"]
        if not (runs and index in cells and any(f.is_random for f in cells[index].faults)):
            continue
        # A batch may have run in several parts, each with an entry of its own.
        key = timeline.get("draw", runs)
        if index not in latest or latest[index][0] != key:
            latest[index] = key, runs[0]
        _, first = latest[index]
        first_runs |= {run: first for run in runs if run != first}
    _cache[tables] = first_runs
    return first_runs
