"""`testbed check` names the state that nodes share, and rejects nothing without a cause."""

import pytest

from agents import registry
from testbed.progress import Progress
from testbed.teaching.checker import promises, report

SOURCE = """\
from agents.api import Deliver, Message, Protocol, Send; from dataclasses import make_dataclass
{module}
class Rumor(Message):
    __slots__ = ()
class Mine(Protocol):
    MESSAGES, Options = (Rumor,), make_dataclass("Options", [], frozen=True)
    {attribute}
    def __init__(self, view, options, rng{argument}):
        super().__init__(view, options, rng)
        {start}
        self.others = [node for node in range(view.nodes) if node != view.me]
    def multicast(self, payload, now):
        id, store = self.new_id()
        self.rumors[id] = Rumor(*id, body=payload)
        return [store, Deliver(id)]
    def on_message(self, message, sender, now):
        if message.id in self.rumors:
            return []
        self.rumors[message.id] = message
        return [Deliver(message.id)]
    def on_round(self, k, now):
        return [Send(self.rng.choice(self.others), each) for each in self.rumors.values()]
"""


def checked(folder, **parts):
    blank = dict.fromkeys(("module", "attribute", "argument", "start"), "")
    (folder / "mine.py").write_text(SOURCE.format(**blank | parts))
    return report.check(str(folder / "mine.py"), 5, 1, Progress())


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("parts", "named"),
    [
        ({"attribute": "rumors = {}"}, "`rumors` (line 7)"),
        ({"module": "KNOWN = {}", "start": "self.rumors = KNOWN"}, "`KNOWN` (line 2)"),
        ({"argument": ", known={}", "start": "self.rumors = known"}, "`known` (line 8)"),
    ],
)
def test_shared_state_is_named_with_its_line(tmp_path, capsys, parts, named):
    result = checked(tmp_path, **parts)
    report.show(result)
    shown = capsys.readouterr().out
    assert not result.ok and f"all nodes share {named}" in shown and "Schedule(" not in shown
    assert named in report.make_json_document(result)["shared_state"][0]


@pytest.mark.long
def test_a_cache_gets_a_warning_and_a_constant_none(tmp_path):
    start = "self.rumors = {}; CACHE[view.nodes] = SIZES[0]"
    result = checked(tmp_path, module="CACHE = {}; SIZES = [1]", start=start)
    assert result.ok and [text.split("`")[1] for text in result.shared] == ["CACHE"]


def test_a_failure_that_does_not_repeat_keeps_its_cause(monkeypatch):
    answers = iter([["node 1 delivered twice"]])
    monkeypatch.setattr(promises, "broken_promises", lambda *_, **__: next(answers, []))
    failure = promises.examine_protocol(registry.load("push"), 1, 1).failure
    assert failure.violations[0] == "node 1 delivered twice"
    assert "is not reproducible" in failure.violations[1]
