"""Failure detection alone has its own answer, table and plots."""

from __future__ import annotations

import re

import pytest

from testbed import experiment
from testbed.analysis.queries import notes
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports.plots.studies import membership
from testbed.reports.terminal import text_tables
from testbed.runner import simulation
from testbed.summary.answer import headline
from tests.unit.testbed.summary.answer.test_headline import row as summary_row

pytestmark = pytest.mark.long


def simulated(folder, *settings: str, name: str = "failure_detection"):
    loaded = experiment.load(name, settings=settings, repeats=2)
    return simulation.run(loaded, folder=folder, progress=Progress(), seed=1, plots=False)


def test_a_detector_is_measured_without_a_multicast(tmp_path) -> None:
    outcome = simulated(tmp_path, "nodes=4,6", "loss_ratio=0,0.5", "duration_s=20")
    assert "wim from 0% to 50% loss, with 6 hosts: the time to detect a " in outcome.headline
    assert "multicast" not in outcome.headline
    assert [column.head for column in text_tables.make_result_columns(outcome.summary)[1:]] == [
        *("seconds to first notice", "seconds to last notice", "noticed"),
        *("true convictions", "false convictions"),
        *("false per host-hour", "B/s sent per host", "B/s at core"),
    ]
    tables = run_directory.load(outcome.run_dir)
    assert tables.deliveries.empty and set(tables.runs["stop_ns"]) == {20 * 10**9}
    sent = (tables.events.query("event == 'send' and run <= 2")["bytes"] + 28).sum() / 2
    assert outcome.summary[0]["sent_bytes_per_second"]["mean"] == pytest.approx(sent / (3 * 20 + 5))
    core = tables.batches["core_bytes"][:2].sum() / 2 / 20
    assert outcome.summary[0]["core_bytes_per_second"]["mean"] == pytest.approx(core)
    assert membership.draw([tables]).keys() == {"", "_by_size"}


def test_false_convictions_are_shown_beside_a_stream_without_a_death(tmp_path) -> None:
    (file := tmp_path / "calm.toml").write_text('[run]\nkind = "stream"\nduration_s = 10')
    outcome = simulated(tmp_path, "protocol=swim", "nodes=6", "loss_ratio=0.5", name=str(file))
    assert "false convictions per run" in " ".join([outcome.headline, *outcome.remarks])
    assert "false per host-hour" in [
        each.head for each in text_tables.make_result_columns(outcome.summary)
    ]


def test_a_duration_is_the_same_for_all_periods_or_is_refused() -> None:
    with pytest.warns(Notice, match="horizon_rounds is ignored"):
        loaded = experiment.load(
            "failure_detection", protocols=["serf"], settings=["horizon_rounds=9"]
        )
    assert {cell.run.round_s * cell.run.longest_rounds for cell in loaded.cells} == {50}
    with pytest.raises(UsageError, match="the last multicast is sent at 60 s"):
        experiment.load("failure_detection", settings=["messages=2", "interval_s=60"])
    with pytest.raises(UsageError, match="only streams have this setting"):
        experiment.load("latency", settings=["duration_s=5"])


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("duration_s", "verdict"), [(2, "inconclusive"), (5, "refuted")])
def test_a_report_that_is_missing_keeps_no_bound(tmp_path, duration_s, verdict) -> None:
    (file := tmp_path / "slow.toml").write_text(
        f'[run]\nkind = "stream"\nmessages = 0\nduration_s = {duration_s}\n'
        '[[faults]]\nkind = "kill"\nat_s = 1\nnodes = 1\n[expect]\n'
        "seconds_to_first_notice = { most = 3 }\nseconds_to_last_notice = { most = 3 }"
    )
    bounds = simulated(tmp_path, "protocol=swim", "nodes=4", "suspicion=99", name=str(file)).bounds
    assert [each.verdict for each in bounds] == [verdict] * 2
    assert all(("raise duration_s" in str(each.reasons)) == (duration_s == 2) for each in bounds)


def with_outage(folder, fault: str):
    (file := folder / "outage.toml").write_text(
        '[run]\nkind = "stream"\nmessages = 0\nduration_s = 25\nround_s = 1.0\n'
        f"[[faults]]\nat_s = 2\n{fault}"
    )
    return simulated(folder, "protocol=swim", "nodes=10", name=str(file))


def test_a_report_after_the_outage_is_false_and_not_due(tmp_path) -> None:
    outcome = with_outage(tmp_path, 'kind = "partition"\nsets = ["s1"]\nfor_s = 6')
    times_s = notes.named(run_directory.load(outcome.run_dir).events, "failed")["time_ns"] / 1e9
    during, after = (times_s <= 8).sum() / 2, (times_s > 8).sum() / 2
    (row,) = outcome.summary
    assert row["true_convictions"]["mean"] == during > 0
    assert row["false_convictions"]["mean"] == after > 0
    assert row["noticed"]["mean"] == pytest.approx(during / (2 * 5 * 5))


def test_the_conviction_of_a_paused_host_is_stated_with_its_time(tmp_path) -> None:
    outcome = with_outage(tmp_path, 'kind = "pause"\nnodes = 1\nfor_s = [15, 1]')
    reports = notes.named(run_directory.load(outcome.run_dir).events, "failed")
    took_s = reports.groupby("run")["time_ns"].max().mean() / 1e9 - 2
    long, short, *_ = outcome.headline.split(". ")
    assert "and pause for_s = 1, swim declared no host failed during a pause" in short
    assert f"by all 9 others in a mean of {took_s:.2g} seconds" in long
    assert not outcome.summary[0]["false_convictions"]["mean"]


@pytest.mark.parametrize(
    ("kill", "rivals", "words"),
    [
        (
            True,
            2,
            r"failure was 11 against 3 .+ to declare a paused host failed was 10 against 2 seconds",
        ),
        (
            False,
            2,
            r"^Slow against quick: the time to declare a paused host failed was 10 against 2 ",
        ),
        (
            False,
            3,
            r"Slowest against quick: the time to declare a paused host failed was 20 against 2 ",
        ),
    ],
)
def test_a_comparison_names_the_time_to_convict_a_paused_host(kill, rivals, words) -> None:
    rows = []
    for name, seconds in [("quick", 2), ("slow", 10), ("slowest", 20)][:rivals]:
        metrics = {"pause_noticed": 1, "seconds_to_pause_notice": seconds}
        if kill:
            metrics |= {"noticed": 1, "seconds_to_last_notice": seconds + 1}
        rows.append(summary_row(name, **metrics) | {"only_detects": True})
    assert re.search(words, headline.make_headline(rows))


def test_figures_have_the_order_of_the_setting() -> None:
    rows = [
        summary_row("swim", false_conviction_rate=rate, noticed=1, seconds_to_last_notice=nodes / 2)
        | {"nodes": nodes, "only_detects": True}
        for nodes, rate in ((10, 12), (9, 152))
    ]
    assert headline.make_headline(rows) == (
        "Swim from 9 to 10 hosts: the time to detect a failure rose from 4.5 to 5 seconds (1.1 "
        "times), and the false positive rate fell from 152 to 12 per host-hour "
        "(0.079 times)."
    )


def test_mistakes_stand_beside_the_cost_of_avoiding_them() -> None:
    rows = [
        summary_row("swim", false_convictions=mistakes, sent_bytes_per_second=cost, noticed=1)
        | {"helpers": helpers, "only_detects": True, "messages": 0}
        for helpers, mistakes, cost in ((0, 98, 188), (3, 16, 419))
    ]
    said = headline.make_headline(rows, swept=["helpers"])
    assert (
        "false positives fell from 98 to 16 per run " in said
        and "cost rose from 188 to 419 " in said
    )
