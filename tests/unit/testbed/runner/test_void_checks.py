"""The checks that void a run, for emulation, the simulator and scripts."""

import pandas as pd
import pytest

from testbed import experiment
from testbed.experiment import fresh_imports
from testbed.experiment.plan.run_records import plan_runs
from testbed.runner import void_checks

PROTOCOL = """
from agents.api import Send
from agents.protocols import push

class Mine(push.Push):
    def on_message(self, message, sender, now):
        return [*super().on_message(message, sender, now), *[Send(sender, message)] * {answers}]
"""


def make_events(*names: str) -> pd.DataFrame:
    zeros = dict.fromkeys(("host", "time_ns", "value", "reason", "origin", "sequence"), 0)
    return pd.DataFrame({"run": 1, "event": names, **zeros})


@pytest.mark.parametrize(
    ("answers", "setting", "is_void"),
    [(1, "loss_ratio=0", True), (0, "fan_out=3", False), (1, "access_delay_ms=5", False)],
)
def test_only_answers_without_end_or_delay_void_a_run(tmp_path, answers, setting, is_void):
    (path := tmp_path / "mine.py").write_text(PROTOCOL.format(answers=answers))
    (cell,) = experiment.load("latency", settings=[f"protocol={path}", "nodes=4", setting]).cells
    (run,) = plan_runs(1, iter([1]), 0, cell, 1, round_s=0.1)
    run.stop_ns = 300_000_000
    runs = void_checks.make_run_table([run], make_events("tick", *["send"] * 100))
    assert [*runs["voided"]] == [is_void]
    assert runs["reasons"][0].startswith("the load was limited by the machine") == is_void


def test_the_checks_leave_the_variables_of_a_users_modules_unchanged(tmp_path):
    (tmp_path / "senders.py").write_text("SEEN = {}")
    code = PROTOCOL.format(answers="(senders.SEEN.setdefault(sender, 0))")
    (path := tmp_path / "mine.py").write_text(f"import senders{code}")
    (cell,) = experiment.load("latency", settings=[f"protocol={path}", "nodes=4"]).cells
    (run,) = plan_runs(1, iter([1]), 0, cell, 1, round_s=0.1)
    run.stop_ns = 300_000_000
    void_checks.make_run_table([run], make_events("tick", *["send"] * 100))
    fresh_imports.check_variables(cell.protocol_source)  # as a script's next `start_gossip` does


@pytest.mark.parametrize(
    ("setting", "is_simulated", "causes"),
    [
        ("dead_ratio=0", False, "failed"),
        ("dead_ratio=0.25", False, ""),
        ("dead_ratio=0.25", True, "failed"),
    ],
)
def test_an_unsent_delivery_voids_a_run_unless_a_kill_may_explain_it(setting, is_simulated, causes):
    (cell,) = experiment.load("latency", settings=["protocol=push", "nodes=4", setting]).cells
    (run,) = plan_runs(1, iter([1]), 0, cell, 1, round_s=0.1)
    events = make_events("tick", "multicast", "deliver").assign(origin=[0, 0, 3])
    runs = void_checks.make_run_table([run], events, is_simulated=is_simulated)
    assert [*runs["causes"]] == [causes]
    assert not run.void_reasons


@pytest.mark.parametrize(
    ("records", "faulty", "pending"),
    [
        ([("tick", 0, 1), ("tick", 1, 0)], (), "events"),
        ([("tick", 0, 0), ("stop", 0, 1)], (), "events"),
        ([("tick", 0, 1), ("stop", 0, 0)], (), ""),
        ([("tick", 0, 1), ("tick", 1, 0)], (0,), ""),
        ([("tick", 0, 0), ("send", 0, 1)], (), ""),
    ],
    ids=["running", "set late", "fired", "killed", "no timer"],
)
def test_a_run_is_pending_if_a_live_host_last_recorded_a_timer(records, faulty, pending):
    (cell,) = experiment.load("latency", settings=["protocol=push", "nodes=4"]).cells
    (run,) = plan_runs(1, iter([1]), 0, cell, 1, round_s=0.1)
    run.faulty = frozenset(faulty)
    names, hosts, timers = zip(*records, strict=True)
    events = make_events(*names).assign(host=hosts, sequence=timers)
    assert [*void_checks.make_run_table([run], events)["pending"]] == [pending]
