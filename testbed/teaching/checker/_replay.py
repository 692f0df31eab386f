"""Drives a solution or a model answer through a history, and records what each step causes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import cache
from types import ModuleType
from typing import Any, NamedTuple

from agents._user_code import run_as_module
from agents.api import Action, Broadcast, Deliver, Note, Protocol, Send
from agents.parts.membership_notes import FAILED, JOINED
from agents.seeds import derive
from testbed.simulator.sandbox.driver import ROUND_S
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker import promises
from testbed.teaching.checker._histories import MULTICAST, ROUND, History, payload
from testbed.teaching.checker.task import Task


class ActionSummary(NamedTuple):
    """An action, without the fields that no assignment fixes, such as the hop count."""

    what: str
    """The class of a message, "Deliver", or the kind of a note."""
    host: int | str = ""
    """The receiver, or the host that a note is about."""
    id: tuple[int, ...] = ()
    body: bytes = b""


class Replayer:
    """A protocol's source. Each history runs it anew, so that no global of the last one is left."""

    def __init__(self, source: str | bytes, file: str, options: Any = None) -> None:
        self.file, self._options = file, options
        self._code = compile(source, file, "exec")  # with lazy annotations, as in the registry
        messages = self._protocol().MESSAGES
        self.names = [each.__name__ for each in messages]
        """What histories call its messages."""
        self.data = [each.DATA for each in messages]

    def _protocol(self) -> type[Protocol]:
        module = run_as_module(ModuleType(name := f"replay:{self.file}"), self._code, self.file)
        classes = [each for each in vars(module).values() if isinstance(each, type)]
        return [c for c in classes if issubclass(c, Protocol) and c.__module__ == name][-1]

    def replay(self, history: History) -> Iterator[list[ActionSummary]]:
        """The effects of each step. Raises whatever the protocol raises."""
        protocol = self._protocol()
        classes = dict(zip(self.names, protocol.MESSAGES, strict=True))
        names: dict[type, str] = {message: name for name, message in classes.items()}
        views = Schedule(history.seed, history.nodes, history.subnets).views
        hosts = {}
        for me in sorted({step.host for step in history.steps}):
            hosts[me] = protocol(views[me], self._options, derive(history.seed, me))
            hosts[me].on_start(0.0)
        calls: Counter[tuple[int, str]] = Counter()
        for me, what, sender, id, body in history.steps:
            calls[me, what] += 1
            now = calls[me, ROUND] * ROUND_S
            if what == ROUND:
                actions = hosts[me].on_round(calls[me, what], now)
            elif what == MULTICAST:
                actions = hosts[me].multicast(payload((me, calls[me, what])), now)
            else:
                actions = hosts[me].on_message(classes[what](*id, body=body), sender, now)
            yield [effect for action in actions if (effect := _effect(action, names))]


def _effect(action: Action, names: dict[type, str]) -> ActionSummary | None:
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
def model(source: str) -> Replayer:
    return Replayer(source, "model answer")


def solution(task: Task) -> Replayer | None:
    """The task's solution; None if it lacks the skeleton's messages. It may have renamed them."""
    path, answer = task.plugin.path, model(task.question.answer)
    options = promises.options(task.plugin, Schedule(), promises.NOTHING)
    found = Replayer(path.read_bytes(), str(path), options)
    if not {*answer.names} <= {*found.names}:
        if found.data != answer.data:
            return None
        found.names = answer.names
    return found
