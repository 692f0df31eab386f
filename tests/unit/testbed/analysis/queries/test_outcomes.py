"""The record of a run's outcome, on small simulated experiments whose answers are known."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

import testbed
from testbed.analysis import metrics
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.load import loads
from testbed.errors import Notice
from testbed.evaluation.rows import cell_summary
from testbed.experiment import load
from testbed.progress import Progress
from testbed.records.tables import RunTables
from testbed.runner import manifest_entries
from testbed.runner.simulation.events import EventSimulation
from testbed.summary.answer import headline

pytestmark = pytest.mark.long

Simulate = Callable[..., RunTables]
HOSTS = ["reached", "missed", "dead", "cut_off"]
FOREVER = '[protocol.default]\nretention = "forever"\n'
STREAM = 'kind = "stream"\nmessages = 2\n'


@pytest.fixture
def simulate(tmp_path: Path) -> Simulate:
    def simulate(run: str = "", rest: str = "", grid: str = "", *, thin: bool = False) -> RunTables:
        path = tmp_path / "mine.toml"
        repeats = "" if "saturated" in run else "repeats = 4"
        path.write_text(f"[grid]\nnodes = 16\n{grid}\n[run]\n{repeats}\n{run}\n{rest}")
        experiment = load(str(path))
        simulation = EventSimulation(experiment, 1, Progress(), thin=thin)
        simulation.run()
        manifest = manifest_entries.describe_message_types(experiment) | {"evidence": "simulated"}
        manifest |= {"experiment": experiment.manifest()}
        manifest |= {"timelines": simulation.checkpoints.joined("timelines")}
        return RunTables(manifest=manifest, health={}, **simulation.tables())

    return simulate


def row_of(tables: RunTables) -> dict[str, Any]:
    (row,) = cell_summary.summarize_cells(tables)
    return row


def fault(text: str) -> str:
    return f"[[faults]]\n{text}\n"


@pytest.mark.parametrize("run", ["", STREAM], ids=["single", "stream"])
@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ('kind = "link_down"\nlink = "r0-r1"', [8, 0, 0, 8]),
        ('kind = "partition"\nsets = [[0, 1, 2]]\nsource = "excluded"', [13, 0, 0, 3]),
        ('kind = "kill"\nnodes = 5', [11, 0, 5, 0]),
        ('kind = "pause"\nnodes = 5', [11, 0, 5, 0]),
    ],
)
def test_every_host_is_counted_once(
    simulate: Simulate, run: str, text: str, hosts: list[int]
) -> None:
    found = outcomes.tabulate_outcomes(simulate(run, FOREVER + fault(f"{text}\nat_s = 0")))
    assert found[HOSTS].to_numpy().tolist() == [hosts] * 4
    assert set(found["ended"]) == {outcomes.COMPLETE}
    assert set(found["paused"]) == {5 * ("pause" in text)}


def test_a_thin_run_has_the_same_record(simulate: Simulate) -> None:
    rest = fault('kind = "partition"\nsets = ["s1"]\nat_s = 0')
    pd.testing.assert_frame_equal(
        *(outcomes.tabulate_outcomes(simulate(rest=rest, thin=thin)) for thin in (False, True))
    )


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("run", ["", STREAM], ids=["single", "stream"])
def test_only_a_default_horizon_grows(simulate: Simulate, run: str) -> None:
    grown = outcomes.tabulate_outcomes(simulate(run, FOREVER, "loss_ratio = 0.95"))
    assert set(grown["ended"]) == {outcomes.COMPLETE} and grown["rounds"].max() > 40
    row = row_of(simulate(f"{run}horizon_rounds = 9", FOREVER, "loss_ratio = 0.95"))
    assert (row["stopped_runs"], row["stopped_after_rounds"]) == (4, 9)
    row = row_of(simulate(f"{run}max_horizon_rounds = 50", FOREVER, "loss_ratio = 0.999"))
    assert (row["stopped_runs"], row["stopped_after_rounds"]) == (4, 50)


def test_the_horizon_is_not_blamed_if_hosts_had_long_stopped_sending(simulate: Simulate) -> None:
    """The pause outlasts the run, so the multicast cannot be said to have died out."""
    once = '[protocol.default]\nretention = "infect_and_die"\n'
    pause = fault('kind = "pause"\nnodes = 1\nat_s = 0\nfor_rounds = 100')
    stalled = row_of(simulate("horizon_rounds = 30", once + pause, "loss_ratio = 0.5"))
    assert stalled["stopped_runs"] and 15 <= stalled["stalled_rounds"] <= 30
    assert "no host sent another payload in the last" in headline.make_headline([stalled])
    spreading = row_of(simulate("horizon_rounds = 30", FOREVER + pause, "loss_ratio = 0.99"))
    assert spreading["stalled_rounds"] is None
    assert "ended at horizon_rounds" in headline.make_headline([spreading])


def test_the_horizon_is_blamed_while_payloads_wait_for_their_check(simulate: Simulate) -> None:
    once = '[protocol.default]\nretention = "infect_and_die"\n'
    waiting = row_of(simulate("horizon_rounds = 20\nround_s = 0.1\ncheck_ms = 5000", once))
    assert "the runs ended at horizon_rounds" in headline.make_headline([waiting])


def test_latency_grows_unless_a_horizon_is_given() -> None:
    assert load("latency").cells[0].run.longest_rounds == 640
    assert load("latency", settings=["horizon_rounds=60"]).cells[0].run.longest_rounds == 60


def test_a_rumor_that_died_out_is_not_censored_or_watched_longer(simulate: Simulate) -> None:
    once = '[protocol.push]\nretention = "infect_and_die"'
    found = outcomes.tabulate_outcomes(simulate(rest=once, grid="loss_ratio = 0.7"))
    assert set(found["ended"]) == {outcomes.DIED_OUT} and set(found["rounds"]) == {40}


@pytest.mark.parametrize("run", ["", STREAM], ids=["single", "stream"])
def test_a_dead_source_sends_no_multicast(simulate: Simulate, run: str) -> None:
    row = row_of(simulate(run, fault('kind = "kill"\nnodes = "source"\nat_s = 0')))
    assert row["runs_without_multicast"] == 4 and row["stopped_runs"] == 0
    assert not {"residue", "rounds_to_all", "core_packets_per_message"} & row.keys()


def test_a_run_shorter_than_a_round_has_no_rate_and_misses_its_fault(simulate: Simulate) -> None:
    late = fault('kind = "kill"\nnodes = 0.9\nat_round = 1')
    delay = "[topology.default]\naccess_delay_ms = 5\n"
    tables = simulate(rest=delay + late, grid='protocol = "centralized"')
    row = row_of(tables)
    assert row["runs_before_fault"] == 4 and row["hosts_dead"]["mean"] == 0
    assert not [name for name in row if name.endswith("_per_round")]
    assert row["busiest_link_packets_per_multicast"]["mean"] >= 8  # the other subnet's hosts
    assert loads.tabulate_links(tables)["packets_per_round"].isna().all()


@pytest.mark.parametrize("timing", ["free", "sync"])
def test_silent_rounds_are_no_part_of_a_saturated_load(simulate: Simulate, timing: str) -> None:
    """Every host sends 2 packets a round while it gossips, and each crosses a subnet's router."""
    tables = simulate('kind = "saturated"\nsources = "all"', grid=f'timing = "{timing}"')
    load_of = loads.tabulate_routers(tables).set_index("router")["packets_per_round"]
    assert load_of["r1"] + load_of["r2"] - load_of["r0"] == pytest.approx(32)
    assert row_of(tables)["core_packets_per_round"]["mean"] == pytest.approx(load_of["r0"])


@pytest.mark.parametrize("where", ["access", "core"])
def test_no_link_carries_more_than_its_rate(simulate: Simulate, where: str) -> None:
    rest = f'{FOREVER}[topology.default]\n{where} = "rate_mbit=1"'
    tables = simulate("payload_bytes = 20000\nround_s = 0.1\nhorizon_rounds = 20", rest)
    links = (
        loads.tabulate_access_links(tables) if where == "access" else loads.tabulate_links(tables)
    )
    assert 0.3 < links["bytes_per_round"].max() / 12_500 <= 1
    assert links["backlog_bytes"].max() > 0
    if where == "access":
        runs = metrics.per_run(tables)
        assert (runs["sent_bytes"] <= 12_500 * runs["run_rounds"]).all()


def protocol(folder: Path, body: str) -> str:
    head = "from agents.api import Deliver, MessageId\nfrom agents.protocols import push\n"
    (folder / "own.py").write_text(f"{head}class Own(push.Push):\n{body}")
    return f'protocol = "{(folder / "own.py").as_posix()}"'


def test_the_clock_starts_at_the_multicast(simulate: Simulate, tmp_path: Path) -> None:
    slow = """
    waiting = None
    def multicast(self, payload, now):
        self.waiting = payload
        return ()
    def on_round(self, k, now):
        sends = [*super().on_round(k, now)]
        if self.waiting is not None and k == 20:
            sends += super().multicast(self.waiting, now)
        return sends
"""
    runs = metrics.per_run(simulate(grid=protocol(tmp_path, slow)))
    assert not runs["voided"].any() and (runs["rounds_to_half"] > 19).all()


def test_a_delivery_that_nobody_sent_voids_the_run(simulate: Simulate, tmp_path: Path) -> None:
    renames = """
    def on_message(self, message, sender, now):
        wrong = Deliver(MessageId(message.origin, message.sequence + 77))
        done = super().on_message(message, sender, now)
        return [wrong if isinstance(action, Deliver) else action for action in done]
"""
    tables = simulate(grid=protocol(tmp_path, renames))
    assert tables.runs["voided"].all() and "nobody sent" in tables.runs["reasons"].iloc[0]
    assert set(outcomes.tabulate_outcomes(tables)["reached"]) == {1}


@pytest.mark.parametrize(
    "loss",
    [
        fault('kind = "loss"\nnodes = "all"\nloss_ratio = 0.01\nat_s = 0'),
        '[topology.default]\ncore = "corrupt_ratio=0.01"',
    ],
)
def test_every_loss_brings_the_warning_on_large_messages(tmp_path: Path, loss: str) -> None:
    (tmp_path / "large.toml").write_text(f"[run]\npayload_bytes = 500000\n{loss}")
    with pytest.warns(Notice, match="1% of the packets loses up to 97"):
        load(str(tmp_path / "large.toml"))


def test_each_part_of_a_saturated_cell_has_its_own_window(tmp_path) -> None:
    given = {"protocols": "push", "nodes": 8, "rounds": 20, "repeats": 1, "results": tmp_path}
    one = testbed.simulate("core_load", seed=1, plots=False, progress=False, **given).tables
    later = one.batches.assign(batch=one.batches["batch"] + 1, first_run=2)
    both = replace(
        one,
        runs=pd.concat([one.runs, one.runs.assign(run=2)], ignore_index=True),
        events=pd.concat([one.events, one.events.assign(run=2)], ignore_index=True),
        batches=pd.concat([one.batches, later], ignore_index=True),
    )
    assert outcomes.tabulate_outcomes(both)["window_rounds"].tolist() == pytest.approx([20, 20])


def test_the_pause_of_a_timer_does_not_end_the_window(tmp_path: Path) -> None:
    """In rounds 5 and 20, each of 4 hosts sends to both hosts of the other subnet."""
    (tmp_path / "timer.py").write_text(
        "from agents.protocols.push import Push\n"
        "class Timer(Push):\n"
        "    def draw(self):\n"
        "        return [node for node in self.view.everyone if node != self.view.me]\n"
        "    def on_round(self, k, now):\n"
        "        return super().on_round(k, now) if k % 15 == 5 else []\n"
    )
    given = {"protocols": tmp_path / "timer.py", "nodes": 4, "results": tmp_path}
    (row,) = testbed.simulate(
        "core_load", seed=1, rounds=30, repeats=2, plots=False, progress=False, **given
    ).summary
    assert row["window_rounds"]["mean"] == pytest.approx(30)
    assert row["core_packets_per_round"]["mean"] == pytest.approx(2 * 4 * 2 / 30)


def test_the_busiest_link_carries_only_the_copies_for_the_other_subnet(simulate: Simulate) -> None:
    """The source sends 15 copies through its router, and 8 of them cross a link between routers."""
    rest = '[protocol.centralized]\nmode = "fire_and_forget"\n'
    row = row_of(simulate(rest=rest, grid='protocol = "centralized"'))
    assert row["busiest_link_packets_per_multicast"]["mean"] == 8
