"""Names the clock, real or virtual, that some emulated runs used."""

from collections.abc import Iterable

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables


def name_cell_clocks(cells: Iterable[Conditions]) -> str:
    """Returns "real", "skip" or "real and skip"; "" if no cell ran on hosts."""
    return " and ".join(sorted({cell.run.clock for cell in cells if cell.evidence == "emulated"}))


def name_run_clocks(tables: Iterable[RunTables]) -> str:
    return name_cell_clocks(
        cell for each in tables for cell in cell_conditions.read_conditions(each).values()
    )


def make_clock_field(cells: Iterable[Conditions]) -> dict[str, str]:
    """Returns the field `clock` for a row of a table; empty if no cell ran on hosts."""
    clock = name_cell_clocks(cells)
    return {"clock": clock} if clock else {}
