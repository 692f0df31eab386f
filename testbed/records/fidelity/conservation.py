"""Packet conservation: every datagram that an agent sent was received or was lost at a known place.

This is arithmetic over the counts in `packet_counts`, which `testbed.emulator.hosts.kernel_counts`
reads after traffic has stopped. A balance compares the datagrams that arrived at a place with those
that left it. The balances of agents, subnets, links and hosts show where a difference is. The
balance of the whole network shows that no place was forgotten.

Some counts are only upper bounds: a device counts dropped packets, but not their kind. Such a count
can explain a difference up to its bound. So losses by devices and routers are explained, although
the experiment did not ask for them. `unplanned_losses` reports these losses, except at links that a
fault took down.

A multicast is one datagram until it is copied. The bridge of its own subnet makes a copy for each
other host, each router a copy for each side with members, and the bridge of another subnet a copy
for each host. `testbed.records.fidelity.multicast_reach` says how many copies there must be.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping

from testbed.records.fidelity import multicast_reach
from testbed.records.fidelity.balance import (
    DROPPED,
    REFUSED,
    Balance,
    Unexplained,
    unplanned_loss_reason,
)
from testbed.records.fidelity.packet_counts import (
    AgentCounts,
    HostCounts,
    KernelCounts,
    Loss,
    MulticastCounts,
    PortCounts,
    RouterCounts,
)
from topologies.graph import Graph
from topologies.model.elements import Host, Link, Subnet


def imbalances(
    graph: Graph,
    terms: KernelCounts,
    agents: Mapping[int, AgentCounts] | None = None,
    kills: Mapping[int, int] | None = None,
) -> list[Unexplained]:
    """Returns the places where datagrams are unaccounted for; empty if there are none.

    Without `agents` (by node), only the kernel's own counts are compared. `kills` says how often
    the program of each node was killed.
    """
    return [
        Unexplained.find_in(balance)
        for balance in compute_balances(graph, terms, agents, kills)
        if balance.unexplained
    ]


def unplanned_losses(
    graph: Graph, terms: KernelCounts, kills: Mapping[int, int], spared: Collection[str] = ()
) -> list[str]:
    """Returns a message for each place where devices or routers lost datagrams by themselves.

    `kills` has the number of kills by node. `spared` are the hosts and routers at links that faults
    took down, where losses are expected.
    """
    agents = {host.node: AgentCounts(0, 0, kills.get(host.node, 0)) for host in graph.hosts}
    return [
        unplanned_loss_reason(balance, packets)
        for balance in compute_balances(graph, terms, agents)
        if (packets := balance.lost(spared))
    ]


def compute_balances(
    graph: Graph,
    terms: KernelCounts,
    agents: Mapping[int, AgentCounts] | None = None,
    kills: Mapping[int, int] | None = None,
) -> Iterator[Balance]:
    """Yields the balance of incoming and outgoing datagrams at each place of the network, from the
    senders to the receivers."""
    agents = agents or {}
    killed = {node: agent.kills for node, agent in agents.items()} | {**(kills or {})}
    for host in graph.hosts:
        if host.node in agents:
            yield from _balance_agent(host, terms.hosts[host.name], agents[host.node])
    for subnet in graph.subnets:
        if graph.lan == "switched":
            yield _balance_switched_subnet(graph, subnet, terms)
        else:
            yield _balance_subnet_to_router(graph, subnet, terms)
            yield _balance_router_to_subnet(graph, subnet, terms)
    for router in graph.routers:
        yield from _balance_multicast_copies(graph, router.name, terms.routers[router.name].fanned)
    for link in graph.links:
        yield _balance_link(link, link.upper, link.lower, terms)
        yield _balance_link(link, link.lower, link.upper, terms)
    for host in graph.hosts:
        yield _balance_host_arrivals(
            host, terms.hosts[host.name], killed.get(host.node, 0) * terms.room
        )
    if len(agents) == graph.nodes:
        yield _balance_network(graph, terms, agents)


def _balance_agent(host: Host, terms: HostCounts, agent: AgentCounts) -> Iterator[Balance]:
    """Yields two balances that compare an agent's records with the kernel's counts: of sent and of
    read datagrams."""
    unrecorded = {"unrecorded when killed": agent.kills}
    recorded = {"recorded by its agent": agent.sent}
    yield Balance(f"{host.name}, sending", {"sent": terms.sent}, recorded, unrecorded)
    recorded = {"recorded by its agent": agent.received}
    yield Balance(f"{host.name}, receiving", {"read": terms.read}, recorded, unrecorded)


def _balance_subnet_to_router(graph: Graph, subnet: Subnet, terms: KernelCounts) -> Balance:
    hosts = [terms.hosts[host.name] for host in graph.hosts_of(subnet.name)]
    router = terms.routers[subnet.router]
    return Balance(
        f"{subnet.name} to {subnet.router}",
        {
            "sent": sum(host.sent - host.looped for host in hosts),
            "duplicated by shaping": sum(host.lost_up.copies for host in hosts),
        },
        {
            "forwarded": _count_forwarded_unicasts(router, came=subnet.name),
            "multicasts that arrived": _count_arrived_multicasts(router, subnet.name),
            "lost by shaping": _count_certain_uplink_losses(hosts),
            **_count_queue_drops(host.lost_up for host in hosts),
        },
        {
            "lost by shaping, of unknown kind": _count_possible_uplink_losses(hosts),
            **_bound_queue_drops(host.lost_up for host in hosts),
        },
        sum(host.lost_up.doubtful for host in hosts),
        _bound_uplink_drops(graph, subnet, terms),
    )


def _balance_router_to_subnet(graph: Graph, subnet: Subnet, terms: KernelCounts) -> Balance:
    hosts = [terms.hosts[host.name] for host in graph.hosts_of(subnet.name)]
    router = terms.routers[subnet.router]
    return Balance(
        f"{subnet.router} to {subnet.name}",
        {
            "forwarded": _count_forwarded(router, went=subnet.name),
            "copies": _count_bridge_copies(graph, subnet, router.fanned),
        },
        {
            "dropped by faults": router.cut.get(subnet.name, 0),
            "offered to its hosts": sum(host.offered for host in hosts),
        },
        {
            "multicast copies dropped by faults": _count_prevented_copies(
                subnet, router, len(hosts)
            ),
            "copies for links that were down": router.fanned.withheld.get(subnet.name, 0),
        },
    )


def _balance_switched_subnet(graph: Graph, subnet: Subnet, terms: KernelCounts) -> Balance:
    # Hosts of a switched subnet reach each other without the router's forward hook.
    hosts = [terms.hosts[host.name] for host in graph.hosts_of(subnet.name)]
    router = terms.routers[subnet.router]
    return Balance(
        subnet.name,
        {
            "sent": sum(host.sent - host.looped for host in hosts),
            "duplicated by shaping": sum(host.lost_up.copies for host in hosts),
            "forwarded into it": _count_forwarded(router, went=subnet.name),
            "copies": _count_bridge_copies(graph, subnet, router.fanned),
        },
        {
            "forwarded out of it": _count_forwarded_unicasts(router, came=subnet.name),
            "multicasts that arrived": _count_arrived_multicasts(router, subnet.name),
            "dropped by faults": router.cut.get(subnet.name, 0),
            "offered to its hosts": sum(host.offered for host in hosts),
            "lost by shaping": _count_certain_uplink_losses(hosts),
            **_count_queue_drops(host.lost_up for host in hosts),
        },
        {
            "lost by shaping, of unknown kind": _count_possible_uplink_losses(hosts),
            **_bound_queue_drops(host.lost_up for host in hosts),
            "multicast copies dropped by faults": _count_prevented_copies(
                subnet, router, len(hosts)
            ),
            "copies for links that were down": router.fanned.withheld.get(subnet.name, 0),
        },
        sum(host.lost_up.doubtful for host in hosts),
        _bound_uplink_drops(graph, subnet, terms),
    )


def _balance_link(link: Link, sender: str, receiver: str, terms: KernelCounts) -> Balance:
    output, came = link.side(sender), link.side(receiver)
    port = terms.routers[sender].ports.get(link.device(sender), PortCounts())
    lost, doubtful = port.lost.split(terms.routers[sender].others)
    return Balance(
        f"{sender} to {receiver}",
        {
            "forwarded": _count_forwarded(terms.routers[sender], went=output),
            "duplicated by shaping": port.lost.copies,
        },
        {
            "dropped by faults": terms.routers[sender].cut.get(output, 0),
            "lost by shaping": lost,
            **_count_queue_drops([port.lost]),
            "forwarded on": _count_forwarded_unicasts(terms.routers[receiver], came=came),
            "multicasts that arrived": _count_arrived_multicasts(terms.routers[receiver], came),
        },
        {
            "lost by shaping, of unknown kind": doubtful,
            **_bound_queue_drops([port.lost]),
        },
        port.lost.doubtful,
        {
            (DROPPED, sender): port.dropped,
            (REFUSED, receiver): terms.routers[receiver].refused,
        },
    )


def _balance_host_arrivals(host: Host, terms: HostCounts, unread: int) -> Balance:
    lost, doubtful = terms.lost.split(terms.offered_other)
    return Balance(
        f"{host.name}, arriving",
        {
            "offered": terms.offered,
            "looped": terms.looped,
            "duplicated by shaping": terms.lost.copies,
        },
        {
            "dropped by faults": terms.cut,
            "lost by shaping": lost,
            **_count_queue_drops([terms.lost]),
            "read": terms.read,
            "no port": terms.no_port,
            "socket errors": terms.errors,
        },
        {
            "lost by shaping, of unknown kind": doubtful,
            **_bound_queue_drops([terms.lost]),
            # When a socket is closed, the kernel drops its queue without counting it. Later
            # datagrams find no port, and are counted.
            "unread when killed": unread,
            "unread": terms.unread,
        },
        terms.lost.doubtful,
        {(DROPPED, host.name): terms.dropped_down},
    )


def _balance_network(
    graph: Graph, terms: KernelCounts, agents: Mapping[int, AgentCounts]
) -> Balance:
    hosts, routers = terms.hosts.values(), terms.routers.values()
    losses = _split_shaping_losses(terms)
    shaped = [loss for host in hosts for loss in (host.lost, host.lost_up)]
    shaped += [port.lost for router in routers for port in router.ports.values()]
    kills = sum(agent.kills for agent in agents.values())
    sent = sum(agent.sent for agent in agents.values())
    return Balance(
        "network",
        {
            "sent": sent,
            "unrecorded sends": max(0, min(kills, sum(h.sent for h in hosts) - sent)),
            "duplicated by shaping": sum(each.copies for each in shaped),
            "copies": sum(
                _count_router_copies(graph, router.name, terms) for router in graph.routers
            ),
        },
        {
            "received": sum(agent.received for agent in agents.values()),
            "dropped by faults": sum(host.cut for host in hosts)
            + sum(sum(router.cut.values()) for router in routers),
            "lost by shaping": sum(lost for lost, _ in losses),
            **_count_queue_drops(shaped),
            "no port": sum(host.no_port for host in hosts),
            "socket errors": sum(host.errors for host in hosts),
        },
        {
            "lost by shaping, of unknown kind": sum(doubtful for _, doubtful in losses),
            **_bound_queue_drops(shaped),
            **_bound_other_losses(graph, terms, kills),
        },
        sum(each.doubtful for each in shaped),
    )


def _split_shaping_losses(terms: KernelCounts) -> list[tuple[int, int]]:
    """Returns pairs of the datagrams that shaping certainly lost, and that it may have lost: for
    each link to a host, for all links from hosts together, and for each port between routers."""
    hosts, routers = terms.hosts.values(), terms.routers.values()
    losses = [host.lost.split(host.offered_other) for host in hosts]
    losses.append((_count_certain_uplink_losses(hosts), _count_possible_uplink_losses(hosts)))
    for router in routers:
        losses += [port.lost.split(router.others) for port in router.ports.values()]
    return losses


def _bound_other_losses(graph: Graph, terms: KernelCounts, kills: int) -> dict[str, int]:
    """Returns upper bounds, by cause, on the network's losses that shaping did not cause."""
    hosts, routers = terms.hosts.values(), terms.routers.values()
    return {
        "dropped by devices": sum(host.dropped_up + host.dropped_down for host in hosts)
        + sum(port.dropped for router in routers for port in router.ports.values()),
        "refused by routers": sum(router.refused for router in routers),
        "unread when killed": kills * terms.room,
        "unrecorded when killed": kills,
        "multicast copies dropped by faults": sum(
            _count_prevented_copies(
                subnet, terms.routers[subnet.router], len(graph.hosts_of(subnet.name))
            )
            for subnet in graph.subnets
        ),
        "copies for links that were down": sum(
            sum(router.fanned.withheld.values()) for router in routers
        ),
    }


def _balance_multicast_copies(
    graph: Graph, router: str, fanned: MulticastCounts
) -> Iterator[Balance]:
    """Yields, for each side of a router, the balance of due and forwarded multicast copies. Yields
    nothing if the router saw no multicasts."""
    if not (fanned.arrived or fanned.forwarded):
        return
    for came in multicast_reach.list_sides(graph, router):
        yield Balance(
            f"{router}, multicasts of {came}",
            {
                "copies expected": sum(
                    packets * len(multicast_reach.find_output_sides(graph, router, came, group))
                    for (side, group), packets in fanned.arrived.items()
                    if side == came
                )
            },
            {
                "forwarded": sum(
                    packets for (side, _), packets in fanned.forwarded.items() if side == came
                )
            },
            {"copies for links that were down": sum(fanned.withheld.values())},
        )


def _count_bridge_copies(graph: Graph, subnet: Subnet, fanned: MulticastCounts) -> int:
    """Returns the number of datagrams that a subnet's bridge adds: for each multicast, one less
    than the subnet has hosts.

    A multicast from the router is one datagram already. For a multicast from a host of the subnet,
    the datagram that comes to the router is counted there.
    """
    return multicast_reach.count_flooded(graph, subnet.name, fanned) * (
        len(graph.hosts_of(subnet.name)) - 1
    )


def _count_router_copies(graph: Graph, name: str, terms: KernelCounts) -> int:
    """Returns the number of datagrams that a router and the bridges of its subnets add by copying
    multicasts."""
    fanned = terms.routers[name].fanned
    came = sum(fanned.arrived.values()) + sum(fanned.ended.values())
    bridges = sum(_count_bridge_copies(graph, subnet, fanned) for subnet in graph.subnets_of(name))
    return sum(fanned.forwarded.values()) - came + bridges


def _count_prevented_copies(subnet: Subnet, router: RouterCounts, hosts: int) -> int:
    """Returns the largest number of copies that a bridge did not make because a fault had already
    dropped the multicast."""
    spread = sum(
        packets for (_, went), packets in router.fanned.forwarded.items() if went == subnet.name
    )
    return min(router.cut.get(subnet.name, 0), spread) * (hosts - 1)


def _count_arrived_multicasts(router: RouterCounts, came: str) -> int:
    """Returns the number of multicasts that arrived at a router from one side."""
    fanned = router.fanned
    ways = (*fanned.arrived.items(), *fanned.ended.items())
    return sum(packets for (side, _), packets in ways if side == came)


def _count_forwarded_unicasts(router: RouterCounts, *, came: str) -> int:
    """Returns the number of unicast datagrams that a router forwarded from the side `came`."""
    copies = sum(packets for (side, _), packets in router.fanned.forwarded.items() if side == came)
    return _count_forwarded(router, came=came) - copies


def _count_queue_drops(ways: Iterable[Loss]) -> dict[str, int]:
    """Returns the numbers of datagrams that shaping dropped because a queue was full or a link went
    down, by cause."""
    each = list(ways)
    return {
        "dropped by a full queue": sum(queue.full for queue in each),
        "waited for a link that went down": sum(queue.stranded for queue in each),
    }


def _bound_queue_drops(ways: Iterable[Loss]) -> dict[str, int]:
    """Returns the largest number of packets that were lost in queues of links that went down, if
    the backend does not count them."""
    return {"in the queues of links that went down": sum(queue.emptied for queue in ways)}


def _bound_uplink_drops(
    graph: Graph, subnet: Subnet, terms: KernelCounts
) -> dict[tuple[str, str], int]:
    """Returns the largest number of packets that devices and the router lost between hosts and
    their router."""
    hosts = [host.name for host in graph.hosts_of(subnet.name)]
    return {
        **{(DROPPED, name): terms.hosts[name].dropped_up for name in hosts},
        (REFUSED, subnet.router): terms.routers[subnet.router].refused,
    }


def _count_certain_uplink_losses(hosts: Iterable[HostCounts]) -> int:
    """Returns the number of datagrams that shaping certainly lost between hosts and their
    router."""
    return sum(host.lost_up.udp or 0 for host in hosts)


def _count_possible_uplink_losses(hosts: Iterable[HostCounts]) -> int:
    """Returns the number of further packets that may have been datagrams which shaping lost between
    hosts and their router."""
    unknown = sum(host.lost_up.packets for host in hosts if host.lost_up.udp is None)
    return unknown + sum(host.lost_up.doubtful for host in hosts)


def _count_forwarded(
    router: RouterCounts, *, came: str | None = None, went: str | None = None
) -> int:
    """Returns the number of datagrams that a router forwarded from one side, or to one side."""
    return sum(
        packets
        for (input_, output), packets in router.forwarded.items()
        if came in (None, input_) and went in (None, output)
    )
