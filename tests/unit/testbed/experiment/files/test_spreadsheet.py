"""Tests of files.spreadsheet: one table however it was saved, and no value lost or misread."""

from __future__ import annotations

import pytest

from testbed.experiment.files import spreadsheet

NEEDED = ("time_s", "link")
PLAIN = "time_s,link,delay_ms,loss_ratio\n0,core,20.5,0.01\n2.5,h1,80,\n"
TABLE = [
    (1, {"time_s": "0", "link": "core", "delay_ms": "20.5", "loss_ratio": "0.01"}),
    (2, {"time_s": "2.5", "link": "h1", "delay_ms": "80"}),
]


@pytest.mark.parametrize(
    "text",
    [
        PLAIN,
        PLAIN.replace("\n", "\r\n"),
        PLAIN.replace("\n", "\r"),
        PLAIN.replace(",", ";"),
        PLAIN.replace(",", "\t"),
        PLAIN.replace(",", ";").replace(".", ","),
        PLAIN.replace(",", "\t").replace(".", ","),
        PLAIN.replace("20.5", '"20,5"').replace("0.01", '"0,01"').replace("2.5,", '"2,5",'),
        "sep=;\r\n" + PLAIN.replace(",", ";"),
        ",,,\n\n" + PLAIN,
        PLAIN.replace("\n", ",,\n"),
        PLAIN.replace(",", " , "),
        PLAIN.replace(",", ",\t"),
        PLAIN.replace(",", "\t,"),
        PLAIN.replace("core", '"core" ').replace("loss_ratio", '"loss_ratio" '),
        PLAIN.replace("time_s", "Time (s)").replace("delay_ms", "DELAY_MS"),
        ",time_s,link,delay_ms,loss_ratio\n0,0,core,20.5,0.01\n1,2.5,h1,80,\n",
        PLAIN.removesuffix(",\n"),
    ],
)
def test_a_table_is_the_same_however_it_was_saved(text: str) -> None:
    assert spreadsheet.parse(text, NEEDED) == TABLE


@pytest.mark.parametrize("separator", ";\t|")
def test_commas_within_values_do_not_outvote_the_separator(separator: str) -> None:
    text = "time_s;link\n0,5;Austin, TX\n1,5;Reno, NV\n".replace(";", separator)
    assert spreadsheet.parse(text, NEEDED) == [
        (1, {"time_s": "0.5", "link": "Austin, TX"}),
        (2, {"time_s": "1.5", "link": "Reno, NV"}),
    ]


def test_rows_keep_their_numbers_behind_empty_ones() -> None:
    text = "time_s,link\n0,core\n,\n\n2,core\n"
    assert [number for number, _ in spreadsheet.parse(text, NEEDED)] == [1, 4]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("time_s,link,delay_ms\n0,core,20,0.9\n", r"row 1: '0.9' is in column 4, which has no"),
        ("time_s,link,delay_ms,\n0,core,20,0.9\n", r"row 1: '0.9' is in column 4, which has no"),
        (",time_s,link\n0.5,0,core\n", r"row 1: '0.5' is in column 1, which has no name"),
        ("time_s,link,link\n0,core,h1\n", "has two columns named link; remove one"),
        (
            "Weather of May\ntime_s,link\n0,core\n",
            "first line, 'Weather of May', has no column named",
        ),
        (
            'time_s,link,delay_ms\n0,core,"1,250"\n',
            "row 1: '1,250': the comma could separate thousands",
        ),
        ("time_s\tlink\tdelay_ms\n0\tcore\t1,250\n", "the comma could separate thousands"),
        ("time_s;link;delay_ms\n0;core;1.250\n1;core;0,5\n", r"row 2 has '0,5', row 1 has '1.250'"),
    ],
)
def test_an_ambiguous_spreadsheet_is_refused(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        spreadsheet.parse(text, NEEDED)


def test_a_quotation_mark_left_open_is_no_long_value() -> None:
    with pytest.raises(ValueError, match=r"line 2: .* quotation marks"):
        spreadsheet.parse('time_s,link\n0,"core\n1,core\n', NEEDED)
