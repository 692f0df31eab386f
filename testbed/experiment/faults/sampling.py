"""Draws the faults of a run from its seed.

The random numbers of a fault depend on the seed and on the fault's place in the file. So hosts and
simulator lose the same nodes at the same times, if they draw with the same seed.

Several multicasts that start together may share one timeline. Each draws its own source among
`sources` and its own targets, so apart from the timeline they are independent. If targets are
uniform, it does not matter which nodes are hit, but only how many, and when. So if the experiment
fixes both, their times in rounds are independent. Their loads are not, because these depend on the
subnets of the nodes. So only claims rely on this; elsewhere, runs that share a draw are one sample.
"""

import warnings
from collections.abc import Iterator, Sequence
from itertools import chain, islice, pairwise
from math import ceil, inf, log1p
from random import Random

from agents.options import suggest_names
from agents.seeds import derive, derive_seed
from testbed.errors import Notice, UsageError
from testbed.experiment.faults import Fault, Selector, after_source, weather
from testbed.experiment.faults.kinds import Occurrence
from testbed.experiment.faults.timeline import ALL, Step, Timeline
from topologies.graph import Graph, GraphError, Link


class FaultSampler:
    """Draws the faults of one cell. Raises `UsageError` if a fault does not fit the network."""

    def __init__(
        self,
        faults: Sequence[Fault],
        graph: Graph,
        round_s: float,
        horizon_rounds: float,
        dead_hosts: Fault | None = None,
    ) -> None:
        """`dead_hosts` is the fault in `faults` that the setting `dead_ratio` stands for. The other
        faults draw their nodes among its survivors."""
        self._dead_place = None if dead_hosts is None else faults.index(dead_hosts)
        self.faults = faults
        self.graph = graph
        self.round_s = round_s
        self.horizon_s = horizon_rounds * round_s

    def draw(self, seed: int, source: int | None = None) -> Timeline:
        """Returns the timeline of faults for a seed; `source` is the node that the selector
        "source" names. If chance leaves no node to multicast, the faults are drawn again."""
        for _ in range(_MAX_DRAWS if any(fault.is_random for fault in self.faults) else 1):
            if (timeline := self._draw_once(seed, source)).sources:
                return timeline
            seed = derive_seed(seed, "again")
        words = "; ".join(str(fault) for fault in self.faults)
        raise UsageError(
            f'faults {words}: no node is left to multicast; set source = "any", or select fewer '
            "nodes"
        )

    def _draw_dead_hosts(self, seed: int) -> frozenset[int]:
        if (place := self._dead_place) is None:
            return frozenset()
        fault = self.faults[place]
        return frozenset(self._select_nodes(fault, fault.nodes, derive(seed, "fault", place), None))

    def _draw_once(self, seed: int, source: int | None) -> Timeline:
        dead_hosts = self._draw_dead_hosts(seed)
        sources = set(range(self.graph.nodes))
        steps: list[Step] = []
        sides: dict[int, tuple[frozenset[int], ...]] = {}
        targets: dict[int, tuple[int, ...]] = {}
        links: dict[int, str] = {}
        for place, fault in enumerate(self.faults):
            rng = derive(seed, "fault", place)
            may_hit_dead = place == self._dead_place or fault.kind == "restart"
            dead = frozenset() if may_hit_dead else dead_hosts
            if fault.nodes == 0:  # it gets no step, because a step without nodes is for all
                targets[place] = ()
                continue
            if fault.sets is not None:
                sides[place] = self._draw_partition_sides(fault, rng, source, dead)
                hit = tuple(sorted(node for side in sides[place] for node in side))
            elif fault.link is not None:
                link, hit = self._find_link(fault, fault.link), ()
                links[place] = link.name if self.graph.has_cycles else link.lower
                if not self.graph.has_cycles:
                    sides[place] = (frozenset(self.graph.below(link.lower)),)
            elif fault.router is not None:
                self._check_router(fault, fault.router)
                if fault.record.of_links:
                    links[place] = fault.router
                    sides[place] = (frozenset(self._list_nodes_below(fault, fault.router)),)
                hit = ()
            else:
                hit = self._select_nodes(fault, fault.nodes, rng, source, dead)
                if fault.policy == "excluded":
                    sources -= set(hit)
                elif fault.policy == "included" and not fault.follows_source:
                    sources &= set(hit)
            if fault.sets is not None and fault.policy != "any" and not fault.follows_source:
                within = set(hit) if fault.policy == "included" else sources - set(hit)
                sources &= within
            targets[place] = hit
            steps += islice(
                self._generate_steps(place, fault, hit, rng), MAX_STEPS + 1 - len(steps)
            )
            if len(steps) > MAX_STEPS:
                raise UsageError(
                    f"fault {fault}: more than {MAX_STEPS:,} steps before the horizon of "
                    f"{self.horizon_s:g} s; choose fewer nodes, a longer period_s or a lower rate"
                )
        inside = [step for step in steps if step.at_s < self.horizon_s]
        # Sorted by time only: steps of the same time keep the order of the file.
        inside.sort(key=lambda step: (step.infected is not None, step.at_s))
        turns = frozenset(place for place, fault in enumerate(self.faults) if fault.record.turns)
        mesh = self.graph if self.graph.has_cycles else None
        return Timeline(tuple(inside), tuple(sorted(sources)), sides, targets, links, turns, mesh)

    def _generate_steps(
        self, place: int, fault: Fault, hit: tuple[int, ...], rng: Random
    ) -> Iterator[Step]:
        length_s = self._convert_to_seconds(fault.for_s, fault.for_rounds) or inf
        for at_s, nodes in self._draw_start_times(fault, hit, rng):
            end_s = min(at_s + length_s, self.horizon_s)
            spell = Occurrence(fault, at_s, end_s, length_s < inf, nodes, self.round_s)
            course = chain(fault.record.course(spell, rng), [(inf, "", ())])
            for (step_s, do, some), (next_s, _, _) in pairwise(course):
                yield Step(
                    step_s, do, some, place, fault.at_infected, fault.record.ends_other_faults
                )
                reroute_s = inf if fault.reroute_s is None else step_s + fault.reroute_s
                if do == "down" and reroute_s < next_s:
                    yield Step(reroute_s, "reroute", some, place, fault.at_infected)

    def _draw_start_times(
        self, fault: Fault, hit: tuple[int, ...], rng: Random
    ) -> Iterator[tuple[float, tuple[int, ...]]]:
        """Yields each time at which the fault begins, with the nodes that it hits then."""
        if fault.between_rounds is not None:
            low, high = fault.between_rounds
            alone = bool(hit) and not fault.record.together
            for nodes in [(node,) for node in hit] if alone else [hit]:
                yield rng.uniform(low, high) * self.round_s, nodes
        elif fault.each_round is not None:
            rounds = _compute_failure_rounds(fault.each_round, len(hit))
            for place, node in enumerate(rng.sample(hit, len(hit))):
                yield rounds[place] * self.round_s, (node,)
        else:
            yield self.begin_s(fault), hit

    def begin_s(self, fault: Fault) -> float:
        """Returns the earliest time at which a fault can begin."""
        first = fault.between_rounds[0] if fault.between_rounds else fault.at_round
        return self._convert_to_seconds(fault.at_s, first)

    def _find_link(self, fault: Fault, name: str) -> Link:
        try:
            return self.graph.link_named(name)
        except GraphError as error:
            raise UsageError(f"fault {fault}: {error}") from error

    def _check_router(self, fault: Fault, name: str) -> None:
        """Raises `UsageError` if there is no such router, or if it has no link above it to take
        down."""
        routers = {router.name for router in self.graph.routers}
        if name not in routers:
            raise UsageError(f"fault {fault}: no router {name!r}; {suggest_names(name, routers)}")
        if fault.record.of_links and self.graph.has_cycles:
            link, *_ = self.graph.adjacent(name).values()
            raise UsageError(
                f"fault {fault}: {name} has no unique uplink in a network with cycles; name a "
                f'link, as in link = "{link.name}"'
            )
        if fault.record.of_links and name == self.graph.core.name:
            role = "core" if name in self.graph.cores else "root of the tree"
            raise UsageError(
                f"fault {fault}: {name} is the {role}, which has no uplink; choose another router "
                f"({suggest_names('', routers - {name})})"
            )

    def _convert_to_seconds(self, seconds: float | None, rounds: float | None) -> float:
        return seconds if seconds is not None else (rounds or 0.0) * self.round_s

    def _draw_partition_sides(
        self, fault: Fault, rng: Random, source: int | None, dead: frozenset[int]
    ) -> tuple[frozenset[int], ...]:
        sides: list[frozenset[int]] = []
        taken: set[int] = set()
        for selector in fault.sets or ():
            side = self._select_nodes(fault, selector, rng, source, dead, taken)
            if twice := sorted(taken & set(side)):
                raise UsageError(
                    f"fault {fault}: node {twice[0]} is in two of the sets; remove it from one"
                )
            taken |= set(side)
            sides.append(frozenset(side))
        if len(taken) == self.graph.nodes and len(sides) == 1:
            raise UsageError(f"fault {fault}: the only set contains all nodes; remove some")
        return tuple(sides)

    def _select_nodes(
        self,
        fault: Fault,
        selector: Selector | None,
        rng: Random,
        source: int | None,
        dead: frozenset[int] = frozenset(),
        taken: set[int] = frozenset(),  # type: ignore[assignment]
    ) -> tuple[int, ...]:
        """Returns the sorted nodes that a selector names or draws. Nodes in `taken` are not drawn,
        and a number or a share refers to the nodes that are not `dead`."""
        if selector is None:
            return (
                ALL if fault.within is None else tuple(self._list_nodes_below(fault, fault.within))
            )
        if (places := after_source(selector)) is not None:
            return () if source is None else ((source + places) % self.graph.nodes,)
        everyone = range(self.graph.nodes)
        pool = everyone if fault.within is None else self._list_nodes_below(fault, fault.within)
        if isinstance(selector, str):
            return tuple(pool if selector == "all" else self._list_nodes_below(fault, selector))
        if isinstance(selector, tuple):
            if wrong := [node for node in selector if node not in everyone]:
                raise UsageError(
                    f"fault {fault}: no node {wrong[0]}; the nodes are 0..{self.graph.nodes - 1}"
                )
            return tuple(sorted(selector))
        free = [node for node in pool if node not in taken]
        count = _count_nodes(selector, len(pool))
        if not 0 < count <= len(free):
            raise UsageError(
                f"fault {fault}: {selector} selects {count} of {len(free)} eligible nodes; choose "
                f"a number or fraction that gives 1..{len(free)}"
            )
        living = [node for node in free if node not in dead]
        if len(living) in (0, len(free)):
            return tuple(sorted(rng.sample(free, count)))
        if fault.sets is not None and isinstance(selector, float):
            # A side keeps its size, so that sides which cover all nodes leave none over.
            hit = rng.sample(living, ceil(count * len(living) / len(free)))
            hit += rng.sample(sorted(dead.intersection(free)), count - len(hit))
            return tuple(sorted(hit))
        sources = 1 if fault.policy == "excluded" else 0
        most = min(len(living), self.graph.nodes - len(dead) - sources)
        if most == 0:  # only the source lives, and a step without nodes would be for all
            return tuple(rng.sample(sorted(dead.intersection(free)), 1))
        return tuple(
            sorted(rng.sample(living, min(_count_nodes(selector, len(living)) or 1, most)))
        )

    def _list_nodes_below(self, fault: Fault, name: str) -> list[int]:
        """Returns the nodes of a subnet, or below a router. In a network with cycles, no router is
        below another."""
        graph = self.graph
        names = [*(s.name for s in graph.subnets), *(r.name for r in graph.routers)]
        if name not in names:
            raise UsageError(
                f"fault {fault}: no subnet or router {name!r}; {suggest_names(name, names)}"
            )
        if name in (subnet.name for subnet in graph.subnets):
            return [host.node for host in graph.hosts_of(name)]
        if not graph.has_cycles:
            return list(graph.below(name))
        if not graph.subnets_of(name):
            raise UsageError(
                f"fault {fault}: router {name} has no hosts; choose a router with hosts"
            )
        return sorted(node for each in graph.subnets_of(name) for node in graph.span(each.name))


MAX_STEPS = 1_000_000
"""Most steps of one timeline. They take seven seconds to draw, and 130 MB of memory. Churn of
100,000 nodes has 500,000 steps."""


_MAX_DRAWS = 100
"""Faults are refused if so many draws in a row leave no source. If every fifth draw leaves one,
that happens by chance to 2 in 10^10 runs."""


def _count_nodes(selector: float, among: int) -> int:
    """Returns a float `selector` as that share of `among` nodes, rounded down; an int as it is."""
    return int(selector * among + 1e-9) if isinstance(selector, float) else selector


def _compute_failure_rounds(ratio: float, nodes: int) -> list[float]:
    """Returns the rounds at which nodes fail if this share of the remaining nodes fails in each
    round. These are the quantiles of the exponential law. So the number of failures by any time is
    exactly the expected one, and chance only decides which nodes fail."""
    return [log1p(-(rank + 0.5) / nodes) / log1p(-ratio) if ratio else inf for rank in range(nodes)]


def _is_drawn(selector: Selector | None) -> bool:
    """Returns whether `within` restricts a selector: it is a share, a count, "all" or missing."""
    return selector in (None, "all") or isinstance(selector, int | float)


def check(
    faults: Sequence[Fault],
    graph: Graph,
    *,
    kind: str,
    round_s: float | None,
    horizon_rounds: float,
    concurrent: int | None,
    length_key: str = "horizon_rounds",
    dead_hosts: Fault | None = None,
) -> None:
    """Raises `UsageError` for faults that do not fit the network or the run of a cell. Warns of
    a fault that never happens."""
    if not faults:
        return
    if kind == "saturated":
        _check_saturated_faults(faults)
    if round_s is None:
        if timed := [fault for fault in faults if not _is_permanent(fault)]:
            raise UsageError(
                f'faults {timed[0]}: round_s = "auto" does not fix the length of a round; set '
                "round_s to a number"
            )
        round_s = 1.0  # any length gives the same timeline
    for fault in faults:
        _check_fault_fits_run(fault, graph, kind, concurrent)
    profiles = {place: fault.profile for place, fault in enumerate(faults, 1) if fault.profile}
    weather.check(graph, profiles)
    drawing = FaultSampler(faults, graph, round_s, horizon_rounds, dead_hosts)
    timeline = drawing.draw(0, source=0)
    steps = timeline.steps
    dead = {*timeline.targets[faults.index(dead_hosts)]} if dead_hosts else set()
    happening = {step.fault for step in steps}
    rerouted = {step.fault for step in steps if step.do == "reroute"}
    for place, fault in enumerate(faults):
        victims = len({*timeline.targets[place]} - dead)
        if (
            type(fault.nodes) is int
            and victims < fault.nodes
            and not fault.record.ends_other_faults
        ):
            warnings.warn(
                f"warning: fault {fault}: dead_ratio leaves only {victims} of {graph.nodes} hosts "
                "for it to hit; lower one of them, or add hosts",
                Notice,
                stacklevel=2,
            )
        if fault.reroute_s is not None and place in happening:
            _check_detour(fault, graph, in_time=place in rerouted or fault.may_be_absent)
        _warn_of_static_routes(fault, graph)
        _warn_of_unused_within(fault)
        if place not in happening and (
            not fault.may_be_absent or drawing.begin_s(fault) >= drawing.horizon_s
        ):
            warnings.warn(
                f"warning: fault {fault}: never happens, because a run ends after "
                f"{drawing.horizon_s:g} s; choose an earlier time, or raise run.{length_key}",
                Notice,
                stacklevel=2,
            )


def _check_saturated_faults(faults: Sequence[Fault]) -> None:
    """Raises `UsageError` for any fault but a link that is down for the whole run."""
    unfit = [fault for fault in faults if fault.link is None or not _is_permanent(fault)]
    if unfit:
        raise UsageError(
            f"faults {unfit[0]}: saturated runs do not support faults; set kind to dissemination "
            "or stream. The only exception is a `link` that is down from at_s = 0, with reroute_s "
            "= 0 or unset"
        )


def _check_fault_fits_run(fault: Fault, graph: Graph, kind: str, concurrent: int | None) -> None:
    """Raises `UsageError` if the kind of run, its concurrency or the LAN rules a fault out."""
    if kind == "stream" and fault.at_infected is not None:
        raise UsageError(
            f"fault {fault}: at_infected does not work with a stream of multicasts; give at_s"
        )
    alone = fault.at_infected is not None or fault.follows_source
    if alone and concurrent != 1:
        what = "at_infected" if fault.at_infected is not None else "its choice of nodes"
        raise UsageError(
            f"fault {fault}: {what} refers to a single multicast; set run.concurrent = 1"
        )
    if graph.lan != "routed" and "down" in fault.record.steps and not (fault.router or fault.link):
        raise UsageError(f'fault {fault}: faults on host links need lan = "routed"')


def _warn_of_static_routes(fault: Fault, graph: Graph) -> None:
    """Warns if a fault breaks a link between routers in a tree that has static paths."""
    between_routers = fault.record.of_links and (fault.link or fault.router)
    if between_routers and graph.static_paths and not graph.has_cycles:
        warnings.warn(
            f"warning: fault {fault}: hosts that are still linked count as reachable, even if "
            f"the routes of {graph.name} lead over the broken link",
            Notice,
            stacklevel=3,
        )


def _warn_of_unused_within(fault: Fault) -> None:
    if fault.within is not None and not any(map(_is_drawn, fault.sets or [fault.nodes])):
        warnings.warn(
            f"warning: fault {fault}: `within` has no effect on explicitly named nodes; remove "
            'it, or give a fraction, a number of nodes or "all"',
            Notice,
            stacklevel=3,
        )


def _check_detour(fault: Fault, graph: Graph, *, in_time: bool) -> None:
    """Warns if a fault's `reroute_s` changes no route. `in_time` says whether the rerouting comes
    before the link is up again and the run ends."""
    assert fault.link is not None
    if (
        not graph.has_cycles
        or len(set(graph.islands(frozenset([graph.link_named(fault.link)])))) > 1
    ):
        why = "there is no alternative path around this link; remove the setting"
    elif not in_time:
        why = "the link is up again or the run is over by then; choose a shorter time"
    else:
        return
    message = f"warning: fault {fault}: reroute_s has no effect, because {why}"
    warnings.warn(message, Notice, stacklevel=3)


def _is_permanent(fault: Fault) -> bool:
    """Returns whether a fault kills nodes or cuts links for the whole run, so that the length of a
    round does not matter."""
    lasts = fault.for_s is None and fault.for_rounds is None and not fault.reroute_s
    return fault.kind in ("kill", "link_down") and 0 in (fault.at_s, fault.at_round) and lasts
