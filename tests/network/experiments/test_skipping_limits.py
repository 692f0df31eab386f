"""With `clock = skip`, hosts leave out the rates and queues that no run comes near, and say so."""

from __future__ import annotations

import pytest

import testbed
from testbed import experiment
from testbed.analysis.queries.load import backlog
from testbed.evaluation.rows import cell_summary
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import COLUMNS
from testbed.reports.terminal import clock_lines
from testbed.runner import emulation, simulation

pytestmark = [pytest.mark.network, pytest.mark.in_lab, pytest.mark.long]

SCRIPT = """
from mininet.link import TCLink
from mininet.topo import Topo

class Campus(Topo):
    def build(self):
        link = dict(cls=TCLink, bw=10, delay="5ms", loss=2, max_queue_size=1000)
        core = self.addSwitch("s0")
        for number in (1, 2, 3):
            edge = self.addSwitch(f"s{number}")
            self.addLink(core, edge, **link)
            for host in range(3):
                self.addLink(self.addHost(f"h{number}{host}"), edge, **link)
"""
OUTAGE = """
[grid]
protocol = ["push"]
topology = ["./campus.py"]

[run]
clock = "skip"
round_s = 0.3
repeats = 3

[[faults]]
kind = "link_down"
link = "s0-s1"
at_round = 1
for_rounds = 3
"""
BURST = ("protocol=centralized", "nodes=8", "kind=stream", "repeats=1", "clock=skip")


def run(engine, folder, name, *settings):
    loaded = experiment.load(name, settings=settings)
    return run_directory.load(engine(loaded, seed=1, folder=folder, progress=Progress()))


@pytest.mark.thorough
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_script_with_tclinks_and_a_failing_core_link_repeats(tmp_path):
    (tmp_path / "campus.py").write_text(SCRIPT)
    (path := tmp_path / "outage.toml").write_text(OUTAGE)
    first, again = (run(emulation.emulate, tmp_path, str(path)) for _ in range(2))
    assert first.health["ok"] and not first.runs["voided"].any()
    assert [name for name in COLUMNS if not getattr(first, name).equals(getattr(again, name))] == []
    assert "ignored bw and max_queue_size: a message" in clock_lines.describe_runs([first])[1]


def test_the_bound_covers_the_time_that_rates_add_in_the_simulator(tmp_path):
    """The sender's seven copies wait for each other, about 1 ms each."""
    settings = *BURST, "access_up=rate_mbit=1"
    hosts, simulated = (
        run(engine, tmp_path, "latency", *settings)
        for engine in (emulation.emulate, simulation.simulate)
    )
    added_ms = (simulated.deliveries["time_ns"].max() - hosts.deliveries["time_ns"].max()) / 1e6
    (entry,) = hosts.health["limits_left_out"]
    assert added_ms > 7 and entry["neglected_ms"] == pytest.approx(added_ms)
    assert backlog.compute_host_backlogs(hosts).empty


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("limit", "words"),
    [("rate_mbit=0.02", "% of a link's rate"), ("queue_packets=3", "may not fit into a queue")],
)
def test_runs_that_come_near_a_limit_are_void_and_need_real_time(tmp_path, limit, words):
    tables = run(emulation.emulate, tmp_path, "latency", *BURST, f"access_up={limit}")
    (reason,) = tables.health["reasons"]
    assert tables.runs["voided"].all() and len(clock_lines.describe_runs([tables])) == 1
    assert f"ignored {limit.partition('=')[0]}, but" in reason and words in reason
    assert reason.endswith("the remedy is real time (--set clock=real)")


@pytest.mark.thorough
def test_verdicts_on_times_allow_for_the_delay_of_ignored_rates(tmp_path):
    """Fifteen frames of 1,260 bytes leave the source at 1 Mbit/s, which takes over 150 ms."""
    expected = {
        "median seconds_to_all <= 0.05": "inconclusive",
        "mean seconds_to_all <= 0.05": "inconclusive",
        "p50 <= 0.05": "inconclusive",
        "median seconds_to_all >= 0.1": "inconclusive",
        "median seconds_to_all <= 1": "supported",
        "median seconds_to_all >= 1": "refuted",
        "median traffic <= 5": "supported",
    }
    result = testbed.run(
        "latency",
        protocol="centralized",
        nodes=16,
        access="rate_mbit=1",
        payload_bytes=1200,
        clock="skip",
        repeats=6,
        expect=[*expected],
        results=tmp_path,
        plots=False,
        progress=False,
    )
    assert [each.verdict for each in result.verdicts] == [*expected.values()]
    assert "in a mean of at least 0 ms" in result.headline
    [row] = cell_summary.summarize_cells(run_directory.load(result.run_dir))
    assert row["seconds_to_all"]["is_lower_bound"] and "is_lower_bound" not in row["traffic"]
    assert 0.165 < row["omitted_delay"]["seconds_to_all"] < 0.5


@pytest.mark.thorough
def test_a_fast_link_leaves_the_times_of_rounds_exact(tmp_path):
    settings = "protocol=push", "nodes=16", "repeats=6", "clock=skip", "access=rate_mbit=100"
    [row] = cell_summary.summarize_cells(run(emulation.emulate, tmp_path, "latency", *settings))
    assert "is_lower_bound" not in row["rounds_to_all"]
    assert 0 < row["omitted_delay"]["rounds_to_all"] < 0.01
