"""Letters that matplotlib's font lacks come from an installed font, or get one notice."""

from __future__ import annotations

import gc
import warnings
from pathlib import Path

import matplotlib as mpl
import pytest
from matplotlib import font_manager

from testbed.cli import main
from testbed.errors import Notice
from testbed.reports.plots import _fonts, _style
from tests.unit.testbed.reports.plots.small_runs import Runs

pytestmark = pytest.mark.long

STIX = Path(mpl.get_data_path(), "fonts", "ttf", "STIXGeneral.ttf")
ONLY_IN_STIX = "\N{SCRIPT SMALL G}"


@pytest.fixture(autouse=True)
def installed_fonts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    gc.collect()  # or the files that earlier tests left open would warn during this one
    (damaged := tmp_path / "sans.ttf").write_text("no font")
    monkeypatch.setattr(font_manager, "findSystemFonts", lambda: [str(damaged), str(STIX)])
    for name in "_find_family", "_list_font_files":  # without their caches
        monkeypatch.setattr(_fonts, name, getattr(_fonts, name).__wrapped__)


def render_title(title: str) -> tuple[list[str], list[warnings.WarningMessage]]:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("ignore")
        warnings.simplefilter("always", UserWarning)  # notices, and warnings on missing glyphs
        figure, axes = _style.make_canvas()
        text = axes.set_title(title)
        _style.render(figure, ["png", "pdf"])
    return text.get_fontfamily(), caught


def test_a_missing_letter_comes_from_an_installed_font() -> None:
    assert render_title(f"load {ONLY_IN_STIX}") == (["sans-serif", "STIXGeneral"], [])


def test_letters_that_no_font_has_get_one_notice() -> None:
    _, [notice] = render_title("日本語\n日本")
    assert notice.category is Notice and "characters 日本語, so" in str(notice.message)


@pytest.mark.filterwarnings("always")
def test_a_command_that_draws_several_plots_prints_one_line(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    Runs(tmp_path)("latency", "nodes=4,6", "repeats=2", "protocol=push")
    line = "plot latency overview infection_curve --title 日本語 --format svg --results"
    assert main([*line.split(), str(tmp_path)]) == 0
    [notice] = capfd.readouterr().err.splitlines()
    assert "no installed font" in notice
