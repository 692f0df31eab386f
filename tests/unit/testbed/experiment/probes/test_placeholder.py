"""A protocol is rejected if the length of a placeholder changes its actions, and only then."""

from pathlib import Path

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment.probes import dry_run, placeholder
from testbed.runner import emulation, simulation

pytestmark = pytest.mark.long

PROTOCOL = """
import random, struct, zlib
from dataclasses import dataclass
from agents.api import Deliver, Message, Note, Protocol, Send, SetTimer
from agents.large_messages import count_bytes

class Copy(Message):
    __slots__ = ()

class Own(Protocol):
    MESSAGES = (Copy,)
    ENCODES = {encodes}
    tokens, waiting = 1_000_000, ()

    @dataclass(frozen=True)
    class Options:
        pass

    def multicast(self, payload, now):
        id, store = self.new_id()
        peers = [node for node in self.view.everyone if node != self.view.me]
        bodies, pause_s, notes = [payload], 0.01, []
        {line}
        self.pause_s = pause_s
        sends = [[Send(peer, Copy(*id, body=body)) for body in bodies] for peer in peers]
        self.waiting = [*self.waiting, *sends]
        return [store, Deliver(id), *notes, *self.on_timer("next", now)]

    def on_timer(self, name, now):
        return [*self.waiting.pop(), SetTimer(name, now + self.pause_s)] if self.waiting else []

    def on_message(self, message, sender, now):
        is_new = message.id not in vars(self).setdefault("known", set())
        self.known.add(message.id)
        return [Deliver(message.id)] * is_new
"""
PACED = "pause_s = 8 * len(payload) / 10e6"
HARMFUL = {
    "waits longer above a size": ("if len(payload) > 64_000: pause_s = 0.2", ""),
    "spends a budget over several multicasts": (
        "self.tokens -= len(payload); pause_s = 0.01 if self.tokens > 0 else 0.3",
        "kind=stream messages=12",
    ),
    "paces peers in the order of a hash": (
        f"random.Random(zlib.crc32(payload)).shuffle(peers); {PACED}",
        "",
    ),
}
HARMLESS = {
    "paces by the setting": "pause_s = 8 * self.view.payload_bytes / 10e6",
    "paces by the true size": "pause_s = 8 * count_bytes(payload, self.view.payload_bytes) / 10e6",
    "writes the length": (
        "bodies = [struct.pack('H', len(payload)) + payload]; notes = [Note('size', len(payload))]"
    ),
    "orders peers by a hash": "random.Random(zlib.crc32(payload)).shuffle(peers)",
    "encodes in pieces": "bodies = [payload[at : at + 400] for at in range(0, len(payload), 400)]",
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def load(line, settings="", payload_bytes=125_000):
    Path("mine.py").write_text(PROTOCOL.format(line=line, encodes="at + 400" in line))
    chosen = ["nodes=4", f"payload_bytes={payload_bytes}", *settings.split()]
    return experiment.load("latency", protocols=["./mine.py"], settings=chosen)


@pytest.mark.parametrize("run", [simulation.simulate, emulation.emulate])
def test_pacing_by_the_placeholder_is_rejected(run):
    with pytest.raises(UsageError, match=r"mine: .* 1,200 bytes; use `self.view.payload_bytes`"):
        run(load(PACED), seed=1, folder=Path("results"), progress=None)


@pytest.mark.parametrize(("line", "settings"), HARMFUL.values(), ids=HARMFUL)
def test_a_length_that_changes_the_actions_is_rejected(line, settings):
    with pytest.raises(UsageError, match="placeholder"):
        placeholder.check_cells(load(line, settings).cells)


@pytest.mark.parametrize("name", HARMLESS)
def test_a_length_that_changes_no_action_is_accepted(name, monkeypatch):
    cells = load(HARMLESS[name]).cells
    call, answers = dry_run.call_in_child, []

    def record_answer(*arguments):
        answers.append(call(*arguments))
        return answers[-1]

    monkeypatch.setattr(dry_run, "call_in_child", record_answer)
    placeholder.check_cells(cells)
    assert answers[-1] is False  # None would mean that the dry run has failed


def test_a_payload_without_a_placeholder_needs_no_dry_run(monkeypatch):
    cells = load(PACED, payload_bytes=1200).cells
    monkeypatch.setattr(dry_run, "read_from_child", lambda _: pytest.fail("a dry run"))
    placeholder.check_cells(cells)


@pytest.mark.parametrize("most", [1358, 1200])
def test_a_protocol_that_takes_only_one_datagram_is_tested_too(most):
    with pytest.raises(UsageError, match="placeholder"):
        placeholder.check_cells(load(f"assert len(payload) <= {most}; {PACED}").cells)
