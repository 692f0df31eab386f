"""A script's interfaces of the machine are left out, and named."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.emulator.shell import reading
from tests.network.live.test_shell import piped

pytestmark = pytest.mark.network

SCRIPT = """
from mininet.link import Intf
from mininet.net import Mininet
from mininet.topo import SingleSwitchTopo

net = Mininet(SingleSwitchTopo(2))
Intf("eth7", node=net["s1"])
Intf("eth8", node=net["h1"])
net["h2"].cmd("ip link add own type veth")
Intf("own", node=net["h2"], moveIntfFn=lambda *_: None)
net.start()
net["s1"].attach("eth9")
net.pingAll()
net.stop()
"""


@pytest.mark.long
def test_shell_and_experiment_go_on_without_them(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(SCRIPT)
    names = ("eth7 of s1", "eth8 of h1", "eth9 of s1")
    lines = [f"{name} (a lab cannot use the machine's interfaces)" for name in names]
    said = piped("", str(file)).stdout
    assert all(line in said for line in lines) and "2/2 received" in said, said
    assert [*reading.read(reading.Request(file, 30)).skipped] == lines
