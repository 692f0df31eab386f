"""The commands for gossip at Mininet's prompt. Their docstrings are their help.

A `Gossip` is the set of agents that one `gossip` command started. A `Spread` reports the progress
of one rumor.
"""

import importlib
import re
import shlex
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any, cast

from agents.options import OptionError, suggest_names
from agents.seeds import derive_seed
from testbed.errors import UsageError
from testbed.experiment.programs import catalog
from testbed.live import gossip_settings, interrupts, user_netems
from testbed.live.network import InstrumentedNetwork, get_gossips, get_network_state
from testbed.live.network_state import NetworkState
from testbed.live.prompt import progress_tables
from testbed.records import atomic_files, lab_boundary
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.parameters.setting_names import parse_level_number
lazy from testbed.evaluation.rows.cell_row import Row
lazy from testbed.live.gossip import Gossip, get_gossip_state
lazy from testbed.live.gossip_state import GossipState
lazy from testbed.live.link_losses import describe_drops
lazy from testbed.live.saving.gossip_save import save_gossips
lazy from testbed.live.spread import Spread, get_rumor
lazy from testbed.reports.terminal.outcome import Outcome

NAMES = (
    *("gossip", "rumor", "watch", "loss", "kill", "restart", "partition", "heal"),
    *("counters", "plot", "save"),
)
GREETING = (
    f"Gossip commands: {', '.join(NAMES)}.\n"
    "Begin with `gossip push`, then `rumor`. `help COMMAND` explains each."
)

_LOAD_ROUNDS = 20
"""The length of a load measurement. Over this many rounds, the mean load of topology-aware gossip
has a standard deviation of 0.4 packets per round."""


class GossipCommands:
    """A mixin that adds the gossip commands to `mininet_cli.Commands`."""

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
            if self._get_state().detector_run:
                self._print("the hosts are now probing each other; `watch` shows failures and load")

    def do_rumor(self, line: str) -> None:
        """Multicast rumors, and show for each round how many hosts of each subnet have them.
        Usage: rumor [HOST ...]        a rumor from each host, by default from the first
               rumor [HOST ...] &      without the display; `watch` shows it later
               rumor stop [HOST ...]   end the rumors of these hosts, by default all
        A rumor that has reached all hosts ends at the next `rumor`. Ctrl-C ends only the display.
        """
        state = self._get_state()
        controller = state.controller
        words = line.strip().removesuffix("&").split()
        if words[:1] == ["stop"] and "stop" not in self.mn:
            spreads = self._select_rumors(words[1:])
            for spread in spreads:
                spread.stop()
            self._print("\n".join(map(str, spreads)) or "no rumor is active")
            return
        sources = controller.hosts.sort_nodes(controller.hosts.resolve_nodes(words))
        spreads = state.multicast(sources)
        if line.strip().endswith("&"):
            names = abbreviate_distinct_names(spread.source for spread in spreads)
            self._print(f"sent from {names}; `watch` shows it")
            return
        self._show_spreads(spreads)
        if any(spread.missing for spread in spreads):
            return
        is_only_rumor = len(controller.monitor.running) == 1
        protocol_options = state.start_command.options
        is_endless = protocol_options.get("retention") == "forever"
        if is_endless and controller.has_core and is_only_rumor:
            self._count_load("all hosts are now gossiping")
        else:
            self._print("`counters` shows whether hosts keep sending")

    def do_watch(self, line: str) -> None:
        """Show rumors again and follow them, such as after `heal` or `restart`. For a failure
        detector, also show which hosts are declared dead, and the core load.
        Usage: watch [HOST ...]   the rumors of these hosts; by default all active rumors"""
        state = self._get_state()
        controller = state.controller
        spreads = self._select_rumors(line.split()) or state.spreads[-1:]
        if not (spreads or state.detector_run):
            raise UsageError("there is no rumor yet; type `rumor` first")
        self._show_spreads(spreads)
        if controller.monitor.detects_failures and controller.monitor.running:
            for row in progress_tables.format_detector_rows(controller):
                self._print(row)
            if controller.has_core:
                self._count_load("the hosts keep probing")

    def _select_rumors(self, names: list[str]) -> list[Spread]:
        """Returns the running rumors and the latest rumor of each named host. Without names,
        returns all running rumors."""
        state = self._get_state()
        hosts, running = state.controller.hosts, state.controller.monitor.running
        if not names:
            return [each for each in state.spreads if get_rumor(each).run in running]
        sources = hosts.list_names(hosts.resolve_nodes(names))
        spreads = [each for each in state.spreads if each.source in sources]
        if not spreads:
            raise UsageError(
                f"no rumor came from {abbreviate_distinct_names(names)}; `rumor {names[0]}` sends "
                "one"
            )
        latest = {each.source: each for each in spreads}.values()
        return [each for each in spreads if get_rumor(each).run in running or each in latest]

    def _show_spreads(self, spreads: list[Spread]) -> None:
        """Prints the progress of each rumor, and a hint if some rumor has not reached all hosts."""
        for spread in spreads:
            for row in progress_tables.format_spread_rows(spread):
                self._print(row)
            self._print(spread)
            if spread.late:  # a text on how far the machine fell behind
                self._print(f"*** {spread.late}; the results may be inaccurate: increase round_s")
            get_rumor(spread).check_balance()  # warns of unexplained packet loss
        incomplete = [get_rumor(spread) for spread in spreads if spread.missing]
        waiting = [rumor for rumor in incomplete if not rumor.run.end]
        if not waiting:
            return
        if all(rumor.is_cut_off() for rumor in waiting):
            is_partitioned = self._get_state().controller.monitor.injector.state.cuts
            remedy = "heal" if is_partitioned else "link A B up"
            self._print(f"the missing hosts are cut off; type `{remedy}`, then `watch`")
            return
        losses = self._network.links.read_losses()
        if dead := ["->".join(direction) for direction, loss in losses.items() if loss == 1]:
            self._print(f"100% loss is set on {abbreviate_distinct_names(dead)}")
        self._print("`watch` waits again, and `rumor stop` gives up")

    def _count_load(self, status: str) -> None:
        self._print(f"{status}; counting for {_LOAD_ROUNDS} rounds ...")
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
            self._set_loss(*line.split())
        self._print_configured_loss()

    def _set_loss(self, ratio_text: str, *nodes: str) -> None:
        if "level" in nodes and "level" not in self.mn:
            number = next(filter(str.isdecimal, nodes), "1")
            raise UsageError(f"write a level as one word: `loss {ratio_text} level{number}`")
        if len(nodes) > 2:
            raise UsageError("name one host or subnet, or the two ends of a link")
        ratio = _parse_ratio(ratio_text)
        unknown = [name for name in nodes if name not in self.mn]
        levels = [level for level in map(parse_level_number, unknown) if level is not None]
        if levels and len(nodes) > 1:
            raise UsageError("name one level, without hosts or further levels")
        if levels:
            self.mn.set_loss(ratio, level=levels[0])
        elif len(nodes) == 2 and not unknown:
            self.mn.set_link_loss(ratio, *nodes)
        else:
            self.mn.set_loss(ratio, *nodes)

    def _print_configured_loss(self) -> None:
        hosts = {host.name for host in self._network.list_end_hosts()}
        # The user's own `tc` commands may add lossy queues, or replace the testbed's loss setting.
        user_losses = user_netems.read_losses(self._network.links)
        losses: dict[float, list[tuple[str, str]]] = {}
        for direction, impairment in self._network.links.list_all():
            if impairment.loss_ratio and direction not in user_losses.replaced:
                losses.setdefault(impairment.loss_ratio, []).append(direction)
        for ratio, directions in sorted(losses.items()):
            covers_all_hosts = hosts <= {receiver for _, receiver in directions}
            phrases = ["into every host"] if covers_all_hosts else []
            for sender, receiver in directions:
                if not (covers_all_hosts and receiver in hosts):
                    phrases.append(f"{sender}->{receiver}")
            self._print(f"{100 * ratio:g}% loss: {abbreviate_distinct_names(phrases)}")
        if user_losses.queues:
            links = ["->".join(each[:2]) for each in user_losses.queues]
            self._print(f"loss set with tc: {abbreviate_distinct_names(links)}; see `counters`")
        elif not losses:
            self._print("no loss is set")

    def do_kill(self, line: str) -> None:
        """Crash the agents of hosts, or of a subnet, until `restart` or the next `gossip`.
        Usage: kill HOST [HOST ...]
               kill 50%               that fraction of the live hosts, chosen at random"""
        names = line.split()
        if not names or ("%" in line and len(names) > 1):
            raise UsageError("write `kill HOST [HOST ...]`, or a percentage such as `kill 50%`")
        if "%" in line:
            names = self._draw_live_hosts(names[0])
        self._get_gossip().kill(*names)
        if "%" in line:
            self._print(f"killed {' '.join(names)}")
        self._print_agents(hint=self._get_state().controller.monitor.detects_failures)

    def _draw_live_hosts(self, percentage: str) -> list[str]:
        """Returns the names of that percentage of the live hosts. The gossip's seed reproduces the
        choice."""
        state = self._get_state()
        hosts, monitor = state.controller.hosts, state.controller.monitor
        count = round(_parse_ratio(percentage, "50%") * len(monitor.alive))
        if not count:
            raise UsageError(
                f"{percentage} of {len(monitor.alive)} live hosts is no host; raise the percentage"
            )
        rng = Random(derive_seed(state.start_command.seed, "kill", len(monitor.changes)))
        return hosts.list_names(rng.sample(sorted(monitor.alive), count))

    def do_restart(self, line: str) -> None:
        """Restart killed agents. With most protocols, they have forgotten all rumors.
        Usage: restart [HOST ...]   hosts or subnets; by default all"""
        self._get_gossip().restart(*line.split())
        self._print_agents(hint=True)

    def _print_agents(self, *, hint: bool) -> None:
        monitor = self._get_state().controller.monitor
        suffix = "; `watch` shows what happens next" if hint and monitor.running else ""
        self._print(f"live agents: {len(monitor.alive)} of {monitor.session.graph.nodes}{suffix}")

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
        controller = self._get_state().controller
        faults, hosts = controller.monitor.injector.state, controller.hosts
        remaining = hosts.sort_nodes(range(len(hosts.names)))
        sides = []
        while remaining:
            first = remaining[0]
            side = [node for node in remaining if not faults.are_disconnected(first, node)]
            sides.append(abbreviate_distinct_names(hosts.list_names(side)))
            remaining = [node for node in remaining if faults.are_disconnected(first, node)]
        self._print(f"sides: {' | '.join(sides)}; `heal` reconnects them")

    def do_heal(self, line: str) -> None:
        """End all partitions. A link that is down needs `link A B up`.
        Usage: heal"""
        monitor = self._get_state().controller.monitor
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
        if not get_gossips(self.mn) and self._print_losses(routers):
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
        table, increase = by_name.last(), by_name.last() - by_name.first()
        heading = f"per round (last {max(increase['round'].max(), 1):.0f})"
        table[heading] = increase["packets"] / increase["round"].clip(lower=1)
        controller = self._get_state().controller
        graph = controller.layout.graph
        levels = [] if routers else progress_tables.format_level_rows(graph, table[heading])
        if wants_all or not levels or not self.stdout.isatty():  # scripts may read these rows
            table = table.drop(columns="round").loc[routers or table.index]
            self._print(table.round(1).to_string(index_names=False))
        else:
            levels.append("`counters all` lists each router and link")
        for row in levels:
            self._print(row)
        self._print_losses(routers)
        if controller.has_core and not routers:
            monitor = controller.monitor
            first, last = map(monitor.find_sample, recent["time_s"].iloc[[0, -1]])
            packets = last.load.core_packets - first.load.core_packets
            rounds = increase["round"].max()
            core = abbreviate_distinct_names(sorted(monitor.session.graph.cores))
            self._print(f"core {core}: {packets / max(rounds, 1):.1f} packets per round")

    def _print_losses(self, routers: list[str]) -> bool:
        """Prints the loss and the overflows on the links of these routers, or else on all. Returns
        whether there are any."""
        _import_uninterrupted("pandas")
        if lines := describe_drops(self._network.links, self.mn.link_losses(), routers):
            self._print("\n".join(lines))
        return bool(lines)

    def do_plot(self, line: str) -> None:
        """Save a plot of all rumors so far: the hosts reached, the core load, and the faults.
        Usage: plot [FILE]   .png, .pdf or .svg; by default results/spread.png"""
        self._get_gossip()  # raises an error if no agents were started
        path = Path(" ".join(shlex.split(line)) or "results/spread.png").expanduser()
        if path.suffix.lower() not in (".png", ".pdf", ".svg"):
            raise UsageError(f"{path}: name a file that ends in .png, .pdf or .svg")
        if lab_boundary.is_private_path(path):
            raise UsageError(
                f"{path}: would be deleted when the network stops; name a file outside /run"
            )
        _import_uninterrupted("matplotlib.figure")
        first, *others = get_gossips(self.mn)
        figure = first.plot(*others)
        atomic_files.make_folder(path.parent)
        try:
            atomic_files.write_atomically_by(path, figure.savefig)
        except atomic_files.ResultsError as error:
            raise error.with_hint("name another file") from None
        self._print(f"saved {path}")

    def do_save(self, line: str) -> None:
        """Store all rumors and loads so far as a result, for `testbed plot` and `testbed report`.
        Usage: save [NAME]            by default in results/live; later saves are added to it
               save NAME label=TEXT   the rumors since the last save get rows of their own"""
        name, *others = shlex.split(line) or ["live"]
        label = None
        if others and others[-1].startswith("label="):
            label = others.pop().removeprefix("label=")
        if others:
            raise UsageError("write `save NAME` or `save NAME label=TEXT`, with one name")
        self._get_gossip()  # raises an error if no agents were started
        states = [get_gossip_state(gossip) for gossip in get_gossips(self.mn)]
        result = save_gossips(states, name, label)
        seed, health = result.tables.manifest["seed"], dict(result.tables.health)
        rows = cast("list[Row]", result.summary)
        Outcome(result.run_dir, name, seed, health, rows).show_table()
        self._print(f"saved; `testbed show {shlex.quote(name)}` adds the footnotes and notes")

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
        return _filter_by_prefix(
            text, [*map(str, self.mn.hosts), *self._network.map_subnet_hosts()]
        )

    def complete_loss(self, text: str, *_: Any) -> list[str]:
        return _filter_by_prefix(text, [*self.mn, "level"])

    def complete_counters(self, text: str, *_: Any) -> list[str]:
        return _filter_by_prefix(text, [*self._network.counters, "all"])

    complete_watch = complete_restart = complete_partition = complete_kill = complete_rumor

    @property
    def _network(self) -> NetworkState:
        return get_network_state(self.mn)

    def _get_gossip(self) -> Gossip:
        """Returns the latest gossip. Raises `UsageError` if there is none."""
        gossips = get_gossips(self.mn)
        if not gossips:
            raise UsageError("no agents are running; type `gossip push` first")
        return gossips[-1]

    def _get_state(self) -> GossipState:
        return get_gossip_state(self._get_gossip())

    def _print(self, text: object) -> None:
        # Mininet's `output` is silent after a script's setLogLevel("warning").
        print(text, file=self.stdout, flush=True)


def _parse_ratio(text: str, example: str = "0.3 or 30%") -> float:
    if text == "1":  # Mininet's `loss` is in percent
        raise UsageError("1 is ambiguous; write 1% or 100%")
    with suppress(ValueError):
        if 0 <= (ratio := float(text.removesuffix("%")) / (100 if "%" in text else 1)) <= 1:
            return ratio
    raise UsageError(f"{text} is not a valid fraction; write it as {example}")


def _import_uninterrupted(module: str) -> None:
    """Imports a module with Ctrl-C postponed, because a half-loaded library cannot be loaded
    again."""
    with interrupts.postpone():
        importlib.import_module(module)


def _filter_by_prefix(text: str, names: Iterable[str]) -> list[str]:
    return [name for name in names if name.startswith(text)]
