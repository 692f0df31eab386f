"""The load of a network without a core: the traffic between its top-level groups."""

import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries import streams
from testbed.analysis.queries.load.between_groups import compute_batch_loads, lacks_core
from testbed.records.tables import RunTables

_WORDS = "load between groups"


@metric(
    unit="packets per period and run",
    of="batch",
    needs=lacks_core,
    words=_WORDS,
    head="between groups per round",
    axis_unit="packets per round",
    shown_in={"rounds": 61},
)
def between_groups_packets_per_round(tables: RunTables) -> pd.Series[float]:
    """Packets that leave their top-level group, in a network without a core; each counts once.

    Missing outside `window_rounds`.
    """
    return compute_batch_loads(tables)["packets_per_round"]


@metric(
    unit="packets per multicast",
    of="batch",
    needs=lacks_core,
    words=_WORDS,
    head="between groups per multicast",
    shown_as="packet{s} per multicast between groups",
    axis_unit="packets per multicast",
    shown_in={"programs": 51},
    cost=True,
)
def between_groups_packets_per_multicast(tables: RunTables) -> pd.Series[float]:
    """Packets that leave their top-level group per multicast, in a network without a core.

    A program's single multicast is counted without the idle traffic. Missing for saturated runs.
    """
    return compute_batch_loads(tables)["packets_per_multicast"]


@metric(
    unit="Mbit per second",
    of="batch",
    needs=lacks_core,
    words=_WORDS,
    head="Mbit/s between groups",
    shown_as="Mbit/s",
    axis_unit="Mbit/s",
)
def between_groups_mbit_per_second(tables: RunTables) -> pd.Series[float]:
    """The packets of `between_groups_packets_per_round` in Mbit/s, including IP headers."""
    round_s = tables.batches["cell"].map(tables.runs.groupby("cell")["round_s"].mean())
    return 8e-6 * compute_batch_loads(tables)["bytes_per_round"] / round_s.astype(float)


@metric(
    unit="bytes per second",
    of="batch",
    needs=lacks_core,
    words=_WORDS,
    head="B/s between groups",
    axis_unit="bytes per second",
    shown_in={"detectors": 81},
)
def between_groups_bytes_per_second(tables: RunTables) -> pd.Series[float]:
    """Bytes per second that leave their top-level group in a stream, including IP headers."""
    return (between_groups_mbit_per_second.compute(tables) / 8e-6).where(
        streams.is_stream_batch(tables)
    )
