"""The verdicts on the bounds that an experiment expects."""

from __future__ import annotations

import json
import math
from dataclasses import asdict

import pytest

import testbed
from testbed import cli, experiment
from testbed.analysis.stats.estimates import Proportion
from testbed.errors import UsageError
from testbed.experiment.expect import expectations
from testbed.experiment.expect.bound import Bound
from testbed.reports.terminal import text_tables
from testbed.summary.verdicts import wording
from testbed.summary.verdicts.claim_text import describe_claim
from testbed.verdicts.advice import limit_advice
from testbed.verdicts.bounds import run_limits, thresholds
from tests import synthetic

QUIET = {"seed": 1, "plots": False, "progress": False}


def verdicts(repeats: int, **expected: object) -> dict[str, object]:
    tables = synthetic.latency((16,), repeats, protocols={"push": synthetic.push})
    found = expectations.read("mine.toml", expected)
    tables.manifest["experiment"] = {"cells": [], "expect": [asdict(bound) for bound in found]}
    return {row.part.split()[0]: row for row in thresholds.evaluate(tables)}


@pytest.mark.long
def test_a_bound_needs_as_many_runs_as_its_share_says() -> None:
    """59 runs without a break show that more than 95% keep the bound: 0.95^59 = 0.049."""
    assert verdicts(59, residue={"most": 0})["residue"].verdict == "supported"
    row = verdicts(58, residue={"most": 0})["residue"]
    assert row.verdict == "inconclusive" and "more runs are needed" in row.reasons
    assert row.details[0]["change"]["settings"] == {"repeats": 59}
    assert verdicts(29, residue={"most": 0, "share": 0.9})["residue"].verdict == "supported"


def test_a_broken_bound_is_refuted_and_counted() -> None:
    row = verdicts(40, rounds_to_all={"most": 1})["rounds_to_all"]
    assert row.verdict == "refuted" and row.reasons[0].startswith("40 of 40 runs broke it")


def test_a_run_that_did_not_finish_has_no_figure_among_the_breaches() -> None:
    bound = Bound("rounds_to_all", most=1)
    assert (
        run_limits._describe_violations(bound, [0.5, 3, 2, math.inf])
        == ", with 2 to 3 or by not finishing"
    )
    assert run_limits._describe_violations(bound, [math.inf]) == ", by not finishing"


def test_a_value_that_differs_by_rounding_is_at_the_limit() -> None:
    assert Bound("seconds_to_all", most=0.7).is_met_by(7 * 0.1)
    assert not Bound("seconds_to_all", least=0.3, strict=True).is_met_by(3 * 0.1)
    assert not Bound("seconds_to_all", most=0.7).is_met_by(0.700000001)


def test_a_limit_on_a_share_of_the_runs_is_that_share() -> None:
    """97 of 100 runs: the binomial p is 0.0078 against 90%, and 0.00015 against 99.9%."""
    tables = synthetic.latency((16,), 100, protocols={"push": synthetic.push})
    tables.runs["reached_all"] = [1.0] * 97 + [0.0] * 3
    limits = [{"least": 0.9}, {"least": 0.999}, {"least": 0.96}, {"most": 0.999}, {"most": 0.9}]
    found = expectations.read("mine.toml", {"reached_all": limits})
    tables.manifest["experiment"] = {"cells": [], "expect": [*map(asdict, found)]}
    verdicts = thresholds.evaluate(tables)
    assert [*map(wording.word, verdicts)] == ["holds", "refuted", "open", "holds", "refuted"]
    assert [bool(row.details[0]["change"]) for row in verdicts] == [0, 0, 1, 0, 0]


def test_both_ends_of_a_range_count() -> None:
    found = verdicts(60, rounds_to_all={"least": 0, "most": 99}, rounds_to_half={"least": 9})
    assert found["rounds_to_all"].verdict == "supported"
    assert found["rounds_to_half"].verdict == "refuted"


def test_a_metric_that_the_runs_do_not_have_is_not_a_broken_bound() -> None:
    row = verdicts(60, seconds_to_conviction={"most": 5})["seconds_to_conviction"]
    assert row.verdict == "inconclusive"
    assert row.reasons == ("push N=16: these runs have no seconds_to_conviction",)


def test_runs_without_a_value_neither_keep_nor_break_a_bound() -> None:
    tables = synthetic.latency((16,), 100, protocols={"push": synthetic.push})
    tables.runs["false_convictions"] = [math.nan] * 60 + [0.0] * 30 + [2.0] * 10
    expected = [Bound("false_convictions", most=0, share=share) for share in (0.5, 0.95)]
    tables.manifest["experiment"] = {"cells": [], "expect": [*map(asdict, expected)]}
    kept, broken = thresholds.evaluate(tables)
    assert (kept.verdict, kept.measured) == ("supported", 0.75)
    assert kept.notes == ("60 of 100 runs have no false_convictions, and are excluded",)
    assert broken.reasons[0].startswith("10 of 40 runs broke it, with 2; 60 of 100 runs have no")


@pytest.mark.long
def test_a_bound_does_not_hold_by_the_runs_that_finished(tmp_path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(
        "[grid]\nnodes = 8\nloss_ratio = 0.5\n[protocol.push]\nretention = 'forever'\n"
        "[run]\nhorizon_rounds = 4\nrepeats = 60\n"
        "[expect]\nrounds_to_all = { most = 50, share = 0.8 }\n"
    )
    result = testbed.simulate(path, seed=1, results=tmp_path, plots=False, progress=False)
    (row,) = thresholds.evaluate(result.tables)
    assert row.verdict == "inconclusive" and math.isnan(row.measured)
    assert "ended too early for a verdict; raise horizon_rounds" in row.reasons[-1]


@pytest.mark.parametrize(("kept", "total"), [((58, 58), 59), ((0, 0), None), ((95, 100), None)])
def test_runs_needed_gives_the_total_that_would_decide_a_bound(
    kept: tuple[int, int], total: int | None
) -> None:
    assert limit_advice.estimate_needed_runs(Proportion(*kept), 0.95) == total


def test_the_last_line_counts_the_bounds() -> None:
    rows = [*verdicts(60, residue={"most": 0}, rounds_to_all={"most": 1}).values()]
    assert wording.summarize_claims(rows) == "1 of 2 limits holds, 1 is refuted."


@pytest.mark.long
def test_the_answer_names_the_cheapest_cell_that_keeps_a_bound_on_most_hosts(tmp_path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(
        "[grid]\nnodes = 20\n[protocol.push]\nfan_out = [6, 1, 3]\nretention = 'forever'\n"
        "[run]\nround_s = 0.1\nrepeats = 10\n[expect]\n"
        "seconds_to_reach = { hosts = 0.95, most = 0.33, share = 0.5 }\n"
        "core_mbit_per_second = { most = 5 }\n"
    )
    result = testbed.simulate(path, seed=1, results=tmp_path, plots=False, progress=False)
    assert "The cheapest that meets all bounds is push (fan_out = 3), with" in result.headline
    assert "through the core while the message spreads" in result.headline
    heads = [column.head for column in text_tables.make_summary_columns(result.summary)]
    assert heads[-3:] == ["ms to 95%", "core Mbit/s", "peak Mbit/s sent"]
    for row in result.summary:
        assert row["seconds_to_reach"] == row["seconds_to_p95"] != row["seconds_to_all"]
        mean, peak = (row[f"core_{name}mbit_per_second"]["mean"] for name in ("", "peak_"))
        assert mean == pytest.approx(row["core_bytes_per_round"]["mean"] * 8 / 0.1 / 1e6)
        assert mean < peak < 3 * mean


@pytest.mark.thorough
@pytest.mark.parametrize("place", ["core", "between_groups"])
def test_a_truncated_mean_cost_decides_only_bounds_that_it_already_exceeds(tmp_path, place) -> None:
    """Each of 6 hosts sends to all 5 others in 8 rounds, but the runs end after 4 rounds."""
    (tmp_path / "sites.csv").write_text("rtt_ms,a,b,c\na,2,4,4\nb,4,2,4\nc,4,4,2\n")
    topology = "two_subnets" if place == "core" else tmp_path / "sites.csv"
    path = tmp_path / "mine.toml"
    path.write_text(
        f"[grid]\nnodes = 6\ntopology = '{topology}'\n"
        "[protocol.push]\nfan_out = 5\nretention = 'rounds'\nc = 4.9\n"
        "[run]\nkind = 'stream'\nrepeats = 5\nhorizon_rounds = 4\n"
        f"[expect]\n{place}_packets_per_multicast = {{ most = 120 }}\n"
    )
    result = testbed.simulate(path, seed=1, results=tmp_path, plots=False, progress=False)
    (row,) = result.verdicts
    assert row.verdict == "inconclusive"
    assert row.reasons[-1] == "5 of 5 runs ended too early for a verdict; raise horizon_rounds"
    assert not row.needed_runs
    others = [{"least": 120}, {"most": 10}, {"least": 10}]
    result.tables.manifest["experiment"]["expect"] = [
        asdict(Bound(f"{place}_packets_per_multicast", **limit)) for limit in others
    ]
    found = [row.verdict for row in thresholds.evaluate(result.tables)]
    assert found == ["inconclusive", "refuted", "verified (model)"]


def test_an_experiment_carries_its_bounds(tmp_path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text("[grid]\nnodes = 4\n[expect]\nresidue = { most = 0 }\n")
    assert experiment.load(str(path)).expect == (Bound("residue", most=0.0),)


@pytest.mark.parametrize(
    ("table", "said"),
    [
        ({"residu": {"most": 0}}, "no such metric; did you mean residue?"),
        (
            {"core_bytes_per_node": {"most": 1}},
            "this load cannot be bounded for individual runs; bound its mean, or choose one of "
            "busiest",
        ),
        ({"seconds_to_p999": {"most": 1}}, "write seconds_to_reach = { hosts = 0.999, most = 1 }"),
        ({"rounds_to_all": {"most": 1, "hosts": 0.9}}, "write rounds_to_reach = { hosts"),
        ({"seconds_to_reach": {"most": 1}}, "the fraction of hosts is missing"),
        (
            {"seconds_to_reach": {"most": 1, "hosts": 99.9}},
            "choose a fraction above 0 and at most 1",
        ),
        ({"residue": 0}, "write residue = { most = 10 }"),
        ({"residue": {"share": 0.9}}, "write residue = { most = 10 }"),
        ({"residue": {"most": True}}, "most = True: write a number"),
        ({"residue": {"most": 0, "leest": 0}}, "unknown key leest; did you mean least?"),
        ({"residue": {"most": 0, "least": 1}}, "`least` is greater than `most`"),
        ({"residue": {"most": 0, "share": 1}}, "no number of runs can show"),
    ],
)
def test_a_slip_in_a_bound_is_named(table, said) -> None:
    with pytest.raises(UsageError) as raised:
        expectations.read("mine.toml", table)
    assert said in str(raised.value)


def test_each_limit_of_a_range_has_its_own_percentile() -> None:
    tables = synthetic.latency((4,), 20, protocols={"push": synthetic.push})
    tables.runs["false_convictions"] = [*map(float, range(1, 21))]
    tables.manifest["experiment"] = {
        "cells": [],
        "expect": [asdict(Bound("false_convictions", 0, 30))],
    }
    assert thresholds.evaluate(tables)[0].details[0]["percentiles"] == [[5, 2], [95, 19]]


@pytest.mark.long
def test_a_verdict_counts_the_partitioned_hosts_that_it_excludes(tmp_path) -> None:
    path = tmp_path / "split.toml"
    path.write_text("[grid]\nnodes = 8\n[[faults]]\nkind = 'partition'\nsets = ['s1']\nat_s = 0\n")
    claims = ["median coverage >= 90%", "mean t_last <= 50", "median reach >= 90%"]
    result = testbed.simulate(path, repeats=5, expect=claims, results=tmp_path, **QUIET)
    texts = map(describe_claim, result.verdicts)
    assert ["excluding 4 partitioned hosts" in text for text in texts] == [True, True, False]


@pytest.mark.thorough
def test_a_sweep_has_the_verdicts_and_warnings_of_its_trials(tmp_path, capfd) -> None:
    command = "sweep latency --simulate --no-plots --protocol push --set nodes=8 --repeats 3"
    words = [*command.split(), "--over", "round_s=0.4,0.5", "--results", str(tmp_path)]
    words += ["--expect", "traffic <= 0.1", "--expect", "coverage >= 90"]
    assert cli.main([*words, "--json"]) == 3
    document = json.loads(capfd.readouterr().out)
    found = [(each["conditions"]["round_s"], each["verdict"]) for each in document["verdicts"]]
    assert found == [(0.4, "refuted")] * 2 + [(0.5, "refuted")] * 2
    sweep = testbed.load(document["sweep_dir"])
    assert [each.row() for each in sweep.verdicts] == document["verdicts"]
    assert cli.main(words) == 3
    for text in capfd.readouterr().out, sweep.report(tmp_path / "table.md").read_text():
        assert "if you meant a percentage" in " ".join(text.split())


@pytest.mark.parametrize(
    ("runs", "broken", "least", "most"), [(80, 0, 123, 123), (400, 9, 401, 999)]
)
def test_each_run_added_for_a_claim_is_a_new_start(runs, broken, least, most) -> None:
    """80 runs in 16 starts lack 43 of the 59 samples."""
    tables = synthetic.program((16,), runs)
    tables.runs["program_start"] = tables.runs.index // 5 + 1
    tables.runs["timing"] = ""  # as for every real program
    tables.runs["reached_all"] = [1.0] * (runs - broken) + [0.0] * broken
    found = expectations.read("mine.toml", {"reached_all": {"least": 0.95}})
    tables.manifest["experiment"] = {"cells": [], "expect": [*map(asdict, found)]}
    (verdict,) = thresholds.evaluate(tables)
    assert least <= verdict.details[0]["change"]["settings"]["repeats"] <= most
