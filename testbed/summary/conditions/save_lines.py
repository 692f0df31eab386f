"""Writes the lines on a script's saves: their common label, or a warning if saves share a row
although they differ."""

from collections.abc import Iterator

from testbed.analysis.queries import cell_conditions
from testbed.evaluation.effects.differing_saves import find_differing_saves
from testbed.evaluation.effects.groups import LABEL_ADVICE
from testbed.evaluation.rows import figures, row_settings
from testbed.records.tables import RunTables


def describe_saves(tables: RunTables) -> Iterator[str]:
    """Yields a line with the label that all saves of a script share, and a warning if saves in one
    row differ significantly. Yields nothing for an experiment."""
    if not (runs_before := tables.manifest.get("script", {}).get("runs_before")):
        return
    cells = cell_conditions.read_conditions(tables)
    label, *other_labels = {cell.label for cell in cells.values()}
    if label is not None and not other_labels:  # then the table has no column for it
        yield f"label:   {label}"
    if difference := find_differing_saves(tables, runs_before):
        _, index, metric, saves = difference
        settings = row_settings.find_varied([*map(row_settings.make_naming_row, cells.values())])
        own = settings[[*cells].index(index)]
        row = row_settings.format_settings(
            {name: own[name] for name in row_settings.list_differing(settings) if name in own}
        )
        yield (
            f"saves {saves[0]} and {saves[1]} differ significantly in "
            f"{figures.figure(metric).head}, but share one row{f' ({row})' if row else ''}; "
            f"{LABEL_ADVICE}"
        )
