"""Which runs `redraw` plots, and what it says when plots cannot be written."""

from __future__ import annotations

import errno
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from testbed import claims
from testbed.records.atomic_files import ResultsError
from testbed.reports import plots, redraw


def test_a_full_disk_during_a_redraw_advises_room_and_no_other_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(redraw, "load_tables", lambda _: [])
    monkeypatch.setattr(plots, "draw", full)
    with pytest.raises(
        ResultsError, match=r"/plots: No space left .*; free up disk space; the run itself"
    ):
        redraw.redraw(tmp_path)


@pytest.mark.parametrize(("runs", "own"), [(1, None), (2, claims.experiments())])
def test_each_plot_of_a_validation_shows_the_runs_of_its_claims(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, runs: int, own: object
) -> None:
    asked = []

    def draw(*_: object, of: object, **__: object) -> dict[str, Path]:
        asked.append(of)
        return {}

    tables = SimpleNamespace(manifest={})
    monkeypatch.setattr(redraw, "load_tables", lambda _: [tables] * runs)
    monkeypatch.setattr(plots, "draw", draw)
    redraw.redraw(tmp_path)
    assert asked == [own]
