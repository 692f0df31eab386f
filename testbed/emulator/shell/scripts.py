"""Runs scripts that were written for stock Mininet, unchanged, in a lab.

Imports such as `from mininet.net import Mininet` give them the testbed's classes. Unless they
need Open vSwitch, Linux bridges replace it, and there are no controllers, which a line on standard
error says. A file that only defines a `Topo` gets a command line on it.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from types import ModuleType
from typing import Any, ClassVar, NoReturn

import mininet
import mininet.clean
import mininet.cli
import mininet.link
import mininet.net
import mininet.node
import mininet.nodelib

from testbed.emulator import _script_files, network
from testbed.emulator.network.impaired_links import Cable
from testbed.emulator.network.tclinks import CabledLink
from testbed.emulator.shell import _machine_interfaces, _topos, tc_emulation
from testbed.emulator.shell.mininet_cli import Commands
from testbed.errors import TestbedError, UsageError
from topologies.formats import wiring

_MODULES = (mininet.clean, mininet.cli, mininet.link, mininet.net, mininet.node, mininet.nodelib)

COMMANDS = Path("/run/testbed/commands")
"""Stand-ins for programs that scripts call. The folder is private to the lab."""

SWITCHES = ("OVSSwitch", "OVSKernelSwitch", "OVSBridge", "UserSwitch", "IVSSwitch", "LinuxBridge")
_CONTROLLERS = (
    *("Controller", "DefaultController", "OVSController", "RemoteController", "NOX", "Ryu"),
)

_UNDECIDED = ("1", "2")
"""A bridge's port is listening or learning."""

_STAND_INS = {
    "mn": "exit 0",  # `mn -c` would delete files of other programs, and the lab is clean
    "sudo": 'while [ "${1#-}" != "$1" ]; do shift; done; exec "$@"',  # a lab's user is root already
}

_at_end = ExitStack()
"""Callbacks for the end of the script."""


class Switch(network.Bridge):
    """Stands for switches that need Open vSwitch. Their own options have no effect."""

    def start(self, controllers: Any = None) -> None:
        """As any bridge's. Scripts that start their switches themselves may call it twice."""
        if not self.running:
            super().start(controllers)

    def connected(self) -> bool:
        """Whether the spanning tree has decided about every port. In a loop, it blocks one."""
        states = (Path(f"/sys/class/net/{port}/brport/state") for port in self._ports())
        return all(state.read_text().strip() not in _UNDECIDED for state in states)


class NoController(mininet.node.Controller):  # type: ignore[misc]
    """Stands for a controller. There is no process, and its commands have no effect."""

    waiting = False
    pid = None

    def __init__(self, name: str = "c0", *_args: Any, **params: Any) -> None:
        self.name, self.params, self.port = name, params, params.get("port", 6653)
        self.ip = params.get("ip", "127.0.0.1")
        self.intfs: dict[int, Any] = {}
        self.nameToIntf: dict[str, Any] = {}

    def cmd(self, *_args: Any, **_params: Any) -> str:
        return ""

    start = stop = terminate = sendCmd = cmdPrint = config = cmd


class Mininet(network.Network):
    """A network with the defaults of Mininet's."""

    plain_link: ClassVar[type[network.Link]] = network.Link

    def __init__(
        self,
        topo: Any = None,
        switch: Any = Switch,
        host: Any = network.Host,
        controller: Any = NoController,
        link: Any = network.Link,
        **params: Any,
    ) -> None:
        link = self.plain_link if link is network.Link else link
        own = {"switch": switch, "host": host, "controller": controller, "link": link}
        super().__init__(topo=topo, **own, **params)

    def build(self) -> None:
        """As Mininet's. If switches form a loop, they run the spanning tree, or packets would
        circle for ever."""
        super().build()
        if self.switches or self.controllers:
            _say("Linux bridges replace Open vSwitch, and there are no controllers")
        self.break_loops()

    def break_loops(self) -> None:
        if self.blocked():
            for switch in self.switches:
                switch.stp = True

    def start(self) -> None:
        """As Mininet's. With a spanning tree, it waits until that passes packets."""
        self.break_loops()  # links may have been added since `build`
        super().start()
        if any(getattr(switch, "stp", False) for switch in self.switches):
            _say("switches form a loop, so their spanning tree needs half a minute")
            self.waitConnected()

    def interact(self) -> None:
        """As Mininet's, with our command line."""
        self.run(_Prompt, self)

    def blocked(self) -> list[Any]:
        """The links between switches that the spanning tree blocks."""
        switches = [switch.name for switch in by_priority(self.switches)]
        ends = [(link.intf1.node.name, link.intf2.node.name) for link in self.links]
        return [self.links[place] for place in wiring.blocked(switches, ends)]


def by_priority(switches: Iterable[Any]) -> list[Any]:
    """The first switch becomes the root of the spanning tree."""
    return sorted(switches, key=lambda switch: getattr(switch, "prio", 0))


class _Prompt(Commands):
    """A script's command line. There the user reads the answers of `tc`."""

    is_open = False

    def run(self) -> None:
        _Prompt.is_open = True
        try:
            super().run()
        finally:
            _Prompt.is_open = False


class _Stopped(BaseException):
    """Ends a script whose `tc` is impossible. It is no Exception, so few scripts catch it."""


def run(
    path: Path,
    arguments: Sequence[str],
    choose: Callable[[Path, Sequence[str]], Mapping[str, Any]] | None = None,
) -> int:
    """Runs a script with these arguments, in a lab. Returns its exit status. `choose` returns
    other classes for the script, such as those of Open vSwitch."""
    stopped = threading.Event()

    def failed(problem: str) -> None:
        if not _Prompt.is_open:
            print(f"{position(path)}: {problem}", file=sys.stderr, flush=True)

    def impossible(error: TestbedError) -> None:
        if not (_Prompt.is_open or stopped.is_set()):
            failed(str(error))
            stopped.set()
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGRTMIN)

    def stop(*_signal: Any) -> NoReturn:
        raise _Stopped

    signal.signal(signal.SIGRTMIN, stop)
    try:
        sys.argv[0] = str(path)  # for `_say`
        classes = choose(path, arguments) if choose else {}
        prepare(classes)
        tc_emulation.install(failed, impossible)
        _machine_interfaces.install(lambda interface: _say(f"left out: {interface}"))
        Cable.pass_carrier()
        with _at_end, _script_files.own_modules(path):
            names = _script_files.execute(path, ModuleType("__main__"), arguments)
            if not networks:
                _open_topo(_topos.choose(names, arguments, "", classes))
    except SystemExit as end:
        if isinstance(end.code, str):
            print(end.code, file=sys.stderr)
        if end.code not in (0, None):
            return end.code if isinstance(end.code, int) else 1
    except (Exception, _Stopped) as error:
        if not stopped.is_set():
            print(_script_files.describe(error, path), file=sys.stderr)
        return 2 if isinstance(error, UsageError) else 1
    return int(stopped.is_set())


def position(path: Path) -> str:
    """The file and line at which the script is. Any thread may ask."""
    frame = sys._current_frames()[threading.main_thread().ident or 0]
    return _script_files.place(traceback.extract_stack(frame), path)


def _open_topo(chosen: _topos.Chosen) -> None:
    if chosen.left_out:
        _say(f"left out: {'; '.join(chosen.left_out)}")
    with mininet.net.Mininet(topo=chosen.topo, **chosen.options) as net:
        print(f"{chosen.name}: {len(net.hosts)} hosts; exit with ^D", flush=True)
        _Prompt(net)


networks: list[network.Network] = []
"""The networks that the script has made, with any class."""


def prepare(classes: Mapping[str, Any] | None = None) -> None:
    """Gives the modules of Mininet the testbed's classes, or else these `classes`, by name.
    Mininet itself keeps its own. Call it only in a lab."""
    make = network.Network.__init__

    def noted(net: network.Network, *args: Any, **params: Any) -> None:
        networks.append(net)
        make(net, *args, **params)

    network.Network.__init__ = noted  # type: ignore[method-assign, assignment]
    mininet.net.Mininet.inited = True  # keeps it from changing limits of the machine
    mininet.clean.Cleanup.cleanup = staticmethod(lambda: None)
    if tc_emulation.is_missing():  # only a link with a cable can begin to lose packets later
        Mininet.plain_link = CabledLink
    ours = {name: getattr(network, name) for name in network.__all__}
    ours |= dict.fromkeys(SWITCHES, Switch) | dict.fromkeys(_CONTROLLERS, NoController)
    ours |= {"Mininet": Mininet, "Link": Mininet.plain_link, "OVSLink": Mininet.plain_link}
    ours |= {"CLI": _Prompt, "cleanup": lambda: None, **(classes or {})}
    for module in _MODULES:
        changed = ModuleType(module.__name__, module.__doc__)
        known = vars(module)
        vars(changed).update(known | {name: each for name, each in ours.items() if name in known})
        sys.modules[module.__name__] = changed
        setattr(mininet, module.__name__.partition(".")[2], changed)
    for name, text in _STAND_INS.items():
        add_command(name, text)
    os.environ["PATH"] = f"{COMMANDS}:{os.environ['PATH']}"


def add_command(name: str, text: str) -> None:
    """Puts a shell script first on the lab's PATH."""
    COMMANDS.mkdir(parents=True, exist_ok=True)
    file = COMMANDS / name
    file.write_text(f"#!/bin/sh\n{text}\n")
    file.chmod(0o755)


def _say(text: str) -> None:
    # One write, because threads call this while the script prints.
    print(f"{Path(sys.argv[0]).name}: {text}\n", end="", file=sys.stderr, flush=True)
