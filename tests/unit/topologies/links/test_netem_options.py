"""The words of a netem command, and the options of a TCLink, become an impairment."""

from typing import Any

import pytest

from topologies.graph import GraphError, Impairment
from topologies.links.impairments import PERFECT
from topologies.links.netem_options import convert_tclink_options, parse


@pytest.mark.parametrize(
    ("words", "fields"),
    [
        ("", {}),
        ("loss random 2.5% 0%", {"loss_ratio": 0.025}),
        ("limit 83.3", {"queue_packets": 83}),
        ("limit 1k", {"queue_packets": 1024}),
        ("delay 10MS 2ms 25% loss 1", {"delay_ms": 10, "jitter_ms": 2, "loss_ratio": 0.01}),
        (
            "lat 1s 1ms dist normal",
            {"delay_ms": 1e3, "jitter_ms": 1, "jitter_distribution": "normal"},
        ),
        ("rate 500Kbit limit 20", {"rate_mbit": 0.5, "queue_packets": 20}),
        ("rate 1mbps dup 50", {"rate_mbit": 8, "duplicate_ratio": 0.5}),
        ("loss gemodel 6.25% 25%", {"loss_ratio": 0.2, "burst_packets": 4}),
    ],
)
def test_the_words_of_netem_are_understood(words, fields):
    assert parse(words.split()) == Impairment(**fields)


@pytest.mark.parametrize("words", ["loss 10% 25%", "loss state 1", "delay 1ms slot 1ms", "loss"])
def test_no_word_is_ignored(words):
    with pytest.raises(GraphError, match=r"remove (it|the correlation)"):
        parse(words.split())


def test_options_of_tclink_are_converted() -> None:
    assert convert_tclink_options(
        {"bw": 10, "delay": "5ms", "jitter": "200us", "loss": 2}
    ) == Impairment(rate_mbit=10, delay_ms=5, jitter_ms=0.2, loss_ratio=0.02)
    assert convert_tclink_options(
        {"delay": "0.5s", "max_queue_size": 9, "use_htb": True}
    ) == Impairment(delay_ms=500, queue_packets=9)
    assert convert_tclink_options({"bw": None, "delay": 2500, "loss": "1%"}) == Impairment(
        delay_ms=2.5, loss_ratio=0.01
    )
    assert convert_tclink_options({}) == PERFECT


@pytest.mark.parametrize("options", [{"delay": "5parsecs"}, {"bw": "5ms"}, {"loss": -1}])
def test_an_option_of_tclink_that_makes_no_sense_is_refused(options: dict[str, Any]) -> None:
    with pytest.raises(
        GraphError, match=f"{next(iter(options))} = .*: use a non-negative number; units"
    ):
        convert_tclink_options(options)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"delay": "'7ms'"}, "delay 7ms"),
        ({"delay": '"7ms"', "jitter": "'1ms'"}, "delay 7ms 1ms"),
        ({"delay": "7 ms", "jitter": "1 ms", "loss": "2 %"}, "delay 7ms 1ms loss 2"),
        ({"delay": "7ms 1ms 25% dist normal"}, "delay 7ms 1ms distribution normal"),
        ({"delay": "7ms reorder 25%", "loss": 1e-5}, "delay 7ms reorder 25% loss 0.00001"),
    ],
)
def test_a_delay_is_read_as_the_shell_passes_it_to_tc(options: dict[str, Any], words: str) -> None:
    assert convert_tclink_options(options) == parse(words.split())


@pytest.mark.parametrize(
    ("delay", "message"),
    [
        ("'7ms", "close or remove the quote"),
        ("5 parsecs", "`parsecs`: not supported"),
        ("7ms 1ms 2ms", "correlation = '2ms'"),
    ],
)
def test_a_delay_that_tc_would_not_take_is_rejected(delay: str, message: str) -> None:
    with pytest.raises(GraphError, match=message):
        convert_tclink_options({"delay": delay})
