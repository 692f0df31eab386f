"""Whole experiments with the settings of TCP: what they report, warn of and refuse."""

from __future__ import annotations

from dataclasses import asdict, replace
from pathlib import Path

import pytest

from testbed import experiment
from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import find_differences
from testbed.analysis.queries.load import loads
from testbed.claims.lecture import push_load
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.records import run_directory, upgrade
from testbed.records.tables import RunTables
from testbed.runner import emulation, simulation
from testbed.summary.conditions import network_line
from testbed.summary.notes import list_texts

pytestmark = pytest.mark.long


def over_tcp(folder: Path, name: str, *settings: str) -> RunTables:
    loaded = experiment.load(name, settings=["nodes=8", "transport=tcp", *settings], repeats=1)
    path = simulation.simulate(loaded, folder=folder, progress=Progress(), seed=1)
    return run_directory.load(path)


def test_large_messages_reach_all_under_loss_and_hosts_count_as_routers_do(tmp_path: Path) -> None:
    tables = over_tcp(tmp_path, "wide_area", "loss_ratio=0.03", "topology=two_subnets")
    run = metrics.per_run(tables).iloc[0]
    assert tables.deliveries["host"].nunique() == 8
    assert run["received_bytes"] / run["sent_bytes"] == pytest.approx(0.97, abs=0.01)
    sent = loads.tabulate_access_links(tables).iloc[::2]
    assert sent["bytes"].sum() == 8 * run["sent_bytes"]
    # A packet crosses one gateway, or two and the core.
    forwarded = sorted(loads.tabulate_routers(tables)["bytes"])
    assert sum(forwarded[1:]) - forwarded[0] == pytest.approx(sent["bytes"].sum(), rel=1e-3)


def test_the_horizon_grows_during_a_transfer(tmp_path: Path) -> None:
    tables = over_tcp(tmp_path, "wide_area", "nodes=2", "access=rate_mbit=1", "round_s=0.01")
    assert tables.deliveries["time_ns"].max() > 1e9  # the first horizon is 0.4 s
    assert (
        list_texts(network_line.describe_run_networks([tables]))[-1]
        == "transport: a model of TCP with CUBIC"
    )


def test_a_result_says_which_rows_went_over_tcp() -> None:
    settings = ["nodes=8,12", "transport=udp,tcp"]
    cells = experiment.load("latency", settings=settings, protocols=["push"]).cells
    assert (
        "TCP only for push with 12 nodes"
        in list_texts(network_line.describe_cell_networks(map(asdict, cells)))[-1]
    )


def test_claims_are_not_judged_over_tcp(tmp_path: Path) -> None:
    findings = push_load.judge([over_tcp(tmp_path, "latency")], {})
    assert "messages are datagrams" in {each.assumption for each in findings}
    assert not any(each.runs for each in findings)


def test_hosts_and_models_refuse_a_tcp_that_they_lack(tmp_path: Path) -> None:
    loaded = experiment.load("latency", settings=["nodes=8", "timing=sync", "transport=tcp"])
    with pytest.raises(UsageError, match="transport = tcp needs `testbed simulate`"):
        emulation.run(loaded, folder=tmp_path, progress=Progress())
    with pytest.raises(UsageError, match="transport = tcp cannot take effect"):
        simulation.run(loaded, folder=tmp_path, progress=Progress(), engine="rounds")
    with pytest.raises(UsageError, match="bbr: the simulator supports only cubic"):
        over_tcp(tmp_path, "latency", "congestion_control=bbr")


@pytest.mark.filterwarnings("ignore:.*still sent as datagrams")
@pytest.mark.parametrize(
    ("protocol", "settings", "words"),
    [
        ("push", ["congestion_control=bbr"], "bbr is ignored"),
        ("srm", ["transport=tcp"], "still sent as datagrams"),
        ("srm", ["transport=tcp", "payload_bytes=9000", "loss_ratio=0.1"], "these messages$"),
        ("serf", ["transport=tcp"], "transport = tcp is ignored"),
        ("push", ["payload_bytes=9000", "loss_ratio=0.1"], "simulate with transport = tcp"),
    ],
)
def test_warnings_name_the_settings(protocol: str, settings: list[str], words: str) -> None:
    with pytest.warns(Notice, match=words):
        experiment.load("latency", settings=["nodes=8", f"grid.protocol={protocol}", *settings])


def test_the_guide_runs_libp2p_and_gossipsub_under_the_same_losses() -> None:
    loaded = experiment.load(str(Path(__file__).parents[5] / "docs/guides/real_gossipsub.toml"))
    assert [cell.loss_ratio for cell in loaded.cells] == [0, 0.01, 0.03] * 2


def test_an_old_run_of_a_program_is_not_taken_for_cubic(tmp_path: Path) -> None:
    tables, cells = over_tcp(tmp_path, "latency"), []
    for run in {}, {"congestion_control": "cubic"}:
        cell = {"index": 0, "protocol": "serf", "timing": "", "run": run}
        manifest = {"format": 2, "programs": {"serf": {}}, "experiment": {"cells": [cell]}}
        upgrade.upgrade_document(manifest, tmp_path)
        cells.append(cell_conditions.read_conditions(replace(tables, manifest=manifest))[0])
    assert find_differences(cells) == {"congestion_control": ["unrecorded", "cubic"]}
