"""The list of a validation's claims, and sentences that agree with their verdict."""

from __future__ import annotations

import math
import re
from dataclasses import replace
from pathlib import Path

import pytest

from testbed import claims
from testbed.analysis.stats.estimates import Interval
from testbed.reports.html import claim_entries
from testbed.reports.terminal import table_layout
from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.outcome import Outcome
from testbed.reports.terminal.text_tables import Column
from testbed.reports.terminal.validation_screen import describe_unmet_assumptions
from testbed.summary.notes import Note
from testbed.summary.verdicts import wording
from testbed.verdicts.verdict import (
    BOUND,
    INCONCLUSIVE,
    NOT_RUN,
    REFUTED,
    SUPPORTED,
    VERIFIED,
    Verdict,
)

MEANS = [{"nodes": n, "mean": mean} for n, mean in ((8, 2.2), (16, 3), (64, 4.5), (256, 5.9))]


def verdict(claim: str, part: str, **values: object) -> Verdict:
    numbers = {"predicted": 2.0, "measured": 1.98, "low": 1.9, "high": 2.1, "margin": [1.5, 2.5]}
    texts = {"evidence": "emulated", "verdict": SUPPORTED, "expected": SUPPORTED, "unit": "factor"}
    more = {"details": MEANS, "notes": ["4 of the 4 messages"], "runs": 20}
    return Verdict.of_row({"claim": claim, "part": part, **numbers, **texts, **more, **values})


def everything(**values: object) -> list[Verdict]:
    found = [claims.load(f"C{number}").CLAIM for number in range(1, 24)]
    return [verdict(claim.id, part, **values) for claim in found for part in claim.parts]


@pytest.fixture
def screen(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr(Outcome, "_show_verdict_tables", lambda *_: None)  # see test_outcome.py

    def show(rows: list[Verdict], *notes: str) -> str:
        health = {"ok": True, "reasons": []}
        outcome = Outcome(Path("results"), "validation", 1, health, [], rows, brief=True)
        replace(outcome, notes=[*map(Note, notes)], details=True).show()
        return capsys.readouterr().out

    return show


def test_details_list_every_claim(screen) -> None:
    lines = screen(everything()).splitlines()
    assert lines[0] == "Of 23 claims about gossip, 23 hold, and none is refuted."
    assert max(map(len, lines)) <= 80
    assert not [line for line in lines if line.startswith("     ")]
    assert {f"C{n}" for n in range(1, 24)} <= {line.split()[0] for line in lines if line}
    (push,) = [line for line in lines if line.startswith("  C1 ")]
    assert push.split()[-3:] == ["2.2", "4.5", "5.9"]


def test_details_name_the_skipped_claims(screen) -> None:
    skipped = {"verdict": NOT_RUN, "runs": 0}
    rows = [replace(r, **skipped) if r.claim in ("C13", "C23") else r for r in everything()]
    assert "\nSkipped: C13 (centralized multicast), C23 (scalability)\n" in screen(rows)


def test_the_counts_of_the_first_sentence_are_those_of_the_groups(screen) -> None:
    in_model = {"evidence": "simulated", "from_model": True, "verdict": VERIFIED}
    changes = {"C4": in_model, "C16": in_model, "C17": in_model, "C8": {"evidence": "simulated"}}
    rows = [replace(row, **changes.get(row.claim, {})) for row in everything()]
    rows = [row for row in rows if row.claim != "C12" or row.part.startswith("time")]
    verdicts = screen(rows).partition("How the claims relate")[0]
    headline, *groups = re.split(r"\n+(?=\d+ (?:hold|were partly tested,))", verdicts)
    assert "20 hold, none is refuted, and 3 were partly tested." in " ".join(headline.split())
    counts = [" ".join(group.split()[:2]) for group in groups]
    assert counts == ["18 hold", "1 holds", "1 holds", "3 were"]
    for group in groups:
        assert len({*re.findall(r"^  (C\d+) ", group, re.MULTILINE)}) == int(group.split()[0])


def test_details_say_how_every_claim_relates_to_the_lecture(screen) -> None:
    relations = screen(everything()).partition("How the claims relate to the lecture\n")[2]
    assert sorted(map(int, re.findall(r"\bC(\d+)", relations))) == [*range(1, 24)]
    assumed = relations.partition("With an added assumption")[2].partition("Corrected")[0]
    assert "C12  the number of subnets is fixed" in assumed


@pytest.mark.parametrize(
    ("from_model", "heading"), [(True, "partly in a model"), (False, "partly in simulation")]
)
def test_a_claim_is_emulated_only_if_all_required_parts_are(screen, from_model, heading) -> None:
    weaker = {"evidence": "simulated", "verdict": VERIFIED, "from_model": from_model}
    text = screen([verdict("C10", "form", **weaker), verdict("C10", "runs")])
    assert f"These hold {heading}" in text and "emulated hosts" not in text
    optional = verdict("C10", "with loss", **weaker)
    text = screen([verdict("C10", "form"), verdict("C10", "runs"), optional])
    assert "These hold on N emulated hosts" in text


def test_an_unmet_assumption_does_not_depend_on_the_wording_of_its_reason() -> None:
    stored = {"verdict": NOT_RUN, "assumption": "there are no faults", "runs": 0}
    row = verdict("C1", "form", reasons=["reworded"], assumption_details=" (here: kill)", **stored)
    assert [*describe_unmet_assumptions([row])] == [
        "No verdict on C1: it assumes that there are no faults (here: kill)."
    ]


def test_virtual_time_is_named_before_the_first_figure(screen) -> None:
    assert "virtual time" in screen(everything(clock="skip")).partition("  C1 ")[0]
    assert "virtual" not in screen(everything(clock="real"))


def test_a_rule_stands_beside_a_verdict_only_if_it_decided() -> None:
    assert wording.describe_margin(verdict("C1", "form", verdict=INCONCLUSIVE)) == "see the reason"
    assert (
        wording.describe_margin(verdict("C1", "form", verdict=INCONCLUSIVE, high=2.6))
        == "within 25% of 2"
    )


def test_a_figure_of_a_model_does_not_stand_for_the_code(screen) -> None:
    code = verdict("C15", "arrives", evidence="simulated")
    model = verdict("C15", "requests: form", evidence="simulated", from_model=True)
    text = screen([code, model])
    assert (
        "These were tested only in a model" in text
        and "N^1.98" in text
        and "the protocols' code," not in text
    )
    assert "only partly tested\n  C15  factor: 1.98 [1.9, 2.1], as predicted" in screen([code])


def test_a_simulated_number_never_stands_under_hosts(screen) -> None:
    simulated = verdict("C5", "same reliability", evidence="simulated", measured=1.7)
    assert "hosts" not in screen([simulated]) and "lost: 1.7 times" in screen([simulated])
    assert "1.7" not in screen([simulated, verdict("C5", "form")])
    text = screen([simulated, verdict("C5", "same reliability", measured=2.2)])
    assert "lost: 2.2 times" in text and "simulation" not in text


@pytest.mark.parametrize(
    ("word", "status", "remedy"),
    [
        (REFUTED, "is refuted", "compare the plot"),
        (INCONCLUSIVE, "is still open", "--set repeats=80"),
    ],
)
def test_a_claim_that_does_not_hold_shows_its_reason_and_remedy(
    screen, word, status, remedy
) -> None:
    row = verdict("C1", "form", verdict=word, reasons=["because"], needs={"repeats": 80})
    text = " ".join(screen([row]).split())
    assert f"C1 {status}: " in text and "1.98 [1.9, 2.1]; because" in text and remedy in text
    assert "needs O(log N)" not in text


def test_an_open_check_is_not_hidden(screen) -> None:
    check = verdict("C1", "check: time", check=True, verdict=INCONCLUSIVE, reasons=["late"])
    text = screen([verdict("C1", "form"), check])
    assert text.startswith("C1 is still open: “check: time” is undecided; late.")


def test_a_busy_machine_is_named_once(screen) -> None:
    blocked = {"verdict": INCONCLUSIVE, "reasons": ["too late"], "blocked": True, "voided": 9}
    text = screen(everything(**blocked))
    assert text.count("too late") == text.count("idle") == 1


def test_a_path_stays_whole(screen) -> None:
    path = "/" + "long-name/" * 10
    assert path in screen([verdict("C1", "form")], f"see {path} for more").splitlines()


@pytest.mark.parametrize(
    ("predicted", "margin", "rule"),
    [
        (1.0, (-math.inf, 1.4), "at most 1.4"),
        (1.0, (0.95, math.inf), "at least 0.95"),
        (1.0, (0.75, 1.25), "within 25% of 1"),
        (0.979, (0.9, 1.1), "0.9 to 1.1"),
    ],
)
def test_each_decision_rule_has_the_expected_wording(predicted, margin, rule) -> None:
    row = replace(verdict("C1", "form"), predicted=predicted, margin=Interval(*margin))
    assert wording.describe_margin(row) == rule


def test_the_page_gives_the_rounds_before_the_exponent() -> None:
    (claim,) = claim_entries.make_claim_entries([verdict("C1", "form", measured=0.284)])
    facts = " ".join(claim.facts)
    assert "2.2, 4.5 and 5.9 for 8, 64 and 256 hosts" in facts and "N^" not in facts


def test_the_page_gives_a_law_and_its_means_once() -> None:
    law = verdict("C12", "load: form", shown="the core load is constant")
    (claim,) = claim_entries.make_claim_entries([law, verdict("C12", "load: constant")])
    facts = " ".join(claim.facts)
    assert facts.count("load is constant") == facts.count("for 8, 64 and 256 hosts") == 1


def test_the_page_quotes_the_cell_that_broke_a_bound() -> None:
    rows = [
        verdict(BOUND, "rounds at most 5", verdict=word, measured=share, conditions={"nodes": n})
        for word, share, n in ((INCONCLUSIVE, 1.0, 8), (REFUTED, 0.25, 64))
    ]
    (claim,) = claim_entries.make_claim_entries(rows)
    facts = " ".join(claim.facts)
    assert claim.verdict == "is refuted" and "64" in facts and "0.25" in facts


def test_the_page_names_the_parts_that_were_not_judged() -> None:
    (claim,) = claim_entries.make_claim_entries(
        [verdict("C12", "time: form"), verdict("C12", "time: constant")]
    )
    assert claim.untested == ["load: form", "load: constant", "load: while spreading"]


def test_a_refuted_part_does_not_get_the_sentence_of_one_that_holds() -> None:
    row = verdict("C12", "load: constant", verdict=REFUTED, reasons=["not within 3.8..4.2"])
    (claim,) = claim_entries.make_claim_entries([row])
    facts = " ".join(claim.facts)
    assert "regardless of the group size" not in facts and "Not within 3.8..4.2." in facts


@pytest.mark.parametrize("failing", [1, 2, 5, 12, 23])
def test_details_give_the_reason_of_every_refuted_claim(screen, failing) -> None:
    rows = [
        replace(row, verdict=REFUTED, reasons=(f"the reason of {row.claim} {row.part} " * 3,))
        if int(row.claim[1:]) <= failing
        else row
        for row in everything()
    ]
    text = screen(rows, "a note")
    assert set(re.findall(r"C\d+", text)) == {f"C{n}" for n in range(1, 24)}
    assert all(f"the reason of C{n + 1} " in text for n in range(failing))
    assert "compare the plot" in text


def test_a_name_that_is_too_wide_for_its_column_stays_whole(capsys, monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "50")
    name = "maelstrom:./a/long/path/of/a/node.py"
    numbers = [Column(head, ["1.234±0.005"] * 2) for head in ("one", "two")]
    table_layout.show_columns(Terminal(), [Column("protocol", ["push", name]), *numbers])
    said = capsys.readouterr().out
    assert re.search(rf"{re.escape(name)}\n +1.234±0.005 +1.234±0.005\n", said)
