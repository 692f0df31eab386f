"""`Gossip.save`: live runs as an ordinary run directory."""

from __future__ import annotations

import errno
import os
import pickle
import signal
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from unittest.mock import MagicMock, Mock, patch

import pandas as pd
import pytest

import testbed
from agents.protocols.centralized import Centralized
from agents.protocols.push import Push
from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.cli import main
from testbed.emulator import Topo
from testbed.emulator.shaping import Shaper
from testbed.errors import Notice, UsageError
from testbed.live import session
from testbed.live.saving import pending_result
from testbed.records.checkpoints import Checkpoints
from testbed.summary.verdicts import wording
from tests.network.dead_links import make_prompt
from tests.network.live.test_live import ROUND_S
from tests.network.live.test_shell import piped
from tests.tiers import further
from tests.unit.testbed.experiment.probes import test_recurring_timers

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.late,  # with such short rounds they may be; no test here needs a verdict
    pytest.mark.filterwarnings(
        "ignore:.* late", "ignore:.*missing", "ignore:.*excluded from the analysis"
    ),
]


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)


def save(gossip: testbed.Gossip) -> testbed.Result:
    return gossip.save("mine", claims=[], plots=False)


def measure(result: testbed.Result) -> pd.DataFrame:
    """The metrics of all runs, also of late ones, for which `Result.runs` has no values."""
    return metrics.per_run(result.tables)


def folders() -> list[str]:
    return sorted(path.name for path in Path("results/mine").iterdir())


class Line(Topo):
    def build(self, loss: float = 0, uplink_loss: float = 0) -> None:
        core = self.addRouter("r0")
        for side in 1, 2:
            self.addLink(self.addRouter(f"r{side}"), core, loss=loss)
            self.addLink(self.addSwitch(f"s{side}"), f"r{side}", loss=uplink_loss)
            for number in side, side + 2:
                self.addLink(self.addHost(f"h{number}"), f"s{side}")


class Mine(Push):
    pass


class MySender(Centralized):
    pass


def test_saves_join_and_have_the_live_counts(start_network) -> None:
    net = start_network("two_subnets", nodes=6)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    gossip.multicast().wait(30)
    first = save(gossip)
    (first.run_dir / "notes.txt").write_text("mine")
    for loss in 0, 0.3, 0:
        net.set_loss(loss)
        gossip.multicast().wait(30)
    load = gossip.core_load(10)
    net.stop()
    result = save(gossip)
    assert folders() == [first.run_dir.name, "latest"]
    assert (result.run_dir / "notes.txt").exists()
    series = result.timeline.groupby("run")["core_packets"]
    counts = result.tables.batches.groupby("first_run")["core_packets"]
    assert series.sum().to_dict() == counts.sum().to_dict()
    assert series.size().iloc[:-1].max() > 1 < series.size().iloc[-1]
    runs, batches = measure(testbed.load("mine")), result.tables.batches.groupby("first_run").sum()
    assert [*runs["cell"]] == [0, 0, 1, 0, 2]
    assert [*runs["loss_ratio"]] == [0, 0, 0.3, 0, 0]
    assert [*runs["kind"]] == [*["dissemination"] * 4, "saturated"]
    assert [*runs["hosts_reached"]] == [6] * 5
    assert [*runs["rounds_to_all"][:4]] == pytest.approx([each.rounds for each in gossip.spreads])
    assert [*batches["core_packets"]][:4] == [each.core_packets for each in gossip.spreads]
    assert batches["core_packets"][5] / batches["rounds"][5] == pytest.approx(load)


def test_a_protocol_with_a_password_in_a_url_does_not_start(start_network, tmp_path) -> None:
    code = "from agents.protocols import push\nclass Mine(push.Push): DB = 'db://a:made-up@h'"
    (tmp_path / "mine.py").write_text(code)
    with pytest.raises(UsageError, match="has a password"):
        start_network("two_subnets", nodes=4).start_gossip(str(tmp_path / "mine.py"))


def test_changes_during_a_run_are_its_faults(start_network) -> None:
    net = start_network("two_subnets", nodes=6)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    gossip.kill("h2")
    gossip.partition("s1")
    spread = gossip.multicast().wait()
    outcome = ["hosts_reached", "hosts_dead", "hosts_cut_off"]
    assert measure(save(gossip))[outcome].to_numpy().tolist() == [[2, 1, 3]]
    for state in "down", "up":
        net.configLinkStatus("r0", "r1", state)
        spread.wait(0.1)
    gossip.restart()
    net.set_link_loss(0.1, "r0", "r2")
    gossip.heal()
    spread.wait(30)
    result = save(gossip)
    assert measure(result)[outcome].to_numpy().tolist() == [[6, 0, 0]]
    assert result.runs["causes"][0] in ("", "late")
    kinds = [fault.kind for fault in cell_conditions.read_conditions(result.tables)[0].faults]
    assert kinds == ["kill", "partition", "link_down", "link_up", "restart", "heal", "weather"]
    assert result.report().exists()


@pytest.mark.thorough
def test_a_rumor_that_died_out_keeps_the_conditions_that_it_had(start_network) -> None:
    net = start_network("two_subnets", nodes=4, loss_ratio=1)
    gossip = net.start_gossip("centralized", mode="fire_and_forget", round_s=ROUND_S)
    gossip.multicast().wait()
    net.set_loss(0)
    gossip.multicast().wait(30)
    runs = measure(save(gossip))[["loss_ratio", "faults", "hosts_reached"]]
    assert runs.to_numpy().tolist() == [[1, "", 1], [0, "", 4]]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("topology", "size", "command", "words"),
    [
        ("two_subnets", {"nodes": 4}, "ip route add blackhole {}", "route"),
        (Line, {}, "ip route add blackhole {}", "route"),
        (Line, {}, "nft add table ip mine", "firewall rules"),
        further("two_subnets", {"nodes": 4}, "nft add table ip mine", "firewall rules"),
    ],
)
def test_other_changes_void_the_runs(start_network, topology, size, command, words) -> None:
    net = start_network(topology, **size)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    gossip.multicast().wait(30)
    assert not net["r0"].cmd(command.format(net["h4"].IP()))
    gossip.multicast().wait(30)
    with pytest.warns(
        Notice,
        match=f"run 2 .* excluded from the analysis: .*an experiment cannot represent .*{words}",
    ):
        runs = save(gossip).runs
    assert [*runs["causes"].str.contains("undescribed")] == [False, True]


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("topology", "command", "undo", "words"),
    [
        (
            "two_subnets",
            "tc qdisc add dev d-r2 root tbf rate 1mbit burst 1400 latency 1s",
            "tc qdisc del dev d-r2 root",
            "the queues that tc has set on d-r2 of r0",
        ),
        (
            "ring",
            "ip route add {h2} via {r2}",
            "ip route del {h2}",
            "the changed routes from h1 to h2",
        ),
    ],
    ids=["queue", "route"],
)
def test_a_change_before_the_gossip_voids_the_runs_until_it_is_undone(
    start_network, topology, command, undo, words
) -> None:
    net = start_network(topology, nodes=3, **({"subnets": 3} if topology == "ring" else {}))
    addresses = {"h2": net["h2"].IP(), "r2": net.graph.link("r0", "r2").lower_address}
    for line in command, undo:
        assert not net["r0"].cmd(line.format(**addresses))
        gossip = net.start_gossip("push", round_s=ROUND_S)
        gossip.multicast().wait(30)
        runs = save(gossip).runs
        if topology == "ring":  # a route that changes while agents run voids all later runs
            gossip.stop()
    assert [*runs["causes"].str.contains("undescribed")] == [True, False]
    assert words in runs["reasons"][0]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("topology", "size", "below"),
    [
        ("hierarchy", {"nodes": 4}, ["r1 r3", "r1 r4", "r2 r5", "r2 r6"]),
        (Line, {}, ["r1 s1", "r2 s2"]),
    ],
    ids=["graph", "Topo"],
)
def test_a_level_gets_its_loss_in_both_directions(start_network, topology, size, below) -> None:
    net = start_network(topology, **size)
    make_prompt(net).onecmd("loss 20% level2")
    net.set_loss(1, level=1)
    expected = {}
    for links, ratio in (["r0 r1", "r0 r2"], 1), (below, 0.2):
        for one, other in map(str.split, links):
            expected |= {(one, other): ratio, (other, one): ratio}
    assert net._live_state.links.read_losses() == pytest.approx(expected)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    spread = gossip.multicast("h1")
    spread.wait(10 * ROUND_S)
    assert net.forwarded("r0") == 0
    net.set_loss(0, level=1)
    spread.wait(30)
    result = save(gossip)
    assert not result.runs["causes"].str.contains("undescribed").any()
    assert not result.timeline.query(f"time_s + duration_s < {9 * ROUND_S}")["core_packets"].any()
    assert result.timeline["core_packets"].sum() == result.tables.batches["core_packets"].sum() > 0
    with pytest.raises(UsageError, match=r"level7: .* no links on that level"):
        net.set_loss(0.5, level=7)


class TwoSwitches(Topo):
    def build(self) -> None:
        self.addLink(self.addSwitch("s1"), self.addSwitch("s2"))
        for number, switch in enumerate(["s1"] * 5 + ["s2"], 1):
            self.addLink(self.addHost(f"h{number}"), switch)


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("topology", "size", "core"), [("two_subnets", {"nodes": 6}, "r1"), (TwoSwitches, {}, "s1")]
)
def test_a_named_core_counts_only_packets_between_subnets(
    start_network, topology, size, core
) -> None:
    net = start_network(topology, **size)
    gossip = net.start_gossip("centralized", mode="fire_and_forget", core=core)
    gossip.multicast("h1").wait(30)
    result = save(gossip)
    subnets = result.hosts.set_index("name")["subnet"]
    assert result.tables.batches["core_packets"].sum() == (subnets != subnets["h1"]).sum()


@pytest.mark.thorough
def test_a_late_or_unfinished_run_is_void(start_network) -> None:
    net = start_network("two_subnets", nodes=4, loss_ratio=1)
    gossip = net.start_gossip("push", round_s=0.1)
    spread = gossip.multicast()
    for number in signal.SIGSTOP, signal.SIGCONT:
        os.kill(gossip._state.controller.monitor.session.host_processes.pids[0], number)
        spread.wait(0.3)
    assert save(gossip).runs["causes"][0] == "cut_short late"


def test_only_link_lateness_during_a_rumor_counts_against_it(start_network, monkeypatch) -> None:
    """Links are late while their processes start, which is before the first rumor."""
    topo = Topo()
    topo.addLink(topo.addHost("h1"), topo.addHost("h2"), delay="2ms")
    net = start_network(topo)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    unread_ms = dict.fromkeys(map(id, net._live_state.links.list_shapers()), 900)
    monkeypatch.setattr(Shaper, "late_ms", lambda shaper: unread_ms.pop(id(shaper), 0))
    spread = gossip.multicast().wait(30)
    assert spread._rumor.run.link_lateness is None
    spread = gossip.multicast()
    unread_ms.update(dict.fromkeys(map(id, net._live_state.links.list_shapers()), 800))
    assert "links were 800 ms late" in spread.wait(30)._rumor.run.link_lateness.text


def stall(gossip: testbed.Gossip, monkeypatch, method: str, times: int) -> None:
    """Stops the agents for a round and a half, after the first calls of a method of the monitor."""
    call, left = getattr(gossip._state.controller.monitor, method), [*range(times)]

    def send(number: int) -> None:
        for pid in gossip._state.controller.monitor.session.host_processes.pids.values():
            os.kill(pid, number)

    def stalled(*arguments, **keywords):
        answer = call(*arguments, **keywords)
        if left:
            left.pop()
            send(signal.SIGSTOP)
            time.sleep(1.5 * gossip.round_s)
            if method == "sample_rounds":  # the count ends before the agents go on
                answer.append(gossip._state.controller.monitor.sample())
            send(signal.SIGCONT)
        return answer

    monkeypatch.setattr(gossip._state.controller.monitor, method, stalled)


def test_late_rumors_and_counts_are_repeated(start_network, monkeypatch) -> None:
    gossip = start_network("two_subnets", nodes=6).start_gossip("push", round_s=0.3)
    stall(gossip, monkeypatch, "start", 1)
    with pytest.warns(Notice, match="3 of 3 rumors are repeated"):
        assert gossip.measure_spread(3) == gossip.spreads
    assert save(gossip).tables.health["repeated_runs"] >= 3
    stall(gossip, monkeypatch, "sample_rounds", 1)
    with pytest.warns(Notice, match="2 rounds are measured again"):
        gossip.measure_load(2)
    result = save(gossip)
    assert [*result.runs["causes"]] == [""] * 4
    assert result.tables.health["repeated_runs"] >= 4


@pytest.mark.thorough
def test_a_count_that_is_always_late_is_saved_as_void(start_network, monkeypatch) -> None:
    gossip = start_network("two_subnets", nodes=6).start_gossip("push", round_s=ROUND_S)
    stall(gossip, monkeypatch, "sample_rounds", 9)
    load = gossip.measure_load(30)
    tables = save(gossip).tables
    assert [*tables.runs["causes"]] == ["late"] * 2  # 10 rounds, and the other 20
    assert tables.health["repeated_runs"] == (3 + 2 + 1) + 3
    counts = tables.batches.sum()
    assert counts["core_packets"] / counts["rounds"] == pytest.approx(load)


@pytest.mark.thorough
def test_a_full_set_of_counters_gives_no_figure(start_network, monkeypatch) -> None:
    monkeypatch.setattr(session, "RunCounters", partial(session.RunCounters, size=1))
    gossip = start_network("two_subnets", nodes=8).start_gossip("push", round_s=ROUND_S)
    spread = gossip.multicast().wait(30)
    with pytest.warns(Notice, match="counters is full"):
        assert spread.core_packets is None
    with pytest.raises(testbed.TestbedError, match="counters is full"):
        gossip.core_load(2)
    result = save(gossip)
    assert "counters is full" in result.runs["reasons"][0] and result.tables.batches.empty


@pytest.mark.thorough
def test_runs_that_depend_on_each_other_are_named(start_network) -> None:
    net = start_network("two_subnets", nodes=4)
    net["h1"].intf().config(bw=1)
    gossip = net.start_gossip("push", round_s=ROUND_S, seed=1)
    for spread in gossip._state.multicast([0, 1]):
        spread.wait(30)
    gossip.measure_spread(2)
    assert [*save(gossip).runs["reasons"].str.contains("shared")] == [True, True, False, False]


@pytest.mark.thorough
@pytest.mark.parametrize(("payload_bytes", "void"), [(64, False), (4000, True)])
def test_simultaneous_rumors_are_void_if_they_are_large(start_network, payload_bytes, void) -> None:
    net = start_network("two_subnets", nodes=4)
    gossip = net.start_gossip("push", round_s=ROUND_S, payload_bytes=payload_bytes)
    for spread in gossip._state.multicast([0, 1]):
        spread.wait(30)
    gossip.measure_spread(2)
    assert [*save(gossip).runs["causes"].str.contains("shared")] == [void, void, False, False]


@pytest.mark.thorough
def test_a_loop_over_the_loss_of_a_topo_has_that_loss_as_its_axis(start_network) -> None:
    for loss in 10, 20:
        net = start_network(Line(loss, uplink_loss=5))
        gossip = net.start_gossip(Mine, round_s=ROUND_S)
        spread = gossip.multicast().wait(30)
        net.stop()
        result = save(gossip)
    cells = cell_conditions.read_conditions(result.tables)
    assert [cell.parameters for cell in cells.values()] == [
        {"level1": f"loss_ratio={ratio}"} for ratio in (0.1, 0.2)
    ]
    assert cells[1].path_loss == pytest.approx((0, 1 - (0.8 * 0.95) ** 2))
    names = result.hosts.query("boot == 1").set_index("node")["name"]
    order = result.deliveries.query("run == 2").sort_values("time_ns")["host"].map(names)
    assert [*order] == [*spread.arrivals().sort_values("round")["host"]]
    assert {*result.tables.routers["router"]} == {"r0", "r1", "r2"}
    assert (result.run_dir / "sources/Mine.py").exists()


def test_a_failed_or_interrupted_save_loses_nothing(start_network, monkeypatch) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=ROUND_S)
    with pytest.raises(testbed.UsageError, match="nothing to save"):
        save(gossip)
    gossip.multicast().wait(30)
    for name in "../up", "", "latest":
        with pytest.raises(testbed.UsageError, match="name"):
            gossip.save(name)
    name, write = save(gossip).run_dir.name, Checkpoints.save
    gossip.multicast().wait(30)

    def full(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    def interrupted(parts: Checkpoints, folder: Path) -> None:
        signal.raise_signal(signal.SIGINT)
        write(parts, folder)

    for fault, error, runs in (full, testbed.TestbedError, 1), (interrupted, KeyboardInterrupt, 2):
        monkeypatch.setattr(Checkpoints, "save", fault)
        with pytest.raises(error):
            save(gossip)
        assert (folders(), len(testbed.load("mine").runs)) == ([name, "latest"], runs)


@pytest.mark.thorough
def test_the_size_is_no_parameter_under_either_of_its_names(start_network) -> None:
    for size in {"hosts": 4}, {"nodes": 4}, {"hosts": 6}:
        net = start_network("two_subnets", **size)
        gossip = net.start_gossip("push", round_s=ROUND_S)
        gossip.multicast().wait(30)
        net.stop()
        runs = save(gossip).runs
    assert [*runs["cell"]] == [0, 0, 1] and runs["parameters"].nunique() == 1


@pytest.mark.thorough
@pytest.mark.parametrize(("words", "lan"), [((), "routed"), (("--set", "lan=switched"), None)])
def test_the_prompt_saves_no_default_that_its_network_lacks(words, lan) -> None:
    piped("gossip push round_s=0.05\nrumor h1 &\nsave mine", "two_subnets", "--nodes", "4", *words)
    (cell,) = testbed.load("mine").tables.manifest["experiment"]["cells"]
    assert cell["parameters"].get("lan") == lan


@pytest.mark.thorough
def test_the_load_of_a_users_protocol_that_has_stopped_gets_a_warning(start_network) -> None:
    net = start_network("two_subnets", nodes=4)
    gossip = net.start_gossip(MySender, mode="fire_and_forget", round_s=ROUND_S)
    with pytest.warns(Notice, match="stopped sending"):
        assert gossip.measure_load(10) == 0


@pytest.mark.thorough
def test_a_late_save_is_judged_only_when_somebody_needs_it(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=0.1)
    results, stored = [], Path("results/mine/latest/verdicts.json")
    with patch.object(pending_result, "IMMEDIATE_SAVES", 2):
        for is_early in (True, True, False, False):
            gossip.measure_load(2)
            results.append(gossip.save("mine", claims=["C11"], plots=False))
            assert stored.exists() == is_early
    after_a_kill = testbed.load("mine").verdicts
    assert stored.exists()  # loading completes it
    assert (results[0].run_dir / "verdicts.json").exists()
    assert len(results[2].runs) == 3  # it has no later runs
    last = pickle.loads(pickle.dumps(results[3]))
    assert type(last) is testbed.Result and len(last.runs) == 4
    assert [each.row() for each in after_a_kill] == [each.row() for each in last.verdicts] != []


@pytest.mark.thorough
def test_the_last_save_is_judged_when_the_program_ends() -> None:
    def measure() -> None:
        pending_result.IMMEDIATE_SAVES = 1  # only in the lab's process
        with testbed.Network("two_subnets", nodes=4) as net:
            gossip = net.start_gossip("push", round_s=ROUND_S)
            for _ in range(2):
                gossip.multicast().wait(30)
                save(gossip)

    testbed.in_lab(measure)
    assert Path("results/mine/latest/verdicts.json").exists()


def test_a_loop_draws_at_its_first_save_with_plots_and_when_a_result_is_used(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=0.1)
    latest = Path("results/mine/latest")
    for label, plots, has_table, has_plots in (
        ("first", False, True, False),
        ("second", True, True, True),
        ("third", True, False, False),
    ):
        gossip.measure_load(2)
        result = gossip.save("mine", label=label, claims=[], plots=plots)
        assert (latest / "table.csv").exists() == has_table
        assert (latest / "plots").exists() == has_plots
    assert len(result.runs) == 3
    assert "third" in (latest / "table.csv").read_text()
    assert "third" in (latest / "plots/overview.csv").read_text()


def test_deferred_plots_that_cannot_be_written_leave_a_warning(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=0.1)
    gossip.measure_load(2)
    with patch.object(pending_result, "_drawn", MagicMock(__contains__=lambda *_: True)):
        result = gossip.save("mine", claims=[])
    full = OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    with (
        patch.object(pending_result.plots, "draw", side_effect=full),
        pytest.warns(Notice, match="free up disk space; the runs are saved: testbed plot "),
    ):
        assert len(result.runs) == 1


LOOP_OF_SAVES = """
import os, signal, time
import testbed

with testbed.Network("two_subnets", nodes=4) as net:
    gossip = net.start_gossip("push", round_s=0.2)
    for label in "first", "second":
        gossip.measure_load(2)
        gossip.save("mine", label=label, claims=[])
    {ending}
"""


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("ending", "is_drawn"),
    [
        ("1 / 0", True),
        ("os.kill(os.getpid(), signal.SIGINT); time.sleep(60)", True),
        ("os.kill(os.getpid(), signal.SIGKILL)", False),
    ],
    ids=["error", "ctrl-c", "kill"],
)
def test_a_script_that_ends_early_leaves_current_plots_or_none(ending, is_drawn) -> None:
    Path("loop.py").write_text(LOOP_OF_SAVES.format(ending=ending))
    done = subprocess.run([sys.executable, "loop.py"], capture_output=True, text=True)
    assert done.returncode != 0
    for name in "table.csv", "plots/overview.csv":
        file = Path("results/mine/latest", name)
        assert "second" in file.read_text() if is_drawn else not file.exists(), done.stderr
    assert [*testbed.load("mine").runs["label"]] == ["first", "second"]
    assert "second" in Path("results/mine/latest/table.csv").read_text()  # loading completes it


INTERRUPTED_SAVES = """
import signal, sys
import testbed
from testbed.live.saving import pending_result

def interrupt(*_):
    print("evaluated", file=log)
    signal.raise_signal(signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)
log = open("log", "w")  # only Python's shutdown flushes it
pending_result.IMMEDIATE_SAVES = 0
pending_result.finish.store_verdicts = interrupt
with testbed.Network("two_subnets", nodes=4) as net:
    gossip = net.start_gossip("push", round_s=0.1)
    gossip.measure_load(2)
    for name in sys.argv[2:]:
        result = gossip.save(name, claims=[], plots=False)
exec(sys.argv[1])
"""


@pytest.mark.parametrize(
    ("ending", "names"), [("pass", "mine other"), further("result.show()", "mine")]
)
def test_ctrl_c_cancels_deferred_saves_and_names_the_command(ending: str, names: str) -> None:
    Path("loop.py").write_text(INTERRUPTED_SAVES)
    command = [sys.executable, "loop.py", ending, *names.split()]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == -signal.SIGINT, done.stderr
    assert Path("log").read_text() == "evaluated\n"
    assert ("Traceback" in done.stderr) == (ending != "pass")  # Python shows the script's line
    for name in names.split():
        assert f"testbed plot {Path('results', name, 'latest').resolve()}\n" in done.stderr


@pytest.mark.thorough
def test_saves_in_a_worker_process_get_their_plots():
    loop = LOOP_OF_SAVES.format(ending="pass")
    pool = f"with multiprocessing.get_context('fork').Pool(1) as pool: pool.apply(exec, [{loop!r}])"
    Path("loop.py").write_text(f"import testbed, multiprocessing\n{pool}")
    subprocess.run([sys.executable, "loop.py"], check=True)
    assert "second" in Path("results/mine/latest/plots/overview.csv").read_text()


@pytest.mark.thorough
def test_rows_and_verdicts_are_named_after_the_core(start_network) -> None:
    net = start_network("two_subnets", nodes=4)
    for core in "r0", "r1":
        gossip = net.start_gossip("push", round_s=0.1, core=core)
        gossip.measure_load(2)
        result = gossip.save("mine", claims=["C11"], plots=False)
    assert [row["parameters"]["core"] for row in result.summary] == ["r0", "r1"]
    rows = [row for row in result.verdicts if row.part == "constant"]
    assert [wording.name_part(row, rows) for row in rows] == [
        f"constant (core = r{n})" for n in (0, 1)
    ]


@pytest.mark.thorough
@pytest.mark.parametrize("claims", [None, ["C11", "C5"]])
def test_a_claim_is_stored_but_printed_only_if_a_save_names_it(start_network, capsys, claims):
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=0.1)
    gossip.measure_load(2)
    result = gossip.save("mine", claims=claims, plots=False)
    result.show()
    assert "C11" in {row.claim for row in result.verdicts}
    printed = capsys.readouterr().out
    assert ("C11" in printed) == ("C5" in printed) == bool(claims)
    unjudged = [note.split()[0] for note in result.notes if "was not tested" in note]
    assert unjudged == (["C5"] if claims else [])


@pytest.mark.thorough
def test_rumors_begin_at_the_first_or_at_random_live_hosts(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=ROUND_S, seed=1)
    gossip.kill("h1")
    assert {each.source for each in gossip.measure_spread(3)} == {"h2"}
    assert {each.source for each in gossip.measure_spread(40, "random")} == {"h2", "h3", "h4"}


@pytest.mark.thorough
def test_a_count_has_whole_periods_of_a_timer_or_names_it(start_network, tmp_path) -> None:
    test_recurring_timers.write(tmp_path, test_recurring_timers.every(4 * ROUND_S))
    net = start_network("two_subnets", nodes=4)
    gossip = net.start_gossip(tmp_path / "timed.py", round_s=ROUND_S, retention="forever")
    gossip._state.controller.monitor.sample_rounds = count = Mock(
        wraps=gossip._state.controller.monitor.sample_rounds
    )
    gossip.measure_load(9, repeats=1)
    count.assert_called_with(12)
    with pytest.warns(Notice, match='timer "sync" fires every 4 rounds'):
        gossip.measure_load(5, repeats=1)
    count.assert_called_with(5)
    (cell,) = save(gossip).tables.manifest["experiment"]["cells"]
    assert [timer["name"] for timer in cell["timers"]] == ["sync"]


def test_a_timer_too_slow_for_the_default_rounds_is_rejected(start_network, tmp_path) -> None:
    test_recurring_timers.write(tmp_path, test_recurring_timers.every(200))
    net = start_network("two_subnets", nodes=4)
    gossip = net.start_gossip(tmp_path / "timed.py", round_s=0.5, retention="forever")
    with pytest.raises(UsageError, match=r"every 400 rounds, .* measure_load\(rounds=800\)"):
        gossip.measure_load()


@pytest.mark.thorough
def test_a_claim_of_one_save_is_judged_by_later_ones(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("centralized", round_s=1.0)
    gossip.multicast().wait(30)
    gossip.save("mine", claims=[], expect="most_sends = O(N)", plots=False)
    gossip.multicast().wait(30)
    [verdict] = save(gossip).verdicts
    assert (verdict.part, wording.word(verdict), verdict.runs) == ("most_sends = O(N)", "open", 2)
    assert verdict.voided or verdict.remedy == "Add sizes: also run with 8, 16, 32 and 64 hosts"


def test_show_tests_a_later_claim_on_a_saved_result(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("centralized", round_s=1.0)
    gossip.measure_spread(3)
    run_dir = str(save(gossip).run_dir)
    assert main(["show", run_dir, "--expect", "most_sends >= 3 in 10% of the runs"]) == 0
    assert main(["show", run_dir, "--expect", "most_sends < 3"]) == 3


@pytest.mark.thorough
def test_a_label_names_the_runs_since_the_last_save(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=ROUND_S)
    for label in None, "idle", "busy", "idle":
        gossip.multicast().wait(30)
        result = gossip.save("mine", label=label, plots=False)
    assert [*result.runs["label"]] == ["unlabelled", "idle", "busy", "idle"]
    assert [*result.cells["runs"]] == [1, 2, 1]
    assert result.tables.manifest["script"]["runs_before"] == [0, 1, 2, 3]
    with pytest.warns(Notice, match="label='other' is ignored"):
        copy = gossip.save("copy", label="other", plots=False)
    assert [*copy.runs["label"]] == [*result.runs["label"]]


def test_an_invalid_claim_or_label_loses_no_runs_and_can_be_corrected(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=ROUND_S)
    labels = [None, "udp (5 Mbit)", "wifi, busy"]
    mistakes = [{"label": "x" * 41}, {"label": "other", "claims": "C999"}, {"expect": "traffic <"}]
    for count, (label, mistake) in enumerate(zip(labels, mistakes, strict=True), 1):
        gossip.multicast().wait(30)
        with pytest.raises(testbed.UsageError, match="The runs are saved in"):
            gossip.save("mine", **mistake)
        assert len(testbed.load("mine").runs) == count
        gossip.save("mine", label=label, plots=False)
    claim = "rounds_to_all(label='udp (5 Mbit)') <= 9 * rounds_to_all(label='wifi, busy')"
    result = gossip.save("mine", expect=claim, plots=False)
    assert [*result.runs["label"]] == ["unlabelled", *labels[1:]]
    assert {each["cell"] for each in result.verdicts[0].details} == {1, 2}
