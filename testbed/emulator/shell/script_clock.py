"""Limits how long a script may wait while its network is being read.

It counts the time for which the script waits: in `time.sleep`, for a long program such as iperf,
or while nothing in the lab runs. Short commands do not count, because a busy machine stretches
them, and the script would be cut off at another line.
"""

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Collection
from pathlib import Path
from time import sleep

GRACE_S = 60.0
"""The real time that short commands may take beyond the limit. It ends an endless loop of them."""

_POLL_S = 0.05
_LONG_S = 3.0
"""A program that runs for so long is a measurement. Even on a busy machine, `tc` ends sooner."""
_CONFIGURING = ("tc", "ip", "ifconfig", "route", "sysctl", "sh", "bash", "mnexec", "nsenter")


class ScriptClock:
    """Calls `on_expiry` in any thread, while the script stands still. Make it in the main thread
    before the script runs, because it replaces `time.sleep`."""

    def __init__(self, on_expiry: Callable[[], None]) -> None:
        self._on_expiry = on_expiry
        self._pid = 0
        """The process whose time counts. A worker of the script may build the network."""
        self._stopped = threading.Event()
        self._stopped.set()
        self._left_s = 0.0
        self._sleep_end_s = 0.0
        time.sleep = self._sleep  # type: ignore[assignment]
        signal.signal(signal.SIGRTMIN, lambda *_: sleep(GRACE_S))

    def start(self, limit_s: float) -> None:
        self.stop()
        self._pid = os.getpid()
        self._left_s, self._stopped = limit_s, threading.Event()
        threading.Thread(target=self._poll, args=(limit_s, self._stopped), daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()

    def _sleep(self, seconds: float) -> None:
        """Replaces `time.sleep`, and counts the seconds that the script asks for, however late it
        wakes up."""
        caller = sys._getframe(1).f_globals.get("__name__", "")
        is_polling = caller.startswith(("testbed.", "subprocess"))
        if is_polling or self._stopped.is_set() or threading.get_native_id() != self._pid:
            return sleep(seconds)
        seconds = min(seconds, max(self._left_s, 0))
        self._left_s -= seconds
        self._sleep_end_s = time.monotonic() + seconds
        sleep(seconds)
        if self._left_s <= 0:
            self._on_expiry()

    def _poll(self, limit_s: float, stopped: threading.Event) -> None:
        thread = threading.main_thread().ident or 0
        cpu_clock = time.pthread_getcpuclockid(thread)
        now, cpu_s = time.monotonic(), time.clock_gettime(cpu_clock)
        deadline, cpu_deadline = now + limit_s + GRACE_S, cpu_s + max(limit_s, _LONG_S)
        newest_pid, blocked_s, uncounted_s, was_idle = "", 0.0, 0.0, False
        while not stopped.wait(_POLL_S):
            before, now = now, time.monotonic()
            cpu_before, cpu_s = cpu_s, time.clock_gettime(cpu_clock)
            pid_before, newest_pid = newest_pid, Path("/proc/loadavg").read_text().split()[-1]
            has_slept = self._sleep_end_s > before
            if has_slept or newest_pid != pid_before:
                blocked_s, uncounted_s, was_idle = 0.0, 0.0, False
            is_over = now > deadline or cpu_s > cpu_deadline
            # A thread that waits for Python's lock looks asleep, but has used the processor.
            computes = cpu_s - cpu_before > _POLL_S / 4 or _is_busy(Path("/proc/self"))
            if not (has_slept or computes):
                is_idle = not _has_busy_process()
                blocked_s, uncounted_s = blocked_s + now - before, uncounted_s + now - before
                if blocked_s > _LONG_S or (is_idle and was_idle):
                    waited_s = uncounted_s if blocked_s > _LONG_S else now - before
                    self._left_s, uncounted_s = self._left_s - waited_s, uncounted_s - waited_s
                    # Expire a few polls early. Otherwise, if a program such as iperf runs for
                    # exactly the time limit, timing would decide whether the script continues after
                    # it.
                    is_over |= self._left_s < 4 * _POLL_S
                was_idle = is_idle
            if is_over and not stopped.is_set():
                signal.pthread_kill(thread, signal.SIGRTMIN)
                self._on_expiry()


def wait_for_commands() -> bool:
    """Waits until the lab's other processes are idle: the script may have started `tc` by `popen`.
    Long programs are not waited for. Returns False if commands are still running."""
    start, quiet = time.monotonic(), 0
    while quiet < 2:  # one poll may miss a process that is forked
        if (waited_s := time.monotonic() - start) > GRACE_S / 2:
            return False
        quiet = 0 if _has_busy_process(_CONFIGURING if waited_s > _LONG_S else ()) else quiet + 1
        sleep(0.01)
    return True


def _has_busy_process(programs: Collection[str] = ()) -> bool:
    """Returns whether another process of the lab runs; with `programs`, only these count."""
    others = (each for each in Path("/proc").glob("[0-9]*") if each.name != str(os.getpid()))
    return any(_is_busy(process, programs) for process in others)


def _is_busy(process: Path, programs: Collection[str] = ()) -> bool:
    try:
        head, _, rest = os.fsdecode((process / "stat").read_bytes()).rpartition(") ")
        counts = not programs or head.partition("(")[2] in programs
        is_runnable = counts and rest.startswith(("R", "D"))
        return is_runnable or b"tc_client" in (process / "cmdline").read_bytes()
    except OSError:  # it has just ended, so its parent may go on
        return True
