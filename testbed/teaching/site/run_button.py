"""Handles the Run button: simulates the multicasts of a chapter, and renders the results below its
form.

This code runs in the browser, too. So nothing that it imports needs numpy, pandas, scipy or click.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from agents import registry
from agents.options import OptionError, describe
from agents.runtime import error_location
from testbed.analysis.theory import logistic
from testbed.errors import TestbedError
from testbed.reports.html import charts, network_layout, rendering
from testbed.teaching.grading import assignment
from testbed.teaching.site import chapters, check_button, multicast
from testbed.teaching.site.chapters import LINKS_MS, Arm, Chapter
from testbed.teaching.site.check_button import Verdict
from testbed.teaching.site.markup import render_markup
from testbed.teaching.site.multicast import Multicast
from topologies.graph import GraphError

TEMPLATES = Path(__file__).parent / "templates"
RUNS = 5
"""Runs of each line of a table. More would make the reader wait."""
SEED = 1
POINTS = 60
"""Points of the formula's curve."""

Values = Mapping[str, float]


def answer(asked: str) -> str:
    """Answers a request of the page. Both the request and the answer are JSON.

    `asked` has the name of the chapter, the `values` of its controls, and for the editor the `code`
    and a `folder` for it. The answer has either `html` and the measured `value` that the reader
    guessed, or an `error`. `wrong` is the first thing to mend, and `line` the line of the code that
    failed; either may be None.
    """
    question = json.loads(asked)
    path = Path(question.get("folder", "")) / "mine.py"
    try:
        chapter = chapters.load(question["chapter"])
        if "code" in question:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(question["code"], encoding="utf-8")
            verdict = judge(chapter, path, question["values"])
        else:
            verdict = show(chapter, question["values"])
        mistake = verdict["wrong"] or ""
    except (OptionError, GraphError, TestbedError) as error:
        mistake = str(error).replace(f"{path.parent}/", "")
        if error.__cause__ is not None and "line" not in mistake:
            mistake = error_location.describe_error_in(error.__cause__, str(path))
        verdict = {"error": mistake}
    line = re.search(r"\(mine\.py, line (\d+)\)|^Not allowed: line (\d+)", mistake)
    return json.dumps({**verdict, "line": int(line[1] or line[2]) if line else None})


def judge(chapter: Chapter, path: Path, values: Values) -> dict[str, Any]:
    """Checks a reader's protocol, and returns the page's answer. A protocol that is to spread
    multicasts also runs beside a shipped one."""
    question = assignment.find_requirements(str(path))
    judged = check_button.check_protocol(path, question)
    beside = question.like or "push"
    arms = {"yours": str(path), beside: beside}.items()
    lines = [Arm(label, protocol, delays_ms=LINKS_MS) for label, protocol in arms]
    if {"chooses", "delivers"}.isdisjoint(question.criteria):
        chapter = replace(chapter, arms=(), drawn=())
    else:
        chapter = replace(chapter, arms=lines)
    return show(chapter, values, judged)


def show(chapter: Chapter, values: Values, judged: Verdict | None = None) -> dict[str, Any]:
    """Runs each arm of a chapter. Returns the `html` of the results, the measured `value` for the
    reader's guess, and the first mistake as `wrong`."""
    results = [simulate_arm(arm, {**chapter.defaults, **values}) for arm in chapter.arms]
    table = [[chapters.COLUMNS[name].of(each) for name in chapter.columns] for each in results]
    wrong = [failure for each in results for run in each for failure in run.failures][:1]
    if judged and judged.wrong:
        wrong = [*judged.wrong]
    drawn = [choose_median_run(results[place]) for place in chapter.drawn]
    until = max((each.epidemic.last for each in drawn), default=0.0)
    text = rendering.fill_template(
        "answer.html",
        TEMPLATES,
        heads=[chapters.COLUMNS[name] for name in chapter.columns],
        rows=list(zip(chapter.arms, table, strict=True)),
        shown=[
            (
                chapter.arms[place],
                each.epidemic,
                draw_formula(each, until) if chapter.arms[place].formula else "",
            )
            for place, each in zip(chapter.drawn, drawn, strict=True)
            if each.epidemic.last
        ],
        until=until,
        most=max((link.packets for each in drawn for link in each.epidemic.links), default=0),
        verdict=judged,
        wrong=wrong,
        infected=chapters.INFECTED,
        found=chapter.sentences(table),
        marked=render_markup,
        curve=charts.make_step_path,
        ticks=charts.choose_ticks,
        width=network_layout.WIDTH,
        runs=RUNS,
    )
    guess = chapter.guess
    value = chapters.COLUMNS[guess.column].of(results[guess.arm]) if guess else None
    return {"html": text, "value": value, "wrong": wrong[0] if wrong else None}


def simulate_arm(arm: Arm, values: Values) -> list[Multicast]:
    known = {info.name for info in describe(registry.load(arm.protocol).protocol.Options)}
    options = {name: value for name, value in values.items() if name in known}
    conditions = multicast.Conditions(
        protocol=arm.protocol,
        nodes=arm.nodes or int(values["nodes"]),
        loss_ratio=0.0 if arm.calm else values.get("loss", 0) / 100,
        dead_ratio=0.0 if arm.calm else values.get("dead", 0) / 100,
        child_dies=bool(values.get("child_dies")),
        options=options | dict(arm.options),
        delays_ms=arm.delays_ms,
    )
    return [multicast.run(conditions, SEED, repeat) for repeat in range(RUNS)]


def choose_median_run(found: Sequence[Multicast]) -> Multicast:
    """Returns the run of median duration; runs that left a host out count as the longest."""
    ranked = sorted(found, key=lambda each: (each.missed, each.epidemic.last))
    return ranked[(len(ranked) - 1) // 2]


def draw_formula(run: Multicast, until: float) -> str:
    """Returns the lecture's curve for push, up to the round `until`, as an SVG path in the drawing
    of the run."""
    right, fan_out = network_layout.WIDTH - 70, run.asked.options["fan_out"]
    places = []
    for point in range(POINTS + 1):
        share = point / POINTS
        infected = logistic.infected_at(run.correct, until * share, fan_out, run.lost)
        places.append(f"{right * share:.1f} {100 - 100 * infected / run.asked.nodes:.1f}")
    return f"M{'L'.join(places)}"
