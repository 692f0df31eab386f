"""`clock = skip` is refused, by name, for all that needs real time."""

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment import _skipping
from testbed.progress import Progress
from testbed.runner import emulation
from testbed.runner.emulation import _skipping_pace
from testbed.runner.sweep.entry import prepare


def loaded(name, *settings):
    return experiment.load(name, settings=["nodes=8", "round_s=1", "clock=skip", *settings])


@pytest.mark.parametrize(
    ("name", "setting", "words"),
    [
        ("latency", "core_delay_ms=1", "a link with delay_ms"),
        ("latency", "access=rate_mbit=10", "a link with rate_mbit"),
        ("latency", "access=loss_ratio=0.1,burst_packets=3", "a link with burst_packets"),
        ("latency", "kind=stream", "kind = stream"),
        ("latency", "agents=process", "agents = process"),
        ("latency", "payload_bytes=5000", "payload_bytes = 5000"),
        ("latency", "concurrent=3", "concurrent = 3"),
        ("latency", "protocol=srm", "the IP multicast of srm"),
        ("latency", "protocol=serf", "program serf"),
        ("half_the_nodes_die", "faults.0.at_round=2", "the fault `kill"),
        ("half_the_nodes_die", "faults.0.for_rounds=2", "the fault `kill"),
    ],
)
def test_hosts_refuse_it_before_they_start(tmp_path, name, setting, words):
    with pytest.raises(UsageError, match=f"{words}.* --set clock=real"):
        emulation.emulate(loaded(name, setting), seed=1, folder=tmp_path, progress=Progress())


def test_a_capture_needs_real_time_but_loss_and_dead_hosts_do_not():
    cells = loaded("half_the_nodes_die", "loss_ratio=0.5").cells
    _skipping.check(cells)
    with pytest.raises(UsageError, match="--pcap needs real time"):
        _skipping.check(cells, pcap=True)


def test_a_sweep_is_refused_before_its_first_trial():
    with pytest.raises(UsageError, match="delay_ms needs real time"):
        prepare("latency", over=["core_delay_ms=0,5"], settings=["nodes=8", "clock=skip"], seed=1)


@pytest.mark.parametrize(
    ("setting", "part"),
    [
        ("check_ms=100", "check_ms"),
        ("protocol=plumtree", "timer of plumtree"),
        ("protocol=clearinghouse", "_s of clearinghouse"),
    ],
)
def test_an_automatic_round_beside_times_in_seconds_gets_a_warning(setting, part, recwarn):
    _skipping_pace.warn(loaded("latency", setting).cells)
    _skipping_pace.warn(loaded("latency", "round_s=auto").cells)
    assert not recwarn
    _skipping_pace.warn(loaded("latency", setting, "round_s=auto").cells)
    assert f"{part} may last fewer rounds" in str(recwarn.pop().message)
