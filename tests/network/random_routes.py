"""Mininet scripts with random static routes, and the paths that real datagrams take in them.

    python -m tests.network.random_routes 50     # compares so many scripts with their experiments

A script has parallel links, LANs, a router with one link, and rules by source and interface. Each
link has another delay, so the delay of a path tells parallel links apart.
"""

from __future__ import annotations

import json
import random
import subprocess
import sys
import tempfile
import warnings
from itertools import pairwise, permutations
from pathlib import Path

from testbed.emulator import topology_files
from topologies.graph import Graph

START = """
import sys
from mininet.link import TCLink
from mininet.net import Mininet

net = Mininet(link=TCLink, controller=None)

def join(a, b, a_ip=None, b_ip=None, delay_us=0):
    for name in (a, b):
        if name not in net:
            net.addSwitch(name) if name[0] == "s" else net.addHost(name, ip=None)
    names = {"intfName1": f"{a}-{len(net.links)}", "intfName2": f"{b}-{len(net.links)}"}
    link = net.addLink(a, b, delay=f"{delay_us}us" if delay_us else None, **names)
    link.delay_us = delay_us
    for intf, ip in ((link.intf1, a_ip), (link.intf2, b_ip)):
        if ip:
            intf.setIP(ip + "/24")

def start(**commands):
    net.start()
    for node in net.hosts:
        node.cmd("echo 0 | tee /proc/sys/net/ipv4/conf/*/{rp_filter,send_redirects}")
        node.cmd(f"echo {int(node.name[0] == 'r')} > /proc/sys/net/ipv4/ip_forward")
        for command in commands.get(node.name, ()):
            assert not (complaint := node.cmd(command)), (command, complaint)

"""

CAPTURE = """
import json, os, select, socket
from itertools import permutations
from testbed.emulator.kernel.namespaces import in_netns

def capture():
    taps, udp, paths = {}, {}, {}
    for node in net.hosts:
        with in_netns(os.open(f"/proc/{node.pid}/ns/net", os.O_RDONLY)):
            taps[socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))] = node
            udp[node] = socket.socket(type=socket.SOCK_DGRAM)
            udp[node].bind(("", 9))
    for a, b in permutations([node for node in net.hosts if node.name[0] == "h"], 2):
        udp[a].sendto(f"{a} {b}".encode(), (b.IP(), 9))
        udp[b].settimeout(10)
        udp[b].recv(99)
        links, arrivals = set(), {}
        while ready := select.select(taps, [], [], 0)[0]:
            packet, (device, _, kind, *_) = ready[0].recvfrom(999)
            if packet[28:] == f"{a} {b}".encode() and kind != socket.PACKET_OTHERHOST:
                ttl, node = packet[8], taps[ready[0]]
                links.add((ttl, node.intf(device).link))
                if kind == socket.PACKET_HOST:
                    arrivals[-ttl] = node.name
        routers = [name for _, name in sorted(arrivals.items())][:-1]
        paths[f"{a} {b}"] = [routers, sum(link.delay_us for _, link in links)]
    with open(sys.argv[1], "w") as file:
        json.dump(paths, file)

if sys.argv[1:]:
    capture()
net.stop()
"""


def script(seed: int) -> str:
    rng, lines = random.Random(seed), []
    delays_us = iter(rng.sample(range(1, 1000), 99))
    routers = [f"r{n}" for n in range(1, rng.randint(4, 7))]
    commands = {router: [] for router in routers}
    hops = []  # (from, to, address of `to`, interface of `to`)

    def join(a, b, a_ip=None, b_ip=None, perfect=False):
        lines.append(f"join{a, b, a_ip, b_ip, 0 if perfect else next(delays_us)}")
        return f"{a}-{len(lines) - 1}", f"{b}-{len(lines) - 1}"

    pairs = [(router, rng.choice(routers[:at])) for at, router in enumerate(routers) if at]
    pairs += [rng.sample(routers, 2) for _ in range(rng.randint(1, 4))]
    for number, (a, b) in enumerate(pairs):
        a_ip, b_ip = f"10.1.{number}.1", f"10.1.{number}.2"
        at_a, at_b = join(a, b, a_ip, b_ip)
        hops += [(a, b, b_ip, at_b), (b, a, a_ip, at_a)]
    hosts = {}  # by address: its subnet, its router, and that router's interface
    for number, router in enumerate(rng.choices(routers, k=3), 1):
        switch, subnets = (
            f"s{number}",
            [f"10.{n}.{number}" for n in range(2, rng.choice((3, 3, 4)))],
        )
        device, _ = join(router, switch, f"{subnets[0]}.254", perfect=rng.random() < 0.6)
        commands[router] += [f"ip addr add {each}.254/24 dev {device}" for each in subnets[1:]]
        for subnet in [*subnets, *subnets[: rng.randrange(2)]]:
            name, address = f"h{len(hosts) + 1}", f"{subnet}.{len(hosts) + 1}"
            join(name, switch, address)
            commands[name] = [f"ip route add default via {subnet}.254"]
            hosts[address] = subnet, router, device
    for address, (_, home, _) in hosts.items():  # a random tree towards each host
        reached = {home}
        while choices := [hop for hop in hops if hop[0] not in reached and hop[1] in reached]:
            router, _, via, _ = rng.choice(choices)
            commands[router].append(f"ip route add {address} via {via}")
            reached.add(router)
    table = 1000
    for source, target in rng.sample([*permutations(hosts, 2)], 6):  # a random walk for some pairs
        (_, router, device), walk = hosts[source], []
        while not walk or router != hosts[target][1]:
            if choices := [hop for hop in hops if hop[0] == router and hop not in walk]:
                walk.append(rng.choice(choices))
                router = walk[-1][1]
            else:
                router, walk = hosts[source][1], []
        for router, _, via, following in walk:
            table += 1
            commands[router] += [
                f"ip rule add from {source} to {target} iif {device} table {table}",
                f"ip route add default via {via} table {table}",
            ]
            device = following
    return START + "\n".join([*lines, f"start(**{commands})"]) + CAPTURE


def captured(file: Path) -> dict[str, list]:
    """For each pair "h1 h2", the routers and the delay in microseconds, in `testbed shell`."""
    command = [sys.executable, "-m", "testbed", "shell", file, file.with_suffix(".json")]
    done = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert done.returncode == 0, done.stderr
    return json.loads(file.with_suffix(".json").read_text())


def predicted(graph: Graph) -> dict[str, list]:
    """The same in an experiment."""
    paths = {}
    for a, b in permutations(graph.hosts, 2):
        path = graph.path(a.node, b.node)
        links = [a.send, *(graph.link(*hop).leaving(hop[0]) for hop in pairwise(path)), b.receive]
        routers = [name for name in path if not graph.router(name).switch]
        paths[f"{a.name} {b.name}"] = [routers, round(sum(each.delay_ms for each in links) * 1000)]
    return paths


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    with tempfile.TemporaryDirectory() as folder:
        for seed in range(*map(int, sys.argv[1:])):
            (file := Path(folder, f"routes{seed}.py")).write_text(script(seed))
            real, ours = captured(file), predicted(topology_files.find(str(file))())
            assert real == ours, f"script {seed}: {real} in the shell, but {ours}"
            print(f"script {seed}: all {len(real)} paths agree", flush=True)
