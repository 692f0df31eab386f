"""A run says where the subnets and the nodes of its faults lie."""

from __future__ import annotations

import warnings
from pathlib import Path

import pytest

from testbed import experiment
from testbed.experiment.cells import Experiment
from testbed.summary.conditions import network_line
from testbed.summary.notes import list_texts


def load_chain(folder: Path, fault: str, *settings: str) -> tuple[Experiment, list[str]]:
    """Without groups, the hosts are numbered along c, b, a, d, e. The core b puts c, d and e into
    one group. Returns the experiment, and its warnings on numbers."""
    (folder / "chain.csv").write_text("source,target\na,b\nb,c\nc,d\nd,e\n")
    (path := folder / "down.toml").write_text(
        '[grid]\ntopology = "./chain.csv"\nnodes = 10\n[topology.default]\ncore = "b"\n'
        f"[protocol.push]\n[run]\nround_s = 0.1\n[[faults]]\nat_round = 0\nkind = {fault}\n"
    )
    with warnings.catch_warnings(record=True, action="always") as caught:
        loaded = experiment.load(str(path), settings=settings)
    return loaded, [text for each in caught if "numbers" in (text := str(each.message))]


@pytest.mark.parametrize("fault", ['"kill"\nnodes = [0, 8]', '"partition"\nsets = [[8], [1]]'])
def test_a_moved_number_gets_a_warning_with_both_places(fault: str, tmp_path: Path) -> None:
    _, (warning,) = load_chain(tmp_path, fault)
    assert "Node 8 is h5 at a, and h9 at e is node 4." in warning
    assert "grouping" in warning


@pytest.mark.parametrize(
    ("nodes", "grouping"), [("[0, 1]", "levels"), ('"s5"', "levels"), ("[8]", "subnets")]
)
def test_a_place_that_has_not_moved_gets_no_warning(
    nodes: str, grouping: str, tmp_path: Path
) -> None:
    assert not load_chain(tmp_path, f'"kill"\nnodes = {nodes}', f"grouping={grouping}")[1]


@pytest.mark.parametrize(
    ("fault", "nodes", "places"),
    [
        ('"kill"\nnodes = "s5"', "10", "s5 is the subnet at e"),
        ('"kill"\nnodes = 1\nwithin = "s3"', "10,20", "s3 is the subnet at a"),
        ('"partition"\nsets = ["s1", "s4"]', "10", "s1 is the subnet at c; s4 is the subnet at d"),
        (
            '"kill"\nnodes = "s2"',
            "3,5",
            "s2 is the subnet at a with 3 hosts, and at b with 5 hosts",
        ),
    ],
)
def test_the_subnet_of_a_fault_is_printed_with_its_router(
    fault: str, nodes: str, places: str, tmp_path: Path
) -> None:
    loaded, _ = load_chain(tmp_path, fault, f"nodes={nodes}")
    assert f"faults on chain: {places}" in list_texts(
        network_line.describe_cell_networks(loaded.manifest()["cells"])
    )
