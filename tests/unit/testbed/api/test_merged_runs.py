"""`runs` and `cells` can be merged as the guide to plots shows."""

import pytest

import testbed

pytestmark = pytest.mark.long

DEAD = [0, 0, 0.25, 0.25]


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    settings = {"protocols": "push", "nodes": 4, "repeats": 2, "dead_ratio": [0, 0.25]}
    results = tmp_path_factory.mktemp("results")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("testbed.runner.finish.evaluate_built_in_claims", lambda _: [])
        return testbed.simulate("latency", seed=1, plots=False, results=results, **settings)


def test_the_guides_merge_keeps_the_plain_name_of_a_setting(result):
    merged = result.runs.merge(result.cells, on="cell", suffixes=("", "_cell"))
    assert merged.dead_ratio.tolist() == merged.dead_ratio_cell.tolist() == DEAD
