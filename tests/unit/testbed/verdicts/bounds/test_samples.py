"""Which runs a limit judges if a script saved both spreads and saturated loads."""

import json
import shutil
from functools import cache
from pathlib import Path

import pandas as pd
import pytest

import testbed

pytestmark = pytest.mark.long

LOAD = "core_packets_per_round"
HOLDS = "verified (model)"
COUNTER_TABLES = ("batches", "counters", "routers", "links")


@pytest.fixture(scope="module")
def runs(tmp_path_factory) -> dict[str, Path]:
    shared = {"protocol": "push", "nodes": 16, "seed": 1, "round_s": 0.3, "timing": "free"}
    shared |= {"plots": False, "results": tmp_path_factory.mktemp("runs")}
    stream = {"kind": "stream", "messages": 40, "interval_s": 0.05}
    return {
        "rumor": testbed.simulate("latency", repeats=1, **shared).run_dir,
        "spread": testbed.simulate("latency", repeats=60, **shared).run_dir,
        "stream": testbed.simulate("latency", repeats=1, **stream, **shared).run_dir,
        "load": testbed.simulate("core_load", repeats=60, rounds=300, **shared).run_dir,
    }


def join(folder: Path, *parts: Path, labels=(), uncounted=()) -> testbed.Result:
    """Stores simulations of one cell each as the cells of a script's result. The cells in
    `uncounted` have no router counts."""
    joined = shutil.copytree(parts[0], folder / "joined")
    manifests = [json.loads((part / "manifest.json").read_text()) for part in parts]
    cells = [each["experiment"]["cells"][0] | {"index": i} for i, each in enumerate(manifests)]
    for cell, label in zip(cells, labels, strict=False):
        cell["label"] = label
    manifest = manifests[0]
    manifest["experiment"] |= {"cells": cells, "claims": []}
    manifest["script"] = {"id": "x", "saves": 1, "runs_before": [0], "parameters": [], "claims": []}
    (joined / "manifest.json").write_text(json.dumps(manifest))
    (joined / "verdicts.json").unlink(missing_ok=True)
    for path in {*joined.glob("*.parquet")} - {joined / "hosts.parquet"}:
        frames = []
        for index, part in enumerate(parts):
            frame = pd.read_parquet(part / path.name)
            for column, step in {"cell": 1, "run": 1000, "first_run": 1000, "batch": 1000}.items():
                if column in frame:
                    frame[column] += step * index
            if not (index in uncounted and path.stem in COUNTER_TABLES):
                frames.append(frame)
        pd.concat(frames, ignore_index=True).to_parquet(path)
    return testbed.load(joined)


@pytest.fixture(scope="module")
def joined(runs, tmp_path_factory):
    """Returns the result that has the named `runs`. Tests share it, because loading is slow."""

    @cache
    def join_named(*names: str, **options) -> testbed.Result:
        return join(tmp_path_factory.mktemp("joined"), *map(runs.get, names), **options)

    return join_named


def judge(result: testbed.Result, limit: str) -> dict[int, str]:
    return {row.details[0]["cell"]: row.verdict for row in result.expect(limit).verdicts}


@pytest.mark.parametrize("limit", [f"{LOAD} < 14", f"mean {LOAD} < 14"])
def test_a_light_spread_does_not_hide_a_heavy_load(joined, limit):
    # Saturated push sends 16 * 2 * 8/15 = 17 packets across, and a spread about half as many.
    result = joined("spread", "load")
    assert judge(result, limit) == {0: HOLDS, 1: "refuted"}


@pytest.mark.parametrize(
    "limit", [f"{LOAD} < 99", "core_peak_mbit_per_second < 99", "mean core_bytes_per_round < 1e9"]
)
def test_a_rumor_that_prepared_a_load_gets_no_verdict_on_it(joined, limit):
    assert judge(joined("rumor", "load"), limit) == {1: HOLDS}


@pytest.mark.parametrize("limit", ["traffic < 99", "most_early_sends < 99"])
def test_a_single_rumor_keeps_the_verdict_on_its_own_cost(joined, limit):
    assert judge(joined("rumor", "load"), limit)[0] == "inconclusive"


def test_a_light_load_does_not_hide_the_peak_of_a_single_stream(joined):
    result = joined("stream", "load")
    assert judge(result, "core_peak_mbit_per_second < 0.1") == {0: "inconclusive", 1: HOLDS}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("metric", [LOAD, "busiest_link_packets_per_round"])
@pytest.mark.parametrize("void_tables", [["batches"], ["batches", "runs"]])
def test_a_void_load_leaves_its_limit_open(runs, tmp_path, metric, void_tables):
    load = shutil.copytree(runs["load"], tmp_path / "load")
    for path in (load / f"{name}.parquet" for name in void_tables):
        pd.read_parquet(path).assign(voided=True).to_parquet(path)
    verdicts = join(tmp_path, runs["spread"], load).expect(f"mean {metric} < 99").verdicts
    assert sorted(row.verdict for row in verdicts) == ["inconclusive", HOLDS]


def test_a_stream_gets_no_verdict_on_a_rate_that_it_lacks(joined):
    assert judge(joined("stream", "load"), f"{LOAD} < 30") == {1: HOLDS}


@pytest.mark.parametrize("place", ["core", "router", "busiest_router", "busiest_link"])
def test_a_saturated_load_gets_no_verdict_on_packets_per_multicast(joined, place):
    result = joined("spread", "load")
    assert [*judge(result, f"mean {place}_packets_per_multicast < 500")] == [0]


def test_a_spread_without_router_counts_gets_no_verdict_on_the_load(joined):
    result = joined("spread", "load", uncounted=(0,))
    assert judge(result, f"{LOAD} < 30") == {1: HOLDS}


@pytest.mark.parametrize("limit", ["t_last < 99", f"{LOAD} < 99", "mean traffic < 99"])
def test_the_conditions_of_a_verdict_describe_its_own_runs(joined, limit):
    result = joined("spread", "spread", "load", labels=("idle", "busy", "busy"))
    verdicts = result.expect(limit).verdicts
    assert len(verdicts) > 1
    for row in verdicts:
        is_load = row.details[0]["cell"] == 2
        assert row.conditions["kind"] == f"kind {'saturated' if is_load else 'dissemination'}"
        assert row.conditions["sources"] == f"sources {'all' if is_load else 'one'}"
