"""Defines `Conditions`, the record of everything that a cell's results depend on.

Claims, plots and summaries read a cell's settings from this record, not from the manifest. It has
the settings as they were given, and their combined effect: `path_loss`, for example, covers every
way to configure loss. Runs may be pooled only if their conditions are equal.

A *saturated* run measures the load while all hosts forward the same message from the start. A
*weather* fault changes the impairments of links over time, according to its `profile`, a table with
one row per change.
"""

import hashlib
import json
import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from functools import cached_property
from typing import Any

from agents.large_messages import MAX_SMALL, packets, wire_bytes
from testbed.analysis.queries import networks
from testbed.analysis.queries.load.link_utilization import LinkUse
from testbed.experiment import dead_ratio_fault
from testbed.experiment.faults import Fault
from testbed.experiment.probes import steady_state
from testbed.experiment.probes.recurring_timers import Timer
from testbed.experiment.settings import RunSettings
from topologies.graph import PERFECT, Graph, GraphError, Impairment, sizes
from topologies.links import impairment_effects, rule_version
from topologies.links.impairment_field import Effect
from topologies.model.core_setting import split_core

MEASUREMENT_EFFORT_SETTINGS = (
    "repeats",
    "rounds",
    "datagrams_per_s",
    "agents",
    "max_horizon_rounds",
)
"""The settings of `[run]` that affect only how much is measured, and by which processes. They are
not part of a cell's conditions."""
OBSERVATION_TIME_SETTINGS = ("warmup_rounds", "horizon_rounds", "linger_rounds")
"""The settings of `[run]` that decide how long a run is observed. They do not change what happens
in it."""

_ROUND_BASED_PROTOCOLS = ("push", "pull", "push_pull", "topology_aware", "subnet_first", "rumor")
"""Protocols that act once per round and have no timers, so that a round may have any length."""
ENGINES_WITHOUT_NETWORK = ("rounds", "counts")
"""The names of the simulator's round-based models, which do not run a protocol's own code. They may
have too many hosts for a graph of the network to be built."""
_CHOSEN_CORE_MARKER = ', "core_is_chosen": true'
"""The part of a network's JSON that says that its core was chosen automatically. It is ignored when
networks are compared."""
_MAX_VALUE_CHARS = 40
"""The maximum length of a value in `settings`. A longer one is shortened, and gets a hash."""


@dataclass(frozen=True, eq=False)
class Conditions:
    """The conditions of one cell. Two are equal if `find_differences` finds none."""

    protocol: str = "push"
    options: Mapping[str, Any] = field(default_factory=dict)
    """All options of the protocol, including `fan_out`, `replacement` and `retention`."""
    topology: str = "two_subnets"
    parameters: Mapping[str, Any] = field(default_factory=dict)
    nodes: int = 2
    loss_ratio: float = 0.0
    """The setting `loss_ratio`. The resulting loss between two hosts is `path_loss`."""
    timing: str = "free"
    """"free" or "sync" for unsynchronised or synchronous rounds; empty for an external program."""
    run: RunSettings = field(default_factory=RunSettings)
    faults: tuple[Fault, ...] = ()
    network: str = ""
    """The network as JSON, if it came from a file."""
    overlay: str = ""
    """The edge list that says which nodes are neighbours; empty if there is none."""
    evidence: str = "emulated"
    """Whether the runs were "emulated" or "simulated"."""
    engine: str = ""
    """The round-based model that produced the runs; empty if the protocol's own code ran."""
    impairment_rule: int = rule_version.LATEST
    """The version of the rule by which several impairments of one link were combined. It changed
    between releases, so an older result may describe other links with the same settings."""
    has_old_core_rule: bool = False
    """Whether the result predates 2.0.0. Core routers that the user had named then also counted
    local packets as core load."""
    rounds_s: tuple[float, ...] = ()
    """The round lengths that the cell's runs used; empty for an external program without a gossip
    period."""
    link_use: LinkUse | None = None
    """How close the runs came to the links' rate and queue limits; None if that is not known."""
    protocol_source: str = ""
    """The name of a built-in protocol, or the path of a file; empty if that is not known."""
    dead_ratio: float | None = None
    """The setting `dead_ratio`, if given. Unless it is 0, one of `faults` kills the hosts."""
    counting_returns: frozenset[str] | None = None
    """The routers that have a counter for packets which they sent back into the core. Such packets
    pass the core twice, and the counter lets its load include them only once. None means all
    routers. Older results have no such counts, and neither do the switches of a script's Mininet
    `Topo`."""
    timers: tuple[Timer, ...] = ()
    """The protocol's known recurring timers, with the slowest first. Older results have none."""
    early_loads: Sequence[str] = ()
    """The places ("core", "link" or "router") where the protocol causes extra load while a message
    is still spreading. Saturated runs skip that phase, so they do not measure this load. Older
    results have none."""
    label: str | float | None = None
    """The name that a script has given to these conditions."""
    is_live: bool = False
    """Whether the runs come from a script or the interactive prompt."""
    source_host: str = ""
    """The host at which a script has started all multicasts of the cell; empty if there is none.
    It is not a setting, because runs from different sources share a cell."""
    result: str = ""
    """The name or timestamp of the stored result that contains the cell. It is set only if a plot
    shows several results."""
    sent_tcp: bool | None = None
    """Whether routers counted TCP packets of an external program; None if they counted nothing."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Conditions) and not find_differences([self, other])

    def __hash__(self) -> int:
        return hash((self.protocol, self.topology, self.nodes, self.loss_ratio, self.evidence))

    # The settings

    @cached_property
    def settings(self) -> Mapping[str, Any]:
        """Returns every setting under the name that users know, such as `check_ms` or `kill at_s`.
        If a name is ambiguous, it gets a prefix, as in `topology.fan_out`."""
        values: dict[str, Any] = {
            "evidence": self.evidence,
            "engine": self.engine,
            "protocol": self.protocol,
            "topology": self.topology,
            "nodes": self.nodes,
            "loss_ratio": self.loss_ratio,
            "timing": self.timing,
        }
        if self.label is not None:  # otherwise a user's option of this name needs no prefix
            values["label"] = self.label
        run = {each.name: getattr(self.run, each.name) for each in fields(self.run)}
        run |= {"round_s": self.run.round_s or "auto", "overlay": self.overlay}
        run |= {"sources": "one"} if self.run.sources == "1" else {}
        if self.evidence == "simulated":
            run["round_s"] = self.run.planned_round_s
        fault_fields = dict(_list_fault_fields(self))
        reserved_names = {*values, *run, *fault_fields, *(["result"] if self.result else [])}
        for name, value in self.options.items():
            values[f"protocol.{name}" if name in reserved_names else name] = value
        for name, value in {**networks.UNIMPAIRED, **self.parameters}.items():
            if (
                name in run and value == run[name]
            ):  # a script's results also list these as parameters
                continue
            is_ambiguous = name in reserved_names or name in self.options
            values[f"topology.{name}" if is_ambiguous else name] = value
        if (
            "grouping" not in self.parameters
        ):  # older results lack it, so use the default that they had
            # `grouping` is the topology's rule for grouping hosts into a hierarchy.
            values["grouping"] = "subnets" if self.topology == "fat_tree" else "levels"
        values["network"] = self.network and _make_digest(
            self.network.replace(_CHOSEN_CORE_MARKER, "")
        )
        if self.has_outdated_links:
            values["impairment_rule"] = self.impairment_rule
        other_faults = dead_ratio_fault.list_other_faults(self.faults, self.dead_ratio)
        values["faults"] = ", ".join(fault.kind for fault in other_faults)
        values |= fault_fields
        values |= {
            name: value for name, value in run.items() if name not in MEASUREMENT_EFFORT_SETTINGS
        }
        values = {name: _normalise_value(value) for name, value in values.items()}
        return values | ({"result": self.result} if self.result else {})  # never shortened

    @property
    def effective_settings(self) -> dict[str, Any]:
        """Returns the `settings` that can change the result of these runs."""
        return {name: value for name, value in self.settings.items() if self.is_affected_by(name)}

    @property
    def fault_settings(self) -> dict[str, Any]:
        """Returns the `settings` that are fields of faults."""
        return {name: self.settings[name] for name, _ in _list_fault_fields(self)}

    def is_affected_by(self, setting: str) -> bool:
        """Returns whether the setting of that name can change the result of this cell's runs."""
        match setting:
            case "round_s":
                return self._depends_on_round_length
            case "concurrent":  # only emulated runs share the links
                return self.evidence == "emulated" and self._runs_interfere
            case "clock":
                return self.evidence == "emulated"
            case "transport":
                return not self.is_program
            case "congestion_control":
                return self.is_program
            case "warmup_rounds":
                return self.run.kind == "saturated"
            case "horizon_rounds" | "linger_rounds":
                return self.run.kind != "saturated" and not self.run.duration_s
            case "interval_s":
                return self.run.messages > 1
        return setting in self.settings

    @cached_property
    def has_default_warm_up(self) -> bool:
        """Returns whether the runs are saturated, and `warmup_rounds` has a value that the testbed
        would choose: the default for their network, possibly plus the rounds that one of the
        protocol's timers needs to reach a steady state."""
        if self.run.kind != "saturated":
            return False
        default = 1
        if not self._has_plain_links:
            default = steady_state.compute_default_warm_up(self.graph, self.run)
        timer_warm_ups = (timer.warm_up_rounds(self.run.planned_round_s) for timer in self.timers)
        return self.run.warmup_rounds - default in (0, *timer_warm_ups)

    @cached_property
    def is_steady(self) -> bool:
        """Returns whether the load is known to be in a steady state, so that short saturated runs
        measure the same load as long ones."""
        protocol = self.protocol_source or self.protocol
        graph = None if self._has_plain_links else self.graph
        return steady_state.is_steady(protocol, self.options, self.run, graph)

    @property
    def may_have_timers(self) -> bool:
        """Returns whether the protocol may act less often than once per round."""
        return (self.protocol_source or self.protocol) not in _ROUND_BASED_PROTOCOLS

    @property
    def is_program(self) -> bool:
        """Returns whether the hosts ran an external program instead of agents."""
        return not self.timing

    @property
    def skips_idle_time(self) -> bool:
        """Returns whether the runs were emulated in virtual time."""
        return self.run.clock == "skip" and self.evidence == "emulated"

    @property
    def over_tcp(self) -> bool:
        """Returns whether the simulator's model of TCP carries the messages."""
        return self.run.transport == "tcp" and not self.is_program

    @property
    def _depends_on_round_length(self) -> bool:
        """Returns whether the length of a round matters, because some delay, rate or timer is given
        in seconds."""
        has_timed_fault = any(
            getattr(fault, each.name) and each.name.endswith(("_s", "seconds", "profile"))
            for fault in self.faults
            for each in fields(fault)
        )
        return bool(
            self.protocol not in _ROUND_BASED_PROTOCOLS
            # A setting in ms, such as `check_ms`, differs from its default.
            or self.run._waits()
            or self.over_tcp
            or self.run.sending_s()  # the time from a source's first multicast to its last
            or has_timed_fault
            # `turns` marks a kind of fault that switches on and off periodically.
            or any(fault.record.turns or fault.kind == "leave" for fault in self.faults)
            or self.has_delay_or_rate
        )

    # The network

    @cached_property
    def graph(self) -> Graph:
        """Returns the network. A large one takes seconds to build, and the other properties avoid
        that."""
        names = ("network", "topology", "parameters", "nodes", "loss_ratio", "impairment_rule")
        cell = {name: getattr(self, name) for name in (*names, "has_old_core_rule")}
        return networks.rebuild_graph(cell)

    @property
    def has_outdated_links(self) -> bool:
        """Returns whether an older version built this network, and today's rules would build a
        different one from the same settings, or reject them."""
        if self.impairment_rule == rule_version.LATEST:
            return False
        if self.loss_ratio and self.replaces_loss(is_live=False):
            return True
        if self.network or (self._has_plain_links and not self.parameters.get("weights")):
            return False
        try:
            return self.graph != replace(self, impairment_rule=rule_version.LATEST).graph
        except GraphError:
            return True

    @cached_property
    def _has_plain_links(self) -> bool:
        """Returns whether `loss_ratio` is known to be the only impairment, without a graph."""
        return networks.has_plain_links(self.parameters, self.network)

    @cached_property
    def impairments(self) -> frozenset[Impairment]:
        """Returns the different impairments of all links, including the hosts' links."""
        if self._has_plain_links:
            return frozenset({PERFECT, Impairment(loss_ratio=self.loss_ratio)})
        return frozenset(self.graph.impairments())

    @cached_property
    def subnet_sizes(self) -> tuple[int, ...]:
        """Returns the number of hosts in each subnet. For a round-based model, any topology but
        `two_subnets` counts as one subnet."""
        if self.topology == "two_subnets" and not (self.network or "weights" in self.parameters):
            return tuple(sizes(self.nodes, self.parameters.get("hosts_per_subnet"), 2))
        if self.engine:
            return (self.nodes,)
        return tuple(len(self.graph.span(subnet.name)) for subnet in self.graph.subnets)

    @cached_property
    def has_one_level(self) -> bool:
        """Returns whether the hierarchy is flat: a node belongs only to its subnet and to the whole
        network."""
        if self.engine or (self.topology == "two_subnets" and not self.network):
            return True
        spans = [self.graph.span(subnet.name) for subnet in self.graph.subnets]
        return all(len(self.graph.groups(span[0])) <= 2 for span in spans)

    @cached_property
    def has_central_core(self) -> bool:
        """Returns whether one core router gets all packets between subnets, and no others."""
        named_core, _ = split_core(self.parameters.get("core", ""))
        if self.topology == "two_subnets" and not (self.network or named_core):
            return True
        if self.engine or len(self.graph.cores) != 1 or not self.graph.follows_tree:
            return False
        graph, (core,) = self.graph, self.graph.cores
        subnet_routers = [subnet.router for subnet in graph.subnets]
        if core in subnet_routers or len(subnet_routers) < 2:
            return False
        # `span` returns the nodes of a subnet.
        first_hosts = [graph.span(subnet.name)[0] for subnet in graph.subnets]
        paths = {
            graph.path(first, first_hosts[index - 1]) for index, first in enumerate(first_hosts)
        }
        core_neighbours = {path[path.index(core) - 1] for path in paths if core in path}
        return len(core_neighbours) == len(subnet_routers)

    @cached_property
    def path_loss(self) -> tuple[float, float]:
        """Returns the smallest and the largest fraction of the packets that links lose between two
        hosts."""
        if self._has_plain_links:
            return self.loss_ratio, self.loss_ratio
        return networks.compute_loss_range(self.graph)

    @property
    def uniform_loss(self) -> float | None:
        """Returns the loss of every path; None if paths differ."""
        low, high = self.path_loss
        if math.isclose(low, self.loss_ratio) and math.isclose(high, self.loss_ratio):
            return self.loss_ratio
        return high if math.isclose(low, high) else None

    @cached_property
    def loses_only_at_receivers(self) -> bool:
        """Returns whether packets are lost only on the last link to a host. Then routers count
        every packet, and the receivers of a multicast lose it independently."""
        if self._has_plain_links:
            return True
        directions = [host.send for host in self.graph.hosts]
        directions += [direction for link in self.graph.links for direction in (link.up, link.down)]
        return not any(direction.loss_ratio for direction in directions)

    @cached_property
    def compute_core_fractions(self) -> tuple[float, ...]:
        """Returns, for each subnet, the fraction of its packets to other subnets that reaches the
        core router. This needs `has_central_core`."""
        if self.loses_only_at_receivers:
            return (1.0,) * len(self.subnet_sizes)
        return networks.compute_shares_reaching_core(self.graph)

    @cached_property
    def delay_ms(self) -> tuple[float, float]:
        """Returns the smallest and the largest one-way delay between two hosts, including jitter.
        It excludes queueing, and the time that a node spends validating a payload (`check_ms`).
        """
        if not impairment_effects.any_has_effect(self.impairments, "delays"):
            return 0.0, 0.0
        return networks.compute_delay_range_ms(self.graph)

    @property
    def longest_delay_ms(self) -> float:
        return self.delay_ms[1]

    @property
    def has_delay_or_rate(self) -> bool:
        """Returns whether links take time, so that results depend on the length of a round."""
        return impairment_effects.any_has_effect(self.impairments, "delays", "throttles")

    @property
    def has_bursts(self) -> bool:
        return any(
            impairment.burst_packets and impairment.loss_ratio for impairment in self.impairments
        )

    @property
    def corrupts(self) -> bool:
        return impairment_effects.any_has_effect(self.impairments, "corrupts")

    @property
    def duplicates(self) -> bool:
        return impairment_effects.any_has_effect(self.impairments, "copies")

    @property
    def has_queues(self) -> bool:
        """Returns whether any link has a rate limit or a queue limit."""
        return impairment_effects.any_has_effect(self.impairments, *impairment_effects.QUEUES)

    @property
    def queueing_ms(self) -> float:
        """Returns the delay that rate-limited links add to a message; 0 if it is not known. In
        synchronous rounds, all messages of a round wait together."""
        if (use := self.link_use) is None:
            return 0.0
        waiting_ms = 1000 * use.busy_ratio * min(self.rounds_s) if self.timing == "sync" else 0.0
        return use.transmission_ms + waiting_ms

    @property
    def may_overflow(self) -> bool:
        """Returns whether a full queue may have dropped a packet."""
        limited = impairment_effects.any_has_effect(self.impairments, "overflows")
        use = self.link_use
        return limited and (use is None or use.may_overflow or use.busy_ratio >= 1)

    @property
    def may_lose_in_queues(self) -> bool:
        """Like `may_overflow`, but False in virtual time, which ignores the limits of queues."""
        return self.may_overflow and not self.skips_idle_time

    @property
    def _runs_interfere(self) -> bool:
        """Returns whether concurrent runs on the same links change each other's result, as with
        large messages, or with links on which a packet's fate depends on earlier packets (queues,
        or loss in bursts)."""
        return (
            self.run.payload_bytes > MAX_SMALL
            or impairment_effects.any_has_effect(self.impairments, *impairment_effects.STATE)
            or any(_has_weather_effect(fault, *impairment_effects.STATE) for fault in self.faults)
        )

    @property
    def other_link_losses(self) -> list[str]:
        """Returns the causes of loss on an idle link that `path_loss` leaves out, such as
        "corruption"."""
        names = impairment_effects.list_used_fields(self.impairments, "loses")
        return [impairment_effects.FIELDS[name].words for name in names if name != "loss_ratio"]

    @property
    def packets_per_message(self) -> int:
        """Returns the number of packets in a message with one payload. If any of them is lost, so
        is the message."""
        return packets(wire_bytes(self.run.payload_bytes))

    @property
    def lossy_faults(self) -> tuple[Fault, ...]:
        """Returns the faults that lose packets on their way, such as `loss`, `drop` and
        `partition`."""
        return tuple(
            fault
            for fault in self.faults
            # `record` describes the kind of fault.
            if not fault.record.ends_other_faults
            and (fault.record.acts_on_packets or "drop" in fault.record.steps)
            if not _only_delays(fault)
        )

    def replaces_loss(self, *, is_live: bool) -> bool:
        """Returns whether a fault overrides `loss_ratio` instead of adding to it. It does in a
        script's network (`is_live`), and for a `weather` fault in results of older versions."""
        rows = (row for fault in self.faults for row in fault.profile or ())
        by_weather = any("loss_ratio" in dict(row.fields) for row in rows)
        if is_live:
            return by_weather or any(fault.kind == "loss" for fault in self.faults)
        return by_weather and self.impairment_rule < rule_version.ADDED_LOSS

    @property
    def has_other_losses(self) -> bool:
        """Returns whether there is a cause of loss that `path_loss` leaves out."""
        return bool(self.other_link_losses or self.may_lose_in_queues or self.lossy_faults)

    @property
    def loses_packets(self) -> bool:
        """Returns whether anything may lose a packet: a link, corruption, a full queue, or a
        fault."""
        return bool(self.path_loss[1]) or self.has_other_losses


def find_differences(
    cells: Sequence[Conditions], ignore: Collection[str] = ()
) -> dict[str, list[Any]]:
    """Returns the settings in which cells differ, except any in `ignore`, with each cell's value.
    The value is None if a cell has no such setting."""
    if len({cell.dead_ratio is None for cell in cells}) > 1:  # compare dead hosts as faults
        cells = [replace(cell, dead_ratio=None) for cell in cells]
    differing = {}
    for name in dict.fromkeys(name for cell in cells for name in cell.settings):
        values = [cell.settings.get(name) for cell in cells]
        differ = name not in ignore and any(value != values[0] for value in values)
        if differ and any(cell.is_affected_by(name) for cell in cells):
            differing[name] = values
    if "warmup_rounds" in differing and all(cell.has_default_warm_up for cell in cells):
        del differing["warmup_rounds"]
    return differing


def _only_delays(fault: Fault) -> bool:
    """Returns whether a fault is of the kind `weather` (link conditions that change over time) and
    loses no packet."""
    return bool(fault.profile) and not _has_weather_effect(fault, "loses", "overflows")


def _has_weather_effect(fault: Fault, *effects: Effect) -> bool:
    names = impairment_effects.list_fields(*effects)
    return any(value for row in fault.profile or () for name, value in row.fields if name in names)


def _list_fault_fields(cell: Conditions) -> Iterator[tuple[str, Any]]:
    """Yields the name and value of each field of the faults. Several faults of one kind are
    numbered from 1. `dead_ratio` replaces all fields of the fault that it creates."""
    if cell.dead_ratio is not None:
        yield dead_ratio_fault.KEY, cell.dead_ratio
    faults = dead_ratio_fault.list_other_faults(cell.faults, cell.dead_ratio)
    kinds = [fault.kind for fault in faults]
    for index, fault in enumerate(faults):
        several = kinds.count(fault.kind) > 1
        number = f" {kinds[: index + 1].count(fault.kind)}" if several else ""
        for each in fields(fault):
            if each.name != "kind" and (value := getattr(fault, each.name)) is not None:
                yield f"{fault.kind}{number} {each.name}", value


def _normalise_value(value: Any) -> Any:
    """Returns a setting's value in a form that is hashable and short enough to print."""
    if isinstance(value, list | tuple):
        value = json.dumps(value, default=repr, separators=(",", ":"))
    if isinstance(value, str) and len(value) > _MAX_VALUE_CHARS:
        return f"{value[: _MAX_VALUE_CHARS // 2]}... {_make_digest(value)}"
    return value


def _make_digest(text: str) -> str:
    return f"#{hashlib.sha256(text.encode()).hexdigest()[:6]}"
