"""The probe by IP multicast."""

from __future__ import annotations

from agents.api import Actions, Message, Send
from tests.agreement import probe


class GroupProbe(probe.Probe):
    GROUPS = True

    def address(self, message: Message) -> Actions:
        return [Send("all", message)]
