"""Parses Python source that the testbed inspects without running it."""

import ast
import warnings


def parse(source: str | bytes) -> ast.Module:
    """Like `ast.parse`, but without its warnings, such as that of an invalid escape sequence.
    Python gives them when it runs the file, and then names the file."""
    with warnings.catch_warnings(action="ignore", category=SyntaxWarning):
        return ast.parse(source)
