"""Rejects what a script cannot do in virtual time (`testbed.Network(..., clock="skip")`).

The kernel only drops packets. The agents' process applies the delays of the network's graph, so
other traffic meets no delay, and the delays cannot change. The features that experiments reject in
this mode are listed in `testbed.experiment.plan.virtual_time`.
"""

lazy from dataclasses import replace

lazy from testbed.errors import UsageError
lazy from testbed.experiment.plan import virtual_time
lazy from testbed.experiment.plan.orders import Order
lazy from testbed.live import manual_changes
lazy from testbed.live.changes import Change
lazy from testbed.live.impairments import LinkImpairments
lazy from testbed.live.saving.description import apply_impairments
lazy from topologies.graph import Graph, Impairment
lazy from topologies.links import impairment_effects

_USER_QUEUE = "a queue that tc has set"


def explain(feature: str) -> str:
    """Returns the error message for a feature that needs real time; empty without a feature."""
    return feature and f'clock="skip": {feature} needs real time; remove it, or use clock="real"'


def reject(feature: str) -> None:
    """Raises `UsageError` for a feature that needs real time, unless `feature` is empty."""
    if feature:
        raise UsageError(explain(feature))


def check_links(graph: Graph) -> None:
    reject(virtual_time.find_link_need(graph))


def check_gossip(order: Order, links: LinkImpairments) -> None:
    if any(manual_changes.list_user_queues(links)):
        reject(_USER_QUEUE)
    reject(_find_protocol_need(order, links))


def check_new_impairment(name: str, before: Impairment, after: Impairment) -> None:
    """Rejects a change of the interface `name`, unless it changes only the loss."""
    if replace(before, loss_ratio=after.loss_ratio) != after:
        raise UsageError(
            f'clock="skip": {name}: only the loss of a link can change; use net.set_loss or '
            'net.set_link_loss, or clock="real"'
        )


def explain_change(change: Change, order: Order, links: LinkImpairments) -> str:
    """Returns why a gossip cannot continue after a change of the network; empty if it can."""
    if change.is_queue_change:
        return explain(_USER_QUEUE)
    return explain(_find_protocol_need(order, links)) if change.impairments else ""


def explain_other_traffic(graph: Graph) -> str:
    """Returns why hosts must not run commands or open sockets; empty if they may."""
    if not impairment_effects.any_has_effect(graph.impairments(), "delays", "throttles"):
        return ""
    return (
        'with clock="skip", delays and rates apply only to the gossip, so commands and sockets '
        'would get wrong results; use clock="real"'
    )


def _find_protocol_need(order: Order, links: LinkImpairments) -> str:
    assert links.net.graph is not None
    graph = apply_impairments(links.net.graph, links.read_by_direction())
    return virtual_time.find_protocol_need(order.protocol, order.payload_bytes, graph)
