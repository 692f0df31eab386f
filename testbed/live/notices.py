"""Warnings for the author of a script. Each one points at the script's own line."""

import os
import warnings

from testbed.errors import Notice

_PACKAGE_FOLDER = os.path.dirname(__file__) + os.sep


def warn(text: str) -> None:
    """Issues a `Notice`, and attributes it to the nearest caller outside this package."""
    warnings.warn(text, Notice, skip_file_prefixes=(_PACKAGE_FOLDER,))


def warn_if_late(lateness: str) -> None:
    """Warns that the machine fell behind, unless the description `lateness` is empty."""
    if lateness:
        remedy = "the results may be inaccurate: increase round_s, or use a less busy machine"
        warn(f"{lateness}; {remedy}")
