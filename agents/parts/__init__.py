"""Building blocks for protocols. They perform no I/O.

Code belongs here if several protocols share it, or if it would make a protocol's file too long. A
protocol may import anything here, as well as `agents.api`, `agents.options` and `agents.wire`. The
rules for protocols apply to these parts too.
"""
