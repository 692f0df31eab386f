"""A delivery is the payload, and has a cause: in every driver, and for every shipped protocol."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from agents import registry, streams
from agents.api import Deliver, Message, MessageId, Protocol
from agents.parts.tree_messages import TreeHeartbeat
from agents.receipts import Receipts
from agents.trace import Event
from testbed import cli
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.unicast_paths import Network
from testbed.teaching.checker import diagnosis
from testbed.teaching.checker.task import Task
from testbed.teaching.grading import assignment
from tests.outlet import Word, World
from topologies.graph import Graph, Impairment, Router

pytestmark = pytest.mark.long

TEXT = b"text"
FIRST, SECOND, THIRD = (MessageId(0, number) for number in (1, 2, 3))
UNRECEIVED = "without having received its payload"


class Digest(Message):
    __slots__ = ()
    DATA = False


class Compressing(Protocol):
    ENCODES = True


def after(*messages: Message, protocol: type[Protocol] = Protocol) -> Receipts:
    receipts = Receipts(protocol, 1, [TEXT], 3)
    for message in messages:
        receipts.receive(message)
    return receipts


@pytest.mark.parametrize("body", [b"", b"tex", b"TEXT"])
def test_other_bytes_are_no_payload(body: bytes) -> None:
    assert UNRECEIVED in after(Word(*FIRST, body=body)).deliver(FIRST)


def test_a_repeated_message_is_no_copy_of_another_multicast() -> None:
    receipts = after(Word(*SECOND, body=TEXT), Word(*SECOND, hop=3, body=TEXT))
    assert receipts.deliver(SECOND) == ""
    assert "multicasts delivered: 2, payloads received: 1" in receipts.deliver(FIRST)


def test_a_body_may_have_headers_and_several_payloads() -> None:
    receipts = after(Digest(7, 0, body=b"1:text,2:text"))
    assert [bool(receipts.deliver(id)) for id in (FIRST, SECOND, THIRD)] == [False, False, True]


def test_a_node_has_its_own_and_its_stored_payloads() -> None:
    receipts = after()
    receipts.restore([("first", TEXT), ("count", b"2")])
    assert receipts.deliver(MessageId(1, 1)) == receipts.deliver(FIRST) == ""
    assert UNRECEIVED in receipts.deliver(SECOND)


def test_an_encoded_payload_still_needs_a_message_with_data() -> None:
    receipts = after(Digest(*FIRST, body=b"names"), protocol=Compressing)
    assert "before any message with DATA" in receipts.deliver(FIRST)
    receipts.receive(Word(*FIRST, body=b"x\x9c"))
    assert receipts.deliver(FIRST) == ""


def test_fixed_parts_are_the_commands_without_placeholders() -> None:
    assert streams.list_fixed_payload_parts("put a={node}; delete a", 64) == {
        b"put a=",
        b"delete a",
    }


@pytest.mark.parametrize(("body", "deliveries"), [(bytes(64), 1), (bytes(63), 0)])
def test_an_agent_delivers_only_the_payload(tmp_path: Path, body: bytes, deliveries: int) -> None:
    world = World(tmp_path / "trace", sources=[0])
    world.until(0)
    world.protocol.answers["message"] = [Deliver(FIRST)]
    world.hear(Word(*FIRST, body=body))
    assert len(world.events(Event.deliver)) == deliveries
    assert (UNRECEIVED in world.reports[0].get("text", "")) == (not deliveries)


def simulated(
    protocol: str, messages: int = 1, payloads: str = "", loss_ratio: float = 0.0, **options: str
) -> Simulation:
    lossy = Impairment(loss_ratio=loss_ratio)
    graph = Graph.grow("lan", [Router("r0", 0, None)], [("r0", 8)], receive=lossy)
    plugin, network = registry.load(protocol), Network(graph)
    simulation = Simulation(
        network, plugin, options, seed=1, messages=messages, interval_s=0.5, payloads=payloads
    )
    simulation.advance(20 * 10**9, until_settled=True)
    return simulation


@pytest.mark.parametrize("name", registry.names())
@pytest.mark.parametrize(
    ("messages", "payloads"), [(1, ""), (4, ""), (4, "put a={node}; delete a")]
)
def test_every_shipped_protocol_delivers(name: str, messages: int, payloads: str) -> None:
    simulation = simulated(name, messages, payloads)
    assert simulation.failures == [] and simulation.infected > 1


@pytest.mark.parametrize("name", assignment.names())
def test_every_model_answer_delivers(name: str, tmp_path: Path) -> None:
    file = tmp_path / "answer.py"
    file.write_text(assignment.make_model_answer(assignment.load(name)), encoding="utf-8")
    simulation = simulated(str(file), messages=3)
    assert simulation.failures == []
    assert (simulation.infected > 1) == (name != "failure_detector")  # which passes nothing on


def changed(folder: Path, source: str, old: str, new: str) -> str:
    assert old in source
    lines = source.replace(old, new).splitlines()
    file = folder / "mine.py"
    file.write_text("\n".join(line for line in lines if " TYPE = " not in line), encoding="utf-8")
    return str(file)


def test_a_push_that_passes_on_no_payload_is_named_by_the_simulator_and_by_check(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    push = registry.load("push").path.read_text(encoding="utf-8")
    emptied = (
        "done = self.rumours.hear(message)\n"
        "        if done:\n"
        "            self.rumours.hot[message.id].payload = b''\n"
        "        return done"
    )
    file = changed(tmp_path, push, "return self.rumours.hear(message)", emptied)
    simulation = simulated(file)
    assert simulation.infected + len(simulation.failures) == 8
    assert simulation.failures and all(UNRECEIVED in text for text in simulation.failures)
    assert cli.main(["check", file, "--json"]) == 3
    report = json.loads(capsys.readouterr().out)
    assert UNRECEIVED in report["findings"][0] and UNRECEIVED in report["failure"]["violations"][0]


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("body", "runs"), [("payload.hex().encode()", True), ("b''", True), ("payload[:-1]", False)]
)
def test_a_push_that_encodes_or_sends_only_ids_runs_but_gets_no_verdict(
    body: str, runs: bool, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    push = registry.load("push").path.read_text(encoding="utf-8")
    file = changed(tmp_path, push, "begin(id, payload)", f"begin(id, {body})")
    asked = ["--protocol", file, "--set", "nodes=8", "--set", "repeats=10", "--seed", "1"]
    status = cli.main(
        ["simulate", "latency", *asked, "--results", str(tmp_path), "--json", "--no-plots"]
    )
    said = capfd.readouterr()
    rows = json.loads(said.out)["verdicts"]
    reasons = [row["reasons"][0] for row in rows if "enough sizes" not in row["assumption"]]
    assert (status == 0) == ("deliveries are not checked" in said.err) == runs
    assert rows and ({"never sends" in reason for reason in reasons} == {True}) == runs
    assert cli.main(["check", file, "--schedules", "5"]) == (0 if runs else 3)
    assert ("deliveries are not checked" in capfd.readouterr().err) == runs


def test_unchecked_payloads_show_in_json_and_refuse_settings_that_need_them(tmp_path, capfd):
    push = registry.load("push").path.read_text(encoding="utf-8")
    file = changed(tmp_path, push, "begin(id, payload)", "begin(id, b'')")
    cli.main(["check", file, "--schedules", "2", "--json"])
    assert json.loads(capfd.readouterr().out)["payloads_checked"] is False
    asked = ["--protocol", file, "--set=nodes=8", "--set=check_ms=1", f"--results={tmp_path}"]
    assert cli.main(["simulate", "latency", *asked]) == 2
    assert "check_ms = 1 would" in " ".join(capfd.readouterr().err.split())


@pytest.mark.thorough
def test_a_push_without_payloads_is_not_supported_by_saturated_runs_either(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    push = registry.load("push").path.read_text(encoding="utf-8")
    file = changed(tmp_path, push, "begin(id, payload)", "begin(id, b'')")
    asked = ["C1", "C11", "--simulate", f"--replace=push={file}", "--seed=1", "--json"]
    small = ["--set=nodes=8,12,16,24,32", "--set=repeats=2", "--set=rounds=100"]
    assert cli.main(["validate", *asked, *small, f"--results={tmp_path}"]) == 4
    rows = json.loads(capfd.readouterr().out)["verdicts"]
    assert {row["verdict"] for row in rows if row["claim"] == "C11"} == {"inconclusive"}
    assert max(text.count(UNRECEIVED) for row in rows for text in row["reasons"]) <= 2


def test_a_push_that_damages_its_payload_keeps_no_bound(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    push = registry.load("push").path.read_text(encoding="utf-8")
    file = changed(tmp_path, push, "begin(id, payload)", "begin(id, payload[1:])")
    bounded = tmp_path / "bounded.toml"
    bounded.write_text(
        f'[grid]\nprotocol = ["{file}"]\nnodes = [8]\n[protocol.default]\nretention = "forever"\n'
        "[run]\nrepeats = 60\n[expect]\nresidue = { most = 0 }\n"
    )
    status = cli.main(["simulate", str(bounded), f"--results={tmp_path}", "--json", "--no-plots"])
    (row,) = json.loads(capfd.readouterr().out)["verdicts"]
    assert status == 4 and "never sends" in row["reasons"][0]


def test_a_tree_that_delivers_on_a_mere_heartbeat_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    assert simulated("tree", messages=10, loss_ratio=0.2, repair="nak").failures == []
    tree = registry.load("tree").protocol
    right = tree.on_message

    def eager(self, message, sender, now):
        known = isinstance(message, TreeHeartbeat) and message.sequence
        if known and not self.fifo.has(message.id):
            return self.fifo.add(message.id)
        return right(self, message, sender, now)

    monkeypatch.setattr(tree, "on_message", eager)
    failures = simulated("tree", messages=10, loss_ratio=0.2, repair="nak").failures
    assert failures and all(UNRECEIVED in text for text in failures)


def test_the_grader_names_a_delivery_of_a_multicast_that_is_only_known_to_exist(
    tmp_path: Path,
) -> None:
    chosen = assignment.load("repair")
    eager = (
        "    def on_message(self, message, sender, now):\n"
        "        before = MessageId(message.origin, message.sequence - 1)\n"
        "        gap = message.DATA and before.sequence > 0 and before not in self.held\n"
        "        if gap:\n"
        "            self.held[before] = type(message)(*before)\n"
        "        return [Deliver(before)] * gap + [*self.hear(message, sender, now)]\n\n"
        "    def hear("
    )
    file = changed(tmp_path, assignment.make_model_answer(chosen), "    def on_message(", eager)
    first = next(diagnosis.collect_findings(Task(registry.load(file), chosen.question)))
    assert first.kind == "payload" and UNRECEIVED in first.text
