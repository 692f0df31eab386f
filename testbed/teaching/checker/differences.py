"""Compares a solution with the model answer step by step, and shrinks a history that differs.

Both must return the same actions, in any order. A random receiver only has to be another host of
the group; `distributions` compares how often each host is chosen.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from itertools import groupby
from typing import NamedTuple

from agents.parts.membership_notes import FAILED, JOINED
from agents.runtime import error_location
from testbed.teaching.checker import replay
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.histories import (
    MULTICAST,
    ROUND,
    SCENARIOS,
    History,
    Scenario,
    Step,
)
from testbed.teaching.checker.replay import ActionSummary, Replayer
from testbed.teaching.checker.task import Task

MAX_SHRINK_ATTEMPTS = 400
"""The maximum number of shorter histories to try. More could exceed the test's time limit."""
MAX_ACTIONS_SHOWN = 4
"""The maximum number of actions that are listed for one step."""


class Difference(NamedTuple):
    """A history whose last step causes different actions in the solution and the model answer."""

    kind: str
    history: History
    actual: Counter[ActionSummary]
    expected: Counter[ActionSummary]
    error: str = ""


def compare_actions(task: Task) -> Iterator[Finding]:
    """Yields a finding for each criterion in which the solution differs from the model answer.
    Stores the history of the first finding in `task.history`."""
    model, solution = replay.load_model_answer(task.question.answer), replay.load_solution(task)
    if solution is None:
        names = ", ".join(model.message_names)
        yield Finding(
            "file", f"does not define the skeleton's message types; keep {names} in MESSAGES"
        )
        return
    scenario = SCENARIOS[task.question.model]
    compare = partial(_find_first_difference, scenario, solution, model)
    reported_kinds = set()
    for difference in map(compare, scenario.generate_histories()):
        if difference and difference.kind not in reported_kinds:
            reported_kinds.add(difference.kind)
            difference = _shrink_history(difference, compare)
            task.history = task.history or [*_describe_history(difference)]
            yield Finding(difference.kind, _summarize_difference(difference))


def _find_first_difference(
    scenario: Scenario, solution: Replayer, model: Replayer, history: History
) -> Difference | None:
    """Returns the history up to the first step in which the two protocols differ; None if they
    agree throughout."""

    def count_actions(actions: list[ActionSummary], me: int) -> Counter[ActionSummary]:
        return Counter(
            ActionSummary(each.kind, "a random host", each.id, each.body)
            if each.kind == scenario.random_message
            and each.host != me
            and each.host in range(history.nodes)
            else each
            for each in actions
        )

    solution_actions = solution.replay(history)
    for index, actions in enumerate(model.replay(history)):
        me, error = history.steps[index].host, ""
        expected = count_actions(actions, me)
        try:
            actual = count_actions(next(solution_actions), me)
        except Exception as raised:
            actual, error = Counter(), error_location.describe_error_in(raised, solution.file)
        if error:
            kind = "rare crash"
        elif actual.items() == expected.items():
            continue
        else:
            missing = expected - actual
            criterion_by_action = (
                scenario.criterion_if_missing if missing else scenario.criterion_if_extra
            )
            first_action, *_ = missing or actual - expected
            kind = f"{criterion_by_action.get(first_action.kind, scenario.criterion)} differently"
        prefix = history._replace(steps=history.steps[: index + 1])
        return Difference(kind, prefix, actual, expected, error)
    return None


def _shrink_history(
    difference: Difference, compare: Callable[[History], Difference | None]
) -> Difference:
    """Drops ever smaller blocks of steps, until the difference needs every step that is left."""
    block_size, start, has_shrunk = max(1, len(difference.history.steps) // 2), 0, False
    for _ in range(MAX_SHRINK_ATTEMPTS):
        steps = difference.history.steps
        if start >= len(steps):
            if block_size == 1 and not has_shrunk:
                break
            block_size, start, has_shrunk = max(1, block_size // 2), 0, False
        smaller = compare(
            difference.history._replace(steps=steps[:start] + steps[start + block_size :])
        )
        if smaller and smaller.kind == difference.kind:
            difference, has_shrunk = smaller, True
        else:
            start += block_size
    return difference


# Descriptions for the user


def _summarize_difference(difference: Difference) -> str:
    steps = difference.history.steps
    last_step, count = steps[-1], steps.count(steps[-1])
    extra, missing = (
        difference.actual - difference.expected,
        difference.expected - difference.actual,
    )
    when = f"when host {last_step.host} {_describe_step(last_step, count, count)}"
    if difference.error:
        return f"{when}: {difference.error}"
    if extra and missing:
        text = f"it {_describe_actions(extra)}; the model answer {_describe_actions(missing)}"
    else:
        action, *_ = extra or missing
        actual, expected = difference.actual[action], difference.expected[action]
        if not actual:
            text = f"the model answer {_describe_action(action)}; yours does not"
        elif not expected:
            text = f"it {_describe_action(action)}; the model answer does not"
        else:
            text = (
                f"it {_describe_action(action)} {_describe_count(actual)}, "
                f"not {_describe_count(expected)}"
            )
    has_several_hosts = len({step.host for step in steps}) > 1
    return f"{when}, {text}{'; do hosts share a variable?' if has_several_hosts else ''}"


def _describe_history(difference: Difference) -> Iterator[str]:
    nodes, subnets, steps, _ = difference.history
    yield f"{nodes} hosts start" + (f" in {subnets} subnets" if subnets > 1 else "")
    step_counts: Counter[Step] = Counter()
    for step, repeats in groupby(steps):
        first = step_counts[step] + 1
        step_counts.update(repeats)
        yield f"host {step.host} {_describe_step(step, first, step_counts[step])}"
    yield (
        "at the last step, yours "
        f"{'fails' if difference.error else _describe_actions(difference.actual)}"
    )
    yield f"the model answer {_describe_actions(difference.expected)}"


def _describe_step(step: Step, first: int, last: int) -> str:
    """Describes a step that a host takes from the `first` to the `last` time, counted from 1."""
    if step.kind == ROUND:
        return f"begins round {last}" if first == last else f"begins rounds {first} to {last}"
    if step.kind == MULTICAST:
        return "multicasts " + ", ".join(str((step.host, n)) for n in range(first, last + 1))
    repetitions = f" {_describe_count(last - first + 1)}" if last > first else ""
    return f"receives {_describe_message(step)} from host {step.sender}{repetitions}"


def _describe_actions(actions: Counter[ActionSummary]) -> str:
    phrases = [
        _describe_action(each) + (f" {_describe_count(n)}" if n > 1 else "")
        for each, n in actions.items()
    ]
    more = (
        f" and {len(phrases) - MAX_ACTIONS_SHOWN} more" if len(phrases) > MAX_ACTIONS_SHOWN else ""
    )
    return ", ".join(phrases[:MAX_ACTIONS_SHOWN]) + more or "does nothing"


def _describe_action(action: ActionSummary) -> str:
    if action.kind in (FAILED, JOINED):
        return f"reports host {action.host} as {'dead' if action.kind == FAILED else 'back'}"
    if action.kind == "Deliver":
        return f"delivers {action.id}"
    to = action.host if isinstance(action.host, str) else f"host {action.host}"
    return f"sends {_describe_message(action)} to {to}"


def _describe_message(message: Step | ActionSummary) -> str:
    body = f", body={message.body!r}" if message.body else ""
    return f"{message.kind}({', '.join(map(str, message.id))}{body})"


def _describe_count(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
