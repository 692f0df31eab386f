"""A result names a link that was offered more than its rate, with figures calculated by hand."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed.evaluation.rows.overloads import find_overloads
from testbed.summary.conditions import congestion
from testbed.verdicts.bounds import thresholds
from tests.network.steady_load import FRAME_BITS, ROUND_S, write_experiment

pytestmark = pytest.mark.long

OFFERED = f"{10 * FRAME_BITS / ROUND_S / 1e6:.3g}"


def simulate(folder: Path, links: str, **settings: Any) -> Any:
    path = write_experiment(folder, links)
    return testbed.simulate(str(path), seed=1, results=folder, plots=False, **settings)


def mark_early_counts(tables: Any) -> Any:
    networks = [{**network, "counted_early": True} for network in tables.manifest["boots"]]
    return replace(tables, manifest={**tables.manifest, "boots": networks})


def select_lines(result: Any) -> list[str]:
    return [note for note in result.notes if "congest" in note or "offered load" in note]


def test_the_slow_link_is_named_with_its_offered_load(tmp_path: Path) -> None:
    result = simulate(tmp_path, "r0-r1 rate_mbit=0.2; r0-r2 rate_mbit=0.3")
    line = (
        f"congestion: the link r1 -> r0 was offered a mean of {OFFERED} Mbit/s, "
        "but its rate is 0.2 Mbit/s"
    )
    assert select_lines(result) == select_lines(testbed.load(result.run_dir)) == [line]


@pytest.mark.thorough
@pytest.mark.parametrize("links", ["rate_mbit=1", "rate_mbit=0.6,loss_ratio=0.5", "delay_ms=1"])
def test_a_link_that_keeps_up_is_not_named(tmp_path: Path, links: str) -> None:
    assert select_lines(simulate(tmp_path, f"r0-r1 {links}")) == []


def test_lost_packets_are_not_offered_to_the_link(tmp_path: Path) -> None:
    tables = simulate(tmp_path, "r0-r1 rate_mbit=0.2,loss_ratio=0.5").tables
    (overload,) = find_overloads(tables)
    assert overload.offered_mbit == pytest.approx(float(OFFERED) / 2, rel=0.01)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("rate_mbit", "lines"), [(1, 0), (0.001, 1)])
def test_an_overload_is_named_only_if_it_lasts_a_round(
    tmp_path: Path, rate_mbit: float, lines: int
) -> None:
    """At 1 Mbit/s, only all runs together keep the link busy for more than a round."""
    settings = {"nodes": 32, "repeats": 30, "core": f"rate_mbit={rate_mbit}", "seed": 1}
    settings["round_s"] = 0.1
    result = testbed.simulate(
        "latency", protocols="tree", results=tmp_path, plots=False, **settings
    )
    assert [*find_overloads(result.tables)]
    assert len(select_lines(result)) == lines


@pytest.mark.thorough
def test_a_sweep_names_its_worst_cell(tmp_path: Path) -> None:
    links = [f"r0-r1 rate_mbit={rate}" for rate in (0.4, 0.1, 5)]
    path = write_experiment(tmp_path, links[0])
    sweep = testbed.sweep(
        str(path), over={"links": links}, simulate=True, results=tmp_path, plots=False
    )
    for each in sweep, testbed.load(sweep.run_dir):
        (line,) = select_lines(each)
        assert line.startswith("congestion in 2 of 3 cells") and line.endswith("is 0.1 Mbit/s")


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("links", "place"),
    [
        ("r0-r1 rate_mbit=0.2", "on a congested link"),
        ("h1 rate_mbit=0.2", "at their senders"),
        ("r0-r1 rate_mbit=5; h1 rate_mbit=5", ""),
    ],
)
def test_counts_from_before_a_full_queue_are_called_offered(
    tmp_path: Path, links: str, place: str
) -> None:
    tables = simulate(tmp_path, links).tables
    assert not [*congestion.describe_early_counts(tables)]
    stored = mark_early_counts(tables)
    lines = [line for line in congestion.describe_runs([stored]) if "is the offered load" in line]
    assert [place in line for line in lines] == ([True] if place else [])


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("links", "is_inflated"),
    [
        ("r0-r1 rate_mbit=0.2", True),
        ("h1 rate_mbit=0.2", True),
        ("h3 rate_mbit=0.2", False),  # this queue is behind the routers
        ("r0-r1 rate_mbit=5; h1 rate_mbit=5", False),
    ],
)
def test_counts_from_before_a_full_queue_decide_no_claim(
    tmp_path: Path, links: str, is_inflated: bool
) -> None:
    claims = ["core_mbit_per_second >= 0.01", "core_mbit_per_second <= 0.01"]
    tables = simulate(tmp_path, links, expect=claims, repeats=10).tables
    decided = ["verified (model)", "refuted"]
    assert [each.verdict for each in thresholds.evaluate(tables)] == decided
    words = [each.verdict for each in thresholds.evaluate(mark_early_counts(tables))]
    assert words == (["inconclusive"] * 2 if is_inflated else decided)
