"""Which runs draw their own faults, and which share a draw."""

from __future__ import annotations

from itertools import count
from pathlib import Path

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment import Cell
from testbed.experiment.plan.batches import Batch, batches
from testbed.runner.validation import plans

pytestmark = pytest.mark.long

FILE = """
[grid]
nodes = 8
protocol = "push"
[run]
round_s = 0.5
repeats = 6
concurrent = {concurrent}
[[faults]]
at_round = 0
{fault}
"""


def cell(folder: Path, fault: str, concurrent: int = 1) -> Cell:
    path = folder / "mine.toml"
    path.write_text(FILE.format(fault=fault, concurrent=concurrent))
    return experiment.load(str(path)).cells[0]


def drawn(cell: Cell) -> list[Batch]:
    return list(batches(1, count(1), 0, cell, 0.5))


def source_of(batch: Batch) -> int:
    (record,) = batch.run_records
    assert isinstance(record.start_command.sources, list)
    return record.start_command.sources[0]


def test_the_node_after_the_source_is_that_of_each_run(tmp_path: Path) -> None:
    found = drawn(cell(tmp_path, 'kind = "kill"\nnodes = "source+1"'))
    hit = [batch.timeline.steps[0].nodes for batch in found]
    assert hit == [((source_of(batch) + 1) % 8,) for batch in found]
    assert len(found) == 6 and len(set(hit)) > 1


def test_the_source_may_be_parted_from_all_others(tmp_path: Path) -> None:
    found = drawn(cell(tmp_path, 'kind = "partition"\nsets = ["source"]'))
    assert len(found) == 6
    assert all(b.timeline.sides == {0: (frozenset({source_of(b)}),)} for b in found)


@pytest.mark.parametrize(
    "fault", ['kind = "kill"\nnodes = "source"', 'kind = "partition"\nsets = ["source+2"]']
)
def test_a_fault_tied_to_a_single_multicast_needs_one_run_at_a_time(
    fault: str, tmp_path: Path
) -> None:
    with pytest.raises(UsageError, match=r"refers to a single multicast; set run.concurrent = 1"):
        cell(tmp_path, fault, concurrent=2)


def test_a_partition_refuses_further_sets_beside_the_source(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"sets = \['source', 's1'\]: .*; give it alone"):
        cell(tmp_path, 'kind = "partition"\nsets = ["source", "s1"]')


@pytest.mark.parametrize("name", ["half_the_nodes_die", "churn", "failure_detection"])
@pytest.mark.parametrize("concurrent", ["auto", 4])
def test_in_virtual_time_concurrent_changes_no_draw(name: str, concurrent: object) -> None:
    def draw(*settings: str, simulated: bool = False) -> list[object]:
        first = experiment.load(name, settings=["nodes=8", *settings], repeats=6).cells[0]
        return [each.facts() for each in batches(1, count(1), 0, first, 0.5, simulated=simulated)]

    alone = draw("concurrent=1")
    assert len(alone) == 6
    assert draw(f"concurrent={concurrent}", simulated=True) == alone
    assert draw(f"concurrent={concurrent}", "clock=skip") == alone


@pytest.mark.parametrize(
    ("setting", "repeats", "sizes"),
    [
        ("concurrent=auto", 80, [8] * 10),
        ("concurrent=auto", 25, [2, 3] * 5),
        ("concurrent=auto", 4, [1] * 4),
        ("concurrent=20", 80, [20] * 4),
        ("faults.0.nodes=[1,2]", 800, [400] * 2),
    ],
)
def test_real_time_takes_ten_draws_of_faults_before_the_start(setting, repeats, sizes) -> None:
    (only,) = experiment.load(
        "half_the_nodes_die", settings=["nodes=32", setting], repeats=repeats
    ).cells
    assert [len(batch.runs) for batch in drawn(only)] == sizes


def test_failure_detection_has_enough_draws_for_intervals_in_real_time() -> None:
    assert {len(drawn(each)) for each in experiment.load("failure_detection").cells} == {3}


def test_a_validation_shares_faults_only_for_the_shipped_push() -> None:
    def count_draws(**replacements: str) -> set[int]:
        steps = plans.make(["node_failure"], "quick", ["repeats=800"], replacements).steps
        return {len(drawn(c)) for step in steps for c in step.experiment.cells if c.faults}

    assert count_draws() == {2}
    assert count_draws(push="topology_aware") == {800}
