"""Errors of remote machines. Each message begins with the machine's name."""

from testbed.errors import TestbedError


class RemoteError(TestbedError):
    """A machine refuses, or cannot be reached."""


class UnreachableError(RemoteError):
    """No connection can be made."""


class LostError(RemoteError):
    """The connection broke. The remote run continues."""
