"""With `base_port`, a port names its node, and the diagnosis can propose that key."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.emulator.programs.base_port_advice import propose_lines
from testbed.emulator.programs.node import Group, HostProgram
from testbed.emulator.programs.node_ports import NodePorts
from testbed.experiment.programs.description import Program


@pytest.mark.parametrize("nodes", [1, 3, 1000])
@pytest.mark.parametrize("base", [8000, 32500, 49152, 64536])
def test_each_port_has_at_most_one_owner(base: int, nodes: int) -> None:
    ports = NodePorts(base, nodes)
    owned = [
        (port, node) for node in range(nodes) for port in (base + node, *ports.ephemeral(node))
    ]
    owners = dict(owned)
    assert len(owners) == len(owned) >= 16 * nodes and max(owners) < 65536
    assert all(ports.owner(port) == owners.get(port) for port in range(1, 65536, 7))


@pytest.mark.parametrize(
    ("word", "node"),
    [
        *(("h2", 1), ("101", 1), ("127.0.0.1:101", 1), ("localhost:100", 0), ("node-101", 1)),
        *(("('127.0.0.1',101)", 1), ("127.0.0.101", None), ("localhost", None), ("102", None)),
        *(("h1:101", 1), ("h1:2", 0), ("h1:60000", 0)),
    ],
)
def test_a_program_may_name_a_member_by_its_port(word: str, node: int | None) -> None:
    assert Group(["h1", "h2"], ["10.0.0.1", "10.0.0.2"], base_port=100).number(word) == node


@pytest.mark.parametrize(
    ("keys", "lines"),
    [
        (
            {"start": ("node", "800{number}"), "each_peer": ("800{peer_number}",)},
            ['start = ["node", "{port}"]', 'each_peer = ["{peer_port}"]'],
        ),
        (
            {"start": ("node", "-p=8000", "18000"), "join": ("localhost:8000",)},
            ['start = ["node", "-p={port}", "18000"]', 'join = ["localhost:{first_port}"]'],
        ),
        (
            {"start": ("node", "{port}", "8000"), "join": ("{first}:{port}",)},
            ['join = ["{first}:{first_port}"]'],
        ),
        ({"start": ("node", "{number}")}, []),
    ],
)
def test_the_proposed_lines_name_ports_by_placeholders(keys, lines: list[str]) -> None:
    proposed = propose_lines(Program(Path("mine.toml"), **keys), 8000)
    assert proposed == ["# in mine.toml", "base_port = 8000", *lines]


@pytest.mark.parametrize(("opened", "is_prompt"), [([], True), ([9000], True), ([5000], False)])
def test_a_program_on_a_wrong_port_is_not_said_to_prompt(tmp_path, opened, is_prompt) -> None:
    program = Program(Path("mine.toml"), start=("node",), ports=(9000,), base_port=8000)
    group = Group(["h1", "h2"], ["10.0.0.1", "10.0.0.2"], base_port=8000)
    node = HostProgram(program, group, 0, tmp_path, tmp_path, 1)
    node.sockets = lambda protocol="": {("127.0.0.1", port) for port in opened}
    node._lines.take(b"> ")
    assert ("is a prompt" in node.explain_not_ready(1)) == is_prompt
