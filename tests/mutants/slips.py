"""Mistakes that a careless implementer or a student could make, as edits of the shipped protocols.

Each is made in a copy of the protocol's file, which then takes the protocol's place in the claims
about it. `tests/mutants/trials.py` runs the copies. `outside` says why a claim is not about the
mistake, if its parts do not notice it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Slip:
    """One mistake. `old` stands once in the file of the protocol, and becomes `new`."""

    protocol: str
    says: str
    old: str
    new: str
    outside: Mapping[str, str] = field(default_factory=dict)
    """By claim, the reason why the mistake does not make its statement wrong."""


def method(protocol: str, says: str, body: str, **outside: str) -> Slip:
    """A method that the protocol's class gets, or has instead of an inherited one."""
    first = "    def multicast(self"
    lines = "".join(f"    {line}\n" for line in body.strip().splitlines())
    return Slip(protocol, says, first, f"{lines}\n{first}", outside)


PUSH_DRAW = "return targets.others(self.rng, self.view, options.fan_out, options.replacement)"
PUSH_ROUND = "return self.rumours.begin_round(k)"
PUSH_HEAR = "return self.rumours.hear(message)"

PUSH = (
    Slip("push", "never sends anything", PUSH_ROUND, "return ()"),
    Slip(
        "push",
        "all nodes seed their random sources alike",
        "        super().__init__(view, options, rng)\n",
        "        rng = Random(42)\n        super().__init__(view, options, rng)\n",
    ),
    Slip(
        "push",
        "each node seeds its random source with its own number",
        "        super().__init__(view, options, rng)\n",
        "        rng = Random(view.me)\n        super().__init__(view, options, rng)\n",
    ),
    Slip(
        "push",
        "a node draws its targets once, and keeps them",
        PUSH_DRAW,
        "self.mine = getattr(self, 'mine', None) or targets.others(\n"
        "            self.rng, self.view, options.fan_out, options.replacement)\n"
        "        return self.mine",
    ),
    Slip(
        "push",
        "a node that draws itself takes the next one",
        PUSH_DRAW,
        "n, me = self.view.nodes, self.view.me\n"
        "        drawn = [self.rng.randrange(n) for _ in range(options.fan_out)]\n"
        "        return [(me + 1) % n if each == me else each for each in drawn]",
    ),
    Slip(
        "push",
        "a node never draws the last node of the group",
        PUSH_DRAW,
        "n, me = self.view.nodes, self.view.me\n"
        "        others = [node for node in range(n - 1) if node != me]\n"
        "        return self.rng.choices(others, k=options.fan_out)",
    ),
    Slip(
        "push",
        "a node also passes a new copy on at once",
        PUSH_HEAR,
        "new = message.id not in self.rumours.known\n"
        "        done = [*self.rumours.hear(message)]\n"
        "        return [*done, *self.rumours.begin_round(0)] if new else done",
        {
            "C1": "it is faster, and the claim is an upper bound",
            "C11": "all nodes have the multicast from the start, so none gets a new copy",
        },
    ),
    Slip(
        "push",
        "a node forgets a rumor when it hears it again",
        PUSH_HEAR,
        "if message.id in self.rumours.known:\n"
        "            self.rumours.hot.pop(message.id, None)\n"
        f"        {PUSH_HEAR}",
    ),
    Slip(
        "push",
        "a node gossips in every other round",
        PUSH_ROUND,
        f"{PUSH_ROUND} if k % 2 else ()",
    ),
)

AWARE_LEVEL = "            if u >= 1 / len(group):"
TOPOLOGY_AWARE = (
    Slip(
        "topology_aware",
        "only the first node of a subnet sends outside, and always",
        "        u = self.rng.random()\n",
        "        u = 0.0 if self.view.me == self.shells[0][0].start else 1.0\n",
    ),
    Slip(
        "topology_aware",
        "half of the targets are outside",
        AWARE_LEVEL,
        "            if u >= 1 / 2:",
    ),
    Slip(
        "topology_aware",
        "a node leaves its subnet as seldom as if that had all nodes",
        AWARE_LEVEL,
        "            if u >= 1 / self.view.nodes:",
    ),
    Slip(
        "topology_aware",
        "outside, a node always contacts the first node of a subnet",
        "        return targets.pick(self.rng, *self.shells[-1])",
        "        target = targets.pick(self.rng, *self.shells[-1])\n"
        "        return next(group.start for group in self.view.subnets if target in group)",
    ),
    Slip(
        "topology_aware",
        "all targets are uniform",
        AWARE_LEVEL,
        "            if False:",
    ),
    Slip(
        "topology_aware",
        "a node leaves its subnet in each of its rounds whose number the subnet's size divides",
        "        u = self.rng.random()\n",
        "        self.turn = getattr(self, 'turn', 0) + 1\n"
        "        u = 1.0 if self.turn % len(self.shells[0][0]) else 0.0\n",
    ),
)

PULL_ANSWER = "        return [Send(sender, self._make_answer(id)) for id in missing]"
PULL_ASK = "        return [Send(target, request) for target in self.draw()]"
PULL = (
    Slip("pull", "never answers", PULL_ANSWER, "        return []"),
    Slip("pull", "asks in every other round", PULL_ASK, f"{PULL_ASK} if k % 2 else []"),
    Slip(
        "pull",
        "answers one request in a round",
        PULL_ANSWER,
        "        if missing and self.round == getattr(self, 'answered', -1):\n"
        "            return []\n"
        "        self.answered = self.round if missing else getattr(self, 'answered', -1)\n"
        f"{PULL_ANSWER}",
        {"C10": "in the second half, few nodes ask the same one"},
    ),
    Slip(
        "pull",
        "asks nodes with smaller numbers only",
        PULL_ASK,
        "        return [Send(min(target, self.view.me - 1), request) for target in self.draw()\n"
        "                if self.view.me]",
    ),
    Slip(
        "pull",
        "asks the same node until the group has something new",
        PULL_ASK,
        "        if not self.store.items or not hasattr(self, 'mine'):\n"
        "            self.mine = getattr(self, 'mine', None) or self.draw()\n"
        "        return [Send(target, request) for target in self.mine]",
    ),
    Slip(
        "pull",
        "delivers what a request only names",
        "            return self._answer_request(message.body, sender, now)",
        "            done = list(self._answer_request(message.body, sender, now))\n"
        "            from agents.parts.message_store import RANGE\n"
        "            for origin, first, last in RANGE.iter_unpack(message.body):\n"
        "                if self.store.add(MessageId(origin, last), 1, b'', now):\n"
        "                    done.append(Deliver(MessageId(origin, last)))\n"
        "            return done",
    ),
)

CALLED = "            done += [Send(sender, self._make_item(id)) for id in missing]\n"
PUSH_PULL = (
    Slip("push_pull", "does not answer calls that bring a multicast", CALLED, ""),
    Slip(
        "push_pull",
        "does not answer polls",
        "self.store.missing(message.body, now)",
        "[]",
    ),
    Slip(
        "push_pull",
        "a node without a multicast calls nobody",
        "        for hold in self.fresh.values():\n            hold.begin_round()\n",
        "        if not self.fresh:\n            return ()\n"
        "        for hold in self.fresh.values():\n            hold.begin_round()\n",
    ),
    Slip(
        "push_pull",
        "a node pushes a multicast once",
        "        self.fresh = {id: hold for id, hold in self.fresh.items() if hold.active}\n",
        "        self.fresh = {}\n",
        {
            "C8": "it takes 1.1 times as long, which is the margin",
            "C19": "it takes 1.13 times as long, so near the margin that the claim stays open; "
            "210 runs of each size refute it",
        },
    ),
    Slip(
        "push_pull",
        "a node calls the node that called it last",
        "        if isinstance(message, PushPullPoll | PushPullReply):\n",
        "        self.draw = lambda: [sender]\n"
        "        if isinstance(message, PushPullPoll | PushPullReply):\n",
    ),
    Slip(
        "push_pull",
        "a node pushes to its neighbours in turn",
        "        options = self.options\n        return targets.others(",
        "        options = self.options\n"
        "        if options:\n"
        "            return [(self.view.me + self.round) % self.view.nodes]\n"
        "        return targets.others(",
    ),
)

RUMOR = (
    method(
        "rumor",
        "never loses interest",
        "def _test_interest(self) -> None:\n    pass",
    ),
    method(
        "rumor",
        "takes every contact for unnecessary",
        "def _handle_feedback(self, message: Message) -> Actions:\n"
        "    if message.id in self.hot:\n"
        "        self.hot[message.id].unneeded = True\n"
        "    return ()",
    ),
    method(
        "rumor",
        "partners are near on a ring",
        "def partner(self) -> int:\n"
        "    return (self.view.me + 1 + self.rng.randrange(8)) % self.view.nodes",
    ),
    method(
        "rumor",
        "gets interested again in a rumor that it hears again",
        "def learn(self, message: Message, now: float) -> Actions:\n"
        "    new = message.id not in self.known\n"
        "    if new or message.id not in self.hot:\n"
        "        self.heat(message.id, message.next_hop, message.body, now)\n"
        "    return [Deliver(message.id)] if new else ()",
    ),
    method(
        "rumor",
        "only the source spreads a rumor",
        "def learn(self, message: Message, now: float) -> Actions:\n"
        "    done = super().learn(message, now)\n"
        "    self.hot.pop(message.id, None)\n"
        "    return done",
    ),
    method(
        "rumor",
        "contacts two partners in a round",
        "def _contact_partner(self) -> Actions:\n"
        "    return [*super()._contact_partner(), *super()._contact_partner()]",
    ),
)

CENTRALIZED = (
    Slip(
        "centralized",
        "sends to every other receiver",
        "        others = [node for node in self.view.everyone if node != me]\n",
        "        others = [node for node in self.view.everyone if node != me][::2]\n",
    ),
    Slip(
        "centralized",
        "receivers acknowledge a copy and do not deliver it",
        "        done += self.fifo.add(id)\n",
        "",
    ),
    Slip(
        "centralized",
        "sends each copy twice",
        "            done.append(Send(to, copy))\n",
        "            done += [Send(to, copy), Send(to, copy)]\n",
    ),
    Slip(
        "centralized",
        "receivers do not acknowledge",
        "            done.append(Send(id.origin, CentralizedAck(*id, message.next_hop, "
        "message.round)))\n",
        "            pass\n",
    ),
    Slip(
        "centralized",
        "receivers acknowledge to the next node",
        "            done.append(Send(id.origin, CentralizedAck(",
        "            done.append(Send((id.origin + 1) % self.view.nodes, CentralizedAck(",
    ),
)

DOWN = "        done: list[Action] = [Send(child, copy) for child in branch.children]\n"
TREE = (
    Slip(
        "tree",
        "inner nodes hand on nothing",
        DOWN,
        "        done: list[Action] = [Send(child, copy) for child in branch.children\n"
        "                              if id.origin == self.view.me]\n",
        {"C15": "repairs bring what is not handed on, for as many acknowledgements"},
    ),
    Slip(
        "tree",
        "a node leaves out its last child",
        DOWN,
        "        done: list[Action] = [Send(child, copy) for child in [*branch.children][:-1]]\n",
        {"C15": "repairs bring what is not handed on, for as many acknowledgements"},
    ),
    Slip(
        "tree",
        "the source sends to all nodes itself",
        DOWN,
        "        done: list[Action] = [Send(node, copy) for node in self.view.everyone\n"
        "                              if id.origin == self.view.me != node]\n",
        {"C15": "as many nodes acknowledge"},
    ),
    Slip(
        "tree",
        "repairs are never sent",
        "        return Send(to, TreeRepair(branch.origin, sequence, item.hop, 0, body))",
        "        return Send(self.view.me, TreeRepair(branch.origin, sequence, item.hop, 0, body))",
        {"C14": "the claim is about the time before the first repair"},
    ),
    Slip(
        "tree",
        "a node also sends a new multicast to its parent",
        DOWN,
        f"{DOWN}"
        "        if branch.parent is not None:\n"
        "            done.append(Send(branch.parent, copy))\n",
        {"C15": "that adds copies, but no acknowledgements"},
    ),
)

SRM_DELAY = "        delay = self.repairs.draw(self.rng, distance, 0, self.options.randomness)\n"
SRM = (
    Slip(
        "srm",
        "everybody who has a multicast repairs it at once",
        SRM_DELAY,
        "        delay = 0.0\n",
    ),
    Slip(
        "srm",
        "never repairs",
        "        if id not in self.held or id in self.planned",
        "        if id or id not in self.held or id in self.planned",
    ),
    Slip("srm", "asks without a random delay", "backoffs, options.randomness)", "backoffs, False)"),
    Slip(
        "srm",
        "asks the source alone",
        "[Send(ALL, SrmRequest(",
        "[Send(id.origin, SrmRequest(",
    ),
    Slip(
        "srm",
        "sends a repair to the node that asked",
        "[Send(ALL, SrmRepair(",
        "[Send(planned.requestor, SrmRepair(",
    ),
    Slip(
        "srm",
        "repairs although another node did",
        "        del self.planned[id]\n"
        "        return [CancelTimer(_format_timer_name(REPAIR, id))]",
        "        return ()",
    ),
)

RMTP = (
    Slip(
        "rmtp",
        "all nodes report to the source",
        "        near = session.way_up[:-1]\n",
        "        near = []\n",
    ),
    Slip(
        "rmtp",
        "sends each status twice",
        "        return [*done, Send(to, kind(session.source, UNNAMED, 0, 0, body))]",
        "        done.append(Send(to, kind(session.source, UNNAMED, 0, 0, body)))\n"
        "        return [*done, done[-1]]",
    ),
    Slip(
        "rmtp",
        "designated receivers repair nothing",
        "        asked, session.asked = session.asked, {}\n",
        "        asked, session.asked = {}, {}\n",
    ),
    Slip(
        "rmtp",
        "reports one time in four",
        "        return [*self._send_status(session, RmtpStatus, now), again]",
        "        self.turn = getattr(self, 'turn', 0) + 1\n"
        "        return [again] if self.turn % 4 else "
        "[*self._send_status(session, RmtpStatus, now), again]",
    ),
    Slip(
        "rmtp",
        "the source repairs all losses",
        "        numbers = session.lacks(status, options.window, now - options.t_ack_s)\n",
        "        numbers = session.lacks(status, options.window, now - options.t_ack_s)\n"
        "        if message.origin != self.view.me:\n"
        "            return [Send(message.origin, message)]\n",
    ),
)

BAYOU_ADD = "        self.ledger.add(write)\n"
BAYOU = (
    Slip(
        "bayou",
        "servers ignore the writes of all but one",
        BAYOU_ADD,
        "        if write.origin:\n            write = write._replace(payload=b'delete x')\n"
        + BAYOU_ADD,
    ),
    Slip(
        "bayou",
        "servers accept no writes of others",
        BAYOU_ADD,
        "        if write.origin == self.view.me:\n            self.ledger.add(write)\n",
    ),
    Slip(
        "bayou",
        "the primary commits nothing",
        "        if self.view.me == self.options.primary:\n            write = write._replace",
        "        if False:\n            write = write._replace",
    ),
    Slip(
        "bayou",
        "servers call nobody",
        "        return [*done, self._request_writes(self.rng.choice(others))] if others else done",
        "        return done",
    ),
    Slip(
        "bayou",
        "a server books for itself, whoever wrote",
        BAYOU_ADD,
        "        write = write._replace(payload=write.payload[::-1])\n" + BAYOU_ADD,
    ),
)

REFDBMS_APPLY = "        before = self.database.state\n"
REFDBMS = (
    Slip(
        "refdbms",
        "applies no update",
        REFDBMS_APPLY,
        "        return []\n" + REFDBMS_APPLY,
    ),
    Slip(
        "refdbms",
        "applies every other update of a node",
        REFDBMS_APPLY,
        "        if entry.sequence % 2:\n            return []\n" + REFDBMS_APPLY,
    ),
    Slip(
        "refdbms",
        "stores keys without their values",
        REFDBMS_APPLY,
        "        entry = entry._replace(value=b'')\n" + REFDBMS_APPLY,
    ),
    Slip(
        "refdbms",
        "never purges its log",
        "        everywhere = min(self.acknowledged)\n",
        "        everywhere = -1\n",
    ),
    Slip(
        "refdbms",
        "purges what it has applied itself",
        "        everywhere = min(self.acknowledged)\n",
        "        everywhere = until\n",
    ),
    Slip(
        "refdbms",
        "applies updates in the order of their writers",
        "    return entry.stamp, entry.origin, entry.sequence",
        "    return entry.origin, entry.stamp, entry.sequence",
    ),
)

CLEARINGHOUSE = (
    Slip(
        "clearinghouse",
        "mails an update to every other node",
        "[Send(node, mail) for node in self.view.everyone if node != self.view.me]",
        "[Send(node, mail) for node in self.view.everyone[::2] if node != self.view.me]",
    ),
    Slip(
        "clearinghouse",
        "never compares replicas",
        '        if options.anti_entropy != "none" and k %',
        "        if False and k %",
    ),
    Slip(
        "clearinghouse",
        "chooses far partners as often as near ones",
        "        return self.nearby.pick(self.rng)",
        "        return (self.view.me + 1 + self.rng.randrange(self.view.nodes - 1)) "
        "% self.view.nodes",
    ),
    Slip(
        "clearinghouse",
        "ignores death certificates",
        "        replica, before = self.replica, self.replica.state\n",
        "        if entry.dead and since is None:\n            return []\n"
        "        replica, before = self.replica, self.replica.state\n",
    ),
    Slip(
        "clearinghouse",
        "delivers updates and stores none",
        "        replica.put(entry)\n",
        "",
    ),
)

STATE_GOSSIP = (
    Slip(
        "state_gossip",
        "checks no checksum",
        "end >= 0 and self.checksum(_pack_state(entry, entry.value[:end])) == entry.value[end:]",
        "True",
    ),
    Slip(
        "state_gossip",
        "takes no states of others",
        "        if not self._is_intact(entry):\n            return [Note(REFUSED, entry.origin)]",
        "        if True:\n            return [Note(REFUSED, entry.origin)]",
    ),
    Slip(
        "state_gossip",
        "does not pass states on, and compares no tables",
        "        return [*done, self._send_page(partner, self.comparison.call(0))]",
        "        self.left = 0\n        return done",
    ),
    Slip(
        "state_gossip",
        "does not contradict a wrong state of its own",
        "        if self.mine is not None and entry.key == self.mine.key:\n",
        "        if False:\n",
        {"state_gossip": "it still contradicts in its next round, so the traffic goes on"},
    ),
    Slip(
        "state_gossip",
        "allows itself twice the limit of its link",
        "        number = min(self.options.fan_out, self.left)\n",
        "        number = min(self.options.fan_out, self.left + self.options.news_limit)\n",
    ),
)

SWIM_PERIOD = "        self.period += 1\n"
SWIM = (
    Slip(
        "swim",
        "after a while declares everybody dead in each round",
        SWIM_PERIOD,
        SWIM_PERIOD + "        if self.period > 25:\n"
        "            return [Note(SAID[DEAD], node) "
        "for node in self._draw_other_nodes(self.view.nodes)]\n",
    ),
    Slip(
        "swim",
        "never suspects anybody",
        "            done += self._suspect_member(self.target)\n",
        "            pass\n",
    ),
    Slip(
        "swim",
        "convicts a member after one missed answer",
        "        state = SUSPECT if self.patience else DEAD\n",
        "        state = DEAD\n",
    ),
    Slip(
        "swim",
        "pings everybody in each round",
        '            done += [SetTimer("silent", self.due), ping]\n',
        '            done += [SetTimer("silent", self.due), ping]\n'
        "            done += [self._send_with_news(node, SwimPing, node, k) "
        "for node in self.view.everyone\n"
        "                     if node not in (self.view.me, self.target)]\n",
    ),
    Slip(
        "swim",
        "tells nobody whom it convicts",
        "        self.news.put(node, swim_news.opinion(node, opinion))\n",
        "",
    ),
)

CASSANDRA_JUDGE = (
    "            silent = node != self.view.me and here.arrivals.phi(now) > self.options.phi\n"
)
CASSANDRA = (
    Slip(
        "cassandra",
        "convicts nobody",
        CASSANDRA_JUDGE,
        "            silent = False\n",
    ),
    Slip(
        "cassandra",
        "convicts everybody after a while",
        CASSANDRA_JUDGE,
        "            silent = node != self.view.me and now > 20\n",
    ),
    Slip(
        "cassandra",
        "convicts after a fifth of the silence",
        CASSANDRA_JUDGE,
        "            limit = self.options.phi / 5\n"
        "            silent = node != self.view.me and here.arrivals.phi(now) > limit\n",
    ),
    Slip(
        "cassandra",
        "digests name only four endpoints",
        "        self.rng.shuffle(told)\n",
        "        self.rng.shuffle(told)\n        told = told[:4]\n",
    ),
    Slip(
        "cassandra",
        "sends its digests to everybody",
        "        partners = self._draw_partners()\n",
        "        partners = [node for node in self.view.everyone if node != self.view.me]\n",
    ),
)

FLOODED = "        sends = (Send(node, copy) for node in self.active if node != sender)\n"
HYPARVIEW = (
    Slip("hyparview", "passes nothing on", FLOODED, "        sends = ()\n"),
    Slip(
        "hyparview",
        "passes a multicast on to one neighbour",
        FLOODED,
        "        sends = [Send(node, copy) for node in self.active if node != sender][:1]\n",
    ),
    method(
        "hyparview",
        "looks for no new neighbours",
        "def _fill_active_view(self) -> list:\n    return []",
    ),
    method(
        "hyparview",
        "keeps dead neighbours",
        "def _drop_neighbour(self, node: int) -> None:\n    pass",
    ),
    Slip(
        "hyparview",
        "delivers multicasts only from their source",
        "        return self._deliver_and_flood(copy, sender)",
        "        return self._deliver_and_flood(copy, sender) if sender == message.origin else ()",
    ),
)

EAGER = "        return [Deliver(copy.id), *(Send(node, copy) for node in eager)]"
PLUMTREE = (
    Slip("plumtree", "passes nothing on", EAGER, "        return [Deliver(copy.id)]"),
    Slip(
        "plumtree",
        "never makes a neighbour lazy",
        "            self.lazy.setdefault(node, [])\n",
        "            pass\n",
    ),
    Slip(
        "plumtree",
        "does not ask for missing multicasts",
        "        return [Send(node, PlumtreeGraft(*id, 0, self.round)), again]",
        "        return ()",
    ),
    Slip(
        "plumtree",
        "delivers what is only announced",
        "            if id not in self.missing:\n",
        "            self.heard.add(id)\n            done.append(Deliver(id, 1))\n"
        "            if id not in self.missing:\n",
    ),
    Slip(
        "plumtree",
        "sends each multicast twice",
        EAGER,
        "        return [Deliver(copy.id), *(Send(node, copy) for node in eager + eager)]",
    ),
)

FLOOD_GOSSIP = (
    Slip(
        "flood_gossip",
        "every node broadcasts",
        "        chance = options.p_sparse if message.body[:1] == FEW else options.p\n",
        "        chance = 1.0\n",
    ),
    Slip(
        "flood_gossip",
        "only the source broadcasts",
        "        if copy.hop < options.k or self.rng.random() < chance:",
        "        if False:",
    ),
    Slip(
        "flood_gossip",
        "broadcasts each copy three times",
        "            return [*done, self._broadcast(copy)]\n",
        "            return [*done, *[self._broadcast(copy)] * 3]\n",
    ),
    Slip(
        "flood_gossip",
        "a third of the nodes broadcast",
        "        chance = options.p_sparse if message.body[:1] == FEW else options.p\n",
        "        chance = 0.3\n",
    ),
    Slip(
        "flood_gossip",
        "delivers every other multicast",
        "        done: list[Action] = [Deliver(message.id)]\n",
        "        done: list[Action] = [Deliver(message.id)] if self.rng.random() < 0.5 else []\n",
    ),
)

PBBF_AWAKE = "self.rng.random() < self.options.q"
PBBF = (
    Slip("pbbf", "never sleeps", PBBF_AWAKE, "True"),
    Slip("pbbf", "sleeps with probability q", PBBF_AWAKE, "self.rng.random() > self.options.q"),
    Slip("pbbf", "never wakes up", "[Radio(True), *self._schedule_frame", "[*self._schedule_frame"),
    Slip("pbbf", "always waits for the next frame", "self.rng.random() >= self.options.p", "True"),
    Slip("pbbf", "forgets to broadcast at once", "[Broadcast(self.soon.pop(name))]", "()"),
)

PBCAST = (
    Slip("pbcast", "sends no digests", "        if told:\n", "        if False:\n"),
    Slip("pbcast", "sends no first copy", 'self.options.first_phase == "none"', "True"),
    Slip("pbcast", "drops a multicast a round early", "since >= oldest", "since > oldest"),
    Slip("pbcast", "never drops a multicast", "kept.since >= oldest", "True"),
    Slip(
        "pbcast",
        "gossips with the next node only",
        "return self._draw_other_nodes(options.fan_out)",
        "return [(self.view.me + 1) % self.view.nodes]",
    ),
)

BUNDLE_ROUND = "return self.buffer.begin_round(k)"
BUFFERED_PUSH = (
    Slip("buffered_push", "never sends anything", BUNDLE_ROUND, "return ()"),
    Slip("buffered_push", "skips even rounds", BUNDLE_ROUND, f"{BUNDLE_ROUND} if k % 2 else ()"),
    Slip("buffered_push", "draws one target too few", PUSH_DRAW, f"{PUSH_DRAW}[1:]"),
    Slip("buffered_push", "sends both copies to one target", PUSH_DRAW, f"{PUSH_DRAW}[:1] * 2"),
    Slip("buffered_push", "ignores bundles", "return self.buffer.hear(message, now)", "return ()"),
)

NOBODY_DIES = {"overlays": "a gap: GossipSub is judged only under loss, where no node dies"}
GOSSIPSUB = (
    Slip("gossipsub", "does not gossip", "if names:", "if False:"),
    Slip("gossipsub", "delivers nothing", "[Deliver(copy.id), *sends]", "[*sends]"),
    Slip("gossipsub", "never fills its mesh", "if size < options.low:", "if False:", NOBODY_DIES),
    Slip("gossipsub", "keeps dead nodes in its mesh", "k - heard > SILENCE", "False", NOBODY_DIES),
    Slip(
        "gossipsub",
        "passes copies back to their sender",
        "node != sender]",
        "node == sender]",
        {"overlays": "gossip still spreads the multicasts; time is not judged"},
    ),
    Slip(
        "gossipsub",
        "takes one multicast of each origin",
        "if message.id in self.heard or",
        "if any(id.origin == message.origin for id in self.heard) or",
    ),
)

STILL_ARRIVES = {"overlays": "the other ways of lpbcast bring the multicasts; time is not judged"}
LPBCAST = (
    Slip(
        "lpbcast",
        "ignores multicasts",
        "self._handle_multicasts(bundles.unpack(message.body))",
        "()",
    ),
    Slip("lpbcast", "passes nothing on", "self.fresh.append(entry)", "return [Deliver(entry.id)]"),
    Slip("lpbcast", "never changes its view", "self._add_to_view(node)", "pass", STILL_ARRIVES),
    Slip(
        "lpbcast",
        "never asks for missing multicasts",
        "if missing else ()",
        "if False else ()",
    ),
    Slip("lpbcast", "keeps only the last multicast", "KEPT = 60", "KEPT = 1"),
    Slip(
        "lpbcast",
        "sends to one node",
        "for node in chosen:",
        "for node in chosen[:1]:",
        STILL_ARRIVES,
    ),
    Slip("lpbcast", "never sends its own name", "            self.view.me,\n", "", STILL_ARRIVES),
)

SLIPS: tuple[Slip, ...] = (
    *(*PUSH, *TOPOLOGY_AWARE, *PULL, *PUSH_PULL, *RUMOR),
    *(*CENTRALIZED, *TREE, *SRM, *RMTP),
    *(*BAYOU, *REFDBMS, *CLEARINGHOUSE, *STATE_GOSSIP),
    *(*SWIM, *CASSANDRA, *HYPARVIEW, *PLUMTREE, *FLOOD_GOSSIP),
    *(*PBBF, *PBCAST, *BUFFERED_PUSH, *GOSSIPSUB, *LPBCAST),
)

NOTHING = "the edit changes nothing here"
SENDS = "nodes still send as before, and C11 counts packets"
UNCOUNTED = dict.fromkeys(("C8", "C19"), "only the option `median_counter` uses this code")
HARMLESS: Mapping[str, Mapping[str, str]] = {
    "`medians.met()` is left out": UNCOUNTED,
    "`done.append(Send(target, PushPullPoll(self.view.me, UNNAM...` is left out": UNCOUNTED,
    "`0` became `1`": {"C19": "the first round replaces this initial value"}
    | dict.fromkeys(("C1", "C3", "C11"), "no claim judges the count of hops")
    | {"C8": "this initial value changes no time"},
    "`self._drop_if_cold(id, rumor)` is left out": dict.fromkeys(
        ("C1", "C8", "C11", "C12"), NOTHING
    ),
    "`rumor.retention.begin_round()` is left out": {"C12": "its nodes gossip forever, at any age"},
    "`rumor.retention.heard(age)` is left out": dict.fromkeys(
        ("C1", "C3", "C8", "C11"), 'only `retention = "age"` uses this code'
    ),
    "`len(payload) > MAX_PAYLOAD` became `len(payload) >= MAX_PAYLOAD`": {"C12": NOTHING},
    "`now + self.options.session_s * self.rng.random()` became "
    "`now - self.options.session_s * self.rng.random()`": {
        "C15": "the first session message is early"
    },
}
"""The same for random edits, by their words."""
