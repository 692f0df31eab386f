"""What a reader is shown of verdicts."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from testbed import claims
from testbed.analysis.stats.estimates import Interval
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import CELL
from testbed.reports.terminal import text_tables
from testbed.reports.terminal.outcome import Outcome
from testbed.verdicts.verdict import (
    INCONCLUSIVE,
    NOT_RUN,
    REFUTED,
    SUPPORTED,
    VERIFIED,
    Verdict,
)
from tests.handmade_rows import HandmadeRow


def verdict(**values: object) -> Verdict:
    """A verdict with these values, the others being plain ones."""
    numbers = {"predicted": 1.0, "measured": 1.0, "low": 0.9, "high": 1.1, "level": 0.95}
    texts = {"part": "form", "unit": "rounds", "verdict": SUPPORTED, "expected": SUPPORTED}
    rest = {"statement": "", "source": "", "plot": "", "conditions": {}, "margin": None}
    more = {"p": 0.01, "p_refute": 1.0, "runs": 20, "voided": 0, "reasons": (), "notes": ()}
    return Verdict(**{**numbers, **texts, **rest, **more, "check": False, **values})


def shown(verdicts: list[Verdict], capsys: pytest.CaptureFixture[str]) -> str:
    health = {"ok": True, "reasons": []}
    Outcome(Path("results"), "validation", 1, health, [], verdicts, brief=True, details=True).show()
    return " ".join(capsys.readouterr().out.split())


def test_rows_of_one_part_are_named_by_their_differing_conditions(
    capsys: pytest.CaptureFixture[str],
) -> None:
    rows = [
        verdict(claim="C2", evidence="simulated", conditions={"fan_out": b}, reasons=("why",))
        for b in (1, 2)
    ]
    rows.append(verdict(claim="C2", part="constant", evidence="simulated", reasons=("why",)))
    text = shown(rows, capsys)
    assert "C2 form (fan_out = 1), C2 form (fan_out = 2), C2 constant: why" in text


def test_a_check_that_several_claims_have_stands_once(capsys: pytest.CaptureFixture[str]) -> None:
    each = {"part": "check: targets", "evidence": "simulated", "check": True}
    rows = [verdict(claim=claim, **each) for claim in ("C8", "C9")]
    rows.append(verdict(claim="C9", measured=0.5, **each))
    text = shown(rows, capsys)
    assert (text.count("C8 check"), text.count("C9 check")) == (1, 1)


def test_an_exact_number_has_no_interval(capsys: pytest.CaptureFixture[str]) -> None:
    text = shown(claims.judge(["C14"], [], None, ModelSampler(factor=0.1)), capsys)
    assert "0 0 at most 0.5" in text


def test_a_claim_that_was_not_run_has_a_reason_and_no_numbers(
    capsys: pytest.CaptureFixture[str],
) -> None:
    left_out = claims.experiments()["C13"]
    text = shown(claims.judge(["C13"], [], None, ModelSampler(), left_out=left_out), capsys)
    reason = "C13 all: not run: it needs longer emulated experiments: slow_link"
    assert text.startswith(f"C13 was not run. {reason}")


def test_a_table_of_80_columns_breaks_no_word_and_has_hosts_first(
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Of the longest name that a part has, and the widest numbers."""
    wide = {"predicted": Interval(0.0587, 0.1161), "measured": 1234.5, "low": -1.23e-10}
    rows = [
        verdict(claim="C12", evidence="simulated", verdict=VERIFIED, **wide),
        verdict(claim="C12", part="topology_aware: crossings", evidence="emulated", **wide),
        verdict(claim="C15", part="requests: each size", evidence="simulated", verdict=REFUTED),
    ]
    health = {"ok": True, "reasons": []}
    Outcome(Path("results"), "validation", 1, health, [], rows, brief=True, details=True).show()
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= 80
    words = " ".join(lines).split()
    assert {"topology_aware:", "crossings", "0.0587..0.116", "[-1.23e-10,", "simulation"} <= {
        *words
    }
    assert words.index("topology_aware:") < words.index("simulation")
    assert lines[-1] == "C15 is refuted; C12 was partly tested."
    Outcome(Path("results"), "mine", 1, health, [], rows).show()
    assert re.search(r'C12 \(".*"\) was partly tested', " ".join(capsys.readouterr().out.split()))


def summary_row(**values: object) -> dict[str, object]:
    about = {"protocol": "push", "nodes": 8, "loss_ratio": 0.3, "options": {}, "fan_out": 1}
    return HandmadeRow({**dict.fromkeys(CELL, "same"), **about, "runs": 20, "voided": 0, **values})


def test_cells_are_told_apart_and_means_have_their_half_width(
    capsys: pytest.CaptureFixture[str],
) -> None:
    mean = {"mean": 5.123, "sd": 1.0, "low": 4.891, "high": 5.355}
    rows = [summary_row(rounds_to_all=mean), summary_row(fan_out=2, voided=3, traffic=mean)]
    Outcome(Path("results"), "latency", 1, {"ok": True, "reasons": []}, rows).show()
    first, second = [line.split() for line in capsys.readouterr().out.splitlines() if "±" in line]
    assert first == ["push", "1", "20", "5.1±0.2"]
    assert second == ["2", "17", "of", "20", "5.1±0.2"]


def test_cells_with_faults_are_told_apart_by_the_words_that_differ() -> None:
    faults = ("partition [3] at_s 3 for_s 3", "partition [3] at_s 3 for_s 9")
    rows = [
        summary_row(faults=fault, fault_settings={"partition at_s": 3, "partition for_s": length})
        for fault, length in zip(faults, (3, 9), strict=True)
    ]
    assert text_tables.make_row_labels(rows) == [
        "push (partition for_s = 3)",
        "push (partition for_s = 9)",
    ]
    rows.append(summary_row(faults="kill 0.5 at_s 1", fault_settings={"kill at_s": 1}))
    assert text_tables.make_row_labels(rows) == [f"push ({row['faults']})" for row in rows]
    assert text_tables.make_row_labels(rows[:1]) == ["push"]


def test_an_experiment_shows_the_claims_that_its_runs_can_judge(
    capsys: pytest.CaptureFixture[str],
) -> None:
    few = {"evidence": "simulated", "verdict": INCONCLUSIVE}
    rows = [
        verdict(claim="C1", reasons=("needs 5 sizes",), blocked=True, **few),
        verdict(claim="C2", reasons=("some 20 more runs would decide",), more_runs=20, **few),
        verdict(claim="C5", evidence="simulated", verdict=VERIFIED),
    ]
    mean = {"mean": 5.123, "sd": 1.0, "low": 4.891, "high": 5.355}
    summary = [summary_row(rounds_to_all=mean)]
    health = {"ok": True, "reasons": []}
    Outcome(Path("results"), "latency", 1, health, summary, rows, details=True).show()
    text = capsys.readouterr().out
    assert "C2 is still open: " in text and "1 [0.9, 1.1]; some 20 more runs would decide\n" in text
    assert "C5 formula" in text and "C1" not in text
    assert shown(rows, capsys).count("1.1] open") == 2


def of_experiment(capsys: pytest.CaptureFixture[str], rows, verdicts=(), reasons=(), **more) -> str:
    health = {"ok": not reasons, "reasons": [*reasons]}
    Outcome(Path("results"), "latency", 1, health, rows, verdicts, **more).show()
    return " ".join(capsys.readouterr().out.split())


def test_an_experiment_shows_parts_in_plain_words_and_no_check_that_passed(capsys) -> None:
    rows = [
        verdict(claim="C11", evidence="simulated", conditions={"sizes": [8, 16, 32, 64, 128]}),
        verdict(claim="C11", evidence="simulated", part="check: targets", check=True),
    ]
    text = of_experiment(capsys, [summary_row()], rows, details=True)
    assert "C11 growth with N" in text and "check: targets" not in text


def test_only_the_details_name_a_claim_that_was_not_judged(capsys) -> None:
    unjudged = {"verdict": NOT_RUN, "assumption": "there are no faults", "reasons": ("kill",)}
    rows = [verdict(claim="C1", evidence="simulated", **unjudged)]
    assert "C1" not in of_experiment(capsys, [summary_row()], rows)
    assert "No verdict on C1" in of_experiment(capsys, [summary_row()], rows, details=True)


def test_a_refuted_claim_has_a_line_and_open_claims_share_one(capsys) -> None:
    undecided = {"evidence": "simulated", "verdict": INCONCLUSIVE, "reasons": ("a reason",)}
    rows = [verdict(claim=claim, **undecided) for claim in ("C1", "C12")]
    rows.append(verdict(claim="C11", evidence="simulated", verdict=REFUTED))
    assert of_experiment(capsys, [summary_row()], rows).endswith(
        'claims: C11 is refuted: uniform choice puts O(N) load on the core router C1 ("push '
        'reaches everyone in O(log N) rounds") and C12 ("topology-aware choice: core load O(1) '
        'per round, time O(log N)") are open; --details explains why results: results'
    )


@pytest.mark.parametrize(
    ("typed", "file", "other", "is_shown"),
    [
        ({}, "", INCONCLUSIVE, True),
        ({"settings": ["nodes=100"]}, "", INCONCLUSIVE, False),
        ({"protocols": ["push"]}, "", INCONCLUSIVE, False),
        ({"repeats": 5}, "", INCONCLUSIVE, False),
        ({"settings": ["nodes=100"]}, "", REFUTED, True),
        ({"settings": ["nodes=100"]}, "mine.toml", INCONCLUSIVE, True),
    ],
)
def test_a_changed_experiment_mentions_claims_only_if_one_is_decided(
    capsys, monkeypatch, typed, file, other, is_shown
) -> None:
    manifest = {"arguments": [{"settings": [], **typed}], "experiment_file": file}
    monkeypatch.setattr(Outcome, "_manifest", manifest | {"experiment": {"cells": []}})
    rows = [
        verdict(claim=claim, evidence="simulated", verdict=word, reasons=("a reason",))
        for claim, word in (("C12", INCONCLUSIVE), ("C11", other))
    ]
    assert ("C12" in of_experiment(capsys, [summary_row()], rows)) == is_shown


def test_warnings_on_bounds_need_no_details(capsys) -> None:
    bound = {"claim": "expect", "evidence": "simulated", "verdict": INCONCLUSIVE}
    rows = [
        verdict(part="a", blocked=True, reasons=("ended too early",), **bound),
        verdict(part="b", reasons=("not shown", "9 more runs"), notes=("2 are left out",), **bound),
    ]
    text = of_experiment(capsys, [summary_row()], rows)
    assert re.match(r"A open ended too early B open .*9 more runs; 2 are left out ", text), text


def test_void_cells_have_no_table_and_their_remedy_stands_once(capsys) -> None:
    reasons = [f"push, {n} nodes: all runs voided; the remedy is a longer round" for n in range(5)]
    text = of_experiment(capsys, [summary_row(voided=20)], reasons=reasons)
    assert "protocol" not in text and text.count("a longer round") == 1
    assert "push, 2 nodes" in text and "2 more, in health.json" in text


def test_options_in_which_protocols_differ_stand_once_below_the_table(capsys) -> None:
    mean = {"mean": 5.123, "sd": 1.0, "low": 4.891, "high": 5.355}
    rows = [
        summary_row(protocol=protocol, fan_out=fan_out, nodes=nodes, rounds_to_all=mean)
        for protocol, fan_out in (("push", 2), ("pull", 1))
        for nodes in (8, 16)
    ]
    table, _, below = of_experiment(capsys, rows).partition("Means of")
    assert "settings: fan_out = 2 for push, 1 for pull" in below and "fan_out" not in table


@pytest.mark.parametrize("cells", [40, 41])
def test_a_shortened_table_is_not_followed_by_the_bounds_of_all_cells(capsys, cells) -> None:
    mean = {"mean": 5.123, "sd": 1.0, "low": 4.891, "high": 5.355}
    rows = [summary_row(fan_out=n, rounds_to_all=mean) for n in range(cells)]
    undecided = {"claim": "expect", "verdict": INCONCLUSIVE, "reasons": ("too few runs",)}
    undecided |= {"evidence": "simulated"}
    bounds = [verdict(conditions={"fan_out": n}, **undecided) for n in range(cells)]
    health = {"ok": True, "reasons": []}
    Outcome(Path("results"), "mine", 1, health, rows, bounds, details=True).show_verdicts()
    text = capsys.readouterr().out
    assert ("holds if" in text) == (cells == 40)
    assert f"{cells} of the thresholds: too few runs" in text
