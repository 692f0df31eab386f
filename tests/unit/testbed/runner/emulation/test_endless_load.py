"""An endless echo in real time is void, and a protocol that only sends much is not."""

import pandas as pd
import pytest

from testbed import experiment
from testbed.experiment.plan.replicates import replicates
from testbed.runner.emulation import endless_load

PROTOCOL = """
from agents.api import Send
from agents.protocols import push

class Mine(push.Push):
    def on_message(self, message, sender, now):
        return [*super().on_message(message, sender, now), *[Send(sender, message)] * {answers}]
"""


@pytest.mark.parametrize(
    ("answers", "setting", "is_void"),
    [(1, "loss_ratio=0", True), (0, "fan_out=3", False), (1, "access_delay_ms=5", False)],
)
def test_only_answers_without_end_or_delay_void_a_run(tmp_path, answers, setting, is_void):
    (path := tmp_path / "mine.py").write_text(PROTOCOL.format(answers=answers))
    (cell,) = experiment.load("latency", settings=[f"protocol={path}", "nodes=4", setting]).cells
    (run,) = replicates(1, iter([1]), 0, cell, 1, round_s=0.1)
    run.stop_ns = 300_000_000
    events = pd.DataFrame({"run": 1, "host": 0, "event": ["send"] * 100})
    endless_load.void_runs([run], events)
    assert ["limited by the machine" in text for text in run.reasons] == [True] * is_void
