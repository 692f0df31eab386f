"""The rows of the table of agreement: small experiments, and their results by hand.

`ROWS` follows the lists of impairments, kinds of LAN and faults. If one of them has no experiment
here, this module raises KeyError.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from math import sqrt
from pathlib import Path
from typing import Any, get_args

from testbed import experiment
from testbed.experiment.faults.kinds import KINDS
from tests.agreement.figures import (
    ARRIVALS,
    CLOCK,
    CORRELATION,
    DELAY,
    DELAYED,
    FLIPPED,
    GAPS,
    JITTER,
    LEAST,
    MEDIAN,
    OVERTAKING,
    ROUND_S,
    ROUNDS,
    ROUNDS_TO_ALL,
    SHARE_READ,
    WAIT,
    Figure,
)
from topologies.links.impairments import Distribution, Impairment
from topologies.parameters.signature import Lan

ByHand = Mapping[Figure, float | None]
"""The figures of a row, each with its expected mean if there is a formula."""

PROBE = str(Path(__file__).with_name("probe.py"))
GROUP_PROBE = str(Path(__file__).with_name("group_probe.py"))


@dataclass(frozen=True)
class Row:
    words: str
    by_hand: ByHand
    settings: Mapping[str, Any]
    """As for `--set`."""
    faults: tuple[Mapping[str, Any], ...] = ()
    weather: str = ""

    def load(self, folder: Path, **changes: Any) -> experiment.Experiment:
        """The experiment. Its files are written into a folder."""
        folder.mkdir(parents=True, exist_ok=True)
        lines = ["[run]", 'concurrent = "auto"']
        for fault in self.faults:
            lines += ["[[faults]]", *(f"{key} = {json.dumps(fault[key])}" for key in fault)]
        (folder / "row.toml").write_text("\n".join(lines))
        if self.weather:
            (folder / "weather.csv").write_text(self.weather)
        settings = [f"{key}={value}" for key, value in {**self.settings, **changes}.items()]
        return experiment.load(str(folder / "row.toml"), settings=settings)


def _probes(**settings: Any) -> dict[str, Any]:
    length = {"horizon_rounds": ROUNDS + 3, "linger_rounds": ROUNDS + 3}
    return {"protocol": PROBE, "timing": "sync", "round_s": ROUND_S, **length, **settings}


_PAIR = {"nodes": 2, "train": 20, "repeats": 4, "datagrams_per_s": 70}
"""At this pace, runs begin a quarter of a round apart. The trains of four runs at once would keep
the guest's one processor busy for 20 ms."""


def _link(impairment: str, by_hand: ByHand, **settings: Any) -> Row:
    """Two hosts send each other 10 trains of 20 datagrams. Only the link of h1 is impaired, so each
    of the 400 datagrams meets the impairment once: out of a host, or into it."""
    usual = _probes(**_PAIR, links=f"h1 {impairment}")
    return Row(f"`{impairment}`", by_hand, usual | settings)


def _fault(words: str, by_hand: ByHand, *faults: Mapping[str, Any], **settings: Any) -> Row:
    """Four hosts in two subnets send each other 120 datagrams; each sends 3 and gets 3 a round. All
    links have a loss that practically never strikes, so that the backend carries each datagram."""
    links = {"access": "loss_ratio=1e-8", "core": "loss_ratio=1e-8"}
    return Row(words, by_hand, _probes(nodes=4, repeats=1, **links) | settings, faults)


def _at(kind: str, at_round: float = 2.5, **more: Any) -> dict[str, Any]:
    """A fault between two rounds, when no datagram is under way."""
    return {"kind": kind, "at_round": at_round, **more}


def _gossip(words: str, *figures: Figure, **settings: Any) -> Row:
    usual = {"protocol": "push", "fan_out": 2, "retention": "forever", "round_s": ROUND_S}
    return Row(f"push, {words}", dict.fromkeys((ROUNDS_TO_ALL, *figures)), usual | settings)


# A gap is a lost datagram that is followed by an arrival, among 2 x 199 pairs. A gap at the start
# of a path is not seen. At 0.4 Mbit/s a frame takes 4 ms, and the mean place in a train is 10.5.
_JITTER = "delay_ms=200,jitter_ms=50"
_DISTRIBUTIONS = {
    "uniform": _link(_JITTER, {DELAY: 200, JITTER: 50 / sqrt(3)}),
    "normal": _link(f"{_JITTER},jitter_distribution=normal", {MEDIAN: 200, JITTER: 50}),
    "pareto": _link(
        f"{_JITTER},jitter_distribution=pareto",
        {MEDIAN: 200 + 50 * (2 ** (1 / 3) - 1.5) / sqrt(0.75), JITTER: None},
    ),
}
_IMPAIRMENTS = {
    "loss_ratio": _link("loss_ratio=0.3", {ARRIVALS: 280, GAPS: 398 * 0.3 * 0.7 - 0.6}),
    "burst_packets": _link(
        "loss_ratio=0.3,burst_packets=5", {ARRIVALS: 280, GAPS: 398 * 0.3 / 5 - 0.6}
    ),
    "bad_loss_ratio": _link(
        "loss_ratio=0.3,burst_packets=5,bad_loss_ratio=0.6", {ARRIVALS: 280, GAPS: None}
    ),
    "good_loss_ratio": _link(
        "loss_ratio=0.3,burst_packets=5,good_loss_ratio=0.2", {ARRIVALS: 280, GAPS: None}
    ),
    "delay_ms": _link("delay_ms=100", {ARRIVALS: 400, DELAY: 100}, repeats=1),
    "jitter_ms": _link("jitter_ms=100", {DELAY: 25, JITTER: 100 * sqrt(5 / 48)}),  # cut off at 0
    "jitter_correlation": _link(
        f"{_JITTER},jitter_distribution=normal,jitter_correlation=0.5", {CORRELATION: 0.5}
    ),
    "reorder_ratio": _link(
        "delay_ms=100,reorder_ratio=0.25", {DELAY: 75, OVERTAKING: 380 * 0.75 * 0.25}
    ),
    "duplicate_ratio": _link("duplicate_ratio=0.25", {ARRIVALS: 500}),
    "corrupt_ratio": _link("corrupt_ratio=0.25", {ARRIVALS: 300}),
    "rate_mbit": _link("rate_mbit=0.4", {ARRIVALS: 400, DELAY: 42}, repeats=2),
    "queue_packets": _link("rate_mbit=0.05,queue_packets=5", {ARRIVALS: 100, DELAY: 96}, repeats=2),
}
_TOGETHER = {
    "rate_delay": _link("rate_mbit=0.4,delay_ms=100", {DELAY: 142}, repeats=1),
    "rate_jitter": _link(f"rate_mbit=0.4,{_JITTER}", {DELAY: None}),
    "rate_reorder": _link(
        "rate_mbit=0.4,delay_ms=100,reorder_ratio=0.25", {DELAY: None, LEAST: None}
    ),
    "queue_delay": _link("delay_ms=100,queue_packets=5", {ARRIVALS: 100}, repeats=1),
    "loss_duplicate": _link("loss_ratio=0.5,duplicate_ratio=0.5", {ARRIVALS: 400 * 0.875}),
    "long_delay": _link(  # more under way than a socket's default buffer holds, or tc's netem
        "delay_ms=4000",
        {ARRIVALS: 2200, replace(LEAST, per_late_ms=110 / 20): 4000},
        train=110,
        round_s=0.4,
        repeats=1,
        horizon_rounds=21,
    ),
    "core": Row(
        "two links between routers, `delay_ms=50,loss_ratio=0.2`",
        {ARRIVALS: 400 * 0.8**2, replace(DELAY, per_late_ms=2): 100},  # each link can be late
        _probes(**_PAIR, core="delay_ms=50,loss_ratio=0.2"),
    ),
    "bursts_weather": replace(
        _link("loss_ratio=0.5,burst_packets=20", {GAPS: None, ARRIVALS: 20}, train=2, repeats=8),
        words="bursts of 20, while weather changes only the delay",
        faults=(_at("weather", 0.5, profile="weather.csv"),),
        weather="time_s,link,delay_ms\n"
        + "".join(f"{k / 5},access,{k + 1}\n" for k in range(ROUNDS)),
    ),
}


def _lan_rows(lan: str) -> dict[str, Row]:
    """Of the 12 paths between four hosts, 8 cross the two links of the core."""
    rows = {}
    for cast, protocol in (("unicast", PROBE), ("multicast", GROUP_PROBE)):
        usual = _probes(protocol=protocol, nodes=4, lan=lan)
        rows[f"{lan}_{cast}_delay"] = Row(
            f"{cast}, 25 ms on hosts' links, 15 ms on others",
            {ARRIVALS: 120, DELAY: 50 + 30 * 8 / 12},
            usual | {"access_delay_ms": 25, "core_delay_ms": 15, "repeats": 1},
        )
        rows[f"{lan}_{cast}_loss"] = Row(
            f"{cast}, each link loses 20%",
            {ARRIVALS: 3 * (40 * 0.8**2 + 80 * 0.8**4)},
            usual | {"loss_ratio": 0.2, "loss": "per_link", "train": 3, "repeats": 4},
        )
    return rows


_ONE = {"nodes": [3]}
_SPELL = {**_ONE, "for_rounds": 4}
_FAULTS = {
    "kill": _fault("a host misses 8 rounds", {ARRIVALS: 120 - 8 * 6}, _at("kill", **_ONE)),
    "leave": _fault("the same, with a goodbye", {ARRIVALS: 120 - 8 * 6 + 3}, _at("leave", **_ONE)),
    "restart": _fault(
        "after 4 rounds", {ARRIVALS: 120 - 4 * 6}, _at("kill", **_ONE), _at("restart", 6.5)
    ),
    "pause": _fault(  # 12 datagrams wait for 2 rounds on average
        "a host, for 4 rounds", {ARRIVALS: 120, WAIT: 12 * 400 / 120}, _at("pause", **_SPELL)
    ),
    "resume": _fault(
        "after 6 rounds", {WAIT: 18 * 600 / 120}, _at("pause", **_ONE), _at("resume", 8.5)
    ),
    "slow": _fault(
        "a host runs in 1 of 4 rounds, twice",
        {WAIT: 18 * 300 / 120},
        _at("slow", 0.5, **_ONE, share=0.25, period_s=0.8, for_rounds=8),
    ),
    "drop": _fault("a host, for 4 rounds", {ARRIVALS: 120 - 4 * 3}, _at("drop", **_SPELL)),
    "clock_step": _fault(
        "a host, by 1 s", {CLOCK: 1000 * 24 / 120}, _at("clock_step", **_ONE, seconds=1)
    ),
    "flip": _fault("at one host", {FLIPPED: 8 * 3}, _at("flip", **_ONE, bit=3)),
    "link_down": _fault(
        "a host's link, for 4 rounds", {ARRIVALS: 120 - 4 * 6}, _at("link_down", **_SPELL)
    ),
    "link_up": _fault(
        "a router's link, after 4 rounds",
        {ARRIVALS: 120 - 4 * 8},
        _at("link_down", router="r1"),
        _at("link_up", 6.5),
    ),
    "flap": _fault(
        "a host's link, in every other round",
        {ARRIVALS: 120 - 4 * 6},
        _at("flap", **_ONE, share=0.5, period_s=0.4),
    ),
    "partition": _fault(
        "of the subnets, for 8 rounds", {ARRIVALS: 120 - 8 * 8}, _at("partition", sets=["s1"])
    ),
    "heal": _fault(
        "after 4 rounds", {ARRIVALS: 120 - 4 * 8}, _at("partition", sets=["s1"]), _at("heal", 6.5)
    ),
    "loss": _fault(
        "50% to a subnet, for 8 rounds",
        {ARRIVALS: 120 - 8 * 6 / 2},
        _at("loss", nodes="s2", loss_ratio=0.5),
        repeats=10,
    ),
    "churn": _fault(
        "20% leave in a round, for 2 rounds",
        {ARRIVALS: None},
        _at("churn", 0.5, nodes=[1, 2, 3], leave_ratio=0.2, away_rounds=2.0),
        repeats=8,
        concurrent=1,
    ),
    "weather": replace(
        _fault(
            "50 ms on the core's links, for 4 rounds",
            {ARRIVALS: 120, DELAYED: 32},
            _at("weather", 2.25, profile="weather.csv"),
        ),
        weather="time_s,link,delay_ms\n0,core,50\n0.9,core,0\n",
    ),
}
_WEATHER_DELAY = replace(
    _FAULTS["weather"],
    words="the same between two hosts",
    by_hand={ARRIVALS: 20, DELAY: 8 * 100 / 20},
    settings={**_FAULTS["weather"].settings, "nodes": 2},
)
"""Among four hosts, the mean delay would include 2 ms of the guest's work on other datagrams."""
_GOSSIP = {
    "push_bursts": _gossip(
        "8 hosts, 30% loss in bursts of 10",
        nodes=8,
        loss_ratio=0.3,
        access="burst_packets=10",
        repeats=40,
        round_s=0.1,
    ),
    "push_lan": _gossip(
        "64 hosts in switched LANs, 10% loss",
        SHARE_READ,
        nodes=64,
        lan="switched",
        loss_ratio=0.1,
        repeats=16,
        round_s=0.5,
    ),
    "push_large": _gossip(
        "500 kB over 10 Mbit/s",
        nodes=2,
        fan_out=1,
        timing="immediate",
        payload_bytes=500_000,
        round_s=1.0,  # a guest with nfqueue takes 34 ms to send it, which voids shorter rounds
        access="rate_mbit=10",
        repeats=1,
    ),
}


def _impairment_rows(field: str) -> dict[str, Row]:
    if field == "jitter_distribution":
        return {name: _DISTRIBUTIONS[name] for name in get_args(Distribution)}
    return {field: _IMPAIRMENTS[field]}


SECTIONS = {
    "Impairments": {
        name: row
        for each in fields(Impairment)
        for name, row in _impairment_rows(each.name).items()
    },
    "Impairments together": _TOGETHER,
    "Kinds of LAN": {name: row for lan in get_args(Lan) for name, row in _lan_rows(lan).items()},
    "Faults": {kind: _FAULTS[kind] for kind in KINDS} | {"weather_delay": _WEATHER_DELAY},
    "Gossip": _GOSSIP,
}
ROWS = {name: row for section in SECTIONS.values() for name, row in section.items()}
