"""One multicast on a running network: `testbed.Spread` for scripts, and the `Rumor` behind it.

A `Run` is the record of the multicast. Its `link_lateness` says how far the emulation of the links'
delays fell behind.
"""

import math
from collections.abc import Iterator

import pandas as pd

from testbed.errors import UsageError
from testbed.experiment.plan.horizon import Horizon, Phase, RunStatus, WaitLimit
from testbed.live import notices, virtual_time
from testbed.live.gossip_settings import check_positive
from testbed.live.measuring.runs import Run
from testbed.live.measuring.samples import Sample, describe_lateness
from testbed.live.run_controller import RunController
from topologies.formats.wiring import abbreviate_distinct_names


class Rumor:
    """Follows the progress of the multicast in `run`, which the host `source` has sent."""

    def __init__(self, controller: RunController, run: Run, source: str) -> None:
        self.controller, self.monitor = controller, controller.monitor
        self.run, self.source = run, source
        self._omitted: tuple[Sample, virtual_time.OmittedDelay] | None = None
        """The last result of `estimate_omitted_delay`, with the sample up to which it holds."""

    def poll_until_done(self, timeout_s: float | None = None) -> Iterator[None]:
        """Yields after each short wait until the multicast is complete or the wait times out."""
        run = self.run
        if timeout_s:
            timeout_s = check_positive("timeout_s", timeout_s)
        horizon = Horizon(
            WaitLimit(self.monitor.session.now_ns(), run.start_command.round_s, timeout_s)
        )
        # A complete run becomes incomplete again if a host has restarted since then.
        self.monitor.reopen(run)
        try:
            while horizon.update(self._read_status()) is not Phase.ENDED:
                self.monitor.check()
                self.monitor.wait_briefly(horizon.next_ns)
                yield
        finally:
            if not run.end:
                # Keep the counter readings from the time at which the wait was abandoned.
                run.unsuccessful_wait_sample = self.take_last_sample()
        if self.monitor.failure:
            self.monitor.check()
        self.controller.check_link_lateness()

    def _read_status(self) -> RunStatus:
        reached = len(self.get_arrival_rounds())
        return RunStatus(
            self.monitor.session.now_ns(), reached, is_complete=self.run.end is not None
        )

    def check_balance(self) -> None:
        """Warns if the links' configured loss does not explain all packets lost in this run."""
        if self.run in self.monitor.running:
            self.controller.balance.check()
        self.controller.warn_of_unexplained_loss(self.run.start_ns, self.take_last_sample().time_ns)

    def get_arrival_rounds(self) -> dict[int, float]:
        """Returns the round in which each live node received the rumor, by node."""
        times_ns = self.run.arrivals_ns.copy()
        nodes = self.run.alive & times_ns.keys()
        return {node: self.run.round_of(times_ns[node]) for node in nodes}

    def estimate_omitted_delay(self) -> virtual_time.OmittedDelay:
        """Returns by how much the arrivals may be too early, because virtual time ignores rates."""
        session, run = self.monitor.session, self.run
        if not (session.virtual_clock_driver and virtual_time.has_rates(session.graph)):
            return virtual_time.OmittedDelay(0, {})
        last = self.take_last_sample()
        if self._omitted is None or self._omitted[0] is not last:
            omitted = virtual_time.estimate_omitted_delay(run, last.time_ns, session.graph)
            self._omitted = last, omitted
        return self._omitted[1]

    def has_lower_bound(self) -> bool:
        """Returns whether the time of the last arrival is only a lower bound."""
        seconds = (
            max(self.get_arrival_rounds().values(), default=0) * self.run.start_command.round_s
        )
        return self.estimate_omitted_delay().is_significant(seconds)

    def list_hosts_without_rumor(self) -> list[str]:
        """Returns the live hosts that lack the rumor now. Unlike `Spread.missing`, this includes
        hosts that have restarted since the multicast was complete."""
        arrivals_ns = self.monitor.session.arrivals_ns[self.run.number].copy()
        return self.controller.hosts.list_names(self.monitor.alive - arrivals_ns.keys())

    def is_cut_off(self) -> bool:
        """Returns whether partitions or broken links separate every missing host from all hosts
        that have the rumor."""
        faults = self.monitor.compute_fault_state(self.run)
        reached = self.get_arrival_rounds().keys()
        missing = self.run.alive - reached
        if not (reached and missing):
            return False
        return all(faults.are_disconnected(one, other) for one in reached for other in missing)

    def list_reach_steps(self) -> list[tuple[int, int, int]]:
        """Returns each change in the set of live hosts with the rumor, in chronological order. A
        step is (time in ns, node, 1) if the node joined the set, and ends with -1 if it left."""
        with self.monitor.lock:
            arrivals_ns = self.monitor.session.arrivals_ns[self.run.number]
            arrivals = [(time_ns, node, 1) for node, time_ns in arrivals_ns.items()]
            return sorted([*self.run.fault_steps, *arrivals])

    def take_last_sample(self) -> Sample:
        """Returns the sample (reading of all counters) from the run's end, or a new one if the run
        has not ended."""
        return self.run.end or self.monitor.sample()


class Spread:
    """One multicast, from `Gossip.multicast`. Its results are final once it has reached all live
    hosts, unless you wait again after a restart. `print` shows them in one line.

    Virtual time ignores the links' rates. If they may add over 5% to a time, `print` shows it as a
    lower bound, and `rounds`, `seconds` or `arrivals` raises `UsageError` instead of returning it.
    """

    source: str
    """The host that sent it."""

    def __init__(self, gossip: RunController, run: Run, source: str) -> None:
        self._rumor = Rumor(gossip, run, source)
        self.source = source

    def wait(self, timeout_s: float | None = None) -> Spread:
        """Waits until all live hosts have the rumor, and returns this object.

        It gives up after `timeout_s` or, by default, after 40 rounds without progress or 640 rounds
        in total. A warning then lists the missing hosts. The hosts keep gossiping in both cases, so
        you can wait again.
        """
        monitor = self._rumor.monitor
        with monitor.turn_to_wait:
            for _ in self._rumor.poll_until_done(timeout_s):
                pass
        if self.missing:
            notices.warn(str(self))
        notices.warn_if_late(self.late)
        with monitor.turn:
            self._rumor.check_balance()
        return self

    def stop(self) -> None:
        """Ends this rumor on all hosts. Its results remain available."""
        rumor = self._rumor
        with rumor.monitor.turn:
            if rumor.run in rumor.monitor.running:
                rumor.controller.end_runs([rumor.run])

    @property
    def reached(self) -> int:
        """The number of live hosts that have the rumor, including the source."""
        return len(self._rumor.get_arrival_rounds())

    @property
    def missing(self) -> list[str]:
        """The names of the live hosts that lack the rumor."""
        rumor = self._rumor
        nodes = rumor.run.alive - rumor.get_arrival_rounds().keys()
        return rumor.controller.hosts.list_names(nodes)

    @property
    def rounds(self) -> float:
        """The time until the last live host received the rumor; infinite if any is missing."""
        if self.missing:
            return math.inf
        rumor = self._rumor
        rounds = max(rumor.get_arrival_rounds().values())
        if rumor.has_lower_bound():
            omitted_s = rumor.estimate_omitted_delay().compute_seconds()
            raise self._make_bound_error("all hosts", rounds, omitted_s)
        return rounds

    @property
    def seconds(self) -> float:
        """The same time in seconds."""
        return self.rounds * self._rumor.run.start_command.round_s

    @property
    def core_packets(self) -> int | None:
        """The number of this rumor's packets that crossed the core until the last live host
        received it. In real time, the counters are read a few milliseconds after that. None if
        there is no core or the counters missed packets.

        If the nodes are external programs or packets are counted at a switch, concurrent rumors are
        counted together. If the multicast completed because a host was killed, the reading can be
        up to one round after the last arrival."""
        if not self._rumor.controller.has_core:
            return None
        last = self._rumor.take_last_sample()
        if last.counter_error:
            notices.warn(last.counter_error)
            return None
        return self._rumor.run.core_packets(last)

    @property
    def late(self) -> str:
        """A description of how far the machine fell behind, or an empty string if it kept up."""
        rumor = self._rumor
        first, last = rumor.run.samples[0], rumor.take_last_sample()
        of_links = rumor.run.link_lateness.text if rumor.run.link_lateness else ""
        return describe_lateness(first, last, rumor.monitor.round_s) or of_links

    def arrivals(self) -> pd.DataFrame:
        """Returns a row for each live host, sorted by name: `host`, `subnet`, and when it received
        the rumor, as a fractional `round` and in `seconds`. Both are NaN for a missing host."""
        rumor = self._rumor
        hosts, graph = rumor.controller.hosts, rumor.monitor.session.graph
        rounds, omitted = rumor.get_arrival_rounds(), rumor.estimate_omitted_delay()
        for node in sorted(rounds, key=rounds.__getitem__, reverse=True):
            if omitted.is_significant(rounds[node] * rumor.run.start_command.round_s, node):
                raise self._make_bound_error(
                    hosts.names[node], rounds[node], omitted.compute_seconds(node)
                )
        rows = [
            (hosts.names[node], graph.host(node).subnet, rounds.get(node, math.nan))
            for node in hosts.sort_nodes(rumor.run.alive)
        ]
        table = pd.DataFrame(rows, columns=["host", "subnet", "round"])
        return table.assign(seconds=table["round"] * rumor.run.start_command.round_s)

    def _make_bound_error(self, receiver: str, rounds: float, omitted_s: float) -> UsageError:
        time_ms = 1e3 * rounds * self._rumor.run.start_command.round_s
        return UsageError(
            f'clock="skip" ignores the links\' rates, which may add {1e3 * omitted_s:,.3f} ms to '
            f"the {time_ms:,.3f} ms from {self.source} to {receiver}; measure times with "
            'clock="real"'
        )

    def __repr__(self) -> str:
        rumor, run = self._rumor, self._rumor.run
        text = f"the rumor from {self.source} reached {self.reached} of {len(run.alive)} hosts"
        missing, packets = self.missing, self.core_packets
        is_lower_bound = not missing and rumor.has_lower_bound()
        if missing:
            rounds = run.round_of(rumor.take_last_sample().time_ns)
            text += f" after {rounds:.1f} rounds"
        else:
            rounds = max(rumor.get_arrival_rounds().values())
            text += f" in {'at least ' if is_lower_bound else ''}{rounds:.1f} rounds"
        seconds = rounds * run.start_command.round_s
        text += f" ({seconds * 1e3:.1f} ms)" if rounds < 1 else f" ({seconds:.2f} s)"
        if packets is not None:
            text += f", with {packets:,} packet{'s' if packets != 1 else ''} through the core"
            if rumor.monitor.session.program:
                text += " until then, idle traffic included"
            if run.has_mixed_counts:
                text += " (from several rumors)"
        if is_lower_bound:
            text += "; virtual time ignores the links' rates"
        if missing and run.end:
            text += ", and has ended"
        return f"{text}; missing: {abbreviate_distinct_names(missing)}" if missing else text


def get_rumor(spread: Spread) -> Rumor:
    """Returns the internal state. This is a function so that users do not see it as a member."""
    return spread._rumor
