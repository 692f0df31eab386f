"""Carries out a script's own `tc qdisc ... netem` commands where the kernel has no netem.

Many scripts set loss with `h1.cmd("tc qdisc add dev h1-eth0 root netem loss 10%")`, and never read
the answer. Without sch_netem they would run on with no loss. So such a command becomes a call of
`TCIntf.config`, or an error.

Left out: netem below another queue, correlations, and options that a `TCLink` does not have.
"""

from __future__ import annotations

import re
from typing import Any

from testbed.emulator import network
from testbed.emulator.shaping.backend_choice import probed
from testbed.emulator.shaping.netem import Netem
from testbed.errors import ShapingError

_TC = r"(?:sudo )?(?:\S*/)?tc qdisc"
_ROOT = r"dev (?P<device>\S+) (?:handle \S+ )?root(?: handle \S+)?"
_SETS = "(?:add|change|replace)"
_ANY = re.compile(rf"(?:^|[;&|] ?){_TC} {_SETS} [^;&|]*\bnetem\b")
_SET = re.compile(rf"{_TC} {_SETS} {_ROOT} netem(?P<options>.*)")
_DELETE = re.compile(rf"{_TC} del(?:ete)? {_ROOT}")
_NUMBER = r"\d+(?:\.\d+)?"
_OPTION = re.compile(
    rf" (?:(?:delay|latency) (?P<delay>{_NUMBER}[a-z]*)(?: (?P<jitter>{_NUMBER}[a-z]*))?"
    rf"|loss(?: random)? (?P<loss>{_NUMBER})%?"
    rf"|rate (?P<bw>{_NUMBER})(?P<prefix>[kmg]?)bit"
    r"|limit (?P<max_queue_size>\d+))(?= |$)"
)
_MBIT = {"": 1e-6, "k": 1e-3, "m": 1.0, "g": 1e3}


def is_missing() -> bool:
    return probed(Netem()) is not None


def options(text: str) -> dict[str, Any] | None:
    """The arguments of `TCIntf.config` for the words after `netem`; None if it has no such."""
    text = text.lower()
    if _OPTION.sub("", text):
        return None
    found: dict[str, Any] = {"loss": 0}
    for option in _OPTION.finditer(text):
        found |= {name: value for name, value in option.groupdict().items() if value}
    if "bw" in found:
        found["bw"] = float(found["bw"]) * _MBIT[found.pop("prefix", "")]
    if "max_queue_size" in found:
        found["max_queue_size"] = int(found["max_queue_size"])
    return found


def emulate_tc(node: network.Node, command: str) -> bool:
    """Applies a command that would need netem. Returns False if the shell should run the command.

    Raises ShapingError if the command cannot be applied.
    """
    command = " ".join(command.split())
    if (deletion := _DELETE.match(command)) and (intf := _impairable(node, deletion["device"])):
        intf.config(loss=0)
        if not re.search("[;&|]", command):
            return True
    if not _ANY.search(command):
        return False
    if setting := _SET.fullmatch(command):
        intf, asked = _impairable(node, setting["device"]), options(setting["options"])
        if intf and asked:
            intf.config(**asked)
            return True
    raise ShapingError(
        f"{node}: `{command}`: this kernel has no netem. Without it, a command can set delay, "
        "loss, rate and limit as the root queue of one of the node's TCLinks; or modprobe sch_netem"
    )


def _impairable(node: network.Node, name: str) -> network.TCIntf | None:
    found = node.nameToIntf.get(name)
    return found if isinstance(found, network.TCIntf) else None


def install() -> None:
    """Looks at each command that a node is given from now on."""
    send = network.Node.sendCmd

    def send_or_apply(node: network.Node, *words: Any, **params: Any) -> None:
        listed = words[0] if words and isinstance(words[0], list) else words
        done = emulate_tc(node, " ".join(map(str, listed)))
        send(node, *(["true"] if done else words), **params)

    network.Node.sendCmd = send_or_apply
