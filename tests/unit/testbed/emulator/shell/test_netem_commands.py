"""The words of a netem command become an impairment."""

import pytest

from testbed.emulator.shell._netem_options import parse
from topologies.graph import GraphError, Impairment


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
