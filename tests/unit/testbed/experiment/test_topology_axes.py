"""Experiments take `branches`, levels, and single fields of impairments."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from testbed import experiment
from testbed.errors import Notice, UsageError

pytestmark = pytest.mark.long

OWN_NAMES = """
from topologies.graph import Router, topology

@topology
def build(branches: int = 2, level1: int = 1):
    leaves = [Router(f"r{number}", 1, "top") for number in range(branches * level1)]
    return [Router("top"), *leaves], leaves
"""
TOPO = """
from mininet.topo import Topo

class Mine(Topo):
    def build(self, level1=2):
        top = self.addSwitch("s100")
        for number in range(1, level1 + 1):
            middle, leaf = self.addSwitch(f"s{number}"), self.addSwitch(f"s1{number}")
            self.addLink(top, middle)
            self.addLink(middle, leaf)
            self.addLink(leaf, self.addHost(f"h{number}"))
"""


def load(name: Any, *settings: str) -> tuple[experiment.Cell, ...]:
    return experiment.load(str(name), protocols=["push"], settings=settings).cells


def values(key: str, *settings: str, name: Any = "latency") -> list[Any]:
    return [cell.parameters.get(key) for cell in load(name, "nodes=16", *settings)]


def write(folder: Path, tables: str) -> Path:
    (file := folder / "mine.toml").write_text(f'[grid]\ntopology = "hierarchy"\n{tables}')
    return file


def test_a_list_of_one_field_is_a_list_of_impairments() -> None:
    texts = 'access=["delay_ms=0","delay_ms=20"]'
    assert load("latency", "access.delay_ms=0,20") == load("latency", texts)


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        (["core=r0,r1", "core.delay_ms=1"], ["r0,r1,delay_ms=1"]),
        (["core=delay_ms=9,jitter_ms=2", "core.delay_ms=1"], ["delay_ms=1,jitter_ms=2"]),
        (["core.delay_ms=1", "core=jitter_ms=2"], ["jitter_ms=2,delay_ms=1"]),
        (["core.delay_ms=1,2", "core=delay_ms=9"], ["delay_ms=9"]),
        (['core=["delay_ms=8","delay_ms=9"]', "topology.core.delay_ms=1"], ["delay_ms=1"]),
        (["topology.two_subnets.core.rate_mbit=5,none"], ["rate_mbit=5", "rate_mbit=none"]),
    ],
)
def test_the_later_setting_of_a_field_wins_and_the_other_fields_stay(settings, expected) -> None:
    assert values("core", *settings) == expected


@pytest.mark.parametrize(
    "tables",
    [
        "[topology]\nlevel2.loss_ratio = [0, 0.2]",
        "[topology.level2]\nloss_ratio = [0, 0.2]",
        "[topology.hierarchy]\nlevel2 = { loss_ratio = [0, 0.2] }",
        '[topology.default]\n"level2.loss_ratio" = [0, 0.2]',
        "[default]\nlevel2.loss_ratio = [0, 0.2]",
    ],
)
def test_a_file_varies_a_field_unless_the_user_replaces_the_level(tables, tmp_path) -> None:
    file = write(tmp_path, tables)
    assert values("level2", name=file) == ["loss_ratio=0", "loss_ratio=0.2"]
    assert values("level2", "topology.hierarchy.level2=loss_ratio=1", name=file) == ["loss_ratio=1"]
    assert values("level2", "level2=delay_ms=1", name=file) == ["delay_ms=1"]


def test_only_the_depth_of_a_shipped_experiment_yields_to_branches(tmp_path: Path) -> None:
    settings = ["topology=hierarchy", "protocol.fan_out=3", "branches=2x3x2"]
    assert values("depth", *settings, name="nested_subnets") == [None]
    with pytest.raises(UsageError, match="depth = 2 contradicts branches"):
        load("nested_subnets", "depth=2", *settings)
    with pytest.raises(UsageError, match="depth = 2 contradicts branches"):
        load(write(tmp_path, "[topology]\ndepth = 2"), "branches=2x3x2")


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("level1=loss_ratio=0,0.2", r"write level1\.loss_ratio=0,0\.2"),
        ("level2.loss=0.2", r"did you mean level2\.loss_ratio"),
        ("level1=0.2", "such as loss_ratio=0.2"),
        ("branches=0x3", "a positive integer for each level"),
    ],
)
def test_a_near_miss_leads_to_the_right_spelling(setting: str, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        load("latency", "topology=hierarchy", setting)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        (["branches=2,3"], "creates 2 separate star networks; for a single tree, write 2x3"),
        (
            ["level1.delay_ms=1", "links=r1 delay_ms=2; r2 delay_ms=2"],
            "level1 .* has no effect on any link",
        ),
        (
            ["branches=1x1x2", "level2.loss_ratio=0.5"],
            "level2 .* no effect on any link between the hosts",
        ),
        (
            ["topology=grid", "level1.loss_ratio=0.5"],
            "level1 .* no effect on any link between the hosts",
        ),
        (
            ["topology=grid", "link_loss_ratio=0.5"],
            "link_loss_ratio .* no effect on any link between the hosts",
        ),
    ],
)
@pytest.mark.filterwarnings("ignore:.*overrides")
def test_a_setting_with_a_surprising_effect_gets_a_warning(settings, message) -> None:
    with pytest.warns(Notice, match=message):
        load("latency", "topology=hierarchy", "nodes=8", *settings)


def test_the_parameters_of_a_user_keep_their_names(tmp_path: Path) -> None:
    (file := tmp_path / "mine.py").write_text(OWN_NAMES)
    cells = load("latency", f"topology=hierarchy,{file}", "nodes=16", "branches=3", "level1=2")
    assert [len(cell.graph().subnets) for cell in cells] == [4, 6]


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_topo_of_mininet_takes_levels_and_keeps_its_own_names(tmp_path: Path) -> None:
    (file := tmp_path / "mine.py").write_text(TOPO)
    (cell,) = load("latency", f"topology={file}", "level1=3", "level2.loss_ratio=0.5")
    lossy = [link.name for link in cell.graph().links if link.up.loss_ratio]
    assert sorted(lossy) == ["s1-s11", "s12-s2", "s13-s3"]


@pytest.mark.parametrize("order", [1, -1])
def test_fan_out_is_the_protocols_in_either_order(order: int) -> None:
    cells = load("latency", *["topology=hierarchy", "fan_out=3"][::order])
    assert {(cell.options["fan_out"], cell.parameters.get("fan_out", 2)) for cell in cells} == {
        (3, 2)
    }
