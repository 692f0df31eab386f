"""A capture has every packet once, those included that came just before its end."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

SEND = """
import pathlib, socket, subprocess, sys
from testbed.emulator.counters import pcap

class Router:
    name = "r0"
    popen = staticmethod(subprocess.Popen)

with pcap.capture_packets(Router, pathlib.Path(sys.argv[1])) as errors:
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind(("127.0.0.1", 7000))
    for size in range(20):
        udp.sendto(bytes(size), ("127.0.0.1", 7000))
print(errors)
"""


def test_tcpdump_can_read_a_capture_made_without_root(tmp_path: Path) -> None:
    file = tmp_path / "core.pcap"
    world = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up; "$@"', "sh"]
    if subprocess.run([*world, "true"], capture_output=True, check=False).returncode:
        pytest.skip("no private network here")
    command = [*world, sys.executable, "-c", SEND, str(file)]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert said == "[]\n"
    read = ["tcpdump", "-r", str(file), "-n", "udp port 7000"]
    seen = subprocess.run(read, capture_output=True, text=True, check=True).stdout.splitlines()
    assert len(seen) == 20 and " In " in seen[-1] and seen[-1].endswith("(19)")
