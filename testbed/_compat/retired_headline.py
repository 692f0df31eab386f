"""The records from which earlier versions made a headline. Nothing here uses them; `compared` fills
them from `testbed.analysis.summaries.figures` and `varied`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from testbed.analysis.metrics._registry import shown_in
from testbed.analysis.summaries import figures, varied
from testbed.analysis.summaries.figures import Mean, Row
from testbed.analysis.summaries.wording import NAMED


@dataclass(frozen=True)
class Subject:
    """The metrics and phrases with which a headline describes one kind of runs."""

    share: str
    """The metric for how much arrived."""
    times: Mapping[str, str]
    """Metrics for the time that it took, with their units; the first that all rows have counts."""
    costs: Mapping[str, str]
    """Metrics for what it cost, in the same way."""
    did: str
    """What a protocol did, with places for the share and the hosts."""
    failed: str
    """What it did not do if the share is not 1."""
    load: str = "traffic"
    """Its cost in a word, if that is not `MESSAGES`."""


MESSAGES = "messages a host"
SUBJECTS = {
    "seconds_to_conviction": Subject(
        share="noticed",
        times={"seconds_to_conviction": "seconds"},
        costs={"false_convictions": "false alarms a run"},
        did="told {} {} of a death",
        failed="tell everybody",
        load="false alarms",
    ),
    "misled": Subject(
        share="misled",
        times={},
        costs={},
        did="kept the right data on {} {}",
        failed="keep the right data everywhere",
    ),
    "outdated": Subject(
        share="outdated",
        times={"rounds_to_agreement": "rounds", "rounds_to_all": "rounds", "t_last": "rounds"},
        costs={
            "core_packets_per_message": "packets an update through the core",
            "traffic": MESSAGES,
        },
        did="left the right data on {} {}",
        failed="leave the right data everywhere",
        load="packets through the core",
    ),
    "delivery_ratio": Subject(
        share="delivery_ratio",
        times={"t_last": "rounds", "seconds_to_last": "seconds"},
        costs={"core_packets_per_message": "packets a multicast through the core"},
        did="delivered {} multicasts to {}",
        failed="deliver everything",
        load="packets through the core",
    ),
    "residue": Subject(
        share="residue",
        times={"rounds_to_all": "rounds", "seconds_to_all": "seconds"},
        costs={
            "traffic": MESSAGES,
            "added_core_packets": "packets a multicast through the core",
            "core_packets_per_round": "packets a round",
        },
        did="reached {} {}",
        failed="reach everybody",
        load="packets through the core",
    ),
}
"""By a metric that only this kind of runs has. A run belongs to the first kind that fits."""
MISSED = ("misled", "outdated", "residue")
"""Shares of the hosts for which something went wrong."""
IN_SECONDS = {"rounds_to_all": "seconds_to_all", "t_last": "seconds_to_last"}
"""The metrics that stand for times in rounds if protocols forward at once."""
SHOWN = shown_in("rounds")
SHOWN_AT_ONCE = shown_in("at_once")
SHOWN_OF_MEMBERS = shown_in("members")
SHOWN_OF_PROGRAMS = shown_in("programs")
SHOWN_OF_STREAMS = shown_in("stream")
SHOWN_OF_THEIR_STREAMS = shown_in("program_stream")
MS = "ms"
SCALED = {
    each.metric: (each.head, each.factor)
    for each in map(
        figures.figure,
        (
            *("median_stable_latency", "max_stable_latency", "median_to_last", "longest_to_last"),
            *("seconds_to_p50", "seconds_to_p95", "sent_bytes", *figures.BUSIEST.values()),
        ),
    )
}
"""Metrics that a table shows in another unit or words: the head of the column, and the factor."""


@dataclass(frozen=True)
class Alternative:
    """One of the protocols or conditions that a run compares: what it brings, and what it costs."""

    name: str
    row: Row
    share: float
    time: Mean
    cost: Mean

    @property
    def hosts(self) -> str:
        # A run only has to reach the hosts that are up and connected at its end.
        kinds = self.row["faults"].split()
        left = "survivors of " if "kill" in kinds else "honest nodes of " if "drop" in kinds else ""
        return f"{left}{self.row['nodes']:,} hosts"

    def beats(self, other: Alternative) -> bool:
        """Returns whether this alternative is better than the other in share, time or cost, and
        worse in none."""
        mine, theirs = ((-way.share, way.time.value, way.cost.value) for way in (self, other))
        return mine != theirs and all(a <= b for a, b in zip(mine, theirs, strict=True))


@dataclass(frozen=True)
class Compared:
    """The alternatives that a run compares under the same conditions."""

    ways: list[Alternative]
    subject: Subject
    time: str
    """The metric of the times; "" if there is none."""
    unit: str
    """The unit of the times."""
    price: str
    """The unit of the costs; "" if they are unknown."""
    loss: float | None
    """The loss that all ways have; None if they differ in it."""
    first: Mean
    """The time at the smallest size, of a single way."""
    fewest: int

    @property
    def best(self) -> list[Alternative]:
        """The alternatives that no other one beats."""
        return [way for way in self.ways if not any(other.beats(way) for other in self.ways)]


def compared(rows: Sequence[Row], swept: Sequence[str] = ()) -> Compared | None:
    """Returns the alternatives that the rows of a summary compare; None if no run can be judged."""
    cells, said = varied.find_main_cells(rows, swept), figures.of(rows)
    if cells is None or said.topic is None:
        return None
    shown = cells.rows[-1:] if cells.setting == "nodes" else cells.rows
    subject = next((s for s in SUBJECTS.values() if s.share == said.topic.metric), None)
    time = said.time or figures.figure("")
    cost = said.cost or figures.figure("" if subject else said.topic.metric)
    ways = [
        Alternative(
            f"{name} {value}".strip() if shown[1:] else name,
            row,
            said.share(row) if subject else 1.0,
            time.mean(row),
            cost.mean(row),
        )
        for name, value, row in zip(cells.names, cells.values, shown, strict=False)
    ]
    losses = {float(row["loss_ratio"]) for row in shown}
    return Compared(
        ways=ways,
        subject=subject or SUBJECTS["residue"],
        time=time.metric,
        unit=time.plural,
        price=cost.plural,
        loss=losses.pop() if len(losses) == 1 else None,
        first=time.mean(cells.rows[0]),
        fewest=cells.rows[0]["nodes"],
    )


def by_loss(rows: Sequence[Row], swept: Sequence[str] = ()) -> list[varied.Varied]:
    """Returns a series over the loss for each protocol, at the largest size; empty unless there are
    a few protocols, and at least as many losses."""
    named = [
        pair
        for pair in zip(varied.label_rows(rows, swept), rows, strict=True)
        if figures.has_result(pair[1])
    ]
    variants = [*dict.fromkeys(name for name, _ in named)]
    if not 1 < len(variants) <= NAMED:
        return []
    own_sizes = ({row["nodes"] for name, row in named if name == each} for each in variants)
    if not (sizes := sorted(set.intersection(*own_sizes))):
        return []
    series = []
    for variant in variants:
        cells = varied.find_main_cells(
            [row for name, row in named if (name, row["nodes"]) == (variant, sizes[-1])]
        )
        if cells is None or cells.setting != "loss_ratio" or len(cells.rows) < len(variants):
            return []
        series.append(replace(cells, names=[variant] * len(cells.rows)))
    return series
