"""The table of `--by router`, against the IP statistics of each router's kernel."""

import json
from pathlib import Path

import pytest

import testbed
from testbed.emulator.network import Network
from testbed.reports.export import router_table

pytestmark = [pytest.mark.network, pytest.mark.long]


def read_forwarded(router) -> int:
    names, values = router.cmd("grep ^Ip: /proc/net/snmp").splitlines()
    return int(values.split()[names.split().index("ForwDatagrams")])


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("protocol", ["topology_aware", "push"])
def test_the_table_has_the_packets_that_each_kernel_forwarded(
    protocol: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file, stop = tmp_path / "forwarded.json", Network.stop

    def read_and_stop(net: Network) -> None:
        file.write_text(json.dumps({each.name: read_forwarded(each) for each in net.routers}))
        stop(net)

    monkeypatch.setattr(Network, "stop", read_and_stop)
    network = {"topology": "hierarchy", "branches": "2x2x2", "nodes": 16, "link_loss_ratio": 0.2}
    result = testbed.run(
        "latency",
        protocols=[protocol],
        clock="skip",
        repeats=3,
        plots=False,
        results=tmp_path,
        **network,
    )
    tables = router_table.load(result.run_dir, "router", ["router_packets_per_multicast"])
    records = router_table.list_records(tables)
    counted = {each["router"]: 3 * each["packets_per_multicast_mean"] for each in records}
    assert len(counted) == 15 and all(counted.values())
    assert counted == pytest.approx(json.loads(file.read_text()))
