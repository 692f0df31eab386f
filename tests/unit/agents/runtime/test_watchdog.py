"""The watchdog ends a call that hangs, but never between a datagram and its record."""

import signal
import sys

from agents.api import Send
from agents.runtime.protocol_run import make_watchdog
from agents.runtime.watchdog import MAX_SAMPLES, SAMPLE_INTERVAL_S
from agents.trace import Event
from tests.outlet import Word, World


def test_an_overdue_call_is_interrupted_after_its_send(tmp_path, monkeypatch):
    watchdog, waits_s = make_watchdog(), []
    monkeypatch.setattr(signal, "setitimer", lambda _, wait_s, *__: waits_s.append(wait_s))

    class SlowSocket(World):
        def send(self, node, datagram):
            errno = super().send(node, datagram)
            for _ in range(MAX_SAMPLES + 1):
                watchdog._sample_stack(signal.SIGALRM, sys._getframe())
            return errno

    def actions():
        for _ in range(3):
            yield Send(1, Word(0, 0))
            watchdog._sample_stack(signal.SIGALRM, sys._getframe())

    world = SlowSocket(tmp_path / "trace")
    world.protocol.answers["round"] = actions
    world.until(1.0)
    assert len(world.sent) == len(world.events(Event.send)) == 1
    assert "one call took over" in world.reports[0]["text"]
    assert 0 < waits_s[0] < SAMPLE_INTERVAL_S
