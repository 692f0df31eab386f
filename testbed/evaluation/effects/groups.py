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
    # A compound setting such as `access` can be selected by its whole text, and also by each of its
    # numeric fields, such as `access.delay_ms`.
    settings = [
        {
            key.replace(" ", "."): value
            for key, value in (row["parameters"] | row["fault_settings"] | cell_settings).items()
        }
        for row, cell_settings in zip(rows, row_settings.find_all_differences(rows), strict=True)
    ]
    varied = row_settings.list_differing(
        [{key: str(cell_settings[key]) for key in cell_settings} for cell_settings in settings]
    )
    # `--set` also takes longer keys, such as `protocol.push.fan_out` and `run.round_s`.
    key_candidates = (setting, ".".join(setting.split(".")[-2:]))
    key = next(
        (candidate for candidate in key_candidates if candidate in varied),
        setting.rpartition(".")[2],
    )
    if key not in varied:
        remedy = suggest_names(setting, varied) if varied else "it has only one cell"
        raise UsageError(f"{name}: the run did not vary {setting}; {remedy}{advise_label(rows)}")
    rows_and_values = [
        (row, cell_settings[key])
        for row, cell_settings in zip(rows, settings, strict=True)
        if key in cell_settings
    ]
    cells = [
        row["cell"]
        for row, value in rows_and_values
        if text_matches_value(text, value)
        or (key == "faults" and text_matches_value(text, row["faults"]))
    ]
    if not cells:
        values = dict.fromkeys(row_settings.format_value(value) for _, value in rows_and_values)
        raise UsageError(f"{name}: the run has no such cell; choose from {', '.join(values)}")
    return Group(f"{key} = {text}", tables, cells=cells)


LABEL_ADVICE = 'to tell a script\'s conditions apart, give each save a label, as in label="idle"'


def advise_label(rows: Sequence[Row]) -> str:
    """Returns advice to append to an error about an unknown setting; "" unless a script made the
    rows. A *save* is one call of `gossip.save` in that script."""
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
