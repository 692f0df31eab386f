"""A limit may be a formula, which gives each configuration its own number."""

import pytest

import testbed
from testbed.errors import UsageError
from testbed.experiment.expect import claim_parser, expectations, formulas
from testbed.experiment.expect.bound import Bound, format_expect_argument
from testbed.summary.verdicts import wording

pytestmark = pytest.mark.long

SETTINGS = {"nodes": 16, "fan_out": 3, "k": 5, "access.delay_ms": 2, "timing": "sync", "on": True}
QUIET = {"seed": 1, "plots": False, "progress": False}


@pytest.mark.parametrize(
    ("claim", "limit"),
    [
        ("traffic <= 2*log2(N)", 8),
        ("traffic <= 2 log2 N", 8),
        ("traffic <= N log2 N in 99% of the runs", 64),
        ("traffic <= N-1", 15),
        ("traffic <= N" + "+1" * 99, 115),
        ("traffic <= (N/2) log2 N + 1/(2N) + N/log2 N", 32 + 1 / 32 + 4),
        ("traffic <= -N^2 + 2^3^2", 256),
        ("traffic <= sqrt(n) * log10(100) + ln(1)", 8),
        ("mean traffic <= 2*fan_out", 6),
        ("traffic <= 2*(k)", 10),
        ("traffic <= k * access.delay_ms", 10),
        ("residue <= 1/N^2", 1 / 256),
        ("residue <= 100/N %", 1 / 16),
        ("ms to all <= 500*log2(N)", 2),
        ("seconds_to_all <= 500*log2(N) ms", 2),
    ],
)
def test_a_formula_has_its_value_and_survives_a_suggested_command(claim, limit):
    [bound] = claim_parser.parse(claim)
    assert formulas.evaluate(bound.formula, SETTINGS.get) == pytest.approx(limit)
    assert claim_parser.parse(format_expect_argument(bound)) == (bound,)


@pytest.mark.parametrize("baseline", ["push", "my-gossip", "./fan_out.py", "traffic(nodes=16)"])
def test_a_comparison_is_no_formula(baseline):
    [bound] = claim_parser.parse(f"traffic <= 2 * {baseline}")
    assert bound.baseline and not bound.formula


@pytest.mark.parametrize(
    ("formula", "problem"),
    [
        ("2*log(N)", "log is ambiguous"),
        ("1/2N", "divisor in 1/2N is ambiguous"),
        ("1/N ln N", "divisor in 1/N ln N is ambiguous"),
        ("log N", r'write "traffic = O\(log N\)"'),
        ("N + __import__('os').getpid()", "cannot contain __import__"),
        ("N * [1][0]", "cannot contain"),
        ("N * True", "cannot contain True"),
        ("exp(N)", "cannot contain exp"),
        ("log2(N", "is not a formula"),
        ("N" + "+1" * 101, "over 100 operations"),
        ("-" * 1990 + "N", "over 100 operations"),
        ("N" + "+1" * 1000, "over 2,000 characters"),
    ],
)
def test_anything_but_arithmetic_is_rejected(formula, problem):
    with pytest.raises(UsageError, match=problem):
        claim_parser.parse(f"traffic <= {formula}")


@pytest.mark.parametrize(
    ("formula", "problem"),
    [
        ("1/(N-16)", "no finite value with nodes = 16"),
        ("9^9^9^9", "no finite value"),
        ("(-N)^0.5", "no finite value"),
        ("N.__class__", "there is no setting N.__class__"),
        ("timing", "not a number"),
        ("on", "not a number"),
    ],
)
def test_a_formula_without_a_value_names_the_cause(formula, problem):
    with pytest.raises(UsageError, match=problem):
        formulas.evaluate(formula, SETTINGS.get)


def test_each_formula_of_a_file_is_a_bound_of_its_own():
    table = {"traffic": {"least": 1, "most": "2*N"}, "reached_all": {"least": "1-1/N"}}
    assert expectations.read("mine.toml", table) == (
        Bound("traffic", most=0, formula="2 * N"),
        Bound("traffic", least=1),
        Bound("reached_all", least=0, mean=True, formula="1 - 1 / N"),
    )


def test_each_configuration_gets_its_own_limit(tmp_path):
    """The central sender sends N - 1 messages."""
    settings = {"protocols": "centralized", "nodes": [4, 8], "repeats": 5, "results": tmp_path}
    result = testbed.simulate("latency", **settings, expect="median most_sends <= N/2+1", **QUIET)
    verdicts = [each for each in result.verdicts if each.claim == "expect"]
    found = [(each.details[0]["limit"], wording.word(each)) for each in verdicts]
    assert found == [(3, "holds"), (5, "refuted")]
    with pytest.raises(UsageError, match=r"for centralized, there is no setting fan_out") as error:
        result.expect("most_sends <= N * fan_out")
    assert "--extend" not in str(error.value) and "extend=" not in str(error.value)
