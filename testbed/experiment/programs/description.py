"""Defines `Program`, which says how to start and drive an external program. Its TOML file has:

    start = ["serf", "agent", "-bind={address}:{port}"]    a command, which runs without a shell
    join = ["-retry-join={first}:{port}"]                  added if another host is already up
    multicast = ["serf", "event", "{id}"]                  a command on the source's host, or:
    tell = "{id}"                                          a line to the program's standard input
    ports = [7946]                                         UDP and TCP; the first one is {port}

    speaks = "maelstrom"                                   instead of the three lines above
    base_port = 8000                                       node n listens on 127.0.0.1:8000 + n

Without `multicast` and `tell`, the program gets just the ID as a line. All arguments may contain
`PLACEHOLDERS`, which are also in the environment as `TESTBED_NAME` and so on.
docs/reference/programs.md explains each key.
"""

import os
import pwd
import re
import shlex
import shutil
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from testbed.errors import UsageError
from testbed.experiment.programs import plain_text

PLACEHOLDERS = {
    "name": "the host's name, h3",
    "number": "the host's number, from 0",
    "nodes": "how many hosts there are",
    "address": "the host's IPv4 address",
    "port": "the first of `ports`, or `base_port` plus the host's number",
    "first": "the address of the first host that is up, for the others to join",
    "peers": "the others, ADDRESS:PORT,ADDRESS:PORT",
    "folder": "the host's own folder, where its program starts; it survives a restart",
    "here": "the folder of the TOML file",
    "seed": "a whole number that differs between hosts",
}
PAYLOAD_PLACEHOLDERS = {
    "payload_bytes": "the size of a multicast's payload",
    "payload_file": "the path of a file with that many random letters",
}
"""Any argument may contain these, unless the program has an option of the same name."""

PEERS_BY_PORT = {
    "{first}:{port}": "{first}:{first_port}",
    "{peer_address}:{port}": "{peer}",
    "{peer_name}:{port}": "{peer_name}:{peer_port}",
}
"""Maps each peer address that assumes one port for all hosts to its form with `base_port`."""


HOST_RANGE = re.compile(r"h([1-9]\d*)(?:(-)(?:h([1-9]\d*))?)?")
"""A key that selects hosts: h1, h1-h3, or h2- for h2 and all following hosts."""


_MAX_ARGUMENT_BYTES = 130_000
"""Linux limits an argument to 128 KiB. This value leaves room for the other placeholders."""

HOSTNAME_COUNTER = re.compile(r"\{(\d{1,9})\.\.\}")
"""In `hostnames`, {01..} stands for 01, 02 and so on."""

DEFAULT_PORT = 7000
MAX_PORT = 65535
MAELSTROM = "maelstrom"
"""The JSON protocol of Jepsen's Maelstrom, which a program may use instead of printing its
deliveries. Such a program needs no TOML file, because `maelstrom:./my-node` describes it."""


MAELSTROM_TRANSPORTS = ("udp", "tcp")
"""The transports over which the testbed can carry the messages of a Maelstrom node."""

NEW_START = "(testbed) a new start\n"
"""The line in a host's log that marks a restart of the program with no state from earlier runs."""

NEIGHBOURS = "neighbours"
SHAPES = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")
"""The option of a Maelstrom node that stands for Maelstrom's `--topology`, and its values."""


@dataclass(frozen=True, slots=True)
class Program:
    """A validated program description. Its fields are the keys of the TOML file."""

    path: Path
    start: tuple[str, ...]
    about: str = ""
    package: str = ""
    """The package that contains its commands, for an error message."""
    needs: tuple[str, ...] = ()
    """Further commands that the program calls."""
    folders: tuple[str, ...] = ()
    """Folders of its commands that are not on the PATH."""
    join: tuple[str, ...] = ()
    rejoin: tuple[str, ...] = ()
    """A command that runs on a host if it has not discovered all peers soon after they start."""
    multicast: tuple[str, ...] = ()
    tell: str = "{id}"
    stop: str = "SIGTERM"
    user: str = ""
    """A user to run as, for programs that do not run as root."""
    ports: tuple[int, ...] = (DEFAULT_PORT,)
    period_s: float | None = None
    """The program's gossip period, or None."""
    ready_s: float = 60.0
    """The time limit for becoming ready. Each host adds one second."""
    settle_s: float = 0.0
    """A pause after all programs are ready, so that their first exchanges do not count as idle
    traffic."""
    apart_s: float | None = None
    """The time between the starts of two multicasts, if they may overlap. With None, each multicast
    waits until the previous one has ended."""
    memory_mb: float = 1000.0
    """The memory limit of a host's processes. The testbed kills them if they exceed it."""
    files: Mapping[str, str] = field(default_factory=dict)
    patterns: Mapping[str, str] = field(default_factory=dict)
    counts: Mapping[str, str] = field(default_factory=dict)
    """Patterns for totals that the program prints at its end, by the name of the total."""
    roles: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Additional arguments of `start` for some hosts. Each key is a `HOST_RANGE`."""
    once_up: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Commands that some hosts run once, when all programs are up. Each key is a `HOST_RANGE`."""
    beside: tuple[str, ...] = ()
    """A command that runs alongside the program on each host, and is restarted if it exits."""
    ask: str | tuple[str, ...] = ()
    """A URL or command that is polled every `ask_s`. The reply is parsed as program output."""
    ask_s: float = 0.5
    speaks: str = ""
    """The protocol of its standard streams: "" for IDs and lines of JSON, or `MAELSTROM`."""
    wires: str = "udp"
    """How the testbed carries the messages of a program that `speaks`: "udp" or "tcp"."""
    options: Mapping[str, str | int | float] = field(default_factory=dict)
    """Additional placeholders with their default values, which an experiment may override."""
    events: Mapping[str, str] = field(default_factory=dict)
    """Patterns for events that are counted and timed, by their name."""
    hostnames: str | tuple[str, ...] = ()
    """The names of the first hosts, or one name with a counter for all hosts."""
    each_peer: tuple[str, ...] = ()
    """Arguments that are added to `start` once for each other host."""
    terminal: bool | None = None
    """Whether its standard output is a terminal; a Maelstrom node's never is. With None, the
    testbed tries a terminal first, and then a pipe if no line of output matches a pattern."""
    interactive: bool = False
    """Whether its standard input is a terminal."""
    first_input: str = ""
    """The lines that answer its prompts after each start."""
    base_port: int | None = None
    """For a program that expects all nodes on one machine: node n listens on this port plus n, and
    reaches the others at 127.0.0.1."""

    @property
    def name(self) -> str:
        return self.path.stem

    @property
    def source(self) -> str:
        """The string from which `description_reader.parse` returns this description."""
        if self.path.suffix.lower() == ".toml":
            return str(self.path)
        return f"{MAELSTROM}:{shlex.join(self.fill_placeholders(self.start, {}))}"

    @property
    def search_path(self) -> str:
        """The PATH on the program's hosts."""
        return ":".join([os.environ.get("PATH", os.defpath), *self.folders])

    def ready_limit_s(self, nodes: int) -> float:
        """Returns the time that each node of a group has to get ready."""
        return self.ready_s + nodes

    def port_of(self, number: int) -> int:
        """Returns the main port of the node with this number, from 0."""
        return self.ports[0] if self.base_port is None else self.base_port + number

    def shared_ports(self, nodes: int) -> list[int]:
        """Returns the ports that every node of a group opens: `ports`, except those that
        `base_port` gives to one node."""
        own = () if self.base_port is None else range(self.base_port, self.base_port + nodes)
        return [port for port in self.ports if port not in own]

    def all_ports(self, nodes: int) -> list[int]:
        """Returns the ports that any node of a group opens."""
        return sorted({*self.ports, *map(self.port_of, range(nodes))})

    def check_group_size(self, nodes: int) -> None:
        """Raises `UsageError` if `base_port` leaves too few ports for a group."""
        if self.port_of(nodes - 1) > MAX_PORT:
            raise UsageError(
                f"program {self.name}: base_port = {self.base_port} gives the last of {nodes} "
                f"nodes the port {self.port_of(nodes - 1)}, but ports end at {MAX_PORT}; "
                f"write {MAX_PORT + 1 - nodes} or less"
            )

    def counted(self, logs: Iterable[str]) -> dict[str, int]:
        """Returns the total of each `counts` pattern over the logs of all hosts. A pattern with the
        regex group `count` adds its last match in each start of a host; one with `more` adds all
        matches."""
        totals = dict.fromkeys(self.counts, 0)
        for log in (part for whole in logs for part in whole.split(NEW_START)):
            for name, pattern in self.counts.items():
                matches = plain_text.find_matches(pattern, log)
                if "count" in re.compile(pattern).groupindex:
                    parts = [match["count"] for match in matches[-1:]]
                else:
                    parts = [match["more"] for match in matches]
                totals[name] += sum(int(part) for part in parts if part and part.isdecimal())
        return totals

    @property
    def questions(self) -> tuple[str, ...]:
        """`ask` as a tuple: the command that polls the program, or the URL as its only item."""
        return (self.ask,) if isinstance(self.ask, str) else self.ask

    def on(self, commands: Mapping[str, tuple[str, ...]], number: int) -> Iterator[tuple[str, ...]]:
        """Returns the commands in a table such as `roles` that apply to the host with this number,
        from 0."""
        return (words for key, words in commands.items() if _selects_host(key, number))

    def fill_placeholders(self, words: Iterable[str], values: Mapping[str, object]) -> list[str]:
        """Returns a command with the placeholders in its arguments filled in."""
        return [word.format_map(values) for word in words]

    @property
    def promises_deliveries(self) -> bool:
        """Whether the description says how the program multicasts or delivers."""
        sends = self.multicast or self.speaks or self.tell != "{id}"
        return bool(sends or self.patterns.keys() & {"delivered", "sent"})

    def hostname(self, number: int) -> str:
        """Returns the name by which programs know the host with this number, from 0."""
        if isinstance(self.hostnames, str):
            return HOSTNAME_COUNTER.sub(
                lambda first: str(int(first[1]) + number).zfill(len(first[1])), self.hostnames
            )
        return self.hostnames[number] if number < len(self.hostnames) else f"h{number + 1}"

    def list_templates(self) -> Iterator[tuple[str, str]]:
        """Yields the key and the text of each value that may contain placeholders."""
        for key in ("start", "each_peer", "join", "rejoin", "beside", "multicast"):
            yield from ((key, word) for word in getattr(self, key))
        yield from (("ask", word) for word in self.questions)
        for key, table in (("roles", self.roles), ("once_up", self.once_up)):
            yield from ((f"{key}.{hosts}", word) for hosts in table for word in table[hosts])
        yield from ((f"files.{name}", content) for name, content in self.files.items())
        yield "tell", self.tell
        yield "first_input", self.first_input

    def code_files(self) -> list[str]:
        """Returns the existing files that the program's commands name by an absolute path."""
        words = (*self.start, *self.multicast, *self.beside, *self.questions)
        paths = (word.replace("{here}", str(self.path.parent)) for word in words)
        return [path for path in paths if path[:1] == "/" and os.path.isfile(path)]

    def uses(self, placeholder: str) -> bool:
        """Returns whether the description contains this placeholder, or the program's code names
        the matching `TESTBED_` environment variable."""
        variable = f"TESTBED_{placeholder.upper()}"
        if any(
            f"{{{placeholder}}}" in each or variable in each for _, each in self.list_templates()
        ):
            return True
        readable = (Path(file) for file in self.code_files() if os.access(file, os.R_OK))
        return any(
            variable.encode() in _find_testbed_variables(file, file.stat().st_mtime_ns)
            for file in readable
        )

    def check_payload(self, size: int) -> None:
        """Raises `UsageError` if a payload is too large for an argument of `multicast`."""
        if any(size * word.count("{payload}") > _MAX_ARGUMENT_BYTES for word in self.multicast):
            raise UsageError(
                f"program {self.name}: payload_bytes = {size}, but a command-line argument is "
                f"limited to {_MAX_ARGUMENT_BYTES} bytes; use a smaller payload, or replace "
                f"{{payload}} by {{payload_file}} or {{payload_bytes}} in {self.path}"
            )

    def unused_payload(self, size: int) -> Iterator[str]:
        """Yields a warning's text if `payload_bytes` does not reach the program."""
        unused = f"payload_bytes = {size} is ignored, because"
        if any(map(self.uses, {"payload", *PAYLOAD_PLACEHOLDERS} - self.options.keys())):
            return
        if self.speaks:
            yield f"{unused} Maelstrom broadcasts numbers"
        else:
            yield unused + " the description has no {payload}, {payload_bytes} or {payload_file}"

    def unused_options(self, options: Mapping[str, object]) -> Iterator[str]:
        """Yields a warning's text for each changed option that may not reach the program."""
        for name, value in options.items():
            is_read_by_testbed = self.speaks and name == NEIGHBOURS
            if value != self.options[name] and not is_read_by_testbed and not self.uses(name):
                yield (
                    f"the description has no {{{name}}}, so that option is ignored unless the "
                    f"program reads TESTBED_{name.upper()}"
                )


@cache
def _find_testbed_variables(file: Path, _changed_ns: int) -> bytes:
    """Returns the `TESTBED_` variable names that occur in a script or a binary. The modification
    time `_changed_ns` is only part of the cache key."""
    return b" ".join(re.findall(rb"TESTBED_\w+", file.read_bytes()))


def _selects_host(key: str, number: int) -> bool:
    """Returns whether a key such as `h1-h3` includes the host with this number, from 0."""
    match = HOST_RANGE.fullmatch(key)
    assert match is not None
    first, dash, last = match.groups()
    end = int(last) if last else number + 1 if dash else int(first)
    return int(first) <= number + 1 <= end


def check_commands(program: Program) -> None:
    """Raises `UsageError` for a command that this machine lacks."""
    for word in (
        *program.start[:1],
        *program.rejoin[:1],
        *program.multicast[:1],
        *program.beside[:1],
        *(program.ask[:1] if isinstance(program.ask, tuple) else ()),
        *(words[0] for words in program.once_up.values() if words),
        *program.needs,
    ):
        command = word.replace("{here}", str(program.path.parent))
        if "{" not in command and shutil.which(command, path=program.search_path) is None:
            if "/" in command and os.path.isfile(command):
                raise UsageError(
                    f"program {program.name}: its file is not executable; "
                    f"type chmod +x {shlex.quote(command)}"
                )
            remedy = f"install {program.package}" if program.package else "install it"
            raise UsageError(f"program {program.name}: command {command} not found; {remedy}")
    try:
        pwd.getpwnam(program.user or "root")
    except KeyError:
        raise UsageError(
            f"program {program.name}: user = {program.user!r}: no such user; "
            "create it, or name another one"
        ) from None
