"""Parts of the Mininet scripts that these tests run."""

import re

IMPORTS = """import os, shutil, subprocess, sys, time
from functools import partial
from mininet.cli import CLI
from mininet.link import Link, TCLink
from mininet.net import Mininet
from mininet.node import RemoteController
from mininet.topo import SingleSwitchTopo, Topo
from mininet.util import quietRun
"""
LAN = """
net = Mininet(autoStaticArp=True)
h1, h2, s1 = net.addHost("h1"), net.addHost("h2"), net.addSwitch("s1")
link = net.addLink(h1, s1, %s)
net.addLink(h2, s1)
net.start()

def ping(wait_s):
    print("arrives" if "1 received" in h1.cmd("ping -c1 -W", wait_s, h2.IP()) else "lost")
"""
STAR = """
class Star(Topo):
    def build(self, size=2, loss=0):
        switch = self.addSwitch("s1")
        for n in range(size):
            self.addLink(self.addHost(f"h{n}"), switch, loss=loss)
"""


def pings(said):
    return re.findall("arrives|lost", said)
