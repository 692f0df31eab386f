"""Builds the tables of a validation's main results: latency, core load and fault tolerance.

They are data for the terminal, the HTML report and the published pages. The figures come from the
protocols' code, emulated if possible, and never from a model or from unreliable runs.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from testbed.analysis.queries.load.cost_period import SATURATED
from testbed.claims.rules.three_levels import CLAIM as HIERARCHY
from testbed.spelling import join_or_count
from testbed.summary.verdicts import wording
from testbed.verdicts import claim_standing
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.verdict import Verdict

CLOCKS = {"real": "real time", "skip": "virtual time", "real and skip": "real and virtual time"}


class Topic(NamedTuple):
    name: str
    heading: str
    by_size: bool
    """Whether its figures are means at each size, or one factor for all sizes."""


_LATENCY = Topic("latency", "Rounds to reach every host", True)
LOAD = Topic("core load", f"Core router packets per round {SATURATED}", True)
_FAULTS = Topic(
    "fault tolerance", "Rounds for the same reliability, compared with no failures", False
)


class _Entry(NamedTuple):
    topic: Topic
    claim: str
    part: str
    label: str
    prediction: str
    constant_part: str = ""
    """The part of the claim whose predicted value is added to the label."""


_ENTRIES = (
    _Entry(_LATENCY, "C1", "form", "push", "O(log N)"),
    _Entry(_LATENCY, "C12", "time: form", "topology-aware", "O(log N)"),
    _Entry(LOAD, "C11", "form", "push", "O(N)"),
    _Entry(LOAD, "C12", "load: form", "topology-aware", "O(1)", "load: constant"),
    _Entry(_FAULTS, "C5", "same reliability", "push, 50% packet loss", "about 2"),
    _Entry(_FAULTS, "C6", "same reliability", "push, 50% of hosts down", "about 2"),
    _Entry(_LATENCY, HIERARCHY, "latency: push", "push", "O(log N)"),
    _Entry(_LATENCY, HIERARCHY, "latency: topology-aware", "topology-aware", "O(log N)"),
    _Entry(LOAD, HIERARCHY, "core load: push", "push", "O(N)"),
    _Entry(LOAD, HIERARCHY, "core load: topology-aware", "topology-aware", "O(1)"),
)
LEADING_CLAIMS = ("C1", "C11", "C12", HIERARCHY, "C5", "C6")
"""The claims of the tables, in the order in which the report shows their evidence."""
_Found = tuple[_Entry, Standing, Verdict]


@dataclass(frozen=True)
class ResultRow:
    verdict: Verdict
    label: str
    figures: list[str]
    prediction: str
    status: str

    @property
    def number(self) -> str:
        """The number of the claim; "" for the hierarchy, which its table's heading names."""
        return "" if self.verdict.claim == HIERARCHY else self.verdict.claim


@dataclass(frozen=True)
class Section:
    topic: Topic
    heading: str
    rows: list[ResultRow]


@dataclass(frozen=True)
class NetworkTable:
    heading: str
    sizes: list[int]
    sections: list[Section]


@dataclass(frozen=True)
class MainResults:
    networks: list[NetworkTable]
    method: list[str]
    """Sentences on how the figures were measured."""

    @property
    def sections(self) -> list[Section]:
        return [section for network in self.networks for section in network.sections]

    @property
    def claims(self) -> set[str]:
        return {row.verdict.claim for section in self.sections for row in section.rows}


def tabulate_main_results(standings: Sequence[Standing]) -> MainResults:
    """Returns a table for the hierarchy and one for the numbered claims, each only if one of its
    claims has a usable figure."""
    found = [
        (entry, standing, row)
        for entry in _ENTRIES
        for standing in standings
        if standing.id == entry.claim
        for row in _select_verdicts(entry, standing)
    ]
    verdicts = [row for *_, row in found]
    names_evidence = len({*map(describe_evidence, verdicts)}) > 1
    numbered = [each for each in found if each[0].claim != HIERARCHY]
    of_hierarchy = [each for each in found if each[0].claim == HIERARCHY]
    networks = [_make_table(each, names_evidence) for each in (of_hierarchy, numbered) if each]
    return MainResults(networks, [*_describe_method(verdicts)])


def _make_table(found: Sequence[_Found], names_evidence: bool) -> NetworkTable:
    sizes = _choose_sizes([{*_get_means(row)} for entry, _, row in found if entry.topic.by_size])
    sections = []
    for topic in dict.fromkeys(entry.topic for entry, *_ in found):
        rows = [_make_row(*each, sizes) for each in found if each[0].topic == topic]
        heading = topic.heading
        if names_evidence:
            evidence = dict.fromkeys(describe_evidence(row.verdict) for row in rows)
            heading += f" ({'; '.join(evidence)})"
        sections.append(Section(topic, heading, rows))
    return NetworkTable(describe_network([row for *_, row in found]), sizes, sections)


def describe_network(rows: Sequence[Verdict]) -> str:
    """Returns the heading for verdicts on one network; "" if they do not share a topology."""
    if rows[0].claim == HIERARCHY:
        return f"Topology {rows[0].notes[0]}"
    topology, *others = {row.conditions.get("topology") for row in rows}
    return f"Topology {topology}" if topology and not others else ""


def describe_evidence(row: Verdict) -> str:
    """Returns how a verdict's figure was obtained, such as "emulated, real time"."""
    if row.from_model:
        return "model"
    return f"{row.evidence}, {CLOCKS[row.clock]}" if row.clock in CLOCKS else row.evidence


def _select_verdicts(entry: _Entry, standing: Standing) -> list[Verdict]:
    """Returns the verdicts with an entry's figures, one for each set of conditions."""
    rows = [
        row for row in standing.deciding_verdicts if row.part == entry.part and not row.from_model
    ]
    return [
        row
        for row in wording.select_emulated(rows) or rows
        if not row.blocked
        and (_get_means(row) if entry.topic.by_size else math.isfinite(row.measured))
    ]


def _get_means(row: Verdict) -> dict[int, float]:
    means = {each["nodes"]: each["mean"] for each in row.details if each.get("mean") is not None}
    return {nodes: mean for nodes, mean in means.items() if math.isfinite(mean)}


def _choose_sizes(measured: Sequence[set[int]]) -> list[int]:
    """Returns the smallest, a middle and the largest size, if possible of those in all rows."""
    if not measured:
        return []
    common = set.intersection(*measured)
    sizes = sorted(common if len(common) > 1 else set.union(*measured))
    return sorted({sizes[0], sizes[len(sizes) // 2], sizes[-1]})


def _make_row(entry: _Entry, standing: Standing, row: Verdict, sizes: Sequence[int]) -> ResultRow:
    label = entry.label
    if standing.own:  # it replaces the protocol, which the label names first
        label = ", ".join([standing.own, *label.split(", ")[1:]])
    else:
        for other in standing.held:
            if other.part == entry.constant_part and other.conditions == row.conditions:
                label += f" (theory: {wording.format_number(other.predicted)})"
    label = wording.name_part(row, _select_verdicts(entry, standing), title=label)
    figures = [f"{row.measured:.1f} times as many"]
    if entry.topic.by_size:
        figures = [_format_mean(_get_means(row).get(nodes)) for nodes in sizes]
    return ResultRow(row, label, figures, entry.prediction, _name_status(standing, row))


def _format_mean(mean: float | None) -> str:
    return "-" if mean is None else f"{mean:,.{0 if mean >= 10 else 1}f}"


def _name_status(standing: Standing, row: Verdict) -> str:
    """Returns a row's verdict. A row that stands for a numbered claim holds only if the whole
    claim holds."""
    if standing.holds or standing.id == HIERARCHY or row.verdict not in wording.HOLDING_VERDICTS:
        return wording.WORDS.get(row.verdict, row.verdict)
    return "open" if standing.word == claim_standing.IS_OPEN else "in part"


def _describe_method(rows: Sequence[Verdict]) -> Iterator[str]:
    if not rows:
        return
    if emulated := wording.select_emulated(rows):
        clock, *others = {row.clock for row in emulated}
        time = f", in {CLOCKS[clock]}" if clock in CLOCKS and not others else ""
        yield f"Emulated: N hosts send real gossip packets via Linux routers{time}."
    if len(emulated) < len(rows):
        yield "Simulated: the protocols' code runs on N hosts, without a real network."
    # Loss is the subject of C5, so its value there is not a setting of the validation.
    settings = {
        "fan-out {:g}": {row.conditions.get("fan_out") for row in rows},
        "loss ratio {:g}": {row.conditions.get("loss_ratio") for row in rows if row.claim != "C5"},
    }
    shared = [
        text.format(*values)
        for text, values in settings.items()
        if len(values) == 1 and all(values)
    ]
    if shared:
        yield f"The figures are means, with {join_or_count(shared)}."
