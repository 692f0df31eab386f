"""A script with a seed of its own. Mininet draws its MACs between the script's draws."""

import random

import numpy
from mininet.link import TCLink
from mininet.net import Mininet

random.seed(7)
numpy.random.seed(7)
net = Mininet(link=TCLink)
switch = net.addSwitch("s1")
for n in range(4):
    delay_ms = random.randint(1, 300) + numpy.random.randint(300)
    net.addLink(net.addHost(f"h{n}"), switch, delay=f"{delay_ms}ms")
net.start()
net.stop()
