"""One program on one host: starts and ends it, reads its output, and decides whether it is
ready."""

import json
import os
import random
import re
import shutil
import signal
import socket
from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path

from testbed.emulator.kernel import open_ports
from testbed.emulator.programs import host_sandbox, pseudo_terminal
from testbed.emulator.programs.host_sandbox import Ending, HostSandbox, RunningProgram
from testbed.emulator.programs.log import HostLog
from testbed.emulator.programs.node_ports import LOOPBACK, NodePorts
from testbed.emulator.programs.node_state import NodeState
from testbed.emulator.programs.output_parser import (
    LONGEST,
    Lines,
    OutputParser,
    ProgramEvent,
    ResponseFilter,
    find_nearest_line,
    find_uncaught_error,
    make_printable,
)
from testbed.emulator.programs.sent_bytes import SentBytes
from testbed.experiment.programs.description import NEW_START, Program
from testbed.experiment.programs.plain_text import find_matches
from testbed.process_exit import list_children

AT_ONCE = 1000
"""Linux queues 10 lines of syslog by default, and at most 512 on common systems."""

MOST_LINES, MOST_MB = 10_000, 10
"""The most that a program may print in a second. More would delay the lines of the other hosts."""

RECENT_LINES, RECENT_LETTERS = 200, 1000
"""How much of the latest output is kept for error messages."""

MOST_UNSENT = 1 << 25
"""The most bytes that wait for a program's standard input: two of the largest payloads."""

FULL = "does not read its standard input, which is full"
CLOSED = "has closed its standard input, which the testbed uses to send it message ids"

USUAL = {"PYTHONUNBUFFERED": "1", "GOMAXPROCS": "1"}
"""Python would hold back its output until it has 8 kB. Go would start threads for all processors of
the machine, which costs a fifth more processor time with many hosts."""

_PORT = re.compile(r"(?<![\d.])\d{1,5}(?!\.?\d)")
"""A number that may be a port, and is no part of an address."""


class Group:
    """The names and addresses of all hosts."""

    def __init__(
        self,
        names: Sequence[str],
        addresses: Sequence[str],
        hostnames: Sequence[str] = (),
        base_port: int | None = None,
    ) -> None:
        """`hostnames` are the names that the program has built in. They also work without their
        domain, where that is unambiguous."""
        self.names = names
        self.addresses = addresses
        self.ports = None if base_port is None else NodePorts(base_port, len(names))
        """The ports of each node, if the program believes that all nodes share one machine."""
        self.seen_addresses = [LOOPBACK] * len(names) if self.ports else addresses
        """The addresses by which the program knows the hosts."""
        self.hostnames = hostnames or names
        short = [hostname.partition(".")[0] for hostname in self.hostnames]
        uses = Counter(name.lower() for name in (*short, *names))
        self._rows = []
        for address, name, hostname, alias in zip(
            addresses, names, self.hostnames, short, strict=True
        ):
            own = [hostname, alias if uses[alias.lower()] == 1 else hostname]
            words = (address, *(own if hostname != name else ()), f"{name}.test", name)
            self._rows.append([*dict.fromkeys(words)])
        self._numbers = {word.lower(): n for n, row in enumerate(self._rows) for word in row}

    def number(self, word: str) -> int | None:
        """Returns the number of the host with this name or address, or None. A port or an
        incarnation may follow after a colon. With `base_port`, a node's port identifies the host,
        and takes precedence over the name."""
        name, _, suffix = word.partition(":")
        if self.ports and _PORT.fullmatch(suffix) and int(suffix) in self.ports.listening:
            return self.ports.owner(int(suffix))
        number = self._numbers.get(name.lower())
        if number is not None or self.ports is None:
            return number
        owners = (self.ports.owner(int(port)) for port in _PORT.findall(word))
        return next((owner for owner in owners if owner is not None), None)

    def format_hosts_file(self) -> str:
        """Returns the text of /etc/hosts."""
        rows = ([seen, *row[1:]] for seen, row in zip(self.seen_addresses, self._rows, strict=True))
        return "\n".join([f"{LOOPBACK} localhost", *map(" ".join, rows), ""])


class HostProgram:
    """The program of one host, which may be started several times."""

    def __init__(
        self, program: Program, group: Group, number: int, control: Path, logs: Path, seed: int
    ) -> None:
        self.program = program
        self.number = number
        self.name = group.names[number]
        self.address = group.addresses[number]
        """The host's address in the emulated network."""
        self.place = HostSandbox(
            self.name, control / "own" / self.name, control, program.user, group.hostnames[number]
        )
        self.values = _compute_placeholders(program, group, number, self.place.folder, seed)
        self.state = NodeState()
        self.incarnation: RunningProgram | None = None
        self.up = False
        """Whether the program has reported that it is ready, or has opened its ports."""
        self.ready = False
        """Whether the program is up and, if it reports members, knows all others."""
        self.known: set[int] = set()
        self.suspected: set[int] = set()
        """The hosts that the program takes for dead."""
        self.unknown_name = ""
        """The first name in its reports that is no host's."""
        self.sent_bytes = SentBytes()
        self.started_ns = self.payload_bytes = 0
        self.kill_reason = ""
        """The testbed's reason for ending the program, or ""."""
        self.crash_description = ""
        """How the program ended, if that was unexpected and it was not started again."""
        self.needs_reset = False
        """Whether its next start must be independent of the earlier ones."""
        self.setup_commands = self._list_steps()
        """The commands that the host still has to run when all programs are up."""
        self.setup_error = ""
        """How the first of them ended, if it failed the last time."""
        self.unsent = bytearray()
        """The bytes for which its standard input has no room yet."""
        self.wants_terminal = program.terminal is not False and not program.speaks
        self.lacks_terminal = False
        self.in_block = False
        """Whether the latest output looked like a full buffer."""
        self._latest_bytes = 0
        self.ends_late = False
        """Whether it began with the overdue newline of a delivery."""
        self.echoed_ns = 0
        """When it was last seen to echo a command letter by letter."""
        self._unechoed, self._echo_pieces = b"", 0
        self._heard_ns = 0
        self.group = group
        self._lines, self._errors, self._beside = Lines(), Lines(), Lines()
        self.responses = ResponseFilter()
        self._ear = OutputParser({**program.patterns, **program.events})
        self._log = HostLog(logs / f"{self.name}.log")
        self.recent: deque[str] = deque(maxlen=RECENT_LINES)
        self._second = self._count = self._bytes = 0
        self.syslog = self._open_syslog()
        self._preloads = self.wants_terminal and not (program.terminal or program.interactive)
        if self._preloads:
            preload = control / self.name / pseudo_terminal.NODE_PRELOAD_FILE
            preload.write_text(pseudo_terminal.NODE_PRELOAD)
            preload.chmod(0o644)

    def start(self, now_ns: int, first: HostProgram | None = None) -> None:
        """Starts the program. `first` is a node to join, if there is one. The caller must be in the
        host's network namespace.
        """
        if self.needs_reset:
            self._forget_earlier_starts()
        self.values["first"] = (first or self).values["address"]
        if "first_port" not in self.program.options:
            self.values["first_port"] = (first or self).values["port"]
        self.place.folder.mkdir(parents=True, exist_ok=True)
        for name, text in self.program.files.items():
            path = self.place.folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text.format_map(self.values))
        roles = chain.from_iterable(self.program.on(self.program.roles, self.number))
        words = self.program.fill_placeholders(self.program.start, self.values)
        words += self._fill_peer_arguments() if self.program.each_peer else ()
        words += self.program.fill_placeholders(
            [*roles, *(self.program.join if first else ())], self.values
        )
        stop = signal.Signals[self.program.stop]
        self.sent_bytes.resume()
        self.incarnation = host_sandbox.start(
            self.place,
            words,
            self.environment(),
            stop,
            terminal=self.wants_terminal,
            interactive=self.program.interactive,
        )
        self.lacks_terminal = self.wants_terminal and not os.isatty(self.incarnation.stdout)
        for descriptor in self.incarnation.pipes:
            os.set_blocking(descriptor, False)
        # A line may hold a payload, also in hexadecimal.
        longest = LONGEST + 2 * self.payload_bytes
        self._lines, self._errors, self._beside = Lines(longest), Lines(longest), Lines(longest)
        self.responses = ResponseFilter()
        self.up = self.ready = False
        self.known, self.suspected = set(), set()
        self.unsent.clear()
        if answers := self.program.first_input.format_map(self.values):
            self.unsent += answers.removesuffix("\n").encode() + b"\n"
            self.flush_stdin()
        self.kill_reason = self.crash_description = ""
        self.started_ns = now_ns

    def _forget_earlier_starts(self) -> None:
        """Gives the host an empty folder, a new seed and its setup commands again."""
        shutil.rmtree(self.place.folder, ignore_errors=True)
        if "seed" not in self.program.options:
            self.values["seed"] = random.Random(str(self.values["seed"])).getrandbits(31)
        self.setup_commands, self.needs_reset = self._list_steps(), False
        self._log.mark(NEW_START)

    def _list_steps(self) -> list[list[str]]:
        commands = self.program.on(self.program.once_up, self.number)
        return [self.program.fill_placeholders(words, self.values) for words in commands]

    def _fill_peer_arguments(self) -> Iterator[str]:
        for other, address in enumerate(self.group.seen_addresses):
            if other != self.number:
                port = self.program.port_of(other)
                peer = {
                    "peer": f"{address}:{port}",
                    "peer_port": self.program.options.get("peer_port", port),
                    "peer_address": address,
                    "peer_name": self.group.hostnames[other],
                    "peer_number": other,
                }
                yield from self.program.fill_placeholders(
                    self.program.each_peer, {**self.values, **peer}
                )

    @property
    def runs(self) -> bool:
        """Whether the host's sandbox is set up, and its program is running."""
        return self.incarnation is not None and bool(list_children(self.incarnation.pid))

    def sources(self) -> Mapping[int, Callable[[int], Iterator[ProgramEvent]]]:
        """Returns the descriptors to watch while the program runs, each mapped to the method that
        reads it."""
        assert self.incarnation is not None
        return {self.incarnation.stdout: self.hear, self.incarnation.stderr: self._read_stderr}

    def tell(self, values: Mapping[str, object]) -> str:
        """Writes the command to multicast to the program's standard input. `values` fill the
        command's placeholders. Returns why that failed, or ""."""
        if len(self.unsent) > MOST_UNSENT:
            return FULL
        self._unechoed, self._echo_pieces = self.program.tell.format_map(values).encode(), 0
        self.unsent += self._unechoed + b"\n"
        return "" if self.flush_stdin() else CLOSED

    def flush_stdin(self) -> bool:
        """Writes as much of `unsent` as the program's standard input takes. Returns whether that
        input is still open."""
        assert self.incarnation is not None
        try:
            del self.unsent[: os.write(self.incarnation.stdin, self.unsent)]
        except BlockingIOError:
            pass
        except BrokenPipeError:
            self.unsent.clear()
            return False
        return True

    def environment(self) -> dict[str, str]:
        """Returns the environment of the program: the runner's own, with `TESTBED_NAME` and so on.
        Its home is the host's folder."""
        folder = str(self.place.folder)
        variables = {f"TESTBED_{key.upper()}": str(value) for key, value in self.values.items()}
        variables |= {"HOME": folder, "TMPDIR": folder, "PATH": self.program.search_path}
        if self.wants_terminal:  # nobody would answer a query to the terminal, or turn a page
            variables |= {"TERM": "dumb", "PAGER": "cat"}
        if self._preloads:
            require = f"--require /run/testbed/{pseudo_terminal.NODE_PRELOAD_FILE}"
            variables["NODE_OPTIONS"] = f"{os.environ.get('NODE_OPTIONS', '')} {require}".strip()
        return {**USUAL, **os.environ, **variables}

    def hear(self, now_ns: int) -> Iterator[ProgramEvent]:
        """Reads the program's standard output so far, and yields the events in it."""
        assert self.incarnation is not None
        data = pseudo_terminal.read(self.incarnation.stdout)
        if self.wants_terminal and pseudo_terminal.is_echo(data, self._unechoed):
            # Each letter counts once, because a log may repeat the id in many separate writes.
            self._unechoed = self._unechoed.partition(data)[2]
            self._echo_pieces += 1
            if self._echo_pieces >= pseudo_terminal.ECHO_PIECES:
                self.echoed_ns = now_ns
        is_late = now_ns - self._heard_ns > pseudo_terminal.LATE_NEWLINE_NS
        waiting = self._lines.unfinished(RECENT_LETTERS) if is_late and data else ""
        self.ends_late = bool(waiting) and any(
            event.kind == "delivered" for event in self._ear.parse_line(waiting)
        )
        self._heard_ns = now_ns if data else self._heard_ns
        yield from self._parse_output(self._lines.take(data), data, now_ns)

    def _read_stderr(self, now_ns: int) -> Iterator[ProgramEvent]:
        assert self.incarnation is not None
        data = pseudo_terminal.read(self.incarnation.stderr)
        if self.wants_terminal:  # a terminal is slower, so earlier lines may still wait there
            yield from self.hear(now_ns)
        yield from self._parse_output(self._errors.take(data), data, now_ns, "errors")

    def parse_beside_output(self, data: bytes, now_ns: int) -> Iterator[ProgramEvent]:
        """Yields the events in a piece of output of the helper command (`beside`) that runs
        alongside the program."""
        yield from self._parse_output(self._beside.take(data), data, now_ns, "beside")

    def parse_response(self, answer: str) -> list[ProgramEvent]:
        """Returns the events in the program's answer to a poll (`ask`) that its previous answer
        lacked. The first answer is logged, to help with writing patterns."""
        if not self.responses.has_responded:
            self._log.keep("answer", f"(first answer)\n{answer}\n".encode())
        return self.responses.find_new_events(
            event for line in answer.split("\n") for event in self._ear.parse_line(line)
        )

    def log(self, text: str) -> None:
        """Adds a remark of the testbed to the host's log."""
        self._log.keep("testbed", f"(testbed) {text}\n".encode())

    def find_sent_id(self, output: str) -> str:
        """Returns the program's own id for a multicast, found in the `output` of the command that
        sent it; "" if there is none."""
        return next(
            (match["id"] for match in find_matches(self.program.patterns["sent"], output)), ""
        )

    def read_syslog(self, now_ns: int) -> Iterator[ProgramEvent]:
        """Yields the events in the program's pending syslog(3) lines, one batch per call."""
        for _ in range(AT_ONCE):
            try:
                data = self.syslog.recv(pseudo_terminal.READ_BYTES)
            except BlockingIOError:
                return
            line = data.rstrip(b"\0\n").partition(b">")[2] or data
            text = line.decode(errors="replace")
            yield from self._parse_output([text], line + b"\n", now_ns, "syslog")

    def end(self) -> tuple[list[ProgramEvent], str]:
        """Closes the pipes of a program that has ended. Returns the events in its last output, and
        a sentence on how it ended."""
        assert self.incarnation is not None
        events: list[ProgramEvent] = []
        for source, lines, name in (
            (self.incarnation.stdout, self._lines, "output"),
            (self.incarnation.stderr, self._errors, "errors"),
        ):
            while data := pseudo_terminal.read(source):
                events += self._parse_output(lines.take(data), data, 0, name)
            events += self._parse_output(lines.end(), b"", 0)
        try:
            report = os.read(self.incarnation.status, 1000)
        except BlockingIOError:
            report = b""
        ending = Ending(*json.loads(report)) if report else None
        self._log.end()
        self.sent_bytes.suspend()
        for descriptor in self.incarnation.pipes:
            os.close(descriptor)
        self.incarnation = None
        self.up = self.ready = False
        return events, self._describe_ending(ending)

    @property
    def last_words(self) -> str:
        """A phrase that quotes the program's last line of output, for an error message."""
        last = next(filter(None, map(make_printable, reversed(self.recent))), "")
        return f"its last output: {last!r}" if last else "it had printed nothing"

    def check_ready(self, others: int) -> bool:
        """Updates and returns whether the program is ready. `others` is the number of hosts that it
        must know."""
        if not self.up and "ready" not in self.program.patterns:
            self.up = not self.closed_ports()
        knows_all = not self.tells_members or len(self.known) >= others
        self.ready = self.up and not self.setup_commands and knows_all
        return self.ready

    @property
    def tells_members(self) -> bool:
        """Whether the program reports which hosts it knows."""
        return "joined" in self.program.patterns

    def explain_not_ready(self, others: int) -> str:
        """Says why a program is not ready. `others` is the number of hosts that it should know."""
        if self.up and self.setup_commands:
            words = (
                f"{self.setup_commands[0][0]} {self.setup_error}"
                if self.setup_error
                else ("other hosts were not up yet")
            )
            return f"its once_up step has not completed: {words}"
        if self.up:
            if not (self.known or self.unknown_name):
                return (
                    f"it has discovered 0 of {others} peers (according to the `joined` pattern; "
                    f"{self._quote_nearest_line('joined')})"
                )
            hint = (
                f" ({self.unknown_name!r} is not the name or address of a host; see the "
                "`hostnames` key)"
            )
            known = f"it has discovered {len(self.known)} of {others} peers"
            return known + hint if self.unknown_name else known
        if "ready" in self.program.patterns:
            return (
                "no line of its output matches the `ready` pattern "
                f"({self._quote_nearest_line('ready')})"
            )
        closed = ", ".join(map(str, self.closed_ports()))
        opened, hint = {port for _, port in self.sockets()}, "see the `ports` key"
        if self.group.ports:
            first = self.program.port_of(0)
            hint = f"see base_port, which needs consecutive ports: {first}, {first + 1} and so on"
        instead = f", but has {self.describe_open_ports()} ({hint})" if opened else ""
        prompt = make_printable(self._lines.unfinished(RECENT_LETTERS))
        may_wait = prompt and opened <= {*self.needed_ports()}  # else a port is wrong
        asks = f" (if {prompt!r} is a prompt, see first_input)" if may_wait else ""
        return f"it has not opened port {closed} (UDP or TCP){instead}{asks}"

    @property
    def has_unread_order(self) -> bool:
        """Whether a command to multicast waits unread in the program's standard input. False while
        a command does not fit there, which voids the run instead."""
        if self.incarnation is None or self.program.multicast or self.unsent:
            return False
        return pseudo_terminal.has_unread(self.incarnation.stdin)

    def describe_missing_id(self) -> str:
        """Returns the error text for a program that has printed no id for its multicast."""
        return (
            f"printed no new id that matches the `sent` pattern; {self._quote_nearest_line('sent')}"
        )

    def lines(self) -> list[str]:
        """Returns the latest lines of the program's output, including unfinished ones."""
        rests = (each.unfinished(RECENT_LETTERS) for each in (self._lines, self._errors))
        return [*self.recent, *filter(str.strip, rests)]

    def _quote_nearest_line(self, pattern: str) -> str:
        line = find_nearest_line(self.lines(), self.program.patterns[pattern])
        return f"closest line: {make_printable(line)!r}" if line else "it has printed nothing"

    def sockets(self, protocol: str = "") -> set[tuple[str, int]]:
        """Returns the addresses and ports that are open on its host: for "udp", "tcp" or both."""
        if not protocol:
            return self.sockets("udp") | self.sockets("tcp")
        return (
            open_ports.list_sockets(self.incarnation.pid, protocol) if self.incarnation else set()
        )

    def describe_open_ports(self) -> str:
        """Returns a phrase that names up to four open ports, such as "UDP port 7946 open"."""
        ports = sorted({(port, each) for each in ("udp", "tcp") for _, port in self.sockets(each)})
        named = ", ".join(f"{protocol.upper()} port {port}" for port, protocol in ports[:4])
        return f"{named or 'no port'} open"

    def closed_ports(self) -> list[int]:
        """Returns the program's ports that are not open yet."""
        open_now = {port for _, port in self.sockets()}
        return [port for port in self.needed_ports() if port not in open_now]

    def needed_ports(self) -> list[int]:
        shared = self.program.shared_ports(len(self.group.names))
        return [*dict.fromkeys([self.program.port_of(self.number), *shared])]

    def resolve_member(self, word: str) -> int | None:
        """Returns the number of the host that the program names, or None if there is none."""
        number = self.group.number(word)
        if number is None and word and not self.unknown_name:
            self.unknown_name = make_printable(word)
            self.log(f"{self.unknown_name!r} is not the name or address of a host")
        return number

    def _parse_output(
        self, lines: Sequence[str], data: bytes, now_ns: int, source: str = "output"
    ) -> Iterator[ProgramEvent]:
        self._log.keep(source, data)
        self.in_block = pseudo_terminal.is_block(data, self._latest_bytes)
        self._latest_bytes = len(data) or self._latest_bytes
        if self._check_output_flood(len(lines), len(data), now_ns):
            return
        for line in lines:
            if line.strip():
                self.recent.append(line[:RECENT_LETTERS])
                yield from self._ear.parse_line(line)

    def _check_output_flood(self, lines: int, data: int, now_ns: int) -> bool:
        """Counts the program's output in this second. Returns whether it is over the limit, and
        then notes that in `why`."""
        if now_ns // 1_000_000_000 != self._second:
            self._second, self._count, self._bytes = now_ns // 1_000_000_000, 0, 0
        self._count += lines
        self._bytes += data
        if now_ns and (self._count > MOST_LINES or self._bytes > MOST_MB * 1_000_000):
            limit = f"{MOST_LINES:,} lines or {MOST_MB} MB in a second"
            self.kill_reason = (
                self.kill_reason or f"flooded its output: it printed more than {limit}"
            )
            return True
        return False

    def _describe_ending(self, ending: Ending | None) -> str:
        who = f"{self.program.name} on {self.name}"
        if self.kill_reason:
            return f"{who} {self.kill_reason}, and was terminated; {self.last_words}"
        if ending is None:
            return f"{who} was killed; {self.last_words}"
        status, left = ending
        if left and status == 0:
            return (
                f"{who} went into the background; start it with the option that keeps it in the "
                f"foreground; {self.last_words}"
            )
        how = f"exit status {status}" if status >= 0 else signal.Signals(-status).name
        if status and (error := find_uncaught_error(self.recent)) and error != self.recent[-1]:
            how += f", after {make_printable(error)!r}"
        return f"{who} ended ({how}); {self.last_words}"

    def _open_syslog(self) -> socket.socket:
        folder = self.place.control / self.name
        folder.mkdir(exist_ok=True)
        (folder / host_sandbox.LOG).unlink(missing_ok=True)
        syslog = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        syslog.bind(str(folder / host_sandbox.LOG))
        os.chmod(folder / host_sandbox.LOG, 0o666)
        return syslog


def _compute_placeholders(
    program: Program, group: Group, number: int, folder: Path, seed: int
) -> dict[str, object]:
    """Returns the values that placeholders in a program's commands, such as `{port}` and `{peers}`,
    have on the host `number`."""
    addresses = group.seen_addresses
    peers = [
        (address, program.port_of(other))
        for other, address in enumerate(addresses)
        if other != number
    ]
    return {
        "name": group.hostnames[number],
        "number": number,
        "nodes": len(group.names),
        "address": addresses[number],
        "port": program.port_of(number),
        "first": addresses[0],
        "first_port": program.port_of(0),
        "peers": ",".join(f"{address}:{port}" for address, port in peers),
        "peer_ports": ",".join(str(port) for _, port in peers),
        "folder": folder,
        "here": program.path.parent,
        "seed": random.Random(f"{seed}:{number}").getrandbits(31),
        **program.options,
    }
