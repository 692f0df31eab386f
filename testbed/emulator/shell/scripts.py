"""Runs scripts that were written for stock Mininet, unchanged, in a lab.

Imports such as `from mininet.net import Mininet` give them the testbed's classes. Open vSwitch is
replaced by Linux bridges, and controllers by none, which a line on standard error says. A file that
only defines a `Topo` gets a command line on it.
"""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Sequence
from pathlib import Path
from types import ModuleType
from typing import Any, ClassVar

import mininet
import mininet.clean
import mininet.cli
import mininet.link
import mininet.net
import mininet.node
import mininet.nodelib

from testbed.emulator import network, topology_files
from testbed.emulator.shell import tc_emulation
from testbed.emulator.shell.mininet_cli import Commands
from testbed.errors import TestbedError, UsageError

_MODULES = (mininet.clean, mininet.cli, mininet.link, mininet.net, mininet.node, mininet.nodelib)

COMMANDS = Path("/run/testbed/commands")
"""Stand-ins for programs that scripts call. The folder is private to the lab."""

_SWITCHES = ("OVSSwitch", "OVSKernelSwitch", "OVSBridge", "UserSwitch", "IVSSwitch", "LinuxBridge")
_CONTROLLERS = (
    *("Controller", "DefaultController", "OVSController", "RemoteController", "NOX", "Ryu"),
)

_UNDECIDED = ("1", "2")
"""A bridge's port is listening or learning."""

_STAND_INS = {
    "mn": "exit 0",  # `mn -c` would delete files of other programs, and the lab is clean
    "sudo": 'while [ "${1#-}" != "$1" ]; do shift; done; exec "$@"',  # a lab's user is root already
}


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
        if self._loops():
            for switch in self.switches:
                switch.stp = True

    def start(self) -> None:
        """As Mininet's. With a spanning tree, it waits until that passes packets."""
        super().start()
        if any(getattr(switch, "stp", False) for switch in self.switches):
            _say("switches form a loop, so their spanning tree needs half a minute")
            self.waitConnected()

    def _loops(self) -> bool:
        above: dict[Any, Any] = {switch: switch for switch in self.switches}

        def first(switch: Any) -> Any:
            while above[switch] is not switch:
                switch = above[switch]
            return switch

        for link in self.links:
            ends = link.intf1.node, link.intf2.node
            if all(end in above for end in ends):
                one, other = map(first, ends)
                if one is other:
                    return True
                above[one] = other
        return False


def run(path: Path, arguments: Sequence[str]) -> int:
    """Runs a script with these arguments, in a lab. Returns its exit status."""
    _substitute()
    source = path.read_bytes()
    if tc_emulation.is_missing():
        tc_emulation.install()
        if b"netem" in source:  # only a TCLink can begin to lose packets later
            Mininet.plain_link = network.TCLink
    main = ModuleType("__main__")
    main.__file__ = str(path)
    sys.modules["__main__"], sys.argv = main, [str(path), *arguments]
    sys.path.insert(0, str(path.parent))
    try:
        exec(compile(source, str(path), "exec"), main.__dict__)
        if not _made:
            _open_topo(path, vars(main))
    except SystemExit as end:
        if isinstance(end.code, str):
            print(end.code, file=sys.stderr)
        return end.code if isinstance(end.code, int) else int(end.code is not None)
    except TestbedError as error:
        lines = [
            frame.lineno
            for frame in traceback.extract_tb(error.__traceback__, None)
            if frame.filename == str(path)
        ]
        _say(f"line {lines[-1]}: {error}" if lines else str(error))
        return 2 if isinstance(error, UsageError) else 1
    except Exception as error:
        trace = error.__traceback__
        traceback.print_exception(error.with_traceback(trace and trace.tb_next))  # from the script
        return 1
    return 0


def _open_topo(path: Path, found: dict[str, Any]) -> None:
    makers = topology_files.makers(found)
    if not makers:
        raise UsageError("makes no network and defines no Topo; add one of them")
    name, make = next(iter(makers.items()))
    with Mininet(topo=make()) as net:
        print(f"{name}: {len(net.hosts)} hosts; exit with ^D", flush=True)
        Commands(net)


_made: list[network.Network] = []
"""The networks that the script has made, with any class."""


def _substitute() -> None:
    """Gives modules of Mininet the testbed's classes. Mininet itself keeps its own."""
    make = network.Network.__init__

    def noted(net: network.Network, *args: Any, **params: Any) -> None:
        _made.append(net)
        make(net, *args, **params)

    network.Network.__init__ = noted  # type: ignore[method-assign, assignment]
    mininet.net.Mininet.inited = True  # keeps it from changing limits of the machine
    ours = {name: getattr(network, name) for name in network.__all__}
    ours |= dict.fromkeys(_SWITCHES, Switch) | dict.fromkeys(_CONTROLLERS, NoController)
    ours |= {"Mininet": Mininet, "CLI": Commands, "cleanup": lambda: None}
    for module in _MODULES:
        changed = ModuleType(module.__name__, module.__doc__)
        known = vars(module)
        vars(changed).update(known | {name: each for name, each in ours.items() if name in known})
        sys.modules[module.__name__] = changed
        setattr(mininet, module.__name__.partition(".")[2], changed)
    COMMANDS.mkdir(parents=True)
    for name, text in _STAND_INS.items():
        file = COMMANDS / name
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)
    os.environ["PATH"] = f"{COMMANDS}:{os.environ['PATH']}"


def _say(text: str) -> None:
    print(f"{Path(sys.argv[0]).name}: {text}", file=sys.stderr, flush=True)
