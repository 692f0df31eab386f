"""The harness: builds networks, runs agents on them, counts packets, and judges claims.

As a library: `testbed.run(experiment, ...)` and `testbed.simulate(...)`, see `testbed.api`.
"""

from testbed import _wheel_imports, moved
from testbed.api import Result, run, simulate

_wheel_imports.install()
moved.install()

__all__ = ["Result", "run", "simulate"]
