"""The words of a netem command become options of a TCLink."""

import pytest

from testbed.emulator.shell import tc_emulation


@pytest.mark.parametrize(
    ("words", "options"),
    [
        ("", {"loss": 0}),
        (" loss random 2.5%", {"loss": "2.5"}),
        (" delay 10ms 2ms loss 1", {"delay": "10ms", "jitter": "2ms", "loss": "1"}),
        (" rate 500Kbit limit 20", {"bw": 0.5, "max_queue_size": 20, "loss": 0}),
        (" loss 10% 25%", None),
        (" delay 10ms 25%", None),
        (" delay 10ms distribution normal", None),
        (" loss 1% && echo done", None),
    ],
)
def test_all_words_are_understood_or_none(words, options):
    assert tc_emulation.options(words) == options
