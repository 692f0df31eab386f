"""Prints text that may contain users' names and paths to the terminal."""

import os

from rich.console import Console
from rich.text import Text

from testbed.spelling import wrap_lines

_ASCII = str.maketrans(
    {"×": "x", "±": "+-", "†": "^", "‡": "#", "§": "$", "¶": "@", "“": '"', "”": '"'}
)


class Terminal(Console):
    """A console on which `[bold]` and `:smile:` are text, and lines break only at spaces."""

    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, markup=False, emoji=False, highlight=False)

    @property
    def signs(self) -> dict[int, str]:
        """A table for `str.translate` that replaces our signs if the terminal lacks them."""
        return _ASCII if self.options.ascii_only else {}

    def make_printable(self, text: str) -> str:
        """Without UTF-8, replaces our signs with ASCII, and other missing characters with `?`."""
        if not self.options.ascii_only:  # UTF-8, which also passes the raw bytes of file names
            return text
        return text.translate(_ASCII).encode(self.encoding, "replace").decode(self.encoding)

    def on_broken_pipe(self) -> None:
        """Discards further output when a reader such as `head` has closed the pipe. The command
        goes on, and keeps its exit status."""
        with open(os.devnull, "wb") as nowhere:
            os.dup2(nowhere.fileno(), self.file.fileno())

    def say(self, text: str, *, style: str = "", indent: int = 0) -> None:
        """Prints paragraphs. `indent` is for all but the first line of each. A word that is wider
        than the terminal stays in one piece, so that a path can be copied."""
        lines = []
        for paragraph in self.make_printable(text).split("\n"):
            lines += wrap_lines(paragraph, self.width, indent) or [""]
        self.unbroken("\n".join(lines), style=style)

    def unbroken(self, text: str, *, style: str = "") -> None:
        """Prints text without breaking it."""
        self.print(Text(self.make_printable(text), style=style), soft_wrap=True)
