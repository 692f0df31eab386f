"""Writes the lines that say that a result was measured in virtual time."""

from collections.abc import Iterable, Mapping, Sequence
from decimal import ROUND_CEILING, Context
from typing import Any

from testbed.analysis.queries import cell_conditions
from testbed.records.tables import RunTables


def describe_runs(tables: Sequence[RunTables]) -> list[str]:
    """Returns the lines that say that these runs skipped idle time. Runs in real time and
    simulations get none."""
    cells = [cell for each in tables for cell in cell_conditions.read_conditions(each).values()]
    return describe_cells(
        [cell.skips_idle_time for cell in cells], (each.health for each in tables)
    )


def describe_cells(skipping: Sequence[bool], health: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns the lines that say that cells skipped idle time. `skipping` has a flag for each cell,
    and `health` has the contents of the files `health.json`."""
    if not any(skipping):
        return []
    which = "" if all(skipping) else f" in {sum(skipping)} of {len(skipping)} cells"
    line = f"clock = skip{which}: real packets through the kernel, in virtual time"
    health = [*health]
    return [line, *describe_omitted_limits(health), *describe_fallbacks(health)]


def describe_omitted_limits(health: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns a line on the rate and queue limits that were not emulated, if there are any. Cells
    that came near a limit have no entry, because their runs are void."""
    health = [*health]
    cells = [cell for each in health for cell in each.get("limits_left_out", ())]
    if not cells:
        return []
    names = " and ".join(dict.fromkeys(name for cell in cells for name in cell["limits"]))
    findings = []
    if neglected_ms := max(cell["neglected_ms"] for cell in cells):
        busy_percent = 100 * max(cell["busy_ratio"] for cell in cells)
        findings += [
            f"a message would take at most {_round_up(neglected_ms)} ms longer",
            f"no link would be busy for over {_round_up(busy_percent)}% of a round",
        ]
    findings.append("no queue would overflow")
    scope = "in the valid runs, " if any(each.get("voided") for each in health) else ""
    return [f"clock = skip ignored {names}: {scope}{', '.join(findings)}"]


def _round_up(bound: float) -> str:
    """Formats a number, rounded up to two significant digits: 0.0121 is "0.013"."""
    return f"{Context(2, ROUND_CEILING).create_decimal(f'{bound:.9g}'):f}"


def get_validation_notes(manifest: Mapping[str, Any]) -> list[str]:
    return [*map(str, manifest.get("clock_notes") or ())]


def describe_fallbacks(health: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns a line for each reason why cells ran in real time although they were to skip idle
    time. Only earlier versions did that."""
    names: dict[str, list[str]] = {}
    for cell in (cell for each in health for cell in each.get("in_real_time", ())):
        names.setdefault(cell["reason"], []).append(cell["name"])
    return [
        f"{first}{f' and {len(more)} more of the cells' if more else ''}: repeated in real time, "
        f"because {reason}"
        for reason, (first, *more) in names.items()
    ]
