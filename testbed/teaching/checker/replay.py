"""Drives a solution or a model answer through a history, and records what each step causes."""

from collections import Counter
from collections.abc import Iterator
from functools import cache
from types import ModuleType
from typing import Any, NamedTuple

from agents import type_numbers
from agents.api import Action, Broadcast, Deliver, Note, Protocol, Send
from agents.parts.membership_notes import FAILED, JOINED
from agents.seeds import derive
from agents.user_code import run_as_module
from testbed.simulator.sandbox.driver import ROUND_S
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker import promises
from testbed.teaching.checker.histories import MULTICAST, ROUND, History, make_payload
from testbed.teaching.checker.task import Task


class ActionSummary(NamedTuple):
    """An action, without the fields that no assignment fixes, such as the hop count."""

    kind: str
    """The class name of a message, "Deliver", or the kind of a note."""
    host: int | str = ""
    """The receiver, or the host that a note is about."""
    id: tuple[int, ...] = ()
    body: bytes = b""


class Replayer:
    """Runs a protocol through histories. Its source is executed anew for each history, so that no
    global variable survives from the previous one."""

    def __init__(self, source: str | bytes, file: str, options: Any = None) -> None:
        self.file, self._options = file, options
        self._code = compile(source, file, "exec")  # with lazy annotations, as in the registry
        messages = self._load_protocol_class().MESSAGES
        self.message_names = [each.__name__ for each in messages]
        """The names under which histories refer to the protocol's message classes."""
        self.data_flags = [each.DATA for each in messages]

    def _load_protocol_class(self) -> type[Protocol]:
        module = run_as_module(ModuleType(name := f"replay:{self.file}"), self._code, self.file)
        classes = [each for each in vars(module).values() if isinstance(each, type)]
        protocol = [c for c in classes if issubclass(c, Protocol) and c.__module__ == name][-1]
        type_numbers.assign(protocol.MESSAGES)
        return protocol

    def replay(self, history: History) -> Iterator[list[ActionSummary]]:
        """Yields the actions that each step causes. Raises whatever the protocol raises."""
        protocol = self._load_protocol_class()
        classes = dict(zip(self.message_names, protocol.MESSAGES, strict=True))
        names: dict[type, str] = {message: name for name, message in classes.items()}
        views = Schedule(history.seed, history.nodes, history.subnets).views
        hosts = {}
        for me in sorted({step.host for step in history.steps}):
            hosts[me] = protocol(views[me], self._options, derive(history.seed, me))
            hosts[me].on_start(0.0)
        call_counts: Counter[tuple[int, str]] = Counter()
        for me, kind, sender, id, body in history.steps:
            call_counts[me, kind] += 1
            now = call_counts[me, ROUND] * ROUND_S
            if kind == ROUND:
                actions = hosts[me].on_round(call_counts[me, kind], now)
            elif kind == MULTICAST:
                actions = hosts[me].multicast(make_payload((me, call_counts[me, kind])), now)
            else:
                actions = hosts[me].on_message(classes[kind](*id, body=body), sender, now)
            yield [summary for action in actions if (summary := _summarize_action(action, names))]


def _summarize_action(action: Action, names: dict[type, str]) -> ActionSummary | None:
    """Returns the summary of an action; None if actions of its kind are not compared."""
    if isinstance(action, (Send, Broadcast)):
        message, to = action.message, getattr(action, "to", "its subnet")
        # The ids in a question may have any order.
        body = message.body if message.DATA else b",".join(sorted(message.body.split(b",")))
        return ActionSummary(
            names[type(message)], to, (message.origin, message.sequence), bytes(body)
        )
    if isinstance(action, Deliver):
        return ActionSummary("Deliver", id=tuple(action.id))
    if isinstance(action, Note) and action.kind in (FAILED, JOINED):
        return ActionSummary(action.kind, int(action.value))
    if not isinstance(action, Action):
        raise TypeError(f"{action!r} is not an action")
    return None


@cache
def load_model_answer(source: str) -> Replayer:
    return Replayer(source, "model answer")


def load_solution(task: Task) -> Replayer | None:
    """Loads the task's solution. Returns None if it lacks the skeleton's messages; it may have
    renamed them."""
    path, answer = task.plugin.path, load_model_answer(task.question.answer)
    options = promises.make_options(task.plugin, Schedule(), promises.NOTHING)
    solution = Replayer(path.read_bytes(), str(path), options)
    if not {*answer.message_names} <= {*solution.message_names}:
        if solution.data_flags != answer.data_flags:
            return None
        solution.message_names = answer.message_names
    return solution
