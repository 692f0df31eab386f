"""The classes of testbed.reports.html.content take the arguments of every released version."""

from __future__ import annotations

from dataclasses import replace

import pytest

from testbed.reports.html.content import Claim, Content, Runs

CLAIM = {"id": "C1", "title": "fast", "standing": "supported"}
RUNS = {"name": "latency", "description": "push", "simulated": True, "table": ["column"]}
MADE = {"name": "latency", "made": "today"}
REST = {
    "experiments": ["runs"],
    "epidemics": ["played"],
    "left_out": 1,
    "health": {"ok": True},
    "runs": 5,
    "voided": 2,
    "command": "testbed run",
    "seed": 7,
    "machine": {"cores": "2"},
    "notes": ["note"],
}
RELEASED = [
    (Claim, {**CLAIM, "parts": ["part"], "facts": ["One.", "Two."]}),
    (Claim, {**CLAIM, "fact": "One.", "strip": "strip", "parts": ["part"]}),
    (Runs, {**RUNS, "parameters": {"nodes": "8"}}),
    (Runs, {**RUNS, "shared": "8 nodes", "all_rows": ["all"], "parameters": {"nodes": "8"}}),
    (Content, {**MADE, "verdict": "Holds.", "claims": ["claim"], "beside": ["Also."], **REST}),
    (Content, {**MADE, "headline": "Holds.", "validated": True, "claims": ["claim"], **REST}),
]


@pytest.mark.parametrize(("cls", "given"), RELEASED)
def test_released_arguments_work_by_position_and_by_name(cls, given) -> None:
    pairs = list(given.items())
    for positional in range(len(pairs) + 1):
        made = cls(*(value for _, value in pairs[:positional]), **dict(pairs[positional:]))
        assert {name: getattr(made, name) for name in given} == given
        assert replace(made) == made


def test_sentences_reach_the_page_under_either_name() -> None:
    assert Claim(**CLAIM, parts=[], facts=["One.", "Two."]).fact == "One. Two."
    assert Claim(**CLAIM, parts=[], fact="One.").facts == ["One."]
    assert Content(**MADE, verdict="Holds.", beside=["Also."]).headline == "Holds. Also."
    assert Content(**MADE, headline="Holds.").verdict == "Holds."
