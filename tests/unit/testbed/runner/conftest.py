"""A machine with room for two workers."""

import pytest

from testbed import machine
from testbed.simulator import memory_limit


@pytest.fixture
def two_workers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "count_processors", lambda: 2)
    monkeypatch.setattr(memory_limit, "free_bytes", lambda: 10**10)
