"""Two protocols of one's own that share a TYPE are measured as if they did not."""

from pathlib import Path

import pytest

from testbed import experiment
from testbed.analysis import metrics
from testbed.progress import Progress
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.runner.manifest_entries import describe_message_types

PROTOCOL = """
from dataclasses import dataclass
from agents.api import Deliver, Message, Protocol, Send

class Copy(Message):
    TYPE = {data:#x}

class Thanks(Message):
    TYPE = {thanks:#x}
    DATA = False

@dataclass(frozen=True)
class Options:
    pass

class Everybody(Protocol):
    Options = Options
    MESSAGES = (Copy, Thanks)

    def multicast(self, payload, now):
        id, count = self.new_id()
        others = [node for node in self.view.everyone if node != self.view.me]
        return [Deliver(id), count, *(Send(node, Copy(*id, body=payload)) for node in others)]

    def on_message(self, message, sender, now):
        if isinstance(message, Copy):
            return [Deliver(message.id), Send(sender, Thanks(*message.id))]
        return []
"""


def measured(folder: Path, types: dict[str, tuple[int, int]]) -> dict[str, tuple[float, ...]]:
    for name, (data, thanks) in types.items():
        (folder / f"{name}.py").write_text(PROTOCOL.format(data=data, thanks=thanks))
    settings = [f"protocol={','.join(str(folder / name) + '.py' for name in types)}", "nodes=8"]
    loaded = experiment.load("latency", settings=settings, repeats=2)
    run = simulation.EventSimulation(loaded, 1, Progress())
    run.run()
    manifest = {"experiment": loaded.manifest(), **describe_message_types(loaded)}
    found = metrics.per_run(RunTables(manifest=manifest, health={}, **run.tables()))
    return {
        str(name): (rows["updates"].mean(), rows["traffic"].mean())
        for name, rows in found.groupby("protocol")
    }


@pytest.mark.long
@pytest.mark.parametrize("second", [(0x82, 0x83), (0x81, 0x80)])
def test_the_source_sends_seven_copies_regardless_of_message_types(
    second: tuple[int, int], tmp_path: Path
) -> None:
    found = measured(tmp_path, {"one": (0x80, 0x81), "other": second})
    assert {name: updates for name, (updates, _) in found.items()} == {"one": 7 / 8, "other": 7 / 8}
