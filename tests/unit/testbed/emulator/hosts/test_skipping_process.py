"""The clock waits for packets that the kernel has deferred."""

import pytest

from testbed.emulator.hosts.skipping_process import has_backlog


def line(*columns: int) -> bytes:
    return b" ".join(b"%08x" % each for each in columns) + b"\n"


@pytest.mark.parametrize(
    ("text", "waits"),
    [
        (line(*[7] * 11, 0, 0) + line(*[7] * 11, 0, 1), False),
        (line(*[0] * 11, 0, 0) + line(*[0] * 11, 16, 1), True),
        (line(*[7] * 11), False),  # before Linux 5.10
    ],
)
def test_the_backlog_of_any_processor_counts(text: bytes, waits: bool) -> None:
    assert has_backlog(text) == waits
