"""Limits the bandwidth of an interface by `tc`, as Mininet does, and reads the limit back."""

from __future__ import annotations

import math
import re
import subprocess
from collections.abc import Sequence

from testbed.emulator.kernel import namespaces, qdiscs
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.errors import ShapingError

program = "tc"
"""The real one, also in a lab whose `tc` is replaced."""

_WANTED = re.compile(r"rate ([\d.]+)Mbit")
_ROUNDED = 1e-4
"""The kernel counts whole bytes a second."""


def remove(netns: int, device: str) -> None:
    """Removes all queueing disciplines of a device; does nothing if it has only the kernel's."""
    if _read_queues(netns, device).qdiscs:  # asking is much faster than starting `tc`
        _run_tc(netns, [f"qdisc del dev {device} root"])


def limit(netns: int, device: str, commands: Sequence[str]) -> None:
    """Runs the commands of `tc` that limit a device's bandwidth, and reads the limit back.

    Raises ShapingError if the kernel refuses one, or holds another limit.
    """
    if refusal := _run_tc(netns, commands):
        line, _, words = refusal.partition(": ")
        raise ShapingError(
            f"{device}: the kernel rejected `tc {commands[int(line) - 1]}`: {words}; remove this "
            "option, or load the kernel module of that queueing discipline"
        )
    wanted = next(float(match[1]) for each in commands if (match := _WANTED.search(each)))
    for held in _read_limits_mbit(netns, device):
        if not math.isclose(wanted, held, rel_tol=_ROUNDED, abs_tol=8e-6):
            raise ShapingError(
                f"{device}: requested a bandwidth of {wanted:g} Mbit/s, but the kernel reports "
                f"{held:g}; is another program changing its queues?"
            )


def _run_tc(netns: int, commands: Sequence[str]) -> str:
    """Runs commands of `tc`. Returns the number and the error of the one that failed, as `2:
    Illegal rate`; "" if none did."""
    with namespaces.in_netns(netns):
        try:
            done = subprocess.run(
                [program, "-batch", "-"], input="\n".join(commands), capture_output=True, text=True
            )
        except FileNotFoundError as error:
            raise ShapingError("tc: not found; install the package iproute2") from error
    if not done.returncode:
        return ""
    # The last line is "Command failed -:2".
    *words, last = done.stderr.strip().splitlines()
    reason = " ".join(word.removeprefix("Error: ") for word in words)
    return f"{last.rpartition(':')[2]}: {reason}"


def _read_queues(netns: int, device: str) -> qdiscs.Queues:
    with namespaces.in_netns(netns), NetlinkSocket(device) as channel:
        return qdiscs.Queues(channel, device)


def _read_limits_mbit(netns: int, device: str) -> list[float]:
    """Returns the limits of the classes of HTB, and of TBF."""
    queues = _read_queues(netns, device)
    return [each.rate_mbit for each in (*queues.qdiscs, *queues.classes.values()) if each.rate_mbit]
