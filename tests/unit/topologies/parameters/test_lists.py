"""Parameters of a topology that are lists."""

from collections.abc import Sequence
from typing import Annotated

import pytest

from testbed import experiment
from testbed.runner import sweep
from topologies.graph import Domain, GraphError, Router, topology
from topologies.parameters.signature import describe, fill


def make_build(hint, default, received):
    @topology
    def build(levels: hint = default):
        received.append(levels)
        return [Router("r0")], [Router("r0")]

    return build


@pytest.mark.parametrize(
    ("hint", "default", "text", "value"),
    [
        (Sequence[float], (0.2, 0.05), "0.1,0", (0.1, 0)),
        (list[int], [2, 3], "4", [4]),
        (list[str] | None, None, "a,b", ["a", "b"]),
        (tuple[float, ...], (), "[0.5]", (0.5,)),
        (float | Sequence[float], (0.1, 0.2), "0.5", 0.5),
        (list[tuple[int, int]], [(1, 2)], "[[3, 4]]", [(3, 4)]),
        (list[list[int]] | None, None, "[[3, 4]]", [[3, 4]]),
        (list, [[1, 2]], "[[3], [4]]", [[3], [4]]),
        (list, [1], "2,0.5", [2, 0.5]),
    ],
)
def test_a_build_gets_its_list_as_declared(hint, default, text, value):
    received = []
    build = make_build(hint, default, received)
    for given in ({}, {"levels": describe(build)[1].parse(text)}):
        values = fill(build, given)
        hash(values["levels"])
        build(**values)
    assert received == [default, value]


def test_the_domain_holds_for_each_item():
    build = make_build(Annotated[list[float], Domain(0, 1)], [0.2], [])
    with pytest.raises(GraphError, match=r"each item a number from 0 to 1 \(default \[0.2\]\)"):
        build(levels=[0.1, 2])


def write_topology(folder, declaration):
    """Returns the settings that choose a topology whose parameter `levels` is declared so."""
    (file := folder / "mine.py").write_text(
        "from collections.abc import Sequence\n"
        "from topologies.graph import Router, topology\n"
        f"@topology\ndef build(levels: {declaration}):\n"
        "    return [Router('r0')], [Router('r0')]\n"
    )
    return [f"topology={file}", "nodes=4", "protocol=push"]


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("declaration", "typed", "values"),
    [
        ("float | list[float] = 5.0", "10,100", [10, 100]),
        ("float | list[float] = 5.0", "[[10,100]]", [(10, 100)]),
        ("float | list[float] = [5.0]", "10,100", [(10, 100)]),
        ("float | Sequence[float] = 5.0", "10,100", [(10, 100)]),
    ],
)
def test_a_flat_list_gives_several_cells_if_the_default_is_one_number(
    tmp_path, declaration, typed, values, recwarn
):
    settings = [*write_topology(tmp_path, declaration), f"topology.levels={typed}"]
    cells = experiment.load("latency", settings=settings).cells
    assert [cell.parameters["levels"] for cell in cells] == values
    assert any("write [[10,100]]" in str(each.message) for each in recwarn) == (len(values) > 1)


def test_each_list_of_a_sweep_is_one_value(tmp_path):
    settings = write_topology(tmp_path, "float | list[float] = 5.0")
    plan = sweep.prepare("latency", ["levels=[[1,2],[3,4]]"], settings=settings, simulated=True)
    cells = [cell for trial in plan.trials for cell in trial.experiment.cells]
    assert [cell.parameters["levels"] for cell in cells] == [(1, 2), (3, 4)]
