"""Chooses, names and orders the recorded multicasts that a report replays as animations."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import zip_longest

from testbed.claims.rules import three_levels
from testbed.evaluation.effects import varied
from testbed.evaluation.rows import cell_summary, figures
from testbed.evaluation.rows.cell_row import Row
from testbed.records.tables import RunTables
from testbed.reports.html import epidemics
from testbed.reports.html.epidemic_model import Epidemic

MAX_REPLAYS, MAX_HOSTS = 12, 6000
"""The maximum number of replays on a page, and of hosts in all of them together. With more, the
page would open slowly."""


@dataclass(frozen=True)
class Replay:
    """One recorded multicast (an epidemic). `name` gives its protocol and conditions."""

    name: str
    experiment: str
    simulated: bool
    epidemic: Epidemic


def interleave_replays(
    tables: Sequence[RunTables],
    summaries: Sequence[Sequence[Row]],
    names: Sequence[str],
    *,
    validated: bool,
) -> list[Replay]:
    """Returns the replays of all experiments, in the order of the page. `validated` says whether
    the page reports on `testbed validate`."""
    # Alternate between the experiments, so that none of them fills the page.
    turns = zip_longest(
        *(list_replays(*each) for each in zip(tables, summaries, names, strict=True))
    )
    replays = [replay for turn in turns for replay in turn if replay is not None]
    if validated:
        # Start with the experiment that spreads a multicast on the three-level hierarchy.
        replays.sort(key=lambda replay: replay.experiment != three_levels.SPREAD)
    return replays


def limit_replays(replays: Sequence[Replay]) -> list[Replay]:
    """Returns as many of the first replays as a page can show without becoming slow."""
    shown, host_count = [], 0
    for replay in replays[:MAX_REPLAYS]:
        host_count += replay.epidemic.nodes
        if host_count <= MAX_HOSTS:
            shown.append(replay)
    return shown


def list_replays(tables: RunTables, rows: Sequence[Row], experiment: str) -> list[Replay]:
    """Returns the replays of a run directory, named after their cells. One run that missed
    hosts comes first. Typical runs follow, starting with the loss ratios of the main cells (those
    that the result's summary sentence describes), and with the best protocols among these cells."""
    names = cell_summary.make_row_labels(rows)
    cells = {row["cell"]: (name, row) for name, row in zip(names, rows, strict=True)}
    main_cells = varied.find_main_cells(rows)
    main_rows = main_cells.rows if main_cells else []
    main_losses = {row["loss_ratio"] for row in main_rows}
    best_cells = {row["cell"] for row in figures.choose_summary_figures(rows).best(main_rows)}
    ranked: list[tuple[tuple[float, ...], Replay]] = []
    has_failed_run = False
    for epidemic in epidemics.make_epidemics(tables, with_failed=True):
        name, row = cells[epidemic.cell]
        if loss := row["loss_ratio"]:
            name += f", {loss:.0%} loss"
        is_failed = epidemic.failed_runs > 0
        if is_failed:
            name += ", a run that missed hosts"
        # The first failed run comes first. The others come last, to leave room for typical runs.
        group = 1
        if is_failed:
            group = 2 if has_failed_run else 0
            has_failed_run = True
        rank = group, loss not in main_losses, epidemic.cell not in best_cells, float(loss)
        ranked.append((rank, Replay(name, experiment, tables.evidence == "simulated", epidemic)))
    return [replay for _, replay in sorted(ranked, key=lambda pair: pair[0])]
