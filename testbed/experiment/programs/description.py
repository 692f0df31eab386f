"""Reads and checks the TOML file that describes a program.

    start = ["serf", "agent", "-bind={address}:{port}"]    words of a command, without a shell
    join = ["-retry-join={first}:{port}"]                  added if another host is already up
    multicast = ["serf", "event", "{id}"]                  a command on the source's host, or:
    tell = "{id}"                                          a line to the program's standard input
    ports = [7946]                                         UDP and TCP; the first one is {port}

    speaks = "maelstrom"                                   instead of the three lines above
    base_port = 8000                                       node n listens on 127.0.0.1:8000 + n

Without `multicast` and `tell`, the program gets just the id as a line. All words may contain
`PLACEHOLDERS`, which are also in the environment as `TESTBED_NAME` and so on.
docs/reference/programs.md explains each key.
"""

import os
import pwd
import re
import shlex
import shutil
import signal
import string
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from agents.options import OptionInfo, suggest_names
from testbed.errors import UsageError
from testbed.experiment.files import text, toml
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
_OF_OTHER_PORTS = {
    "first_port": "the port of the host {first}",
    "peer_ports": "the ports of the others, PORT,PORT",
}
_OF_THE_PAYLOAD = {
    "payload_bytes": "the size of a multicast's payload",
    "payload_file": "the path of a file with that many random letters",
}
"""These two tables have further placeholders for all words. A program's option of the same name
replaces one."""
OF_A_MULTICAST = {
    "id": "the name of the multicast, letters and digits",
    "payload": "as many letters as payload_bytes in the experiment",
}
_OF_A_PEER = {
    "peer": "another host, ADDRESS:PORT",
    "peer_address": "its address",
    "peer_port": "its port",
    "peer_name": "its name",
    "peer_number": "its number, from 0",
}

PEERS_BY_PORT = {
    "{first}:{port}": "{first}:{first_port}",
    "{peer_address}:{port}": "{peer}",
    "{peer_name}:{port}": "{peer_name}:{peer_port}",
}
"""Ways to name a peer that need the same port on all hosts, and what `base_port` needs instead."""

GROUPS = {
    "ready": "",
    "joined": "node",
    "left": "node",
    "failed": "node",
    "delivered": "id",
    "sent": "id",
}
"""The names of patterns, and the group that each must contain."""

LONGEST_NAME = 20
"""The most bytes in the name of an event, as for the notes of protocols."""

OPTION = re.compile(r"[a-z][a-z0-9_]*")

HOSTS = re.compile(r"h([1-9]\d*)(?:(-)(?:h([1-9]\d*))?)?")
"""A key that chooses hosts: h1, h1-h3, or h2- for all others."""

ADDRESS = re.compile(r"http://(\{address\}|127\.0\.0\.1)(:(\d+|\{port\}))?(/\S*)?")
"""An address at which a program can be asked: on its own host."""

_LONGEST_WORD = 130_000
"""Linux starts no command with a word of 128 KiB. This leaves room for the other placeholders."""

_HOSTNAME = re.compile(r"(?=.{1,64}\Z)(?=.*[A-Za-z])\w[\w-]*(\.[\w-]+)*", re.ASCII)
_COUNTER = re.compile(r"\{(\d{1,9})\.\.\}")
"""In `hostnames`, {01..} stands for 01, 02 and so on."""

DEFAULT_PORT = 7000
_LAST_PORT = 65535
MAELSTROM = "maelstrom"
"""The protocol that a program may speak instead of printing its deliveries. Before a colon and a
command, it stands for a whole description: `maelstrom:./my-node`."""

_NOT_WITH_SPEAKS = ("terminal", "interactive", "first_input", "base_port")

WIRES = ("udp", "tcp")

NEW_START = "(testbed) a new start\n"
"""The line in a host's log after which the program knows nothing of the earlier runs."""

NEIGHBOURS = "neighbours"
SHAPES = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")
"""The option of a Maelstrom node that stands for Maelstrom's `--topology`, and its values."""

LONGEST = 1000
"""The most letters of a pattern. A longer one is a mistake, and would be slow on every line."""

KINDS: Mapping[str, tuple[str, str]] = {
    "about": ("text", 'about = "what it is"'),
    "package": ("text", 'package = "Debian: serf"'),
    "needs": ("words", 'needs = ["innd"]'),
    "folders": ("words", 'folders = ["/usr/lib/news/bin"]'),
    "start": ("words", 'start = ["program", "--name={name}"]'),
    "join": ("words", 'join = ["--join={first}"]'),
    "each_peer": ("words", 'each_peer = ["--peer", "{peer}"]'),
    "terminal": ("boolean", "terminal = false"),
    "interactive": ("boolean", "interactive = true"),
    "first_input": ("text", 'first_input = "{name}"'),
    "hostnames": ("text or words", 'hostnames = "vm{01..}.example.edu", or a list of names'),
    "roles": ("commands", '[roles] h1-h3 = ["--server"]'),
    "once_up": ("commands", '[once_up] h1 = ["program", "init"]'),
    "beside": ("words", 'beside = ["program", "subscribe"]'),
    "ask": ("text or words", 'ask = "http://{address}:8080/members", or the words of a command'),
    "ask_s": ("number", "ask_s = 0.5"),
    "rejoin": ("words", 'rejoin = ["program", "join", "{first}"]'),
    "multicast": ("words", 'multicast = ["program", "send", "{id}"]'),
    "tell": ("text", 'tell = "{id}"'),
    "speaks": ("text", 'speaks = "maelstrom"'),
    "wires": ("text", 'wires = "tcp"'),
    "stop": ("text", 'stop = "SIGTERM"'),
    "user": ("text", 'user = "news"'),
    "ports": ("numbers", "ports = [7946]"),
    "base_port": ("whole number", "base_port = 8000"),
    "period_s": ("number", "period_s = 0.2"),
    "ready_s": ("number", "ready_s = 60"),
    "settle_s": ("number", "settle_s = 3"),
    "apart_s": ("number", "apart_s = 0.5"),
    "memory_mb": ("number", "memory_mb = 1000"),
    "options": ("settings", "[options] timeout_ms = 2000"),
    "files": ("texts", '[files] "node.conf" = "name {name}"'),
    "events": ("texts", "[events] election = 'new leader'"),
    "counts": ("texts", "[counts] sent = 'sent (?P<count>\\d+)'"),
    "patterns": ("texts", "[patterns] delivered = 'got (?P<id>\\S+)'"),
}
"""The type of each key, and an example."""

_DOMAINS = (
    OptionInfo("speaks", str, "", choices=(MAELSTROM,)),
    OptionInfo("wires", str, choices=WIRES),
    OptionInfo("base_port", int, low=1, high=_LAST_PORT),
    OptionInfo("period_s", float, low=0.01, high=3600),
    OptionInfo("ready_s", float, low=1, high=1e6),
    OptionInfo("settle_s", float, low=0, high=1e6),
    OptionInfo("apart_s", float, low=0.01, high=1e6),
    OptionInfo("ask_s", float, low=0.01, high=1e6),
    OptionInfo("memory_mb", float, low=1, high=1e6),
)


@dataclass(frozen=True, slots=True)
class Program:
    """A description that has passed all checks."""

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
    """A command that runs on a host that does not know all others soon after they are up."""
    multicast: tuple[str, ...] = ()
    tell: str = "{id}"
    stop: str = "SIGTERM"
    user: str = ""
    """A user to run as, for programs that refuse to run as root."""
    ports: tuple[int, ...] = (DEFAULT_PORT,)
    period_s: float | None = None
    """The program's gossip period, or None."""
    ready_s: float = 60.0
    """The time limit for becoming ready. Each host adds one second."""
    settle_s: float = 0.0
    """A pause after all programs are ready, so that their first exchanges do not count as idle
    traffic."""
    apart_s: float | None = None
    """Time between the starts of two multicasts, if they do not disturb each other. None: each
    waits for the end of the one before."""
    memory_mb: float = 1000.0
    """The testbed ends a host whose processes use more."""
    files: Mapping[str, str] = field(default_factory=dict)
    patterns: Mapping[str, str] = field(default_factory=dict)
    counts: Mapping[str, str] = field(default_factory=dict)
    """Patterns for totals that the program prints at its end, by the name of the total."""
    roles: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Words that `start` has on some hosts only, by a key that chooses `HOSTS`."""
    once_up: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Commands that some hosts run once, when all programs are up, by a key that chooses
    `HOSTS`."""
    beside: tuple[str, ...] = ()
    """A command that runs beside the program on each host, and starts again if it ends."""
    ask: str | tuple[str, ...] = ()
    """An address or a command whose answer is read like the program's output, every `ask_s`."""
    ask_s: float = 0.5
    speaks: str = ""
    """The protocol of its standard streams: "" for ids and lines of JSON, or `MAELSTROM`."""
    wires: str = "udp"
    """How the testbed carries the messages of a program that `speaks`: "udp" or "tcp"."""
    options: Mapping[str, str | int | float] = field(default_factory=dict)
    """Further placeholders, which an experiment may set: each with its default."""
    events: Mapping[str, str] = field(default_factory=dict)
    """Patterns for events that are counted and timed, by their name."""
    hostnames: str | tuple[str, ...] = ()
    """The names of the first hosts, or one name with a counter for all hosts."""
    each_peer: tuple[str, ...] = ()
    """Words that are added to `start` once for each other host."""
    terminal: bool | None = None
    """Whether its standard output is a terminal. That of a program that `speaks` never is.
    None means a terminal, and a second attempt with a pipe if no line matches."""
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
        """The text for which `parse` returns this description."""
        if self.path.suffix.lower() == ".toml":
            return str(self.path)
        return f"{MAELSTROM}:{shlex.join(self.filled(self.start, {}))}"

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
        if self.port_of(nodes - 1) > _LAST_PORT:
            raise UsageError(
                f"program {self.name}: base_port = {self.base_port} gives the last of {nodes} "
                f"nodes the port {self.port_of(nodes - 1)}, but ports end at {_LAST_PORT}; "
                f"write {_LAST_PORT + 1 - nodes} or less"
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
        """The words of the command that polls the program (`ask`), or its URL as a single word."""
        return (self.ask,) if isinstance(self.ask, str) else self.ask

    def on(self, commands: Mapping[str, tuple[str, ...]], number: int) -> Iterator[tuple[str, ...]]:
        """Returns the commands in a table such as `roles` that apply to the host with this number,
        from 0."""
        return (words for key, words in commands.items() if _selects_host(key, number))

    def filled(self, words: Iterable[str], values: Mapping[str, object]) -> list[str]:
        """Returns the words of a command with the placeholders filled in."""
        return [word.format_map(values) for word in words]

    @property
    def promises_deliveries(self) -> bool:
        """Whether the description says how the program multicasts or delivers."""
        sends = self.multicast or self.speaks or self.tell != "{id}"
        return bool(sends or self.patterns.keys() & {"delivered", "sent"})

    def hostname(self, number: int) -> str:
        """Returns the name by which programs know the host with this number, from 0."""
        if isinstance(self.hostnames, str):
            return _COUNTER.sub(
                lambda first: str(int(first[1]) + number).zfill(len(first[1])), self.hostnames
            )
        return self.hostnames[number] if number < len(self.hostnames) else f"h{number + 1}"

    def _list_templates(self) -> Iterator[tuple[str, str]]:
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
            f"{{{placeholder}}}" in each or variable in each for _, each in self._list_templates()
        ):
            return True
        readable = (Path(file) for file in self.code_files() if os.access(file, os.R_OK))
        return any(
            variable.encode() in _find_testbed_variables(file, file.stat().st_mtime_ns)
            for file in readable
        )

    def check_payload(self, size: int) -> None:
        """Raises `UsageError` if the command `multicast` cannot hold a payload."""
        if any(size * word.count("{payload}") > _LONGEST_WORD for word in self.multicast):
            raise UsageError(
                f"program {self.name}: payload_bytes = {size}, but a command-line argument is "
                f"limited to {_LONGEST_WORD} bytes; use a smaller payload, or replace {{payload}} "
                f"by {{payload_file}} or {{payload_bytes}} in {self.path}"
            )

    def unused_payload(self, size: int) -> Iterator[str]:
        """Yields a warning's text if `payload_bytes` does not reach the program."""
        unused = f"payload_bytes = {size} is ignored, because"
        if any(map(self.uses, {"payload", *_OF_THE_PAYLOAD} - self.options.keys())):
            return
        if self.speaks:
            yield f"{unused} Maelstrom broadcasts numbers"
        else:
            yield unused + " the description has no {payload}, {payload_bytes} or {payload_file}"

    def unused_options(self, options: Mapping[str, object]) -> Iterator[str]:
        """Yields a warning's text for each changed option that may not reach the program."""
        for name, value in options.items():
            is_ours = self.speaks and name == NEIGHBOURS
            if value != self.options[name] and not is_ours and not self.uses(name):
                yield (
                    f"the description has no {{{name}}}, so that option is ignored unless the "
                    f"program reads TESTBED_{name.upper()}"
                )


@cache
def _find_testbed_variables(file: Path, _changed_ns: int) -> bytes:
    """Returns the `TESTBED_` variable names that occur in a script or a binary."""
    return b" ".join(re.findall(rb"TESTBED_\w+", file.read_bytes()))


def _selects_host(key: str, number: int) -> bool:
    """Returns whether a key such as `h1-h3` includes the host with this number, from 0."""
    match = HOSTS.fullmatch(key)
    assert match is not None
    first, dash, last = match.groups()
    end = int(last) if last else number + 1 if dash else int(first)
    return int(first) <= number + 1 <= end


def parse(source: str) -> Program:
    """Returns the description in a TOML file, or that of a command after `maelstrom:`. Raises
    `UsageError`."""
    kind, colon, command = source.partition(":")
    if kind != MAELSTROM or not colon:
        return read(text.user_path(source).absolute(), source)
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UsageError(f"protocol {source!r}: {error}; add the closing quote") from None
    if not words:
        raise UsageError(f"protocol {source!r}: no command; write {MAELSTROM}:./my-node")
    installed = "/" not in words[0] and shutil.which(words[0])
    words = [words[0] if installed else _make_absolute(words[0]), *map(_make_absolute, words[1:])]
    first = Path(words[0])
    if "/" in words[0] and not os.path.isfile(first):
        remedy = f"after {MAELSTROM}:, write the command that starts one node"
        raise UsageError(f"protocol {source!r}: no such file: {first}; {remedy}")
    # The node is named after its script, not after the interpreter.
    interpreted = first.parent.name in ("", "bin") and shutil.which(first.name)
    files = (Path(word) for word in words[1:] if interpreted and os.path.isfile(word))
    return Program(
        path=next((file for file in files if file.suffix.lower() != ".toml"), first),
        start=tuple(word.replace("{", "{{").replace("}", "}}") for word in words),
        speaks=MAELSTROM,
        options={NEIGHBOURS: SHAPES[0]},
    )


def _make_absolute(word: str) -> str:
    """Makes a word absolute if it is a path, because a program runs in a folder of its own."""
    exists = os.path.exists(word) if "/" in word else os.path.isfile(word)
    is_path = exists or word.startswith(("./", "../", "~/"))
    return str(text.user_path(word).absolute()) if is_path else word


def read(path: Path, source: str = "") -> Program:
    """Reads and checks a description. Errors refer to it as `source`. Raises `UsageError`."""
    source = source or str(path)
    tables = _read_toml(path, source)
    _check_keys(source, tables)
    values = {key: _convert_lists_to_tuples(value) for key, value in tables.items()}
    if "base_port" in values:
        values.setdefault("ports", ())
    if values.get("speaks"):
        values["options"] = {NEIGHBOURS: SHAPES[0], **values.get("options", {})}
        shape = values["options"][NEIGHBOURS]
        _check_domain(source, OptionInfo(NEIGHBOURS, str, choices=SHAPES), shape)
    program = Program(path=path.resolve(), **values)
    _check_placeholders(source, program)
    for info in _DOMAINS:
        if (value := getattr(program, info.name)) not in (None, info.default):
            _check_domain(source, info, value)
    _check_patterns(source, program)
    excluded = [key for key in _NOT_WITH_SPEAKS if tables.get(key)]
    if program.speaks and (excluded or "sent" in program.patterns):
        key = excluded[0] if excluded else "[patterns] sent"
        raise UsageError(f"{source}: the keys speaks and {key} cannot be combined; remove one")
    _check_events_and_counts(source, program)
    _check_hosts(source, program)
    _check_hostnames(source, program)
    _check_ports_signal_and_files(source, program)
    return program


def _check_keys(source: str, tables: Mapping[str, Any]) -> None:
    """Raises `UsageError` for an unknown, mistyped or missing key, or two ways to multicast."""
    for key, value in tables.items():
        if key not in KINDS:
            raise UsageError(f"{source}: unknown key {key}; {suggest_names(key, KINDS)}")
        _check_value_type(source, key, value)
    if not tables.get("start"):
        raise UsageError(f"{source}: the key start is missing; write {KINDS['start'][1]}")
    ways = [key for key in ("speaks", "multicast", "tell") if key in tables]
    if len(ways) > 1:
        raise UsageError(
            f"{source}: {' and '.join(ways)} cannot be combined; keep only one of them"
        )


def _check_patterns(source: str, program: Program) -> None:
    for key in program.patterns:
        if key not in GROUPS:
            raise UsageError(
                f"{source}: [patterns] unknown key {key}; {suggest_names(key, GROUPS)}"
            )
    for key, pattern in program.patterns.items():
        _check_pattern(source, f"[patterns] {key}", pattern, GROUPS[key])


def _check_events_and_counts(source: str, program: Program) -> None:
    for key, pattern in program.events.items():
        if key in GROUPS or not 0 < len(key.encode()) <= LONGEST_NAME:
            raise UsageError(
                f"{source}: [events] {key!r}: give another name, of 1..{LONGEST_NAME} characters"
            )
        _check_pattern(source, f"[events] {key}", pattern, "")
    for key, pattern in program.counts.items():
        group = "more" if "(?P<more>" in pattern else "count"
        _check_pattern(source, f"[counts] {key}", pattern, group)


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


def _read_toml(path: Path, source: str) -> dict[str, Any]:
    try:
        return toml.loads(text.read(path))
    except FileNotFoundError:
        raise UsageError(f"program {source}: no such file; give the path of a TOML file") from None
    except OSError as error:
        raise UsageError(f"{source}: {error.strerror}; specify a readable file") from error
    except ValueError as error:
        raise UsageError(f"{source}: invalid TOML: {error}; fix the syntax") from error


def _convert_lists_to_tuples(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _convert_lists_to_tuples(each) for key, each in value.items()}
    return tuple(value) if isinstance(value, list) else value


def _check_value_type(source: str, key: str, value: Any) -> None:
    kind, example = KINDS[key]
    number = isinstance(value, int | float) and not isinstance(value, bool)
    words = isinstance(value, list) and all(isinstance(word, str) for word in value)
    fits = {
        "text": isinstance(value, str),
        "boolean": isinstance(value, bool),
        "number": number,
        "whole number": type(value) is int,
        "words": words,
        "text or words": words or isinstance(value, str),
        "commands": isinstance(value, dict)
        and all(isinstance(v, list) and all(isinstance(w, str) for w in v) for v in value.values()),
        "numbers": isinstance(value, list) and all(type(each) is int for each in value),
        "settings": isinstance(value, dict)
        and all(isinstance(each, str | int | float) for each in value.values()),
        "texts": isinstance(value, dict) and all(isinstance(v, str) for v in value.values()),
    }[kind]
    if not fits:
        raise UsageError(f"{source}: {key} = {value!r}: write {example}")


def _check_domain(source: str, info: OptionInfo, value: Any) -> None:
    if not info.accepts(value):
        raise UsageError(f"{source}: {info.refusal(value)}")


def _check_placeholders(source: str, program: Program) -> None:
    for name in program.options:
        if name in {**PLACEHOLDERS, **OF_A_MULTICAST} or not OPTION.fullmatch(name):
            raise UsageError(
                f"{source}: [options] {name}: use a name made of lowercase letters, digits and _"
            )
    known = {**PLACEHOLDERS, **_OF_OTHER_PORTS, **_OF_THE_PAYLOAD, **program.options}
    further = {"multicast": OF_A_MULTICAST, "tell": OF_A_MULTICAST, "each_peer": _OF_A_PEER}
    for key, each in program._list_templates():
        _check_template(source, key, each, {**known, **further.get(key, {})})
        for wrong, right in PEERS_BY_PORT.items() if program.base_port else ():
            if wrong in each:
                raise UsageError(
                    f"{source}: {key}: {wrong} refers to the node itself, because base_port gives "
                    f"each node a different port; write {right}"
                )
    names = any("{id}" in each for each in program.multicast or (program.tell,))
    if not names and "sent" not in program.patterns:
        key = "multicast" if program.multicast else "tell"
        raise UsageError(f"{source}: {key} has no {{id}}, which identifies a delivery; add it")


def _check_template(source: str, key: str, words: str, known: Mapping[str, object]) -> None:
    try:
        fields = list(string.Formatter().parse(words))
    except ValueError:
        raise UsageError(
            f"{source}: {key}: a single brace in {words!r}; write {{{{ or }}}} for a brace"
        ) from None
    for _, name, form, conversion in fields:
        if name is None:
            continue
        if name in _OF_A_PEER and name not in known:
            raise UsageError(
                f"{source}: {key}: unknown placeholder {{{name}}}; write {{peers}} for a "
                f"comma-separated list, or {KINDS['each_peer'][1]}"
            )
        if name not in known:
            raise UsageError(
                f"{source}: {key}: unknown placeholder {{{name}}}; {suggest_names(name, known)}"
            )
        if form or conversion:
            raise UsageError(f"{source}: {key}: {words!r}: write {{{name}}} alone")


def _check_pattern(source: str, key: str, pattern: str, group: str) -> None:
    """Refuses an invalid pattern, or one without the group that it must have."""
    if len(pattern) > LONGEST:
        raise UsageError(f"{source}: {key}: the pattern has {len(pattern)} characters; shorten it")
    try:
        groups = re.compile(pattern).groupindex
    except re.error as error:
        raise UsageError(
            f"{source}: {key} = {pattern!r}: {error}; fix the regular expression"
        ) from None
    if group and group not in groups:
        raise UsageError(
            rf"{source}: {key} = {pattern!r}: no group {group}; put (?P<{group}>\S+) where the "
            f"{group} appears"
        )


def _check_hosts(source: str, program: Program) -> None:
    """Raises `UsageError` for a wrong entry in `roles` or `once_up`, or if `ask` is a URL that is
    not on the program's own host."""
    for name, table in (("roles", program.roles), ("once_up", program.once_up)):
        for key, words in table.items():
            if not HOSTS.fullmatch(key):
                raise UsageError(
                    f"{source}: [{name}] {key}: no such hosts; write h1, h1-h3, or h2- for all "
                    "but the first"
                )
            if not words:
                raise UsageError(f"{source}: [{name}] {key} is empty; add at least one argument")
    if isinstance(program.ask, str) and not ADDRESS.fullmatch(program.ask):
        raise UsageError(
            f"{source}: ask = {program.ask!r}: write an address of the host itself, such as "
            "http://{address}:8080/members, or a command as a list of arguments"
        )


def _check_hostnames(source: str, program: Program) -> None:
    given = program.hostnames
    if isinstance(given, str) and not _COUNTER.search(given):
        raise UsageError(
            f"{source}: hostnames = {given!r}: no open-ended counter; write {KINDS['hostnames'][1]}"
        )
    taken = {"localhost"}
    for number, name in enumerate([program.hostname(0)] if isinstance(given, str) else given):
        if not _HOSTNAME.fullmatch(name):
            raise UsageError(
                f"{source}: hostnames: {name!r} is not a valid host name; use up to 64 letters, "
                "digits, dashes and dots"
            )
        ours = re.fullmatch(r"h(0|[1-9]\d*)(\.test)?", name.lower())
        if name.lower() in taken or (ours and int(ours[1]) != number + 1):
            raise UsageError(
                f"{source}: hostnames: {name!r} cannot name h{number + 1}; give each host a "
                "unique name, other than localhost, h1, h2 and so on"
            )
        taken.add(name.lower())


def _check_ports_signal_and_files(source: str, program: Program) -> None:
    has_port = program.ports or program.base_port
    if not has_port or not all(0 < port <= _LAST_PORT for port in program.ports):
        raise UsageError(
            f"{source}: ports = {list(program.ports)}: give whole numbers from 1 to 65535"
        )
    if program.stop not in signal.Signals.__members__:
        known = [name for name in signal.Signals.__members__ if name in _ENDING]
        raise UsageError(
            f"{source}: stop = {program.stop!r}: unknown signal; "
            f"{suggest_names(program.stop, known)}"
        )
    for name in program.files:
        if not name or name.startswith("/") or ".." in Path(name).parts:
            raise UsageError(f"{source}: [files] {name!r}: give a path inside the host's folder")


_ENDING = ("SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGKILL")
