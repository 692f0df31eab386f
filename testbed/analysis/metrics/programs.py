"""Metrics that only external programs have: the memory and CPU time of a host's processes, and the
messages that the testbed relays for nodes written for Maelstrom.

The testbed measures memory and processor time every 2 s, so shorter runs have none.
"""

import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries import notes, streams
from testbed.experiment.programs.note_names import MEMORY, PROCESSOR
from testbed.records.tables import RunTables


@metric(unit="MB", needs=notes.has_notes)
def memory_mb(tables: RunTables) -> pd.Series[float]:
    """Mean memory use of a host's processes.

    Memory that several processes share is divided among them.
    """
    return notes.average_notes(tables, MEMORY)


@metric(unit="cores", needs=notes.has_notes)
def processor(tables: RunTables) -> pd.Series[float]:
    """Mean CPU use of a host's processes; 1 is one fully used core."""
    return notes.average_notes(tables, PROCESSOR)


@metric(unit="messages per multicast", needs=streams.has_streams, cost=True)
def exchanged_per_message(tables: RunTables) -> pd.Series[float]:
    """Messages between nodes, including replies.

    Missing for programs, except for nodes that were written for Maelstrom.
    """
    return streams.count_exchanged_messages(tables)
