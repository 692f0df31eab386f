"""The page of the claims says what their files register, and that of verdicts what was found."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest

from testbed import claims
from testbed.claims.rules.model_samples import ModelSampler
from testbed.summary.verdicts import wording
from testbed.verdicts.claim import Claim
from testbed.verdicts.verdict import Verdict
from tools.manual import claims as claims_page
from tools.manual import lecture
from tools.manual.verdicts_page import make_verdicts_page


def test_the_generated_claims_page_is_up_to_date() -> None:
    page = claims_page.PAGE.read_text(encoding="utf-8")
    assert page == claims_page.make_claims_page(), "run `make docs`"


def load_main_claims() -> list[Claim]:
    return [claims.load(name).CLAIM for name in (*(f"C{n}" for n in range(1, 24)), "hierarchy")]


def test_the_page_states_every_claim() -> None:
    text = " ".join(claims_page.make_claims_page().split())
    for name in claims.names():
        assert claims.load(name).CLAIM.statement in text


def test_the_page_has_every_part_of_the_main_claims() -> None:
    text = claims_page.make_claims_page()
    for claim in load_main_claims():
        section = text.split(f"## {claim.id}: {claim.title}\n")[1].partition("\n## ")[0]
        labels = ", ".join(re.findall(r"^\| (.*?) \|", section, re.MULTILINE)).replace("*", "")
        only = re.findall(r"Evidence:\*\* (\w+) only", section)
        assert {*claim.evidence} == {*(only or ["emulated", "simulated"])}
        for label, part in claim.parts.items():
            assert part.choices or f", {label}," in f"{labels},"
            for protocol, choice in part.choices.items():
                pattern = rf"Target check:.*`{protocol}`(?: \((\w+)\))?"
                assert [each or "uniform" for each in re.findall(pattern, section)] == [choice.law]


def test_named_sets_expand_to_exactly_the_requirements_of_each_claim() -> None:
    text = claims_page.make_claims_page()
    sets = dict(re.findall(r"^\| (\*[\w ]+\*) \| (.*) \|$", text, re.MULTILINE))

    def expand(items: str) -> set[str]:
        found: set[str] = set()
        for item in items.split("; "):
            text = item.replace("`", "").replace(" >= ", " is at least ").replace(" = ", " is ")
            found |= expand(sets[item]) if item in sets else {text}
        return found

    for claim in load_main_claims():
        section = text.split(f"## {claim.id}: ")[1].partition("\n## ")[0]
        for label, part in claim.parts.items():
            lines = re.findall(rf"Requirements(?: for .*`{label}`.*)?:\*\* (.*)\.", section)
            listed = {each for line in lines for each in expand(line)}
            assert listed == {each.text for each in (*claim.requires, *part.requires)}


def test_each_numbered_claim_of_the_lecture_has_its_sentence() -> None:
    registered = {claim.id: claim for claim in (claims.load(n).CLAIM for n in claims.names())}
    judged = [each for sentence in lecture.SENTENCES for each in sentence.judged.items()]
    unknown = [(id, part) for id, parts in judged for part in {*parts} - {*registered[id].parts}]
    assert not unknown
    numbered = {id for id in registered if id[1:].isdigit()}
    of_others = {"C17", "C19"}
    assert {id for id, _ in judged} == numbered - of_others, "complete tools/manual/lecture.py"


def test_systems_that_the_lecture_names_are_listed() -> None:
    row = r"\| Some implementations \| gossip spreads the data of .*Clearinghouse \|.*clearinghouse"
    assert re.search(row, claims_page.make_claims_page())


def test_verdicts_are_taken_from_a_run_and_kept_without_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(claims_page, "PAGE", tmp_path / "claims.md")
    judged = claims.judge(["C4"], [], None, ModelSampler(factor=0.1)) + claims.judge(
        ["C17"], [], {"rumor": "mine"}, ModelSampler()
    )
    rows = [row.row() for row in judged]
    (tmp_path / "run").mkdir()
    (tmp_path / "run" / "verdicts.json").write_text(json.dumps({"verdicts": rows}))
    (stored,) = (Path(__file__).parents[3] / "data/format2/validation").glob("2*/manifest.json")
    shutil.copy(stored, tmp_path / "run")
    claims_page.main([str(tmp_path / "run")])
    written = (tmp_path / "verdicts.md").read_text(encoding="utf-8")
    assert "| C4: log N is low" in written and written.count("\n| C") == 3  # with the heading
    assert f"| {wording.WORDS[judged[0].verdict]} " in written and "53" in written
    assert "`testbed validate C1 C11 --quick" in written
    assert "at commit 8815552, on 2 cores" in written
    assert written.count("| not run: ") == 1
    claims_page.main([])
    assert (tmp_path / "verdicts.md").read_text(encoding="utf-8") == written


@pytest.mark.parametrize(
    ("fields", "evidence"),
    [
        ({"evidence": "emulated", "clock": "real"}, "emulated, real time"),
        ({"evidence": "emulated", "clock": "skip"}, "emulated, virtual time"),
        ({"evidence": "simulated"}, "simulated"),
        ({"evidence": "simulated", "from_model": True}, "model"),
    ],
)
def test_a_verdict_has_its_unit_and_its_kind_of_evidence(
    fields: dict[str, object], evidence: str
) -> None:
    row = {"claim": "C1", "verdict": "supported", "unit": "exponent", "runs": 20, **fields}
    row["measured"] = 0.2
    page = make_verdicts_page({"C1": ("a run", [Verdict.of_row(row).row()])})
    assert f"| Exponent: 0.2. | {evidence} | 20 |" in page


@pytest.mark.parametrize("number", range(1, 24))
def test_a_row_shows_a_required_part_with_its_own_evidence_and_runs(number: int) -> None:
    """Each part has its own number of runs, and the first required part is from a model."""
    claim = claims.load(f"C{number}").CLAIM
    required = [each if isinstance(each, str) else each[0] for each in claim.rests_on]
    common = {"claim": claim.id, "verdict": "supported", "measured": 1.0, "unit": "ratio"}
    rows = {}
    for runs, part in enumerate(claim.parts, start=1):
        rows[part] = {**common, "part": part, "runs": runs, "evidence": "emulated"}
    rows[required[0]] |= {"evidence": "simulated", "from_model": True}
    page = make_verdicts_page({claim.id: ("a run", [*rows.values()])})
    assert page.rstrip().endswith(f"| model | {rows[required[0]]['runs']} |")
    assert f"| {claim.relation} |" in page
    assert claim.relation.note or claim.relation.kind == "as stated"


def test_a_claim_judged_twice_is_taken_from_the_last_validation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(claims_page, "PAGE", tmp_path / "claims.md")
    judged = claims.judge(["C4", "C17"], [], None, ModelSampler(factor=0.1))
    for run, rows in (("old", judged), ("new", [row for row in judged if row.claim == "C17"])):
        (tmp_path / run).mkdir()
        document = {"verdicts": [row.row() for row in rows]}
        (tmp_path / run / "verdicts.json").write_text(json.dumps(document))
    assert claims_page.main([str(tmp_path / "old"), str(tmp_path / "new")]) == 0
    written = (tmp_path / "verdicts.md").read_text(encoding="utf-8")
    assert "- old: C4\n- new: C17\n" in written
    assert written.count("| C17: ") == 1
