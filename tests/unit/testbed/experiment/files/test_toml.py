"""Tests of testbed.experiment.files.toml: what tomllib lets through, and what it raises
otherwise."""

from __future__ import annotations

import pytest

from testbed.experiment.files import toml

WIDEST = f"[{-(2**63)}, {2**63 - 1}]"


def test_whole_numbers_of_64_bits_are_taken() -> None:
    assert toml.loads(f"a = {WIDEST}") == {"a": [-(2**63), 2**63 - 1]}


@pytest.mark.parametrize("number", [str(2**63), str(-(2**63) - 1), "0x" + "f" * 5000, "9" * 5000])
@pytest.mark.parametrize("text", ["a = {}", "[[b]]\na = [1, [{}]]", "a = {{ c = {} }}"])
def test_integers_beyond_64_bits_are_refused(text: str, number: str) -> None:
    with pytest.raises(ValueError, match="exceeds 64 bits"):
        toml.loads(text.format(number))


def test_nesting_beyond_the_parser_is_an_error_of_the_text() -> None:
    with pytest.raises(ValueError, match="nested too deeply"):
        toml.loads("a = " + "[" * 10_000)


def test_lines_end_as_on_any_system() -> None:
    for end in ("\n", "\r\n", "\r"):
        assert toml.loads(f"[a]{end}b = 1{end}# c{end}d = 2{end}") == {"a": {"b": 1, "d": 2}}


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (
            "[a]\nb\u00a0= 1\n",
            "line 2 has a no-break space, so replace it with its ASCII equivalent",
        ),
        (
            "a = \u201cb\u201d\n",
            "line 1 has a left double quotation mark, so replace it with its ASCII equivalent",
        ),
        ("```toml\na = 1\n```\n", "line 1 is a Markdown code fence, so remove it"),
        ("a = 1\n```\n", "line 2 is a Markdown code fence, so remove it"),
    ],
)
def test_the_error_names_stray_characters_from_pasting(text: str, cause: str) -> None:
    with pytest.raises(ValueError, match=rf"; {cause}$"):
        toml.loads(text)


def test_letters_of_any_language_are_no_mistake() -> None:
    assert toml.loads('a = "\u00a0\u4e2d \u2013"') == {"a": "\u00a0\u4e2d \u2013"}
    with pytest.raises(ValueError, match=r"\)$"):
        toml.loads("\u00e9 = 1")


@pytest.mark.parametrize(
    "value", [True, 3, 1e-9, float("inf"), 'a "b"\n\U0001f600', [[1], ["x"]], {"a b": {"c": [0.5]}}]
)
def test_a_written_value_is_read_back(value):
    assert toml.loads(f"value = {toml.format_value(value)}") == {"value": value}
