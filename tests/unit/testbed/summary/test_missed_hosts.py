"""What missed hosts have in common is said only if chance does not explain it."""

from __future__ import annotations

import numpy as np
import pytest

import testbed
from testbed import claims
from testbed.analysis.queries.missed_hosts import ALPHA, Misses
from testbed.reports.html import epidemics
from testbed.verdicts.verdict import decide
from topologies import catalog

HALVES, STAR = catalog.build("two_subnets", hosts=16), catalog.build("star", hosts=32, subnets=4)

ONE_WAY = """
from agents.api import Send
from agents.protocols.push import Push


class OneWay(Push):
    def on_round(self, k, now):
        actions = super().on_round(k, now)
        is_lost = lambda action: isinstance(action, Send) and action.to < 8 <= self.view.me
        return [action for action in actions if not is_lost(action)]
"""


def describe(graph, runs) -> str:
    """Each run is its source and its missed hosts."""
    sources, missed = np.zeros((2, len(runs), graph.nodes), bool)
    for index, (source, hosts) in enumerate(runs):
        sources[index, source], missed[index, [*hosts]] = True, True
    return Misses(graph, sources, ~sources, missed).describe(ALPHA)


@pytest.mark.parametrize(
    ("graph", "runs", "words"),
    [
        (HALVES, [(9, range(8)), (12, range(8))], "began in s2 and missed all of s1"),
        (
            HALVES,
            [(9, range(8)), (2, range(8, 16))],
            "missed all hosts outside the source's subnet",
        ),
        (HALVES, [(source, [15]) for source in range(5)], f"missed only {HALVES.hosts[15].name}"),
        (STAR, [(0, [8, 9, 10]), (9, [11, 12]), (30, [8, 15])], "missed only hosts of s2"),
        (
            STAR,
            [(0, [1, 2, 3]), (9, [11, 12]), (30, [25, 26])],
            "missed only hosts in the source's subnet",
        ),
        (STAR, [(0, range(8, 16)), (0, range(24, 32))], "missed whole subnets"),
        # Most misses are in s2, but only because of one run.
        (catalog.build("two_subnets", hosts=64), [(0, range(32, 64)), (0, [1]), (40, [2])], ""),
        (HALVES, [(9, [1]), (12, [2, 3])], ""),
        (HALVES, [(0, range(1, 16))] * 20, ""),
    ],
)
def test_the_pattern_of_missed_hosts(graph, runs, words: str) -> None:
    assert describe(graph, runs) == words


def test_random_misses_seldom_have_a_pattern() -> None:
    rng, found = np.random.default_rng(1), 0
    for _ in range(300):
        orders = [rng.permutation(16) for _ in range(rng.integers(1, 8))]
        count = rng.integers(1, 10)
        found += bool(describe(HALVES, [(order[0], order[1 : 1 + count]) for order in orders]))
    assert found <= 300 * ALPHA


@pytest.mark.long
def test_the_headline_names_the_missed_subnet_and_the_page_plays_such_a_run(tmp_path) -> None:
    (tmp_path / "one_way.py").write_text(ONE_WAY)
    path = tmp_path / "mine.toml"
    path.write_text(
        f"[grid]\nnodes = 16\nprotocol = '{tmp_path}/one_way.py'\n"
        "[protocol.default]\nretention = 'forever'\n[run]\nrepeats = 10\nhorizon_rounds = 15\n"
    )
    result = testbed.simulate(path, seed=1, results=tmp_path, plots=False, progress=False)
    assert "failed runs began in s2 and missed all of s1." in result.headline
    played = epidemics.make_epidemics(result.tables, with_failed=True)
    assert [each.times[:8] for each in played].count([None] * 8) == 1


@pytest.mark.thorough
@pytest.mark.parametrize("nodes", [16, [12, 16]])
def test_a_refutation_names_the_subnet_of_the_missed_hosts(tmp_path, nodes) -> None:
    (file := tmp_path / "one_way.py").write_text(ONE_WAY)
    quiet = {"seed": 1, "plots": False, "progress": False, "results": tmp_path}
    given = {"protocols": str(file), "nodes": nodes, "repeats": 12, "horizon_rounds": 16}
    tables = testbed.simulate("latency", **given, **quiet).tables
    verdicts = decide(claims.on_runs("push_latency", [tables], {"push": "one_way"}), {})
    reasons = [row.reasons[-1] for row in verdicts if row.verdict == "refuted"]
    assert any("with 16 hosts began in s2 and missed all of s1" in each for each in reasons)


@pytest.mark.long
def test_a_subnet_that_received_part_of_a_stream_was_not_missed(tmp_path) -> None:
    stream = {"kind": "stream", "messages": 6, "interval_s": 1, "payload_bytes": 1000}
    stream |= {"round_s": 0.2, "horizon_rounds": 10, "level1": "rate_mbit=0.2"}
    quiet = {"seed": 1, "plots": False, "progress": False, "results": tmp_path}
    result = testbed.simulate("latency", protocols="push", nodes=8, repeats=3, **stream, **quiet)
    [row] = result.summary
    assert 0.5 < row["delivery_ratio"]["mean"] < 1 and row["missed_pattern"] is None
