"""A reading of a router's counters by run."""

from testbed.emulator.counters.by_run import RouterReading


def test_a_reading_sums_packets_and_not_bytes() -> None:
    """This sum is compared with the router's own total, to find a full set of counters."""
    assert RouterReading("r0", {}, 0, {b"first": (2, 200), b"second": (3, 300)}).packets == 5
