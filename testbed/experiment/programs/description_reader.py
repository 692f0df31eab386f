"""Reads the TOML file that describes an external program into a `Program`, and rejects invalid
keys, values, placeholders and patterns.

`description.Program` explains the keys. With `speaks = "maelstrom"`, the program exchanges messages
in the format of the Maelstrom test tool. Its option `NEIGHBOURS` then selects one of Maelstrom's
topologies (`SHAPES`), and `wires` selects UDP or TCP.
"""

import os
import re
import shlex
import shutil
import signal
import string
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from agents.options import OptionInfo, suggest_names
from testbed.errors import UsageError
from testbed.experiment.files import text, toml
from testbed.experiment.programs.description import (
    HOST_RANGE,
    HOSTNAME_COUNTER,
    MAELSTROM,
    MAELSTROM_TRANSPORTS,
    MAX_PORT,
    NEIGHBOURS,
    PAYLOAD_PLACEHOLDERS,
    PEERS_BY_PORT,
    PLACEHOLDERS,
    SHAPES,
    Program,
)

_PORT_PLACEHOLDERS = {
    "first_port": "the port of the host {first}",
    "peer_ports": "the ports of the others, PORT,PORT",
}
_MULTICAST_PLACEHOLDERS = {
    "id": "the name of the multicast, letters and digits",
    "payload": "as many letters as payload_bytes in the experiment",
}
_PEER_PLACEHOLDERS = {
    "peer": "another host, ADDRESS:PORT",
    "peer_address": "its address",
    "peer_port": "its port",
    "peer_name": "its name",
    "peer_number": "its number, from 0",
}
_REQUIRED_GROUPS = {
    "ready": "",
    "joined": "node",
    "left": "node",
    "failed": "node",
    "delivered": "id",
    "sent": "id",
}
"""The keys of `[patterns]`, with the named group that each regular expression must contain."""
_MAX_NAME_BYTES = 20
"""The maximum length of a name in `[events]`. Protocols have the same limit for the names of the
events that they record in a trace."""
_OPTION_NAME = re.compile(r"[a-z][a-z0-9_]*")
_LOCAL_URL = re.compile(r"http://(\{address\}|127\.0\.0\.1)(:(\d+|\{port\}))?(/\S*)?")
"""A URL that the key `ask` may name, for the testbed to poll. It must refer to the program's own
host."""
_HOSTNAME = re.compile(r"(?=.{1,64}\Z)(?=.*[A-Za-z])\w[\w-]*(\.[\w-]+)*", re.ASCII)
_NOT_WITH_SPEAKS = ("terminal", "interactive", "first_input", "base_port")
"""The keys that cannot be combined with the key `speaks`."""
_MAX_PATTERN_LENGTH = 1000
"""A longer regular expression is probably a mistake, and would be slow on every line of output."""
_STOP_SIGNALS = ("SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGKILL")
KEYS: Mapping[str, tuple[str, str]] = {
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
"""The type of each key, and an example for error messages. "words" is a list of strings. The types
"commands", "texts" and "settings" are tables of such lists, of strings, and of scalar values."""
_ALLOWED_VALUES = (
    OptionInfo("speaks", str, "", choices=(MAELSTROM,)),
    OptionInfo("wires", str, choices=MAELSTROM_TRANSPORTS),
    OptionInfo("base_port", int, low=1, high=MAX_PORT),
    OptionInfo("period_s", float, low=0.01, high=3600),
    OptionInfo("ready_s", float, low=1, high=1e6),
    OptionInfo("settle_s", float, low=0, high=1e6),
    OptionInfo("apart_s", float, low=0.01, high=1e6),
    OptionInfo("ask_s", float, low=0.01, high=1e6),
    OptionInfo("memory_mb", float, low=1, high=1e6),
)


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
    """Makes an argument absolute if it is a path, because a program runs in its own folder."""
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
        _check_allowed_value(source, OptionInfo(NEIGHBOURS, str, choices=SHAPES), shape)
    program = Program(path=path.resolve(), **values)
    _check_placeholders(source, program)
    for info in _ALLOWED_VALUES:
        if (value := getattr(program, info.name)) not in (None, info.default):
            _check_allowed_value(source, info, value)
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
    """Raises `UsageError` for an unknown, mistyped or missing key, or if several keys define how to
    start a multicast."""
    for key, value in tables.items():
        if key not in KEYS:
            raise UsageError(f"{source}: unknown key {key}; {suggest_names(key, KEYS)}")
        _check_value_type(source, key, value)
    if not tables.get("start"):
        raise UsageError(f"{source}: the key start is missing; write {KEYS['start'][1]}")
    multicast_keys = [key for key in ("speaks", "multicast", "tell") if key in tables]
    if len(multicast_keys) > 1:
        raise UsageError(
            f"{source}: {' and '.join(multicast_keys)} cannot be combined; keep only one of them"
        )


def _check_patterns(source: str, program: Program) -> None:
    for key in program.patterns:
        if key not in _REQUIRED_GROUPS:
            raise UsageError(
                f"{source}: [patterns] unknown key {key}; {suggest_names(key, _REQUIRED_GROUPS)}"
            )
    for key, pattern in program.patterns.items():
        _check_pattern(source, f"[patterns] {key}", pattern, _REQUIRED_GROUPS[key])


def _check_events_and_counts(source: str, program: Program) -> None:
    for key, pattern in program.events.items():
        if key in _REQUIRED_GROUPS or not 0 < len(key.encode()) <= _MAX_NAME_BYTES:
            raise UsageError(
                f"{source}: [events] {key!r}: give another name, of 1..{_MAX_NAME_BYTES} characters"
            )
        _check_pattern(source, f"[events] {key}", pattern, "")
    for key, pattern in program.counts.items():
        # The group "count" captures a total, and "more" captures an increment.
        group = "more" if "(?P<more>" in pattern else "count"
        _check_pattern(source, f"[counts] {key}", pattern, group)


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
    kind, example = KEYS[key]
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


def _check_allowed_value(source: str, info: OptionInfo, value: Any) -> None:
    if not info.accepts(value):
        raise UsageError(f"{source}: {info.refusal(value)}")


def _check_placeholders(source: str, program: Program) -> None:
    for name in program.options:
        if name in {**PLACEHOLDERS, **_MULTICAST_PLACEHOLDERS} or not _OPTION_NAME.fullmatch(name):
            raise UsageError(
                f"{source}: [options] {name}: use a name made of lowercase letters, digits and _"
            )
    known = {**PLACEHOLDERS, **_PORT_PLACEHOLDERS, **PAYLOAD_PLACEHOLDERS, **program.options}
    extra_placeholders = {
        "multicast": _MULTICAST_PLACEHOLDERS,
        "tell": _MULTICAST_PLACEHOLDERS,
        "each_peer": _PEER_PLACEHOLDERS,
    }
    for key, template in program.list_templates():
        _check_template(source, key, template, {**known, **extra_placeholders.get(key, {})})
        for wrong, right in PEERS_BY_PORT.items() if program.base_port else ():
            if wrong in template:
                raise UsageError(
                    f"{source}: {key}: {wrong} refers to the node itself, because base_port gives "
                    f"each node a different port; write {right}"
                )
    # A multicast is started by the command `multicast`, or by sending the text `tell` as input.
    has_id = any("{id}" in template for template in program.multicast or (program.tell,))
    if not has_id and "sent" not in program.patterns:
        key = "multicast" if program.multicast else "tell"
        raise UsageError(f"{source}: {key} has no {{id}}, which identifies a delivery; add it")


def _check_template(source: str, key: str, words: str, known: Mapping[str, object]) -> None:
    try:
        fields = list(string.Formatter().parse(words))
    except ValueError:
        raise UsageError(
            f"{source}: {key}: a single brace in {words!r}; write {{{{ or }}}} for a brace"
        ) from None
    for _, name, format_spec, conversion in fields:
        if name is None:
            continue
        if name in _PEER_PLACEHOLDERS and name not in known:
            raise UsageError(
                f"{source}: {key}: unknown placeholder {{{name}}}; write {{peers}} for a "
                f"comma-separated list, or {KEYS['each_peer'][1]}"
            )
        if name not in known:
            raise UsageError(
                f"{source}: {key}: unknown placeholder {{{name}}}; {suggest_names(name, known)}"
            )
        if format_spec or conversion:
            raise UsageError(f"{source}: {key}: {words!r}: write {{{name}}} alone")


def _check_pattern(source: str, key: str, pattern: str, group: str) -> None:
    """Rejects an invalid regular expression, or one that lacks the named `group`."""
    if len(pattern) > _MAX_PATTERN_LENGTH:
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
    """Raises `UsageError` for a wrong entry in `roles` (extra arguments for some hosts) or
    `once_up` (commands to run on some hosts after the start), or if `ask` is a URL that is not on
    the program's own host."""
    for name, table in (("roles", program.roles), ("once_up", program.once_up)):
        for key, words in table.items():
            if not HOST_RANGE.fullmatch(key):
                raise UsageError(
                    f"{source}: [{name}] {key}: no such hosts; write h1, h1-h3, or h2- for all "
                    "but the first"
                )
            if not words:
                raise UsageError(f"{source}: [{name}] {key} is empty; add at least one argument")
    if isinstance(program.ask, str) and not _LOCAL_URL.fullmatch(program.ask):
        raise UsageError(
            f"{source}: ask = {program.ask!r}: write an address of the host itself, such as "
            "http://{address}:8080/members, or a command as a list of arguments"
        )


def _check_hostnames(source: str, program: Program) -> None:
    given = program.hostnames
    if isinstance(given, str) and not HOSTNAME_COUNTER.search(given):
        raise UsageError(
            f"{source}: hostnames = {given!r}: no open-ended counter; write {KEYS['hostnames'][1]}"
        )
    taken = {"localhost"}
    for number, name in enumerate([program.hostname(0)] if isinstance(given, str) else given):
        if not _HOSTNAME.fullmatch(name):
            raise UsageError(
                f"{source}: hostnames: {name!r} is not a valid host name; use up to 64 letters, "
                "digits, dashes and dots"
            )
        default_name = re.fullmatch(r"h(0|[1-9]\d*)(\.test)?", name.lower())
        if name.lower() in taken or (default_name and int(default_name[1]) != number + 1):
            raise UsageError(
                f"{source}: hostnames: {name!r} cannot name h{number + 1}; give each host a "
                "unique name, other than localhost, h1, h2 and so on"
            )
        taken.add(name.lower())


def _check_ports_signal_and_files(source: str, program: Program) -> None:
    has_port = program.ports or program.base_port
    if not has_port or not all(0 < port <= MAX_PORT for port in program.ports):
        raise UsageError(
            f"{source}: ports = {list(program.ports)}: give whole numbers from 1 to 65535"
        )
    if program.stop not in signal.Signals.__members__:
        known = [name for name in signal.Signals.__members__ if name in _STOP_SIGNALS]
        raise UsageError(
            f"{source}: stop = {program.stop!r}: unknown signal; "
            f"{suggest_names(program.stop, known)}"
        )
    for name in program.files:
        if not name or name.startswith("/") or ".." in Path(name).parts:
            raise UsageError(f"{source}: [files] {name!r}: give a path inside the host's folder")
