"""Handles interface settings that `ifconfig` or `ip` would reject, but that a network does not
need.

Mininet goes on without a word, so working scripts have such values.
"""

from collections.abc import Callable

from mininet.log import error


def _print(remark: str) -> None:
    error(f"ignored: {remark}\n")


on_refusal: Callable[[str], None] = _print
"""The reader of scripts replaces it, because it hides their output."""


def report(node: object, setting: str, reason: str) -> None:
    on_refusal(f"{setting} of {node} ({reason})")
