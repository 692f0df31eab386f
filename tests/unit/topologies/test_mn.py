"""The topologies for stock Mininet, built without starting a network."""

from __future__ import annotations

import runpy
import sys

import pytest

from topologies import mn


@pytest.mark.parametrize("parameter", ["access", "access_up", "core", "core_up"])
def test_an_impairment_of_any_direction_is_refused(
    parameter: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="2"):
        mn.topos["two_subnets"](hosts=4, **{parameter: "loss_ratio=0.5"})
    assert "loss or delay cannot be set" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("missing", "name"),
    [("networkx", "ring"), ("networkx", "fat_tree"), ("topologies.graph", "two_subnets")],
)
def test_a_failed_import_ends_with_the_mn_of_the_clone_and_no_cleanup(
    missing: str, name: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(sys.modules, missing, None)
    monkeypatch.setattr(sys, "prefix", "/usr")
    monkeypatch.setattr(sys, "argv", ["/usr/bin/mn", "--topo", name])
    with pytest.raises(SystemExit, match="2"):
        runpy.run_path(mn.__file__)["topos"][name](hosts=8)
    assert capsys.readouterr().err.endswith(f"/.venv/bin/mn --topo {name}\n")
