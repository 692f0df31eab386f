"""Implements the `testbed` command line.

`app` is the group of all commands, and `commands/` has a file for each. `options` has the options
that they share, and `exits` their exit codes and error messages. Tables and sentences that a
command prints are made in `testbed.reports`.
"""

from testbed.cli.app import main

__all__ = ["main"]
