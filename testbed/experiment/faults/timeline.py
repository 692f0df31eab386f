"""Lists the steps of all faults in time order, and tracks which nodes are correct (not failed) at
any time.

A timeline belongs to one run, or to runs that start together. It consists of simple steps: a slow
node is stopped and continued many times, churn kills and restarts nodes. A `Playback` returns the
steps when they are due. A `State` knows which nodes are up and which can reach each other. The
players for hosts and for the simulator both use them.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from math import inf

from topologies.graph import Graph, Link

ALL: tuple[int, ...] = ()
"""In a step that ends an effect, these nodes mean all nodes with that effect."""


@dataclass(frozen=True)
class Effect:
    """Something that lasts from one step to another."""

    begin: str
    end: str
    on: str
    """"agent", "link" or "path". An effect on paths belongs to the fault that causes it, not to a
    node."""
    excludes: bool = True
    """Whether it makes a node incorrect. A run waits until such an effect ends."""


EFFECTS = {
    "dead": Effect("kill", "restart", on="agent"),
    "paused": Effect("pause", "resume", on="agent"),
    "dropping": Effect("drop", "forward", on="agent"),
    "down": Effect("down", "up", on="link"),
    "cut": Effect("cut", "join", on="path"),
    "lossy": Effect("lossy", "clear", on="path", excludes=False),
}
BEGINS = {effect.begin: name for name, effect in EFFECTS.items()}
ENDS = {effect.end: name for name, effect in EFFECTS.items()}

Key = int | str
"""The place of an effect: a node, a link between routers (see `find_link_by_key`), or the fault
that affects paths."""


def find_link_by_key(graph: Graph, key: str) -> Link:
    """Returns the link between routers that has this key: its name or, in a tree, its lower
    router."""
    return (not graph.has_cycles and graph.link_above(key)) or graph.link_named(key)


@dataclass(frozen=True, slots=True)
class Step:
    """One change to some nodes at one time."""

    at_s: float
    """Since the start of the run. With `infected`, since that fraction of the nodes had the
    multicast."""
    do: str
    """A step of `EFFECTS`, or one of clock, flip, leave, reroute and weather."""
    nodes: tuple[int, ...] = ALL
    """For weather, this is the number of the row in the profile."""
    fault: int = 0
    """The fault's place in the experiment file, from 0."""
    infected: float | None = None
    ends_other_faults: bool = False
    """Whether it ends the effect of all faults, not only of this one."""

    @property
    def effect(self) -> Effect | None:
        """The effect that this step begins or ends; None if it has no lasting effect."""
        name = BEGINS.get(self.do) or ENDS.get(self.do)
        return EFFECTS[name] if name else None


@dataclass(frozen=True, slots=True)
class Timeline:
    """The steps in the order of time, and who may multicast."""

    steps: tuple[Step, ...]
    sources: tuple[int, ...]
    sides: Mapping[int, tuple[frozenset[int], ...]]
    """By fault, for each partition and each link above a router: sets of nodes that only reach
    themselves. The nodes of no set form one more."""
    targets: Mapping[int, tuple[int, ...]]
    """The nodes that each fault hits; empty for a fault of a router."""
    links: Mapping[int, str]
    """The key of the link, for each fault that affects a link between routers."""
    turns: frozenset[int] = frozenset()
    """The faults that come and go all the time: slow nodes and flapping links."""
    mesh: Graph | None = field(default=None, repr=False)
    """The network, if it has cycles. Then its sides depend on all links that are down."""

    def detours(self) -> Iterator[frozenset[Link]]:
        """Yields the set of links that routes avoid, after each step that may change it."""
        if self.mesh is not None and any(step.do == "reroute" for step in self.steps):
            state = State(self.mesh.nodes, self)
            for step in self.steps:
                if step.do in ("down", "up", "reroute"):
                    state.apply(step)
                    yield state.links(self.mesh)[1]

    @property
    def is_static(self) -> bool:
        """Whether all steps come before the start. Then the runs need not start together."""
        return all(step.at_s <= 0 and step.infected is None for step in self.steps)


class State:
    """Which nodes are up, and which can reach each other, after the steps so far.

    Faults may overlap. An effect on a node ends when the last fault that causes it ends. `restart`,
    `resume`, `link_up` and `heal` end it at once.
    """

    def __init__(self, nodes: int, timeline: Timeline) -> None:
        self.nodes = nodes
        self._held: dict[str, dict[Key, set[int]]] = {name: {} for name in EFFECTS}
        """The faults that cause each effect, by its place."""
        self._links = timeline.links
        self._mesh = timeline.mesh
        self._avoided: set[str] = set()
        self._turns = timeline.turns
        self._sides = {
            timeline.links.get(fault, fault): self._index_sides(sides)
            for fault, sides in timeline.sides.items()
        }
        """The side of each node, for each partition and each router whose link may be down."""
        self._parting: list[list[int]] = []
        """The sides of the partitions in force, and of the links between routers that are down."""
        self._reached: dict[int, frozenset[int]] = {}
        """By source: the nodes that it can reach, whether they are up or not. Emptied when the
        network changes."""
        self._correct: dict[int, set[int]] = {}
        """By source: the nodes that are up and that it can reach."""

    @property
    def dead(self) -> set[int]:
        return _filter_int_keys(self._held["dead"])

    @property
    def paused(self) -> set[int]:
        return _filter_int_keys(self._held["paused"])

    @property
    def dropping(self) -> set[int]:
        """The nodes that take part, but send no payloads."""
        return _filter_int_keys(self._held["dropping"])

    @property
    def down(self) -> set[int]:
        """The nodes whose link is down."""
        return _filter_int_keys(self._held["down"])

    @property
    def down_links(self) -> set[str]:
        """The keys of the links between routers that are down."""
        return {key for key in self._held["down"] if isinstance(key, str)}

    def links(self, graph: Graph) -> tuple[frozenset[Link], frozenset[Link]]:
        """Returns the links between routers that are down, and the subset that routes avoid."""
        down = {key: find_link_by_key(graph, key) for key in self.down_links}
        return frozenset(down.values()), frozenset(down[key] for key in self._avoided)

    @property
    def cuts(self) -> set[int]:
        """The indexes of the partition faults that are in force."""
        return _filter_int_keys(self._held["cut"])

    @property
    def lossy(self) -> set[int]:
        """The indexes of the loss faults that are in force."""
        return _filter_int_keys(self._held["lossy"])

    @property
    def faults_in_force(self) -> set[int]:
        """The indexes of all faults that have an effect now."""
        return {fault for held in self._held.values() for its in held.values() for fault in its}

    @property
    def quiet(self) -> bool:
        """Whether no partition, no broken link and no loss is in force."""
        return not (self._held["cut"] or self._held["down"] or self._held["lossy"])

    @property
    def failed(self) -> set[int]:
        """The nodes that are dead, stopped or dropping. A slow node does not count, even while
        it is stopped."""
        return (
            _filter_int_keys(
                {**self._find_lasting_causes("dead"), **self._find_lasting_causes("paused")}
            )
            | self.dropping
        )

    def holds_messages(self, playback: Playback) -> bool:
        """Returns whether a paused node may still resume and receive its queued messages."""
        return any(
            playback.has_pending_recovery or not self.has_failed(node) for node in self.paused
        )

    def has_failed(self, node: int) -> bool:
        """Returns whether a node is dead, paused or dropping payloads. A slow node does not
        count."""
        held = self._held["dead"], self._held["paused"], self._held["dropping"]
        return any(each.get(node, set()) - self._turns for each in held)

    def add_sides(self, fault: int, sides: Sequence[frozenset[int]]) -> None:
        """Registers the sides of a partition that is not in the timeline."""
        self._sides[fault] = self._index_sides(sides)

    def apply(self, step: Step) -> tuple[Key, ...]:
        """Applies a step, and returns the nodes, links or faults whose state it changed."""
        effect = step.effect
        if step.do == "reroute" and self._mesh is not None:
            link = self._links[step.fault]
            if step.fault in self._held["down"].get(link, ()):
                self._avoided.add(link)
        if effect is None:
            return step.nodes
        if step.do in BEGINS:
            changed = self._begin_effect(step, self._held[BEGINS[step.do]])
        else:
            changed = self._end_effect(step, self._held[ENDS[step.do]])
        if effect.on == "agent":
            self._update_correct_nodes(step.nodes or range(self.nodes))
        else:
            self._avoided.intersection_update(self._held["down"])
            self._parting = self._compute_sides(self._held["down"])
            self._reached.clear()
            self._correct.clear()
        return changed

    def are_disconnected(self, a: int, b: int) -> bool:
        """Returns whether the two nodes cannot reach each other now."""
        return _are_separated(a, b, self._held["down"], self._parting)

    def correct(self, source: int) -> Set[int]:
        """Returns the nodes that are up and that the source can reach. A run must reach all of
        them.

        A node behind a flapping link counts, even while the link is down. Drivers call this for
        every report of an agent. So the set is updated in place, and stays the same object until a
        step changes the network.
        """
        if source not in self._correct:
            down = self._find_lasting_causes("down")
            parting = self._compute_sides(down)
            self._reached[source] = frozenset(
                node
                for node in range(self.nodes)
                if not _are_separated(source, node, down, parting)
            )
            self._correct[source] = set(self._reached[source]) - self.failed
        return self._correct[source]

    def _update_correct_nodes(self, nodes: Iterable[int]) -> None:
        """Updates the cached results of `correct` after these nodes have failed or recovered."""
        for node in nodes if self._correct else ():
            fails = self.has_failed(node)
            for source, correct in self._correct.items():
                if fails or node not in self._reached[source]:
                    correct.discard(node)
                else:
                    correct.add(node)

    def _begin_effect(self, step: Step, held: dict[Key, set[int]]) -> tuple[Key, ...]:
        """Records the step's fault in `held` as a cause of its effect. Returns the nodes, links or
        faults that were not affected before."""
        keys = self._get_affected_keys(step)
        if step.do == "pause":
            keys = tuple(key for key in keys if key not in self._held["dead"])
        changed = tuple(key for key in keys if key not in held)
        for key in keys:
            held.setdefault(key, set()).add(step.fault)
            if step.do == "kill":  # its next agent will not be stopped
                self._held["paused"].pop(key, None)
        return changed

    def _end_effect(self, step: Step, held: dict[Key, set[int]]) -> tuple[Key, ...]:
        """Removes the step's fault from the causes in `held`, or all causes if the step
        `ends_other_faults`. Returns the nodes, links or faults that are no longer affected."""
        changed = []
        for key in self._get_affected_keys(step) or tuple(held):
            faults = held.get(key, set())
            left = set() if step.ends_other_faults else faults - {step.fault}
            if left:
                held[key] = left
            elif faults:
                del held[key]
                changed.append(key)
        return tuple(changed)

    def _get_affected_keys(self, step: Step) -> tuple[Key, ...]:
        if step.effect and step.effect.on == "path":
            return ALL if step.ends_other_faults else (step.fault,)
        return (self._links[step.fault],) if step.fault in self._links else step.nodes

    def _find_lasting_causes(self, effect: str) -> dict[Key, set[int]]:
        """Returns the faults that cause an effect, by node or link. A node that is only slow, or a
        link that only flaps, is left out."""
        held = self._held[effect]
        return {key: faults for key, faults in held.items() if faults - self._turns}

    def _compute_sides(self, down: Mapping[Key, set[int]]) -> list[list[int]]:
        """Returns the side of each node, for each partition in force and for the links in
        `down`."""
        links = [key for key in down if isinstance(key, str)]
        if self._mesh is None or not links:
            return [self._sides[key] for key in (*self._held["cut"], *links)]
        islands = self._mesh.islands(frozenset(map(self._mesh.link_named, links)))
        return [*(self._sides[key] for key in self._held["cut"]), islands]

    def _index_sides(self, sides: Sequence[frozenset[int]]) -> list[int]:
        """Returns the number of each node's side, from 1; 0 for a node in no side."""
        number = [0] * self.nodes
        for place, side in enumerate(sides, 1):
            for node in side:
                number[node] = place
        return number


def _are_separated(
    a: int, b: int, down: Mapping[Key, set[int]], sides: Sequence[list[int]]
) -> bool:
    return a != b and (a in down or b in down or any(side[a] != side[b] for side in sides))


def _filter_int_keys(keys: Iterable[Key]) -> set[int]:
    return {key for key in keys if isinstance(key, int)}


class Playback:
    """Returns the steps of a timeline when they are due. The caller has the clock."""

    def __init__(self, timeline: Timeline) -> None:
        self._due = deque(step for step in timeline.steps if step.infected is None)
        self._waiting = [step for step in timeline.steps if step.infected is not None]
        self._awaited = self._find_next_threshold()
        self._turns = timeline.turns
        self._pending_recoveries = sum(map(self._may_restore_node, self._due))
        """Number of scheduled steps that may make a node correct again."""

    @property
    def next_s(self) -> float:
        """When the next step is due, in seconds since the start; infinite if there is none."""
        return self._due[0].at_s if self._due else inf

    @property
    def has_pending_recovery(self) -> bool:
        """Whether a later step may make a node correct again.

        Drivers call this for every report of an agent.
        """
        return self._pending_recoveries > 0

    def take(self, now_s: float) -> list[Step]:
        """Removes and returns the steps that are due by `now_s`."""
        taken = []
        while self._due and self._due[0].at_s <= now_s:
            taken.append(self._due.popleft())
        self._pending_recoveries -= sum(map(self._may_restore_node, taken))
        return taken

    def reached(self, fraction: float, now_s: float) -> None:
        """Notes that this fraction of the nodes has the multicast. Steps that waited for it are
        timed from now."""
        if fraction < self._awaited:
            return
        begun = [step for step in self._waiting if fraction >= (step.infected or 0.0)]
        self._waiting = [step for step in self._waiting if fraction < (step.infected or 0.0)]
        self._awaited = self._find_next_threshold()
        self._pending_recoveries += sum(map(self._may_restore_node, begun))
        timed = [replace(step, at_s=now_s + step.at_s) for step in begun]
        self._due = deque(sorted([*self._due, *timed], key=lambda step: step.at_s))

    def _find_next_threshold(self) -> float:
        """Returns the smallest infected fraction that a step waits for; infinite if there is
        none."""
        return min((step.infected or 0.0 for step in self._waiting), default=inf)

    def _may_restore_node(self, step: Step) -> bool:
        """Returns whether a step may make a node correct again. The periodic steps of slow nodes
        and flapping links never do."""
        returns = step.do in ENDS and EFFECTS[ENDS[step.do]].excludes
        return returns and step.fault not in self._turns
