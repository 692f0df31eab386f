"""The entry point of the command `testbed`.

The command must end when the program that started it ends, such as `make` or `sudo`. That program
may be killed while Python is still importing, so `main` begins to watch it before the slow imports.
"""

from __future__ import annotations

import gc
import os
import signal
import sys

from testbed import machine

GC_THRESHOLDS = (20_000, 3, 3)
"""The thresholds of the garbage collector, see `gc.set_threshold`. With Python's defaults,
collections are frequent and slow down imports and simulations. Larger numbers keep garbage
longer."""


def main() -> int:
    """Runs the command `testbed`, and returns its exit code. The code is 129 (SIGHUP) if the
    program that started the command has already ended."""
    machine.refuse_windows()
    if sys.platform == "darwin":
        # Simulations fork workers, and the threads of Apple's BLAS do not survive a fork.
        os.environ.setdefault("VECLIB_MAXIMUM_THREADS", "1")
    from testbed.emulator.lab import parent_watch

    try:
        parent_watch.watch_ancestors()
    except parent_watch.OrphanError:
        message = "testbed: the parent process has exited; use nohup to keep a command running"
        print(message, file=sys.stderr)
        return 128 + signal.SIGHUP
    gc.set_threshold(*GC_THRESHOLDS)
    from testbed.cli import main as run
    from testbed.runner.workers import background

    background.allowed = True
    status = run()
    gc.freeze()  # otherwise Python looks for garbage once more before it ends
    return status


if __name__ == "__main__":
    sys.exit(main())
