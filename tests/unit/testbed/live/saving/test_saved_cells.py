"""The axes that are found in the networks of a script."""

from __future__ import annotations

import math
from dataclasses import asdict, replace
from typing import Any

import numpy as np
import pytest

from testbed.analysis.queries.conditions import Conditions
from testbed.errors import UsageError
from testbed.experiment import Cell
from testbed.experiment.faults import Fault
from testbed.experiment.settings import RunSettings
from testbed.live.saving import saved_cells
from testbed.records import listing
from topologies.formats import manifest_json
from topologies.graph import Graph
from topologies.model.core_setting import apply_core
from topologies.two_subnets import build


def cell(loss_ratio: float, loss: str = "end_to_end", **links: Any) -> Cell:
    """The script has changed its `links` by hand, so they are no parameters."""
    network = manifest_json.to_text(build(4, loss_ratio=loss_ratio, loss=loss, **links))
    topology = "two_subnets", {"loss": loss}, 4, loss_ratio
    return Cell(0, "push", "push", {}, *topology, "free", RunSettings(), network=network)


@pytest.mark.parametrize(
    ("cells", "names"),
    [
        ([cell(0.5), cell(0, link_loss_ratio=0.5)], ["level1"]),
        ([cell(0.5), cell(0, access="delay_ms=20")], ["access"]),
        ([cell(ratio, link_loss_ratio=0.1) for ratio in (0, 0.3, 1)], []),
        ([cell(ratio, access="loss_ratio=0.1") for ratio in (0, 0.3, 1)], []),
        ([cell(ratio, "per_link") for ratio in (0, 0.3)], []),
    ],
)
def test_a_link_that_changes_along_with_the_loss_is_named(cells, names) -> None:
    for each in saved_cells.distinguish_cells(cells)[0]:
        assert [*each.parameters] == ["loss", *names]


@pytest.mark.parametrize(
    "other",
    [
        cell(0, link_loss_ratio=0.5),
        replace(cell(0), faults=(Fault(kind="kill", at_round=0, nodes=(1,)),)),
        replace(cell(0), run=RunSettings(payload_bytes=4000)),
    ],
)
def test_protocols_that_never_met_the_same_conditions_are_named(other: Cell) -> None:
    pull = replace(cell(0), protocol="pull")
    (line,) = saved_cells.describe_unequal_conditions([other, pull])
    assert line.startswith("push and pull ran with different")
    assert not saved_cells.describe_unequal_conditions([other, cell(0), pull])


@pytest.mark.parametrize(("name", "values"), [("round_s", [0.1, 0.2]), ("payload_bytes", [8, 64])])
def test_a_setting_of_the_run_varies_under_its_own_name(name: str, values: list[Any]) -> None:
    runs = [RunSettings(**{"round_s": 0.1, name: value}) for value in values]
    cells, _ = saved_cells.distinguish_cells([replace(cell(0), run=run) for run in runs])
    one, other = (Conditions(parameters=c.parameters, run=c.run).settings for c in cells)
    assert [key for key in one if one[key] != other[key]] == [name]
    assert listing._find_varied_settings([listing._flatten_settings(asdict(c)) for c in cells]) == {
        name: values
    }


def of_graph(graph: Graph, **parameters: Any) -> Cell:
    network = manifest_json.to_text(graph)
    return replace(cell(0), parameters=parameters, nodes=graph.nodes, network=network)


def test_the_core_is_named_and_keeps_its_impairments() -> None:
    graph = build(4, core="delay_ms=5")
    given = [of_graph(apply_core(graph, (name,)), core="delay_ms=5") for name in ("r0", "r1")]
    cells, derived = saved_cells.distinguish_cells(given)
    assert [each.parameters for each in cells] == [{"core": f"r{n},delay_ms=5"} for n in (0, 1)]
    assert saved_cells.number_variants([*cells, cells[0]], derived) == [1, 2, 1]
    stored = [saved_cells.read_stored_cell(asdict(each), given[0].parameters) for each in cells]
    assert [*map(saved_cells.make_identity_key, stored)] == [
        *map(saved_cells.make_identity_key, given)
    ]


@pytest.mark.parametrize(
    ("settings", "name", "values"),
    [
        (
            [{"links": f"r0-r{n} loss_ratio=0.3"} for n in (1, 2)],
            "links",
            ["r0-r1 loss_ratio=0.3", "r0-r2 loss_ratio=0.3"],
        ),
        ([{"lan": "routed"}, {"lan": "switched"}], "lan", ["routed", "switched"]),
        (
            [{}, {"core": "duplicate_ratio=0.1"}],
            "level1",
            ["duplicate_ratio=0", "duplicate_ratio=0.1"],
        ),
    ],
)
def test_a_varying_parameter_has_the_same_name_and_value_at_all_sizes(
    settings, name, values
) -> None:
    graphs = [build(nodes, **each) for nodes in (4, 8) for each in settings]
    cells, _ = saved_cells.distinguish_cells([*map(of_graph, graphs)])
    assert [each.parameters for each in cells] == [{name: value} for value in values] * 2


def test_networks_of_another_shape_are_named_by_it() -> None:
    graphs = [build(8, hosts_per_subnet=sizes) for sizes in ((4, 4), (2, 6))]
    cells, _ = saved_cells.distinguish_cells([*map(of_graph, graphs)])
    assert [each.parameters for each in cells] == [{"largest_subnet": n} for n in (4, 6)]


@pytest.mark.parametrize(
    ("given", "label"), [(" a b ", "a b"), (0, 0), (np.float32(2), 2), (0.5, 0.5), (None, None)]
)
def test_a_label_is_a_text_or_a_plain_number(given: Any, label: Any) -> None:
    assert repr(saved_cells.check_label(given)) == repr(label)


@pytest.mark.parametrize("label", ["", "a\nb", "a" * 41, True, math.nan, ["a"]])
def test_a_label_that_fits_no_table_is_refused(label: Any) -> None:
    with pytest.raises(UsageError, match="give a number, or one line of 1 to 40 characters"):
        saved_cells.check_label(label)


def test_a_stored_cell_without_a_label_takes_further_runs() -> None:
    given = [cell(0), replace(cell(0), label=0)]
    stored = [
        saved_cells.read_stored_cell(asdict(c), c.parameters)
        for c in saved_cells.complete_labels(given)
    ]
    assert [each.label for each in stored] == ["unlabelled", 0]
    one, other = map(saved_cells.make_identity_key, given)
    assert [*map(saved_cells.make_identity_key, stored)] == [one, other] != [one, one]
