"""Writes the lines about a script's *saves*, which are its calls of `Gossip.save()`.

Each save adds runs to the result, and may give them a label. Saves with the same settings and label
are pooled in one row of the results table, so the user is warned if their measurements differ.
"""

from collections.abc import Iterable, Iterator

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import recording
from testbed.evaluation.effects.differing_saves import find_differing_saves
from testbed.evaluation.effects.groups import LABEL_ADVICE
from testbed.evaluation.rows import figures, row_settings
from testbed.records.tables import RunTables
from testbed.spelling import join_or_count

_MOST_CHANGES = 3
"""The maximum number of faults and link changes to list. More would not fit into two lines."""


def describe_sources(cells: Iterable[Conditions]) -> str:
    """Names the hosts at which a script has started all multicasts of a cell, as in `h1 for all
    multicasts`. Returns "" if the source varies in every cell, as it does in an experiment."""
    sources = [cell.source_host for cell in cells if cell.run.kind == "dissemination"]
    if not (fixed := [*filter(None, sources)]):
        return ""
    if len({*sources}) == 1:
        return f"{fixed[0]} for all multicasts"
    hosts = join_or_count([*dict.fromkeys(fixed)], "hosts")
    scope = f"{len(fixed)} of {len(sources)} configurations"
    return f"fixed in {'each configuration' if all(sources) else scope} ({hosts})"


def describe_saves(tables: RunTables) -> Iterator[str]:
    """Yields a line with the label that all saves of a script share, one with a fixed source, one
    with the faults and link changes, and a warning if saves in one row differ significantly. Yields
    nothing for an experiment."""
    # For each save, `runs_before` has the number of the last run that was stored before it.
    if not (runs_before := tables.manifest.get("script", {}).get("runs_before")):
        return
    cells = cell_conditions.read_conditions(tables)
    label, *other_labels = {cell.label for cell in cells.values()}
    if label is not None and not other_labels:  # then the table has no column for it
        yield f"label:   {label}"
    if sources := describe_sources(cells.values()):
        yield f"source:  {sources}"
    # A "gossip" lasts from one call of `start_gossip` until its agents stop.
    if changes := recording.describe_changes(recording.list_gossips(tables), _MOST_CHANGES):
        yield f"changes: {changes}"
    if difference := find_differing_saves(tables, runs_before):
        _, cell_index, metric, saves = difference
        # Name the row by the settings in which it differs from the other rows.
        settings = row_settings.find_varied([*map(row_settings.make_naming_row, cells.values())])
        cell_settings = settings[[*cells].index(cell_index)]
        row = row_settings.format_settings(
            {
                name: cell_settings[name]
                for name in row_settings.list_differing(settings)
                if name in cell_settings
            }
        )
        yield (
            f"saves {saves[0]} and {saves[1]} differ significantly in "
            f"{figures.make_figure(metric).head}, but share one row{f' ({row})' if row else ''}; "
            f"{LABEL_ADVICE}"
        )
