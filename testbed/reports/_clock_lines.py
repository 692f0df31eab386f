"""The lines in which a result says that its hosts skipped idle time."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from testbed.analysis.queries import cell_conditions
from testbed.records.tables import RunTables


def of_runs(tables: Sequence[RunTables]) -> list[str]:
    """No lines for real time and for simulations."""
    cells = [cell for each in tables for cell in cell_conditions.of(each).values()]
    return of_cells([cell.skips_idle_time for cell in cells], (each.health for each in tables))


def of_cells(skipping: Sequence[bool], health: Iterable[Mapping[str, Any]]) -> list[str]:
    """The same from whether each cell skips, and the documents `health.json`."""
    if not any(skipping):
        return []
    which = "" if all(skipping) else f" in {sum(skipping)} of {len(skipping)} cells"
    line = f"clock = skip{which}: routes, losses and counts are the kernel's; times are computed"
    return [line, *fallbacks(health)]


def of_validation(manifest: Mapping[str, Any]) -> list[str]:
    return [*map(str, manifest.get("clock_notes") or ())]


def fallbacks(health: Iterable[Mapping[str, Any]]) -> list[str]:
    """A line for each reason why cells that were to skip ran in real time. Only earlier
    versions did that."""
    names: dict[str, list[str]] = {}
    for cell in (cell for each in health for cell in each.get("in_real_time", ())):
        names.setdefault(cell["reason"], []).append(cell["name"])
    return [
        f"{first}{f' and {len(more)} more of the cells' if more else ''}: repeated in real time, "
        f"because {reason}"
        for reason, (first, *more) in names.items()
    ]
