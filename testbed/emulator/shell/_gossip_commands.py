"""The commands for gossip at Mininet's prompt. Their docstrings are their help."""

from __future__ import annotations

import importlib
import shlex
import signal
import threading
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from agents.options import OptionError
from testbed.emulator.live import _settings
from testbed.emulator.live.network import _Instrumented
from testbed.errors import UsageError, suggest_names
from testbed.experiment.programs import catalog
from testbed.records import atomic_files, lab_boundary
from topologies.formats.wiring import listed

if TYPE_CHECKING:
    from testbed.emulator.live.gossip import Gossip, Spread

NAMES = ("gossip", "rumor", "loss", "kill", "counters", "plot")
GREETING = f"Gossip commands: {', '.join(NAMES)}. Begin with `gossip push`, or `help gossip`."

_COLUMNS = 8
"""The most subnets that get a column each."""
_IDLE_ROUNDS = 5
"""Further rounds without a new host get no row."""
_LOAD_ROUNDS = 20
"""The mean of topology-aware gossip then has a standard deviation of 0.4 packets."""


class GossipCommands:
    """A part of `mininet_cli.Commands`."""

    mn: _Instrumented
    stdout: Any

    def do_gossip(self, line: str) -> None:
        """Start an agent on every host, in place of those that run.
        Usage: gossip PROTOCOL [KEY=VALUE ...]   a name or ./file.py; Tab lists names and keys
               gossip stop
        Example: gossip topology_aware fan_out=3 round_s=0.5
        Then `rumor` gives the agents something to spread."""
        protocol, *words = shlex.split(line) or [""]
        if not protocol or not all("=" in word for word in words):
            raise UsageError("write `gossip PROTOCOL [KEY=VALUE ...]`, such as `gossip push`")
        if protocol == "stop":
            self._gossip().stop()
            self._print("the agents have stopped")
        else:
            _import_whole("pandas")
            settings = dict(word.split("=", 1) for word in words)
            self._print(self.mn.start_gossip(protocol, **settings))

    def do_rumor(self, line: str) -> None:
        """Multicast a rumor, and show for each round how many hosts of each subnet have it.
        Usage: rumor [HOST]
        Hosts gossip it until the next rumor. Ctrl-C ends only the display."""
        gossip = self._gossip()
        spread = gossip.multicast(line.strip() or None)
        self._print_rounds(spread)
        self._print(spread)
        if spread.late:
            self._print(f"*** {spread.late}; the figures may be off: lengthen round_s")
        saturated = gossip.options.get("retention") == "forever" and not spread.missing
        if saturated and spread.core_packets is not None:
            self._print(f"all hosts gossip now; counting for {_LOAD_ROUNDS} rounds ...")
            self._print(f"the core forwards {gossip.core_load(_LOAD_ROUNDS):.1f} packets a round")
        elif not spread.missing:
            self._print("`counters` shows whether hosts go on sending")

    def _print_rounds(self, spread: Spread) -> None:
        sizes = Counter(spread.arrivals()["subnet"])
        columns = [*sizes] if len(sizes) <= _COLUMNS else ["subnets"]
        heads = ["round", *columns, "hosts", *["core packets"] * (spread.core_packets is not None)]
        narrowest = 2 * len(str(sizes.total())) + 1

        def print_row(*cells: object) -> None:
            pairs = zip(cells, heads, strict=False)
            self._print("  ".join(f"{cell:>{max(len(head), narrowest)}}" for cell, head in pairs))

        def print_round(label: str, until: float, packets: int) -> None:
            arrivals = spread.arrivals()
            reached = Counter(arrivals["subnet"][arrivals["round"] <= until])
            cells = [f"{reached[name]}/{size}" for name, size in sizes.items()]
            cells = cells if len(sizes) <= _COLUMNS else [f"{len(reached)}/{len(sizes)}"]
            print_row(label, *cells, f"{reached.total()}/{sizes.total()}", packets)

        print_row(*heads)
        printed, before = 1, 0
        for _ in spread._follow():
            for until, packets in spread._core_counts()[printed:]:
                if until >= spread.rounds:
                    break
                idle_rounds = until - max(spread._arrivals().values(), default=0)
                if idle_rounds < _IDLE_ROUNDS:
                    print_round(f"{until:.0f}", until, packets - before)
                elif idle_rounds < _IDLE_ROUNDS + 1:
                    print_row("...")
                printed, before = printed + 1, packets
        if not spread.missing:
            print_round(f"{spread.rounds:.1f}", spread.rounds, (spread.core_packets or 0) - before)

    def do_loss(self, line: str) -> None:
        """Replace the share of packets that are lost, as 0.3 or 30%, and list all losses.
        Usage: loss SHARE              on the way into every host
               loss SHARE HOST         on the way into one host
               loss SHARE NODE NODE    on the link between two nodes, in both directions
               loss                    only list them"""
        if line.strip():
            share, *nodes = line.split()
            if len(nodes) > 2:
                raise UsageError("name one host, or the two ends of a link")
            change = self.mn.set_link_loss if len(nodes) == 2 else self.mn.set_loss
            change(_ratio(share), *nodes)
        losses, hosts = self.mn._losses(), {host.name for host in self.mn._end_hosts()}
        for ratio in sorted({*losses.values()}):
            ways = [direction for direction in losses if losses[direction] == ratio]
            everyone = hosts <= {receiver for _, receiver in ways}
            links = [
                "->".join(direction)
                for direction in ways
                if not (everyone and direction[1] in hosts)
            ]
            self._print(f"{100 * ratio:g}% loss: {listed(['into every host'] * everyone + links)}")
        if not losses:
            self._print("no loss is set")

    def do_kill(self, line: str) -> None:
        """Crash the agents of hosts. The next `gossip` starts all agents again.
        Usage: kill HOST [HOST ...]"""
        if not line.split():
            raise UsageError("write `kill HOST [HOST ...]`")
        gossip = self._gossip()
        gossip.kill(*line.split())
        self._print(f"live agents: {len(gossip._monitor.alive)} of {len(gossip._names)}")

    def do_counters(self, line: str) -> None:
        """Print the agents' packets at routers and on the links between them, since `gossip`.
        Usage: counters [ROUTER ...]"""
        counts = self._gossip().counts()
        if counts.empty:
            raise UsageError("this network has no router or Linux bridge that could count")
        if name := min({*line.split()} - {*counts["name"]}, default=""):
            raise UsageError(f"unknown router {name}; {suggest_names(name, counts['name'])}")
        recent = counts[counts["round"] >= counts["round"].max() - _LOAD_ROUNDS - 0.5]
        by_name = recent.groupby("name", sort=False)[["round", "packets", "bytes"]]
        table, growth = by_name.last(), by_name.last() - by_name.first()
        head = f"a round (last {growth['round'].max():.0f})"
        table[head] = (growth["packets"] / growth["round"]).round(1)
        table = table.drop(columns="round").loc[line.split() or table.index]
        self._print(table.to_string(index_names=False))

    def do_plot(self, line: str) -> None:
        """Save a plot of all rumors so far: the hosts reached, and the core's load.
        Usage: plot [FILE]   .png, .pdf or .svg; by default results/spread.png"""
        self._gossip()
        path = Path(" ".join(shlex.split(line)) or "results/spread.png").expanduser()
        if path.suffix.lower() not in (".png", ".pdf", ".svg"):
            raise UsageError(f"{path}: name a file that ends in .png, .pdf or .svg")
        if lab_boundary.is_private_path(path):
            raise UsageError(f"{path}: would vanish with the network; name a file outside /run")
        _import_whole("matplotlib.figure")
        first, *others = self.mn._gossips
        figure = first.plot(*others)
        atomic_files.make(path.parent)
        try:
            atomic_files.write_atomically_by(path, figure.savefig)
        except atomic_files.ResultsError as error:
            raise error.keeping("name another file") from None
        self._print(f"saved {path}")

    def complete_gossip(self, text: str, line: str, begin: int, _end: int) -> list[str]:
        _, *words = line[:begin].split()
        if not words:
            return _beginning(text, [*catalog.known(), "stop"])
        with suppress(OptionError, UsageError):
            if line[begin - 1] == " ":
                return _beginning(text, (f"{key}=" for key in _settings.keys(words[0])))
        return []

    def complete_rumor(self, text: str, *_: Any) -> list[str]:
        return _beginning(text, map(str, self.mn.hosts))

    def complete_loss(self, text: str, *_: Any) -> list[str]:
        return _beginning(text, self.mn)

    def complete_counters(self, text: str, *_: Any) -> list[str]:
        return _beginning(text, self.mn._counters)

    complete_kill = complete_rumor

    def _gossip(self) -> Gossip:
        if not self.mn._gossips:
            raise UsageError("no agents run yet; type `gossip push` first")
        return self.mn._gossips[-1]

    def _print(self, text: object) -> None:
        # Mininet's `output` is silent after a script's setLogLevel("warning").
        print(text, file=self.stdout, flush=True)


def _ratio(share: str) -> float:
    if share == "1":  # Mininet's `loss` is in percent
        raise UsageError("1 is ambiguous; write 1% or 100%")
    with suppress(ValueError):
        if 0 <= (ratio := float(share.removesuffix("%")) / (100 if "%" in share else 1)) <= 1:
            return ratio
    raise UsageError(f"{share} is no share; write it like 0.3 or 30%")


def _import_whole(module: str) -> None:
    """Puts Ctrl-C off, because a library that was loaded by half cannot be loaded again."""
    if threading.current_thread() is not threading.main_thread():
        return
    pressed: list[int] = []
    handler = signal.signal(signal.SIGINT, lambda number, _: pressed.append(number))
    try:
        importlib.import_module(module)
    finally:
        signal.signal(signal.SIGINT, handler)
    if pressed:
        raise KeyboardInterrupt


def _beginning(text: str, names: Iterable[str]) -> list[str]:
    return [name for name in names if name.startswith(text)]
