"""The summary of a validation leads with the answer, and fits a terminal of 80 by 32."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from testbed import claims
from testbed.records import run_directory
from testbed.records.upgrade import FORMAT
from testbed.reports import html
from testbed.reports.terminal import summary_screen
from testbed.reports.terminal.outcome import Outcome
from testbed.summary.verdicts import wording
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, REFUTED, VERIFIED, Verdict
from tests import chromium
from tests.unit.testbed.reports.terminal.test_validation_screen import everything, verdict

pytestmark = pytest.mark.long

HEALTH = {"ok": True, "reasons": [], "unexplained": []}
CONDITIONS = {"topology": "two_subnets", "fan_out": 2, "loss_ratio": 0.0}


@pytest.fixture
def summary(capsys, monkeypatch, tmp_path: Path):
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr("shutil.which", lambda name: name)
    monkeypatch.chdir(tmp_path)

    def show(rows: list[Verdict], **manifest: object) -> str:
        with run_directory.new_run(Path("results"), "validation", 1) as directory:
            manifest |= {"format": FORMAT, "runs": []}
            directory.write_json("manifest.json", manifest)
            directory.write_json("verdicts.json", {"verdicts": [row.row() for row in rows]})
            directory.write_json("health.json", HEALTH)
            path = directory.finish()
        Outcome(path, "validation", 1, HEALTH, [], rows, brief=True).show()
        return capsys.readouterr().out + summary_screen.format_report_line(path)

    return show


def change(rows: list[Verdict], *ids: str, part: str = "", **values: object) -> list[Verdict]:
    return [replace(r, **values) if r.claim in ids and part in ("", r.part) else r for r in rows]


def hierarchy(**values: object) -> list[Verdict]:
    means = [{"nodes": n, "mean": n / 10} for n in (16, 32, 64, 128, 256)]
    network = "hierarchy 2x2x2 with 20% loss at level 1 and 10% loss at level 2"
    parts = claims.load("hierarchy").CLAIM.parts
    return [verdict("hierarchy", part, details=means, notes=[network], **values) for part in parts]


def fits(text: str) -> bool:
    """The shell's prompt takes the last line."""
    return len(text.splitlines()) < 32 and max(map(len, text.splitlines())) <= 80


def test_a_quick_validation_states_the_result_the_method_and_what_was_not_tested(summary) -> None:
    rows = everything(clock="skip", conditions=CONDITIONS)
    rows += hierarchy(clock="skip", conditions=CONDITIONS | {"topology": "hierarchy"})
    rows = change(rows, "C4", "C8", "C9", "C15", "C16", "C17", evidence="simulated", clock="")
    rows = change(rows, "C4", "C15", "C16", "C17", from_model=True)
    rows = change(rows, "C13", "C23", verdict=NOT_RUN, runs=0)
    left_out = [name for n in (13, 15, 16, 17, 23) for name in claims.experiments()[f"C{n}"]]
    text = summary(rows, variant="quick", left_out=left_out, summary_notes=["The clocks agree."])
    assert fits(text)
    assert text == QUICK
    settings = ["level1.loss_ratio=0.5", "nodes=8,16,32,64,128", "rounds=20", "check_ms=1"]
    text = summary(
        rows, variant="quick", left_out=left_out, summary_notes=["A.", "B."], settings=settings
    )
    assert fits(text) and "check_ms = 1" in text and "testbed validate limits" in text


QUICK = """\
The latency, core load and fault tolerance claims below hold.
Emulated: N hosts send real gossip packets via Linux routers, in virtual time.
The figures are means, with fan-out 2.

Topology hierarchy 2x2x2 with 20% loss at level 1 and 10% loss at level 2
                                       N = 16     64    256   claim     verdict
Rounds to reach every host
       push                               1.6    6.4     26   O(log N)  holds
       topology-aware                     1.6    6.4     26   O(log N)  holds
Core router packets per round while all hosts gossip
       push                               1.6    6.4     26   O(N)      holds
       topology-aware                     1.6    6.4     26   O(1)      holds

Topology two_subnets                    N = 8     64    256   claim     verdict
Rounds to reach every host
  C1   push                               2.2    4.5    5.9   O(log N)  holds
  C12  topology-aware                     2.2    4.5    5.9   O(log N)  holds
Core router packets per round while all hosts gossip
  C11  push                               2.2    4.5    5.9   O(N)      holds
  C12  topology-aware (theory: 2)         2.2    4.5    5.9   O(1)      holds
Rounds for the same reliability, compared with no failures
  C5   push, 50% packet loss              2.0 times as many   about 2   holds
  C6   push, 50% of hosts down            2.0 times as many   about 2   holds

The clocks agree.
Of 24 claims, 19 hold (3 based on simulation or a model) and none is refuted.
Another 5 need a validation without --quick.
To see where the claims stop holding, run: testbed validate limits

Every claim:  testbed show validation --details
Report:       results/validation/latest/report.html"""


def test_a_default_validation_names_each_clock_and_shows_the_emulated_sizes(summary) -> None:
    def means(*sizes: int) -> tuple[dict, ...]:
        return tuple({"nodes": n, "mean": n + 1.0} for n in sizes)

    load = {"clock": "skip", "details": means(16, 32, 64, 256, 1024)}
    rows = everything(clock="real", details=means(*(2**k for k in range(3, 11))))
    rows = change(change(rows, "C11", **load), "C12", part="load: form", **load)
    rows += hierarchy(clock="skip")
    text = summary([*rows, verdict("C1", "form", evidence="simulated", details=means(16, 4096))])
    assert "every host (emulated, real time)" in text
    assert "per round while all hosts gossip (emulated, virtual time)" in text
    assert re.search(r"N = 16 +64 +1,024 ", text) and re.search(r"C1 +push +17 +65 +1,025 ", text)
    assert re.search(r"N = 16 +64 +256 ", text)
    assert fits(text) and "--quick" not in text and "imulated" not in text


@pytest.mark.parametrize(
    ("word", "headline", "remedy"),
    [
        (REFUTED, "C10 is refuted.", "compare the plot"),
        (INCONCLUSIVE, "C10 is open (inconclusive).", "--set repeats=80"),
    ],
)
def test_a_failure_outside_the_table_opens_the_summary_and_the_report(
    summary, word, headline, remedy
) -> None:
    rows = change(everything(), "C10", verdict=word, reasons=("too <slow>",), needs={"repeats": 80})
    text = summary(rows)
    assert fits(text) and text.startswith(headline)
    assert text.index("too <slow>") < text.index(remedy) < text.index("Rounds to reach")
    assert ("none is refuted" in text) == (word != REFUTED)
    page = html.text(Path("results/validation/latest").resolve())
    assert f"<h1>{headline}</h1>" in page
    assert page.index("too &lt;slow&gt;") < page.index("Rounds to reach") < page.index("Claim by")


def test_no_row_of_a_refuted_claim_says_that_it_holds(summary) -> None:
    text = summary(change(everything(), "C12", part="time: form", verdict=REFUTED))
    assert re.findall(r"^  C12 .*  (\w.*)$", text, re.M) == ["refuted", "in part"]


def test_each_row_of_the_hierarchy_has_its_own_verdict(summary) -> None:
    rows = change(hierarchy(), "hierarchy", part="core load: topology-aware", verdict=REFUTED)
    text = summary([*everything(), *rows])
    assert fits(text) and text.startswith("hierarchy is refuted.")
    assert re.findall(r"^ {7}\w.*  (\w+)$", text, re.M) == ["holds", "holds", "holds", "refuted"]


def test_an_older_validation_has_no_word_about_the_hierarchy(summary) -> None:
    assert "hierarchy" not in summary(everything())


def test_the_tally_counts_only_the_claims_that_a_longer_validation_would_test(summary) -> None:
    rows = change(everything(), "C13", "C23", verdict=NOT_RUN, runs=0)
    text = summary(rows, variant="quick", left_out=claims.experiments()["C13"])
    expected = "Another 2 could not be fully tested, and 1 of those needs a validation without"
    assert expected in " ".join(text.split())


def test_the_report_leads_with_the_main_claims_and_folds_those_that_hold(summary) -> None:
    rows = change(everything(), "C10", verdict=REFUTED)
    summary([*change(rows, "C3", verdict=INCONCLUSIVE), *hierarchy()])
    page = html.text(Path("results/validation/latest").resolve())
    shown, folded = (
        re.findall(r'class="claim" id="(\w+)"', part) for part in page.split('class="folded"')
    )
    assert shown == ["C1", "C11", "C12", "hierarchy", "C5", "C6", "C3", "C10"]
    assert len(re.findall("With (push|topology-aware gossip), ", page)) == 4
    assert {*shown, *folded} == {"hierarchy", *(f"C{n}" for n in range(1, 24))}


def test_the_report_does_not_fold_a_claim_that_the_user_selected(summary) -> None:
    summary([row for row in everything() if row.claim in ("C2", "C11")], named=True)
    assert 'class="folded"' not in html.text(Path("results/validation/latest").resolve())


@pytest.mark.browser
def test_a_link_reaches_a_folded_claim(summary, monkeypatch, tmp_path: Path) -> None:
    summary(everything())
    page = html.write(Path("results/validation/latest").resolve())
    monkeypatch.undo()  # the fixture pretends that every command is installed
    with chromium.opened(f"{page.as_uri()}#C20", tmp_path / "profile") as browser:
        is_visible = "return document.getElementById('C20').checkVisibility();"
        assert browser.do(is_visible)
        # Chromium opens the section by itself, so this imitates a browser that does not.
        assert not browser.do(f"document.querySelector('.folded').open = false; {is_visible}")
        assert browser.do(f"dispatchEvent(new Event('hashchange')); {is_visible}")


@pytest.mark.browser
def test_a_phone_shows_the_verdicts_without_scrolling(summary, monkeypatch, tmp_path: Path) -> None:
    summary([*everything(), *hierarchy()])
    page = html.write(Path("results/validation/latest").resolve())
    monkeypatch.undo()  # the fixture pretends that every command is installed
    with chromium.opened(page.as_uri(), tmp_path / "profile") as browser:
        phone = {"width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": False}
        browser.call("Emulation.setDeviceMetricsOverride", **phone)
        edges = browser.do("""return [...document.querySelectorAll(".summary .mark")].map((mark) =>
            [mark, mark.closest(".wide")].map((each) => each.getBoundingClientRect().right));""")
    assert len(edges) == 10 and all(mark <= visible + 1 <= 390 for mark, visible in edges)


def test_the_headline_and_the_summary_count_the_same_claims_as_not_emulated(summary) -> None:
    rows = change(everything(), "C4", "C8", "C9", evidence="simulated")
    rows = change(rows, "C15", "C16", evidence="simulated", from_model=True)  # partly tested
    assert "21 hold (3 based on simulation or a model)" in summary(rows)
    assert "that hold, 3 are based on simulation or a model" in wording.summarize_validation(rows)


def test_an_open_verdict_is_not_followed_by_the_law_that_it_could_not_show(summary) -> None:
    rows = [row for row in everything() if row.claim == "C12"]
    rows = change(rows, "C12", part="load: form", shown="the core load is constant")
    assert "the core load is constant" in summary(rows, named=True)
    rows = change(rows, "C12", part="load: form", verdict=INCONCLUSIVE, reasons=("too wide",))
    text = summary(rows, named=True) + html.text(Path("results/validation/latest").resolve())
    assert "too wide" in text and "core load is constant" not in text


@pytest.mark.parametrize("count", [1, 2, 5, 12, 23])
def test_many_failures_fit_with_the_refuted_claim_first(summary, count) -> None:
    rows = everything()
    for n in range(1, count + 1):
        word = REFUTED if n == count else INCONCLUSIVE
        rows = change(rows, f"C{n}", verdict=word, reasons=(f"the reason of C{n} " * 5,))
    text = summary(rows, summary_notes=["A note."])
    assert fits(text) and text.startswith(f"C{count} is refuted")
    assert re.findall(r"the reason of C(\d+)", text)[0] == str(count) and "compare the plot" in text
    assert count < 5 or f"C1 to C{count - 1} are open" in text


def test_a_busy_machine_is_named_once_and_its_figures_are_not_shown(summary) -> None:
    blocked = {"verdict": INCONCLUSIVE, "reasons": ("too late",), "blocked": True, "voided": 9}
    text = summary(change(everything(), "C1", "C12", **blocked))
    assert text.count("too late") == text.count("idle") == 1
    assert "Rounds to reach" not in text and "  C11  push" in text


def test_a_machine_that_can_only_simulate_claims_no_emulation(summary) -> None:
    text = summary(everything(evidence="simulated", verdict=VERIFIED))
    assert text.splitlines()[0].endswith("claims below hold in simulation.")
    assert (
        fits(text)
        and "(all based on simulation or a model)" in text
        and "emulated" not in text.lower()
    )


def test_a_claim_with_a_required_part_from_a_model_is_not_counted_as_emulated(summary) -> None:
    rows = change(everything(), "C10", "C19", part="form", evidence="simulated", from_model=True)
    assert "23 hold (2 based on simulation or a model)" in summary(rows)
    assert "evidence: emulated; model" in summary([r for r in rows if r.claim == "C10"], named=True)


@pytest.mark.parametrize("clock", ["real", "skip"])
def test_the_report_says_what_virtual_time_proves_if_it_was_used(summary, clock) -> None:
    summary(everything(clock=clock))
    page = html.text(Path("results/validation/latest").resolve())
    assert ("only real-time runs test latency independently" in page) == (clock == "skip")


def test_the_report_gives_each_relation_to_the_lecture_and_points_to_the_limits(summary) -> None:
    summary(everything())
    page = html.text(Path("results/validation/latest").resolve())
    assert page.count("Relation to the lecture: ") == 23 and "testbed validate limits" in page
    assert "with an added assumption (the number of subnets is fixed" in page


@pytest.mark.parametrize(
    "manifest",
    [
        {"settings": ["rounds=20", "level1.loss_ratio=0.5"]},
        {"command": "testbed validate --set rounds=20 --set level1.loss_ratio=0.5"},  # 0.7.0
    ],
)
def test_the_summary_and_the_report_name_every_changed_setting(summary, manifest) -> None:
    line = "Changed settings: rounds = 20; level1.loss_ratio = 0.5."
    text = summary(everything(), **manifest)
    assert fits(text) and line in text
    assert line in html.text(Path("results/validation/latest").resolve())


def test_the_figures_of_a_model_are_not_in_the_table(summary) -> None:
    text = summary(change(everything(), "C5", "C6", evidence="simulated", from_model=True))
    assert text.startswith("The latency and core load claims below hold.")
    assert "times as many" not in text and "Another 2 could not be fully tested." in text


@pytest.mark.parametrize("numbers", [[10], [2, 3, 4, 9, 10], range(1, 24)])
def test_selected_claims_are_always_listed(summary, numbers) -> None:
    ids = [f"C{n}" for n in numbers]
    text = summary([row for row in everything() if row.claim in ids], named=True)
    assert re.findall(r"^(C\d+) holds: ", text, re.M) == ids


def test_rows_name_the_users_protocol_and_their_conditions(summary) -> None:
    rows = [verdict("C1", "form", own="mine", conditions={"fan_out": b}) for b in (1, 3)]
    labels = re.findall(r"^  C1   (.*?)  ", summary(rows), re.M)
    assert labels == ["mine (fan_out = 1)", "mine (fan_out = 3)"]


def test_the_footer_of_an_earlier_validation_names_its_directory(summary) -> None:
    summary(everything())
    first = Path("results/validation/latest").resolve()
    summary(everything())
    assert summary_screen.format_details_line(first).endswith(f"show {first} --details")
