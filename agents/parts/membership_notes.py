"""Notes in which a node says who is in the group. The value is the number of the other node.

Membership protocols and programs use the same names, so that one measure serves all of them.
"""

from __future__ import annotations

JOINED = "joined"
"""The other node has joined, or is back."""

LEFT = "left"
"""The other node has said goodbye."""

FAILED = "failed"
"""This node takes the other node for dead."""
