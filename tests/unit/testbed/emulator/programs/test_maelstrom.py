"""Nodes that were written for Maelstrom: what the driver tells them, and how it carries their
messages."""

from __future__ import annotations

import json
import os
import socket
from unittest.mock import Mock

import pytest

from testbed.emulator.programs.maelstrom import Bridge, Cluster, list_neighbours
from testbed.emulator.programs.maelstrom_client import IDLE_NS, TIMEOUT_NS, ProtocolError
from testbed.emulator.programs.transport import WIRES, TooLong
from testbed.errors import UsageError
from testbed.experiment.programs import catalog, description, description_reader


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class Player:
    """Plays a node: reads what the bridge tells it, and answers."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.read, self.stdin = os.pipe()
        os.set_blocking(self.stdin, False)
        os.set_blocking(self.read, False)
        self.name = f"n{number}"
        self.runs, self.log, self.now_ns = Mock(), [], 0
        self.bridge = Bridge(cluster, number, self.stdin, self.runs, self.log.append)
        self.client = self.bridge.client
        self._rest = b""

    def told(self) -> list[dict]:
        try:
            *lines, self._rest = (self._rest + os.read(self.read, 1 << 20)).split(b"\n")
        except BlockingIOError:
            return []
        return [json.loads(line) for line in lines]

    def says(self, to: str, **body: object) -> None:
        line = json.dumps({"src": self.name, "dest": to, "body": body})
        self.bridge.hear(line, self.now_ns)

    def answers(self, **more: object) -> None:
        (asked,) = self.told()
        kind = f"{asked['body']['type']}_ok"
        self.says("c0", **{"type": kind, "in_reply_to": asked["body"]["msg_id"], **more})


@pytest.fixture(params=WIRES)
def players(request):
    cluster = Cluster(["127.0.0.1", "127.0.0.2", "127.0.0.3"], free_port(), request.param)
    players = [Player(cluster, number) for number in range(3)]
    yield players
    for player in players:
        player.bridge.close()
        os.close(player.read)
        os.close(player.stdin)


def carried(player: Player) -> list[dict]:
    """What has arrived for a node. On loopback that takes a few turns, and no time."""
    for _ in range(1000):
        player.bridge.deliver_messages(0)
        if told := player.told():
            return told
    return []


def test_a_node_is_ready_when_it_has_answered_init_and_topology(players) -> None:
    node = players[0]
    node.answers()
    assert node.client.done == {"init"}
    node.bridge.send_topology()
    (asked,) = node.told()
    assert asked["body"]["topology"] == {"n0": ["n2", "n1"], "n1": ["n0"], "n2": ["n0"]}
    node.says("c0", type="topology_ok", in_reply_to=asked["body"]["msg_id"])
    assert "topology" in node.client.done


def test_a_node_may_do_without_a_topology(players) -> None:
    node = players[0]
    node.answers()
    node.bridge.send_topology()
    node.answers(type="error", code=10, text="no topology here")
    assert "topology" in node.client.done


def test_the_neighbours_form_a_grid() -> None:
    topology = Cluster(["127.0.0.1"] * 25, 7000, "udp").topology
    assert {len(near) for near in topology.values()} == {2, 3, 4}
    assert sorted(topology["n12"]) == ["n11", "n13", "n17", "n7"]
    assert all(a in topology[b] for a, near in topology.items() for b in near)


def test_messages_cross_the_network_whole_and_in_order(players) -> None:
    first, second, _ = players
    second.told()
    long = "x" * 50_000
    for number in range(3):
        first.says("n1", type="gossip", number=number, text=long)
    told = []
    while len(told) < 3 and (more := carried(second)):
        told += more
    assert [each["body"]["number"] for each in told] == [0, 1, 2]
    assert all(each["src"] == "n0" and each["body"]["text"] == long for each in told)
    assert len({each["id"] for each in told}) == 3
    assert first.bridge.sent == 3 and second.bridge.sent == 0


@pytest.mark.parametrize(
    ("shape", "of_first", "of_second"),
    [
        ("line", [1], [0, 2]),
        ("tree", [1, 2], [0, 3, 4]),
        ("tree4", [1, 2, 3, 4], [0, 5]),
        ("total", [1, 2, 3, 4, 5], [0, 2, 3, 4, 5]),
    ],
)
def test_the_other_topologies_are_those_of_maelstrom(shape, of_first, of_second) -> None:
    assert [list_neighbours(shape, node, 6) for node in (0, 1)] == [of_first, of_second]


@pytest.fixture
def node(players) -> Player:
    """A node that is ready."""
    players[0].answers()
    players[0].bridge.send_topology()
    players[0].answers()
    return players[0]


def test_each_delivery_is_reported_once_with_the_lag_of_its_read(node) -> None:
    node.client.broadcast("m1s0n1e", 100)
    node.answers()
    for node.now_ns in (130, 2 * IDLE_NS):
        node.client.read(node.now_ns)
        node.answers(messages=[0, 99, "no such value", 0.0, float("nan")])
    node.runs.deliver.assert_called_once_with(0, "m1s0n1e", 130, asked=True, lag_ns=30)
    assert not node.runs.note.called


@pytest.mark.parametrize(
    ("reply", "after_ns", "counts"),
    [
        ({}, TIMEOUT_NS, True),
        ({}, TIMEOUT_NS + 1, False),
        ({"type": "error", "code": 11}, 0, False),
        ({"message": 0}, 0, False),
        ({"in_reply_to": [3]}, 0, False),
    ],
)
def test_only_a_bare_and_timely_broadcast_ok_counts(node, reply, after_ns, counts) -> None:
    node.client.broadcast("m1s0n1e", 0)
    node.now_ns = after_ns
    node.answers(**reply)
    assert (node.runs.acknowledge.called, bool(node.log)) == (counts, bool(reply))


@pytest.mark.parametrize("messages", [7, [[0, 1]]])
def test_an_answer_that_is_no_list_of_numbers_is_named(node, messages) -> None:
    node.client.read(2 * IDLE_NS)
    with pytest.raises(ProtocolError, match="reply with a list of numbers"):
        node.answers(messages=messages)


def test_a_node_is_asked_again_only_after_its_answer_or_some_time(node) -> None:
    node.client.read(IDLE_NS)
    node.client.read(IDLE_NS + 1)
    node.answers(messages=None)
    node.client.read(IDLE_NS + 2)
    assert node.told() == []  # nothing has reached the node since
    for pauses in (2, 3, 4, 5):
        node.client.read(pauses * IDLE_NS)
    assert [each["body"]["type"] for each in node.told()] == ["read"] * 3


def test_a_node_that_does_not_read_delays_the_network_and_loses_nothing(players) -> None:
    first, second, _ = players
    text = "x" * 10_000
    for number in range(9):  # more than a pipe holds, and less than a socket
        first.says("n1", type="gossip", number=number, text=text)
        second.bridge.deliver_messages(0)
    told = second.told()
    while more := carried(second):
        told += more
    assert [each["body"].get("number") for each in told] == [None, *range(9)]


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("got a message", "printed 'got a message' on its standard output"),
        ('{"dest": "n1", "body": {}}{"dest": "n2", "body": {}}', "without a line break"),
        ('{"dest": "n1"}', "which is only for messages; print to standard error"),
        ('{"dest": "n9", "body": {"type": "x"}}', "the nodes are n0 to n2"),
        ('{"dest": "seq-kv", "body": {"type": "read"}}', "sent a message to 'seq-kv'"),
        (
            '{"dest": "c0", "body": {"type": "error", "in_reply_to": 1, "code": 13, "text": "oh"}}',
            "answered init with the error 13: oh",
        ),
    ],
)
def test_a_node_that_breaks_the_protocol_is_told_how(players, line, said) -> None:
    with pytest.raises(ProtocolError) as raised:
        players[0].bridge.hear(line, 0)
    assert said in str(raised.value)


def test_a_message_that_is_too_long_for_a_datagram_names_the_remedy(players) -> None:
    node, other, _ = players
    other.told()
    try:
        node.says("n1", type="gossip", text="x" * 70_000)
    except ProtocolError as error:
        assert 'wires = "tcp"' in str(error) and isinstance(error.__context__, TooLong)
    else:
        assert len(carried(other)) == 1


def test_a_node_that_is_gone_costs_only_its_messages(players) -> None:
    first, second, third = players
    first.says("n1", type="gossip")
    assert carried(second)
    second.bridge.close()
    for _ in range(5):
        first.says("n1", type="gossip")
        first.bridge.deliver_messages(0)
    third.told()
    first.says("n2", type="gossip")
    assert carried(third)


def test_a_maelstrom_command_alone_describes_a_program(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "my {node}.py").write_text("")
    program = catalog.find("maelstrom:python3 './my {node}.py' --fast")
    assert program.name == "my {node}" and program.speaks == "maelstrom"
    assert program.fill_placeholders(program.start, {}) == [
        "python3",
        f"{tmp_path}/my {{node}}.py",
        "--fast",
    ]
    assert description_reader.parse(program.source) == program


@pytest.mark.parametrize(
    ("source", "said"),
    [
        ("maelstrom:", "no command; write maelstrom:./my-node"),
        ("maelstrom:./missing", "no such file"),
        ("maelstrom:'./x", "add the closing quote"),
    ],
)
def test_a_command_with_a_slip_is_refused(source, said) -> None:
    with pytest.raises(UsageError, match=said):
        catalog.find(source)


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ('speaks = "malestrom"', "did you mean maelstrom?"),
        ('speaks = "maelstrom"\ntell = "{id}"', "speaks and tell cannot be combined"),
        ('speaks = "maelstrom"\nwires = "sctp"', "wires = 'sctp': "),
    ],
)
def test_a_description_with_a_slip_is_refused(tmp_path, line, said) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(f'start = ["true"]\n{line}\n')
    with pytest.raises(UsageError) as raised:
        description_reader.read(path)
    assert said in str(raised.value)


def test_only_paths_in_a_command_become_absolute(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.sh").write_text("")
    program = catalog.find("maelstrom:/bin/sh mine.sh --share=1/2")
    assert program.start == ("/bin/sh", f"{tmp_path}/mine.sh", "--share=1/2")
    assert program.name == "mine"
    with pytest.raises(UsageError, match=r"chmod \+x .*mine.sh"):
        description.check_commands(catalog.find("maelstrom:./mine.sh"))
