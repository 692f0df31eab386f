"""Mininet's command line, which survives what is typed or pasted into it.

A command that fails says why, and the network stays up. Lines that are pasted together are
commands, one after the other. Mininet's own gives all but the first to the first one's program.
"""

from __future__ import annotations

import os
import readline
import select
from typing import Any

from mininet.cli import CLI
from mininet.log import error, output
from mininet.util import quietRun

PASTE_MS = 20
"""The longest pause within a pasted text. Terminals send it in pieces of some kilobytes."""


class Commands(CLI):  # type: ignore[misc]
    """Asks for commands on a network, or runs those of the file `script`."""

    failed = False
    """Whether a command has raised an error."""

    def onecmd(self, line: str) -> bool:
        """Runs one command. Returns whether it was the last one."""
        try:
            return bool(super().onecmd(line))
        except KeyboardInterrupt:
            self.cmdqueue.clear()
            raise
        except Exception as problem:
            self.failed = True
            why = str(problem) or type(problem).__name__
            if isinstance(problem, OSError) and problem.filename:
                why = f"{problem.filename}: {problem.strerror}"
            error(f"*** {line.split()[0]}: {why}\n")
            return False

    def precmd(self, line: str) -> str:
        """Takes the first line. Terminals may paste several as one."""
        first, *others = line.splitlines() or [""]
        self.cmdqueue[:0] = others
        command: str = super().precmd(first)
        return command

    def postcmd(self, stop: bool, line: str) -> bool:
        """Shows the next command if nobody types it."""
        if self.cmdqueue and not stop:
            output(f"{self.prompt}{self.cmdqueue[0]}\n")
        return stop

    def do_source(self, line: str) -> None:
        """Read commands from an input file.
        Usage: source <file>"""
        if len(line.split()) != 1:
            error("usage: source <file>\n")
            return
        with open(line.strip()) as file:
            for command in file:
                self.onecmd(command)

    def waitForNode(self, node: Any) -> None:
        """Prints the output of a node's command. Until it ends, it gets what is typed."""
        keyboard = self.stdin.fileno() if self.isatty() else None
        poller = select.poll()
        poller.register(node.stdout, select.POLLIN)
        if keyboard is not None:
            quietRun("stty -icanon min 1")
            self._keep_pasted(keyboard)
            poller.register(keyboard, select.POLLIN)
        while node.waiting:
            try:
                ready = [descriptor for descriptor, _ in poller.poll()]
                if keyboard in ready:
                    node.write(os.read(keyboard, 1024).decode(errors="replace"))
                if ready != [keyboard]:
                    output(node.monitor())
            except KeyboardInterrupt:
                self.cmdqueue.clear()
                node.sendInt()

    def _keep_pasted(self, keyboard: int) -> None:
        """Queues the lines that were there before the command could ask for any."""
        poller = select.poll()
        poller.register(keyboard, select.POLLIN)
        pasted = b""
        while poller.poll(PASTE_MS) and (more := os.read(keyboard, 4096)):
            pasted += more
        *lines, begun = pasted.decode(errors="replace").split("\n")
        self.cmdqueue += lines

        def type_the_rest() -> None:
            readline.insert_text(begun)
            readline.set_startup_hook()

        if begun:
            readline.set_startup_hook(type_the_rest)
