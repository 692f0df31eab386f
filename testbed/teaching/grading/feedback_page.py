"""Writes the feedback page for one student.

It has the findings, the smallest run that shows the first of them, the spread of a multicast, and
the log.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from testbed.teaching.checker.spread import DRAWN, GROUP
from testbed.teaching.grading.assignment import Assignment
from testbed.teaching.grading.grade import Grade

WIDTH, HEIGHT = 560, 200
"""The size of the drawing, in pixels."""
LEFT, ROW = 64, 36
"""Where time begins, and the distance between two hosts."""
BESIDE = 6
"""Copies that are sent together are drawn beside each other."""


def render_page(grade: Grade, document: Mapping[str, Any], assignment: Assignment) -> str:
    """Returns a student's page of feedback as HTML. `document` is the result of
    `testbed.teaching.grading.grade_one`."""
    curves = {"yours": document["curve"], assignment.like: document["usual"]}
    example = document.get("example")
    return (
        _load_templates()
        .get_template("feedback.html")
        .render(
            grade=grade,
            assignment=assignment,
            most=sum(assignment.points.values()),
            curves={name: _format_curve_points(curve) for name, curve in curves.items() if curve},
            run=draw_example(example) if example else None,
            history=document.get("history"),
            width=WIDTH,
            height=HEIGHT,
            group=GROUP,
            rounds=DRAWN - 1,
            log=document["log"],
            dropped=document.get("dropped", 0),
        )
    )


def draw_example(example: Mapping[str, Any]) -> Markup:
    """Returns the drawing of a small run as HTML, with a legend."""
    template = _load_templates().get_template("run.html")
    return Markup(template.render(run=RunDrawing(example), example=example, width=WIDTH))


def _format_curve_points(curve: Sequence[float]) -> str:
    """Returns the SVG points of a curve of the nodes that have the multicast, round by round."""
    step = WIDTH / (len(curve) - 1)
    places = ((x * step, HEIGHT * (1 - y / GROUP)) for x, y in enumerate(curve))
    return " ".join(f"{x:.0f},{y:.0f}" for x, y in places)


class Mark(NamedTuple):
    """One event in the drawing of a run, or one copy of a message."""

    x: float
    y: float
    what: str
    to: float
    """Where an arrow ends."""
    label: str
    wrong: bool


class RunDrawing:
    """The drawing of a small run: a line for each host, and time from left to right."""

    def __init__(self, example: Mapping[str, Any]) -> None:
        self._example = example
        self.height = ROW * example["nodes"]

    @staticmethod
    def y(node: int) -> float:
        """Returns the vertical position of a host's line, in pixels."""
        return ROW * (node + 0.5)

    def x(self, at: float) -> float:
        """Returns the horizontal position of a time in rounds, in pixels."""
        return LEFT + (WIDTH - LEFT) * 0.92 * at / (self._example["rounds"] or 1)

    @property
    def lives(self) -> Iterator[tuple[float, float, float]]:
        """The segments of the hosts' lines while they are up, as (y, first x, last x)."""
        for node in range(self._example["nodes"]):
            since: float | None = 0.0
            for event in self._example["events"]:
                if event["node"] == node and event["what"] in ("dies", "returns"):
                    if since is not None:
                        yield self.y(node), self.x(since), self.x(event["at"])
                    since = event["at"] if event["what"] == "returns" else None
            if since is not None:
                yield self.y(node), self.x(since), WIDTH

    @property
    def marks(self) -> Iterator[Mark]:
        """The marks for the run's events. The culprit's events in the last instant are marked as
        wrong, except messages without data beside other events."""
        culprit, rounds = self._example["culprit"], self._example["rounds"]
        last = [
            event
            for event in self._example["events"]
            if event["at"] == rounds and event["node"] == culprit
        ]
        guilty = [event for event in last if event["what"] != "signals"] or last
        for event in self._example["events"]:
            x, y, what = self.x(event["at"]), self.y(event["node"]), event["what"]
            wrong = event in guilty
            if what in ("sends", "signals"):
                for place, to in enumerate(event["to"]):
                    yield Mark(x + BESIDE * place, y, what, self.y(to), "", wrong)
            else:
                label = f"{event['to'][0]} {NOTES[what]}" if what in NOTES else ""
                yield Mark(x, y, what, y, label, wrong)


NOTES = {"failed": "dead", "joined": "back"}
"""What a host says about another, in a word that fits into the drawing."""


@cache
def _load_templates() -> Environment:
    return Environment(
        loader=PackageLoader("testbed.teaching.grading", "."),
        autoescape=True,
        undefined=StrictUndefined,
    )
