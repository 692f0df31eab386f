"""Finds installed fonts for the letters that matplotlib's own font lacks, such as Japanese."""

import logging
import warnings
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from weakref import WeakSet

from matplotlib import font_manager
from matplotlib.figure import Figure
from matplotlib.ft2font import FT2Font
from matplotlib.text import Text

from testbed.errors import Notice

_MOST_NAMED = 12
"""The most letters in a notice."""
_reported: WeakSet[Figure] = WeakSet()


@contextmanager
def hide_glyph_warnings() -> Iterator[None]:
    """Hides matplotlib's warning on each missing letter. `add_fallback_fonts` gives one notice."""

    def is_shown(record: logging.LogRecord) -> bool:
        return "Failed to find font weight" not in str(record.msg)  # many fonts have no bold face

    log = logging.getLogger(font_manager.__name__)
    with warnings.catch_warnings(), ExitStack() as cleanup:
        log.addFilter(is_shown)
        cleanup.callback(log.removeFilter, is_shown)
        warnings.filterwarnings("ignore", r"Glyph \d+ .*missing from", UserWarning)
        warnings.filterwarnings("ignore", r"Matplotlib currently does not support", UserWarning)
        yield


def add_fallback_fonts(figure: Figure) -> None:
    """Gives each text the fonts for all its letters. Warns of letters that no font has."""
    missing: dict[str, None] = {}
    for text in figure.findobj(Text):
        if text.get_text().isascii():
            continue
        own = font_manager.get_font(font_manager.findfont(text.get_fontproperties()))
        families = dict.fromkeys(text.get_fontfamily())
        for letter in text.get_text():
            if letter.isprintable() and not own.get_char_index(ord(letter)):
                if family := _find_family(letter):
                    families[family] = None
                else:
                    missing[letter] = None
        text.set_fontfamily([*families])
    if missing and figure not in _reported:
        _reported.add(figure)
        letters = "".join(missing)[:_MOST_NAMED]
        message = (
            f"warning: no installed font has the characters {letters}, so the plot shows boxes; "
            "install a font that has them, such as Noto Sans (fonts-noto on Debian)"
        )
        warnings.warn(message, Notice, stacklevel=1)


@cache
def _find_family(letter: str) -> str:
    """Returns the family of an installed font that has the letter; "" if there is none."""
    for file in _list_font_files():
        try:
            font = FT2Font(file)
            if font.scalable and font.get_char_index(ord(letter)):
                # matplotlib's cached list lacks the fonts that were installed after it was made.
                font_manager.fontManager.addfont(file)
                return font_manager.ttfFontProperty(font).name
        except OSError, RuntimeError, NotImplementedError:  # a damaged font, or one of bitmaps
            continue
    return ""


@cache
def _list_font_files() -> list[str]:
    """Returns the installed fonts, with those first that look most like the plots' own font."""

    def rank_file(file: str) -> tuple[bool, bool, str]:
        name = file.lower()
        return not file.endswith(".ttf"), "sans" not in name and "gothic" not in name, name

    # This font has a box for every character.
    files = [file for file in font_manager.findSystemFonts() if "LastResort" not in file]
    return sorted(files, key=rank_file)


def has_postscript_font(figure: Figure) -> bool:
    """Returns whether a fallback font has PostScript (CFF) outlines, as Noto Sans CJK does."""
    families = {family for text in figure.findobj(Text) for family in text.get_fontfamily()[1:]}
    for family in families:
        file = font_manager.findfont(font_manager.FontProperties(family=[family]))
        profile = font_manager.get_font(file).get_sfnt_table("maxp")
        if profile and profile["version"] != (1, 0):  # the version for TrueType outlines
            return True
    return False
