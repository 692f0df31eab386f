"""Limits the bandwidth of an interface by `tc`, as Mininet does, and reads the limit back.

Source of the kernel's answer: linux/pkt_sched.h (tc_ratespec), rtnetlink(7).
"""

from __future__ import annotations

import math
import re
import struct
import subprocess
from collections.abc import Sequence

from testbed.emulator.kernel import namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, attributes
from testbed.errors import ShapingError

_GETQDISC, _GETTCLASS = 38, 42
_TCMSG = struct.Struct("=BxxxiIII")
_OPTIONS, _PARAMETERS = 2, 1  # TCA_OPTIONS; TCA_HTB_PARMS and TCA_TBF_PARMS
_RATE = struct.Struct("=8xI")  # tc_ratespec: 8 bytes, then bytes a second

_WANTED = re.compile(r"rate ([\d.]+)Mbit")
_ROUNDED = 1e-4
"""The kernel counts whole bytes a second."""


def remove(netns: int, device: str) -> None:
    """Removes all queueing disciplines of a device; does nothing if it has only the kernel's."""
    _tc(netns, [f"qdisc del dev {device} root"])


def limit(netns: int, device: str, commands: Sequence[str]) -> None:
    """Runs the commands of `tc` that limit a device.

    Raises ShapingError if the kernel refuses one, or holds another limit.
    """
    if refusal := _tc(netns, commands):
        line, _, words = refusal.partition(": ")
        raise ShapingError(
            f"{device}: the kernel refuses `tc {commands[int(line) - 1]}`: {words}; leave this "
            "option out, or load the kernel module of that queueing discipline"
        )
    wanted = next(float(found[1]) for each in commands if (found := _WANTED.search(each)))
    for held in _held_mbit(netns, device):
        if not math.isclose(wanted, held, rel_tol=_ROUNDED):
            raise ShapingError(
                f"{device}: wanted a bandwidth of {wanted:g} Mbit/s, the kernel says {held:g}; does"
                " another program change its queues?"
            )


def _tc(netns: int, commands: Sequence[str]) -> str:
    """Number and reason of the command that failed, as `2: Illegal rate`; "" if none did."""
    with namespaces.in_netns(netns):
        try:
            done = subprocess.run(
                ["tc", "-batch", "-"], input="\n".join(commands), capture_output=True, text=True
            )
        except FileNotFoundError as error:
            raise ShapingError("tc: not found; install the package iproute2") from error
    if not done.returncode:
        return ""
    # The last line is "Command failed -:2".
    *words, last = done.stderr.strip().splitlines()
    reason = " ".join(word.removeprefix("Error: ") for word in words)
    return f"{last.rpartition(':')[2]}: {reason}"


def _held_mbit(netns: int, device: str) -> list[float]:
    """The limits of the classes of HTB, and of TBF."""
    with namespaces.in_netns(netns), NetlinkSocket(device) as channel:
        index = rtnetlink.link(channel, device).index
        question = _TCMSG.pack(0, index, 0, 0, 0)
        answers = channel.fetch(_GETTCLASS, question, f"list the classes of {device}")
        answers += channel.fetch(_GETQDISC, question, f"list the queues of {device}")
    held = []
    for answer in answers:
        options = attributes(answer[_TCMSG.size :]).get(_OPTIONS, b"")
        parameters = attributes(options).get(_PARAMETERS, b"")
        if _TCMSG.unpack_from(answer)[1] == index and len(parameters) > _RATE.size:
            held.append(_RATE.unpack_from(parameters)[0] * 8 / 1e6)
    return held
