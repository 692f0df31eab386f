"""The errors that users see.

Each error is one line that names the thing, the value and the remedy. The command line prints it
without a traceback. Any other exception is a bug, and keeps its traceback.
"""

from __future__ import annotations

import warnings

from agents.runtime import error_location


class TestbedError(Exception):
    """An error that the user can correct. The exit status is 1."""

    __test__ = False  # pytest would take a class named Test... for tests


class UsageError(TestbedError):
    """An invalid argument, setting or file, found before a run starts. The exit status is 2."""


class LabError(TestbedError):
    """A lab (a private set of namespaces) cannot be created, entered or kept running."""


class LabRefused(LabError, UsageError):
    """The kernel refuses labs, found before a run starts. The exit status is 2."""


class ShapingError(TestbedError):
    """The kernel does not apply the wanted loss or delay."""


class Notice(UserWarning):
    """Something that the user should know; the command continues."""


class PluginWarning(Notice):
    """A plug-in failed and is skipped; the command continues without it."""


def warn_plugin_failed(plugins: str, error: Exception, file: str | None) -> str:
    """Warns that plug-ins failed and are skipped. `plugins` begins the warning, as in "plot
    latency is". Returns the error's description, with its location in `file`."""
    reason = error_location.describe_error_in(error, file)
    warnings.warn(f"{plugins} skipped: {reason}", PluginWarning, stacklevel=2)
    return reason
