"""The worker processes of a script get its hosts and the testbed's classes."""

from __future__ import annotations

import pytest

from tests.network.mininet_scripts.samples import LAN, STAR, pings
from topologies import catalog
from topologies.graph import GraphError

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.filterwarnings("ignore::testbed.errors.Notice"),
    pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning"),
]

TRIAL = """
import multiprocessing, mininet.clean
def trial(loss):
    assert mininet.clean.cleanup.__module__.startswith("testbed.")
    net = Mininet(link=TCLink, autoStaticArp=True)
    h1, h2 = net.addHost("h1"), net.addHost("h2")
    net.addLink(h1, h2, params2={"loss": loss})
    net.start()
    h1.cmd("tc qdisc add dev h1-eth0 root netem delay 3ms")
    print("arrives" if "1 received" in h1.cmd("ping -c1 -W0.2", h2.IP()) else "lost")
    %s
"""
POOL = "with multiprocessing.Pool(1) as pool: pool.map(trial, [100])"


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "start",
    [
        f"if __name__ == '__main__':\n    {POOL}",
        f"multiprocessing.set_start_method('fork')\n{POOL}",
        "if __name__ == '__main__': multiprocessing.Process(target=trial, args=[100]).start()",
    ],
    ids=["pool", "chosen method", "not joined"],
)
def test_a_worker_process_builds_the_same_network_as_its_script(shell, read, start):
    status, said = shell(TRIAL % "net.stop()" + start)
    assert (status, pings(said)) == (0, ["lost"]), said
    graph, _ = read(TRIAL % "net.stop()" + start)
    assert (graph.path_loss(0, 1), graph.path_loss(1, 0)) == (0, 1)
    assert "delay_ms=3" in repr(graph)


@pytest.mark.thorough
def test_the_network_of_a_worker_is_read_at_the_time_limit_or_rejected(read, write):
    assert "read after 0.5 s" in read(TRIAL % "time.sleep(600)" + POOL, wait_s=0.5)[1]
    with pytest.raises(GraphError, match=r"ended before it called net\.stop\(\)"):
        catalog.build(write(STAR + TRIAL % "" + POOL))


WORKER = """
import multiprocessing
if __name__ == "__main__":
    worker = multiprocessing.Process(target=%s)
    worker.start()
    worker.join()
    sys.exit(worker.exitcode)
"""


def test_a_worker_process_can_be_given_a_host(shell, read):
    call = "type(h1).cmd, args=[h1, 'tc qdisc add dev h1-eth0 root netem loss 50%']"
    assert shell(LAN % "" + WORKER % call)[0] == 0
    assert read(LAN % "" + WORKER % call)[0].path_loss(0, 1) == 0.5


def test_the_loss_that_a_worker_configures_is_not_silently_missing(write):
    script = LAN % "cls=TCLink" + WORKER % "link.intf1.config, kwargs={'loss': 50}"
    with pytest.raises(GraphError, match="a worker process changes the loss or delay"):
        catalog.build(write(script))
