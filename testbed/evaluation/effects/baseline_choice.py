"""Chooses the baseline, which is the configuration that the ratios in a table refer to.

The baseline is normally a protocol. If only one protocol ran, it is the first value of a
non-numeric setting, or the first point of a random search. A comparison that a user claims, such as
`traffic <= 0.7 * push`, names its own baseline. `find_baselines` pairs the cells in both cases.
"""

from collections.abc import Callable, Sequence

from testbed.analysis.queries.cell_choice import has_protocol
from testbed.evaluation.effects.axes import BY_PROTOCOL, Grid, TableCell, group_by
from testbed.evaluation.rows import row_settings


def find_pairs(
    grid: Grid, cells: Sequence[TableCell], lacks: Callable[[TableCell], int]
) -> list[list[TableCell]]:
    """Returns [baseline, cell] for each cell that has a baseline under the same conditions.

    Among protocols, the baseline is the one that a user's claim names, or else the one with the
    most cells. A tie goes to the one with the fewest table columns that cannot be tested, which
    `lacks` counts for a cell."""
    # An axis is a varied setting, and `grid.series` yields the lists of cells to compare along it.
    # Only non-numeric axes and those of a random search have a baseline. In a random search, the
    # lowest value is paired with each other one, so several of these lists begin with one cell.
    pairwise_axes = (
        axis
        for axis in grid.axes
        if axis not in grid.numeric
        or any(
            len(group) > 1 for group in group_by(grid.series(axis, cells), lambda series: series[0])
        )
    )
    axis = (
        BY_PROTOCOL
        if len({cell.row["protocol"] for cell in cells}) > 1
        else next(pairwise_axes, "")
    )
    if not axis or not cells:
        return []
    shared = grid.list_settings_to_match(axis)
    # Each variant is a candidate for the baseline, with its cells under all conditions.
    variants = group_by(cells, lambda c: c.values(n for n in (axis, *grid.axes) if n not in shared))
    if axis == BY_PROTOCOL:
        variants.sort(
            key=lambda group: (
                not _is_claimed_baseline(group[0]),
                -len(group),
                sum(map(lacks, group)),
            )
        )
    elif axis in grid.numeric:
        variants.sort(key=lambda group: group[0].settings.get(axis, 0))
    baselines_by_conditions = {cell.values(shared): cell for cell in reversed(variants[0])}
    pairs = ([baselines_by_conditions.get(cell.values(shared), cell), cell] for cell in cells)
    return [
        [base, cell]
        for base, cell in pairs
        if base is not cell
        if base.row["protocol"] == cell.row["protocol"]
        or find_baselines(grid, cell, [BY_PROTOCOL], [base])
    ]


def find_baselines(
    grid: Grid, cell: TableCell, named: Sequence[str], candidates: Sequence[TableCell]
) -> list[TableCell]:
    """Returns the candidates that ran under the same conditions as `cell`, except for the `named`
    settings. If the protocol is one of these, its options may differ too, except for options that
    vary among the candidates."""
    if BY_PROTOCOL not in named:
        candidates = [each for each in candidates if each.row["protocol"] == cell.row["protocol"]]
    options = {*cell.row.get("options", ()), *row_settings.COMMON_OPTIONS}
    named_keys = {key.rpartition(".")[2] if key.startswith("protocol.") else key for key in named}
    # A size, network, fault or label (the name that a script gave its runs) is a compound setting:
    # it implies other settings, and the table may list the difference under one of their names. So
    # for each compound setting in `named`, the two cells may differ in one more setting.
    compound_keys = named_keys - {BY_PROTOCOL, "loss_ratio", *options}
    loss = set() if "label" in named_keys else {"loss_ratio"}
    conditions = {*grid.axes, *loss}
    if not compound_keys:
        conditions |= cell.settings.keys() - {"label", *row_settings.RUN_SETTING_NAMES}
    conditions = {
        c for c in conditions if c.removeprefix("protocol.") not in named_keys - compound_keys
    }
    must_match = {*row_settings.list_differing([each.settings for each in candidates]), *loss}
    must_match = {name for name in must_match if name.replace(" ", ".") not in named_keys}
    baselines = []
    for other in candidates:
        if not named_keys & {"label", "payload_bytes"} and _has_unequal_payloads(cell, other):
            continue
        unequal = conditions & {*row_settings.list_differing([cell.settings, other.settings])}
        further_differences = {
            name
            for name in unequal
            if BY_PROTOCOL not in named or name.removeprefix("protocol.") not in options
        }
        if not unequal & must_match and len(further_differences) <= len(compound_keys):
            baselines.append(other)
    return baselines


def _has_unequal_payloads(*cells: TableCell) -> bool:
    """Returns whether a script sent payloads of different sizes. An experiment file may give each
    protocol its own size on purpose, so only the rows of scripts ("live") are checked."""
    rows = (cell.row for cell in cells if cell.row.get("live"))
    return len({row.get("settings", {}).get("payload_bytes") for row in rows}) > 1


def _is_claimed_baseline(cell: TableCell) -> bool:
    baselines = (each["claim"]["baseline"] for each in cell.row.get("comparisons", ()))
    return any(has_protocol(text, cell.row["protocol"]) for text in baselines)


def find_settings(pairs: Sequence[Sequence[TableCell]]) -> row_settings.Settings:
    """Returns the settings that distinguish the baseline from the cells compared with it."""
    return {
        name: value
        for name, value in (pairs[0][0].settings.items() if pairs else ())
        if all(base.settings.get(name) == value for base, _ in pairs)
        and any(cell.settings.get(name, value) != value for _, cell in pairs)
    }
