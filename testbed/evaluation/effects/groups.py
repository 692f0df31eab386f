"""Finds the cells of a run directory that a user names for `compare`: `push`, or `fan_out=2`."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from agents.options import suggest_names
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.cell_choice import text_matches_value
from testbed.errors import UsageError
from testbed.evaluation.rows import (
    cell_summary,
    row_settings,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.records.tables import RunTables


def choose_group(tables: RunTables, name: str) -> Group:
    """Returns the cells of a protocol, or the cells with `SETTING=VALUE`. Raises `UsageError` if
    there are none."""
    setting, equals, text = (part.strip() for part in name.partition("="))
    if not equals:
        known = sorted(set(tables.runs["protocol"]))
        if name not in known:
            raise UsageError(f"the run has no protocol {name}; {suggest_names(name, known)}")
        return Group(name, tables, name)
    rows = cell_summary.summarize_cells(tables)
    # A text such as `access` is there as a whole, and also as its numbers: `access.delay_ms`.
    settings = [
        {
            key.replace(" ", "."): value
            for key, value in (row["parameters"] | row["fault_settings"] | own).items()
        }
        for row, own in zip(rows, row_settings.find_all_differences(rows), strict=True)
    ]
    varied = row_settings.list_differing([{key: str(own[key]) for key in own} for own in settings])
    # `--set` also takes longer keys, such as `protocol.push.fan_out` and `run.check_ms`.
    ends = (setting, ".".join(setting.split(".")[-2:]))
    key = next((end for end in ends if end in varied), setting.rpartition(".")[2])
    if key not in varied:
        remedy = suggest_names(setting, varied) if varied else "it has only one cell"
        raise UsageError(f"{name}: the run did not vary {setting}; {remedy}{advise_label(rows)}")
    having = [(row, own[key]) for row, own in zip(rows, settings, strict=True) if key in own]
    cells = [
        row["cell"]
        for row, value in having
        if text_matches_value(text, value)
        or (key == "faults" and text_matches_value(text, row["faults"]))
    ]
    if not cells:
        values = dict.fromkeys(row_settings.format_value(value) for _, value in having)
        raise UsageError(f"{name}: the run has no such cell; choose from {', '.join(values)}")
    return Group(f"{key} = {text}", tables, cells=cells)


LABEL_ADVICE = 'to tell a script\'s conditions apart, give each save a label, as in label="idle"'


def advise_label(rows: Sequence[Row]) -> str:
    """Returns the end of an error about an unknown setting; "" unless a script made the rows."""
    return f"; {LABEL_ADVICE}" if any(row.get("live") for row in rows) else ""


@dataclass(frozen=True)
class Group:
    """Runs of one directory: all of them, those of one protocol, or those of some cells."""

    name: str
    tables: RunTables
    protocol: str = ""
    cells: Collection[int] | None = None

    def has(self, cell: int) -> bool:
        """Returns whether the cell with that index belongs to the group."""
        is_chosen = self.cells is None or cell in self.cells
        return is_chosen and self.protocol in (
            "",
            cell_conditions.read_conditions(self.tables)[cell].protocol,
        )
