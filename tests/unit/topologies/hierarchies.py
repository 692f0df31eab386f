"""Random networks whose core, groups and load are known from how they are made.

Nothing here uses the testbed. Each network is written as a CSV, GraphML, a Topo and a script.
"""

from __future__ import annotations

import heapq
from dataclasses import dataclass, field
from itertools import combinations, count, pairwise, permutations, product
from pathlib import Path
from random import Random

SPARE_MS = 50
"""The delay of a spare link. All others have 1 ms, so no shortest path takes it."""


@dataclass
class Made:
    kind: str
    rng: Random
    core: list[str] = field(default_factory=list)
    links: dict[tuple[str, str], int] = field(default_factory=dict)
    """The delay of each link, in ms."""
    hosts: dict[str, int] = field(default_factory=dict)
    """The size of each router's subnet."""
    groups: list[list[str]] = field(default_factory=list)
    """The routers with hosts in each group above the subnets."""
    switch: str = ""
    routers: list[str] = field(default_factory=list)

    def add(self, *parents: str, hosts: bool = False) -> str:
        """A router whose name says nothing about its place."""
        name = self.rng.choice([n for n in map("n{}".format, range(99)) if n not in self.routers])
        self.routers.append(name)
        self.links |= {(parent, name): 1 for parent in parents}
        if hosts:
            self.hosts[name] = self.rng.randint(1, 3)
        return name

    def branch(self, depth: int, *parents: str) -> list[str]:
        router = self.add(*parents, hosts=depth == 0)
        if depth == 0:
            return [router]
        children = range(self.rng.randint(1, 2))
        self.groups.append([leaf for _ in children for leaf in self.branch(depth - 1, router)])
        return self.groups[-1]

    def path(self, source: str, target: str) -> list[str]:
        waiting, seen = [(0, [source])], set()
        while True:
            delay_ms, path = heapq.heappop(waiting)
            if path[-1] == target:
                return path
            seen.add(path[-1])
            for link, ms in self.links.items():
                for here, there in link, link[::-1]:
                    if here == path[-1] and there not in seen:
                        heapq.heappush(waiting, (delay_ms + ms, [*path, there]))

    def nested_groups(self, router: str) -> list[set[str]]:
        """From the subnet of a router to the whole network."""
        every = [[router], *self.groups, [*self.hosts]]
        return [
            *map(set, sorted({frozenset(group) for group in every if router in group}, key=len))
        ]

    def core_load(self, protocol: str, fan_out: int) -> float:
        """The packets a round between different subnets whose route has a router of the core."""
        nodes, load = sum(self.hosts.values()), 0.0
        for source, target in permutations(self.hosts, 2):
            if {*self.core}.isdisjoint(self.path(source, target)):
                continue
            chance = 1 / (nodes - 1)
            if protocol == "topology_aware":
                groups = self.nested_groups(source)
                sizes = [sum(self.hosts[router] for router in group) for group in groups]
                level = next(at for at, group in enumerate(groups) if target in group)
                inner, outer = sizes[level - 1 : level + 1]
                chance = (1 / inner - (outer < nodes) / outer) / (outer - inner)
            load += fan_out * self.hosts[source] * self.hosts[target] * chance
        return load


def tree(net: Made) -> None:
    net.core, depth = [net.add()], net.rng.randint(0, 2)
    for _ in range(net.rng.randint(2, 3)):
        net.branch(depth, *net.core)


def two_cores(net: Made) -> None:
    net.core = [first := net.add(), net.add(first)]
    for _ in range(net.rng.randint(2, 4)):
        net.branch(1, *net.core)


def leaf_spine(net: Made) -> None:
    net.core = [net.add() for _ in range(net.rng.randint(2, 3))]
    for _ in range(net.rng.randint(3, 5)):
        net.branch(0, *net.core)


def fat_tree(net: Made) -> None:
    net.core = [net.add() for _ in range(4)]
    for _ in range(net.rng.randint(2, 3)):
        upper = net.add(*net.core[:2]), net.add(*net.core[2:])
        net.groups.append([net.add(*upper, hosts=True) for _ in range(2)])


def ring(net: Made) -> None:
    net.core = [net.add(hosts=True) for _ in range(net.rng.choice([3, 3, 3, 4, 5]))]
    net.links |= dict.fromkeys(pairwise([*net.core, net.core[0]]), 1)


def backbone_switch(net: Made) -> None:
    net.switch = net.add()
    net.core, depth = [net.switch], net.rng.randint(0, 1)
    for _ in range(net.rng.randint(2, 4)):
        net.branch(depth, net.switch)


KINDS = tree, two_cores, leaf_spine, fat_tree, ring, backbone_switch


def generate(seed: int) -> Made:
    """Every second network of a kind gets up to two spare links."""
    turn, place = divmod(seed, len(KINDS))
    net = Made(KINDS[place].__name__, Random(seed))
    KINDS[place](net)
    linked = {*map(frozenset, net.links)}
    routers = (name for name in net.routers if name != net.switch)
    free = [pair for pair in combinations(routers, 2) if frozenset(pair) not in linked]
    net.links |= dict.fromkeys(net.rng.sample(free, min(len(free), 2 * (turn % 2))), SPARE_MS)
    net.links = dict(net.rng.sample([*net.links.items()], len(net.links)))
    net.rng.shuffle(net.routers)
    return net


def generate_with_outlier(seed: int) -> Made:
    """A campus, a tree or a fabric of four subnets or more. A chain of up to six routers leads from
    any of its routers to a distant subnet, and may have a second subnet on its way."""
    kinds = tree, two_cores, leaf_spine, fat_tree, backbone_switch
    kind, rng = kinds[seed % len(kinds)], Random(seed)
    while True:
        kind(net := Made(kind.__name__, rng))
        subnets, last = len(net.hosts), rng.choice(net.routers)
        for _ in range(length := rng.randint(1, 6)):
            last = net.add(last)
        net.hosts[last] = 1
        if length > 2 and subnets > 7:
            net.hosts[net.routers[-2]] = 1
        # Where most packets stay in one branch, the top of that branch is the core.
        pairs = [*permutations(net.hosts, 2)]
        crossing = sum(not {*net.core}.isdisjoint(net.path(*pair)) for pair in pairs)
        if subnets > 3 and 2 * crossing > len(pairs):
            return net


def as_csv(net: Made, folder: Path) -> tuple[Path, dict[str, object]]:
    """Each `as_` function returns the file, and the parameters that go with it."""
    rows = (f"{a},{b},{ms}\n" for (a, b), ms in net.links.items())
    (path := folder / "links.csv").write_text("source,target,delay_ms\n" + "".join(rows))
    weights = ",".join(f"{router}={hosts}" for router, hosts in net.hosts.items())
    return path, {"weights": f"*=0,{weights}", "hosts": sum(net.hosts.values())}


def as_graphml(net: Made, folder: Path) -> tuple[Path, dict[str, object]]:
    lines = [
        '<graphml xmlns="http://graphml.graphdrawing.org/xmlns">',
        '<key id="h" for="node" attr.name="hosts" attr.type="int"/>',
        '<key id="d" for="edge" attr.name="delay_ms" attr.type="double"/>',
        '<graph edgedefault="undirected">',
    ]
    for router in net.routers:
        lines.append(f'<node id="{router}"><data key="h">{net.hosts.get(router, 0)}</data></node>')
    for (a, b), ms in net.links.items():
        lines.append(f'<edge source="{a}" target="{b}"><data key="d">{ms}</data></edge>')
    (path := folder / "graph.graphml").write_text("\n".join([*lines, "</graph></graphml>"]))
    return path, {}


def as_topo(net: Made, folder: Path) -> tuple[Path, dict[str, object]]:
    """The testbed chooses its addresses and routes."""
    steps = [f"add{'Switch' if n == net.switch else 'Router'}('{n}')" for n in net.routers]
    for (a, b), ms in net.links.items():
        steps.append(f"addLink('{a}', '{b}', delay='{ms}ms', igp_metric={ms})")
    for lan, (router, hosts) in enumerate(net.hosts.items(), 1):
        steps.append(f"addLink(self.addSwitch('s{lan}'), '{router}')")
        steps += [f"addLink(self.addHost('h{lan}x{n}'), 's{lan}')" for n in range(hosts)]
    head = "from testbed.emulator import Topo\nclass Made(Topo):\n    def build(self):\n"
    (path := folder / "topo.py").write_text(head + "".join(f"        self.{s}\n" for s in steps))
    return path, {}


def as_script(net: Made, folder: Path) -> tuple[Path, dict[str, object]]:
    """A script for plain Mininet, with its own addresses and static routes."""
    lines = ["from mininet.link import TCLink", "from mininet.net import Mininet"]
    lines.append("net = Mininet(controller=None)")
    for name in net.routers:
        lines.append(
            f"net.addSwitch('{name}')" if name == net.switch else f"net.addHost('{name}', ip=None)"
        )
    address, numbers = {}, count(1)
    for (a, b), ms in net.links.items():
        number = next(numbers)
        for end, (here, there) in enumerate([(a, b), (b, a)], 1):
            on_switch = net.switch in (a, b)
            address[here, there] = f"10.9.0.{number}" if on_switch else f"10.9.{number}.{end}"
        ips = [
            {} if x == net.switch else {"ip": f"{address[x, y]}/24"} for x, y in ((a, b), (b, a))
        ]
        options = f"cls=TCLink, delay='{ms}ms', params1={ips[0]}, params2={ips[1]}"
        lines.append(f"net.addLink('{a}', '{b}', {options})")
    lans = {router: lan for lan, router in enumerate(net.hosts, 1)}
    for router, lan in lans.items():
        gateway = f"10.0.{lan}.254"
        lines.append(
            f"net.addLink(net.addSwitch('s{lan}'), '{router}', params2={{'ip': '{gateway}/24'}})"
        )
        for n in range(1, net.hosts[router] + 1):
            host = (
                f"net.addHost('h{lan}x{n}', ip='10.0.{lan}.{n}/24', defaultRoute='via {gateway}')"
            )
            lines.append(f"net.addLink({host}, 's{lan}')")
    lines.append("net.start()")
    commands = {
        name: ["echo 1 > /proc/sys/net/ipv4/ip_forward"]
        for name in net.routers
        if name != net.switch
    }
    for router, target in product(commands, lans):
        if router != target:
            path = net.path(router, target)
            hop = 2 if path[1] == net.switch else 1
            via = address[path[hop], path[hop - 1]]
            commands[router].append(f"ip route add 10.0.{lans[target]}.0/24 via {via}")
    lines += [f"net['{router}'].cmd('{'; '.join(own)}')" for router, own in commands.items()]
    (file := folder / "script.py").write_text("\n".join([*lines, "net.stop()\n"]))
    return file, {}
