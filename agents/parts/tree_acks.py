"""Tracks acknowledgements in a tree, retransmits multicasts, and gives up on silent nodes.

With gathered acknowledgements, a node with children tells its parent at once that it has a
multicast (a receipt). It acknowledges the multicast once its whole subtree has it. A leaf
acknowledges at once.

A parent first waits for the receipt. If it does not arrive within a time-out of that edge, the
parent sends the multicast again. Then it waits for the acknowledgement, and asks for it after a
second for each level below the child, and after twice as long each further time. So a loss is
repaired on the edge where it happened, and nodes that have a multicast do not get it again because
others lack it.

Without gathering, every node acknowledges to the origin, and only the origin waits.
"""

from __future__ import annotations

from collections.abc import Callable
from struct import Struct

from agents.api import Action, MessageId, NodeId, Note, Send, SetTimer
from agents.parts.retransmission import PendingAcks, RetryOptions
from agents.parts.tree_messages import TreeAck, TreeQuery, TreeReceipt
from agents.parts.tree_state import TreeState
from agents.parts.trees import Trees

BELOW = Struct(">I")
"""The subtree has every multicast below this number. So the next message makes up for a lost
one."""

Repair = Callable[[TreeState, NodeId, int], Send]
"""Makes the copy that is sent again to a node."""


class Acks:
    """The acknowledgements that one node sends, and those that it waits for."""

    def __init__(
        self, me: NodeId, trees: Trees, options: RetryOptions, gathers: bool, repair: Repair
    ) -> None:
        self.me = me
        self.trees = trees
        self.gathers = gathers
        self.outstanding = PendingAcks(options)
        self._repair = repair

    def handed_on(
        self, branch: TreeState, id: MessageId, everyone: range, now: float
    ) -> list[Action]:
        """Begins to wait for the acknowledgements of a multicast that was just sent to all
        children, and sends this node's own receipt or acknowledgement if one is due."""
        if self.gathers:
            done: list[Action] = [self.expect(branch, to, id, now) for to in branch.children]
            if branch.children and branch.parent is not None:
                done.append(_make_receipt(branch, branch.parent, id))
            return done + self._ack_if_complete(branch, id)
        if branch.origin != self.me:
            return [_make_ack(branch, branch.origin, id)]
        return [self.expect(branch, to, id, now) for to in everyone if to != self.me]

    def expect(self, branch: TreeState, to: NodeId, id: MessageId, now: float) -> SetTimer:
        """Starts waiting for a node to acknowledge a multicast sent now, and returns the
        retransmission timer."""
        self.outstanding.expect(to, id)
        return self.outstanding.sent(to, id, now, self._count_round_trips(branch, to))

    def again(self, branch: TreeState, id: MessageId, sender: NodeId) -> list[Action]:
        """Returns the acknowledgement or receipt for a multicast that arrives again, or about which
        a parent asks."""
        if not self.gathers:
            return [_make_ack(branch, branch.origin, id)]
        whole = branch.is_complete(id.sequence)
        return [_make_ack(branch, sender, id) if whole else _make_receipt(branch, sender, id)]

    def heard(
        self, branch: TreeState, message: TreeAck | TreeReceipt, sender: NodeId, now: float
    ) -> list[Action]:
        """Handles an acknowledgement or a receipt from another node of the tree."""
        if len(message.body) != BELOW.size:
            return [Note("short_body", len(message.body))]
        id = message.id
        (below,) = BELOW.unpack(message.body)
        done: list[Action] = []
        settled = [id] if isinstance(message, TreeAck) else []
        if self.gathers:
            settled += [
                each for each in self._list_unacked(branch, sender) if each.sequence < below
            ]
            if not settled and self.outstanding.expects(sender, id):
                levels = self.trees.levels_below(branch.origin, sender)
                done.append(self.outstanding.received(sender, id, now, levels))
        return done + self._settle_acks(branch, sender, settled, now)

    def unanswered(self, branch: TreeState, name: str, now: float) -> list[Action]:
        """Handles a retransmission timer: sends the multicast again, asks for its acknowledgement,
        or gives the receiver up."""
        due = self.outstanding.due(name)
        if due is None:
            return []
        if due.over:
            return [Note("gave_up", due.to), *self._give_up_child(branch, due.to, due.id, now)]
        if due.id.sequence not in branch.items:  # it has left the full buffer
            return self._settle_acks(branch, due.to, [due.id], now)
        copy = Send(due.to, TreeQuery(*due.id))
        if not due.has_it:
            copy = self._repair(branch, due.to, due.id.sequence)
        return [copy, self.outstanding.sent(due.to, due.id, now)]

    def drop(self, branch: TreeState, child: NodeId, now: float) -> list[Action]:
        """Forgets a child that has another parent now."""
        if not self.gathers:
            return []
        return self._settle_acks(branch, child, self._list_unacked(branch, child), now)

    def _give_up_child(
        self, branch: TreeState, child: NodeId, last: MessageId, now: float
    ) -> list[Action]:
        """Gives up a child. Its own children get the multicasts that it did not acknowledge."""
        missed = sorted({last, *self._list_unacked(branch, child)})
        if not self.gathers or branch.children.pop(child, None) is None:
            return []
        done: list[Action] = []
        for grandchild in self.trees.children(branch.origin, child):
            if grandchild != self.me and grandchild not in branch.children:
                branch.children[grandchild] = False
                for id in missed:
                    if id.sequence in branch.items:
                        done.append(self._repair(branch, grandchild, id.sequence))
                        done.append(self.expect(branch, grandchild, id, now))
        done += self._settle_acks(branch, child, missed, now)
        return done + self._ack_if_complete(branch, last)

    def _settle_acks(
        self, branch: TreeState, to: NodeId, settled: list[MessageId], now: float
    ) -> list[Action]:
        """Stops waiting for these acknowledgements, and reports multicasts that are now
        complete."""
        at_once = not self.gathers or not self.trees.children(branch.origin, to)
        done: list[Action] = []
        for id in settled:
            cancelled = self.outstanding.answered(to, id, now, measures=at_once)
            if cancelled is not None:
                done.append(cancelled)
                if self.gathers:
                    done += self._ack_if_complete(branch, id)
        return done

    def _ack_if_complete(self, branch: TreeState, id: MessageId) -> list[Action]:
        """Acknowledges a multicast to the parent once the whole subtree has it."""
        if branch.is_complete(id.sequence) or id.sequence not in branch.items:
            return []
        if any(self.outstanding.expects(child, id) for child in branch.children):
            return []
        branch.complete(id.sequence)
        parent = branch.parent
        return [] if parent is None else [_make_ack(branch, parent, id)]

    def _list_unacked(self, branch: TreeState, to: NodeId) -> list[MessageId]:
        return [id for id in self.outstanding.of(to) if id.origin == branch.origin]

    def _count_round_trips(self, branch: TreeState, to: NodeId) -> float:
        """Returns how many single-hop round trips the first answer of the node `to` takes: one if
        each parent collects its children's acknowledgements, more if they go to the origin."""
        if self.gathers:
            return 1.0
        return (len(self.trees.ancestors(branch.origin, to)) + 1) / 2


def _make_ack(branch: TreeState, to: NodeId, id: MessageId) -> Send:
    return Send(to, TreeAck(*id, 0, 0, BELOW.pack(branch.reported)))


def _make_receipt(branch: TreeState, to: NodeId, id: MessageId) -> Send:
    return Send(to, TreeReceipt(*id, 0, 0, BELOW.pack(branch.reported)))
