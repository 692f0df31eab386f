"""Says which nodes multicast in a simulated run, at what times, and with which payloads."""

from collections.abc import Sequence

from agents import streams
from agents.api import NodeId


class MulticastSchedule:
    """The multicasts of one run. Each source sends `messages` multicasts, `interval_s` apart,
    beginning after `warm_up_s`. `payloads` names the kind of content. Times are nanoseconds since
    the start of the run."""

    def __init__(
        self,
        sources: Sequence[NodeId] | str,
        messages: int,
        interval_s: float,
        warm_up_s: float,
        payloads: str,
        payload_bytes: int,
    ) -> None:
        self.is_held_by_all = sources == "all"
        """Whether every node holds one multicast from the start, so that nobody sends a new one."""
        self.counts = {} if isinstance(sources, str) else dict.fromkeys(sources, messages)
        """The number of multicasts of each source."""
        self.total = sum(self.counts.values())
        self.payloads = payloads
        self.payload_bytes = payload_bytes
        self._interval_s = interval_s
        self._warm_up_s = warm_up_s

    def sends_at_start(self, node: NodeId) -> bool:
        """Returns whether a node's first multicast is due when the run starts."""
        return node in self.counts and not self._warm_up_s

    def due_ns(self, index: int) -> int:
        """Returns when each source sends the multicast with this index, which counts from 0."""
        return streams.due_ns(index, self._interval_s, self._warm_up_s)

    def count_due(self, node: NodeId, now_ns: int) -> int:
        """Returns how many multicasts of a node have been due so far."""
        count = self.counts.get(node, 0)
        return streams.count_due_multicasts(now_ns, self._interval_s, count, self._warm_up_s)

    def make_payload(self, index: int, source: NodeId) -> bytes:
        return streams.payload(self.payloads, self.payload_bytes, index, source)
