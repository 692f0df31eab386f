"""Letters that matplotlib's font lacks come from an installed font, or get one notice."""

from __future__ import annotations

import gc
import warnings
from pathlib import Path

import matplotlib as mpl
import pytest
from fontTools.fontBuilder import FontBuilder
from fontTools.pens.t2CharStringPen import T2CharStringPen
from matplotlib import font_manager

from testbed.cli import main
from testbed.errors import Notice
from testbed.reports.plots.style import fonts, image_files, theme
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
        monkeypatch.setattr(fonts, name, getattr(fonts, name).__wrapped__)


def render_title(title: str) -> tuple[list[str], list[warnings.WarningMessage]]:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("ignore")
        warnings.simplefilter("always", UserWarning)  # notices, and warnings on missing glyphs
        figure, axes = theme.make_canvas()
        text = axes.set_title(title)
        image_files.render(figure, ["png", "pdf"])
    return text.get_fontfamily(), caught


def test_a_missing_letter_comes_from_an_installed_font() -> None:
    assert render_title(f"load {ONLY_IN_STIX}") == (["sans-serif", "STIXGeneral"], [])


def test_letters_that_no_font_has_get_one_notice() -> None:
    _, [notice] = render_title("日本語\n日本")
    assert notice.category is Notice and "characters 日本語, so" in str(notice.message)


@pytest.mark.thorough
@pytest.mark.filterwarnings("always")
def test_a_command_that_draws_several_plots_prints_one_line(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    Runs(tmp_path)("latency", "nodes=4,6", "repeats=2", "protocol=push")
    line = "plot latency overview infection_curve --title 日本語 --format svg --results"
    assert main([*line.split(), str(tmp_path)]) == 0
    [notice] = capfd.readouterr().err.splitlines()
    assert "no installed font" in notice


def build_postscript_font(file: Path, letter: str) -> None:
    builder = FontBuilder(1000, isTTF=False)
    builder.setupGlyphOrder([".notdef", "bar"])
    builder.setupCharacterMap({ord(letter): "bar"})
    pen = T2CharStringPen(600, None)
    pen.moveTo((0, 0))
    pen.lineTo((500, 0))
    pen.lineTo((500, 500))
    pen.closePath()
    builder.setupCFF("Bars", {}, dict.fromkeys([".notdef", "bar"], pen.getCharString()), {})
    builder.setupHorizontalMetrics(dict.fromkeys([".notdef", "bar"], (600, 0)))
    builder.setupHorizontalHeader(ascent=800, descent=-200)
    builder.setupNameTable({"familyName": "Bars", "styleName": "Regular", "psName": "Bars"})
    builder.setupOS2()
    builder.setupPost()
    builder.save(file)


@pytest.mark.parametrize(("letter", "is_truetype"), [("遅", False), (ONLY_IN_STIX, True)])
def test_only_truetype_fonts_are_embedded_as_truetype(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, letter: str, is_truetype: bool
) -> None:
    build_postscript_font(file := tmp_path / "bars.otf", "遅")
    monkeypatch.setattr(font_manager, "findSystemFonts", lambda: [str(file), str(STIX)])
    monkeypatch.setattr(font_manager.fontManager, "ttflist", [*font_manager.fontManager.ttflist])
    figure, axes = theme.make_canvas()
    axes.set_title(letter)
    [pdf] = image_files.render(figure, ["pdf"])
    assert (b"/FontFile2" in pdf, b"/Type3" in pdf) == (is_truetype, not is_truetype)
