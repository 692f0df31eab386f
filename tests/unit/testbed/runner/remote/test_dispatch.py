"""How long a command tries to connect again."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from testbed.runner.remote import dispatch
from testbed.runner.remote.errors import LostError, UnreachableError
from testbed.runner.remote.machines import Machine


def after(failures: list[tuple[float, type[Exception]]], monkeypatch: pytest.MonkeyPatch) -> str:
    """The answer to a request whose first attempts fail at these times."""
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now, sleep=lambda _: None)
    monkeypatch.setattr(dispatch, "time", clock)

    def request() -> str:
        if not failures:
            return "answer"
        clock.now, error = failures.pop(0)
        raise error("lab1: gone")

    return dispatch._Reconnector(Machine("lab1")).retry(request)


def test_each_lost_connection_has_its_own_five_minutes(monkeypatch) -> None:
    first = [(0, LostError), (290, UnreachableError)]
    assert after([*first, (305, LostError), (600, UnreachableError)], monkeypatch) == "answer"


@pytest.mark.parametrize(
    "failures", [[(0, LostError), (301, UnreachableError)], [(0, LostError)] * 100]
)
def test_a_request_is_not_repeated_for_ever(failures, monkeypatch) -> None:
    with pytest.raises(LostError, match="testbed remote fetch lab1"):
        after(failures, monkeypatch)
