"""Death certificates: how long a database remembers that an item was deleted.

A deletion is an entry that replaces older versions of its key. All nodes keep it for
`certificate_s`. After that, a few random nodes, the keepers, keep it for another `dormant_s`.
During that time it is *dormant*: the keepers do not send it. If an old version of the item reaches
a keeper, the certificate wakes up and is spread again for `certificate_s`. It keeps its old stamp,
so later versions of the key still win [Demers et al. 1987, section 2].
"""

from __future__ import annotations

from random import Random
from struct import Struct

from agents.api import NodeId, View
from agents.parts import targets
from agents.parts.replicas import Entry, milliseconds

NODE = Struct(">I")


def appoint(rng: Random, view: View, number: int) -> bytes:
    """Draws `number` nodes that will keep a new death certificate longest. Returns their ids,
    encoded as the certificate's value."""
    number = min(number, view.nodes)
    nobody = range(view.everyone.start, view.everyone.start)
    chosen = targets.pick_many(rng, view.everyone, nobody, number, replacement=False)
    return b"".join(NODE.pack(node) for node in sorted(chosen))


def kept_by(certificate: Entry, node: NodeId) -> bool:
    """Returns whether a node was chosen to keep a death certificate longest."""
    whole = len(certificate.value) // NODE.size * NODE.size
    return (node,) in NODE.iter_unpack(certificate.value[:whole])


class CertificateLifetimes:
    """How long certificates last."""

    def __init__(self, kind: str, certificate_s: float, dormant_s: float) -> None:
        self._active_ms = 0 if kind == "none" else milliseconds(certificate_s)
        self._dormant_ms = milliseconds(dormant_s) if kind == "dormant" else 0

    def active(self, certificate: Entry, now_ms: int) -> bool:
        """Returns whether a death certificate is still so young that all nodes keep it."""
        return now_ms - certificate.place[0] < self._active_ms

    def dormant(self, certificate: Entry, now_ms: int) -> bool:
        """Returns whether a death certificate is active or dormant, that is, whether at least a few
        chosen nodes still keep it."""
        return now_ms - certificate.place[0] < self._active_ms + self._dormant_ms
