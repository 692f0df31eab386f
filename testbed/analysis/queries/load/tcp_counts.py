"""The packets on the hosts' links in simulated runs over TCP, with ACKs and retransmissions."""

import pandas as pd

from agents import tcp_notes
from testbed.analysis.queries import cell_conditions, notes
from testbed.analysis.queries.by_run import get_run_column
from testbed.records.tables import RunTables


def _is_over_tcp(tables: RunTables) -> pd.Series[bool]:
    """Returns whether each run went over TCP."""
    cells = [
        index for index, cell in cell_conditions.read_conditions(tables).items() if cell.over_tcp
    ]
    return (
        get_run_column(tables, "cell").isin(cells)
        if cells
        else pd.Series(False, tables.runs["run"])
    )


def count_link_bytes(
    tables: RunTables, direction: str, datagrams: pd.Series[float]
) -> pd.Series[float]:
    """Returns, by run, the bytes on all hosts' links in a `direction`, such as sent or received.
    Runs over TCP use their TCP counters; other runs keep their value in `datagrams`."""
    over_tcp = _is_over_tcp(tables)
    if not over_tcp.any():
        return datagrams
    return datagrams.mask(
        over_tcp, notes.sum_notes(tables, tcp_notes.format_note_name(direction, "bytes"))
    )


def sum_access_link_traffic(tables: RunTables, runs: pd.Series[int], hosts: int) -> pd.DataFrame:
    """Returns the packets and bytes on the hosts' links, summed over some runs over TCP. Each host
    has a row for its way out, and then one for its way in."""
    events = tables.events[(tables.events["event"] == "note") & tables.events["run"].isin(runs)]

    def sum_notes(unit: str, *directions: str, data: bool = False) -> pd.Series[float]:
        traffic = pd.Series(0.0, range(2 * hosts))
        for row, direction in enumerate(directions):
            counts = notes.named(events, tcp_notes.format_note_name(direction, unit, data=data))
            sums = counts["value"].groupby(2 * counts["host"].astype(int) + row).sum()
            traffic = traffic.add(sums, fill_value=0)
        return traffic

    frame, both = pd.DataFrame(), (tcp_notes.SENT, tcp_notes.RECEIVED)
    for unit in tcp_notes.UNITS:
        frame[unit], frame[f"data_{unit}"] = (
            sum_notes(unit, *both),
            sum_notes(unit, *both, data=True),
        )
        frame[f"control_{unit}"] = frame[unit] - frame[f"data_{unit}"]
        frame[f"backlog_{unit}"] = sum_notes(unit, tcp_notes.BACKLOG) / len(runs)
    return frame
