"""The DataFrames of routers and links have the columns that tell their rows apart."""

from copy import deepcopy
from dataclasses import replace

import pytest

import testbed

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    return testbed.simulate(
        "latency",
        protocol="push",
        topology="hierarchy",
        branches="2x2",
        nodes=8,
        fan_out=[1, 2],
        loss_ratio=[0, 0.2],
        repeats=2,
        seed=1,
        plots=False,
        results=tmp_path_factory.mktemp("loads"),
    )


def test_routers_and_links_have_their_level(result: testbed.Result) -> None:
    """A 2x2 hierarchy has 1 + 2 + 4 routers, and 2 + 4 links with two directions each."""
    for frame, counts in (result.routers, {0: 1, 1: 2, 2: 4}), (result.links, {1: 4, 2: 8}):
        assert frame.query("cell == 0").groupby("level").size().to_dict() == counts
    assert result.access_links["level"].isna().all()


@pytest.mark.parametrize("name", ["routers", "links", "access_links"])
def test_each_row_has_the_kind_and_the_varied_settings(result: testbed.Result, name: str) -> None:
    columns = ["cell", "kind", "fan_out", "loss_ratio"]
    rows, runs = (each[columns].drop_duplicates() for each in (getattr(result, name), result.runs))
    assert len(rows) == 4 and rows.to_numpy().tolist() == runs.to_numpy().tolist()


def test_the_label_of_a_save_does_not_replace_that_of_a_router(result: testbed.Result) -> None:
    manifest = deepcopy(dict(result.tables.manifest))
    for cell in manifest["experiment"]["cells"]:
        cell["label"] = "busy" if cell["index"] else "idle"
    routers = replace(result, tables=replace(result.tables, manifest=manifest)).routers
    assert routers["label"].equals(result.routers["label"])
    assert [*routers.groupby("cell")["save_label"].first()] == ["idle", "busy", "busy", "busy"]
