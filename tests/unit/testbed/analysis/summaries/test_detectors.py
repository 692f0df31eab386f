"""Failure detection alone has its own answer, table and plots."""

from __future__ import annotations

import pytest

from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports import text_tables
from testbed.reports.plots import membership
from testbed.runner import simulation

pytestmark = pytest.mark.long


def simulated(folder, *settings: str, name: str = "failure_detection"):
    loaded = experiment.load(name, settings=settings, repeats=2)
    return simulation.run(loaded, folder=folder, progress=Progress(), seed=1, plots=False)


def test_a_detector_is_measured_without_a_multicast(tmp_path) -> None:
    outcome = simulated(tmp_path, "nodes=4,6", "loss_ratio=0,0.5", "duration_s=20")
    assert outcome.headline.startswith("With 4 to 6 hosts at 0% to 50% loss, swim ")
    assert "multicast" not in outcome.headline
    assert [column.head for column in text_tables.measured(outcome.summary)[1:]] == [
        *("seconds to first notice", "seconds to last notice", "noticed", "false convictions"),
        *("false per host-hour", "B/s sent a host", "B/s at core"),
    ]
    tables = run_directory.load(outcome.run_dir)
    assert tables.deliveries.empty and set(tables.runs["stop_ns"]) == {20 * 10**9}
    sent = (tables.events.query("event == 'send' and run <= 2")["bytes"] + 28).sum() / 2
    assert outcome.summary[0]["sent_bytes_per_second"]["mean"] == pytest.approx(sent / (3 * 20 + 5))
    core = tables.batches["core_bytes"][0] / 2 / 20
    assert outcome.summary[0]["core_bytes_per_second"]["mean"] == pytest.approx(core)
    assert membership.draw([tables]).keys() == {"", "_by_size"}


def test_false_convictions_are_shown_beside_a_stream_without_a_death(tmp_path) -> None:
    (file := tmp_path / "calm.toml").write_text('[run]\nkind = "stream"\nduration_s = 10')
    outcome = simulated(tmp_path, "protocol=swim", "nodes=6", "loss_ratio=0.5", name=str(file))
    assert "false convictions a run" in outcome.headline
    assert "false per host-hour" in [each.head for each in text_tables.measured(outcome.summary)]


def test_a_duration_is_the_same_for_all_periods_or_is_refused() -> None:
    with pytest.warns(Notice, match="horizon_rounds is left out"):
        loaded = experiment.load(
            "failure_detection", protocols=["serf"], settings=["horizon_rounds=9"]
        )
    assert {cell.run.round_s * cell.run.longest_rounds for cell in loaded.cells} == {50}
    with pytest.raises(UsageError, match="the last multicast is sent at 60 s"):
        experiment.load("failure_detection", settings=["messages=2", "interval_s=60"])
    with pytest.raises(UsageError, match="only streams have this setting"):
        experiment.load("latency", settings=["duration_s=5"])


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
