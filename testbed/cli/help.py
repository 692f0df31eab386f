"""Formats help text so that lines break only at spaces. Click also breaks `--no-plots` at its
hyphens."""

from collections.abc import Iterable
from typing import Any

import click

HYPHEN = "\N{NON-BREAKING HYPHEN}"
"""Stands for the hyphen while lines are broken. Click has no setting for that."""


class _Formatter(click.HelpFormatter):
    def write_text(self, text: str) -> None:
        super().write_text(text.replace("-", HYPHEN))

    def write_dl(self, rows: Iterable[tuple[str, str]], *widths: Any, **named: Any) -> None:
        whole = [(term, text.replace("-", HYPHEN)) for term, text in rows]
        super().write_dl(whole, *widths, **named)

    def getvalue(self) -> str:
        return super().getvalue().replace(HYPHEN, "-")


class _Context(click.Context):
    formatter_class = _Formatter


def keep_words_whole(command: click.Command) -> None:
    """Keeps the help of a command and of its subcommands from breaking lines at hyphens."""
    command.context_class = _Context
    for each in getattr(command, "commands", {}).values():
        keep_words_whole(each)
