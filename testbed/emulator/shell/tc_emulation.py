"""The `tc` of a script's lab: it acts as in stock Mininet, on kernels with and without netem.

`install` replaces the program, so a thread of the script's process sees every call. Before a
change, a `TCLink` gets the netem queue that Mininet would have given it. Then the real `tc` runs.
Without netem, a placeholder takes netem's place among the queues, so the kernel still decides what
`add`, `change` and `del` mean, and the link's cable loses and delays the packets. A command that
shows queues changes nothing: `tc_listing` adds the cable's options and counters to its output.

Left out without netem: netem for only some packets, and what `netem_options` does not know.
"""

import functools
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import dropwhile
from pathlib import Path
from typing import NamedTuple

from testbed.emulator.kernel import namespaces, qdiscs
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import bandwidth, impaired_links
from testbed.emulator.shaping.backend_choice import probe_backend
from testbed.emulator.shaping.netem import LIMIT_PACKETS, Netem
from testbed.emulator.shell import tc_listing
from testbed.errors import ShapingError, TestbedError
from topologies.links import netem_options
from topologies.links.impairments import PERFECT, Impairment, combine_in_series
from topologies.model.errors import GraphError

_FOLDER = Path("/run/testbed/tc")

_SERVER = "_TESTBED_TC_SERVER"
"""The variable that names the process which answers `tc`. By default, the script's does."""

_UNLIMITED_MBIT = 999_000
_PLACEHOLDER = ("tbf", "rate", f"{_UNLIMITED_MBIT}mbit", "burst", "100m", "limit", "100m")
"""For a netem at the root. Like netem, TBF has one class, below which scripts add other queues."""

_REPLACES = "Warning: this replaces"

Answer = tuple[int, str, str]
"""The exit status, standard output and standard error of a command."""


class NetemQueue(NamedTuple):
    """A netem queue that a command has made."""

    words: Sequence[str]
    impairment: Impairment
    problem: str = ""
    """Why no impairment stands for the words. Only a kernel with netem has such queues."""


_netems: dict[tuple[int, str], dict[qdiscs.Qdisc, NetemQueue]] = {}
"""By the inode of the namespace, and the interface."""

replaced: set[str] = set()
"""The interfaces on which a netem queue was changed or deleted."""

_answer_call: Callable[..., Answer] | None = None
"""None until `install` is called."""


@functools.cache
def is_netem_missing() -> bool:
    """Returns whether the kernel lacks netem."""
    return probe_backend(Netem()) is not None


def install(
    failed: Callable[[str], None] | None = None,
    impossible: Callable[[TestbedError], None] | None = None,
) -> None:
    """Replaces `tc` in this lab, also for callers that give its whole path.

    Scripts seldom read the answer of `tc`. So `failed` is called with a message if a command would
    also fail in Mininet, or if its `add` replaces other queues. `impossible` is called with an
    error if a command cannot be emulated here.
    """
    global _answer_call
    if _FOLDER.exists():
        return
    _FOLDER.mkdir(parents=True)
    ours, bandwidth.program = _FOLDER / "tc", str(_FOLDER / "real")
    seen = f"/proc/{os.getpid()}/root{_FOLDER}"  # a node's privateDirs may hide /run
    client = [sys.executable, "-I", "-S", str(Path(__file__).with_name("tc_client.py"))]
    server = f"{seen}/${{{_SERVER}:-{os.getpid()}}}"
    ours.write_text(f'#!/bin/sh\nexec {shlex.join(client)} {server} {seen}/real "$@"\n')
    ours.chmod(0o755)
    if program := shutil.which("tc"):
        shutil.copy(program, bandwidth.program)
        namespaces.mount(str(ours), program, "", namespaces.MS_BIND)
    else:
        os.environ["PATH"] += f":{_FOLDER}"

    def answer_call(netns: int, folder: str, flags: list[str], words: list[str]) -> Answer:
        command = f"`tc {' '.join(words)}`"
        try:
            status, output, stderr = execute(netns, words, flags, folder)
        except Exception as error:  # the thread must go on, or every later `tc` would hang
            if impossible and not _may_fail(netns, words):
                impossible(ShapingError(f"{command}: {error}"))
            return 2, "", f"tc: {error}\n"
        if status and failed and _parse_verb(words) in ("add", "change", "replace"):
            failed(f"{command} failed: {''.join(stderr.strip().splitlines()[:1])}")
        elif failed and _REPLACES in stderr:
            failed(f"{command} replaces{stderr.partition(_REPLACES)[2].rstrip()}")
        return status, output, stderr

    _answer_call = answer_call
    serve_own_nodes()


def serve_own_nodes() -> None:
    """Makes this process answer the `tc` of the nodes that it creates from now on, because only it
    knows their cables. Does nothing if `tc` has not been replaced."""
    address, answer_call = _FOLDER / str(os.getpid()), _answer_call
    if not answer_call or address.exists():
        return
    server = socket.socket(socket.AF_UNIX)
    server.bind(str(address))
    server.listen(socket.SOMAXCONN)
    os.environ[_SERVER] = address.name

    def serve() -> None:
        while True:
            with server.accept()[0] as caller, suppress(OSError, ValueError):  # it was killed
                question, (netns,), *_ = socket.recv_fds(caller, 1 << 16, 1)
                with os.fdopen(netns):
                    caller.sendall(json.dumps(answer_call(netns, *json.loads(question))).encode())

    threading.Thread(target=serve, name="tc", daemon=True).start()


def _may_fail(netns: int, words: Sequence[str]) -> bool:
    """Returns whether the script may continue after this command has failed: the command only
    reads, or its link is being removed, as by `net.stop()`."""
    name = _get_word_after("dev", words)
    if not (name and _parse_verb(words)):
        return bool(shutil.which(bandwidth.program))
    with suppress(NetlinkError):
        device = Device(netns, name)
        # The kernel deletes the interface a moment after its cable is closed.
        had_cable = name in impaired_links.list_cabled_interfaces(netns)
        return not device.exists() or (had_cable and not device.cable)
    return True


def execute(netns: int, words: list[str], flags: Sequence[str] = (), folder: str = "/") -> Answer:
    """Carries out `tc FLAGS WORDS` in a namespace, with `folder` as its working directory. Returns
    the exit status, standard output and standard error. Raises ShapingError if the command cannot
    be emulated."""
    name = _get_word_after("dev", words)
    with impaired_links.changing:
        named = [name] if name else impaired_links.list_cabled_interfaces(netns)
        devices = [device for each in named if (device := Device(netns, each, folder)).exists()]
        if name and devices and _parse_verb(words):
            devices[0].take_over()
            return devices[0].change(words)
        status, output, stderr = _run_real_tc(netns, [*flags, *words], folder)
        for device in devices if words and "qdisc".startswith(words[0]) else ():
            output = device.without_placeholders(output)
        return status, output, stderr


@dataclass
class Device:
    """An interface. `folder` is the caller's, because a command may name a file."""

    netns: int
    name: str
    folder: str = "/"

    def __post_init__(self) -> None:
        self._made = _netems.setdefault((os.fstat(self.netns).st_ino, self.name), {})
        self.cable, self._side = impaired_links.find_cable(self.netns, self.name)

    def exists(self) -> bool:
        with suppress(NetlinkError):
            return bool(self.queues())
        return False

    def queues(self, flows: Iterable[tuple[bytes, bytes]] = ()) -> qdiscs.Queues:
        with namespaces.in_netns(self.netns), NetlinkSocket(self.name) as channel:
            return qdiscs.Queues(channel, self.name, flows)

    def netems(self, queues: qdiscs.Queues) -> dict[qdiscs.Qdisc, NetemQueue]:
        """Returns the disciplines in `queues` that `tc` commands have created as netem, whether
        real or emulated by a placeholder. Forgets the ones that no longer exist."""
        there = [each for each in queues.qdiscs if each.rate_mbit in (None, _UNLIMITED_MBIT)]
        for gone in self._made.keys() - there:
            del self._made[gone]
        return dict(self._made)

    def take_over(self) -> None:
        """Turns the options of a TCLink into the netem queue that Mininet would have made for
        them."""
        if self.cable and (queue := self.cable.as_netem.pop(self._side, None)):
            if "loss" in queue:  # `set_loss` may have changed it since
                del queue[queue.index("loss") : queue.index("loss") + 2]
            queue += netem_options.format_loss(self.cable.impairment(self._side))
            status, _, stderr = self._change(["qdisc", "replace", "dev", self.name, *queue])
            if status:
                raise ShapingError(f"{self.name}: {' '.join(queue)}: {stderr.strip()}")
            if not is_netem_missing():
                self.cable.impair(self._side, PERFECT)

    def change(self, words: list[str]) -> Answer:
        """Carries out a command that adds, changes or deletes a queue, a class or a filter."""
        queues = self.queues()
        earlier = self.netems(queues)
        status, output, stderr = self._change(words)
        if self.cable and self._made and not self._made.keys() & earlier.keys():
            self.cable.reset_counts(self._side)
        # Older kernels refuse an `add` in the place of a queue of another kind.
        remaining = self.queues().qdiscs
        lost = [each for each in queues.qdiscs if each not in remaining]
        if lost and _parse_verb(words) == "add":
            kinds = " and ".join("netem" if each in earlier else each.kind for each in lost)
            stderr += (
                f"{_REPLACES} {kinds} on {self.name}, whose options no longer apply; use `tc "
                "qdisc change` to modify a queue\n"
            )
        return status, output, stderr

    def _change(self, words: list[str]) -> Answer:
        queues = self.queues()
        before = self.netems(queues)
        if "netem" in words:
            answer = self._change_netem(words, queues)
        else:
            answer = _run_real_tc(self.netns, words, self.folder)
        if re.search("kind is unknown|classifier not found|Failed to load TC action", answer[2]):
            raise ShapingError(
                f"{answer[2].splitlines()[0]} Load its module, or remove it from the command"
            )
        queues = self.queues()
        netems = self.netems(queues)
        if any(netems.get(qdisc) != netem for qdisc, netem in before.items()):
            replaced.add(self.name)
        if is_netem_missing() and (netems or before):
            try:
                self._impair_cable(netems, queues)
            except (ShapingError, GraphError) as error:
                self.change(["qdisc", "del", "dev", self.name, "root"])
                raise _make_no_netem_error(
                    f"{error}; all queues of {self.name} are deleted"
                ) from error
        return answer

    def _change_netem(self, words: list[str], queues: qdiscs.Queues) -> Answer:
        at, verb = words.index("netem"), _parse_verb(words)
        head, options = words[:at], words[at + 1 :]
        old = _find_addressed_queue(head, queues)
        known = self._made.get(old) if old else None
        try:
            kept = known.impairment if known else PERFECT
            new = NetemQueue(options, netem_options.parse(options, kept))
        except GraphError as error:
            new = NetemQueue(options, PERFECT, str(error))
        if is_netem_missing():
            if old and not known and verb in ("change", "delete"):
                return 2, "", "Error: Invalid qdisc name.\n"
            if new.problem and verb != "delete":
                raise _make_no_netem_error(new.problem)
            at_root = old.parent == qdiscs.ROOT if old else "root" in head
            words = [
                *head,
                *(_PLACEHOLDER if at_root else ("pfifo", "limit", str(_get_limit_packets(new)))),
            ]
        answer = _run_real_tc(self.netns, words, self.folder)
        if (
            not answer[0]
            and verb != "delete"
            and (made := _find_addressed_queue(head, self.queues()))
        ):
            self._made[made] = new
        return answer

    def _impair_cable(self, netems: dict[qdiscs.Qdisc, NetemQueue], queues: qdiscs.Queues) -> None:
        if netems.keys() - queues.common:
            raise ShapingError(
                "netem for only some packets is not supported; make it the root qdisc, or set "
                "per-pair delays in a table of regions (see docs/guides/wide-area.md)"
            )
        if netems and not self.cable:
            raise ShapingError(
                f"{self.name} is not attached to a link; specify an interface that is"
            )
        # Below another queue, the placeholder has the limit, and the cable has it again.
        parts = (
            replace(each.impairment, queue_packets=None) if qdisc.limit_packets else each.impairment
            for qdisc, each in netems.items()
        )
        if self.cable:
            self.cable.impair(
                self._side,
                combine_in_series(parts),
                min(map(_get_limit_packets, netems.values()), default=None),
            )

    def without_placeholders(self, listing: str) -> str:
        """Returns the output of `tc qdisc show`, with netem in place of its placeholders."""
        interface = self._find_emulated_interface()
        return tc_listing.insert_netems(listing, interface) if interface else listing

    def _find_emulated_interface(self) -> tc_listing.Interface | None:
        """Returns the netem queues that this interface's cable emulates, with their counts; None if
        there are none."""
        if not self.cable:
            return None
        queues = self.queues()
        above = queues.common
        if words := self.cable.as_netem.get(self._side):
            parent, what = (
                _get_word_after("parent", words) or None,
                self.cable.impairment(self._side),
            )
            # Without a bandwidth, nothing limits the packets of a TCLink.
            unnamed = netem_options.DEFAULT_LIMIT if parent else LIMIT_PACKETS
            limit = int(_get_word_after("limit", words) or unnamed)
            shown = [tc_listing.Netem(_get_word_after("handle", words), parent, what, limit)]
        elif is_netem_missing() and (netems := self.netems(queues)):
            shown = [
                tc_listing.Netem(
                    _format_handle(qdisc.handle),
                    None if qdisc.parent == qdiscs.ROOT else _format_handle(qdisc.parent),
                    netem.impairment,
                    _get_limit_packets(netem),
                )
                for qdisc, netem in netems.items()
            ]
            above = [*dropwhile(lambda qdisc: qdisc not in netems, reversed(above))]
        else:
            return None
        handles = {_format_handle(qdisc.handle) for qdisc in above}
        return tc_listing.Interface(self.name, shown, handles, self.cable.counts(self._side))


def _get_limit_packets(netem: NetemQueue) -> int:
    return netem.impairment.queue_packets or netem_options.DEFAULT_LIMIT


def _format_handle(number: int) -> str:
    """Formats a handle as `tc` does: 0x50001 is 5:1, and 0x100000 is 10:."""
    major, minor = divmod(number, 1 << 16)
    return f"{major:x}:{minor:x}" if minor else f"{major:x}:"


def _make_no_netem_error(problem: str) -> ShapingError:
    return ShapingError(f"this kernel has no netem (modprobe sch_netem), and without it: {problem}")


def _parse_verb(words: Sequence[str]) -> str:
    """Returns the command's verb in full; "" if it changes nothing."""
    verbs = ("add", "change", "replace", "delete") if words[1:] else ()
    return next((verb for verb in verbs if verb.startswith(words[1])), "")


def _get_word_after(key: str, words: Sequence[str]) -> str:
    return words[words.index(key) + 1] if key in words[:-1] else ""


def _find_addressed_queue(words: Sequence[str], queues: qdiscs.Queues) -> qdiscs.Qdisc | None:
    """Returns the queue that a `tc` command addresses by `root`, `parent` or `handle`, or None."""
    if "root" in words:
        return queues.below(qdiscs.ROOT)
    major, _, minor = (
        _get_word_after("parent", words) or _get_word_after("handle", words)
    ).partition(":")
    try:
        number = int(major, 16) << 16 | int(minor or "0", 16)
    except ValueError:  # `tc` says what is wrong
        return None
    if "parent" in words:
        return queues.below(number)
    return next((each for each in queues.qdiscs if each.handle == number), None)


def _run_real_tc(netns: int, words: Sequence[str], folder: str) -> Answer:
    if not shutil.which(bandwidth.program):
        raise ShapingError("tc: not found; install the package iproute2")
    with namespaces.in_netns(netns):
        done = subprocess.run(
            [bandwidth.program, *words],
            cwd=folder if os.path.isdir(folder) else None,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
        )
    return done.returncode, done.stdout, done.stderr
