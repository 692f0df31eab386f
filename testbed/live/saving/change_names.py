"""Names a change of impairments for plots and messages, such as "loss 50% on level 1"."""

from collections.abc import Collection, Mapping

lazy from testbed.live.impairments import Direction
lazy from testbed.live.layout import Layout
lazy from topologies.formats.wiring import abbreviate_distinct_names
lazy from topologies.graph import PERFECT, Impairment
lazy from topologies.model.link_levels import group_links_by_level


def describe_impairment_change(
    before: Mapping[Direction, Impairment], changed: Mapping[Direction, Impairment], layout: Layout
) -> str:
    """Returns the new values of the `changed` directions, and where they apply."""
    by_values: dict[str, list[Direction]] = {}
    for direction, impairment in changed.items():
        values = _describe_values(before.get(direction, PERFECT), impairment)
        by_values.setdefault(values, []).append(direction)
    if len(by_values) > 2:
        by_values = {"new impairments": [*changed]}
    return " and ".join(f"{text} {_name_place(each, layout)}" for text, each in by_values.items())


def _describe_values(old: Impairment, new: Impairment) -> str:
    phrases = []
    if new.loss_ratio != old.loss_ratio:
        phrases.append(f"loss {100 * new.loss_ratio:g}%")
    if new.delay_ms != old.delay_ms:
        phrases.append(f"delay {new.delay_ms:g} ms")
    if new.rate_mbit != old.rate_mbit:
        phrases.append(f"rate {new.rate_mbit:g} Mbit/s" if new.rate_mbit else "no rate limit")
    return ", ".join(phrases) or "new impairments"


def _name_place(directions: Collection[Direction], layout: Layout) -> str:
    graph, selected = layout.graph, {*directions}
    links = {frozenset(direction) for direction in selected}
    if len(selected) == 2 * len(links):  # each link in both directions
        # A link's `upper` and `lower` are the names of the routers at its two ends.
        for level, names in group_links_by_level(graph).items():
            if links == {frozenset((k.upper, k.lower)) for k in map(graph.link_named, names)}:
                return f"on level {level}"
        return f"on {abbreviate_distinct_names(sorted('-'.join(sorted(k)) for k in links))}"
    hosts, receivers = [host.name for host in layout.hosts], {end for _, end in selected}
    if receivers == {*hosts}:
        return "into all hosts"
    if receivers < {*hosts}:
        return f"into {abbreviate_distinct_names(name for name in hosts if name in receivers)}"
    return f"on {abbreviate_distinct_names(map('->'.join, sorted(selected)))}"
