"""The shaping of a live network: applies it, reads it back from the kernel, and counts its
losses."""

import dataclasses
import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any

from testbed.emulator.shaping import path_queues
from testbed.emulator.shaping.backend import (
    Backend,
    Later,
    Nodes,
    Port,
    ShapingCounts,
    group_by_router,
    nondefault_fields,
    ports,
)
from testbed.emulator.shaping.backend_choice import choose, find_inexact_fields
from testbed.emulator.shaping.netem import Netem
from testbed.emulator.shaping.nfqueue import AT_ONCE, Nfqueue
from testbed.errors import ShapingError
from topologies.graph import Graph
from topologies.links import impairment_effects
from topologies.links.impairments import Impairment
from topologies.links.link_model import CUT

NEARLY = 1e-5
"""The relative difference that is allowed between a wanted value and the kernel's, unless it is a
ratio."""

MOST_LINKS = 8
"""More links than any path has. A hierarchy of two levels has six between two hosts."""


class Shaper:
    """The impairments of one network. `backend` is "none" if the graph has none."""

    def __init__(
        self, net: Nodes, backend: Backend | None, wanted: Sequence[Port], seed: int = 0
    ) -> None:
        """`wanted` are the ports to impair. `seed` matters only if the backend, and not the kernel,
        draws the random numbers."""
        self.backend = "none" if backend is None else backend.name
        self.datagram_cost = 1 if backend is None else backend.datagram_cost
        self._backend = None if backend is None else backend.fresh()
        self.wanted = {(port.router, port.way): port for port in wanted}
        """The ports with their present impairments, by (router, `Port.way`)."""
        self.placed = {
            key: port if backend is None else backend.place(port)
            for key, port in self.wanted.items()
        }
        """With the same keys, the ports at which the backend applies these impairments."""
        # Most ports have one of a few impairments.
        courses = {id(port.later): port.later for port in wanted}
        self._later_ms = max(map(_compute_max_delay_ms, courses.values()), default=0.0)
        self._changed: set[tuple[str, str]] = set()
        self._zero: dict[tuple[str, str], tuple[int, int]] = {}
        """By port, the counts (dropped, offered) that do not belong to its present impairment."""
        self._excluded: dict[tuple[str, str], tuple[int, int]] = {}
        """By port, the further counts (dropped, offered) that `by_ratio` leaves out."""
        self.resets: Counter[tuple[str, str]] = Counter()
        """By port, how often `_update` has restarted the backend's own counts."""
        self._forgiven: dict[str, int] = {}
        self._is_closed = False
        self._net, self.seed = net, seed
        self._netns = {port.router: net.get(port.router).netns for port in self.placed.values()}

    def apply(self) -> None:
        """Applies and checks all impairments. Raises a ShapingError that names the device."""
        if self._backend is not None:
            self._backend.apply_all(self._net, group_by_router([*self.placed.values()]), self.seed)
        self.check()

    def change(self, router: str, way: str, impairment: Impairment) -> None:
        """Changes the impairment of one port. Raises ShapingError."""
        key = (router, way)
        if self._backend is None or key not in self.wanted:
            raise ShapingError(
                f"{router} {way}: is not shaped; declare its later impairments when shaping is "
                "first applied"
            )
        self.wanted[key] = replace(self.wanted[key], impairment=impairment)
        placed = self.placed[key] = replace(self.placed[key], impairment=impairment)
        self._changed.add(key)
        self._backend.change(self._netns[placed.router], placed)

    def _update(self, wanted: Sequence[Port]) -> None:
        """Gives ports new impairments, and does not touch the others. Unlike `change`, it works for
        any port and for nftables. Raises ShapingError if the backend cannot do that."""
        assert self._backend is not None
        placed = {(port.router, port.way): self._backend.place(port) for port in wanted}
        known = {(port.router, port.way) for port in self.placed.values()}
        for node, its_ports in group_by_router([*placed.values()]).items():
            changed = [port for port in its_ports if (node, port.way) in known]
            added = [port for port in its_ports if (node, port.way) not in known]
            self._backend._update(self._net, node, changed, added, self.seed)
            self._netns[node] = self._net.get(node).netns
            held = self._backend.read_back(self._netns[node])
            ways = {port.way for port in its_ports}
            compare(self._backend, its_ports, {way: held[way] for way in ways & held.keys()})
        self.wanted |= {(port.router, port.way): port for port in wanted}
        self.placed |= placed
        self._changed -= placed.keys()
        if not self._backend.changes:
            self.resets.update(placed.keys())
        for key, shaped in self.count_ports(placed).items():
            self._zero[key] = shaped.dropped, shaped.offered - shaped._spared
            self._excluded.pop(key, None)

    def count_ports(self, keys: Iterable[tuple[str, str]]) -> dict[tuple[str, str], ShapingCounts]:
        """Returns the counts of some ports. A port is left out if the backend has none for it."""
        if self._backend is None or self._backend.dead():
            return {}
        placed = {key: self.placed[key] for key in keys}
        nodes = {port.router for port in placed.values()}
        counted = {node: self._backend.counted(self._netns[node]) or {} for node in nodes}
        return {
            key: counted[port.router][port.way]
            for key, port in placed.items()
            if port.way in counted[port.router]
        }

    def measure_loss(self) -> dict[tuple[str, str], tuple[int, int]]:
        """Returns the packets (dropped, offered) of each port that has counts, since `_update` last
        changed it."""
        counted = self.count_ports(self.placed)
        return {key: self._subtract_zero(key, shaped) for key, shaped in counted.items()}

    def _subtract_zero(self, key: tuple[str, str], shaped: ShapingCounts) -> tuple[int, int]:
        dropped, offered = self._zero.get(key, (0, 0))
        return shaped.dropped - dropped, shaped.offered - shaped._spared - offered

    def redraw_states(self) -> None:
        """Makes the bursts and the jitter of the next run independent of the last run.

        A run ends when packets have got through, so it leaves too few links in a bad spell.
        """
        stateful = [
            (self._netns[port.router], port)
            for port in self.placed.values()
            if impairment_effects.has_effect(port.impairment, "correlates")
        ]
        if stateful and self._backend is not None and not self._backend.dead():
            self._backend.redraw_states(stateful)

    def inexact_fields(self) -> set[str]:
        """Returns the wanted fields whose effect differs from the simulator's."""
        return (
            find_inexact_fields(self._backend, [*self.wanted.values()]) if self._backend else set()
        )

    @contextmanager
    def going_down(self, ports: Iterable[tuple[str, str]]) -> Iterator[None]:
        """Use this context to take a link down. Its two `ports` (router, way) then lose the packets
        that they hold."""
        with ExitStack() as stack:
            for placed in (self.placed[port] for port in ports if port in self.placed):
                assert self._backend is not None
                netns = self._netns[placed.router]
                stack.enter_context(self._backend.going_down(netns, placed.way))
            yield

    def check(self) -> None:
        """Compares the kernel's settings with the wanted ones. Raises ShapingError."""
        if self._backend is not None:
            for node, its_ports in group_by_router([*self.placed.values()]).items():
                held = self._backend.read_back(self._netns[node])
                compare(self._backend, its_ports, held)

    def counted(self) -> dict[tuple[str, str], ShapingCounts]:
        """Returns the packets passed and dropped by (router, `Port.way`); exact once traffic has
        stopped.

        Empty if the backend has ended. Raises ShapingError if a port's impairment is gone.
        """
        counted = self.count_ports(self.placed)
        for key, port in self.placed.items():
            if key not in counted and self._backend and not self._backend.dead():
                raise ShapingError(
                    f"{port.words}: its impairment is gone; did tc or nft remove it? "
                    "Recreate the network"
                )
        return counted

    def find_altered(self, keys: Collection[tuple[str, str]]) -> set[tuple[str, str]]:
        """Returns the ports whose netem queue `tc` has changed or removed."""
        if not isinstance(self._backend, Netem):
            return set()
        placed = {key: port for key, port in self.placed.items() if key in keys}
        held: dict[str, Mapping[str, Impairment]] = {}
        altered = set()
        for key, port in placed.items():
            try:
                if port.router not in held:
                    held[port.router] = self._backend.read_back(self._netns[port.router])
                found = held[port.router][port.way]
                compare(self._backend, [port], {port.way: found})
            except KeyError, ShapingError:
                altered.add(key)
        return altered

    @property
    def longest_s(self) -> float:
        """The longest delay that a packet may get on its whole path, with the present or any later
        impairments. Waits for rate limits are not included."""
        now = _compute_max_delay_ms(port.impairment for port in self.wanted.values())
        return max(now, self._later_ms) / 1e3 * MOST_LINKS

    def held(self) -> int:
        """Returns the number of packets that are being delayed."""
        if self._backend is None or self._backend.dead():
            return 0
        return sum(self._backend.held(netns) for netns in self._netns.values())

    def list_errors(self) -> list[str]:
        """Returns why the impairments of this network cannot be trusted: the backend was
        overloaded, or it ended before `close`."""
        if self._backend is None or self._is_closed:
            return []
        if dead := self._backend.dead():
            return [dead]
        return [
            f"{node}: the kernel dropped {more} packets because {self.backend} could not keep up; "
            "use fewer hosts, a longer round or netem"
            for node, packets in self._backend.dropped(self._net).items()
            if (more := packets - self._forgiven.get(node, 0))
        ]

    def discard_losses(self) -> None:
        """Removes any overload so far from `list_errors`."""
        if self._backend is not None and not self._backend.dead():
            self._forgiven = self._backend.dropped(self._net)

    def late_ms(self) -> float:
        """Returns the p99 of how late packets were released since the last call; 0 without a
        backend, or after its end."""
        if self._backend is None or self._backend.dead():
            return 0.0
        return self._backend.late_ms()

    @property
    def pids(self) -> list[int]:
        """The processes that delay packets, if the kernel does not."""
        return [] if self._backend is None else self._backend.pids

    def dead(self) -> str | None:
        """Returns an error message if the backend has ended early; None while it works."""
        return None if self._backend is None else self._backend.dead()

    def close(self) -> None:
        self._is_closed = True
        if self._backend is not None:
            self._backend.close()

    def remove(self) -> None:
        """Removes the impairments, and closes the backend."""
        if self._backend is not None:
            with ThreadPoolExecutor(AT_ONCE) as pool:  # as in Nfqueue.apply_all
                for done in [
                    pool.submit(self._backend.clear, each) for each in self._netns.values()
                ]:
                    done.result()
            self._backend.close()
            self._backend = None

    def dropped(self) -> dict[tuple[str, str], int]:
        """Returns the number of packets lost at each port, by (router, `Port.way`)."""
        return {port: shaped.dropped for port, shaped in self.counted().items()}

    def passed(self) -> dict[tuple[str, str], int]:
        """Returns the number of packets that have passed each port, by (router, `Port.way`)."""
        return {port: shaped.passed for port, shaped in self.counted().items()}

    def facts(self) -> dict[str, Any]:
        """Returns the backend's name and its counts of lost packets, for the manifest."""
        return {
            "backend": self.backend,
            **({"whole_paths": True} if isinstance(self._backend, path_queues.PathQueues) else {}),
            "loss": {
                str(asked): {"dropped": dropped, "offered": offered}
                for asked, (dropped, offered) in self.by_ratio().items()
                if asked
            },
            "stranded": sum(each.stranded for each in self.counted().values()),
        }

    def exclude_earlier_packets(self) -> None:
        """Makes `by_ratio` count only the packets from now on."""
        self._excluded = self.measure_loss()

    def by_ratio(self, *, independent: bool = False) -> dict[float, tuple[int, int]]:
        """Returns the packets (dropped, offered) by loss ratio, over all ports with that ratio.

        Ports that were changed are left out, because their counts belong to several ratios. So are
        ports that lost packets without counting them. With `independent`, ports are also left out
        if packets are not lost independently, or if other events are counted as losses: bursts,
        copies, and full queues, which netem counts like losses.
        """
        sums: dict[float, tuple[int, int]] = {}
        for key, shaped in self.counted().items():
            what = self.wanted[key].impairment
            if (
                key in self._changed
                or shaped.emptied
                or (independent and not _has_independent_loss(what))
            ):
                continue
            ratio = what.loss_ratio
            dropped, offered = sums.get(ratio, (0, 0))
            own_dropped, own_offered = self._subtract_zero(key, shaped)
            old_dropped, old_offered = self._excluded.get(key, (0, 0))
            sums[ratio] = (dropped + own_dropped - old_dropped, offered + own_offered - old_offered)
        return sums


def apply(
    net: Nodes,
    graph: Graph,
    only: str | None = None,
    seed: int = 0,
    later: Later | None = None,
    *,
    whole_paths: bool = False,
) -> Shaper:
    """Applies the impairments of the graph to a network that is up, and reads them back from the
    kernel.

    `only` names a backend; by default the kernel is probed. `later` has the impairments that ports
    may get during a run. Any shaping that the network has applied itself is removed first. Raises
    ShapingError.

    `whole_paths` promises that only unicasts between hosts matter, that no link goes down, and that
    routers may see packets early. nfqueue is then several times as fast, see `path_queues`.
    """
    own: Shaper | None = getattr(net, "shaping", None)
    if own is not None:
        own.remove()
    backend, wanted = choose(graph, only, later), list(ports(graph, later))
    if (
        whole_paths
        and isinstance(backend, Nfqueue)
        and path_queues.supports(graph, wanted)
        and path_queues.kernel_supports(wanted)
    ):
        backend = path_queues.PathQueues(graph)
    shaping = Shaper(net, backend, wanted, seed)
    try:
        shaping.apply()
    except BaseException:
        shaping.close()
        raise
    return shaping


def compare(backend: Backend, wanted: Sequence[Port], held: Mapping[str, Impairment]) -> None:
    """Raises ShapingError for the first device whose impairment in the kernel differs from the
    wanted one."""
    for port in wanted:
        got = held.get(port.way, Impairment())
        burst = port.impairment.burst_packets is not None
        for field in dataclasses.fields(Impairment):
            want, have = (getattr(each, field.name) for each in (port.impairment, got))
            # The kernel stores bursts as probabilities, and delay and rate in whole units. So
            # nearly equal values are accepted.
            exact = field.name.endswith("_ratio") and not burst
            if field.name in backend.unlisted:
                continue
            if not _is_close(want, have, backend.resolution, 0 if exact else NEARLY):
                raise ShapingError(
                    f"{port.words}: requested {field.name} = {want}, but the kernel reports "
                    f"{have}; is another program changing {backend.name} there?"
                )
    for way in sorted(set(held) - {port.way for port in wanted}):
        raise ShapingError(
            f"{wanted[0].router} {way}: the kernel has an unexpected impairment, "
            f"{nondefault_fields(held[way])}; remove it, or recreate the network"
        )


def _compute_max_delay_ms(impairments: Iterable[Impairment]) -> float:
    longest = (
        impairment_effects.compute_delay_ms(each) + (CUT - 1) * each.jitter_ms
        for each in impairments
    )
    return max(longest, default=0.0)


def _has_independent_loss(what: Impairment) -> bool:
    """Returns whether packets are lost independently, and only losses are counted as such."""
    return what.burst_packets is None and not impairment_effects.has_effect(
        what, "copies", "overflows"
    )


def _is_close(
    want: float | str | None, have: float | str | None, resolution: float, share: float
) -> bool:
    if not isinstance(want, int | float) or not isinstance(have, int | float):
        return want == have
    # Ratios of 0 and 1 must hold exactly.
    if not share and (want in (0, 1) or have in (0, 1)):
        return want == have
    return math.isclose(want, have, rel_tol=share, abs_tol=resolution * 1.001)
