"""The terminal, for text that may contain users' names and paths."""

from __future__ import annotations

import os
import textwrap

from rich.console import Console
from rich.text import Text


class Terminal(Console):
    """A console on which `[bold]` and `:smile:` are text, and lines break only at spaces."""

    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, markup=False, emoji=False, highlight=False)

    def on_broken_pipe(self) -> None:
        """Discards further output when a reader such as `head` has closed the pipe. The command
        goes on, and keeps its exit status."""
        with open(os.devnull, "wb") as nowhere:
            os.dup2(nowhere.fileno(), self.file.fileno())

    def say(self, text: str, *, style: str = "", indent: int = 0) -> None:
        """Prints paragraphs. `indent` is for all but the first line of each. A word that is wider
        than the terminal stays in one piece, so that a path can be copied."""
        wrapper = textwrap.TextWrapper(
            self.width,
            subsequent_indent=" " * indent,
            break_long_words=False,
            break_on_hyphens=False,
        )
        self.unbroken("\n".join(map(wrapper.fill, text.split("\n"))), style=style)

    def unbroken(self, text: str, *, style: str = "") -> None:
        """Prints text without breaking it."""
        self.print(Text(text, style=style), soft_wrap=True)
