"""Scripts for 0.6.0 and for 0.7.0 both find their columns after merging `runs` with `cells`."""

import pickle

import pandas as pd
import pytest

import testbed

DEAD = [0, 0, 0.25, 0.25]


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    settings = {"protocols": "push", "nodes": 4, "repeats": 2, "dead_ratio": [0, 0.25]}
    results = tmp_path_factory.mktemp("results")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("testbed.runner._finish.judge_claims", lambda _: [])
        return testbed.simulate("latency", seed=1, plots=False, results=results, **settings)


def test_a_merge_has_the_plain_and_the_suffixed_names(result):
    cells = result.cells[["cell", "dead_ratio"]]
    runs = result.runs
    merged = (
        pd.concat([runs[:1], runs[1:]])
        .query("not voided")
        .merge(cells[["cell"]])
        .merge(cells, on="cell")
    )
    assert merged.dead_ratio.tolist() == DEAD
    former = pd.merge(runs, cells, on="cell")
    pd.testing.assert_frame_equal(pd.DataFrame(former), merged.iloc[:, :-1])


@pytest.mark.parametrize(
    "workaround",
    [
        lambda table, _: table.rename(columns={"dead_ratio_x": "dead_ratio"}),
        lambda table, _: table.rename(columns=lambda name: name.removesuffix("_y"), inplace=True),
        lambda table, _: setattr(table, "columns", table.columns.str.removesuffix("_x")),
        lambda table, _: table.set_axis(table.columns.str.removesuffix("_x"), axis=1),
        lambda table, _: table.insert(0, "dead_ratio", table.dead_ratio_x),
        lambda table, cells: table.merge(cells, on="cell"),
    ],
)
@pytest.mark.filterwarnings("ignore:The inplace keyword")
def test_a_script_may_restore_the_plain_name_itself(result, workaround):
    cells = result.cells[["cell", "dead_ratio"]]
    ours = result.runs.merge(cells, on="cell")
    former = pd.DataFrame(result.runs).merge(cells, on="cell")
    changed, expected = workaround(ours, cells), workaround(former, cells)
    if expected is None:
        changed, expected = ours, former
    pd.testing.assert_frame_equal(changed, expected)


@pytest.mark.filterwarnings("error::pandas.errors.PerformanceWarning")
def test_a_merge_of_the_whole_tables_causes_no_warning(result):
    merged = result.runs.merge(result.cells, on="cell")
    assert merged.rename(columns={"dead_ratio_x": "dead_ratio"}).dead_ratio.tolist() == DEAD


def test_the_plain_column_comes_from_the_other_table(result):
    merged = result.runs.merge(result.cells[["cell", "dead_ratio"]].iloc[1:], "left", "cell")
    assert merged.dead_ratio.isna().tolist() == [True, True, False, False]


def test_the_cells_may_be_on_the_left(result):
    cells = result.cells[["cell", "dead_ratio"]]
    assert cells.merge(result.runs, on="cell").dead_ratio.tolist() == DEAD
    assert cells.set_index("cell").join(result.runs.set_index("cell")).dead_ratio.tolist() == DEAD


@pytest.mark.filterwarnings("ignore:The .lsuffix. and .rsuffix. keywords")
def test_a_join_works_with_and_without_suffixes(result):
    settings = result.cells.set_index("cell")["dead_ratio"]
    assert result.runs.join(settings, on="cell").dead_ratio.tolist() == DEAD
    joined = result.runs.join(settings.to_frame(), on="cell", lsuffix="_a", rsuffix="_b")
    assert joined[["dead_ratio", "dead_ratio_a", "dead_ratio_b"]].sum().tolist() == [0.5] * 3
    with pytest.raises(ValueError, match="overlap"):
        result.runs.join(result.runs[["run"]])


def test_a_setting_is_still_a_key(result):
    names = pd.DataFrame({"dead_ratio": [0, 0.25], "name": ["none", "some"]})
    assert result.runs.merge(names).groupby("name").dead_ratio.sum().tolist() == [0, 0.5]


def test_a_pickle_holds_a_plain_table(result):
    runs = result.runs
    runs.attrs["by"] = "me"
    loaded = pickle.loads(pickle.dumps(runs))
    assert type(loaded) is pd.DataFrame and loaded.attrs == {"by": "me"}
    assert runs[["run"]].compare(loaded[["run"]]).empty
    pd.testing.assert_frame_equal(loaded, result.runs)


@pytest.mark.parametrize(
    "derive",
    [
        lambda result: result.cells[["cell", "dead_ratio"]],
        lambda result: result.runs[["cell", "dead_ratio"]].drop_duplicates(),
    ],
)
def test_a_merged_table_may_be_on_the_right(result, derive):
    left, cells = derive(result), result.cells[["cell", "dead_ratio"]]
    former = pd.merge(left, pd.merge(result.runs, cells, on="cell"), on="cell")
    ours = left.merge(result.runs.merge(cells, on="cell"), on="cell")
    pd.testing.assert_frame_equal(ours, former)
