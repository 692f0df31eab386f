"""`clock = skip` is refused, by name, for all that needs real time."""

from dataclasses import replace

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment.faults import Fault
from testbed.experiment.plan import virtual_time
from testbed.progress import Progress
from testbed.runner import emulation
from testbed.runner.sweep.entry import prepare


def loaded(name, *settings):
    return experiment.load(name, settings=["nodes=8", "round_s=1", "clock=skip", *settings])


@pytest.mark.parametrize(
    ("name", "setting", "words"),
    [
        ("latency", "access=duplicate_ratio=0.1", "a link with duplicate_ratio"),
        ("latency", "access=loss_ratio=0.1,burst_packets=3", "a link with burst_packets"),
        ("latency", "agents=process", "agents = process"),
        ("latency", "payload_bytes=5000", "payload_bytes = 5000"),
        ("latency", "protocol=srm nodes=65 loss_ratio=0.1", "srm with loss at over 64 hosts"),
        ("latency", "protocol=srm topology=ring core_delay_ms=1", "srm with delays on a network"),
        ("latency", "protocol=serf", "program serf"),
    ],
)
def test_hosts_refuse_settings_that_need_real_time_before_they_start(
    tmp_path, name, setting, words
):
    with pytest.raises(UsageError, match=f"{words}.* --set clock=real"):
        emulation.emulate(
            loaded(name, *setting.split()), seed=1, folder=tmp_path, progress=Progress()
        )


@pytest.mark.parametrize("fault", [Fault("pause"), Fault("weather")], ids=str)
def test_faults_that_need_real_time_are_named(fault):
    cell = replace(loaded("latency").cells[0], faults=(fault,))
    assert virtual_time.find_real_time_need(cell) == f"the fault `{fault}`"


@pytest.mark.parametrize(
    ("settings", "router", "needs_real_time"),
    [
        ("protocol=push nodes=65", None, False),
        ("protocol=push", "r0", False),
        ("protocol=srm nodes=64", None, False),
        ("protocol=srm nodes=65", None, True),
        ("protocol=srm", "r0", True),
    ],
)
def test_a_loss_fault_needs_real_time_only_if_copies_would_be_lost_together(
    settings, router, needs_real_time
):
    fault = Fault("loss", loss_ratio=0.5, router=router)
    cell = replace(loaded("latency", *settings.split()).cells[0], faults=(fault,))
    assert bool(virtual_time.find_real_time_need(cell)) == needs_real_time


def test_a_link_may_go_down_unless_routes_go_around_it():
    cell, down = loaded("latency").cells[0], Fault("link_down", link="r0-r1")
    assert not virtual_time.find_real_time_need(replace(cell, faults=(down, Fault("link_up"))))
    rerouted = replace(cell, faults=(replace(down, reroute_s=0),))
    assert virtual_time.find_real_time_need(rerouted).startswith(
        "reroute_s in the fault `link_down r0-r1"
    )


def test_a_capture_needs_real_time_but_loss_and_dead_hosts_do_not():
    cells = loaded("half_the_nodes_die", "loss_ratio=0.5").cells
    virtual_time.check_cells(cells)
    with pytest.raises(UsageError, match="--pcap needs real time"):
        virtual_time.check_cells(cells, pcap=True)


def test_a_sweep_is_refused_before_its_first_trial():
    settings = ["access=duplicate_ratio=0.1", "clock=skip"]
    with pytest.raises(UsageError, match="duplicate_ratio needs real time"):
        prepare("latency", over=["nodes=8,16"], settings=settings, seed=1)


@pytest.mark.filterwarnings("error")
def test_rates_and_queues_are_left_out_only_if_the_user_asks_hosts_to_skip():
    cells = loaded("latency", "access=rate_mbit=10,queue_packets=50", "concurrent=4").cells
    virtual_time.check_cells(cells)
    assert virtual_time.list_link_limits(cells[0]) == ["rate_mbit", "queue_packets"]
    assert virtual_time.find_real_time_need(cells[0]) == "a link with rate_mbit"
