"""The impairments of links: of one direction of one link, and of all links of a topology.

The model is that of sch_netem, so a field means the same to each backend and to the simulator. A
packet may first be lost, then copied and corrupted. Then it waits for its delay and jitter;
reordered packets do not wait. With a rate, the link is a queue: each packet needs time for its
bytes, and starts after the packet before it.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, fields
from typing import Any, Literal, get_args

from agents.options import suggest_names
from topologies.links.impairment_field import collect_declarations, declare
from topologies.links.percent import read_percentages
from topologies.model.errors import GraphError

Distribution = Literal["uniform", "normal", "pareto"]
LossKind = Literal["end_to_end", "per_link"]


@dataclass(frozen=True, slots=True)
class Impairment:
    """The impairment of one direction of one link. By default there is none.

    Ratios are fractions of packets, from 0 to 1 (a loss of 1 is a dead link). Raises GraphError if
    a value is out of range or NaN, or if a field requires another field that is not set.
    """

    loss_ratio: float = declare(0.0, "loses", low=0, high=1, words="loss", amount="{}% loss")
    """The long-run average loss, with or without bursts."""
    burst_packets: float | None = declare(
        None, "correlates", low=1, words="bursts of loss", refines="loss_ratio"
    )
    """The mean length of a loss burst in packets (the bad state of the Gilbert-Elliott model). With
    None, packets are lost independently."""
    bad_loss_ratio: float = declare(1.0, low=0, high=1, refines="loss_ratio")
    """The loss probability during a burst."""
    good_loss_ratio: float = declare(0.0, low=0, high=1, refines="loss_ratio")
    """The loss probability between bursts."""
    delay_ms: float = declare(0.0, "delays", low=0, words="delay", amount="{} ms delay")
    """The one-way delay."""
    jitter_ms: float = declare(
        0.0, "delays", "reorders", low=0, words="jitter", amount="{} ms jitter"
    )
    """The half-width of uniform jitter, or the standard deviation of the other distributions."""
    jitter_distribution: Distribution = declare(  # noqa: RUF009
        "uniform", kind=str, choices=get_args(Distribution), refines="jitter_ms"
    )
    """`uniform`, `normal` or `pareto` (with shape 3). The last two are truncated at 4 standard
    deviations, which lowers the mean of `pareto` by 0.023 standard deviations."""
    jitter_correlation: float = declare(
        0.0, "correlates", words="correlated jitter", refines="jitter_ms"
    )
    """The correlation between the jitter of successive packets, measured on normal scores. It does
    not change the distribution."""
    reorder_ratio: float = declare(
        0.0, "reorders", low=0, high=1, words="reordering", amount="{}% reordering"
    )
    """The fraction of packets that bypass the delay and jitter, and so overtake other packets."""
    duplicate_ratio: float = declare(
        0.0, "copies", low=0, high=1, words="duplicates", amount="{}% duplicates"
    )
    """The fraction of packets that are duplicated. Each copy has its own delay. As in netem, loss
    never removes both copies."""
    corrupt_ratio: float = declare(
        0.0, "corrupts", "loses", low=0, high=1, words="corruption", amount="{}% corruption"
    )
    """The fraction of packets in which one bit is flipped."""
    rate_mbit: float | None = declare(None, "throttles", words="rates", amount="{} Mbit/s")
    """The link rate, counting each IP packet plus a 14-byte Ethernet header. None means no limit.
    Jitter does not reorder packets on a rate-limited link."""
    queue_packets: int | None = declare(
        None, "overflows", kind=int, low=1, words="queues", amount="a queue of {} packets"
    )
    """The maximum number of packets on the link, including those being delayed. Further packets are
    dropped. None means no limit."""

    def __post_init__(self) -> None:
        for info in _DOMAINS.values():
            value = getattr(self, info.name)
            if value is None and info.name in _MAY_LACK:
                continue
            if not info.accepts(value):
                hint = "; 0.5 means 50% of the packets" if info.name.endswith("_ratio") else ""
                raise GraphError(info.refusal(value) + hint)
            if value == math.inf:
                raise GraphError(f"{info.name} = inf: give a finite number")
        if self.rate_mbit is not None and self.rate_mbit <= 0:
            raise GraphError(f"rate_mbit = {self.rate_mbit}: use a positive rate, or none")
        if not 0 <= self.jitter_correlation < 1:
            raise GraphError(
                f"jitter_correlation = {self.jitter_correlation}: must be at least 0 and less "
                "than 1"
            )
        self._check_dependent_fields()
        if self.burst_packets is not None:
            self._check_burst(self.burst_packets)

    def _check_dependent_fields(self) -> None:
        if self.reorder_ratio and not self.delay_ms:
            raise GraphError(
                f"reorder_ratio = {self.reorder_ratio}: packets cannot be reordered without a "
                "delay; set delay_ms"
            )
        shaped = self.jitter_correlation or self.jitter_distribution != "uniform"
        if shaped and not self.jitter_ms:
            raise GraphError(
                "jitter_distribution, jitter_correlation: have no effect without jitter_ms; set "
                "jitter_ms"
            )
        if self.burst_packets is None and (self.bad_loss_ratio, self.good_loss_ratio) != (1.0, 0.0):
            raise GraphError(
                "bad_loss_ratio, good_loss_ratio: have no effect without burst_packets; set "
                "burst_packets"
            )

    def _check_burst(self, burst_packets: float) -> None:
        if not self.good_loss_ratio <= self.loss_ratio < self.bad_loss_ratio:
            raise GraphError(
                f"loss_ratio = {self.loss_ratio}: this is the average over the good and bad "
                f"states; it must be at least good_loss_ratio = {self.good_loss_ratio} and less "
                f"than bad_loss_ratio = {self.bad_loss_ratio}"
            )
        worsens = self.transition_probabilities[0]
        if worsens > 1:
            raise GraphError(
                f"loss_ratio = {self.loss_ratio}, burst_packets = {burst_packets}: bursts this "
                "short cannot produce this much loss; increase burst_packets"
            )

    @property
    def transition_probabilities(self) -> tuple[float, float]:
        """The per-packet probabilities of entering and of leaving the bad state (a loss burst).

        For example, a loss of 0.2 in bursts of 4 gives (0.0625, 0.25), so the link is in the bad
        state a fifth of the time.
        """
        assert self.burst_packets is not None
        bad = (self.loss_ratio - self.good_loss_ratio) / (
            self.bad_loss_ratio - self.good_loss_ratio
        )
        ends = 1 / self.burst_packets
        return ends * bad / (1 - bad), ends

    @property
    def perfect(self) -> bool:
        """Whether no field is set, so that the link needs no shaping."""
        return self == PERFECT


FIELDS = frozenset(field.name for field in fields(Impairment))
_MAY_LACK = frozenset(field.name for field in fields(Impairment) if field.default is None)
_DOMAINS = {name: each.domain for name, each in collect_declarations(Impairment).items()}
PERFECT = Impairment()


def parse(text: str) -> dict[str, Any]:
    """Parses a text such as `delay_ms=20,rate_mbit=none` into fields of `Impairment`. Raises
    GraphError."""
    values: dict[str, Any] = {}
    for part in filter(None, (each.strip() for each in text.split(","))):
        name, equals, value = (each.strip() for each in part.partition("="))
        if not equals:
            raise GraphError(f"{part!r}: write name=value pairs, separated by commas")
        values[name] = parse_field_value(name, value)
    return values


def parse_field_value(name: str, value: str) -> Any:
    """Returns the value of one field of an impairment, from its text. Raises GraphError."""
    if name not in FIELDS:
        raise GraphError(f"unknown impairment {name!r}; {suggest_names(name, FIELDS)}")
    return value if _DOMAINS[name].kind is str else _parse_number(name, value)


def _parse_number(name: str, value: str) -> float | int | None:
    """Returns the number in a text, or None for `none` if the field may be None."""
    may_lack = name in _MAY_LACK
    if may_lack and value == "none":
        return None
    try:
        number = float(read_percentages(name, value))
        # Programs write whole numbers as 10.0 in a column where some are missing.
        return int(number) if _DOMAINS[name].kind is int and number.is_integer() else number
    except ValueError as error:
        remedy = "give a number, or none" if may_lack else "give a number"
        raise GraphError(f"{name} = {value!r}: {remedy}") from error


def combine_in_series(parts: Iterable[Impairment]) -> Impairment:
    """Returns one impairment for several queues that a packet passes one after the other.

    Two losses of 0.5 are one of 0.75, delays add up, and the lowest rate and the shortest queue
    count. Raises GraphError if two parts set one of the other fields.
    """
    values: dict[str, Any] = {}
    for part in parts:
        for name in FIELDS:
            if (value := getattr(part, name)) == getattr(PERFECT, name):
                continue
            if name in values and name not in _IN_SERIES:
                raise GraphError(f"{name}: set by two queues of one interface; set it only once")
            values[name] = _IN_SERIES[name](values[name], value) if name in values else value
    return Impairment(**values)


_IN_SERIES: dict[str, Callable[[float, float], float]] = {
    "loss_ratio": lambda one, other: 1 - (1 - one) * (1 - other),
    "delay_ms": lambda one, other: one + other,
    "rate_mbit": min,
    "queue_packets": min,
}
