"""Describes an exception: its first line, and the line of the protocol's file that caused it.

If the driver rejects an action, the error names the action, and no line is needed.
"""

from __future__ import annotations

import sys


def describe_error(error: BaseException, protocol: object) -> str:
    """Describes a protocol's exception in one line:
    `ZeroDivisionError: division by zero (mine.py, line 12)`."""
    module = sys.modules.get(type(protocol).__module__)
    text = describe_error_in(error, getattr(module, "__file__", None))
    if isinstance(error, TypeError) and text.endswith("object is not iterable"):
        # The driver looped over what the protocol's method had returned.
        return f"{text}; each method must return a list of actions"
    return text


def describe_error_in(error: BaseException, file: str | None) -> str:
    """Describes an exception in one line, with the last line of `file` in its traceback, if there
    is one."""
    # The text of an error may be empty.
    text = f"{type(error).__name__}: {error}".splitlines()[0].removesuffix(": ")
    line = 0
    traceback = error.__traceback__
    while traceback is not None:
        if traceback.tb_frame.f_code.co_filename == file:
            line = traceback.tb_lineno
        traceback = traceback.tb_next
    return f"{text} ({file.rpartition('/')[2]}, line {line})" if file and line else text
