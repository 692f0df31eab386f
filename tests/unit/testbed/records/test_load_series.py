"""The tables `timeline` and `router_timeline` have the load in each interval of a run."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed.errors import UsageError
from testbed.records import load_series
from testbed.records.load_series import MAX_INTERVALS, Reading

pytestmark = pytest.mark.long

QUIET: dict[str, Any] = {"seed": 1, "progress": False, "plots": False}
STREAM = 'kind = "stream"\nmessages = 6\ninterval_s = 0.5'
OUTAGE = '[[faults]]\nkind = "link_down"\nrouter = "r2"\nat_s = 1\nfor_s = 1\n'


def simulate(folder: Path, run: str, faults: str = "", **settings: Any) -> testbed.Result:
    path = folder / "series.toml"
    grid = '[grid]\nprotocol = "push"\nnodes = 8\n'
    path.write_text(f"{grid}[run]\nround_s = 0.2\nrepeats = 3\n{run}\n{faults}")
    return testbed.simulate(path, results=folder, **QUIET, **settings)


def assert_adds_up(result: testbed.Result) -> None:
    columns = ["core_packets", "core_bytes"]
    sums = result.timeline.groupby("run")[columns].sum()
    assert sums.to_dict() == result.runs.set_index("run")[columns].to_dict()
    assert sums.all(axis=None)
    assert_routers_add_up(result)


def assert_routers_add_up(result: testbed.Result) -> None:
    tables = result.tables
    series, totals = (
        table.groupby(["batch", "router"])[["packets", "bytes"]].sum()
        for table in (tables.router_timeline, tables.routers)
    )
    assert series.to_dict() == totals.to_dict()
    assert series.any(axis=None)


def test_a_router_below_the_core_has_the_packets_of_its_subnet(tmp_path) -> None:
    result = simulate(tmp_path, STREAM, OUTAGE, repeats=1)
    sends = result.events.query("event == 'send'")
    # During the outage, r2 has no route to the other subnet.
    sends = sends.query("(host >= 4 and peer >= 4) or not 1e9 <= time_ns < 2e9")
    sends = sends.query("host >= 4 or peer >= 4")
    expected = sends.groupby(sends["time_ns"] // 200_000_000 * 200_000_000).size()
    rows = result.tables.router_timeline.query("router == 'r2' and level == 1 and packets > 0")
    assert rows.set_index("time_ns")["packets"].to_dict() == expected.to_dict()
    assert_adds_up(result)


def test_a_level_counts_a_packet_where_it_leaves_the_level(tmp_path) -> None:
    (chain := tmp_path / "chain.csv").write_text("source,target\na,b\nb,c\nc,d\n")
    result = simulate(tmp_path, STREAM, topology=str(chain), core="a,b", repeats=1)
    sends = result.events.query("event == 'send'")
    first, last = (sends[["host", "peer"]].agg(end, axis=1) // 2 for end in ("min", "max"))
    by_level = result.tables.router_timeline.groupby("level")["level_packets"].sum()
    assert by_level[0] == (first <= 1).sum()
    assert by_level[1] == ((first <= 2) & (last >= 2)).sum()


@pytest.mark.thorough
@pytest.mark.parametrize("timing", ["free", "sync"])
@pytest.mark.parametrize("run", [STREAM, ""], ids=["stream", "one multicast"])
def test_each_interval_has_the_packets_sent_across_the_core(tmp_path, run, timing) -> None:
    result = simulate(tmp_path, run, OUTAGE, timing=timing)
    sends = result.events.query("event == 'send' and (host < 4) != (peer < 4)")
    sends = sends.query("not 1e9 <= time_ns < 2e9")
    expected = sends.groupby(["run", sends["time_ns"] // 200_000_000]).size()
    counted = result.timeline.query("core_packets > 0").set_index(["run", "round"])
    assert counted["core_packets"].to_dict() == expected.to_dict()
    assert result.timeline["time_s"].to_numpy() == pytest.approx(0.2 * result.timeline["round"])
    assert_adds_up(result)


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("run", "settings"),
    [
        (f'{STREAM}\ntransport = "tcp"', {"core": "delay_ms=20"}),
        (STREAM, {"core": "rate_mbit=0.05"}),
        ('kind = "saturated"\nsources = "all"\nrounds = 12', {"retention": "forever"}),
    ],
    ids=["tcp", "queues", "saturated"],
)
def test_the_series_adds_up_to_the_load_of_its_run(tmp_path, run, settings) -> None:
    assert_adds_up(simulate(tmp_path, run, **settings))


def test_a_long_run_has_longer_intervals(tmp_path) -> None:
    result = simulate(tmp_path, 'kind = "stream"\nmessages = 3\ninterval_s = 60', repeats=1)
    assert MAX_INTERVALS / 2 < len(result.timeline) <= MAX_INTERVALS + 1
    assert result.timeline["duration_s"][:-1].to_numpy() == pytest.approx(0.8)
    assert_adds_up(result)


@pytest.mark.parametrize("round_s", [0.1, 1 / 3, 7.0])
def test_the_readings_of_any_run_include_those_of_its_intervals(round_s) -> None:
    readings = [Reading(0, 0, 0)]
    while readings[-1].time_ns < 4000 * round_s * 1e9:
        time_ns = load_series.find_next_reading_ns(readings[-1].time_ns, round_s)
        readings.append(Reading(time_ns, len(readings), 0))
    assert len(readings) < 4 * MAX_INTERVALS
    *whole, _ = load_series.make_rows(0, readings, round_s)
    assert len({round(duration_ns / 1e6) for _, _, duration_ns, *_ in whole}) == 1


@pytest.mark.thorough
def test_an_extension_keeps_the_series_of_all_runs(tmp_path) -> None:
    first = simulate(tmp_path, STREAM, OUTAGE)
    extended = testbed.simulate(
        tmp_path / "series.toml", extend=first, repeats=5, results=tmp_path, plots=False
    )
    assert extended.timeline["run"].nunique() == 5
    assert extended.timeline[: len(first.timeline)].equals(first.timeline)
    assert_adds_up(extended)


def test_a_result_without_a_series_says_why(tmp_path) -> None:
    with pytest.raises(UsageError, match="only streams, saturated runs"):
        _ = simulate(tmp_path, "", dead_ratio=0.25).timeline
    (regions := tmp_path / "regions.csv").write_text(
        "rtt_ms,a,b,c\na,0,20,30\nb,20,0,40\nc,30,40,0\n"
    )
    with pytest.raises(UsageError, match="has no core"):
        _ = simulate(tmp_path, STREAM, topology=str(regions)).timeline
    older = simulate(tmp_path, STREAM).run_dir
    (older / "timeline.parquet").unlink()
    with pytest.raises(UsageError, match=r"versions before 2\.0\.0"):
        testbed.load(older).plot(x="time")
