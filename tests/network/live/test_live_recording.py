"""`Result.recording`: the routers' load from the start of a gossip until its save."""

import os
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import numpy as np
import pytest
from matplotlib.figure import Figure

import testbed
from testbed.emulator.network.nodes import open_node_netns
from testbed.errors import UsageError
from testbed.live.gossip import get_gossip_state
from testbed.reports.plots import plotted_values
from tests.network.capture import Ring

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.late,  # with such short rounds they may be; no test here needs a verdict
    pytest.mark.filterwarnings("ignore::testbed.errors.Notice"),
]

_FORWARDING_NS = 5_000_000
"""The time allowed between the capture of a packet and its count."""


@pytest.mark.thorough
def test_a_capture_at_the_core_agrees_with_the_recording(start_network, tmp_path: Path) -> None:
    net = start_network("hierarchy", branches="2x2", hosts=8)
    with ExitStack() as stack:
        stack.callback(os.close, netns := open_node_netns(net["r0"]))
        devices = [intf.name for intf in net["r0"].intfList() if intf.link]
        rings = [stack.enter_context(Ring(netns, device, 1 << 12)) for device in devices]
        offset_ns = time.time_ns() - time.monotonic_ns()
        gossip = net.start_gossip("push", round_s=0.05)
        gossip.multicast("h1").wait()
        for loss in 0, 0.5, 0:
            net.set_loss(loss, level=1)
            gossip.wait(rounds=15)
        gossip.stop()
        captured = [each for ring in rings for each in ring.read_with_times()]
        assert not any(ring.lost() for ring in rings)
    result = gossip.save(results=tmp_path, plots=False)
    core = result.recording.query("router == 'r0'")
    assert core["core_packets"].sum() == core["packets"].sum() == len(captured) > 200
    assert result.recording["core_bytes"].sum() == sum(each.bytes for _, each in captured)
    monitor = get_gossip_state(gossip).controller.monitor
    times_ns = np.sort([time_ns - offset_ns for time_ns, _ in captured])
    ends_s = core["time_s"] + core["duration_s"]
    for end_s, total in zip(ends_s, core["packets"].cumsum(), strict=True):
        sample = monitor.find_sample(end_s + 1e-6)
        reading_ns = sample.began_ns - _FORWARDING_NS, 2 * sample.time_ns - sample.began_ns
        least, most = np.searchsorted(times_ns, reading_ns)
        assert least <= total <= most
    changes = ["loss 50% on level 1", "loss 0% on level 1"]
    assert [text for text in core["changes"] if text] == changes
    figure = result.plot(x="time_s", size="column")
    (axes,) = figure.axes
    assert axes.lines[0].get_xdata()[-1] == pytest.approx(ends_s.max())
    assert all(text in figure.caption and text in " ".join(result.notes) for text in changes)
    assert "no loss" not in figure.caption


def test_in_virtual_time_each_round_has_the_calculated_load(start_network, tmp_path: Path) -> None:
    net = start_network("hierarchy", branches="2x2", hosts=4, clock="skip")
    gossip = net.start_gossip("push", fan_out=3, replacement=False, seed=1)
    gossip.multicast("h1").wait()
    gossip.wait(rounds=5)
    net.set_loss(1, level=1)
    gossip.wait(rounds=5)
    result = gossip.save(results=tmp_path, plots=False)
    rows = result.recording
    (changed,) = rows.query("changes == 'loss 100% on level 1'")["round"].unique()
    by_level = rows.groupby(["round", "level"])["packets"].sum()
    # Each host sends to one host of its own region, and to two of the other region.
    assert [*by_level[changed - 1]] == [8, 4 + 2 * 8, 2 * 12]
    assert [*by_level[changed + 1]] == [0, 4 + 8, 12 + 4]
    for hue, name, load in ("level", "1", 4 + 8), ("router", "r0 (core)", 0):
        table = plotted_values.read_table(result.plot(x="time", hue=hue))
        assert table[table[hue] == name]["value"].iloc[changed + 1] == pytest.approx(load)
    figure = result.plot(x="time", size="column")
    assert "virtual time" in figure.caption
    # The time is in rounds, as in the infection curve.
    load, change = figure.axes[0].lines
    assert figure.axes[0].get_xlabel().endswith("(rounds)")
    assert load.get_xdata()[changed] == pytest.approx(changed)
    assert changed <= change.get_xdata()[0] + 1e-6 < changed + 1
    assert f"at round {change.get_xdata()[0]:.1f}" in figure.caption


def test_later_saves_extend_the_recording(start_network, tmp_path: Path) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    push = net.start_gossip("push", round_s=0.2)
    push.multicast().wait()
    early = push.save(results=tmp_path, plots=False).recording
    push.kill("h4")
    push.wait(rounds=1)
    pull = net.start_gossip("pull", round_s=0.2)
    pull.multicast().wait()
    pull.save(results=tmp_path, plots=False)
    result = push.save(results=tmp_path, plots=False)
    rows = result.recording
    assert rows.groupby("gossip")["protocol"].first().to_dict() == {1: "push", 2: "pull"}
    assert not rows.duplicated(["gossip", "time_s", "router"]).any()
    assert rows.query("gossip == 1")["packets"].sum() > early["packets"].sum()
    assert {*rows["changes"]} == {"", "kill h4"}
    names = " ".join(text.get_text() for text in result.plot(x="time").legends[0].get_texts())
    assert "1. push (fan_out = 2" in names and "2. pull (fan_out = 1" in names
    axes = result.plot(x="time", where={"protocol": "pull"}).axes[0]
    assert len(axes.lines) == 1


def test_a_gossip_whose_runs_are_copies_keeps_its_recording(start_network, tmp_path: Path) -> None:
    net = start_network("hierarchy", branches="2x2", hosts=4, clock="skip")
    for level in 1, 2:
        gossip = net.start_gossip("push", seed=1)
        gossip.multicast().wait()
        net.set_loss(1, level=level)
        gossip.wait(rounds=2)
        result = gossip.save(claims=[], results=tmp_path, plots=False)
        net.set_loss(0, level=level)
    assert len(result.tables.runs) == 1
    changes = result.recording.groupby("gossip")["changes"].max()
    assert [*changes] == ["loss 100% on level 1", "loss 100% on level 2"]


@pytest.mark.thorough
def test_repeated_runs_keep_their_panel(start_network, tmp_path: Path) -> None:
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("push", round_s=0.1)
    gossip.measure_load(rounds=6, repeats=2)
    result = gossip.save(results=tmp_path, plots=False)
    runs, whole = result.plot(x="time").axes
    assert runs.collections and "gossip started" in whole.get_xlabel()
    result.plot(x="time", ax=(own := Figure().subplots()))
    assert own.collections
    # Earlier versions stored neither the table nor the gossips.
    (result.run_dir / "recording.parquet").unlink()
    older = testbed.load(result.run_dir)
    assert len(older.plot(x="time").axes) == 1
    with pytest.raises(UsageError, match="use timeline"):
        _ = older.recording


@pytest.mark.thorough
def test_the_parts_of_one_load_are_no_repeated_runs(start_network, tmp_path: Path) -> None:
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("push", seed=1)
    gossip.multicast("h1").wait()
    gossip.core_load(rounds=30)
    result = gossip.save(results=tmp_path, plots=False)
    assert (result.tables.runs["kind"] == "saturated").sum() == 2
    assert len(result.plot(x="time").axes) == 1


@pytest.mark.thorough
def test_the_band_of_long_loads_has_one_sample_per_run(
    start_network: Callable[..., testbed.Network], tmp_path: Path
) -> None:
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("push", seed=1)
    gossip.measure_load(rounds=60, repeats=2)
    result = gossip.save(results=tmp_path, plots=False)
    seeds = result.tables.runs.set_index("run")["seed"]
    assert len(seeds) == 4
    timeline = result.timeline.sort_values(["run", "time_s"])
    by_seed = timeline["core_packets"].groupby(timeline["run"].map(seeds))
    first, second = (packets.to_numpy() for _, packets in by_seed)
    curve = plotted_values.read_table(result.plot(x="time"))
    assert [*curve["runs"]] == [2] * 30
    assert np.allclose(curve["mean"], (first + second) / 2)
    # Student's t for one degree of freedom, times the standard error of two values.
    assert np.allclose(curve["high"] - curve["mean"], 12.7062 * abs(first - second) / 2)


def test_less_than_a_round_is_not_scaled_up(start_network, tmp_path: Path) -> None:
    """Each rumor takes no time. Two copies and their two ACKs cross the core."""
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("centralized")
    gossip.measure_spread(3)
    result = gossip.save(results=tmp_path, plots=False)
    figure = result.plot(x="time", y="core_packets_per_round", size="column")
    assert [*figure.axes[-1].lines[0].get_ydata()] == pytest.approx([3 * 4] * 2)
    assert "shorter than a round" in figure.caption


def test_multicasts_between_rounds_leave_no_short_interval(start_network, tmp_path: Path) -> None:
    gossip = start_network("two_subnets", nodes=4, clock="skip").start_gossip("centralized")
    for rounds in 0.5, 1.6, 1.95, 1.6, 1.6:
        gossip.multicast("h1").wait()
        gossip.wait(rounds=rounds)
    rows = gossip.save(results=tmp_path, plots=False).recording.query("router == 'r0'")
    assert rows["duration_s"].min() >= gossip.round_s
    assert rows["round"].is_unique
    assert (abs(rows["round"] - rows["time_s"] / gossip.round_s) <= 1).all()
    assert rows["core_packets"].sum() == 5 * 4
