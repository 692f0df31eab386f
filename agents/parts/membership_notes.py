"""The trace notes with which a node reports that members have joined, left or failed. The value is
the number of the other node.

Membership protocols and programs use the same names, so that one metric serves all of them.
"""

from __future__ import annotations

JOINED = "joined"
"""The other node has joined, or is back."""

LEFT = "left"
"""The other node has said goodbye."""

FAILED = "failed"
"""This node takes the other node for dead."""
