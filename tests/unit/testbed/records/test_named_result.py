"""`latest` passes over sweeps, but not in silence."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.errors import Notice, UsageError
from testbed.records.named_result import find_result


def store(folder: Path, file: str = "manifest.json") -> Path:
    folder.mkdir(parents=True)
    (folder / file).write_text("{}")
    return folder


@pytest.mark.filterwarnings("error")
def test_latest_names_a_sweep_only_while_that_is_newer(tmp_path: Path) -> None:
    sweep = store(tmp_path / "sweeps/mine", "sweep.json")
    store(sweep / "latency/20260102")
    with pytest.raises(UsageError, match=r"only sweeps; name one, such as .*sweeps/mine"):
        find_result("latest", tmp_path)
    earlier = store(tmp_path / "latency/20260101")
    with pytest.warns(Notice, match=r"using the run latency/20260101; .*sweeps/mine"):
        assert find_result("latest", tmp_path) == earlier
    assert [find_result(str(each), tmp_path) for each in (sweep, earlier)] == [sweep, earlier]
    later = store(tmp_path / "latency/20260103")
    assert find_result("latest", tmp_path) == later
