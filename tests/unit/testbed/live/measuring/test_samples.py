"""The monitor discards old samples without changing any figure."""

from random import Random

import numpy as np
import pytest

from testbed.live.measuring.samples import RECENT_SAMPLES, Lateness, Sample, append_round
from testbed.records import load_series

ROUND_NS = 1000


@pytest.mark.parametrize("jitter_ns", [0, 400])
def test_a_long_run_keeps_few_samples_and_its_whole_timeline(jitter_ns: int) -> None:
    def make_timeline(samples: list[Sample], last: Sample) -> list[tuple[int, ...]]:
        earlier = [each for each in samples if each.time_ns < last.time_ns]
        readings = [load_series.Reading(each.time_ns, each.time_ns, 0) for each in [*earlier, last]]
        return load_series.make_rows(0, readings, ROUND_NS / 1e9)

    random, taken, kept = Random(1), [], []
    for number in range(20_000):
        taken.append(Sample(number * ROUND_NS + random.randint(0, jitter_ns), None, {}, Lateness()))
        append_round(kept, taken[-1], ROUND_NS)
    assert len(kept) < 2100
    assert kept[-RECENT_SAMPLES:] == taken[-RECENT_SAMPLES:]
    for rounds in 7, 250, 251, 500, 501, 3333, 19_999:
        assert make_timeline(kept, taken[rounds]) == make_timeline(taken, taken[rounds])


def test_two_totals_give_the_lateness_between_them() -> None:
    late_s = np.random.default_rng(1).random((30, 4))
    totals = [Lateness()]
    for time_ns, values in enumerate(late_s):
        totals.append(totals[-1].add(time_ns, values, limit_s=0.9))
    for first, last in (0, 30), (3, 4), (5, 20), (29, 30):
        between = late_s[first:last]
        assert totals[last].find_worst_s(totals[first]) == between.max()
        assert totals[last].late_events - totals[first].late_events == (between >= 0.9).sum()
    assert totals[-1].add(99, np.empty(0), limit_s=0.9).last_event_ns == 29
