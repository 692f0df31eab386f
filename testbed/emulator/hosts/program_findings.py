"""Collects the *findings* about an external program: the problems that its driver has detected.

The driver cannot tell a broken program from a lossy network. The runner knows the network, so it
decides here whether a problem ends the session (all runs between the program's start and its end).
"""

import sys
import threading
import warnings
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from testbed.errors import Notice

_LIBRARIES = {"testbed", "mininet", *sys.stdlib_module_names}
"""The packages whose stack frames are skipped to find the user's line for a warning."""


def split_message(text: str) -> tuple[str, str]:
    """Splits a diagnosis into its sentence and the suggested configuration lines after it, which
    may be empty."""
    sentence, separator, block = text.partition(":\n\n")
    return sentence, separator + block


@dataclass
class ProgramFindings:
    """The problems of one session's program. They remain available after the session has failed."""

    is_impaired: bool = False
    """Whether packet loss, a rate limit or a fault could stop a multicast of a working program."""
    is_retry: bool = False
    """Whether this is a second attempt, in which the program writes to a pipe because it failed on
    a terminal."""
    is_unmatched: bool = False
    """Whether the program has failed because no line of its output matched the patterns in its TOML
    description."""
    error_at_end: str = ""
    """The error to raise if no multicast has spread by the end of the session. Until then, the
    program may just be slow to start."""
    _notes: list[str] = field(default_factory=list)
    """The warnings to store with the results."""
    _stall_note: str = ""
    """A note that no multicast has reached another host so far; empty if there is no such
    problem."""
    _thread: int = field(default_factory=threading.get_ident)
    """The user's thread. In a script, another thread receives the reports."""

    def record_report(self, report: Mapping[str, Any]) -> bool:
        """Records a report of the driver's diagnosis. Returns whether the program cannot work, so
        that the session must end.

        The kinds of report are "caveat" (a warning that is stored with the results), "warning" (one
        that is only shown), "unready" (the program did not become ready), "spread" (a multicast
        reached another host), "reachable" (only other packets did), "stalled" (no multicast did)
        and "broken" (the program cannot work). In a "stalled" report, `is_certain` says that the
        program is broken unless the network is at fault, `may_start_late` that it may still be
        starting, and `packets_arrive` that hosts have received packets from it."""
        kind, text = report["kind"], report["text"]
        if kind == "caveat":
            self.add_caveat(text)
        elif kind == "warning" and not self.is_retry:
            self._warn(text)
        elif kind == "unready":
            self.is_unmatched = True
        elif kind == "spread":
            self._stall_note, self.error_at_end, self.is_retry = "", "", False
        elif kind == "reachable" and self.error_at_end:
            self._stall_note = self.error_at_end = ""
        elif kind == "stalled":
            self._stall_note = f"no multicast reached another host with {split_message(text)[0]}"
            self.error_at_end = text if report.get("may_start_late") else ""
            if (report["is_certain"] or self.is_retry) and not self.is_impaired:
                self.is_unmatched = report["packets_arrive"]
                return True
        return bool(kind == "broken")

    def add_caveat(self, text: str) -> None:
        """Shows a warning, and keeps it for the results."""
        self._notes.append(text)
        self._warn(text)

    def notes(self) -> list[str]:
        """Returns the findings that a reader of the results must know."""
        return [*self._notes, *filter(None, [self._stall_note])]

    def _warn(self, text: str) -> None:
        """Issues a warning, attributed to the line of the user's script that is running."""
        frame = sys._current_frames().get(self._thread) or sys._getframe()
        while frame.f_back and frame.f_globals.get("__name__", "").split(".")[0] in _LIBRARIES:
            frame = frame.f_back
        warnings.warn_explicit(
            f"warning: {text}",
            Notice,
            frame.f_code.co_filename,
            frame.f_lineno,
            frame.f_globals.get("__name__", "<string>"),
            frame.f_globals.setdefault("__warningregistry__", {}),
        )
