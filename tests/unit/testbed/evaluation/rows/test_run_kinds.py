"""Every view of a load names the period over which it was averaged."""

from typing import Any

import pytest

import testbed
from testbed.reports.plots.general import cells_of, labels
from testbed.reports.terminal import effects_table
from testbed.summary.answer import assembly
from testbed.summary.verdicts import claim_text

pytestmark = pytest.mark.long

LOAD = "core_packets_per_round"
SMALL: dict[str, Any] = {"nodes": 16, "repeats": 4, "seed": 1, "plots": False}
PERIODS = [
    ("latency", {}, "while the message spreads"),
    ("core_load", {"rounds": 4}, "while all hosts gossip"),
    ("latency", {"retention": "rounds"}, "until the protocol stopped"),
    ("latency", {"horizon_rounds": 1}, "until the runs ended"),
    ("latency", {"linger_rounds": 3}, "until 3 rounds after the last "),
]


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.thorough
@pytest.mark.parametrize(("experiment", "settings", "period"), PERIODS)
def test_the_table_the_plot_and_the_verdict_name_the_same_period(
    experiment: str, settings: dict[str, Any], period: str
) -> None:
    protocols = ["push", "topology_aware"]
    result = testbed.simulate(
        experiment, protocol=protocols, expect=f"{LOAD} < 99", **SMALL, **settings
    )
    (table,) = assembly.make_answer(result.summary).tables
    assert f"averaged {period}" in " ".join(effects_table.tabulate(table).notes)
    assert f"load is averaged {period}" in assembly.make_answer(result.summary[:1]).caption
    assert labels.describe_period(LOAD, cells_of([result.tables])).startswith(period)
    scopes = [row["bounds"][0] for row in result.summary]
    assert f", measured {period}" in claim_text.format_threshold(scopes)


def test_the_busiest_router_names_its_period_beside_runs_of_another_kind() -> None:
    options = SMALL | {"protocol": "push", "topology": "hierarchy"}
    (spread,) = testbed.simulate("latency", **options).summary
    (load,) = testbed.simulate("core_load", rounds=4, **options).summary

    def list_openings(*rows: Any) -> list[str]:
        remarks = assembly.make_answer([row | {"live": True} for row in rows]).remarks
        return [each.partition(" busiest")[0] for each in remarks if "busiest router was" in each]

    assert list_openings(spread, load) == ["The", "While all hosts gossip, the"]
    assert list_openings(load) == ["The"]


def test_a_comparison_of_chosen_metrics_names_the_period_of_a_load() -> None:
    one, other = (
        testbed.simulate("latency", protocol=name, **SMALL) for name in ("push", "topology_aware")
    )
    page = testbed.compare(one, other, metrics=LOAD)._repr_html_()
    assert "core packets per round: averaged while the message spreads" in page


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("experiment", "settings"),
    [
        ("core_load", {"protocol": "tree", "rounds": 4}),
        ("latency", {"protocol": "push", "kind": "stream", "messages": 3}),
    ],
)
def test_a_silent_protocol_and_a_stream_get_neither_phrase(
    experiment: str, settings: dict[str, Any]
) -> None:
    mbit = "core_mbit_per_second"
    result = testbed.simulate(experiment, metrics=mbit, expect=f"{mbit} < 99", **SMALL, **settings)
    (row,) = result.summary
    assert mbit in row
    assert "averaged" not in assembly.make_answer([row]).caption
    assert "while" not in claim_text.format_threshold(row["bounds"])
