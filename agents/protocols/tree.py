"""Tree multicast: each node forwards a multicast to its children in a spanning tree.

Each origin is the root of its own tree, which every node computes in the same way. In a `kary`
tree, a node has at most K children. In a `topology` tree, the head of a subnet has up to K more,
and a `bfs` tree has no limit. The `repair` option selects how losses are handled:

- `ack` with `aggregate=true`: losses are repaired hop by hop. A node acknowledges once its whole
  subtree has the multicast, and an interior node also sends its parent an immediate receipt. A
  parent that gets neither retransmits.
- `ack` with `aggregate=false`: every node acknowledges directly to the origin, which retransmits.
- `nak`: a node detects a loss from a sequence gap or a heartbeat. After a short random wait, it
  asks its parent and then higher ancestors. If its parent dies before it has heard of an origin, it
  cannot detect the loss.
- `none`: losses are not repaired, and a dead node cuts off its subtree.

A node that misses three heartbeats from its parent attaches to its grandparent, or else to a higher
ancestor. If a child does not answer `max_tries` transmissions, its parent adopts that child's
children. With `ack`, delivery is therefore guaranteed only if the loss ends before the last
attempt, as with `centralized`.

The lecture gives only the outline, so these details are specific to this testbed. The trees ignore
how routers are arranged between subnets, for example in a chain.

Implementation: `agents.parts.trees` builds the trees. Without loss, `ack` costs N-1
acknowledgements per multicast, and aggregation adds one receipt per interior node other than the
root. Each edge has its own timeout. After a receipt, the parent waits one second per level of the
subtree, and then queries the child instead of retransmitting. Messages list the ancestors, so a
repaired tree can be repaired again. There are no epochs, because a former parent's messages are as
good as the new parent's.

Reference: lecture, "Tree-Based"; Birman et al., ACM TOCS 17(2), 1999, for the O(N) cost of ACKs and
    NAKs.
Timers: retransmission (`agents.parts.retransmission`); query to a child (`agents.parts.tree_acks`);
    request for repair; heartbeats, whose interval doubles after each multicast; silence of the
    parent; first message of a child (`nak`).
Order: FIFO by origin with repair=ack and nak; the order of arrival with none.
"""

from __future__ import annotations

from random import Random

from agents.api import (
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    SetTimer,
    Store,
    View,
)
from agents.parts.ordering import FIRST, Fifo, Unordered
from agents.parts.retransmission import PREFIX
from agents.parts.tree_acks import Acks
from agents.parts.tree_messages import (
    TreeAck,
    TreeAttach,
    TreeData,
    TreeDetach,
    TreeHeartbeat,
    TreeNak,
    TreeOptions,
    TreeQuery,
    TreeReceipt,
    TreeRepair,
)
from agents.parts.tree_naks import ASK, Naks
from agents.parts.tree_state import HEAD_BYTES, NODE, Head, TreeState, early, named, ranges, read
from agents.parts.trees import Trees
from agents.wire import MAX_BODY

MAX_PAYLOAD = MAX_BODY - HEAD_BYTES
BEATS = 3
"""Missed heartbeats after which a node gives up its parent, or a child that never sent a
message."""
BEAT, SILENCE, CHILD = "beat", "silence", "child"
ANCESTORS = "ancestors"


class Tree(Protocol):
    """Sends multicasts down a tree, and repairs the tree."""

    Options = TreeOptions
    FORGETS = True
    MESSAGES = (
        TreeData,
        TreeAck,
        TreeNak,
        TreeRepair,
        TreeHeartbeat,
        TreeAttach,
        TreeDetach,
        TreeReceipt,
        TreeQuery,
    )
    FIFO = True
    RELIABLE = True

    def __init__(self, view: View, options: TreeOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.trees = Trees(view, options.tree, options.k)
        self.mends = options.repair != "none"
        self.fifo = Fifo() if self.mends else Unordered()
        self.branches: dict[NodeId, TreeState] = {}
        self.acks: Acks | None = None
        self.naks: Naks | None = None
        if options.repair == "ack":
            self.acks = Acks(view.me, self.trees, options, options.aggregate, self._make_repair)
        elif options.repair == "nak":
            delay_s, retry_s = options.nak_delay_ms / 1e3, options.nak_retry_ms / 1e3
            self.naks = Naks(self.fifo, rng, delay_s, retry_s)
        self.stored: dict[NodeId, tuple[NodeId, ...]] = {}

    @classmethod
    def promised(cls, options: TreeOptions) -> tuple[bool, bool]:
        patient = options.max_tries >= TreeOptions.max_tries
        return options.repair != "none", options.repair == "ack" and patient

    @classmethod
    def check(cls, options: TreeOptions, nodes: int) -> None:
        options.check()

    # What the driver calls

    def on_stored(self, key: str, value: bytes) -> None:
        super().on_stored(key, value)
        kind, _, origin = key.partition("/")
        if kind == ANCESTORS:
            self.stored[int(origin)] = tuple(node for (node,) in NODE.iter_unpack(value))

    def on_start(self, now: float) -> Actions:
        """Rejoins the former parents after a crash, and tells the children which of this node's own
        multicasts are lost."""
        done: list[Action] = []
        for origin, ancestors in self.stored.items():
            branch = self._get_or_create_tree(origin)
            branch.ancestors = ancestors
            done += self._attach_to_ancestor(branch, ancestors[0], now)
        if self.created and self.mends:
            branch = self._get_or_create_tree(self.view.me)
            branch.highest, branch.low = self.created, self.created + 1
            done += self._send_heartbeats(branch, now)
        return done

    @classmethod
    def stops_by_itself(cls, options: TreeOptions) -> bool:
        return options.repair == "none"  # repairs need heartbeats

    def multicast(self, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        id, kept = self.new_id()
        branch = self._get_or_create_tree(id.origin)
        self.fifo.resume(id)
        branch.keep(id, 0, payload)
        delivered = self.fifo.add(id)
        return [*delivered, kept, *self._forward_to_children(branch, id, now)]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        everyone, me, origin = self.view.everyone, self.view.me, message.origin
        if origin not in everyone or sender not in everyone or sender == me:
            return [Note("unknown_node", origin)]
        if isinstance(message, TreeData | TreeRepair | TreeHeartbeat):
            if origin == me:  # a node needs no copies of its own multicasts
                return ()
            try:
                head, payload = read(message.body, everyone)
            except ValueError:
                return [Note("bad_head", len(message.body))]
            return self._handle_from_parent(message, head, payload, sender, now)
        if not self.mends:
            return [Note("no_repair", message.TYPE)]
        branch = self._get_or_create_tree(origin)
        if sender in branch.children:
            branch.children[sender] = True
        if isinstance(message, TreeAck | TreeReceipt):
            return self.acks.heard(branch, message, sender, now) if self.acks else ()
        if isinstance(message, TreeQuery):
            return self._answer_query(branch, message.id, sender)
        if isinstance(message, TreeNak):
            return self._answer_nak(branch, message, sender)
        if isinstance(message, TreeAttach):
            return self._accept_child(branch, message, sender, now)
        if branch.children.pop(sender, None) is None or self.acks is None:
            return ()
        return self.acks.drop(branch, sender, now)

    def on_timer(self, name: str, now: float) -> Actions:
        kind, _, rest = name.partition("/")
        if kind == PREFIX and self.acks is not None:
            _, origin, _ = rest.split("/")
            return self.acks.unanswered(self._get_or_create_tree(int(origin)), name, now)
        origin, _, child = rest.partition("/")
        branch = self._get_or_create_tree(int(origin))
        if kind == BEAT:
            return self._send_heartbeats(branch, now)
        if kind == SILENCE:
            return self._attach_to_ancestor(branch, branch.next_parent(), now)
        if kind == ASK and self.naks is not None:
            return self.naks.ask(branch, now)
        return self._handle_silent_child(branch, int(child), now)

    # Down the tree

    def _get_or_create_tree(self, origin: NodeId) -> TreeState:
        if origin not in self.branches:
            me = self.view.me
            ancestors = self.trees.ancestors(origin, me)
            self.branches[origin] = TreeState(origin, ancestors, self.trees.children(origin, me))
        return self.branches[origin]

    def _make_head(self, branch: TreeState) -> Head:
        return Head(branch.low, branch.beat_s or self.options.heartbeat_s, branch.ancestors)

    def _handle_from_parent(
        self, message: Message, head: Head, payload: bytes, sender: NodeId, now: float
    ) -> Actions:
        """Handles a copy or a heartbeat from a node that regards this node as its child."""
        new = message.origin not in self.branches
        branch = self._get_or_create_tree(message.origin)
        id = message.id
        beat = isinstance(message, TreeHeartbeat)
        if not self.fifo.reaches(id) or len(payload) > MAX_PAYLOAD:
            return [Note("out_of_reach", id.sequence)]
        done = self._update_parent(branch, message, head, sender, new, now) if self.mends else []
        branch.low = max(branch.low, min(head.low, id.sequence + beat))
        branch.highest = max(branch.highest, id.sequence)
        done += self.fifo.give_up_below(id.origin, branch.low)
        if beat:
            if branch.children and not branch.beat_s:
                done += self._schedule_heartbeat(branch, now)
        elif self.fifo.has(id):
            done += self.acks.again(branch, id, sender) if self.acks else []
        else:
            done += self.fifo.add(id)
            branch.keep(id, message.next_hop, payload)
            done += self._forward_to_children(branch, id, now)
        return [*done, *self.naks.look(branch, now)] if self.naks else done

    def _forward_to_children(self, branch: TreeState, id: MessageId, now: float) -> list[Action]:
        """Sends a new multicast to all children."""
        item = branch.items[id.sequence]
        copy = TreeData(*id, item.hop, 0, self._make_head(branch).encode() + item.payload)
        done: list[Action] = [Send(child, copy) for child in branch.children]
        if self.naks:
            silent = [child for child, heard in branch.children.items() if not heard]
            done += [
                self._set_child_timer(branch, child, now)
                for child in silent
                if branch.awaits(child)
            ]
        if self.mends and branch.children:
            done += self._schedule_heartbeat(branch, now)
        if self.acks:
            done += self.acks.handed_on(branch, id, self.view.everyone, now)
        return done

    def _make_repair(self, branch: TreeState, to: NodeId, sequence: int) -> Send:
        """Returns the send of a multicast that is repeated for the node `to`."""
        item = branch.items[sequence]
        body = self._make_head(branch).encode() + item.payload
        return Send(to, TreeRepair(branch.origin, sequence, item.hop, 0, body))

    def _answer_nak(self, branch: TreeState, message: Message, sender: NodeId) -> list[Action]:
        """Sends the requested multicasts that this node has."""
        try:
            numbers = named(message.body, list(branch.items))
        except ValueError:
            return [Note("bad_ranges", len(message.body))]
        return [self._make_repair(branch, sender, number) for number in numbers]

    def _answer_query(self, branch: TreeState, id: MessageId, sender: NodeId) -> list[Action]:
        """Answers the query of a parent. A node that was down may lack the multicast."""
        if self.acks is None or id.origin == self.view.me:
            return []
        if sender != branch.parent and branch.joined:
            return [Send(sender, TreeDetach(*id))]
        if not self.fifo.has(id):
            return [self._make_attach_request(branch, sender)]
        return self.acks.again(branch, id, sender)

    # The tree itself

    def _schedule_heartbeat(self, branch: TreeState, now: float) -> list[Action]:
        """Sets the timer for the first heartbeat after a multicast."""
        branch.beat_s = self.options.heartbeat_s
        return [SetTimer(f"{BEAT}/{branch.origin}", now + branch.beat_s)]

    def _send_heartbeats(self, branch: TreeState, now: float) -> list[Action]:
        """Sends the children a heartbeat with the highest sequence number, and sets the timer for
        the next one. The interval doubles up to `heartbeat_max_s`."""
        if not branch.children:
            branch.beat_s = 0.0
            return []
        longest_s = self.options.heartbeat_max_s
        branch.beat_s = min(2 * branch.beat_s or self.options.heartbeat_s, longest_s)
        beat = self._make_heartbeat(branch)
        done: list[Action] = [Send(child, beat) for child in branch.children]
        return [*done, SetTimer(f"{BEAT}/{branch.origin}", now + branch.beat_s)]

    def _make_heartbeat(self, branch: TreeState) -> TreeHeartbeat:
        head = self._make_head(branch).encode()
        return TreeHeartbeat(branch.origin, branch.highest, 0, 0, head)

    def _update_parent(
        self,
        branch: TreeState,
        message: Message,
        head: Head,
        sender: NodeId,
        new: bool,
        now: float,
    ) -> list[Action]:
        """Accepts or rejects the sender of a message as the parent, and restarts the timer for an
        accepted parent's silence."""
        done: list[Action] = []
        if sender != branch.parent:
            if isinstance(message, TreeRepair) and branch.parent is not None:
                return []  # an ancestor further up has helped
            if branch.joined or self.view.me in head.ancestors:
                return [Send(sender, TreeDetach(*message.id))]
        changed = branch.adopt(sender, [node for node in head.ancestors if node != self.view.me])
        if changed or new:
            told = b"".join(map(NODE.pack, branch.ancestors))
            done.append(Store(f"{ANCESTORS}/{branch.origin}", told))
        if new and (self.naks or message.sequence > max(head.low, FIRST)):
            done.append(
                self._make_attach_request(branch, sender)
            )  # so that the parent knows this child
        branch.joined, branch.attempts = True, 0
        silence_s = BEATS * max(head.beat_s, self.options.heartbeat_s)
        return [*done, SetTimer(f"{SILENCE}/{branch.origin}", now + silence_s)]

    def _make_attach_request(self, branch: TreeState, to: NodeId) -> Send:
        start = self.fifo.next(branch.origin)
        body = ranges(early(self.fifo, branch.origin, branch.highest))
        return Send(to, TreeAttach(branch.origin, start, 0, 0, body))

    def _attach_to_ancestor(self, branch: TreeState, to: NodeId, now: float) -> list[Action]:
        """Asks another ancestor to become the parent. Each attempt asks the next one and waits
        longer."""
        branch.joined = False
        branch.attempts += 1
        wait_s = self.options.heartbeat_s * 2.0 ** min(branch.attempts - 1, 3)
        return [
            Note("orphan", branch.attempts),
            self._make_attach_request(branch, to),
            SetTimer(f"{SILENCE}/{branch.origin}", now + wait_s),
        ]

    def _accept_child(
        self, branch: TreeState, message: Message, sender: NodeId, now: float
    ) -> list[Action]:
        """Accepts a child, and confirms that with a heartbeat. With `repair=ack`, it also sends the
        multicasts that the child lacks."""
        if sender in branch.ancestors:
            return [Note("ancestor_joins", sender)]
        try:
            held = set(named(message.body, list(branch.items)))
        except ValueError:
            return [Note("bad_ranges", len(message.body))]
        branch.children[sender] = True
        done: list[Action] = [Send(sender, self._make_heartbeat(branch))]
        if not branch.beat_s:
            done += self._schedule_heartbeat(branch, now)
        for number in sorted(branch.items) if self.acks else ():
            id = MessageId(branch.origin, number)
            if number >= message.sequence and number not in held:
                done.append(self._make_repair(branch, sender, number))
                if self.acks and self.acks.gathers:
                    done.append(self.acks.expect(branch, sender, id, now))
        return done

    def _set_child_timer(self, branch: TreeState, child: NodeId, now: float) -> SetTimer:
        """Sets the time by which a new child must have sent a message."""
        wait_s = BEATS * self.options.heartbeat_s
        return SetTimer(f"{CHILD}/{branch.origin}/{child}", now + wait_s)

    def _handle_silent_child(self, branch: TreeState, child: NodeId, now: float) -> list[Action]:
        """Adopts the children of a child that never sent a message, because they may have heard
        nothing either."""
        branch.awaited.discard(child)
        if branch.children.get(child, True):
            return []
        done: list[Action] = [Note("silent_child", child)]
        beat = self._make_heartbeat(branch)
        for grandchild in self.trees.children(branch.origin, child):
            if grandchild != self.view.me and grandchild not in branch.children:
                branch.children[grandchild] = False
                branch.awaits(grandchild)
                done += [Send(grandchild, beat), self._set_child_timer(branch, grandchild, now)]
        return done
