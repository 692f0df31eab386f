"""The commands for gossip at Mininet's prompt. Their docstrings are their help."""

import importlib
import re
import shlex
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from agents.options import OptionError, suggest_names
from testbed.errors import UsageError
from testbed.experiment.programs import catalog
from testbed.live import gossip_settings, interrupts, user_netems
from testbed.live.network import InstrumentedNetwork
from testbed.live.prompt import progress_tables
from testbed.records import atomic_files, lab_boundary
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.parameters.setting_names import parse_level_number
lazy from testbed.live.gossip import Gossip, Spread
lazy from testbed.live.link_losses import describe_drops

NAMES = (
    *("gossip", "rumor", "watch", "loss", "kill", "restart", "partition", "heal"),
    *("counters", "plot", "save"),
)
GREETING = (
    f"Gossip commands: {', '.join(NAMES)}.\n"
    "Begin with `gossip push`, then `rumor`. `help COMMAND` explains each."
)

_LOAD_ROUNDS = 20
"""The mean of topology-aware gossip then has a standard deviation of 0.4 packets."""


class GossipCommands:
    """A part of `mininet_cli.Commands`."""

    mn: InstrumentedNetwork
    stdout: Any

    def do_gossip(self, line: str) -> None:
        """Start an agent on every host, replacing any running agents.
        Usage: gossip PROTOCOL [KEY=VALUE ...]   a name or ./file.py; Tab lists names and keys
               gossip stop
        Example: gossip topology_aware fan_out=3 round_s=0.5
        Then `rumor` gives the agents something to spread."""
        protocol, *words = shlex.split(line) or [""]
        if not protocol or not all("=" in word for word in words):
            raise UsageError("write `gossip PROTOCOL [KEY=VALUE ...]`, such as `gossip push`")
        if protocol == "stop":
            self._get_gossip().stop()
            self._print("the agents have stopped")
        else:
            _import_uninterrupted("pandas")
            settings = dict(word.split("=", 1) for word in words)
            self._print(self.mn.start_gossip(protocol, **settings))
            if self._get_gossip()._idle:
                self._print("the hosts are now probing each other; `watch` shows failures and load")

    def do_rumor(self, line: str) -> None:
        """Multicast rumors, and show for each round how many hosts of each subnet have them.
        Usage: rumor [HOST ...]        a rumor from each host, by default from the first
               rumor [HOST ...] &      without the display; `watch` shows it later
               rumor stop [HOST ...]   end the rumors of these hosts, by default all
        A rumor that has reached all hosts ends at the next `rumor`. Ctrl-C ends only the display.
        """
        gossip, words = self._get_gossip(), line.strip().removesuffix("&").split()
        if words[:1] == ["stop"] and "stop" not in self.mn:
            spreads = self._select_rumors(words[1:])
            for spread in spreads:
                spread.stop()
            self._print("\n".join(map(str, spreads)) or "no rumor is active")
            return
        spreads = gossip._start_rumors(gossip._sort_by_name(gossip._resolve_nodes(words)))
        if line.strip().endswith("&"):
            self._print(
                f"sent from {abbreviate_distinct_names(each.source for each in spreads)}; `watch` "
                "shows it"
            )
            return
        self._show_spreads(spreads)
        if any(spread.missing for spread in spreads):
            return
        alone = len(gossip._monitor.running) == 1
        if gossip.options.get("retention") == "forever" and gossip._has_core and alone:
            self._count_load("all hosts are now gossiping")
        else:
            self._print("`counters` shows whether hosts keep sending")

    def do_watch(self, line: str) -> None:
        """Show rumors again and follow them, such as after `heal` or `restart`. For a failure
        detector, also show which hosts are declared dead, and the core load.
        Usage: watch [HOST ...]   the rumors of these hosts; by default all active rumors"""
        gossip = self._get_gossip()
        spreads = self._select_rumors(line.split()) or gossip.spreads[-1:]
        if not (spreads or gossip._idle):
            raise UsageError("there is no rumor yet; type `rumor` first")
        self._show_spreads(spreads)
        if gossip._monitor.detects_failures and gossip._monitor.running:
            for row in progress_tables.format_detector_rows(gossip):
                self._print(row)
            if gossip._has_core:
                self._count_load("the hosts keep probing")

    def _select_rumors(self, names: list[str]) -> list[Spread]:
        """Returns the running rumors and the latest rumor of each named host. Without names,
        returns all running rumors."""
        gossip = self._get_gossip()
        sources = gossip._list_host_names(gossip._resolve_nodes(names))
        own = [each for each in gossip.spreads if each.source in sources or not names]
        if names and not own:
            raise UsageError(
                f"no rumor came from {abbreviate_distinct_names(names)}; `rumor {names[0]}` sends "
                "one"
            )
        going = [each for each in own if each._run in gossip._monitor.running]
        latest = {each.source: each for each in own if names}
        return [each for each in own if each in going or each in latest.values()]

    def _show_spreads(self, spreads: list[Spread]) -> None:
        for spread in spreads:
            for row in progress_tables.format_spread_rows(spread):
                self._print(row)
            self._print(spread)
            if spread.late:
                self._print(f"*** {spread.late}; the results may be inaccurate: increase round_s")
            spread._check_balance()
        if waiting := [each for each in spreads if each.missing and not each._run.end]:
            if not all(each._is_cut_off() for each in waiting):
                dead = ["->".join(way) for way, loss in self.mn._read_losses().items() if loss == 1]
                if dead:
                    self._print(f"100% loss is set on {abbreviate_distinct_names(dead)}")
                self._print("`watch` waits again, and `rumor stop` gives up")
            else:
                mend = "heal" if self._get_gossip()._monitor.injector.state.cuts else "link A B up"
                self._print(f"the missing hosts are cut off; type `{mend}`, then `watch`")

    def _count_load(self, state: str) -> None:
        self._print(f"{state}; counting for {_LOAD_ROUNDS} rounds ...")
        packets = self._get_gossip().core_load(_LOAD_ROUNDS)
        self._print(f"the core forwards {packets:.1f} packets per round")

    def do_loss(self, line: str) -> None:
        """Set the packet loss, such as 0.3 or 30%, and list the current loss settings.
        Usage: loss RATIO              on the way into every host
               loss RATIO HOST         on the way into one host, or into those of a subnet
               loss RATIO NODE NODE    on the link between two nodes, in both directions
               loss RATIO level1       on the links below the core; level2 is the next level down
               loss                    only list them"""
        if line.strip():
            share, *nodes = line.split()
            if len(nodes) > 2:
                raise UsageError("name one host or subnet, or the two ends of a link")
            ratio, unknown = _parse_ratio(share), [name for name in nodes if name not in self.mn]
            levels = [level for level in map(parse_level_number, unknown) if level is not None]
            if levels and len(nodes) > 1:
                raise UsageError("name one level, without hosts or further levels")
            if levels:
                self.mn.set_loss(ratio, level=levels[0])
            elif len(nodes) == 2 and not unknown:
                self.mn.set_link_loss(ratio, *nodes)
            else:
                self.mn.set_loss(ratio, *nodes)
        hosts = {host.name for host in self.mn._list_end_hosts()}
        by_tc = user_netems.read_losses(self.mn)
        losses: dict[float, list[tuple[str, str]]] = {}
        for direction, way in self.mn._list_impairments():
            if way.loss_ratio and direction not in by_tc.replaced:
                losses.setdefault(way.loss_ratio, []).append(direction)
        for ratio, ways in sorted(losses.items()):
            everyone = hosts <= {receiver for _, receiver in ways}
            links = [
                "->".join(direction)
                for direction in ways
                if not (everyone and direction[1] in hosts)
            ]
            places = ["into every host", *links] if everyone else links
            self._print(f"{100 * ratio:g}% loss: {abbreviate_distinct_names(places)}")
        if by_tc.queues:
            links = ["->".join(each[:2]) for each in by_tc.queues]
            self._print(f"loss set with tc: {abbreviate_distinct_names(links)}; see `counters`")
        elif not losses:
            self._print("no loss is set")

    def do_kill(self, line: str) -> None:
        """Crash the agents of hosts, or of a subnet, until `restart` or the next `gossip`.
        Usage: kill HOST [HOST ...]"""
        if not line.split():
            raise UsageError("write `kill HOST [HOST ...]`")
        self._get_gossip().kill(*line.split())
        self._print_agents(hint=self._get_gossip()._monitor.detects_failures)

    def do_restart(self, line: str) -> None:
        """Restart killed agents. With most protocols, they have forgotten all rumors.
        Usage: restart [HOST ...]   hosts or subnets; by default all"""
        self._get_gossip().restart(*line.split())
        self._print_agents(hint=True)

    def _print_agents(self, *, hint: bool) -> None:
        monitor = self._get_gossip()._monitor
        then = "; `watch` shows what happens next" if hint and monitor.running else ""
        self._print(f"live agents: {len(monitor.alive)} of {monitor.session.graph.nodes}{then}")

    def do_partition(self, line: str) -> None:
        """Drop all packets between groups of hosts, until `heal` or the next `gossip`.
        Usage: partition s1              a subnet, or the hosts below a router, against the rest
               partition h1 h2           these hosts against the rest
               partition h1 h2 | s2      several sides; other hosts form one more
        Example: partition s1, rumor h1, heal, watch, plot, each on a line of its own"""
        gossip = self._get_gossip()
        if "|" in line:
            gossip.partition(*(side.replace(",", " ").split() for side in line.split("|")))
        else:
            words = re.sub(r"\s*,\s*", ",", line).split()
            gossip.partition(*(word.split(",") if "," in word else word for word in words))
        state, left = (
            gossip._monitor.injector.state,
            gossip._sort_by_name(range(len(gossip._names))),
        )
        sides = []
        while left:
            sides.append(
                abbreviate_distinct_names(
                    gossip._list_host_names(n for n in left if not state.parted(left[0], n))
                )
            )
            left = [node for node in left if state.parted(left[0], node)]
        self._print(f"sides: {' | '.join(sides)}; `heal` reconnects them")

    def do_heal(self, line: str) -> None:
        """End all partitions. A link that is down needs `link A B up`.
        Usage: heal"""
        monitor = self._get_gossip()._monitor
        if line.strip():
            raise UsageError("this command ends all partitions; write `heal` without arguments")
        if not monitor.injector.state.cuts:
            raise UsageError("there is no partition; for a link that is down, write `link A B up`")
        self._get_gossip().heal()
        hint = "; `watch` shows what happens next" if any(monitor.running) else ""
        self._print(f"the partition has ended{hint}")

    def do_counters(self, line: str) -> None:
        """Print the agents' packets at routers and on the links between them, since `gossip`.
        The measured loss and the queue overflows follow. The last line shows the core load.
        Usage: counters [ROUTER ...]   a terminal shows a large hierarchy by level
               counters all            every router and link"""
        wants_all = line.strip() == "all" and "all" not in self.mn
        routers = [] if wants_all else line.split()
        if not self.mn._gossips and self._print_losses(routers):
            return
        counts = self._get_gossip().counts()
        if counts.empty:
            if not routers and self._print_losses([]):
                return
            raise UsageError("this network has no router or Linux bridge at which to count packets")
        if name := min({*routers} - {*counts["name"]}, default=""):
            raise UsageError(f"unknown router {name}; {suggest_names(name, counts['name'])}")
        recent = counts[counts["round"] >= counts["round"].max() - _LOAD_ROUNDS - 0.5]
        by_name = recent.groupby("name", sort=False)[["round", "packets", "bytes"]]
        table, growth = by_name.last(), by_name.last() - by_name.first()
        head = f"per round (last {growth['round'].max():.0f})"
        table[head] = growth["packets"] / growth["round"]
        graph = self._get_gossip()._layout.graph
        levels = [] if routers else progress_tables.format_level_rows(graph, table[head])
        if wants_all or not levels or not self.stdout.isatty():  # scripts may read these rows
            table = table.drop(columns="round").loc[routers or table.index]
            self._print(table.round(1).to_string(index_names=False))
        else:
            levels.append("`counters all` lists each router and link")
        for row in levels:
            self._print(row)
        self._print_losses(routers)
        if self._get_gossip()._has_core and not routers:
            monitor = self._get_gossip()._monitor
            first, last = map(monitor.find_sample, recent["time_s"].iloc[[0, -1]])
            packets = last.load.core_packets - first.load.core_packets
            rounds = growth["round"].max()
            core = abbreviate_distinct_names(sorted(monitor.session.graph.cores))
            self._print(f"core {core}: {packets / (rounds or 1):.1f} packets per round")

    def _print_losses(self, routers: list[str]) -> bool:
        """Prints the loss and the overflows on the links of these routers, or else on all. Returns
        whether there are any."""
        _import_uninterrupted("pandas")
        if lines := describe_drops(self.mn, routers):
            self._print("\n".join(lines))
        return bool(lines)

    def do_plot(self, line: str) -> None:
        """Save a plot of all rumors so far: the hosts reached, the core load, and the faults.
        Usage: plot [FILE]   .png, .pdf or .svg; by default results/spread.png"""
        self._get_gossip()
        path = Path(" ".join(shlex.split(line)) or "results/spread.png").expanduser()
        if path.suffix.lower() not in (".png", ".pdf", ".svg"):
            raise UsageError(f"{path}: name a file that ends in .png, .pdf or .svg")
        if lab_boundary.is_private_path(path):
            raise UsageError(
                f"{path}: would be deleted when the network stops; name a file outside /run"
            )
        _import_uninterrupted("matplotlib.figure")
        first, *others = self.mn._gossips
        figure = first.plot(*others)
        atomic_files.make_folder(path.parent)
        try:
            atomic_files.write_atomically_by(path, figure.savefig)
        except atomic_files.ResultsError as error:
            raise error.keeping("name another file") from None
        self._print(f"saved {path}")

    def do_save(self, line: str) -> None:
        """Store all rumors and loads so far as a result, for `testbed plot` and `testbed report`.
        Usage: save [NAME]            by default in results/live; later saves are added to it
               save NAME label=TEXT   the rumors since the last save get rows of their own"""
        name, *others = shlex.split(line) or ["live"]
        label = (
            others.pop()[len("label=") :] if others and others[-1].startswith("label=") else None
        )
        if others:
            raise UsageError("write `save NAME` or `save NAME label=TEXT`, with one name")
        self._get_gossip()._save(self.mn._gossips, name, label).show()
        self._print(f"saved; `testbed report {shlex.quote(name)}` generates a report")

    def complete_gossip(self, text: str, line: str, begin: int, _end: int) -> list[str]:
        _, *words = line[:begin].split()
        if not words:
            return _filter_by_prefix(text, [*catalog.list_known_names(), "stop"])
        with suppress(OptionError, UsageError):
            if line[begin - 1] == " ":
                return _filter_by_prefix(
                    text, (f"{key}=" for key in gossip_settings.list_setting_names(words[0]))
                )
        return []

    def complete_rumor(self, text: str, *_: Any) -> list[str]:
        return _filter_by_prefix(text, [*map(str, self.mn.hosts), *self.mn._map_subnet_hosts()])

    def complete_loss(self, text: str, *_: Any) -> list[str]:
        return _filter_by_prefix(text, [*self.mn, "level"])

    def complete_counters(self, text: str, *_: Any) -> list[str]:
        return _filter_by_prefix(text, [*self.mn._counters, "all"])

    complete_watch = complete_restart = complete_partition = complete_kill = complete_rumor

    def _get_gossip(self) -> Gossip:
        if not self.mn._gossips:
            raise UsageError("no agents are running; type `gossip push` first")
        return self.mn._gossips[-1]

    def _print(self, text: object) -> None:
        # Mininet's `output` is silent after a script's setLogLevel("warning").
        print(text, file=self.stdout, flush=True)


def _parse_ratio(share: str) -> float:
    if share == "1":  # Mininet's `loss` is in percent
        raise UsageError("1 is ambiguous; write 1% or 100%")
    with suppress(ValueError):
        if 0 <= (ratio := float(share.removesuffix("%")) / (100 if "%" in share else 1)) <= 1:
            return ratio
    raise UsageError(f"{share} is not a valid fraction; write it as 0.3 or 30%")


def _import_uninterrupted(module: str) -> None:
    """Imports a module with Ctrl-C postponed, because a half-loaded library cannot be loaded
    again."""
    with interrupts.postpone():
        importlib.import_module(module)


def _filter_by_prefix(text: str, names: Iterable[str]) -> list[str]:
    return [name for name in names if name.startswith(text)]
