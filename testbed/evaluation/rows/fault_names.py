"""Names the faults that a script caused, for the label of a row, and formats hosts and numbers."""

import re
from collections.abc import Iterable, Sequence

from testbed.analysis.queries.conditions import Conditions
from testbed.spelling import join_words
from topologies.graph import GraphError

MAX_VALUES = 5
"""The maximum number of values that a text lists. More values are summarized as a range or a
count."""


_FAULT_LABELS = {
    "kill": "{hosts} killed",
    "restart": "{hosts} restarted",
    "partition": "{hosts} cut off",
    "heal": "healed",
    "link_down": "link {hosts} down",
    "link_up": "link {hosts} up",
    "loss": "{loss} loss into {hosts}",
    "weather": "links changed",
}
"""The words for each kind of fault that a script can cause."""


def name_live_faults(cell: Conditions) -> str:
    """Returns the faults of a script as the label of a table row, such as "h8 killed;
    healed in round 6". A `weather` fault changes the impairments of links over time. Its schedule
    is the only difference between faults that the label omits."""
    names = []
    for fault in cell.faults:
        # `sets` are the sides of a partition. Other faults affect one link or one set of nodes.
        sides = (
            join_words(list_host_ranges(side, cell)) if isinstance(side, tuple) else side
            for side in fault.sets or [fault.link or fault.nodes]
        )
        hosts = ", and ".join("all hosts" if side == "all" else str(side) for side in sides)
        loss = format_numbers([fault.loss_ratio or 0], as_percent=True)
        name = _FAULT_LABELS[fault.kind].format(hosts=hosts, loss=loss)
        name += f" in round {fault.between_rounds[1]:g}" if fault.between_rounds else ""
        if fault.for_rounds:
            name += f" for {fault.for_rounds:g} round{'' if fault.for_rounds == 1 else 's'}"
        names.append(name)
    return "; ".join(names)


def list_host_ranges(nodes: Sequence[int], cell: Conditions) -> list[str]:
    """Returns the names of some hosts, with "h1-h4" for three or more consecutive names."""
    try:
        names = [cell.graph.hosts[node].name for node in nodes]
    except GraphError:  # a stored result whose topology is not known here
        return [f"node {node}" for node in nodes]
    spans: list[list[str]] = []
    for name in sorted(names, key=lambda name: (len(name), name)):
        previous = re.sub(r"\d+$", lambda number: str(int(number[0]) - 1), name)
        if not spans or spans[-1][-1] != previous:
            spans.append([])
        spans[-1].append(name)
    return [
        text for span in spans for text in ([f"{span[0]}-{span[-1]}"] if len(span) > 2 else span)
    ]


def format_numbers(numbers: Iterable[float], as_percent: bool = False) -> str:
    texts = [f"{100 * x:g}%" if as_percent else f"{x:g}" for x in sorted({*numbers})]
    return join_alternatives(texts) if len(texts) <= MAX_VALUES else f"{texts[0]} to {texts[-1]}"


def join_alternatives(texts: Iterable[str]) -> str:
    *others, last = dict.fromkeys(texts)
    if len(others) >= MAX_VALUES:
        return f"{others[0]} or one of {len(others)} other choices"
    return join_words([*others, last], "or")
