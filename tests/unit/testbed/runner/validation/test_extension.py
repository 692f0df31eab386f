"""Which validations simulate larger groups, and what claims make of them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from testbed.errors import Notice
from testbed.runner.validation import extension, plans

FLOOD = """
from agents.api import Send
from agents.protocols.push import Push


class Flood(Push):
    def on_message(self, message, sender, now):
        first = super().on_message(message, sender, now)
        others = [other for other in self.view.everyone if other != self.view.me]
        return [*first, *(Send(other, message) for other in others if first)]
"""


def larger_sizes(
    variant: str,
    *,
    claims: Sequence[str] = ("C1",),
    settings: Sequence[str] = (),
    replacements: Mapping[str, str] | None = None,
    hosts: bool = False,
) -> list[int]:
    plan = plans.make(claims, variant, settings, replacements or {}, hosts)
    steps = [step for step in plan.steps_of(["latency"], look=1) if step.extends]
    assert all(step.simulated for step in steps)
    return sorted({cell.nodes for step in steps for cell in step.experiment.cells})


@pytest.mark.parametrize(
    ("sizes", "variant", "added"),
    [
        ((8, 16, 32, 64, 128), "default", [512, 2048]),
        ((8, 16, 32, 64, 8192), "full", []),
        ((8, 16, 32, 64, 256), "quick", [1024]),
        ((6, 12, 24, 48, 96), "quick", [1536]),
        ((64, 128, 256, 512, 1024), "quick", []),
        ((8, 16, 32), "default", []),
    ],
)
def test_sizes_are_added_to_a_series_that_can_show_growth(
    sizes: Sequence[int], variant: str, added: list[int]
) -> None:
    assert extension.sizes_to_add(sizes, variant) == added


@pytest.mark.long
def test_the_default_validation_adds_sizes_and_on_hosts_simulates_the_whole_series() -> None:
    assert larger_sizes("default") == [4096]
    assert larger_sizes("default", hosts=True) == [8, 16, 32, 64, 128, 256, 512, 1024, 4096]


@pytest.mark.long
def test_a_quick_validation_adds_a_size_only_for_a_replaced_protocol() -> None:
    assert larger_sizes("quick") == []
    assert larger_sizes("quick", replacements={"push": "pull"}) == [1024]
    assert larger_sizes("quick", claims=["C3"], replacements={"push": "pull"}) == []


@pytest.mark.long
@pytest.mark.parametrize(("settings", "repeats"), [([], 59), (["repeats=400"], 100)])
def test_more_repeats_also_reach_the_larger_sizes(settings: list[str], repeats: int) -> None:
    plan = plans.make(["C1"], "quick", settings, {"push": "pull"}, hosts=False)
    cells = [cell for step in plan.steps if step.extends for cell in step.experiment.cells]
    assert {(cell.nodes, cell.run.repeats) for cell in cells} == {(1024, repeats)}
    assert f" {repeats} runs with 1,024 hosts are also simulated" in plan.describe_added_sizes()


@pytest.mark.long
def test_a_flood_is_not_simulated_in_larger_groups(tmp_path: Path) -> None:
    (file := tmp_path / "flood.py").write_text(FLOOD)
    with pytest.warns(Notice, match="no groups of 1,024 hosts or more .* too many messages"):
        assert not larger_sizes(
            "quick", settings=["nodes=4,8,16,32,64"], replacements={"push": str(file)}
        )
