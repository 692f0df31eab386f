"""Compares a solution with the model answer step by step, and shrinks a history that differs.

Both must return the same actions, in any order. Of a random receiver, it only counts here that it
is another host; `_distributions` compares the rest.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from itertools import groupby
from typing import NamedTuple

from agents.parts.membership_notes import FAILED, JOINED
from agents.runtime import error_location
from testbed.teaching.checker import _replay
from testbed.teaching.checker._histories import (
    MULTICAST,
    ROUND,
    SCENARIOS,
    History,
    Scenario,
    Step,
)
from testbed.teaching.checker._replay import ActionSummary, Replayer
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import Task

SHRINKS = 400
"""The most histories that are tried for a smaller one. More could exceed the test's time limit."""
SHOWN = 4
"""The most actions of one step that are listed."""


class Difference(NamedTuple):
    """A history whose last step has other effects in the solution than in the model answer."""

    kind: str
    history: History
    mine: Counter[ActionSummary]
    expected: Counter[ActionSummary]
    error: str = ""


def test(task: Task) -> Iterator[Finding]:
    """A finding for each criterion that differs. Gives the task the history of the first."""
    model, solution = _replay.model(task.question.answer), _replay.solution(task)
    if solution is None:
        names = ", ".join(model.names)
        yield Finding("file", f"lacks the skeleton's messages; keep {names} in MESSAGES")
        return
    scenario = SCENARIOS[task.question.model]
    compare = partial(_first_difference, scenario, solution, model)
    kinds = set()
    for difference in map(compare, scenario.histories()):
        if difference and difference.kind not in kinds:
            kinds.add(difference.kind)
            difference = _shrink(difference, compare)
            task.history = task.history or [*_lines(difference)]
            yield Finding(difference.kind, _summary(difference))


def _first_difference(
    scenario: Scenario, solution: Replayer, model: Replayer, history: History
) -> Difference | None:
    def counted(effects: list[ActionSummary], me: int) -> Counter[ActionSummary]:
        return Counter(
            ActionSummary(each.what, "a random host", each.id, each.body)
            if each.what == scenario.drawn and each.host != me and each.host in range(history.nodes)
            else each
            for each in effects
        )

    replayed = solution.replay(history)
    for place, effects in enumerate(model.replay(history)):
        me, error = history.steps[place].host, ""
        expected = counted(effects, me)
        try:
            actual = counted(next(replayed), me)
        except Exception as raised:
            actual, error = Counter(), error_location.describe_error_in(raised, solution.file)
        if error:
            kind = "rare crash"
        elif actual.items() == expected.items():
            continue
        else:
            missing = expected - actual
            costs = scenario.missing if missing else scenario.extra
            first, *_ = missing or actual - expected
            kind = f"{costs.get(first.what, scenario.criterion)} differently"
        until = history._replace(steps=history.steps[: place + 1])
        return Difference(kind, until, actual, expected, error)
    return None


def _shrink(difference: Difference, compare: Callable[[History], Difference | None]) -> Difference:
    """Drops ever smaller blocks of steps, until the difference needs every step that is left."""
    size, start, shrunk = max(1, len(difference.history.steps) // 2), 0, False
    for _ in range(SHRINKS):
        steps = difference.history.steps
        if start >= len(steps):
            if size == 1 and not shrunk:
                break
            size, start, shrunk = max(1, size // 2), 0, False
        smaller = compare(difference.history._replace(steps=steps[:start] + steps[start + size :]))
        if smaller and smaller.kind == difference.kind:
            difference, shrunk = smaller, True
        else:
            start += size
    return difference


# In words


def _summary(difference: Difference) -> str:
    steps = difference.history.steps
    last, count = steps[-1], steps.count(steps[-1])
    extra, missing = difference.mine - difference.expected, difference.expected - difference.mine
    when = f"when host {last.host} {_step(last, count, count)}"
    if difference.error:
        return f"{when}: {difference.error}"
    if extra and missing:
        text = f"it {_effects(extra)}; the model answer {_effects(missing)}"
    else:
        effect, *_ = extra or missing
        actual, expected = difference.mine[effect], difference.expected[effect]
        if not actual:
            text = f"the model answer {_effect(effect)}; yours does not"
        elif not expected:
            text = f"it {_effect(effect)}; the model answer does not"
        else:
            text = f"it {_effect(effect)} {_times(actual)}, not {_times(expected)}"
    shared = len({step.host for step in steps}) > 1
    return f"{when}, {text}{'; do hosts share a variable?' if shared else ''}"


def _lines(difference: Difference) -> Iterator[str]:
    nodes, subnets, steps, _ = difference.history
    yield f"{nodes} hosts start" + (f" in {subnets} subnets" if subnets > 1 else "")
    calls: Counter[Step] = Counter()
    for step, repeats in groupby(steps):
        first = calls[step] + 1
        calls.update(repeats)
        yield f"host {step.host} {_step(step, first, calls[step])}"
    yield f"at the last step, yours {'fails' if difference.error else _effects(difference.mine)}"
    yield f"the model answer {_effects(difference.expected)}"


def _step(step: Step, first: int, last: int) -> str:
    """A step that is repeated, from the `first` to the `last` time."""
    if step.what == ROUND:
        return f"begins round {last}" if first == last else f"begins rounds {first} to {last}"
    if step.what == MULTICAST:
        return "multicasts " + ", ".join(str((step.host, n)) for n in range(first, last + 1))
    again = f" {_times(last - first + 1)}" if last > first else ""
    return f"gets {_message(step)} from host {step.sender}{again}"


def _effects(effects: Counter[ActionSummary]) -> str:
    phrases = [_effect(each) + (f" {_times(n)}" if n > 1 else "") for each, n in effects.items()]
    more = f" and {len(phrases) - SHOWN} more" if len(phrases) > SHOWN else ""
    return ", ".join(phrases[:SHOWN]) + more or "does nothing"


def _effect(effect: ActionSummary) -> str:
    if effect.what in (FAILED, JOINED):
        return f"reports host {effect.host} as {'dead' if effect.what == FAILED else 'back'}"
    if effect.what == "Deliver":
        return f"delivers {effect.id}"
    to = effect.host if isinstance(effect.host, str) else f"host {effect.host}"
    return f"sends {_message(effect)} to {to}"


def _message(message: Step | ActionSummary) -> str:
    body = f", body={message.body!r}" if message.body else ""
    return f"{message.what}({', '.join(map(str, message.id))}{body})"


def _times(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
