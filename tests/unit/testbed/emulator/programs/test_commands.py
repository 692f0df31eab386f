"""What a command that failed is remembered for."""

from __future__ import annotations

import pytest

from testbed.emulator.programs.commands import Result


@pytest.mark.parametrize(
    ("status", "said", "words"),
    [
        (1, "one\n\x1b[31;1m[ERR] not empty\n\x1b[0m\n", "exited with status 1: '[ERR] not empty'"),
        (5, "", "exited with status 5: ''"),
        (-9, "waiting", "timed out: 'waiting'"),
    ],
)
def test_a_command_that_failed_is_quoted_without_its_colours(
    status: int, said: str, words: str
) -> None:
    assert str(Result(status, said)) == words
