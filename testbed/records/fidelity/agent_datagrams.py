"""Counts the datagrams that agents sent and read, from the records of their traces."""

import time
from collections.abc import Callable
from typing import Any

import numpy as np
from numpy.typing import NDArray

from agents.runtime.pieces import NO_RUN
from agents.trace import Event
from agents.wire import Reason


def select_datagrams(records: NDArray[Any]) -> tuple[NDArray[np.bool_], NDArray[np.bool_]]:
    """Returns two masks over trace records: one for sent datagrams, one for read datagrams."""
    # A message with its size in `parent` has further records for its datagrams.
    kinds = np.where(records["parent"] > 0, 0, records["event"])
    refused = (kinds == Event.drop) & (records["reason"] != Reason.send_error)
    return kinds == Event.send, (kinds == Event.receive) | (kinds == Event.duplicate) | refused


class DatagramTally:
    """The datagrams of each node since `restart`, while the agents go on."""

    def __init__(self, nodes: int, now_ns: Callable[[], int] = time.monotonic_ns) -> None:
        """`now_ns` reads the agents' clock."""
        self._nodes, self._now_ns = nodes, now_ns
        self.surplus = 0
        """The datagrams read less those sent, since the agents started."""
        self.restart()

    def restart(self) -> None:
        self.since_ns = self._now_ns()
        self.sent = np.zeros(self._nodes, np.int64)
        self.received = np.zeros(self._nodes, np.int64)
        self.has_multicasts = False
        """Whether an agent has sent an IP multicast or a broadcast."""

    def add(self, records: NDArray[Any], hosts: NDArray[np.int32]) -> None:
        """Counts the datagrams in these trace records. Records from before `restart` count only
        towards `surplus`: an earlier send would look like a loss, and an earlier receipt would hide
        one."""
        sends, reads = select_datagrams(records)
        self.surplus += int(reads.sum()) - int(sends.sum())
        is_new = records["time_ns"] > self.since_ns
        self.sent += np.bincount(hosts[sends & is_new], minlength=self._nodes)
        self.received += np.bincount(hosts[reads & is_new], minlength=self._nodes)
        to_groups = (records["peer"] < 0) & (records["run"] != NO_RUN)
        self.has_multicasts |= bool((to_groups & (records["event"] == Event.send)).any())
