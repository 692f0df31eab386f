"""Warnings for the author of a script. Each one points at the script's own line."""

import contextlib
import inspect
import os
import traceback
import warnings
from collections.abc import Iterator
from typing import Any

from testbed.errors import Notice

_PACKAGE_FOLDER = os.path.dirname(__file__) + os.sep
_TESTBED_FOLDER = os.path.dirname(os.path.dirname(__file__)) + os.sep


def warn(text: str) -> None:
    """Issues a `Notice`, and attributes it to the nearest caller outside this package."""
    warnings.warn(text, Notice, skip_file_prefixes=(_PACKAGE_FOLDER,))


@contextlib.contextmanager
def point_at_script() -> Iterator[None]:
    """Shows each `Notice` of the block at the script's line. The other packages attribute theirs
    to their own code, whose file names and source lines mean nothing to the user."""
    for frame, line in traceback.walk_stack(inspect.currentframe()):
        script_line = frame.f_code.co_filename, line
        if not script_line[0].startswith((_TESTBED_FOLDER, contextlib.__file__)):
            break
    show = warnings.showwarning

    def show_at_script(message: Warning | str, category: type[Warning], *place: Any) -> None:
        if issubclass(category, Notice):
            place = script_line
        show(message, category, *place)

    warnings.showwarning = show_at_script  # type: ignore[assignment]
    try:
        yield
    finally:
        warnings.showwarning = show


def warn_if_late(lateness: str) -> None:
    """Warns that the machine fell behind, unless the description `lateness` is empty."""
    if lateness:
        remedy = "the results may be inaccurate: increase round_s, or use a less busy machine"
        warn(f"{lateness}; {remedy}")
