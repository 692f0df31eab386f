"""Defines the names of the trace events ("notes") for events that were detected only by polling a
program with `ask`."""

from agents.parts.membership_notes import FAILED, JOINED, LEFT

DELIVERED = "delivered"

WAITS = {kind: f"{kind}_wait_s" for kind in (DELIVERED, FAILED, LEFT, JOINED)}
"""By the kind of event. The value is the time from the question before until the answer, and the
event is late by up to this time. Each run of a polled program begins with a wait of 0 for each
kind, unless it is from an older version."""
