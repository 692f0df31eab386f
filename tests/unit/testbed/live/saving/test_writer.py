"""A script's save applies the same checks to its runs as an experiment."""

from dataclasses import replace

import numpy as np
import pytest

from agents.trace import Event
from testbed.errors import Notice
from testbed.experiment.settings import RunSettings
from testbed.live import gossip_settings
from testbed.live.saving import writer
from testbed.live.saving.description import Description
from testbed.live.saving.measurement import Measurement
from testbed.live.saving.recorded_faults import convert_to_faults
from testbed.records.events import RECORD
from testbed.runner import endless_load
from topologies import catalog

pytestmark = pytest.mark.long

ECHO = """
from agents.api import Send
from agents.protocols import push

class Echo(push.Push):
    def on_message(self, message, sender, now):
        return [*super().on_message(message, sender, now), Send(sender, message)]
"""


def test_the_load_of_an_endless_echo_is_saved_as_void(tmp_path, monkeypatch) -> None:
    # The search for timers and the simulation would otherwise follow the echo for seconds.
    monkeypatch.setattr(writer.protocol_traits, "attach_timers", lambda cell: cell)
    monkeypatch.setattr(endless_load.endless, "max_emulated_events", lambda nodes: 1000)
    (path := tmp_path / "echo.py").write_text(ECHO)
    graph, stop_ns = catalog.build("two_subnets", hosts=4), 600_000_000
    start_command = gossip_settings.make_start_command(str(path), graph.nodes, {"seed": 1})
    records = np.zeros(100, RECORD)
    records["event"] = [Event.tick, *[Event.send] * 99]
    measured = Measurement(
        title="the core load",
        start_command=replace(start_command, run=1, sources=[0]),
        gossip_seed=1,
        gossip_id="first",
        code=path.read_bytes(),
        modules_hash="",
        settings=RunSettings(round_s=start_command.round_s, kind="saturated", sources="all"),
        network=Description("two_subnets", {}, 0.0, graph),
        faults=convert_to_faults([], graph, 0, stop_ns, start_command.round_s),
        start_ns=0,
        stop_ns=stop_ns,
        records=[(records, np.zeros(100, np.int32), 0)],
        loads=[],
        counter_rows={},
        restarts=[],
        void_reasons=[],
    )
    with pytest.warns(Notice, match="excluded from the analysis: the load was limited by the"):
        result = writer.save("echo", [measured], claims=[], results=tmp_path, plots=False)
    assert [*result.tables.runs["voided"]] == [True]
