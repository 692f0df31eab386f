"""News servers: CHECK is judged by the bytes at the core router."""

from __future__ import annotations

import dataclasses

import pytest

from testbed import claims
from tests import synthetic

pytestmark = pytest.mark.long


def news(*given, **named):
    return synthetic.with_settings(synthetic.news(*given, **named), run={"payload_bytes": 1200})


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("saved", "verdict"), [(0.5, "supported"), (0.0, "refuted")])
def test_check_must_keep_bytes_off_the_network(saved, verdict):
    found = {row.part: row for row in claims.judge(["usenet"], [news(saved=saved)])}
    assert found["CHECK"].verdict == verdict
    assert found["CHECK"].measured == pytest.approx(1 - saved, abs=0.01)


@pytest.mark.thorough
def test_inn_is_judged_beside_the_small_server():
    small = news((4,), repeats=80)
    other = dataclasses.replace(small, runs=small.runs.assign(protocol="inn"))
    rows = claims.judge(["usenet"], [small, synthetic.lossy(other)])
    found = {row.conditions["protocol"]: row for row in rows if row.part == "every server"}
    assert {name: row.verdict for name, row in found.items()} == {
        "inn": "supported",
        "nntp": "supported",
    }


@pytest.mark.thorough
def test_an_article_that_a_server_lacks_spoils_the_run():
    whole = news((4,), repeats=20)
    lost = whole.deliveries.query("run > 30 or host < 3")
    rows = claims.judge(["usenet"], [dataclasses.replace(whole, deliveries=lost)])
    (row,) = [row for row in rows if row.part == "every server"]
    assert row.verdict == "refuted"


def with_my_server():
    made = news((4,), repeats=80)
    runs = made.runs.replace({"protocol": {"nntp": "mine"}})
    return dataclasses.replace(
        made, runs=runs, manifest={**made.manifest, "programs": {"mine": {}}}
    )


@pytest.mark.thorough
def test_a_program_in_place_of_the_small_server_is_judged():
    rows = claims.judge(["usenet"], [with_my_server()], {"nntp": "mine"})
    assert [(row.conditions["protocol"], row.verdict) for row in rows] == [
        ("mine", "supported")
    ] * 2


@pytest.mark.thorough
def test_a_claim_without_a_rule_for_programs_says_so():
    (row,) = claims.judge(["C3"], [with_my_server()], {"push": "mine"})
    assert row.verdict == "not run" and "the program mine" in row.reasons[0]
