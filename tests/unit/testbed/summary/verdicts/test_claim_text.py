"""A typed claim is read as it was meant, and its verdict repeats it in full."""

import re

import pytest

from testbed.errors import Notice, UsageError
from testbed.experiment.expect import claim_parser, expectations
from testbed.experiment.expect.bound import Bound, format_expect_argument, to_fields
from testbed.summary.verdicts.claim_text import word_claim

RUNS = ", in 95% of the runs"
WORDS = {
    "rounds_to_all <= 10": "at most 10 rounds to all" + RUNS,
    "rounds_to_all ≤ 1e1": "at most 10 rounds to all" + RUNS,
    "Rounds to all < 10 rounds": "under 10 rounds to all" + RUNS,
    "rounds to all live hosts > 2": "over 2 rounds to all" + RUNS,
    "rounds_to_all <= 10 in 99% of the runs": "at most 10 rounds to all, in 99% of the runs",
    "rounds_to_all(push) <= 8": "at most 8 rounds to all for push" + RUNS,
    "rounds_to_half(loss_ratio=50%, nodes=16,64) <= 9": (
        "at most 9 rounds to half at 50% loss with 16 and 64 hosts" + RUNS
    ),
    "seconds_to_all < 1.5": "under 1.5 s to all" + RUNS,
    "seconds_to_all <= 500ms": "at most 0.5 s to all" + RUNS,
    "seconds_to_all <= 2 seconds": "at most 2 s to all" + RUNS,
    "seconds_to_all <= 1.5 min": "at most 90 s to all" + RUNS,
    "ms to all <= 500": "at most 0.5 s to all" + RUNS,
    "ms to all <= 2 s": "at most 2 s to all" + RUNS,
    "ms to 95% <= 300": "at most 0.3 s to 95%" + RUNS,
    "rounds to 90% <= 4": "at most 4 rounds to reach 90% of the hosts" + RUNS,
    "seconds_to_reach 99.9% <= 1": "at most 1 s to reach 99.9% of the hosts" + RUNS,
    "seconds_to_last_notice <= 10": "at most 10 s to last notice" + RUNS,
    "max_stable_latency <= 600 ms": "max stable latency at most 0.6 s" + RUNS,
    "reached_all >= 99.9%": "all hosts reached in at least 99.9% of the runs",
    "reached_all >= 0.8": "all hosts reached in at least 80% of the runs",
    "reached_all > 0.5": "all hosts reached in over 50% of the runs",
    "reached_all >= 1": "all hosts reached in at least 95% of the runs",
    "reached_all = 1": "all hosts reached in at least 95% of the runs",
    "reached_all <= 0.3": "all hosts reached in at most 30% of the runs",
    "died_out <= 1%": "died out in at most 1% of the runs",
    "died_out <= 0": "died out in at most 5% of the runs",
    "residue = 0": "residue exactly 0%" + RUNS,
    "residue <= 1%": "residue at most 1%" + RUNS,
    "residue <= 1": "residue at most 100%" + RUNS,
    "coverage >= 0.999": "coverage at least 99.9%" + RUNS,
    "hosts reached >= 99%": "coverage at least 99%" + RUNS,
    "hosts reached >= 0.999": "coverage at least 99.9%" + RUNS,
    "hosts reached >= 99% in 90% of the runs": "coverage at least 99%, in 90% of the runs",
    "traffic is at most 5": "at most 5 messages per host" + RUNS,
    "hosts missed <= 2 %": "residue at most 2%" + RUNS,
    "hosts_missed <= 2": "at most 2 hosts missed" + RUNS,
    "messages a host <= 20": "at most 20 messages per host" + RUNS,
    "traffic <= 1 message": "at most 1 message per host" + RUNS,
    "most_sends <= 1_000": "most sends at most 1,000 messages" + RUNS,
    "false_convictions == 0": "false convictions exactly 0" + RUNS,
    "sent_bytes <= 2 kB": "sent bytes at most 2,000 bytes per host and multicast" + RUNS,
    "kB sent a host <= 2": "sent bytes at most 2,000 bytes per host and multicast" + RUNS,
    "memory_mb <= 1 GB": "memory mb at most 1,000 MB" + RUNS,
    "core packets a round <= 5 packets": "at most 5 core packets per round, on average",
    "added_core_packets <= 100": "at most 100 core packets per multicast, on average",
    "core_mbit_per_second <= 500 kbit/s": "at most 0.5 core Mbit/s, on average",
    "core Mbit/s < 2 Mbps": "under 2 core Mbit/s, on average",
    "core_bytes_per_second <= 1 Mbit/s": ("B/s at core at most 125,000, on average"),
    "rounds_to_all = O(log N)": "rounds to all = O(log N)",
    "rounds to all = log n": "rounds to all = O(log N)",
    "rounds_to_all <= O(log N)": "rounds to all = O(log N)",
    "seconds_to_all = O(N)": "seconds to all = O(N)",
    "core_packets_per_round(mine) = O(1)": "core packets per round of mine = O(1)",
    "traffic <= 0.7 * push": "messages per host: at most 0.7 times those of push, on average",
    "traffic <= 70% of push": "messages per host: at most 0.7 times those of push, on average",
    "traffic<=.7×push": "messages per host: at most 0.7 times those of push, on average",
    "traffic >= 2x pull": "messages per host: at least 2 times those of pull, on average",
    "traffic <= push * 1.2": "messages per host: at most 1.2 times those of push, on average",
    "rounds_to_all < push": "rounds to all: below those of push, on average",
    "residue(pull) > residue(push)": "residue of pull: above that of push, on average",
    "rounds_to_all(loss_ratio=0.5) <= 2.3 * rounds_to_all(loss_ratio=0)": (
        "rounds to all at 50% loss: at most 2.3 times those without loss, on average"
    ),
    "traffic(fan_out=1) <= 0.5 x traffic(fan_out=6)": (
        "messages per host with fan_out = 1: at most 0.5 times those with fan_out = 6, on average"
    ),
}
ERRORS = {
    "rounds_to_all": "a claim needs <",
    "1 <= rounds_to_all <= 5": "a claim needs <",
    "my protocol is at most 20% slower than push": 'mean "rounds_to_all <= 1.2 * push"',
    "traffic <= 30% less than push": 'mean "traffic <= 0.7 * push"',
    "mine sends fewer messages than push": 'mean "traffic < push"',
    "mine is 4 times faster than push": 'mean "rounds_to_all <= 0.25 * push"',
    "fan_out=4 is faster than fan_out=1": '"rounds_to_all(fan_out=4) < rounds_to_all(fan_out=1)"',
    "p99 rounds_to_all <= 6": '"rounds_to_all <= 6 in 99% of the runs"',
    "reached_all = 100%": 'write "reached_all >= 99%"',
    "rounds_to_al = O(N)": "did you mean rounds_to_all",
    "latency = O(N)": 'did you mean "seconds_to_all = O(N)"',
    "time to reach all hosts <= 5": "matches rounds_to_all and seconds_to_all",
    "seconds_to_p90 <= 2": 'write "seconds_to_reach 90% <= 2"',
    "rounds_to_p999 <= 9": 'write "rounds_to_reach 99.9% <= 9"',
    "rounds_to_all 90% <= 4": 'write "rounds_to_reach 90% <= 4"',
    "rounds_to_reach = O(N)": "rounds_to_reach 99% = O(N)",
    "rounds_to_all = O(N^3)": "O(1), O(log N), O(sqrt N), O(N), O(N log N), O(N^2)",
    "rounds_to_all = Θ(log N)": "only big-O claims can be tested",
    "rounds_to_all >= O(N)": "only big-O claims can be tested",
    "rounds_to_all = O(log log N)": "`testbed validate C10` tests it",
    "rounds_to_all = 5": '"rounds_to_all <= 5"',
    "reached_all > 0": "give a fraction of runs between 0 and 1",
    "residue <= 0,5": "takes a number",
    "rounds_to_all <= nan": "write a number",
    "rounds_to_all <= 5 s": 'write "seconds_to_all <= 5 s"',
    "sent_bytes <= 1 kB/s": "is measured in bytes per node and multicast, not kB/s",
    "core_packets_per_round <= 9 packets per second": "not packets per second",
    "core_mbit_per_second <= 1 Mb/s": "not Mb/s",
    "traffic <= 70%": '"traffic <= 70% * push"',
    "traffic <= 0 * push": "must be above 0",
    "traffic <= push + 20%": "the same metric in other cells",
    "traffic <= most_sends": "neither a number nor a protocol",
    "traffic <= rounds_to_all(push)": "the same metric in other cells",
    "traffic() <= 5": "write cells",
    "p95 <= 5 in 90% of the runs": "takes only a limit or a comparison",
    "traffic <= __import__('os').getpid()": "neither a number nor a protocol",
}


def word(text, **scope):
    [bound] = claim_parser.parse(text)
    return word_claim([{"claim": to_fields(bound), **scope}])


@pytest.mark.long
@pytest.mark.parametrize(("text", "words"), WORDS.items())
def test_a_claim_is_worded_in_full_and_can_be_typed_again(text, words):
    assert word(text) == words
    [bound] = claim_parser.parse(text)
    assert word(format_expect_argument(bound)) == words


def test_advice_on_a_range_has_both_limits():
    bound = Bound("traffic", least=2, most=3)
    assert format_expect_argument(bound) == "traffic >= 2 and traffic <= 3"


@pytest.mark.parametrize(("text", "error"), ERRORS.items())
def test_a_wrong_claim_is_refused_with_its_remedy(text, error):
    with pytest.raises(UsageError, match=re.escape(error)):
        claim_parser.parse(text)


def test_equal_to_1_is_the_constant_law_with_a_notice():
    with pytest.warns(Notice, match='"traffic <= 1"'):
        assert word("traffic = 1") == "traffic = O(1)"


def test_an_explicit_share_keeps_its_meaning():
    [bound] = expectations.read("file", {"reached_all": {"least": 0.5, "share": 0.9}})
    assert word_claim([{"claim": to_fields(bound)}]).endswith("in at least 90% of the runs")


def test_both_limits_on_a_share_of_the_runs_are_judged():
    bounds = expectations.read("file", {"reached_all": {"least": 0.5, "most": 0.9}})
    assert [(each.is_met_by(1), each.share) for each in bounds] == [(True, 0.5), (False, 0.1)]


def test_the_terms_of_all_cells_are_named():
    [bound] = claim_parser.parse("core_mbit_per_second <= 2")
    scopes = [
        {"claim": to_fields(bound), "window": window, "round_s": round_s}
        for window, round_s in (("measured during the spread", 0.5), ("", 0.1))
    ]
    assert word_claim(scopes).endswith("spread in some cells, with rounds of 0.1 to 0.5 s")
