"""Each claim refutes a mutant, and not the right protocol, in small runs that are simulated anew.

`python -m tests.mutants.broken_judges` shows that no claim can pass here without judging.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from testbed import claims
from testbed.verdicts.verdict import REFUTED, Verdict
from tests.mutants import trials
from tests.tiers import further

pytestmark = pytest.mark.long


@dataclass(frozen=True)
class Case:
    protocol: str
    mistake: str
    """As in `slips.py`."""
    refuted: Mapping[str, str]
    """A part of each claim that the mistake makes false."""
    experiments: Mapping[str, str]
    """The settings that make each experiment small."""


SIZES = "nodes=4,8,16,32,64"
CASES = [
    Case(
        "push",
        "a node draws its targets once, and keeps them",
        {"C1": "form", "C2": "form", "C3": "enough", "C18": "form"},
        {"latency": f"{SIZES} repeats=10 horizon_rounds=20"},
    ),
    Case(
        "push",
        "a node gossips in every other round",
        {
            "C21": "growth",
        },
        {"latency": "nodes=64,128 repeats=15"},
    ),
    Case(
        "push",
        "a node draws its targets once, and keeps them",
        {"C5": "form", "C6": "reach", "C7": "loss alone"},
        {
            "half_the_packets_die": f"{SIZES} fan_out=2 repeats=10 horizon_rounds=30",
            "half_the_nodes_die": "nodes=32 repeats=10",
        },
    ),
    Case(
        "push",
        "a node draws its targets once, and keeps them",
        {"C20": "whole", "C23": "arrives"},
        {
            "atomicity": "nodes=16 repeats=20",
            "at_scale": "protocol=push,centralized nodes=4,8,16,32 repeats=4",
        },
    ),
    Case(
        "push",
        "a node gossips in every other round",
        {"C11": "constant", "backbone": "every link"},
        {
            "core_load": f"{SIZES} rounds=20 repeats=4",
            "backbone": "nodes=12 rounds=100 repeats=5",
        },
    ),
    Case(
        "topology_aware",
        "all targets are uniform",
        {"C12": "load: constant", "C22": "load"},
        {
            "core_load": f"{SIZES} rounds=20 repeats=4",
            "nested_subnets": "nodes=16 rounds=40 repeats=5",
        },
    ),
    Case(
        "topology_aware",
        "all targets are uniform",
        {"hierarchy": "core load: topology-aware"},
        {"three_levels_scaling_load": "nodes=16,32,64,128,256 rounds=20 repeats=4"},
    ),
    Case(
        "pull",
        "asks in every other round",
        {"C8": "constant", "C9": "recurrence", "C10": "runs"},
        {"in_step": f"{SIZES} repeats=10"},
    ),
    Case(
        "push_pull",
        "does not answer polls",
        {"C19": "constant"},
        {"in_step": "nodes=32 repeats=20"},
    ),
    Case("centralized", "sends each copy twice", {"C13": "load"}, {"slow_link": ""}),
    Case(
        "tree",
        "the source sends to all nodes itself",
        {"C14": "load: runs"},
        {"interior_node_dies": ""},
    ),
    Case("tree", "repairs are never sent", {"C15": "arrives"}, {"tree_repairs": "nodes=8"}),
    Case(
        "srm",
        "asks without a random delay",
        {"C16": "random delays: runs"},
        {"nak_implosion": "repeats=2"},
    ),
    Case(
        "rumor",
        "only the source spreads a rumor",
        {"C17": "free: constant"},
        {"rumor_residue": "nodes=128 repeats=10"},
    ),
    Case(
        "bayou",
        "the primary commits nothing",
        {"bayou": "committed"},
        {"meeting_room": "nodes=4 repeats=10"},
    ),
    Case(
        "refdbms",
        "applies no update",
        {"refdbms": "applied"},
        {"dead_replica": "nodes=4 repeats=10"},
    ),
    Case(
        "clearinghouse",
        "never compares replicas",
        {"clearinghouse": "backup"},
        {"missed_updates": "nodes=16 repeats=10"},
    ),
    Case(
        "state_gossip",
        "checks no checksum",
        {"state_gossip": "checksum"},
        {"flipped_bit": "nodes=4 checksum=crc32 horizon_rounds=20"},
    ),
    Case(
        "swim",
        "never suspects anybody",
        {"membership": "deaths"},
        {"membership": "nodes=8 concurrent=1"},
    ),
    Case(
        "plumtree",
        "never makes a neighbour lazy",
        {"overlays": "one copy"},
        {"most_nodes_die": "nodes=16 faults.0.nodes=0.5 repeats=10"},
    ),
    Case(
        "flood_gossip",
        "only the source broadcasts",
        {"radio": "almost all"},
        {"radio_flood": "nodes=100 topology=grid repeats=10"},
    ),
    Case(
        "pbcast",
        "sends no first copy",
        {"pbcast": "in between"},
        {"pbcast_histogram": "buffer_rounds=5 repeats=40"},
    ),
]

ELSEWHERE = {
    "C4": "test_engine_claims.py -k C4",  # it has a model, and no runs
    "twins": "test_twins.py",  # these two need hosts, so their tests make up tables
    "usenet": "test_usenet.py",
    "limits": "test_limits.py",
}
"""The tests of the other claims, in tests/unit/testbed/claims."""


def judge(case: Case, mistake: str, folder: Path) -> list[Verdict]:
    mutant = next(each for each in trials.mutants(case.protocol) if each.says == mistake)
    settings = {name: words.split() for name, words in case.experiments.items()}
    return trials.verdicts(mutant, [*case.refuted], settings, folder)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "case",
    [case if {"C12", "hierarchy"} & {*case.refuted} else further(case) for case in CASES],
    ids=lambda case: " ".join(case.refuted),
)
def test_a_mutant_is_refuted_and_the_right_protocol_is_not(case: Case, tmp_path: Path) -> None:
    wrong = judge(case, case.mistake, tmp_path)
    assert {
        (row.claim, row.part) for row in wrong if row.verdict == REFUTED
    } >= case.refuted.items()
    right = judge(case, "", tmp_path)  # most runs are too few to support it
    assert {(row.claim, row.part) for row in right if row.runs} >= case.refuted.items()
    assert [row for row in right if row.verdict == REFUTED] == []


def test_no_claim_is_left_out() -> None:
    covered = {claim for case in CASES for claim in case.refuted}
    assert covered | ELSEWHERE.keys() == claims.registered().keys()
