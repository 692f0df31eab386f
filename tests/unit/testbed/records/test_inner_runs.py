"""A validation never takes `latest` from a user's own result."""

from pathlib import Path

import pytest

import testbed
from testbed.errors import UsageError
from testbed.records import inner_runs, run_directory
from testbed.records.upgrade import FORMAT


def store(results: Path, name: str = "latency", **manifest) -> Path:
    with run_directory.new_run(results, name, 1) as directory:
        directory.write_json(run_directory.MANIFEST, {"format": FORMAT, **manifest})
        return directory.finish()


def test_latest_follows_validations_until_the_user_has_a_result(tmp_path: Path) -> None:
    latest = tmp_path / "latency/latest"
    store(tmp_path, "validation", runs=[str(store(tmp_path))])  # as older versions did
    with inner_runs.mark_runs_as_inner():
        for _ in range(2):
            assert store(tmp_path) == latest.resolve()
            assert store(tmp_path, "validation") == run_directory.find("validation", tmp_path)
    own = store(tmp_path)
    with inner_runs.mark_runs_as_inner():
        store(tmp_path)
    assert latest.resolve() == own
    latest.unlink()  # as on a drive without links
    assert run_directory.find("latency", tmp_path) == own


def test_extending_latest_after_a_validation_asks_for_the_experiment(tmp_path: Path) -> None:
    store(tmp_path)
    store(tmp_path, "validation", claims=["C1"])
    with pytest.raises(UsageError, match=r'is a validation; name your .* extend="latency"'):
        testbed.simulate("latency", extend="latest", results=tmp_path)


@pytest.mark.long
@pytest.mark.usefixtures("no_plots")
def test_the_name_of_an_experiment_means_the_users_result(tmp_path: Path) -> None:
    own = store(tmp_path)
    testbed.validate("C1", variant="quick", simulate=True, nodes=8, repeats=2, results=tmp_path)
    assert len([*tmp_path.glob("latency/[0-9]*")]) > 1
    assert run_directory.find("latency", tmp_path) == own
