"""Mininet's command line, made robust against failing commands and pasted text.

A command that fails prints the reason, and the network stays up. Lines that are pasted together run
as separate commands, whereas Mininet would send the later lines to the first command as its input.
"""

import os
import re
import select
import shlex
import warnings
from contextlib import suppress
from typing import Any

from mininet.cli import CLI
from mininet.log import error, output
from mininet.util import quietRun

from testbed.emulator.kernel import open_files
from testbed.emulator.shell import scripts
from testbed.emulator.shell.tc_emulation import is_netem_missing
from testbed.errors import Notice, UsageError
from testbed.live.network import InstrumentedNetwork, add_instruments, get_gossips
from testbed.live.prompt.gossip_commands import GREETING, NAMES, GossipCommands

PASTE_MS = 20
"""The longest pause within a pasted text. Terminals send it in pieces of some kilobytes."""

_NO_NETEM = (
    "*** tc: this kernel has no netem (modprobe sch_netem); instead, set loss with `loss 10% NODE` "
    "(see `help loss`), and delay with `py NODE.intf().config(delay='20ms')`\n"
)


class Commands(GossipCommands, CLI):  # type: ignore[misc]
    """Prompts for commands on a network, or runs the file given as Mininet's `script` argument."""

    failed = False
    """Whether a command has raised an error."""

    _partial_line = ""
    """The unfinished last line of a pasted text. It is shown as part of the prompt, because libedit
    cannot insert it into the next input."""
    _is_partial_line_shown = False
    prompt: str

    @classmethod
    def initReadline(cls) -> None:
        """Loads ~/.mininet_history. If that fails, as when libedit reads a file of GNU readline,
        the file is not overwritten at the end."""
        with suppress(OSError):
            super().initReadline()

    def run(self) -> None:
        add_instruments(self.mn)  # adds the methods for gossip, loss and counters
        if isinstance(self.mn, scripts.Mininet):  # the script may have started only some switches
            self.mn.wait_for_spanning_tree()
        self._print(GREETING)
        super().run()

    def onecmd(self, line: str) -> bool:
        """Runs one command. Returns whether the prompt should exit."""
        try:
            add_instruments(self.mn)  # `run` is not called for commands from a file
            # If a node has the name of a gossip command (`NAMES`), the line is for that node.
            if (word := self.parseline(line)[0]) in NAMES and word in self.mn:  # a node's name
                return bool(self.default(line))
            with warnings.catch_warnings(action="always", category=Notice):
                warnings.showwarning = lambda message, *_, **__: error(f"*** {message}\n")
                return bool(super().onecmd(line))
        except KeyboardInterrupt:
            self.cmdqueue.clear()
            raise
        except Exception as problem:
            self.failed = True
            why = str(problem) or type(problem).__name__
            if isinstance(problem, OSError) and problem.filename:
                why = f"{problem.filename}: {problem.strerror}"
            error(f"*** {line.split()[0]}: {open_files.add_remedy(why, problem)}\n")
            return False

    def parseline(self, line: str) -> tuple[str | None, str | None, str]:
        """Splits a line into a command and its arguments. A node's name is one word, although
        Python's own method would end it at a hyphen or a dot."""
        line = line.strip()
        if line and (first := line.split()[0]) in self.mn:
            return first, line.removeprefix(first).strip(), line
        parts: tuple[str | None, str | None, str] = super().parseline(line)
        return parts

    def preloop(self) -> None:
        """Forgets an unfinished line. The loop starts again after Ctrl-C."""
        if self._is_partial_line_shown:
            self.prompt = self.prompt.removesuffix(self._partial_line)
        self._partial_line, self._is_partial_line_shown = "", False

    def precmd(self, line: str) -> str:
        """Returns the first of several lines that were pasted as one, and queues the others."""
        if self._is_partial_line_shown and line != "EOF":
            line = self._partial_line + line
            self.preloop()
        first, *others = line.splitlines() or [""]
        self.cmdqueue[:0] = others
        command: str = super().precmd(first)
        return command

    def postcmd(self, stop: bool, line: str) -> bool:
        """Echoes the next queued command, because the user does not type it."""
        if self.cmdqueue and not stop:
            output(f"{self.prompt}{self.cmdqueue[0]}\n")
        elif self._partial_line:
            self.prompt, self._is_partial_line_shown = self.prompt + self._partial_line, True
        return stop

    def getLocals(self) -> dict[str, Any]:
        """Returns the names for `py` and `px`: the nodes, `net`, and the latest `gossip`."""
        if isinstance(self.mn, InstrumentedNetwork) and (gossips := get_gossips(self.mn)):
            self.locals["gossip"] = gossips[-1]
        names: dict[str, Any] = super().getLocals()
        return names

    def do_py(self, line: str) -> None:
        """Evaluate a Python expression, with the nodes, `net` and `gossip`.
        Example: py net.forwarded()"""
        value = eval(line, CLI.do_py.__globals__ | self.getLocals(), self.locals)
        # Mininet's own `py` does not print 0, and fails on a DataFrame.
        if value is not None and (text := value if isinstance(value, str) else repr(value)):
            output(f"{text}\n")

    def do_links(self, _line: str) -> None:
        """Report on links."""
        for link in self.mn.links:
            ends = (
                intf.name if intf.name.startswith(f"{intf.node}-") else f"{intf.node}:{intf}"
                for intf in (link.intf1, link.intf2)
            )
            output(f"{'<->'.join(ends)} {link.status()} \n")

    def do_switch(self, line: str) -> None:
        """Start or stop a switch.
        Usage: switch <name> start|stop"""
        name = line.partition(" ")[0]
        # For an unknown switch, Mininet's error message would name the second argument.
        if name and name not in map(str, self.mn.switches):
            error(f"invalid switch: {name}\n")
        else:
            super().do_switch(line)

    def do_xterm(self, line: str, term: str = "xterm") -> None:
        """Open a terminal on each of the given nodes. This needs an X display.
        Usage: xterm node1 node2 ..."""
        self._check_display(line)
        super().do_xterm(line, term)

    def do_x(self, line: str) -> None:
        """Run an X11 client on a node.
        Usage: x node [cmd args]"""
        self._check_display(line)
        super().do_x(line)

    def _check_display(self, line: str) -> None:
        """Raises `UsageError` if the line begins with a node, and there is no display for it."""
        node = line.partition(" ")[0]
        if node in self.mn and not os.environ.get("DISPLAY"):
            raise UsageError(
                f"there is no X display; for a shell on {node}, run `testbed attach {node}` in "
                "another terminal"
            )

    def do_source(self, line: str) -> None:
        """Read commands from an input file.
        Usage: source <file>"""
        if not (path := line.strip()):
            error("usage: source <file>\n")
            return
        if not os.path.exists(path):  # a typed path may be quoted, unlike that of `script=`
            path = os.path.expanduser(" ".join(shlex.split(path)))
        with open(path) as file:
            for command in file:
                self.onecmd(command)

    def waitForNode(self, node: Any) -> None:
        """Prints the output of a node's command, and passes typed input to it until it ends."""
        keyboard = self.stdin.fileno() if self.isatty() else None
        poller = select.poll()
        poller.register(node.stdout, select.POLLIN)
        if keyboard is not None:
            quietRun("stty -icanon min 1")
            self._queue_pasted_lines(keyboard)
            poller.register(keyboard, select.POLLIN)
        output_tail = ""
        while node.waiting:
            try:
                ready = [descriptor for descriptor, _ in poller.poll()]
                if keyboard in ready:
                    node.write(os.read(keyboard, 1024).decode(errors="replace"))
                if ready != [keyboard]:
                    text = node.monitor()
                    output(text)
                    output_tail = output_tail[-200:] + text  # an error message comes last
            except KeyboardInterrupt:
                self.cmdqueue.clear()
                node.sendInt()
        if (
            "qdisc kind is unknown" in output_tail
            and "netem" in node.lastCmd
            and is_netem_missing()
        ):
            error(_NO_NETEM)

    def _queue_pasted_lines(self, keyboard: int) -> None:
        """Queues pasted lines as commands, so that the program that has just started does not read
        them."""
        poller = select.poll()
        poller.register(keyboard, select.POLLIN)
        pasted = b""
        while poller.poll(PASTE_MS) and (more := os.read(keyboard, 4096)):
            pasted += more
        # libedit makes the terminal swap carriage returns and newlines.
        *lines, self._partial_line = re.split(
            "[\r\n]+", self._partial_line + pasted.decode(errors="replace")
        )
        self.cmdqueue += lines
