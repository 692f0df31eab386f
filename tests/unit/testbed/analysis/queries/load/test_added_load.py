"""The load that a program's multicasts add to its idle traffic, and what readers are told."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pandas as pd
import pytest

from testbed import claims, experiment
from testbed.analysis import metrics
from testbed.analysis.stats.idle_rate import IdleRate
from testbed.errors import Notice, UsageError
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import cell_summary
from testbed.experiment.probes.protocol_traits import runs_until_quiet
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.standard import core_traffic
from testbed.reports.terminal import text_tables
from testbed.summary.answer import group_comparison, headline
from tests import synthetic
from tests.unit.testbed.summary.answer.test_headline import with_remarks

pytestmark = pytest.mark.long

LOAD = "added_core_packets"


def counted(idle, tails, sizes=(8,), **columns) -> RunTables:
    """Each multicast has N packets in its round, and then a tail of three rounds."""
    tables = synthetic.program(sizes, len(tails), period_s=None)
    rows = []
    for cell, nodes in enumerate(sizes):
        rows += [(len(rows), cell, 1.0, packets, True) for packets in idle]
        for tail in tails:
            rows += [(len(rows), cell, 1.0, nodes, False), (len(rows), cell, 3.0, tail, False)]
    batches = pd.DataFrame(rows, columns=["batch", "cell", "rounds", "core_packets", "idle"])
    runs = tables.runs.assign(**{"until_quiet": True, "quiet_ns": 10**9, **columns})
    return replace(tables, runs=runs, batches=batches.assign(runs=1, voided=False, core_bytes=0))


def test_the_tail_is_in_the_cost_but_not_in_the_rate() -> None:
    (row,) = cell_summary.summarize_cells(counted([5] * 5, [52] * 3))
    assert (row[LOAD]["mean"], row[LOAD]["n"], row["cost_until"]) == (40, 3, "")
    assert row["core_packets_per_round"]["mean"] == 8


def test_each_start_has_its_own_idle_rate() -> None:
    tables = counted([5] * 5, [52])
    first = tables.batches
    second = first.assign(batch=first["batch"] + 9, core_packets=[15] * 5 + [18, 82])
    tables = replace(tables, batches=pd.concat([first, second], ignore_index=True))
    (row,) = cell_summary.summarize_cells(tables)
    assert (row[LOAD]["mean"], row[LOAD]["sd"]) == (40, 0)


def test_one_batch_below_the_idle_rate_counts_towards_the_mean() -> None:
    (row,) = cell_summary.summarize_cells(counted([5] * 5, [52] * 9 + [2]))
    assert row[LOAD]["mean"] == pytest.approx((9 * 40 - 10) / 10)


def test_the_interval_has_the_error_of_the_idle_rate() -> None:
    """Four rounds, each with the error sqrt(1/5); Student's t is 2.776 for five steps."""
    (row,) = cell_summary.summarize_cells(counted([4, 6, 5, 4, 6], [52] * 3))
    assert row[LOAD]["high"] == pytest.approx(40 + 2.776 * 4 / 5**0.5, abs=0.01)


def test_idle_traffic_leaves_its_interval_as_rarely_as_the_level_says() -> None:
    random, outside = np.random.default_rng(0), 0
    for _ in range(1000):
        low, high = (
            IdleRate.from_counts(random.poisson(100, 5), [1] * 5).expected(12).interval(0.95)
        )
        outside += not low <= random.poisson(1200) <= high
    assert 25 < outside < 75


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("idle", "tails", "columns", "remedy"),
    [
        ([100] * 5, [386] * 3, {}, "raise repeats"),  # -6
        ([100], [386] * 3, {}, "raise repeats"),  # older runs have one idle count
        ([90, 110, 100, 85, 115], [400] * 3, {}, "raise repeats"),
        ([100] * 5, [393, 450, 394], {}, "raise repeats"),
        ([5] * 5, [52] * 3, {"faults": "kill 0.5"}, "without faults"),
        ([], [52] * 3, {}, "testbed run core_load"),  # live gossip
    ],
)
def test_a_load_that_is_not_measurable_has_a_remedy_and_no_number(idle, tails, columns, remedy):
    tables = counted(idle, tails, **columns)
    assert metrics.per_batch(tables)[LOAD].isna().all()
    rows = cell_summary.summarize_cells(tables)
    assert "not measurable" in with_remarks(rows) and remedy in with_remarks(rows)
    assert ["not measurable"] in [column.cells for column in text_tables.make_summary_columns(rows)]


def test_compare_says_once_for_each_side_that_a_load_is_not_measurable() -> None:
    groups = (Group(name, counted([100] * 5, [386] * 3)) for name in "AB")
    found = group_comparison.describe_groups(differences.compare(*groups, ["rounds_to_all", LOAD]))
    assert found.headline.count("not measurable") == 2
    assert "not measurable" not in " ".join(text_tables.list_comparison_notes(found))


def test_plots_say_that_a_load_is_not_measurable() -> None:
    tables = [counted([100] * 5, [300] * 3, sizes=(8, 16))]
    texts = core_traffic.draw(tables).findobj(lambda each: hasattr(each, "get_text"))
    assert any("not measurable" in each.get_text().replace("\n", " ") for each in texts)
    with pytest.raises(UsageError, match="not measurable"):
        general.draw(general.cells_of(tables), general.View(y=(LOAD,)))


def test_each_network_has_its_own_idle_rate() -> None:
    tables = counted([0] * 5, [52] * 3, sizes=(8, 16), nodes=8, boot=[0] * 3 + [1] * 3)
    tables.batches.loc[tables.batches["idle"] & (tables.batches["cell"] == 1), "core_packets"] = 5
    assert (
        metrics.load("added_core_packets").compute(tables).dropna().tolist() == [60] * 3 + [48] * 3
    )


@pytest.mark.parametrize("is_whole", [True, False])
def test_only_whole_counts_show_how_the_load_grows(is_whole: bool) -> None:
    tables = counted([0] * 5, [0] * 5, (4, 8, 16, 32, 64), quiet_ns=10**9 if is_whole else -1)
    text = with_remarks(cell_summary.summarize_cells(tables))
    assert (
        ("4 to 64 packets per multicast (like N)" in text) == is_whole == ("cut short" not in text)
    )
    (growth,) = (each for each in claims.of_programs([tables]) if each.claim == "C11")
    assert (
        growth.measured.value == pytest.approx(1)
        if is_whole
        else "ended before" in growth.no_verdict_reasons[0]
    )


def test_the_headline_of_core_load_is_about_the_load() -> None:
    tables = counted([0] * 5, [0] * 3, (8, 16))
    tables.manifest.setdefault("experiment", {})["name"] = "core_load"
    assert headline.make_headline(cell_summary.summarize_cells(tables)).startswith(
        "Mine from 8 to 16 hosts: the core load went from 8 to 16 packets per multicast (no test)"
    )


def test_core_load_gives_a_program_and_push_the_same_task() -> None:
    with pytest.warns(Notice, match="total load per multicast") as notices:
        cells = experiment.load("core_load", protocols=["serf"]).cells
    assert len(notices) == 1
    assert {(cell.run.kind, cell.run.sources) for cell in cells} == {("dissemination", "one")}
    assert [cell.nodes for cell in cells if runs_until_quiet(cell)] == [4, 8, 16, 32, 64]


def test_core_load_keeps_the_users_settings() -> None:
    settings = ["nodes=6", "retention=forever"]
    with pytest.warns(Notice, match="external programs$"):
        push, serf = experiment.load(
            "core_load", protocols=["serf"], settings=settings, repeats=2
        ).cells
    assert (push.options["retention"], serf.nodes, serf.run.repeats) == ("forever", 6, 2)
    with pytest.raises(UsageError, match="only for protocols"):
        experiment.load("core_load", protocols=["serf"], settings=["kind=saturated"])


@pytest.mark.parametrize("period_s", [None, 0.5])
def test_period_s_is_advised_only_if_it_is_not_set(period_s) -> None:
    tables = counted([100] * 5, [386] * 3)
    manifest = {**tables.manifest, "programs": {"mine": {"period_s": period_s}}}
    text = with_remarks(cell_summary.summarize_cells(replace(tables, manifest=manifest)))
    assert "settle_s" in text and ("set period_s" in text) == (period_s is None)
