"""Reads the packet counters of a session's routers.

The packets of agents carry their run number, so each run is counted separately. The packets of an
external program do not, and switches do not read it. They have only totals.
"""

from collections.abc import Collection, Sequence

from testbed.collector.snapshots import Load, Snapshot, list_core_routers
from testbed.emulator.counters.switch_ports import SwitchCounter
from testbed.emulator.hosts.session import Session
from testbed.records.fidelity.packet_counts import Count
from topologies.graph import Graph


class Collector:
    """Takes snapshots of one session's counters. Its methods raise `CountersError`."""

    def __init__(
        self,
        session: Session,
        graph: Graph,
        routers: Collection[str],
        switches: Sequence[SwitchCounter] = (),
    ) -> None:
        """`routers` are the routers of `graph` that have a router's counters. In a user's `Topo`,
        the others are switches."""
        self._session, self._graph, self._switches = session, graph, switches
        self._core_routers = [name for name in list_core_routers(graph) if name in routers]
        self._all_routers = [*dict.fromkeys([*self._core_routers, *routers])]

    @property
    def counts_by_run(self) -> bool:
        return self._session.run_counters is not None

    def read(self, *, all_routers: bool = True, with_totals: bool = False) -> Snapshot:
        """Reads the core, and then with `all_routers` the other routers. The totals are read if
        there are no counts by run, or with `with_totals`."""
        session = self._session
        times_ns, by_run = {}, {}
        totals: list[Count] = []
        for router in self._all_routers if all_routers else self._core_routers:
            times_ns[router] = session.now_ns()
            if with_totals or not self.counts_by_run:
                totals += session.counters.read(router)
            if session.run_counters:
                by_run[router] = session.run_counters.take_reading(router)
                if not session.virtual_clock_driver:
                    times_ns[router] = by_run[router].time_ns
        for switch in self._switches:
            totals += switch.read()
        return Snapshot(self._graph, times_ns, by_run, totals)

    def read_core_total(self) -> Load:
        """Reads only the core's load since the session began, which is faster than `read`."""
        totals: list[Count] = []
        for router in self._core_routers:
            totals += self._session.counters.read(router)
        return Load(Snapshot(self._graph, {}, totals=totals))

    def clear(self) -> list[str]:
        """Frees the counters by run for the next runs. Returns an error for each router that has
        missed packets since the last call."""
        run_counters = self._session.run_counters
        return run_counters.clear() if run_counters else []
