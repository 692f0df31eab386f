"""Checks that each datagram in an emulated network was received, or dropped for a known reason.

Loss is *unplanned* if neither a link's loss ratio nor a fault explains it. The kernel's counts
agree with each other only while no datagram is in flight, so the network is drained before they are
read. `testbed.records.fidelity` compares the counts.
"""

import signal
import time
from collections.abc import Callable, Sized
from dataclasses import replace
from pathlib import Path

from agents.runtime.udp_driver import LARGE_BUFFER_BYTES
from testbed.emulator.counters.program_ports import LoopbackCounters, PortCounters
from testbed.emulator.counters.routers import Counters
from testbed.emulator.hosts import kernel_counts
from testbed.emulator.hosts.fault_rules import FaultDrops
from testbed.emulator.hosts.host_processes import HostProcesses
from testbed.emulator.hosts.quiescence import QuiescenceWait
from testbed.emulator.network import Network
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.routing.multicast import Multicast
from testbed.emulator.shaping import Shaper
from testbed.experiment.plan.void_reasons import summarize_errors
from testbed.records.events import agent_counts
from testbed.records.fidelity import achieved_loss, conservation
from testbed.records.fidelity.packet_counts import KernelCounts
from testbed.records.fidelity.unplanned_loss import UnplannedLoss
from topologies.graph import Graph

DRAIN_S = 5.0
"""The timeout for the network to become idle after a run. The delays of links, and the time to
empty their queues, are added to it."""
DRAIN_STEP_S = 0.05
"""The interval at which the counters are polled while the network drains."""

BUFFER_OVERFLOW_HINT = (
    "; for large messages, give the hosts' links a rate_mbit, or allow larger buffers: "
    f"`sudo sysctl net.core.rmem_max={LARGE_BUFFER_BYTES}`"
)

CORRUPTED_HEADERS_HINT = (
    "netem also corrupts packet headers; enable the nfqueue backend instead: `sudo modprobe -a "
    "nfnetlink_queue nft_queue`"
)


class Accounting:
    """Reads the packet counters of one running network, and detects unplanned packet loss."""

    def __init__(
        self,
        net: Network,
        graph: Graph,
        processes: HostProcesses,
        unplanned_loss: UnplannedLoss,
        *,
        counters: Counters,
        shaping: Shaper,
        multicast: Multicast | None,
        loopback_counters: LoopbackCounters | None,
        read_fault_drops: Callable[[], FaultDrops | None],
        death_counts: dict[int, int],
        active_runs: Sized,
        listen: Callable[[float], None],
        wait_until: Callable[[float], None],
    ) -> None:
        """`death_counts` says how often each node's agent was killed, and `active_runs` holds the
        runs in progress; the caller updates both. `read_fault_drops` returns the counts of packets
        that faults have dropped. `listen` and `wait_until` receive the agents' reports during
        waits, so that no agent blocks."""
        self._net = net
        self._graph = graph
        self._processes = processes
        self._unplanned_loss = unplanned_loss
        self._counters = counters
        self._shaping = shaping
        self._multicast = multicast
        self._loopback_counters = loopback_counters
        self._read_fault_drops = read_fault_drops
        self._death_counts = death_counts
        self._active_runs = active_runs
        self._listen = listen
        self._wait_until = wait_until
        self._drain_error = self._drain_error_at_mark = ""
        """Why the network once failed to become idle, or "". `_drain_error_at_mark` is its value at
        the last `mark_losses`, which `discard_losses` restores."""
        self._has_large_messages = False
        self._counts_when_idle: tuple[int, int] | None = None
        """The datagram counts when the network last became idle; None if a run has begun since."""

    def record_start(self, has_large_messages: bool = False) -> None:
        """Records that a run begins, so the network is no longer idle. If the run has large
        messages, agents enlarge their socket buffers."""
        self._counts_when_idle = None
        if has_large_messages:
            self._has_large_messages = True
            self._unplanned_loss.overflow_remedy = BUFFER_OVERFLOW_HINT

    def mark_losses(self) -> None:
        """Starts a new period for counting unplanned packet loss, and records any such loss so far
        as an error."""
        if self._processes.is_silent_between_runs:
            self.drain()
            self._unplanned_loss.mark_losses(self.read_kernel_counts(), self._death_counts)
        self._shaping.late_ms()  # resets the record of how late the links delivered packets
        self._drain_error_at_mark = self._drain_error

    def is_lossless(self) -> bool:
        """Returns whether there was no unplanned loss since `mark_losses`. It first waits until no
        datagram is in flight."""
        self.drain()
        return not self._unplanned_loss.found(self.read_kernel_counts(), self._death_counts)

    def discard_losses(self) -> None:
        """Ignores the unplanned loss since `mark_losses`, because the runs since then are
        discarded."""
        # Programs never stop sending, so there is no idle moment from which to count.
        if not self._processes.is_silent_between_runs:
            return
        self.drain()
        self._drain_error = self._drain_error_at_mark
        self._unplanned_loss.discard_losses(self.read_kernel_counts())
        self._shaping.discard_losses()

    def mark_links_up(self) -> None:
        """Records that no fault holds a link down any more, so that further loss on those links
        counts as unplanned. `unplugged` has the hosts and routers at the ends of those links."""
        if self._unplanned_loss.unplugged and self._processes.is_silent_between_runs:
            self.drain()
            self._unplanned_loss.mark_losses(self.read_kernel_counts(), self._death_counts)
            self._unplanned_loss.unplugged.clear()

    def finish(self, trace: Path, end_agents: Callable[[], None]) -> tuple[list[str], int]:
        """Drains the network, calls `end_agents`, and compares the agents' counts in `trace` with
        the kernel's. Returns the errors, and the number of datagrams that were sent."""
        if isinstance(self._counters, PortCounters):  # external programs are counted by port
            final_counts = self._read_while_paused()
            end_agents()
            datagrams_sent = sum(host.sent for host in final_counts.hosts.values())
            # Only the first fragment of a datagram has ports. So with fragments, the counts do not
            # match. Nor do they with broadcasts, whose copies nothing counts.
            has_broadcasts = kernel_counts.has_broadcasts(self._net, self._graph)
            is_comparable = not (has_broadcasts or self._counters.fragments())
            imbalances = (
                conservation.imbalances(self._graph, final_counts, kills=self._death_counts)
                if is_comparable
                else []
            )
        else:
            self.drain()
            end_agents()
            final_counts = self.read_kernel_counts()
            counts_by_agent = agent_counts(trace, self._death_counts)
            datagrams_sent = sum(agent.sent for agent in counts_by_agent.values())
            imbalances = conservation.imbalances(self._graph, final_counts, counts_by_agent)
        self._unplanned_loss.mark_losses(final_counts, self._death_counts)
        differences = summarize_errors(
            imbalance for imbalance in imbalances if imbalance.packets > 0
        )
        differences += summarize_errors(
            imbalance for imbalance in imbalances if imbalance.packets < 0
        )
        # A known cause is reported in place of the differences that it produces.
        causes = summarize_errors(self._shaping.list_errors()) + summarize_errors(
            self._counters.list_errors()
        )
        causes += [self._drain_error] if self._drain_error else []
        if differences and not causes:
            likely_causes = self._explain_uncounted_losses()
            first_imbalance = imbalances[0]
            mismatch = (
                f"{first_imbalance.place}: the counts differ by "
                f"{abs(first_imbalance.packets)} datagrams"
            )
            causes = [
                f"{mismatch}, probably because {reason}" for reason in likely_causes
            ] or differences
        # Compare the achieved loss with the configured ratio, on links whose drops are independent.
        loss_ratio_errors = achieved_loss.describe_wrong_ratios(
            self._shaping.by_ratio(independent=True)
        )
        return causes + self._unplanned_loss.errors + loss_ratio_errors, datagrams_sent

    def _explain_uncounted_losses(self) -> list[str]:
        """Returns the likely cause, if one is known, of losses that no drop counter has recorded.
        The list has at most one entry."""
        if "corrupt_ratio" in self._shaping.inexact_fields():
            return [CORRUPTED_HEADERS_HINT]
        return neighbour_tables.describe_oversized_lans(self._net)[:1]

    def _read_while_paused(self) -> KernelCounts:
        """Pauses the external programs, which never stop sending, and returns the kernel's counts
        once the network is idle."""
        all_nodes = range(self._graph.nodes)
        self._processes.signal(all_nodes, signal.SIGSTOP)
        self.drain()
        final_counts = self.read_kernel_counts()
        self._processes.signal(all_nodes, signal.SIGCONT)
        return final_counts

    def read_kernel_counts(self) -> KernelCounts:
        """Reads the current counts of the whole network."""
        fault_drops = self._read_fault_drops()
        loopback_counts = (
            None if self._loopback_counters is None else self._loopback_counters.read()
        )
        sources = self._net, self._graph, self._counters, self._shaping
        counts = kernel_counts.read(*sources, fault_drops, self._multicast, loopback_counts)
        if self._has_large_messages:  # `room` is the most datagrams that an agent's socket holds
            return replace(counts, room=kernel_counts.socket_capacity(LARGE_BUFFER_BYTES))
        return counts

    def drain(self) -> None:
        """Waits until no link holds a packet and the datagram counts of all hosts stop changing."""
        may_have_backlog = self._has_large_messages and not self._active_runs
        quiescence = QuiescenceWait(
            DRAIN_S + self._shaping.longest_s, self._counts_when_idle, backlog=may_have_backlog
        )
        self._listen(0)
        while quiescence.should_wait(
            time.monotonic(),
            self._shaping.held(),
            counts := kernel_counts.count_datagrams(self._net, self._graph),
        ):
            self._wait_until(time.monotonic() + DRAIN_STEP_S)
        if self._processes.is_silent_between_runs and not (self._active_runs or quiescence.error):
            self._counts_when_idle = counts
        self._drain_error = self._drain_error or quiescence.error
