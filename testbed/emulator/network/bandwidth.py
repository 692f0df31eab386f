"""Limits the bandwidth of an interface by `tc`, as Mininet does, and reads the limit back."""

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

_HTB_CLASS = 0x5_0001
"""The class 5:1, which has the limit in Mininet's commands."""


def remove(netns: int, device: str) -> None:
    """Removes all queueing disciplines of a device; does nothing if it has only the kernel's."""
    if _read_queues(netns, device).qdiscs:  # asking is much faster than starting `tc`
        _run_tc(netns, [f"qdisc del dev {device} root"])


def limit(netns: int, device: str, commands: Sequence[str]) -> None:
    """Runs the commands of `tc` that limit a device's bandwidth in place of its earlier queues,
    and reads the limit back.

    Raises ShapingError if the kernel refuses one, or holds another limit.
    """
    commands = _adapt_commands(_read_queues(netns, device), device, commands)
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


def _adapt_commands(queues: qdiscs.Queues, device: str, commands: Sequence[str]) -> Sequence[str]:
    """Returns the commands that turn a device's `queues` into those of `commands`. The rate of
    Mininet's HTB is changed in place, so that no packet passes without a limit."""
    root = queues.below(qdiscs.ROOT)
    if root is None:
        return commands
    has_htb = root.kind == "htb" and root in queues.rates_mbit and [*queues.classes] == [_HTB_CLASS]
    if not (has_htb and commands[0].endswith("handle 5:0 htb default 1")):
        return [f"qdisc del dev {device} root", *commands]
    adapted = [commands[1].replace("class add", "class change")]
    if queues.below(_HTB_CLASS):
        adapted.append(f"qdisc del dev {device} parent 5:1")
    return [*adapted, *commands[2:]]


def _run_tc(netns: int, commands: Sequence[str]) -> str:
    """Runs commands of `tc`. Returns the number and the error of the one that failed, as `2:
    Illegal rate`; "" if none did."""
    with namespaces.in_netns(netns):
        try:
            done = subprocess.run(
                [program, "-batch", "-"],
                input="\n".join(commands),
                capture_output=True,
                text=True,
                close_fds=False,  # it ends at once, and closing takes longer in a larger network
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
