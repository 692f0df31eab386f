"""Defines `Assumption`, a condition that a prediction requires, and the common assumptions.

A claim, a prediction or a remark in a plot applies only to cells in which all its assumptions hold.
Otherwise `unmet` names the first that fails.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from testbed import spelling
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.loss_text import describe_loss
from testbed.analysis.queries.networks import UNIMPAIRED
from testbed.experiment.settings import MOST_PAYLOAD
from topologies.graph import PERFECT, Impairment
from topologies.links import impairment_effects
from topologies.parameters.setting_names import impairs_level
lazy from testbed.analysis.queries.load.link_utilization import LinkUse


@dataclass(frozen=True)
class Assumption:
    """A condition that a prediction needs."""

    text: str
    """It continues "The prediction assumes that"."""
    holds: Callable[[Conditions], bool]
    instead: Callable[[Conditions], str] | None = None
    """What a cell has if it does not hold, in a few words."""
    if_unfinished: bool = False
    """Whether a claim needs it only in cells in which a run ended before all nodes were reached."""
    broken_by: Sequence[str] | Callable[[Conditions], Sequence[str]] = ()
    """The fields of a link's `Impairment` that can make it fail, for `remedy`."""

    def failure(self, cell: Conditions) -> str:
        """Returns "assumes that ... (here: ...)" for a cell in which the assumption does not
        hold."""
        return f"assumes that {self.text}{self.describe_instead(cell)}"

    def describe_instead(self, cell: Conditions) -> str:
        """Returns " (here: ...)" with what such a cell has instead; "" if that is not known."""
        return f" (here: {self.instead(cell)})" if self.instead else ""

    def remedy(self, cell: Conditions) -> str:
        """Says which settings of links to remove so that the assumption holds, such as "remove
        rate_mbit from access". Empty if the cell sets none of the fields in `broken_by`, or only a
        `loss_ratio` that the assumption allows."""
        fields = self.broken_by(cell) if callable(self.broken_by) else self.broken_by
        plain = (PERFECT, Impairment(loss_ratio=cell.loss_ratio))
        used = [
            name
            for name in fields
            if {getattr(link, name) for link in cell.impairments}
            - {getattr(link, name) for link in plain}
        ]
        steps = [_describe_removal(name, cell) for name in used]
        if "loss_ratio" in fields and not self.holds(Conditions(loss_ratio=cell.loss_ratio)):
            steps.insert(0, "remove loss_ratio")
        return " and ".join(dict.fromkeys(steps))


def _describe_removal(impairment: str, cell: Conditions) -> str:
    """Says how the user can remove an impairment from a cell's links. An impairment comes from a
    setting of its own (`core_delay_ms`), from a setting that lists impairments (`access`), or from
    the topology."""
    given = {name: value for name in UNIMPAIRED if (value := cell.parameters.get(name))}
    given |= {name: text for name, text in cell.parameters.items() if impairs_level(name, text)}
    steps = [f"remove {name}" for name in given if name.endswith(impairment)]
    if lists := [name for name, value in given.items() if impairment in str(value)]:
        steps.append(f"remove {impairment} from {' and '.join(lists)}")
    word = spelling.spell_link_field(impairment, cell.parameters)
    return " and ".join(steps) or f"remove {word} from the links of {cell.topology}"


def hold(assumptions: Iterable[Assumption], cells: Iterable[Conditions]) -> bool:
    """Whether all these assumptions hold in all these cells, and no cell runs over TCP."""
    return not unmet(assumptions, cells)


def unmet(assumptions: Iterable[Assumption], cells: Iterable[Conditions]) -> str:
    """Describes the first assumption that fails in one of the cells; "" if all hold. An assumption
    is tested only if all earlier assumptions hold. The first is always that messages are datagrams.

    Example: "assumes that no packets are lost (here: loss 20%)".
    """
    cells, assumptions = list(cells), (DATAGRAMS, *assumptions)
    failed = (each.failure(cell) for each in assumptions for cell in cells if not each.holds(cell))
    return next(failed, "")


def setting(name: str, *allowed: Any, text: str = "") -> Assumption:
    """Returns the assumption that a setting has one of these values. It also holds for a protocol
    without such an option."""
    return Assumption(
        text or f"{name} is {' or '.join(map(_format_value, allowed))}",
        lambda cell: cell.settings.get(name) in (*allowed, None, ""),
        lambda cell: f"{name} = {_format_value(cell.settings[name])}",
    )


def at_least(name: str, lowest: float) -> Assumption:
    """Returns the assumption that a setting is at least `lowest`. It holds for a protocol without
    such an option."""
    return Assumption(
        f"{name} is at least {lowest:g}",
        lambda cell: cell.settings.get(name, lowest) >= lowest,
        lambda cell: f"{name} = {cell.settings[name]:g}",
    )


def loss_up_to(ratio: float) -> Assumption:
    """Returns the assumption that no path loses more than this share of its packets."""
    return Assumption(
        f"no path loses more than {ratio:.0%}",
        lambda cell: cell.path_loss[1] <= ratio,
        _describe_loss,
    )


def delay_up_to(ms: float) -> Assumption:
    """Returns the assumption that a message takes at most `ms`, including `check_ms` and queues. It
    is for protocols whose timers are in seconds."""
    return Assumption(
        f"a message takes at most {ms:g} ms",
        lambda cell: _max_latency_ms(cell) <= ms,
        _describe_latency,
        broken_by=_list_delaying_fields,
    )


def watched(*, rounds: float = 0, seconds: float = 0) -> Assumption:
    """Returns the assumption that an unfinished run is observed for at least so many `rounds` or
    `seconds` after its last multicast."""
    return Assumption(
        f"a run has {f'{rounds:g} rounds' if rounds else f'{seconds:g} s'} to finish",
        lambda cell: (
            cell.run.horizon_rounds >= max(rounds, seconds / cell.run.planned_round_s - 1e-9)
        ),
        _describe_horizon,
        if_unfinished=True,
    )


def faults_end(rounds: float) -> Assumption:
    """Returns the assumption that every fault has a fixed time, and ends at least so many rounds
    before the horizon."""

    def end_in_time(cell: Conditions) -> bool:
        round_s = cell.run.planned_round_s
        last_s = cell.run.sending_s() + (cell.run.horizon_rounds - rounds) * round_s
        return all(
            _convert_to_seconds(fault.at_s, fault.at_round, round_s)
            + _convert_to_seconds(fault.for_s, fault.for_rounds, round_s)
            <= last_s
            for fault in cell.faults
        )

    return Assumption(f"faults end {rounds:g} rounds before the horizon", end_in_time)


def _convert_to_seconds(seconds: float | None, rounds: float | None, round_s: float) -> float:
    if seconds is not None:
        return seconds
    return math.inf if rounds is None else rounds * round_s


def rounds_needed(cell: Conditions) -> float:
    """The rounds after which gossip that never stops has reached every node, in all but about one
    of 1,000 runs.

    With r messages that arrive for each node and round, the infected grow by the factor 1 + r, and
    then the others fall by e^-r [Pittel 1987]. Each hop also waits for the longest delay. For 256
    nodes and r = 2, that is 11.3 rounds. Faults are taken to kill half of the nodes, and choice by
    topology to take that time once for each level of groups.
    """
    arrives = (1 - cell.path_loss[1]) ** cell.packets_per_message / (2 if cell.faults else 1)
    rate, log = arrives * cell.options.get("fan_out", 2), math.log(cell.nodes)
    if rate <= 0:
        return math.inf
    rounds = log / math.log1p(rate) + (log + math.log(1000)) / rate
    waits = math.log2(cell.nodes) * _max_latency_ms(cell) / (1000 * cell.run.planned_round_s)
    uses_topology = cell.protocol in ("topology_aware", "subnet_first")
    return float(rounds + waits) * (_count_group_levels(cell) if uses_topology else 1)


def _count_group_levels(cell: Conditions) -> int:
    if cell.has_one_level:
        return 2
    return max(len(cell.graph.groups(senders[0])) for senders in cell.graph.sender_groups)


def _describe_horizon(cell: Conditions) -> str:
    return f"runs did not finish with horizon_rounds = {cell.run.horizon_rounds}"


def only_faults(*kinds: str) -> Assumption:
    """Returns the assumption that all faults are of these kinds. Without kinds, it allows none."""
    return Assumption(
        f"the only kind of fault is {' or '.join(kinds)}" if kinds else "there are no faults",
        lambda cell: all(fault.kind in kinds for fault in cell.faults),
        lambda cell: next(fault.kind for fault in cell.faults if fault.kind not in kinds),
    )


def _format_value(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _describe_loss(cell: Conditions) -> str:
    return describe_loss([cell])


def _describe_dead_links(cell: Conditions) -> str:
    links = () if cell.engine else cell.graph.links
    dead = [link for link in links if 1 in (link.up.loss_ratio, link.down.loss_ratio)]
    if not dead:
        return _describe_loss(cell)
    more = f" and {len(dead) - 1} more" if len(dead) > 1 else ""
    return f"100% loss on the link {dead[0].upper}-{dead[0].lower}{more}"


def _max_latency_ms(cell: Conditions) -> float:
    return cell.longest_delay_ms + cell.run.check_ms + cell.queueing_ms


def _list_delaying_fields(cell: Conditions) -> tuple[str, ...]:
    """Returns the fields of `Impairment` that can delay a cell's messages. A rate counts only if it
    makes more than a tenth of the delay."""
    by_rate = cell.queueing_ms > _max_latency_ms(cell) / 10
    return (
        impairment_effects.list_fields("delays", "throttles")
        if by_rate
        else impairment_effects.list_fields("delays")
    )


def _list_overloading_fields(cell: Conditions) -> tuple[str, ...]:
    if (use := cell.link_use) is None:
        return _QUEUES
    return impairment_effects.list_fields(
        "throttles" if use.busy_ratio > _MAX_BUSY else "overflows"
    )


def _has_spare_capacity(cell: Conditions) -> bool:
    if (use := cell.link_use) is None:
        return not cell.has_queues
    return not describe_lack_of_capacity(use)


def _describe_link_use(cell: Conditions) -> str:
    if (use := cell.link_use) is None:
        return "links have rate or queue limits, and their utilization is unknown"
    return describe_lack_of_capacity(use)


def describe_lack_of_capacity(use: LinkUse) -> str:
    """Returns why this use of the links violates `SPARE_CAPACITY`; empty if it does not."""
    if use.busy_ratio > _MAX_BUSY:
        return f"the busiest round needs up to {use.busy_ratio:.0%} of a link's rate"
    return "the packets of a round may not fit into a queue" if use.may_overflow else ""


def _describe_latency(cell: Conditions) -> str:
    by_rate = "rate_mbit" in _list_delaying_fields(cell)
    parts = [
        *([f"a delay of up to {cell.longest_delay_ms:.4g} ms"] if cell.longest_delay_ms else []),
        *([f"{cell.queueing_ms:.3g} ms on rate-limited links"] if by_rate else []),
        *([f"check_ms = {cell.run.check_ms:g}"] if cell.run.check_ms else []),
    ]
    return f"{' and '.join(parts)}, rounds of {1000 * cell.run.planned_round_s:g} ms"


def _describe_subnet_sizes(cell: Conditions) -> str:
    smallest, largest = min(cell.subnet_sizes), max(cell.subnet_sizes)
    hosts = " to ".join(map(str, dict.fromkeys((smallest, largest))))
    return f"{cell.topology}, subnets of {hosts} hosts"


def _describe_subnet_count(cell: Conditions) -> str:
    number = len(cell.subnet_sizes)
    return f"{cell.topology}, {number} subnet{'s' if number != 1 else ''}"


NEGLIGIBLE = 0.02
"""The longest negligible delay, as a share of a round. A multicast takes about one hop a round, so
its time grows by about this share. The narrowest margin of a time is several times as wide."""

_MAX_BUSY = 0.5
"""The largest share of a round in which a link may be sending. Up to there, a packet waits on
average for half of another packet at most (the M/D/1 queue), and every queue empties in each round.
"""

_LOSSES = impairment_effects.list_fields("loses")
_QUEUES = impairment_effects.list_fields(*impairment_effects.QUEUES)

DATAGRAMS = Assumption(
    "messages are datagrams", lambda cell: not cell.over_tcp, lambda cell: "transport = tcp"
)
"""Every prediction assumes this: none knows of retransmissions and ACKs."""
NO_FAULTS = only_faults()
NO_LOSS = Assumption(
    "no packets are lost", lambda cell: not cell.loses_packets, _describe_loss, broken_by=_LOSSES
)
NO_LOSS_ON_LINKS = Assumption(
    "links are lossless",
    lambda cell: not (cell.path_loss[1] or cell.other_link_losses),
    _describe_loss,
    broken_by=_LOSSES,
)
"""Faults may still lose packets."""
UNIFORM_LOSS = Assumption(
    "every path loses a fraction loss_ratio of its packets, each independently",
    lambda cell: (
        cell.uniform_loss == cell.loss_ratio and not (cell.has_bursts or cell.other_link_losses)
    ),
    _describe_loss,
    broken_by=_LOSSES,
)
"""It says nothing of faults and queues."""
LOSS_AFTER_CORE = Assumption(
    "packets are lost only on the link into their receiver",
    lambda cell: cell.loses_only_at_receivers and not cell.other_link_losses,
    _describe_loss,
)
"""So routers count all packets, and no two receivers of a multicast share a loss."""
NO_CORRUPTION = Assumption(
    "links corrupt no packets, and lose them only by loss_ratio",
    lambda cell: not (cell.corrupts or cell.other_link_losses),
    broken_by=tuple(
        each for each in impairment_effects.list_fields("corrupts", "loses") if each != "loss_ratio"
    ),
)
"""The references and `CONNECTED` read only `loss_ratio`, so this also covers a new kind of loss."""
NO_DUPLICATES = Assumption(
    "no link duplicates packets",
    lambda cell: not cell.duplicates,
    broken_by=impairment_effects.list_fields("copies"),
)
NO_QUEUES = Assumption(
    "no link has a rate limit or a limited queue",
    lambda cell: not cell.has_queues,
    broken_by=_QUEUES,
)
"""For protocols that send in bursts, or whose timers are shorter than a round."""
SPARE_CAPACITY = Assumption(
    f"no link is busy for more than {_MAX_BUSY:.0%} of a round, and no queue overflows",
    _has_spare_capacity,
    _describe_link_use,
    broken_by=_list_overloading_fields,
)
NO_BURSTS = Assumption(
    "packets are lost independently",
    lambda cell: not cell.has_bursts,
    _describe_loss,
    broken_by=("burst_packets",),
)
CONNECTED = Assumption(
    "no path has 100% loss",
    lambda cell: cell.path_loss[1] < 1,
    _describe_dead_links,
    broken_by=("loss_ratio",),
)
ONE_PACKET = Assumption(
    "a message fits in one packet",
    lambda cell: cell.run.payload_bytes <= MOST_PAYLOAD,
    lambda cell: f"payload_bytes = {cell.run.payload_bytes}, above {MOST_PAYLOAD}",
)
WHOLE_MESSAGES = Assumption(
    "a message fits in one packet, or links are lossless",
    lambda cell: ONE_PACKET.holds(cell) or not cell.path_loss[1],
    ONE_PACKET.instead,
)
"""So messages are lost as often as packets."""
NEGLIGIBLE_DELAY = Assumption(
    f"a message takes at most {NEGLIGIBLE:.0%} of a round",
    lambda cell: _max_latency_ms(cell) <= 1000 * NEGLIGIBLE * cell.run.planned_round_s,
    _describe_latency,
    broken_by=_list_delaying_fields,
)
DELAY_WITHIN_ROUND = Assumption(
    "a message takes at most half a round",
    lambda cell: _max_latency_ms(cell) <= 500 * cell.run.planned_round_s,
    _describe_latency,
    broken_by=_list_delaying_fields,
)
EQUAL_DELAYS = Assumption(
    "all paths have the same delay, above 0 and without jitter",
    lambda cell: (
        math.isclose(*cell.delay_ms)
        and cell.delay_ms[0] > 0
        and not impairment_effects.any_has_effect(cell.impairments, "reorders")
    ),
    lambda cell: f"{cell.delay_ms[0]:.4g} to {cell.delay_ms[1]:.4g} ms",
)
LONG_HORIZON = Assumption(
    "a run has enough time to finish",
    lambda cell: cell.run.horizon_rounds >= rounds_needed(cell),
    lambda cell: f"{_describe_horizon(cell)}, and may need {rounds_needed(cell) + 0.5:.0f}",
    if_unfinished=True,
)
"""Only then does a run that missed a node speak against the protocol."""
FREE_TIMING = setting("timing", "free", text="timers are not synchronised")
SYNC_TIMING = setting("timing", "sync", text="rounds are synchronous")
WITH_REPLACEMENT = setting("replacement", True, text="targets are drawn with replacement")
WIRED = Assumption(
    "a packet to the group goes to all hosts",
    lambda cell: cell.topology == "two_subnets" or not cell.graph.near,
    lambda cell: f"the radio field {cell.topology}",
)
KEEP_GOSSIPING = setting("retention", "forever", text="hosts never stop gossiping")
EQUAL_SUBNETS = Assumption(
    "there is one level of subnets, of equal size",
    lambda cell: max(cell.subnet_sizes) - min(cell.subnet_sizes) <= 1 and cell.has_one_level,
    _describe_subnet_sizes,
)
"""If the hosts cannot be divided evenly, subnets differ by one."""
TWO_SUBNETS = Assumption(
    "one core router joins two subnets",
    lambda cell: len(cell.subnet_sizes) == 2 and cell.has_central_core,
    _describe_subnet_count,
)

INSTANT = (SPARE_CAPACITY, NEGLIGIBLE_DELAY)
"""A message arrives at once, if it arrives."""
LOSS_RATIO_ONLY = (UNIFORM_LOSS, WHOLE_MESSAGES, NO_DUPLICATES, *INSTANT)
"""The network of the models: a message is lost with the probability `loss_ratio`, or else arrives
once and at once. It says nothing of faults."""
UNDISTURBED = (NO_FAULTS, NO_LOSS, NO_DUPLICATES, *INSTANT)
"""Every message arrives once and at once."""
CLEAN_LINKS = (NO_LOSS_ON_LINKS, NO_DUPLICATES, NO_QUEUES)
"""Links only delay packets. It says nothing of faults."""
SPREADS_TO_ALL = (
    *(KEEP_GOSSIPING, NO_FAULTS, CONNECTED, NO_BURSTS, NO_CORRUPTION, SPARE_CAPACITY),
    LONG_HORIZON,
)
"""Enough for a time of O(log N): loss and delay, wherever they are, add only a factor."""
IN_STEP = (
    SYNC_TIMING,
    KEEP_GOSSIPING,
    setting("exchange", "two_way"),
    setting("termination", "none"),
    *UNDISTURBED,
    LONG_HORIZON,
)
"""The exact chains of push, pull and push-pull."""
SATURATED = (
    setting("kind", "saturated"),
    *(KEEP_GOSSIPING, NO_FAULTS, ONE_PACKET, NO_DUPLICATES, NO_CORRUPTION, SPARE_CAPACITY),
    Assumption(
        "the first packets arrive within the warm-up",
        lambda cell: (
            cell.longest_delay_ms
            <= 1000 * max(cell.run.warmup_rounds, NEGLIGIBLE) * cell.run.planned_round_s
        ),
        _describe_latency,
    ),
)
"""Every node sends b packets in each measured round. It says nothing of loss."""
KNOWN_CORE_LOAD = (
    *(TWO_SUBNETS, EQUAL_SUBNETS, *SATURATED),
    Assumption(
        "links before the core lose packets independently, and not all of them",
        lambda cell: (
            cell.loses_only_at_receivers
            or (all(cell.compute_core_fractions) and not cell.has_bursts)
        ),
        _describe_loss,
    ),
)
"""The formulas for two equal subnets give the core's load, with
`Conditions.compute_core_fractions`."""
