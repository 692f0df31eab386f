"""The kernel is asked to forget only the connections that it can remove."""

import pytest

from testbed.emulator.kernel.closed_connections import choose_states


@pytest.mark.parametrize(
    ("release", "states"),
    [
        ("5.15.167.4-microsoft-standard-WSL2", {5, 6}),
        ("6.8.0-45-generic", {5, 6}),
        ("6.11-rc7", {4, 5, 6, 9, 11}),
        ("7.0.1", {4, 5, 6, 9, 11}),
    ],
)
def test_an_old_kernel_keeps_connections_that_still_send(release: str, states: set[int]) -> None:
    """The numbers are those of Linux's include/net/tcp_states.h."""
    assert {state for state in range(16) if choose_states(release) >> state & 1} == states
