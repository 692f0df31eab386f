"""Two groups of runs are compared cell by cell, and chance alone is no difference."""

from __future__ import annotations

import dataclasses
import math
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from scipy.stats import binom

import testbed
from testbed.analysis.stats import estimates
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.records.tables import RunTables
from testbed.reports.html import run_page
from testbed.reports.terminal import text_tables
from testbed.summary.answer import group_comparison
from tests import synthetic
from tests.tiers import first_seeds
from tests.unit.testbed.reports.plots.small_runs import on_hosts

pytestmark = pytest.mark.long

TIME = ("rounds_to_all",)


def drawn(seed: int, **columns: Any) -> RunTables:
    """Twelve runs of push at three sizes; `columns` are conditions of all of them."""
    push = {"push": synthetic.push}
    return synthetic.latency((8, 16, 32), 12, protocols=push, seed=seed, **columns)


def test_runs_that_take_twice_as_long_are_higher_at_each_size() -> None:
    slow = Group("b", drawn(2, stretch=2.0, loss_ratio=0.5))
    found = group_comparison.describe_groups(differences.compare(Group("a", drawn(1)), slow, TIME))
    assert found.changed == {"loss_ratio": (0.0, 0.5)}
    assert [(row.nodes, row.verdict) for row in found.rows] == [
        (nodes, differences.HIGHER) for nodes in (8, 16, 32)
    ]
    assert all(0 < row.low < row.difference < row.high for row in found.rows)


@pytest.mark.thorough
def test_chance_alone_is_a_difference_in_few_comparisons() -> None:
    """Of 40 comparisons with three tests each, 2 are expected; more than 6 are a chance of 0.3%."""
    tables = [drawn(seed) for seed in range(10)]
    pairs = [(a, b) for n, a in enumerate(tables) for b in tables[n + 1 :]][:40]
    wrong = 0
    for a, b in pairs:
        rows = group_comparison.describe_groups(
            differences.compare(Group("a", a), Group("b", b), TIME)
        ).rows
        assert len(rows) == 3
        wrong += any(row.verdict in (differences.HIGHER, differences.LOWER) for row in rows)
    assert wrong <= 6


def test_a_size_that_one_run_alone_has_is_left_out_and_counted() -> None:
    one, other = drawn(1), drawn(2)
    fewer = dataclasses.replace(other, runs=other.runs[other.runs["nodes"] != 16])
    found = group_comparison.describe_groups(
        differences.compare(Group("a", one), Group("b", fewer), TIME)
    )
    assert ([row.nodes for row in found.rows], found.unmatched_cells) == ([8, 32], 1)


def test_a_time_that_one_side_never_reaches_is_named_and_not_compared() -> None:
    short = {"push": synthetic.push_for_one_round}
    broken = Group("b", synthetic.latency((32,), 12, protocols=short))
    found = group_comparison.describe_groups(
        differences.compare(Group("a", drawn(1)), broken, (*TIME, "residue"))
    )
    assert found.infinite_metrics == TIME
    assert [(row.metric, row.verdict) for row in found.rows] == [("residue", "higher")]


@pytest.mark.parametrize(
    ("first", "second", "word"),
    [
        ([1.0, 1.0], [1.0, 1.0], "alike"),
        ([1.0, 1.0], [2.0, 2.0], "higher"),
        ([5, 7], [4, 9], "open"),
    ],
)
def test_a_verdict_follows_from_the_interval(first, second, word) -> None:
    means = (estimates.mean(np.array(values, float)) for values in (first, second))
    estimate = differences._estimate_difference(*means)
    (step,) = estimates.holm([estimate.p_outside(0, 0)], 1)
    interval = estimate.interval(1 - step.alpha)
    assert differences._classify_difference(interval, float(np.mean(first)), step.rejected) == word


@pytest.mark.thorough
def test_table_and_headline_have_the_same_units_and_each_interval_its_level(tmp_path: Path) -> None:
    one, other = (
        Group(
            name,
            testbed.simulate(
                "wide_area",
                variant="quick",
                settings=[f"idontwant={name}"],
                seed=1,
                results=tmp_path,
                plots=False,
                progress=False,
            ).tables,
        )
        for name in ("false", "true")
    )
    found = group_comparison.describe_groups(differences.compare_groups(one, other))
    table = {column.head: column.cells for column in text_tables.make_comparison_columns(found)}
    assert "traffic" not in table["metric"] and "ms to all" in table["metric"]
    place = table["metric"].index("ms to all")
    assert f"{table['B'][place]} against {table['A'][place]} ms" in found.headline
    assert min(row.level for row in found.rows) > 0.95 and "95%" not in found.headline
    assert found.changed == {"idontwant": (False, True)}


def simulated(folder: Path, **settings: Any) -> RunTables:
    given = {"nodes": 32, "repeats": 6, "seed": 1, "plots": False, "progress": False}
    return testbed.simulate("latency", results=folder, **given | settings).tables


def of_protocols(tables: RunTables) -> group_comparison.Comparison:
    return group_comparison.describe_groups(
        differences.compare_groups(
            *(Group(name, tables, name) for name in ("push", "topology_aware"))
        )
    )


@pytest.mark.thorough
@pytest.mark.parametrize("router", ["core", "busiest"])
def test_the_loads_of_core_and_busiest_link_are_compared(tmp_path, router) -> None:
    regions = tmp_path / "regions.csv"  # a table of regions has no core
    regions.write_text("rtt_ms,a,b,c\na,2,20,40\nb,20,2,30\nc,40,30,2\n")
    topology = "two_subnets" if router == "core" else str(regions)
    *_, core, link = of_protocols(simulated(tmp_path, topology=topology, repeats=12)).rows
    assert core.label.startswith(router) and link.label == "busiest link per round"
    assert core.verdict == link.verdict == differences.LOWER


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("core", "changed"), [("r1", {"core": ("r0", "r1")}), ("r0", {})])
def test_a_default_core_is_compared_by_its_routers(tmp_path, core, changed) -> None:
    given = {"topology": "hierarchy", "protocols": ["push"]}
    default, named = simulated(tmp_path, **given), simulated(tmp_path, core=core, **given)
    found = group_comparison.describe_groups(
        differences.compare(Group("a", default), Group("b", named), TIME)
    )
    assert (found.changed, len(found.rows)) == (changed, 1)


def pool_batches(tables):
    """One batch for all runs of a cell, as older run directories have."""
    amounts = {"runs": "sum", "core_packets": "sum", "core_bytes": "sum", "rounds": "mean"}
    columns = dict.fromkeys(tables.batches, "first") | amounts
    return tables.batches.groupby("cell").agg(columns).reset_index(drop=True)


@pytest.mark.thorough
def test_one_count_for_all_runs_is_shown_without_a_test(tmp_path: Path) -> None:
    tables = simulated(tmp_path)
    together = pool_batches(tables)
    comparison = of_protocols(dataclasses.replace(tables, batches=together))
    *_, core, link = comparison.rows
    assert core.verdict == differences.LOWER
    assert link.first > link.second and link.verdict == differences.OPEN
    assert text_tables.make_comparison_columns(comparison)[-1].cells[-1] == "no test"
    assert "or one packet count" in text_tables.list_comparison_notes(comparison)[0]


@pytest.mark.thorough
def test_the_headline_speaks_of_each_network(tmp_path: Path) -> None:
    tables = simulated(tmp_path, hosts_per_subnet=[[16, 16], [24, 8]])
    together = pool_batches(tables)
    comparison = of_protocols(dataclasses.replace(tables, batches=together))
    for network in ("[16,16]", "[24,8]"):
        assert f"against push, with hosts_per_subnet = {network}: " in comparison.headline


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=4))
def test_a_comparison_agrees_with_the_headline_of_its_run(seed: int, tmp_path: Path) -> None:
    """With these runs, the difference in time is near the border of the test."""
    given = {"nodes": 32, "repeats": 20, "seed": seed, "plots": False, "progress": False}
    result = testbed.simulate("latency", results=tmp_path, **given)
    comparison = testbed.compare("push", "topology_aware", run=result)
    assert comparison.headline == result.headline
    verdicts = comparison.differences.set_index("metric")["verdict"]
    effects = result.effects.set_index("metric")
    assert verdicts["rounds_to_all"] == effects["verdict"]["rounds_to_all"]
    assert verdicts["core_packets_per_round"] == "lower" and "the core load" in result.headline
    row = comparison.differences.set_index("metric").loc["rounds_to_all"]
    for name in ("ratio", "ratio_low", "ratio_high", "level"):
        assert effects[name]["rounds_to_all"] == pytest.approx(row[name])


def test_two_values_of_a_setting_are_compared_within_a_run(tmp_path: Path) -> None:
    given = {"nodes": 16, "repeats": 12, "seed": 1, "plots": False, "progress": False}
    result = testbed.simulate(
        "latency", protocol="push", loss_ratio=[0, 0.3, 0.6], results=tmp_path, **given
    )
    comparison = testbed.compare("loss_ratio=0", "loss_ratio=0.60", run=result, metrics=TIME)
    (row,) = comparison.differences.itertuples()
    times = result.cells["rounds_to_all_mean"]
    assert 1 < row.ratio_low < row.ratio < row.ratio_high
    assert row.ratio == pytest.approx(times[2] / times[0])
    assert f"rounds ({row.ratio:.2g} times)" in result.headline
    assert comparison.headline.startswith("Push at 60% loss against push without loss: ")
    assert f"rounds ({row.ratio:.2g} times)" in comparison.headline
    with pytest.raises(testbed.UsageError, match=r"no such cell; choose from 0, 0\.3, 0\.6"):
        testbed.compare("loss_ratio=0", "loss_ratio=0.5", run=result)
    with pytest.raises(testbed.UsageError, match="did not vary fan_out"):
        testbed.compare("fan_out=1", "fan_out=2", run=result)


def test_the_interval_of_a_ratio_covers_it_and_agrees_with_that_of_the_difference() -> None:
    rng, trials, covered = np.random.default_rng(1), 1000, 0
    for _ in range(trials):
        one, other = estimates.mean(rng.normal(4, 1, 8)), estimates.mean(rng.normal(5, 2, 8))
        low, high = differences._estimate_difference(one, other).interval(0.95)
        ratio = differences._compute_ratio_fields(one, other, (high - low) / 2)
        assert (low > 0, high < 0) == (ratio["ratio_low"] > 1, ratio["ratio_high"] < 1)
        covered += ratio["ratio_low"] <= 5 / 4 <= ratio["ratio_high"]
    assert binom.ppf(0.001, trials, 0.95) <= covered <= binom.ppf(0.999, trials, 0.95)


def test_a_time_that_omits_missed_hosts_is_not_tested() -> None:
    push = {"push": synthetic.push_for_one_round}
    early = synthetic.latency((8, 16, 32), 12, protocols=push, seed=2)
    found = group_comparison.describe_groups(
        differences.compare(Group("a", drawn(1)), Group("b", early), ["t_last"])
    )
    assert [row.tested for row in found.rows] == [False] * 3
    notes = text_tables.list_comparison_notes(found)
    assert "rounds to last: no ratio or test where runs missed hosts" in notes


def test_a_count_that_was_cut_short_on_one_side_is_not_tested(tmp_path: Path) -> None:
    common: dict[str, Any] = {"protocols": "push", "nodes": 16, "repeats": 5, "seed": 1}
    whole, cut = (
        testbed.simulate("latency", horizon_rounds=n, results=tmp_path, plots=False, **common)
        for n in (40, 2)
    )
    names = ["most_early_sends", "added_core_packets"]  # each is detected by another check
    found = group_comparison.describe_groups(
        differences.compare(Group("a", whole.tables), Group("b", cut.tables), names)
    )
    assert [row.note for row in found.rows] == ["horizon_rounds cut the count short"] * 2
    assert not any(row.tested for row in found.rows)


def test_an_open_difference_has_its_number_of_runs_only_in_the_data() -> None:
    found = group_comparison.describe_groups(
        differences.compare(Group("a", drawn(1)), Group("b", drawn(2)), TIME)
    )
    assert any(row.more_runs for row in found.rows)
    assert {*text_tables.make_comparison_columns(found)[-1].cells} == {"open"}
    assert "more runs" not in run_page.comparison(found)


def test_totals_of_different_kinds_of_run_get_no_ratio_or_test(tmp_path: Path) -> None:
    common = {"protocols": "push", "nodes": 8, "seed": 1, "results": tmp_path, "plots": False}
    load = testbed.simulate("core_load", rounds=30, **common)
    spread = testbed.simulate("latency", repeats=10, **common)
    groups = Group("a", load.tables), Group("b", spread.tables)
    found = group_comparison.describe_groups(differences.compare_groups(*groups))
    rows = {row.metric: row for row in found.rows}
    assert not rows["traffic"].tested and math.isnan(rows["traffic"].ratio)
    assert rows["core_packets_per_round"].tested  # a rate does not grow with a run's length
    [effect] = [each for each in found.answer.effects if each["metric"] == "traffic"]
    assert (effect["verdict"], effect["ratio"]) == ("none", None)
    texts = text_tables.format_difference(rows["traffic"])
    assert texts["ratio"] == texts["difference"] == ""
    assert "no ratio or test where the figures come from different" in run_page.comparison(found)


def test_the_page_names_the_paired_cells_and_gives_a_simulation_no_clock(tmp_path: Path) -> None:
    common = {"seed": 1, "repeats": 3, "results": tmp_path, "plots": False}
    one = testbed.simulate("latency", protocols="push", nodes=8, **common).tables
    both = testbed.simulate("latency", protocols=["pull", "push"], nodes=[4, 8], **common).tables
    emulated = on_hosts(both)
    for cell in emulated.manifest["experiment"]["cells"]:
        cell["run"]["clock"] = "skip"
    groups = Group("a", one), Group("b", emulated)
    found = group_comparison.describe_groups(differences.compare_groups(*groups))
    page = run_page.comparison(found)
    assert "evidence" in found.changed and "clock" not in found.changed
    assert "<td>real</td>" not in page and "B: run in virtual time" in page
    assert found.paired_cells == (("push, 8 hosts", "push, 8 hosts"),)
    assert "<td>push, 8 hosts</td><td>push, 8 hosts</td>" in page
