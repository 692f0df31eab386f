"""A gossip in a script with several threads or processes."""

import glob
import multiprocessing
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from testbed.errors import UsageError

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.filterwarnings("ignore:.* late", "ignore:.*fell behind", "ignore:.*fork"),
]

TO_ALL = {"fan_out": 3, "replacement": False}
"""Each of four hosts then sends two packets per round through the core."""

SCRIPT = """
import os, signal, sys, testbed
with testbed.Network("two_subnets", nodes=4, clock="skip") as net:
    gossip = net.start_gossip("push", fan_out=3, replacement=False)
    gossip.multicast("h1").wait()
"""


def test_agents_outlive_the_thread_that_started_them(start_network) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    with ThreadPoolExecutor(1) as pool:
        gossip = pool.submit(net.start_gossip, "push").result()
    assert gossip.multicast("h1").wait().reached == 4
    gossip.stop()


@pytest.mark.parametrize("clock", ["skip", "real"])
def test_threads_multicast_at_the_same_time(start_network, clock: str) -> None:
    gossip = start_network("two_subnets", nodes=4, clock=clock).start_gossip("push", round_s=0.05)
    barrier = threading.Barrier(4)

    def send(host: str) -> tuple[str, int]:
        barrier.wait()
        spread = gossip.multicast(host).wait()
        return spread.source, spread.reached

    hosts = ["h1", "h2", "h3", "h4"] * 3
    with ThreadPoolExecutor(4) as pool:
        assert [*pool.map(send, hosts)] == [(host, 4) for host in hosts]


def test_a_forked_child_is_rejected_and_changes_nothing(start_network, tmp_path) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    gossip = net.start_gossip("push", **TO_ALL)
    spread = gossip.multicast("h1").wait()
    gossip.wait(rounds=2)

    def use_everything() -> None:
        assert spread.reached == 4
        uses = [gossip.multicast, gossip.core_load, gossip.measure_load, gossip.measure_spread]
        uses += [gossip.counts, gossip.heal, gossip.stop, spread.wait, spread.stop]
        uses += [lambda: gossip.wait(rounds=20), lambda: gossip.save(results=tmp_path)]
        for use in [*uses, net.start_gossip, lambda: net.set_loss(1)]:
            with pytest.raises(UsageError, match="a forked child cannot use it"):
                use()

    child = multiprocessing.get_context("fork").Process(target=use_everything)
    child.start()
    child.join()
    assert child.exitcode == 0
    assert gossip.core_load(10) == 8


@pytest.mark.in_lab
def test_an_exiting_child_stops_nothing_and_a_killed_script_leaves_nothing(start_network) -> None:
    ending = """
    if not os.fork():
        sys.exit()
    os.wait()
    gossip.wait(rounds=2)
    print(gossip.core_load(10), flush=True)
    os.kill(os.getpid(), signal.SIGTERM)
"""
    command = [sys.executable, "-c", SCRIPT + ending]
    assert subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout == b"8.0\n"
    left = glob.glob("/run/testbed-*")
    assert len(left) == 2
    start_network("two_subnets", nodes=2, clock="skip").start_gossip("centralized")
    assert not any(map(os.path.exists, left))
