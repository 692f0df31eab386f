"""Whole experiments with large messages: what they report, warn of and refuse."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.evaluation.rows import cell_summary, figures
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports.terminal import text_tables
from testbed.runner import simulation
from testbed.summary.answer import headline
from tests.unit.testbed.summary.answer.test_headline import with_remarks

pytestmark = pytest.mark.long

WAKU = Path(__file__).parents[5] / "docs/guides/waku.toml"


def summary(folder: Path, name: str, *settings: str, **more: Any) -> list[dict[str, Any]]:
    loaded = experiment.load(name, settings=settings, repeats=1, **more)
    path = simulation.simulate(loaded, folder=folder, progress=Progress(), seed=1)
    return cell_summary.summarize_cells(run_directory.load(path))


@pytest.mark.thorough
def test_times_are_within_a_fifth_of_those_that_waku_published_for_10_kb(tmp_path: Path) -> None:
    (row,) = summary(tmp_path, str(WAKU))
    ours = [150 + 1e3 * row[f"seconds_to_{name}"]["mean"] for name in ("arrival", "p95")]
    assert ours == pytest.approx([508, 627], rel=0.2)


def test_large_messages_are_compared_in_milliseconds_and_bytes(tmp_path: Path) -> None:
    protocols = ["gossipsub", "push", "plumtree"]
    rows = summary(tmp_path, "wide_area", variant="quick", protocols=protocols)
    assert rows[0]["data_bytes"]["mean"] == 131_072 + 98 * (52 + 28)
    assert (
        " ms (" in headline.make_headline(rows)
        and figures.choose_summary_figures(rows).cost.metric == "sent_bytes"
    )
    assert {"mean ms to 95%", "kB sent per host"} <= {
        each.head for each in text_tables.make_summary_columns(rows)
    }
    assert "CPU" not in with_remarks(rows)
    rows[0]["receive_p99_s"] = 0.09  # as on busy hosts
    assert "waiting for a CPU: 90 ms per hop" in with_remarks(rows)


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("loss_ratio=0.01", "98 packets.* 1% of the packets loses up to 62.7% of these messages"),
        ("access_up=queue_packets=50", "can overflow queue_packets = 50"),
        ("concurrent=2", "share the rates in emulation, but not in the simulator"),
    ],
)
def test_surprising_settings_give_a_notice_before_the_run(setting: str, words: str) -> None:
    with pytest.warns(Notice, match=words):
        experiment.load("wide_area", settings=["nodes=100", setting])


def test_small_messages_share_rates_too() -> None:
    with pytest.warns(Notice, match="share the rates in emulation"):
        experiment.load("latency", settings=["nodes=8", "access=rate_mbit=1", "concurrent=9"])


@pytest.mark.parametrize("kind", ["dissemination", "stream"])
def test_a_rate_that_limits_nothing_leaves_the_load_as_it_is(tmp_path: Path, kind: str) -> None:
    packets = []
    for access in ("delay_ms=200", "delay_ms=200,rate_mbit=10000"):
        settings = ["nodes=16", f"run.kind={kind}", f"access={access}"]
        loaded = experiment.load("latency", settings=settings, protocols=["push"], repeats=3)
        path = simulation.simulate(loaded, folder=tmp_path, progress=Progress(), seed=1)
        packets.append(run_directory.load(path).routers["packets"].sum())
    assert packets[0] == packets[1] > 0


@pytest.mark.parametrize("setting", ["check_ms=5", "payload_bytes=200000"])
def test_programs_and_models_of_rounds_refuse_them(tmp_path: Path, setting: str) -> None:
    with pytest.raises(UsageError, match=f"program serf: .*{setting.partition('=')[0]}"):
        experiment.load("latency", settings=["nodes=8", setting], protocols=["serf"])
    loaded = experiment.load("latency", settings=["nodes=8", "timing=sync", setting])
    with pytest.raises(UsageError, match=r"check_ms = 5 cannot|does not model large messages"):
        simulation.run(loaded, folder=tmp_path, progress=Progress(), engine="rounds")


def test_centralized_paces_the_true_size_of_a_payload(tmp_path: Path) -> None:
    settings = "nodes=16", "payload_bytes=125000", "protocol.centralized.rate_mbit=10"
    (row,) = summary(tmp_path, "latency", *settings, protocols=["centralized"])
    copy_s = 8 * (125_004 + 93 * (52 + 28)) / 10e6
    assert row["seconds_to_all"]["mean"] == pytest.approx(14 * copy_s, abs=0.005)
