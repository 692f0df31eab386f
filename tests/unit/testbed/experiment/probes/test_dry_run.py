"""A dry run tells protocols that stop from those that send for ever."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.experiment.probes.protocol_traits import runs_until_quiet

BASICS = (Path(__file__).parents[4] / "data/user_files/basics.py").read_text()
TO_ONE = "[Send(self.rng.choice(self.others), replace(message, hop=message.next_hop))]"
PROMISE = "\n    stops_by_itself = classmethod(lambda cls, options: True)"


@pytest.mark.long
@pytest.mark.parametrize(
    ("forward", "stops"),
    [
        ("[Send(node, message) for node in self.others if is_new]", True),
        (f"{TO_ONE} * (message.hop < 2000)", True),
        (f"{TO_ONE} * (self.rng.random() < 0.99)", True),
        (TO_ONE, False),
        (f"print('sent') or {TO_ONE}", False),
        (f"{TO_ONE} * bool(1 / self.view.payload_bytes)", False),
        (TO_ONE + PROMISE, True),
        ("1 / 0", True),  # the real run reports it
    ],
    ids=["flood", "hop limit", "coin", "walk", "walk that prints", "paced", "promise", "error"],
)
def test_a_run_waits_only_for_a_protocol_that_stops(
    forward: str, stops: bool, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    source = BASICS.replace("import dataclass", "import dataclass, replace")
    (tmp_path / "mine.py").write_text(source.replace("return []", f"return {forward}"))
    settings = [f"protocol={tmp_path / 'mine.py'}", "nodes=8"]
    (cell,) = experiment.load("latency", settings=settings).cells
    assert runs_until_quiet(cell) == stops
    assert capfd.readouterr().out == ""


@pytest.mark.parametrize("nodes", [8, 100])
@pytest.mark.parametrize(("condition", "stops"), [("True", False), ("is_new", True)])
def test_a_token_that_circles_only_among_subnets_is_seen(
    condition: str, stops: bool, nodes: int, tmp_path: Path
) -> None:
    gateways = "[net[0] for net in self.view.subnets if self.view.me not in net]"
    forward = f"return [Send(node, message) for node in {gateways} if {condition}]"
    (tmp_path / "mine.py").write_text(BASICS.replace("return []", forward))
    settings = [f"protocol={tmp_path / 'mine.py'}", f"nodes={nodes}"]
    (cell,) = experiment.load("latency", settings=settings).cells
    assert runs_until_quiet(cell) == stops
