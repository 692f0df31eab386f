"""C13: a centralized multicast costs its sender O(N), in messages and in time.

Runs of the protocol on a stream without loss measure three numbers: the copies that the source
sends, the acknowledgements that it receives, and the delay that each further receiver adds to the
last one. That delay is compared with the time that the sender's link takes for a copy.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection, size_tests
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import OTHER_SOURCE, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_series import list_size_problems
from testbed.verdicts.verdict import Finding
from topologies.links import impairment_effects
from topologies.links.link_model import FRAME_BYTES

LOAD, IMPLOSION, LATENCY, ARRIVES = "load", "implosion", "latency", "arrives"
PROTOCOL = "centralized"
SIZES, SPAN = 3, 8
LEAST_RUNS = 4
"""A few runs are enough, because counts are exact and times differ only by a millisecond."""


def _max_round_trip_ms(cell: Conditions) -> float:
    """Returns an upper bound on the time until the last copy of a multicast is acknowledged. The
    slowest link takes the copies one after the other, and an interval may hold several
    multicasts."""
    slowest = min(impairment.rate_mbit or math.inf for impairment in cell.impairments)
    copies_ms = (cell.nodes - 1) * 8 * (cell.run.payload_bytes + _HEADERS) / (1000 * slowest)
    backlog_ms = (cell.run.messages - 1) * max(0.0, copies_ms - 1000 * cell.run.interval_s)
    return 2 * cell.longest_delay_ms + cell.run.check_ms + copies_ms + backlog_ms


def _has_one_bottleneck(cell: Conditions) -> bool:
    graph = cell.graph
    others = [host.receive for host in graph.hosts]
    others += [impairment for link in graph.links for impairment in (link.up, link.down)]
    uplinks = {host.send for host in graph.hosts}
    steady = not impairment_effects.any_has_effect(cell.impairments, "reorders")
    return (
        steady and len(uplinks) == 1 and not impairment_effects.any_has_effect(others, "throttles")
    )


_HEADERS = 80
"""Bytes of a frame besides its payload, rounded up."""
_NO_TIMEOUT = assume.Assumption(
    "every acknowledgement arrives before the shortest timeout",
    lambda cell: _max_round_trip_ms(cell) < cell.options.get("rto_min_ms", math.inf),
    lambda cell: (
        f"up to {_max_round_trip_ms(cell):.0f} ms, rto_min_ms = {cell.options['rto_min_ms']:g}"
    ),
)
_ONE_BOTTLENECK = assume.Assumption(
    "all hosts have the same uplink, no other link has a rate limit, and none has jitter",
    _has_one_bottleneck,
)

CLAIM = Claim(
    id="C13",
    subject="centralized multicast",
    title="a centralized multicast costs the sender O(N)",
    rests_on=(LOAD, ARRIVES),
    needs_sizes=True,
    statement=(
        "If the source sends directly to all other nodes, it sends N-1 messages and receives N-1 "
        "acknowledgements, and the last receiver's latency grows in proportion to N."
    ),
    source='lecture, "Centralized"',
    relation=Relation(OTHER_SOURCE, "a count of messages; the lecture gives no formula"),
    assumptions=(
        "one sender sends a separate copy to each receiver, and no packets are lost",
        "for the latency, the sender queues all copies at once on a rate-limited link",
    ),
    requires=(
        assume.NO_FAULTS,
        assume.NO_LOSS,
        assume.NO_DUPLICATES,
        assume.ONE_PACKET,
        assume.setting("mode", "ack"),
        assume.setting("sources", "one"),
        _NO_TIMEOUT,
        assume.watched(seconds=5),
    ),
    parts={
        LOAD: Part(
            says="the source sent {:.3f} (N-1) copies of a multicast",
            margin=Interval(0.999, 1.001),
            reason="messages that the source sends per multicast, divided by N-1. Rationale: the "
            "count is exact, so the margin only allows for rounding",
        ),
        IMPLOSION: Part(
            margin=Interval(0.999, 1.001),
            reason="acknowledgements that the source receives per multicast, divided by N-1. "
            "Rationale: this count is also exact",
        ),
        LATENCY: Part(
            requires=(_ONE_BOTTLENECK,),
            margin=Interval(0.9, 1.1),
            reason="delay added by each further receiver, divided by the transmission time of one "
            "copy. Rationale: if hosts are late by 1 ms, that adds 2% over 8 to 64 nodes",
        ),
        ARRIVES: Part(
            margin=Interval(0.999, math.inf),
            reason="delivery ratio. Rationale: nothing is lost, so it must be 1",
        ),
    },
    refuted_if="the sender does not send N-1 messages or does not receive N-1 answers, or each "
    "further receiver delays the last delivery by a time that differs by more than 10% from the "
    "link's time for a copy",
    evidence=("emulated",),
    estimator="counts: over N-1, geometric mean over the sizes; latency: least-squares slope of "
    "the mean time of the last delivery over N",
    expect=(
        "latency: 8 * 150 bytes / 1 Mbit/s = 1.2 ms for each receiver, with the Ethernet header",
    ),
    family="tree-based multicast",
    experiments=("slow_link",),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    streams = []
    for place, one in enumerate(tables):
        rows = selection.arm_rows(metrics.per_run(one), one, place)
        rows = rows.assign(link_mbit=rows["cell"].map(_get_uplink_rates(one)))
        streams.append(rows[rows["kind"] == "stream"])
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    findings = CLAIM.each(selection.group_into_arms(streams, protocol), assess)
    because = f"no stream of {protocol}"
    return findings or CLAIM.not_run(*CLAIM.parts, because=because)


def _get_uplink_rates(tables: RunTables) -> dict[int, float]:
    """Returns the rate of a host's link towards its router, in Mbit/s, by cell; infinite if it has
    no limit, or if hosts left it out."""
    return {
        index: math.inf if cell.skips_idle_time else cell.graph.hosts[0].send.rate_mbit or math.inf
        for index, cell in cell_conditions.read_conditions(tables).items()
    }


def assess(arm: ComparableRuns) -> list[Finding]:
    """The findings on one arm. Latency is judged only if the sender's link has a limited rate."""
    if problems := arm.list_problems(LEAST_RUNS) + list_size_problems(arm, SPAN, SIZES):
        return [CLAIM.finding(part, arm, no_verdict_reasons=problems) for part in CLAIM.parts]
    findings = [
        _assess_source_packets(arm, LOAD, "source_data_per_message", "copies the source sends"),
        _assess_source_packets(
            arm,
            IMPLOSION,
            "source_heard_control_per_message",
            "acknowledgements the source receives",
        ),
        CLAIM.finding(ARRIVES, arm, **size_tests.report_deliveries(arm)),
    ]
    if math.isfinite(arm.rows["link_mbit"].iloc[0]) and not arm.options.get("rate_mbit"):
        return [*findings, _assess_latency_slope(arm)]
    because = "the sender's link has no effective rate limit, or the sender paces its own packets"
    return findings + CLAIM.not_run(LATENCY, because=because)


def _assess_source_packets(arm: ComparableRuns, part: str, column: str, words: str) -> Finding:
    means = {n: estimates.mean(arm.values(column, n)) for n in arm.sizes}
    ratios = {f"N={n}": mean.scaled(1 / (n - 1)) for n, mean in means.items()}
    measured, unit = (
        rules.pooled_ratio([*ratios.values()]),
        f"{words} per multicast, divided by N-1",
    )
    finding = _make_ratio_finding(arm, part, measured, unit, means, each_size=ratios)
    y = "packets per multicast at the source"
    packets = make_curve(y, means, "predicted: N-1", lambda n: n - 1, name=words, log="xy")
    return replace(finding, curves=(packets,))


def _assess_latency_slope(arm: ComparableRuns) -> Finding:
    """Returns the finding on the delay that each further receiver adds, divided by the time that
    the link takes for a copy."""
    rows = arm.valid_runs
    bits = 8 * (float(rows["data_bytes"].mean()) + FRAME_BYTES)
    copy_s = bits / (float(rows["link_mbit"].iloc[0]) * 1e6)
    round_s = float(rows["round_s"].iloc[0])
    means = {n: estimates.mean(arm.values("t_last", n)).scaled(round_s) for n in arm.sizes}
    slope = estimates.slope(arm.sizes, list(means.values())).scaled(1 / copy_s)
    return _make_ratio_finding(
        arm, LATENCY, slope, f"slope of the last delivery, divided by {copy_s:.3g} s", means
    )


def _make_ratio_finding(
    arm: ComparableRuns,
    part: str,
    measured: Estimate,
    unit: str,
    means: Mapping[int, Estimate],
    **more: Any,
) -> Finding:
    return CLAIM.finding(
        part,
        arm,
        predicted=1.0,
        measured=measured,
        unit=unit,
        notes=(", ".join(f"N={n}: {mean.value:.4g}" for n, mean in means.items()),),
        **more,
    )
