"""Every result that a released version stored opens completely, and its files stay unchanged."""

import json

import pandas as pd
import pytest

import testbed
from testbed.cli import main
from tests import released
from tests.tiers import further

pytestmark = pytest.mark.filterwarnings("ignore::testbed.errors.Notice")

VERSIONS = released.list_versions()
SHORT = ("0.1.0-08674d7", "0.6.0")
EACH_FORMAT = ("0.1.0-08674d7", "0.1.0-8815552", "2.0.0")
FRAMES = ("cells", "runs", "effects", "verdict_table", "routers", "links", "access_links")
DERIVED = (".analysis-cache.json", "headline.txt", ".headline-version")
"""The files that a reader may write again."""

COSTS = ("traffic", "traffic_to_last", "updates", "sent_bytes", "received_bytes")


def name_costs(*cells):
    """The costs per host of cells in which some hosts never ran."""
    return tuple(f"cell {cell} {cost}_mean" for cell in cells for cost in COSTS)


CORRECTED = {
    "0.1.0-08674d7": name_costs(0),
    "0.1.0-2a93817": name_costs(0),
    "0.1.0-7f1bd1b": name_costs(4),
    "0.1.0-8815552": name_costs(0),
    "0.2.0": name_costs(4),
    "0.6.0": ("verdict 4 runs",),  # it counted a saturated run for a claim on the spread
    "0.8.0": name_costs(0, 1),
    "0.9.0": (*name_costs(4), "verdict 0 verdict", "verdict 1 verdict"),  # a mean of five runs
}
"""The figures that a later version corrected: by version, the ends of their names, such as
`("traffic_low", "traffic_high")`. Each needs a step in docs/guides/upgrading.md."""


def read_files(folder):
    paths = [path for path in folder.rglob("*") if path.is_file() and path.name not in DERIVED]
    return {path: path.read_bytes() for path in paths}


@pytest.fixture
def stored(version, tmp_path):
    """The recorded figures of each result of a version, by the path of the unpacked result."""
    folder = tmp_path / "stored"
    figures = released.unpack(version, folder)
    before = read_files(folder)
    assert [folder / name for name in figures] == released.find_results(folder) != []
    yield {folder / name: recorded for name, recorded in figures.items()}
    after = read_files(folder)
    assert [path for path in before if after.get(path) != before[path]] == []


def assert_contains(loaded, written, where):
    """Loading may add fields, but keeps all that were written."""
    if isinstance(written, dict):
        for key, value in written.items():
            assert key in loaded, f"{where}.{key}"
            assert_contains(loaded[key], value, f"{where}.{key}")
    elif isinstance(written, list):
        for index, pair in enumerate(zip(loaded, written, strict=True)):
            assert_contains(*pair, f"{where}[{index}]")
    elif where.endswith(".run.agents") and written == "crew":
        assert loaded == "shared", where
    else:
        assert json.dumps(loaded) == json.dumps(written), where


def assert_is_loaded_completely(result):
    for name in FRAMES:
        assert isinstance(getattr(result, name), pd.DataFrame)
    assert len(result.runs) == len(result.tables.runs) > 0
    if (result.run_dir / "parts.jsonl").exists():
        return
    for name in ("manifest", "health"):
        written = json.loads((result.run_dir / f"{name}.json").read_text())
        written.pop("format", None)
        assert_contains(getattr(result.tables, name), written, name)
    for path in result.run_dir.glob("*.parquet"):
        written = pd.read_parquet(path)
        pd.testing.assert_frame_equal(getattr(result.tables, path.stem)[written.columns], written)


def test_all_releases_have_an_archive():
    assert sum(version.startswith("0.1.0-") for version in VERSIONS) == 7
    early = {f"0.{minor}.0" for minor in range(2, 10)}
    assert {*early, "1.0.0", "2.0.0", "2.1.0", *SHORT} <= {*VERSIONS}


@pytest.mark.parametrize(
    "version", [v if v in SHORT else pytest.param(v, marks=pytest.mark.long) for v in VERSIONS]
)
def test_a_result_loads_with_all_its_data_and_the_recorded_figures(version, stored):
    for path, recorded in stored.items():
        result = testbed.load(path)
        if isinstance(result, testbed.Validation):
            experiments = result.experiments
        elif isinstance(result, testbed.Sweep):
            experiments = result.trials
        else:
            experiments = [result]
        assert experiments
        for experiment in experiments:
            assert_is_loaded_completely(experiment)
        figures = released.collect_figures(result)
        names = [name for name in recorded if not name.endswith(CORRECTED.get(version, ()))]
        if version.startswith(("0.", "1.")):  # 2.0.0 changed the intervals of all cells
            names = [name for name in names if not name.endswith(("_low", "_high"))]
        expected = {name: recorded[name] for name in names}
        assert {name: figures.get(name) for name in names} == pytest.approx(expected), path


@pytest.mark.long
@pytest.mark.parametrize("version", [v if v in EACH_FORMAT else further(v) for v in VERSIONS])
def test_a_result_is_shown_reported_and_plotted(stored, tmp_path, capsys):
    """Of a validation, only its own directory is opened, which in turn reads its experiments."""
    for path in stored:
        if path.parent.name != "validation" and (path.parents[1] / "validation").exists():
            continue
        result = testbed.load(path)
        main(["show", str(path), "--details"])
        printed = capsys.readouterr()
        assert "seed:" in printed.out, printed.err
        (path / "plots").mkdir()  # with this one plot, the report need not draw all
        assert any(axes.has_data() for axes in result.plot(output=path / "plots/main.png").axes)
        assert "data:image/" in result.report(tmp_path / "report.html").read_text()


@pytest.mark.thorough
@pytest.mark.parametrize("version", ["0.1.0-7f1bd1b"])
def test_the_report_of_a_live_save_with_spreads_and_loads_draws_its_plots(stored, tmp_path):
    (path,) = stored
    assert "data:image/" in testbed.load(path).report(tmp_path / "report.html").read_text()
