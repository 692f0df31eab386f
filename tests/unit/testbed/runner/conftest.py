"""A machine with room for two workers."""

import pytest

from testbed import control_groups, machine


@pytest.fixture
def two_workers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "count_processors", lambda: 2)
    monkeypatch.setattr(control_groups, "free_bytes", lambda: 10**10)
