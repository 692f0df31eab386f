"""How time passes in a script, in real time and in virtual time (`clock="skip"`)."""

import os
import signal
import threading
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed.emulator.lab import attach
from testbed.errors import Notice, UsageError
from testbed.live.gossip import get_gossip_state
from testbed.live.network import add_instruments
from testbed.live.spread_series import list_series
from testbed.records import run_directory
from testbed.records.fidelity import achieved_loss

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.filterwarnings("ignore:.* late", "ignore:.*fell behind", "ignore:.*missing"),
]

STOPS_AFTER_TWO_SECONDS = """
import time
from agents.protocols.push import Push

class Timed(Push):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.since = time.monotonic()

    def on_round(self, k, now):
        return super().on_round(k, now) if time.monotonic() - self.since < 2 else []
"""


def list_children() -> set[str]:
    files = Path("/proc/self/task").glob("*/children")
    return {pid for file in files for pid in file.read_text().split()}


@pytest.mark.short
def test_wait_lets_rounds_or_seconds_pass(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=0.05)
    gossip.wait(rounds=4)
    gossip.wait(seconds=0.1)
    assert gossip.counts()["round"].max() >= 6
    for arguments in {}, {"rounds": 1, "seconds": 1}, {"rounds": -1}, {"seconds": "1"}:
        with pytest.raises(UsageError, match=r"rounds|seconds"):
            gossip.wait(**arguments)


@pytest.mark.parametrize("clock", ["skip", pytest.param("real", marks=pytest.mark.thorough)])
def test_loads_and_times_under_faults_match_a_calculation(start_network, tmp_path, clock) -> None:
    """Each of 8 hosts sends to all 7 others in each round, and 4 of these are across the core."""
    net = start_network("two_subnets", nodes=8, level1={"delay_ms": 10}, clock=clock)
    gossip = net.start_gossip("push", fan_out=7, replacement=False, round_s=0.1, seed=1)
    exact = 1e-6 if clock == "skip" else 0.05
    arrivals = gossip.multicast("h1").wait().arrivals().set_index("host")["seconds"]
    assert arrivals["h8"] - arrivals["h2"] == pytest.approx(0.02, rel=5 * exact)
    assert gossip.core_load(10) == pytest.approx(8 * 4, rel=exact)
    net.set_loss(0.5, level=1)  # the core counts what has survived the link into it
    assert gossip.core_load(40) == pytest.approx(8 * 4 / 2, abs=2)
    net.set_loss(0, level=1)
    gossip.kill("h8")
    assert gossip.core_load(10) == pytest.approx(7 * 4, rel=exact)
    gossip.restart()
    gossip.partition("s1")
    spread = gossip.multicast("h1").wait(timeout_s=0.5)
    assert spread.missing == ["h5", "h6", "h7", "h8"]
    with pytest.warns(Notice, match="not all hosts"):
        assert gossip.core_load(10) == pytest.approx(4 * 4, rel=exact)
    net.configLinkStatus("r0", "r1", "down")
    gossip.heal()
    gossip.wait(rounds=1)
    with pytest.warns(Notice, match="not all hosts"):
        assert (gossip.core_load(5), spread.reached) == (0, 4)
    net.configLinkStatus("r0", "r1", "up")
    assert spread.wait().reached == 8
    if clock == "skip":
        with pytest.warns(Notice, match="is not saved"):
            tables = run_directory.load(gossip.save(results=tmp_path, plots=False).run_dir)
        assert not tables.runs["voided"].any()
        assert not tables.manifest["experiment"]["cells"][0]["faults"]


def test_a_steady_load_starts_with_the_rumor_at_every_host(start_network, tmp_path) -> None:
    """Each of 4 hosts sends to its 3 peers, 2 of which are beyond the core. No rumor could spread
    to them, because their links lose every packet."""
    net = start_network("two_subnets", nodes=4, loss_ratio=1, clock="skip")
    gossip = net.start_gossip("push", fan_out=3, replacement=False, seed=1)
    assert gossip.measure_load(rounds=20) == pytest.approx(8)
    tables = run_directory.load(gossip.save(results=tmp_path, plots=False).run_dir)
    assert tables.runs["kind"].tolist() == ["saturated"] * 2 and not tables.runs["voided"].any()
    assert {*tables.events["origin"][tables.events["event"].isin(["send", "deliver"])]} == {0}


def test_a_steady_load_waits_for_the_first_packets(start_network) -> None:
    """The packets need almost half a round to reach the core."""
    net = start_network("two_subnets", nodes=4, level1={"delay_ms": 45}, clock="skip")
    gossip = net.start_gossip("push", fan_out=3, replacement=False, round_s=0.1, seed=1)
    assert gossip.measure_load(rounds=2, repeats=2) == pytest.approx(8)


def test_a_load_with_a_dead_host_spreads_its_rumors(start_network) -> None:
    """h3 and h4 send 2 packets each through the core, and so does h2."""
    net = start_network("two_subnets", nodes=4, clock="skip")
    gossip = net.start_gossip("push", fan_out=3, replacement=False, seed=1)
    gossip.kill("h1")
    assert gossip.measure_load(rounds=10) == pytest.approx(6)


def test_loads_under_different_losses_are_independent(start_network, tmp_path) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    for loss in 0.1, 0.2:
        net.set_loss(loss)
        gossip = net.start_gossip("push", seed=1)
        gossip.measure_load(rounds=20)
        result = gossip.save(results=tmp_path, plots=False)
    assert run_directory.load(result.run_dir).runs["seed"].nunique() == 4


def test_a_seed_gives_identical_tables_and_copies_count_once(start_network, tmp_path) -> None:
    def measure(protocol: str) -> testbed.Gossip:
        gossip = net.start_gossip(protocol, seed=1)
        gossip.measure_spread(3)
        gossip.measure_load(rounds=20)
        return gossip

    def save(gossip: testbed.Gossip, name: str):
        return run_directory.load(gossip.save(name, results=tmp_path, plots=False).run_dir)

    net = start_network("two_subnets", nodes=8, loss_ratio=0.3, clock="skip")
    first, again = measure("push"), measure("push")
    one, other = save(first, "one"), save(again, "other")
    for table in "runs", "events", "batches", "routers":
        pd.testing.assert_frame_equal(getattr(one, table), getattr(other, table))
    assert {cell["run"]["clock"] for cell in one.manifest["experiment"]["cells"]} == {"skip"}
    with pytest.warns(Notice, match="5 of the runs .* count only once"):
        assert len(save(again, "one").runs) == 5
    assert len(save(measure("topology_aware"), "one").runs) == 10


@pytest.mark.thorough
def test_real_time_runs_with_the_same_seed_are_named(start_network, tmp_path) -> None:
    def measure():
        gossip = net.start_gossip("push", round_s=0.1, seed=1)
        gossip.multicast().wait(30)
        gossip.save("mine", claims=[], results=tmp_path, plots=False)

    net = start_network("two_subnets", nodes=4)
    measure()
    with pytest.warns(Notice, match="1 of 2 runs had the same seed"):
        measure()


@pytest.mark.filterwarnings("ignore:.*same seed")
@pytest.mark.parametrize("clock", ["skip", pytest.param("real", marks=pytest.mark.thorough)])
def test_further_rounds_of_a_copy_are_saved(start_network, tmp_path, clock) -> None:
    def measure(name: str, idle: int, *lengths: int):
        gossip = net.start_gossip("push", round_s=0.1, seed=1)
        gossip.multicast("h1").wait()
        gossip.wait(rounds=idle)
        for rounds in lengths:
            gossip.core_load(rounds)
        for _ in range(2):
            result = gossip.save(name, claims=[], results=tmp_path, plots=False)
        return run_directory.load(result.run_dir)

    def count(tables) -> tuple[int, int, int]:
        runs = tables.runs.query("kind == 'saturated'")
        batches = tables.batches[tables.batches["first_run"].isin(runs["run"])]
        sends = tables.events[tables.events["run"].isin(runs["run"])].query("event == 'send'")
        return len(batches), batches["core_packets"].sum(), len(sends)

    net = start_network("two_subnets", nodes=4, clock=clock)
    measure("parts", 3, 4)
    parts = measure("parts", 1, 10, 5)
    if clock == "skip":
        assert count(parts) == count(measure("whole", 1, 15))
        assert not parts.runs["voided"].any()
    else:  # the kernel decides the order of events, so there are no copies
        assert count(parts)[0] == 4 + 10 + 5


def test_a_longer_copy_replaces_the_shorter_one(start_network, tmp_path) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    with pytest.warns(Notice, match="count only once"):
        for rounds in 5, 10, 7:
            gossip = net.start_gossip("swim", round_s=0.1, seed=1)
            gossip.wait(rounds=rounds)
            result = gossip.save(claims=[], results=tmp_path, plots=False)
    runs = run_directory.load(result.run_dir).runs
    assert [*(runs["stop_ns"] - runs["start_ns"])] == [10**9]


def test_a_load_that_starts_with_its_multicast_is_a_run_of_its_own(start_network, tmp_path) -> None:
    """A load's run starts one round before the measurement."""
    net = start_network("two_subnets", nodes=4, clock="skip")
    gossip = net.start_gossip("push", fan_out=3, replacement=False, seed=1)
    gossip.multicast()
    gossip.wait(rounds=1)
    gossip.core_load(2)
    for _ in range(2):
        result = gossip.save(claims=[], results=tmp_path, plots=False)
    runs = run_directory.load(result.run_dir).runs
    assert [*runs["kind"]] == ["dissemination", "saturated"] and runs["start_ns"].nunique() == 1


def test_losses_that_a_seed_repeats_are_tested_once(start_network, monkeypatch) -> None:
    tested = []
    monkeypatch.setattr(achieved_loss, "p_value", lambda *counts: tested.append(counts) or 1)
    net = start_network("two_subnets", nodes=4, loss_ratio=0.3, clock="skip")
    for loss_ratio in None, None, 0.5:
        gossip = net.start_gossip("push", seed=1)
        if loss_ratio:
            net.set_loss(loss_ratio)
        gossip.measure_spread(1)
    first, again, changed = tested
    assert first == again and 0 < first[0] < first[1] and 0 < changed[0] < changed[1]


@pytest.mark.thorough
def test_the_copy_of_an_instant_multicast_is_reported(start_network, tmp_path) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    with pytest.warns(Notice, match="count only once"):
        for _ in range(2):
            gossip = net.start_gossip("tree", seed=1)
            assert gossip.multicast().wait().seconds == 0
            gossip.save(claims=[], results=tmp_path, plots=False)


def test_a_multicast_ends_at_the_instant_of_its_last_arrival(start_network) -> None:
    gossip = start_network("two_subnets", nodes=8, clock="skip").start_gossip("push", seed=1)
    spread = gossip.multicast().wait()
    assert gossip.counts()["time_s"].max() == pytest.approx(spread.seconds)
    gossip.wait(seconds=10)
    assert gossip.counts()["time_s"].max() == pytest.approx(spread.seconds + 10)


def test_a_late_kill_ends_a_multicast_at_its_last_arrival(start_network, monkeypatch) -> None:
    """The monitor has discarded most samples of that time."""

    def measure() -> tuple[int | None, int]:
        gossip = net.start_gossip("push", seed=1)
        gossip.partition("h4")
        spread = gossip.multicast("h1")
        gossip.wait(rounds=60)
        gossip.kill("h4")
        return spread.core_packets, len(get_gossip_state(gossip).controller.monitor._all_samples)

    net = start_network("two_subnets", nodes=4, clock="skip")
    packets, samples = measure()
    monkeypatch.setattr("testbed.live.monitor.RECENT_SAMPLES", 10)
    packets_after_discarding, kept_samples = measure()
    assert packets_after_discarding == packets and kept_samples < 25 < samples


def test_old_failure_reports_keep_their_round(start_network, monkeypatch) -> None:
    def list_convictions():
        (series,) = list_series(get_gossip_state(gossip))
        return series.convictions[:21]

    monkeypatch.setattr("testbed.live.measuring.samples.RECENT_SAMPLES", 20)
    monkeypatch.setattr("testbed.records.load_series.MAX_INTERVALS", 2)
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("swim", seed=1)
    gossip.kill("h4")
    gossip.wait(rounds=20)
    recent = list_convictions()
    gossip.wait(rounds=20)
    assert list_convictions() == recent and recent[-1] == (20, 3)


def test_other_traffic_meets_random_loss(start_network) -> None:
    net = start_network("two_subnets", nodes=4, loss_ratio=0.5, clock="skip")
    sender = net.socket("h1")
    net.start_gossip("push")  # makes ARP static
    for _ in range(200):
        sender.sendto(bytes(100), (net["h4"].IP(), 5000))
    assert 50 < net.link_losses()["dropped"].sum() < 150


def test_ctrl_c_during_a_wait_loses_no_run_and_leaves_no_process(start_network, tmp_path) -> None:
    net, before = start_network("two_subnets", nodes=8, clock="skip"), list_children()
    gossip = net.start_gossip("push", seed=1)
    gossip.multicast().wait()
    gossip.save(results=tmp_path, plots=False)
    gossip.multicast().wait()
    threading.Timer(0.1, os.kill, (os.getpid(), signal.SIGINT)).start()
    with pytest.raises(KeyboardInterrupt):
        gossip.wait(rounds=1e6)
    net.stop()
    assert list_children() <= before
    runs = run_directory.load(gossip.save(results=tmp_path, plots=False).run_dir).runs
    assert [*runs["voided"]] == [False, False]


def test_features_that_need_real_time_are_rejected(start_network) -> None:
    with pytest.raises(UsageError, match="duplicate_ratio needs real time"):
        testbed.Network("two_subnets", clock="skip", level1={"duplicate_ratio": 0.1})
    with pytest.raises(UsageError, match="clock='fast'"):
        testbed.Network("two_subnets", clock="fast")
    net = start_network("two_subnets", nodes=4, level1={"delay_ms": 5}, clock="skip")
    for use in (
        lambda: net.start_gossip("push", payload_bytes=5000),
        lambda: net["h1"].intf().config(delay="5ms"),
        lambda: net["h1"].cmd("true"),
        lambda: net["h1"].popen("true"),
        lambda: net.socket("h1"),
        lambda: attach._look_up_host(None, "h1"),
        lambda: add_instruments(net),
        net.pingAll,
        net.iperf,
    ):
        with pytest.raises(UsageError, match='clock="real"'):
            use()
    net["h1"].intf().config(loss=10)
    assert [*net.link_losses()["configured_ratio"]] == [0.1]


def test_a_protocol_that_reads_the_machines_clock_is_rejected(start_network, tmp_path) -> None:
    (path := tmp_path / "timed.py").write_text(STOPS_AFTER_TWO_SECONDS)
    net = start_network("two_subnets", nodes=4, clock="skip")
    with pytest.raises(UsageError, match=r'machine.s clock .* use clock="real"'):
        net.start_gossip(path)
    path.write_text(STOPS_AFTER_TWO_SECONDS.replace("time.monotonic() - self.since", "now"))
    assert net.start_gossip(path, seed=1).multicast().wait().reached == 4


def test_a_wait_ends_when_the_gossip_is_stopped(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("push")
    monitor = get_gossip_state(gossip).controller.monitor
    gossip.stop()
    monitor.wait(1)
    with pytest.raises(testbed.TestbedError, match="has stopped"):
        monitor.check()


@pytest.mark.thorough
def test_a_gossip_must_stay_well_below_the_rate_limits(start_network, tmp_path) -> None:
    """Four frames of over 100 bytes in each direction need over 3.2 ms of a round at 1 Mbit/s."""
    net = start_network("two_subnets", nodes=4, level1={"rate_mbit": 1}, clock="skip")
    settings = {"fan_out": 3, "replacement": False, "seed": 1}
    gossip = net.start_gossip("push", round_s=0.2, **settings)
    assert gossip.measure_load(rounds=5) == pytest.approx(8)
    tables = run_directory.load(gossip.save(results=tmp_path, plots=False).run_dir)
    assert not tables.runs["voided"].any()
    assert 0.016 < tables.health["limits_left_out"][0]["busy_ratio"] < 0.1
    gossip = net.start_gossip("push", round_s=0.01, payload_bytes=500, **settings)
    with pytest.raises(testbed.TestbedError, match="of a link's rate"):
        gossip.measure_load(rounds=5)


def test_a_queue_of_the_user_stops_virtual_time(start_network) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    gossip = net.start_gossip("push")
    net["h1"].cmd(f"tc qdisc add dev {net['h1'].intf()} root pfifo")
    for use in lambda: gossip.wait(rounds=1), net.start_gossip:
        with pytest.raises(testbed.TestbedError, match="a queue that tc has set"):
            use()


def test_a_time_that_the_rates_would_raise_is_only_a_lower_bound(start_network) -> None:
    """Three frames of over 1,200 bytes need over 28 ms to leave h1 at 1 Mbit/s."""
    net = start_network("two_subnets", nodes=4, access="rate_mbit=1", clock="skip")
    gossip = net.start_gossip("centralized", round_s=0.5, payload_bytes=1200, seed=1)
    spread = gossip.multicast("h1").wait()
    assert "in at least 0.0 rounds" in str(spread)
    for read in lambda: spread.seconds, lambda: spread.rounds, spread.arrivals:
        with pytest.raises(UsageError, match='measure times with clock="real"') as error:
            read()
        assert float(str(error.value).split("may add ")[1].split()[0]) > 28
    assert (spread.reached, spread.missing, spread.core_packets) == (4, [], 2 * 2)  # with ACKs
    assert list_series(get_gossip_state(gossip))[0].remarks == ["times are lower bounds"]


def test_times_that_the_rates_hardly_change_can_be_read(start_network) -> None:
    """At 100 Mbit/s, the same frames need under 1 ms, whereas two links delay them by 40 ms."""
    net = start_network("two_subnets", nodes=4, access="rate_mbit=100,delay_ms=20", clock="skip")
    spread = net.start_gossip("centralized", payload_bytes=1200).multicast("h1").wait()
    assert spread.seconds == pytest.approx(0.04)
    assert [*spread.arrivals()["seconds"]] == pytest.approx([0, 0.04, 0.04, 0.04])
    assert "in 0.2 rounds (40.0 ms)" in str(spread)


def test_an_early_arrival_may_be_a_lower_bound_although_the_last_is_exact(start_network) -> None:
    settings = {"access": "rate_mbit=100", "level1": "delay_ms=20"}
    net = start_network("two_subnets", nodes=4, clock="skip", **settings)
    spread = net.start_gossip("centralized").multicast("h1").wait()
    assert spread.seconds == pytest.approx(0.04)
    with pytest.raises(UsageError, match=r"0\.000 ms from h1 to h2"):
        spread.arrivals()


def test_durations_have_a_stated_limit(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("push", round_s=1)
    spread = gossip.multicast()
    for wait, name in (gossip.wait, "seconds"), (gossip.wait, "rounds"), (spread.wait, "timeout_s"):
        for value in 1e308, 10**400, float("nan"):
            with pytest.raises(UsageError, match=f"{name}=.*: must be at most 1,000,000,000$"):
                wait(**{name: value})
    for measure in gossip.core_load, gossip.measure_load:
        for rounds in 1e-300, 1e308:
            with pytest.raises(UsageError, match=r"must be between 0\.001 and 1,000,000$"):
                measure(rounds)
