"""The harness: builds networks, runs agents on them, counts packets, and judges claims.

A run passes through `experiment`, `emulator` or `simulator`, `records`, `analysis` and `reports`.
`runner` leads it through these stages, `cli` is the command, and `teaching` serves authors of
protocols and classes. `api` has the functions for Python programs, which this package exports.
"""

from testbed import _startup  # noqa: F401
from testbed.api import Result, run, simulate

__all__ = ["Result", "run", "simulate"]
