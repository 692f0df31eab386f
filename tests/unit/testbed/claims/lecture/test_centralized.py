"""C13 on runs as hosts would leave them: right ones are supported, wrong ones are not."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

from testbed.claims.lecture import centralized
from testbed.verdicts import verdict
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import INCONCLUSIVE, REFUTED, SUPPORTED

RATE_MBIT, BYTES, ROUND_S = 1.0, 136.0, 0.5
PACKET_S = 8 * (BYTES + 14) / (RATE_MBIT * 1e6)


def arm(
    sends: float = 1.0,
    acks: float = 1.0,
    packet_s: float = PACKET_S,
    sizes: tuple[int, ...] = (8, 16, 32, 64),
    link: float = RATE_MBIT,
    pace: float = 0.0,
    delivered: float = 1.0,
) -> ComparableRuns:
    """Twelve runs of each size; `sends` and `acks` are over N-1."""
    rng = np.random.default_rng(1)
    frames = []
    for n in sizes:
        late_s = 0.03 + (n - 2) * packet_s + rng.normal(0, 1e-4, 12)
        columns = {"source_data_per_message": sends * (n - 1), "t_last": late_s / ROUND_S}
        columns["delivery_ratio"] = delivered
        columns["source_heard_control_per_message"] = acks * (n - 1)
        frames.append(pd.DataFrame({"nodes": n, **columns}))
    rows = pd.concat(frames, ignore_index=True)
    rows = rows.assign(
        voided=False, unhealthy="", data_bytes=BYTES, round_s=ROUND_S, link_mbit=link
    )
    conditions = {"evidence": "emulated", "topology": "two_subnets", "loss_ratio": 0.0}
    return ComparableRuns("centralized", conditions, rows, {"mode": "ack", "rate_mbit": pace})


def verdicts(given: ComparableRuns) -> dict[str, str]:
    return {row.part: row.verdict for row in verdict.decide(centralized.assess(given), {})}


def test_a_sender_of_n_minus_1_behind_a_slow_link_supports_c13() -> None:
    assert set(verdicts(arm()).values()) == {SUPPORTED}


@pytest.mark.parametrize(
    ("part", "wrong"),
    [
        ("load", arm(sends=1.02)),
        ("implosion", arm(acks=0.98)),
        ("latency", arm(packet_s=1.2 * PACKET_S)),
        ("arrives", arm(delivered=0.9)),
    ],
)
def test_a_wrong_run_refutes_its_part_alone(part: str, wrong: ComparableRuns) -> None:
    found = verdicts(wrong)
    assert found.pop(part) == REFUTED
    assert set(found.values()) == {SUPPORTED}


def test_few_sizes_are_not_judged() -> None:
    assert set(verdicts(arm(sizes=(8, 16))).values()) == {INCONCLUSIVE}


def test_a_pace_of_the_sender_says_nothing_of_the_latency() -> None:
    for given in (arm(link=np.inf), arm(pace=1.0)):
        found = {row.part: row for row in verdict.decide(centralized.assess(given), {})}
        assert found["latency"].reasons[0].startswith("not run")
        assert found["load"].verdict == SUPPORTED
