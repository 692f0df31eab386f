"""Whatever differs between two rows is in their names, or in the line on fixed settings."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.analysis.queries.conditions import Conditions
from testbed.evaluation.rows import cell_summary, row_settings
from testbed.experiment.faults import Fault
from testbed.experiment.settings import RunSettings
from testbed.reports.export import frames
from testbed.reports.plots.style import captions
from testbed.reports.terminal import text_tables
from testbed.summary.answer import headline
from tests.unit.testbed.summary.answer.test_headline import row, simulated, table

pytestmark = pytest.mark.long


def names(*settings: dict, **fields: list) -> list[str]:
    rows = [row(each.get("protocol", "push")) | {"settings": each} for each in settings]
    for name, values in fields.items():
        rows = [each | {name: value} for each, value in zip(rows, values, strict=True)]
    return cell_summary.make_row_labels(rows)


def test_an_option_that_two_protocols_set_differently_is_stated_once(tmp_path: Path) -> None:
    grid = 'grid = { protocol = ["push", "pull"], nodes = 8 }\nrun.repeats = 5\n'
    rows = simulated(
        tmp_path, grid + 'protocol.push = { retention = "forever", replacement = false }'
    )
    assert table(rows)["protocol"] == ["push", "pull"]
    assert row_settings.format_fixed_settings(rows) == "settings: fan_out = 2 for push, 1 for pull"


def as_rows(*cells: Conditions) -> list:
    return [row_settings.make_naming_row(cell) for cell in cells]


def test_an_option_that_one_protocol_varies_is_in_all_names() -> None:
    cells = [("push", 1), ("push", 2), ("pull", 1)]
    rows = as_rows(*(Conditions(protocol, {"fan_out": b}) for protocol, b in cells))
    assert cell_summary.make_row_labels(rows) == [
        f"{protocol} (fan_out = {b})" for protocol, b in cells
    ]
    assert row_settings.format_fixed_settings(rows) == ""


def test_the_round_and_horizon_that_a_program_got_are_in_no_name() -> None:
    def flood(horizon_rounds: int) -> Conditions:
        return Conditions(
            "flood", timing="", run=RunSettings(round_s=1, horizon_rounds=horizon_rounds)
        )

    rows = as_rows(Conditions("srm", run=RunSettings(horizon_rounds=40)), flood(20))
    assert (cell_summary.make_row_labels(rows), row_settings.format_fixed_settings(rows)) == (
        ["srm", "flood"],
        "",
    )
    varied = cell_summary.make_row_labels(as_rows(flood(20), flood(30)))
    assert varied == ["flood (horizon_rounds = 20)", "flood (horizon_rounds = 30)"]


def test_parameters_implied_by_the_topology_are_left_out_of_row_names() -> None:
    rows = as_rows(
        Conditions(topology="star", parameters={"subnets": 4}),
        Conditions(topology="ring", parameters={"subnets": 6}),
    )
    assert cell_summary.make_row_labels(rows) == ["push (star)", "push (ring)"]
    assert row_settings.format_fixed_settings(rows) == "settings: subnets = 4 for star, 6 for ring"


def test_hosts_that_stop_after_one_round_are_always_stated() -> None:
    rows = as_rows(Conditions(options={"retention": "infect_and_die"}))
    assert cell_summary.make_row_labels(rows) == ["push"]
    assert (
        row_settings.format_fixed_settings(rows) == "settings: retention = infect_and_die for push"
    )


def test_a_varied_retention_of_rounds_is_stated_with_its_limit(tmp_path: Path) -> None:
    grid = 'grid = { protocol = "push", nodes = [4, 16] }\nrun.repeats = 2\n'
    rows = simulated(tmp_path, grid + 'protocol.push = { retention = ["forever", "rounds"] }')
    # 2 ln(N - 1)
    stated = "settings: retention = rounds stops each host after it has gossiped for 3 to 6 rounds"
    assert row_settings.format_fixed_settings(rows) == stated
    assert row_settings.format_fixed_settings([r for r in rows if r["retention"] == "rounds"]) == ""


@pytest.mark.parametrize("c", ["auto", 3.0])
def test_a_users_own_option_c_sets_no_limit_of_rounds(c: object) -> None:
    cells = (Conditions("mine", {"retention": each, "c": c}) for each in ("forever", "rounds"))
    assert row_settings.format_fixed_settings(as_rows(*cells)) == ""


def test_an_option_that_only_one_protocol_has_is_not_named() -> None:
    assert names({"fan_out": 2}, {"protocol": "srm", "c1": 2}) == ["push", "srm"]


def test_the_fan_out_of_a_hierarchy_is_no_option() -> None:
    push, srm = {"fan_out": 2, "topology.fan_out": 3}, {"protocol": "srm", "fan_out": 3}
    both = {"parameters": [{"fan_out": 3}] * 2, "fan_out": [2, None]}
    assert names(push, srm, **both) == ["push", "srm"]


@pytest.mark.parametrize(
    ("key", "values", "words"),
    [
        ("core", ["r0", "r1"], ["core = r0", "core = r1"]),
        ("check_ms", [0.0, 400.0], ["check_ms = 0", "check_ms = 400"]),
        ("access", ["", "delay_ms=5"], ['access = ""', "access delay_ms=5"]),
        (
            "links",
            [f"h1 delay_ms=5; r0-r1 delay_ms=5,loss_ratio={loss}" for loss in (0.1, 0.3)],
            ["links r0-r1 loss_ratio = 0.1", "links r0-r1 loss_ratio = 0.3"],
        ),
    ],
)
def test_a_row_is_named_by_the_settings_that_differ(
    key: str, values: list, words: list[str]
) -> None:
    settings = [{key: value} for value in values]
    assert names(*settings, parameters=settings) == [f"push ({each})" for each in words]


def test_a_list_that_is_paired_with_the_sizes_is_shown(tmp_path: Path) -> None:
    run = "run = { repeats = 3, check_ms = [0, 400] }"
    rows = simulated(tmp_path, f'grid = {{ protocol = "pull", nodes = [4, 8] }}\n{run}')
    assert headline.make_headline(rows).startswith(
        "Pull from 4 to 8 hosts and from check_ms = 0 to 400: "
    )
    assert table(rows)["check_ms"] == ["0", "400"]
    legend = text_tables.explain_columns(text_tables.make_summary_columns(rows))
    assert "check_ms is varied together with the number of hosts" in legend
    assert list(frames.make_cells_frame(rows)["check_ms"]) == [0, 400]


def test_a_round_for_each_size_is_shown_also_without_delays(tmp_path: Path) -> None:
    run = "run = { repeats = 3, round_s = [0.1, 1] }"
    rows = simulated(tmp_path, f'grid = {{ protocol = "push", nodes = [4, 8] }}\n{run}')
    assert table(rows)["round_s"] == ["0.1", "1"]
    legend = text_tables.explain_columns(text_tables.make_summary_columns(rows))
    assert "round_s is varied together with the number of hosts" in legend


def test_a_footnote_names_unequal_options_and_describes_faults() -> None:
    kill = Fault("kill", nodes=0.5, at_round=2.0, for_rounds=1.0)
    cells = [
        Conditions(protocol, {"fan_out": fan_out}, faults=(kill,))
        for protocol, fan_out in (("push", 2), ("pull", 1))
    ]
    assert captions.describe_conditions(cells).endswith(
        "Settings: fan_out = 2 for push, 1 for pull. "
        "Faults: 50% of the hosts crash at round 2, and restart 1 round later."
    )
