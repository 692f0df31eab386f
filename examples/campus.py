"""Core load in a lossy three-level Topo with two cores.    sudo python3 examples/campus.py"""

import testbed
from testbed.emulator import Topo


class Campus(Topo):
    def build(self, hosts):
        self.addLink(*self.addRouters("c1", "c2"), loss=5)
        for n in range(2):
            self.addLink(self.addRouter(f"d{n}"), f"c{n + 1}", loss=2)
        for n in range(4):
            self.addLink(self.addRouter(f"a{n}"), f"d{n // 2}", loss=1)
            self.addLink(self.addSwitch(f"s{n}"), f"a{n}")
        self.addLinks(*[(self.addHost(f"h{n + 1}"), f"s{4 * n // hosts}") for n in range(hosts)])


for hosts in 8, 16, 32, 64, 128:
    with testbed.Network(Campus(hosts), clock="skip") as net:
        for protocol, rounds in ("push", 30), ("topology_aware", 150):
            gossip = net.start_gossip(protocol, fan_out=6, round_s=0.2, core=["c1", "c2"], seed=1)
            print(f"{protocol}, {hosts} hosts: {gossip.measure_load(rounds):.1f} packets per round")
            gossip.save("campus", claims=["C11", "C12"], plots=False)
gossip.save("campus").show()
