"""Core packets per round during one multicast, against N, for programs and protocols.

A program also sends packets when nobody multicasts. A second panel shows this part. Beside a
program without a period, the first panel has the packets of a whole multicast.
"""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.queries import program_runs
from testbed.analysis.queries.load import added_load
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection

TITLE = "packets through the core router while the message spreads"
NEEDS = "it needs dissemination runs of a program, such as `testbed run latency --protocol serf`"
CLAIMS: tuple[str, ...] = ()
BUSY, IDLE = "core_packets_per_round", "idle_core_packets_per_round"


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not any(program_runs.get_programs(each) for each in tables):
        return None
    cells = [cell for cell in general.cells_of(tables) if BUSY in cell.row]
    if not cells:
        return None
    # Without a period, a rate would only say how fast the multicasts followed one another.
    busy = BUSY if all(cell.row["has_period"] for cell in cells) else added_load.METRIC
    view = general.View(y=selection.select_measured(cells, (busy, IDLE)) or (BUSY,))
    return general.draw(cells, view, title=TITLE, note=_describe_round_lengths(tables))


def _describe_round_lengths(tables: Sequence[RunTables]) -> str:
    """Returns a sentence with the length of a round for each protocol."""
    periods = []
    for protocol in selection.list_protocols(tables):
        rounds = [t.runs.loc[t.runs["protocol"] == protocol, "round_s"].unique() for t in tables]
        lengths = sorted({round(float(s), 3) for each in rounds for s in each})
        span = f"{lengths[0]:g}" if len(lengths) == 1 else f"{lengths[0]:g} to {lengths[-1]:g}"
        periods.append(f"{protocol} {span} s")
    return f"Length of a round: {', '.join(periods)}."
