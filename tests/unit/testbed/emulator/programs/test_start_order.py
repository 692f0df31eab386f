"""How long the first host holds the others back."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from testbed.emulator.programs.start_order import StartOrder
from testbed.experiment.programs.description import Program


@pytest.mark.parametrize(
    ("join", "closed_s", "held_s"), [((), 0, 1), ((), 9, 10), (("-join",), 9, 14), ((), 99, 31)]
)
def test_the_head_start_counts_from_open_ports_at_every_start(join, closed_s, held_s) -> None:
    program = Program(Path("mine.toml"), ("mine",), join=join, patterns={"ready": "up"})
    first = Mock(program=program, number=0, up=False)
    order = StartOrder([first, Mock(incarnation=None)], 8)
    for first.started_ns in (0, 100 * 10**9):
        for second in range(held_s + 1):
            now_ns = first.started_ns + second * 10**9
            first.closed_ports.return_value = [7000] * (second <= closed_s)
            order.check_ports(now_ns)
            assert order.has_room(now_ns) == (second == held_s)
        assert order.choose_node_to_join(now_ns) is first
