"""Claims as users type them, and the sizes that a law needs."""

import re

import pytest

import testbed
from testbed.errors import UsageError
from testbed.experiment import load
from testbed.experiment.expect import claim_parser, expectations, growth_laws
from testbed.experiment.expect.bound import Bound, format_expect_argument

LAW = "rounds_to_all = O(log N)"


@pytest.mark.parametrize(
    ("law", "spellings"),
    {
        "O(1)": ["1", "constant", "O( 1 )"],
        "O(log N)": ["log n", "ln N", "log(N)", "O(log2(n))", r"O(\log n)"],
        "O(sqrt N)": ["√N", "sqrt(n)", "N^0.5", "O(N^(1/2))"],
        "O(N)": ["n", "linear"],
        "O(N log N)": ["n*ln(n)", "NlogN"],
        "O(N^2)": ["N²", "O(n**2)"],
        "": ["log log N", "log^2 N", "O(log(N)^2)", "N^3", "Θ(N)", "o(N)", "O(N", "2^N"],
    }.items(),
)
def test_spellings_of_laws(law, spellings):
    assert {*map(growth_laws.parse, [law, *spellings])} == {law}


def test_typed_claims_equal_those_of_a_file_and_count_once():
    table = {"seconds_to_reach": {"hosts": 0.999, "most": 5, "grows": "ln n"}}
    of_file = expectations.read("file", table)
    texts = ["seconds_to_reach 99.9% <= 5", "seconds_to_reach=O(log N)"]
    assert claim_parser.add_typed_bounds((), texts) == of_file
    assert claim_parser.add_typed_bounds(of_file, [*texts, "reach >= .5"]) == (
        *of_file,
        Bound("reach", 0.5),
    )


@pytest.mark.parametrize("sizes", [[2], [16, 32], [8, 1024], [10, 11, 12, 13, 14], [4096]])
def test_the_advised_sizes_are_enough(sizes):
    advised = growth_laws.complete_sizes(sizes, "O(log N)")
    assert {*sizes} < {*advised} and len(advised) >= 4
    assert advised[-1] >= max(256, 16 * advised[0])


def test_the_default_size_is_completed_to_the_widest_span():
    """From 64 to 1,024 hosts, O(log N) of push needs thousands of runs."""
    assert growth_laws.complete_sizes([64], "O(log N)") == [16, 64, 256, 1024]
    assert growth_laws.complete_sizes([64, 1024], "O(log N)") == [16, 64, 256, 1024]


def test_too_few_sizes_are_refused_before_any_run(tmp_path):
    with pytest.raises(UsageError, match=re.escape("nodes=[16, 32, 128, 512, 1024]")):
        testbed.simulate("latency", nodes=[16, 32], expect=LAW, results=tmp_path)
    with pytest.raises(UsageError, match=r"or more apart.*nodes=.16, 32, 200"):
        testbed.simulate("latency", nodes=[16, 200, 220, 240, 256], expect=LAW, results=tmp_path)
    with pytest.raises(UsageError, match="a sweep over the group size"):
        testbed.sweep("latency", {"nodes": [4, 8]}, simulate=True, expect=LAW, results=tmp_path)
    assert not [*tmp_path.iterdir()]


def test_a_number_is_stored_as_in_older_manifests():
    [stored] = load("latency", settings=["nodes=8"], expect=["traffic <= 5"]).manifest()["expect"]
    assert [*stored] == ["metric", "least", "most", "share", "hosts"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("text", "bound"),
    {
        "mean traffic <= 5": Bound("traffic", most=5, mean=True),
        "Average ms to all(push) > 500": Bound(
            "seconds_to_all", 0.5, strict=True, cells="push", mean=True
        ),
        "mean rounds_to_reach 90% is at most 4": Bound(
            "rounds_to_reach", most=4, hosts=0.9, mean=True
        ),
        "mean seconds_to_last <= 20 ms": Bound("seconds_to_last", most=0.02, mean=True),
        "mean ms to last <= 20": Bound("seconds_to_last", most=0.02),
        "mean reached_all >= 90%": Bound("reached_all", 0.9, mean=True),
        "mean core_packets_per_round <= 5": Bound("core_packets_per_round", most=5),
        "mean traffic <= mean traffic(push)": Bound("traffic", most=1, baseline="push"),
        "mean traffic = O(N)": Bound("traffic", grows="O(N)"),
        "median traffic <= 5": Bound("traffic", most=5, share=0.5),
        "rounds_to_reach 90% <= rounds_to_reach(push) 90%": Bound(
            "rounds_to_reach", most=1, hosts=0.9, baseline="push"
        ),
    }.items(),
)
def test_a_claim_is_parsed_and_survives_a_suggested_command(text, bound):
    assert claim_parser.parse(text) == claim_parser.parse(format_expect_argument(bound)) == (bound,)


@pytest.mark.parametrize(
    ("text", "error"),
    {
        "rounds_to_reach(a) 90% <= 0.8 * rounds_to_reach(b) 50%": "only the baseline is about 50%",
        "traffic <= traffic(push) 50% * 2": "only the baseline is about 50%",
        "mean traffic <= 5 in 90% of the runs": "not both",
        "median traffic <= 5 in 90% of the runs": "not both",
        "median traffic <= push": "have no median",
        "median traffic = O(N)": "have no median",
        "median busiest_link_packets_per_round <= 5": "has no median",
        "traffic <= median traffic(push)": "the same metric",
        "mean rounds_to_all <= 5 s": 'write "mean seconds_to_all <= 5 s"',
        "traffic = O(log(log(N)))": "claim O(log N)",
        "traffic = O(log N / log log N)": "claim O(log N)",
        "traffic = O(n ln ln n)": "claim O(N log N)",
        "traffic = sqrt(N) * log2 log2 N": "claim O(N)",
        "traffic = O(N log N log log N)": "claim O(N^2)",
        "traffic = O(N^2 log log N)": "is not a known growth rate",
    }.items(),
)
def test_a_claim_that_cannot_be_tested_in_full_is_rejected(text, error):
    with pytest.raises(UsageError, match=re.escape(error)):
        claim_parser.parse(text)
