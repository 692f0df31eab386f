"""Agents on a running network: multicasts on demand, their spread, and the routers' counts.

Each multicast is a run, as in experiments. Left out: the balance of all datagrams, because the user
may change links and send other traffic at any time.
"""

from __future__ import annotations

import atexit
import math
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from numbers import Real
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from agents.seeds import derive_seed
from testbed import _live_hooks
from testbed.emulator.live import _settings
from testbed.emulator.live._layout import Layout, flat
from testbed.emulator.live._monitor import POLL_S, Monitor, Run, Sample
from testbed.emulator.live._session import LiveSession
from testbed.emulator.network import Network
from testbed.errors import Notice, TestbedError, UsageError, suggest_names
from testbed.experiment.programs import catalog
from testbed.experiment.settings import MAX_HORIZON_ROUNDS, RunSettings
from testbed.records.fidelity import health
from topologies.formats.wiring import listed

if TYPE_CHECKING:
    from matplotlib.figure import Figure

_PATIENCE_ROUNDS = RunSettings().horizon_rounds
_QUIET_S = 0.03
_DRAIN_S = 2.0
"""After a run, the counters must stand still for `_QUIET_S`. This is the longest wait for that."""


class Gossip:
    """An agent on every host, from `Network.start_gossip`. Its results stay after it has stopped.

    If the machine was too busy for a result, a warning says so. If an agent has failed, the next
    call raises `TestbedError`.
    """

    protocol: str
    """The protocol's name."""
    options: dict[str, Any]
    """The protocol's options, with the defaults filled in."""
    round_s: float
    """The gossip period."""
    spreads: list[Spread]
    """All multicasts so far."""

    def __init__(
        self,
        net: Network,
        layout: Layout,
        protocol: Any,
        settings: Mapping[str, Any],
        losses: Callable[[], Mapping[tuple[str, str], float]],
    ) -> None:
        self._net, self._layout, self._losses = net, layout, losses
        self._names: list[str] = [host.name for host in layout.hosts]
        with ExitStack() as stack:
            folder = tempfile.TemporaryDirectory(prefix="testbed-", dir="/run")
            self._folder = Path(stack.enter_context(folder))
            source = _live_hooks.protocol_source(protocol, self._folder)
            self._order = _settings.order(source, len(self._names), settings)
            self._stack = stack.pop_all()
        plugin = catalog.load(source)
        nested = any(kind.DRAWN == "nested" for kind in plugin.messages.values())
        if nested and len(layout.graph.subnets) == 1:
            text = f"all hosts are in one subnet, so {plugin.name} chooses its targets uniformly"
            warnings.warn(text, Notice, stacklevel=3)
        self.protocol = plugin.name
        self.options, self.round_s = dict(self._order.options), self._order.round_s
        self.spreads = []

    def _start(self) -> None:
        with self._stack as stack:
            session = LiveSession(self._net, self._layout, self._order, self._folder)
            self._monitor = Monitor(stack.enter_context(session), self.round_s)
            stack.callback(self._monitor.close)
            stack.callback(self._finish)
            self._stack = stack.pop_all()
        self._has_core = bool(session.graph.cores) and session.graph.cores <= session.counted
        atexit.register(self.stop)

    def multicast(self, source: Any = None) -> Spread:
        """Sends a rumor from a host, by default the first live one, about 0.1 s after the call. It
        does not wait for the spread.

        Each multicast is a run of its own, with fresh protocol state on all hosts. Earlier
        multicasts end here if they have reached all hosts, or if `wait` has given up on them.
        """
        monitor = self._monitor
        monitor.check()
        node = min(monitor.alive) if source is None else self._node(source)
        if node not in monitor.alive:
            raise UsageError(f"{source} was killed; name a live host, or start the gossip again")
        self._end([run for run in monitor.running if run.end or run.abandoned])
        number = len(monitor.session.arrivals_ns) + 1
        seed = derive_seed(self._order.seed, "run", number)
        run = monitor.start(replace(self._order, run=number, seed=seed, sources=[node]))
        self.spreads.append(Spread(self, run, self._names[node]))
        return self.spreads[-1]

    def kill(self, *hosts: Any) -> None:
        """Crashes the agents of these hosts. The hosts stay on the network and answer pings."""
        self._monitor.check()
        nodes = {*map(self._node, flat(hosts))}
        if nodes >= self._monitor.alive:
            raise UsageError("no host would be left; leave one alive, or stop the gossip")
        self._monitor.kill(nodes)

    def core_load(self, rounds: float = 20) -> float:
        """Waits for so many rounds, and returns the packets a round that the core has forwarded.
        After `multicast().wait()`, that is the load while all hosts gossip."""
        duration_s = _positive("rounds", rounds) * self.round_s
        if not self._has_core:
            routers = suggest_names("", self._monitor.session.counted)
            raise UsageError(f"the network has no core; start the gossip with core=NAME: {routers}")
        if not self.spreads:
            raise UsageError("no host has a rumor to gossip; call multicast().wait() first")
        self._monitor.check()
        if (rumors := len(self._monitor.running)) > 1:
            text = f"the load is that of {rumors} rumors; wait for each before the next multicast"
            warnings.warn(text, Notice, stacklevel=2)
        elif missing := self.spreads[-1].missing:
            text = f"not all hosts gossip yet, so the load is lower; missing: {listed(missing)}"
            warnings.warn(text, Notice, stacklevel=2)
        first = self._monitor.sample()
        time.sleep(duration_s)
        last = self._monitor.sample()
        self._monitor.check()
        late = self._monitor.lateness(first, last) or self._monitor.silence(first, last)
        _warn_if_late(late or self._late_links())
        return (last.core_packets - first.core_packets) / self._rounds(last.time_ns - first.time_ns)

    def counts(self) -> pd.DataFrame:
        """The agents' packets at each router and on each link between routers: once a round, and
        now. A packet counts even if the next link loses it.

        | Column | Meaning |
        |---|---|
        | `time_s`, `round` | since the agents started |
        | `kind`, `name` | "router" and "r0", or "link" and "r0->r1" |
        | `packets`, `bytes` | forwarded since the agents started |
        """
        monitor = self._monitor
        if monitor.failure:
            monitor.check()
        with monitor.lock:
            samples = [*monitor.samples, monitor.sample()]
        _warn_if_late(monitor.lateness(samples[0], samples[-1]) or self._late_links())
        places = self._places()
        since_ns = np.repeat([each.time_ns - samples[0].time_ns for each in samples], len(places))
        amounts = np.concatenate([each.amounts[[*places.values()]] for each in samples])
        return pd.DataFrame(
            {
                "time_s": since_ns / 1e9,
                "round": since_ns / 1e9 / self.round_s,
                "kind": ["link" if "->" in name else "router" for name in places] * len(samples),
                "name": [*places] * len(samples),
                "packets": amounts[:, 0],
                "bytes": amounts[:, 1],
            }
        )

    def plot(self, *others: Gossip) -> Figure:
        """The hosts reached and the core's load over time, for each multicast of this gossip and of
        the `others`."""
        if not all(isinstance(each, Gossip) for each in others):
            raise UsageError('plot takes only other gossips; write plot().savefig("spread.png")')
        gossips = [each for each in (self, *others) if each.spreads]
        if not gossips:
            raise UsageError("nothing to plot; multicast a rumor first")
        figure: Figure = _live_hooks.draw_spreads(gossips)
        return figure

    def stop(self) -> None:
        """Ends the agents. The next `start_gossip` and the network's end do that, too."""
        atexit.unregister(self.stop)
        self._stack.close()

    def __repr__(self) -> str:
        options = "".join(f", {key}={value}" for key, value in self.options.items())
        graph = self._layout.graph
        subnets = f"{len(graph.subnets)} subnet{'s' * (len(graph.subnets) > 1)}"
        core = f"core {listed(sorted(graph.cores))}" if graph.cores else "no core"
        network = f"{graph.nodes} hosts in {subnets}, {core}"
        return f"{self.protocol} on {network}\nround_s={self.round_s:g}{options}"

    def _late_links(self) -> str:
        """How late delayed packets have left since the last call; empty if they were on time."""
        shaping = self._net.shaping
        if not (shaping and self._monitor.running):
            return ""
        late = health.late("links were", shaping.late_ms() / 1e3, self.round_s)
        return str(late or "; ".join(shaping.complaints()))

    def _finish(self) -> None:
        with suppress(TestbedError):  # the user may have flushed the counters
            self._end(self._monitor.running)
            self._monitor.sample()

    def _end(self, runs: list[Run]) -> None:
        """Stops runs, and waits for their last packets, which must not count for the next run."""
        monitor, shaping = self._monitor, self._net.shaping
        if not runs:
            return
        monitor.stop(runs)
        deadline_s, before = time.monotonic() + _DRAIN_S, monitor.sample()
        while monitor.session.fleet.rests and not monitor.running and time.monotonic() < deadline_s:
            time.sleep(_QUIET_S)
            now = monitor.sample()
            if np.array_equal(now.amounts, before.amounts) and not (shaping and shaping.held()):
                return
            before = now

    def _places(self) -> dict[str, int]:
        """The row of each counted router and link in a sample."""
        return {
            source if source == target else f"{source}->{target}": row
            for (source, target), row in self._layout.graph.places.items()
            if source in self._monitor.session.counted
        }

    def _node(self, host: Any) -> int:
        if str(host) not in self._names:
            raise UsageError(f"unknown host {host}; {suggest_names(str(host), self._names)}")
        return self._names.index(str(host))

    def _rounds(self, duration_ns: int) -> float:
        return duration_ns / 1e9 / self.round_s


class Spread:
    """One multicast, from `Gossip.multicast`. Its figures are final once it has reached all live
    hosts. `print` shows them in one line."""

    source: str
    """The host that sent it."""

    def __init__(self, gossip: Gossip, run: Run, source: str) -> None:
        self._gossip, self._monitor, self._run = gossip, gossip._monitor, run
        self.source = source
        self._late_links = ""
        self._losses = gossip._losses()

    def wait(self, timeout_s: float | None = None) -> Spread:
        """Waits until all live hosts have the rumor, and returns this object.

        It gives up after `timeout_s`; by default after 40 rounds in which no further host was
        reached, or 640 rounds in all. A warning then names the missing hosts. Hosts go on gossiping
        in both cases, so you can wait again.
        """
        for _ in self._follow(timeout_s):
            pass
        if self.missing:
            warnings.warn(str(self), Notice, stacklevel=2)
        _warn_if_late(self.late)
        return self

    @property
    def reached(self) -> int:
        """The number of live hosts that have the rumor, with its source."""
        return len(self._arrivals())

    @property
    def missing(self) -> list[str]:
        """The names of the live hosts that lack the rumor."""
        nodes = self._run.alive - self._arrivals().keys()
        return [self._gossip._names[node] for node in sorted(nodes)]

    @property
    def rounds(self) -> float:
        """The time until the last live host had the rumor; infinite while a host is missing."""
        return math.inf if self.missing else max(self._arrivals().values())

    @property
    def core_packets(self) -> int | None:
        """The agents' packets through the core in that time, read some milliseconds after it; None
        without a core. Multicasts that spread at the same time are counted together. If a kill
        has completed the multicast, the reading is up to a round after the last arrival."""
        packets = self._last().core_packets - self._run.samples[0].core_packets
        return packets if self._gossip._has_core else None

    @property
    def late(self) -> str:
        """How the machine was too busy for these figures; empty if it kept up."""
        return self._monitor.lateness(self._run.samples[0], self._last()) or self._late_links

    def arrivals(self) -> pd.DataFrame:
        """A row for each live host: `host`, `subnet`, and the `round` in which it got the rumor, as
        a fraction. That is NaN for a missing host."""
        graph, rounds = self._gossip._layout.graph, self._arrivals()
        rows = [
            (self._gossip._names[node], graph.host(node).subnet, rounds.get(node, math.nan))
            for node in sorted(self._run.alive)
        ]
        return pd.DataFrame(rows, columns=["host", "subnet", "round"])

    def __repr__(self) -> str:
        text = f"the rumor of {self.source} reached {self.reached} of {len(self._run.alive)} hosts"
        missing, core = self.missing, self.core_packets
        rounds = self._round_of(self._last().time_ns) if missing else self.rounds
        text += f" {'after' if missing else 'in'} {rounds:.1f} rounds"
        if rounds < 1:
            text += f" ({rounds * self._gossip.round_s * 1e3:.1f} ms)"
        if core is not None:
            text += f", with {core:,} packet{'s' * (core != 1)} through the core"
            text += " (of several rumors)" * self._run.overlaps
        return f"{text}; missing: {listed(missing)}" if missing else text

    def _follow(self, timeout_s: float | None = None) -> Iterator[None]:
        """Yields every few milliseconds until the multicast is complete or overdue."""
        began_s, run = time.monotonic(), self._run
        first_round = self._round_of(time.monotonic_ns())
        limit_s = MAX_HORIZON_ROUNDS * self._gossip.round_s
        if timeout_s is not None:
            limit_s = timeout_s and _positive("timeout_s", timeout_s)
        try:
            while run.end is None and time.monotonic() - began_s < limit_s:
                self._monitor.check()
                latest = max([first_round, *self._arrivals().values()])
                stalled = self._round_of(time.monotonic_ns()) - latest > _PATIENCE_ROUNDS
                if stalled and timeout_s is None:
                    break
                time.sleep(2 * POLL_S)
                yield
        finally:
            run.abandoned = True
        if self._monitor.failure:
            self._monitor.check()
        if run in self._monitor.running:
            self._late_links = self._late_links or self._gossip._late_links()

    def _remarks(self) -> list[str]:
        """Its conditions and its flaws, for a legend."""
        ratios = sorted(self._losses.values())
        span = " to ".join(dict.fromkeys(f"{100 * each:.3g}%" for each in ratios[:1] + ratios[-1:]))
        killed = len(self._gossip._names) - len(self._run.alive)
        remarks = {
            f"links with {span} loss": ratios,
            f"{killed} killed": killed,
            f"{len(self.missing)} missed": self.missing,
            "load of several rumors": self._run.overlaps,
            "machine late": self.late,
        }
        return [text for text, applies in remarks.items() if applies]

    def _core_counts(self) -> list[tuple[float, int]]:
        """(round, packets through the core so far), once a round until the run was stopped."""
        samples = [*self._run.samples]
        zero = samples[0].core_packets
        return [(self._round_of(each.time_ns), each.core_packets - zero) for each in samples]

    def _arrivals(self) -> dict[int, float]:
        times_ns = self._run.arrivals_ns.copy()
        return {node: self._round_of(times_ns[node]) for node in self._run.alive & times_ns.keys()}

    def _round_of(self, time_ns: int) -> float:
        return self._gossip._rounds(time_ns - self._run.start_ns)

    def _last(self) -> Sample:
        return self._run.end or self._monitor.sample()


def _positive(name: str, value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, Real) or not 0 < float(value) < math.inf:
        raise UsageError(f"{name}={value!r}: give a number above 0")
    return float(value)


def _warn_if_late(reason: str) -> None:
    if reason:
        remedy = "the figures may be off: lengthen round_s, or use a machine with less to do"
        warnings.warn(f"{reason}; {remedy}", Notice, stacklevel=3)
