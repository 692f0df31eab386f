"""Names a hierarchy and the loss on each of its levels."""

from testbed.analysis.queries.conditions import Conditions
from testbed.spelling import join_words
from topologies.model.link_levels import group_links_by_level


def describe_levels(cell: Conditions) -> str:
    """Returns a text such as "hierarchy 2x2x2 with 20% loss at level 1 and 10% at level 2"."""
    losses = []
    for level, names in group_links_by_level(cell.graph).items():
        links = [link for link in cell.graph.links if link.name in names]
        ratios = {way.loss_ratio for link in links for way in (link.up, link.down)}
        if any(ratios):
            bound = "up to " if len(ratios) > 1 else ""
            losses.append(f"{bound}{100 * max(ratios):g}% loss at level {level}")
    name = f"{cell.topology} {cell.parameters.get('branches', '')}".strip()
    return f"{name} with {join_words(losses)}" if losses else name
