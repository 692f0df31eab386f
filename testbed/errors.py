"""The errors that users see, and the hint for a misspelt name.

Each error is one line that names the thing, the value and the remedy. The command line prints it
without a traceback. Any other exception is a bug, and keeps its traceback.
"""

from __future__ import annotations

import difflib
import warnings
from collections.abc import Iterable

from agents.runtime import error_location

# With more names than this, nobody would see the remedy at the end of the line.
_LISTED = 12


class TestbedError(Exception):
    """An error that the user can correct. The exit status is 1."""

    __test__ = False  # pytest would take a class named Test... for tests


class UsageError(TestbedError):
    """A wrong argument, setting or file, found before a run starts. The exit status is 2."""


class LabError(TestbedError):
    """A lab cannot be made, entered or kept."""


class LabRefused(LabError, UsageError):
    """The kernel refuses labs, found before a run starts. The exit status is 2."""


class ShapingError(TestbedError):
    """The kernel does not apply the wanted loss or delay."""


class Notice(UserWarning):
    """Something that the user should know; the command continues."""


class PluginWarning(Notice):
    """A plug-in failed and is left out; the command continues without it."""


def warn_plugin_failed(plugins: str, error: Exception, file: str | None) -> str:
    """Warns that plug-ins failed. Returns the reason, with the last line of `file` that the
    traceback names.

    `plugins` are words such as "plot latency is".
    """
    reason = error_location.describe_error_in(error, file)
    warnings.warn(f"{plugins} left out: {reason}", PluginWarning, stacklevel=2)
    return reason


def suggest_names(name: str, known: Iterable[str]) -> str:
    """Suggests names in place of a wrong one. It follows "unknown ...: name; ".

    suggest_names("pusj", ["push", "pull"]) = "did you mean push? there are pull, push"
    """
    names = sorted(set(known))
    if not names:
        return "there are none"
    listed = ", ".join(names[:_LISTED])
    if len(names) > _LISTED:
        listed += f" and {len(names) - _LISTED} more"
    # Wrong capitals are the most common mistake, and difflib would count each letter as a
    # difference.
    folded = {known_name.casefold(): known_name for known_name in names}
    matches = difflib.get_close_matches(name.casefold(), folded, n=3)
    if not matches:
        return f"there are {listed}"
    return f"did you mean {' or '.join(folded[match] for match in matches)}? there are {listed}"
