"""Tests of files.text: files from Notepad and spreadsheets are read, what is ambiguous is not."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.experiment.files import text

WORDS = "[experiment]\nname = 'Größe'\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-32"])
def test_a_text_is_the_same_in_each_unicode_encoding(encoding: str) -> None:
    assert text.decode(WORDS.encode(encoding)) == WORDS


def test_utf_16_of_either_byte_order_is_read() -> None:
    assert text.decode(b"\xfe\xff" + WORDS.encode("utf-16-be")) == WORDS
    assert text.decode(b"\xff\xfe" + WORDS.encode("utf-16-le")) == WORDS


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (WORDS.encode("cp1252"), "byte 0xf6 in line 2 is not UTF-8; save the file as UTF-8"),
        (WORDS.encode("utf-16")[:-1], "is not UTF-16-.E; save"),
        (b"PK\3\4\0\0", "is not text; save it as UTF-8"),
    ],
)
def test_undecodable_bytes_are_refused_with_a_remedy(data: bytes, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        text.decode(data)


def test_a_tilde_is_the_home_folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    assert text.user_path("~/day.csv") == tmp_path / "day.csv"
    assert text.user_path("~nobody-of-that-name/day.csv") == Path("~nobody-of-that-name/day.csv")
