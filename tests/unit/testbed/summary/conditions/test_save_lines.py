"""The labels, faults and pooled saves of a script. Simulated runs stand in for its runs."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import replace
from typing import Any

import pytest

import testbed
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.errors import UsageError
from testbed.evaluation.effects import differences, groups
from testbed.evaluation.rows import cell_summary, row_settings
from testbed.experiment.faults import Fault
from testbed.records.tables import RunTables
from testbed.reports.export import frames
from testbed.reports.plots.general import cells as plot_cells
from testbed.reports.plots.general import labels, layout
from testbed.reports.plots.style import captions
from testbed.reports.plots.view import View
from testbed.summary.answer import group_comparison
from testbed.summary.conditions import save_lines
from testbed.verdicts import selection

pytestmark = pytest.mark.long

REPEATS = 8
KILL = {"kind": "kill", "at_round": 0, "nodes": [3]}


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> RunTables:
    """Two cells. At 80% loss, the second one is five times as slow."""
    settings = {"nodes": 8, "loss_ratio": [0, 0.8], "repeats": REPEATS, "seed": 1, "plots": False}
    results = tmp_path_factory.mktemp("saves")
    return testbed.simulate("latency", protocol="push", results=results, **settings).tables


def as_script(tables: RunTables, *cells: dict[str, Any], runs_before=(0, REPEATS)) -> RunTables:
    """The script has made the loss by itself, so only these fields tell its `cells` apart."""
    manifest = deepcopy(dict(tables.manifest))
    first = manifest["experiment"]["cells"][0]
    manifest["experiment"]["cells"] = [first | {"index": at} | c for at, c in enumerate(cells)]
    manifest["script"] = {"runs_before": [*runs_before]}
    runs, batches = (
        table.assign(cell=table["cell"].clip(upper=len(cells) - 1))
        for table in (tables.runs.assign(loss_ratio=0.0), tables.batches)
    )
    return replace(tables, manifest=manifest, runs=runs, batches=batches)


def with_sources(tables: RunTables, first: list[int], second: list[int]) -> RunTables:
    """The runs of each of the two cells take turns in starting at these nodes."""
    tables = as_script(tables, {}, {"loss_ratio": 0.8})
    tables.manifest["script"]["origins"] = [
        {"run": run, "gossip": "only", "source": nodes[run % len(nodes)]}
        for run, cell in zip(tables.runs["run"], tables.runs["cell"], strict=True)
        for nodes in [(first, second)[cell]]
    ]
    return tables


@pytest.mark.parametrize(
    ("first", "second", "text"),
    [
        ([0], [0], "h1 for all multicasts"),
        ([0], [7], "fixed in each configuration (h1 and h8)"),
        ([0, 1], [7], "fixed in 1 of 2 configurations (h8)"),
        ([0, 1], [0, 7], ""),
    ],
)
def test_the_screen_and_the_caption_name_a_fixed_source(simulated, first, second, text) -> None:
    tables = with_sources(simulated, first, second)
    assert [*save_lines.describe_saves(tables)] == ([f"source:  {text}"] if text else [])
    caption = captions.describe_conditions(cell_conditions.read_conditions(tables).values())
    assert caption.partition("Source: ")[2].rstrip(".") == text


def test_a_comparison_names_the_side_with_a_fixed_source(simulated: RunTables) -> None:
    sides = [groups.Group("one", simulated), groups.Group("two", with_sources(simulated, [0], [0]))]
    remarks = group_comparison.describe_groups(differences.compare_groups(*sides)).remarks
    assert [text for text in remarks if "Source" in text] == ["Source of B: h1 for all multicasts."]


@pytest.mark.parametrize("link", ["loss_ratio=0.1", "delay_ms=20", "rate_mbit=10"])
def test_links_that_take_time_add_the_length_of_a_round(tmp_path, capsys, link: str) -> None:
    settings = {"nodes": 4, "level1": link, "round_s": 0.3, "repeats": 2, "seed": 1, "plots": False}
    result = testbed.simulate("latency", protocol="push", results=tmp_path, **settings)
    capsys.readouterr()
    result.show()
    caption = captions.describe_conditions(cell_conditions.read_conditions(result.tables).values())
    for text in capsys.readouterr().out, caption:
        assert ("round lasts 0.3 s" in " ".join(text.split())) == ("loss" not in link)


def test_saves_that_differ_in_one_row_get_a_line(simulated: RunTables) -> None:
    (line,) = save_lines.describe_saves(as_script(simulated, {}, runs_before=(0, REPEATS, REPEATS)))
    assert line.startswith(
        "saves 1 and 3 differ significantly in rounds to all, but share one row; "
    )
    assert 'label="idle"' in line


def test_saves_that_are_alike_get_no_line(simulated: RunTables) -> None:
    halves = range(0, 2 * REPEATS, REPEATS // 2)
    tables = as_script(simulated, {"label": "a"}, {"label": "b"}, runs_before=halves)
    assert not [*save_lines.describe_saves(tables), *save_lines.describe_saves(simulated)]


def test_the_only_label_gets_a_line(simulated: RunTables) -> None:
    tables = as_script(simulated, {"label": "idle"}, runs_before=[0])
    assert [*save_lines.describe_saves(tables)] == ["label:   idle"]


@pytest.mark.parametrize("names", [("idle", "congested"), ("[a],b", "#123456"), (0, 2.5)])
def test_a_label_works_in_comparisons_claims_and_plot_axes(simulated: RunTables, names) -> None:
    tables = as_script(simulated, *({"label": name} for name in names))
    one, other = (groups.choose_group(tables, f"label={name}") for name in names)
    (row,) = differences.compare(one, other, ["rounds_to_all"]).rows
    means = [each["rounds_to_all"]["mean"] for each in cell_summary.summarize_cells(simulated)]
    assert row.tested
    assert [row.first, row.second] == pytest.approx(means)
    one_arm, other_arm = selection.select_dissemination_arms([tables], "push")
    assert not one_arm.matches(other_arm)
    cells = plot_cells.make_comparable(plot_cells.cells_of([tables]))
    assert layout.choose_layout(cells, View()).x == ("label",)
    ticks = [labels.format_value("label", cell.settings["label"]) for cell in cells]
    assert ticks == [*map(str, names)]


def test_a_users_label_gets_a_prefix_only_beside_that_of_a_save(simulated: RunTables) -> None:
    assert Conditions(options={"label": 1}).settings["label"] == 1
    settings = Conditions(options={"label": 1}, parameters={"label": 2}, label="idle").settings
    assert [settings[f"{owner}label"] for owner in ("", "protocol.", "topology.")] == ["idle", 1, 2]
    rows = cell_summary.summarize_cells(as_script(simulated, {"label": "idle"}))
    cells = frames.make_cells_frame([{**row, "options": {"label": 1}} for row in rows])
    assert cells[["label", "protocol.label"]].to_numpy().tolist() == [["idle", 1]]


def test_rows_that_differ_in_the_killed_host_have_its_name() -> None:
    faults = (Fault("kill", at_round=0, nodes=(node,)) for node in (6, 7))
    rows = [
        row_settings.make_naming_row(Conditions(nodes=8, faults=(f,), is_live=True)) for f in faults
    ]
    assert row_settings.name_rows(row_settings.find_varied(rows)) == [
        "push (h7 killed)",
        "push (h8 killed)",
    ]


def test_the_source_of_a_fault_is_not_that_of_the_rumor(simulated: RunTables) -> None:
    tables = as_script(simulated, {}, {"faults": [KILL]})
    cells = plot_cells.make_comparable(plot_cells.cells_of([tables]))
    assert [cell.settings["faults"] for cell in cells] == ["", "h4 killed"]
    with pytest.raises(UsageError, match=r"the source was not varied.*a label"):
        layout.choose_layout(cells, View(x="source"))
