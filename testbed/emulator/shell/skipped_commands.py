"""Replaces programs that a Mininet script calls, but that cannot run here, and logs their calls.

The testbed runs the script once to learn which network it builds. The replaced programs are the
tools of Open vSwitch, and network tools that this machine lacks. The log shows the user what an
experiment omits.
"""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

from testbed.emulator.shell import (
    scripts,
)

_CALL_LOGS = Path("/run/testbed/skipped")
"""The folder with one log for each replaced program, which lists the arguments of its calls."""
_PACKET_FILTER = re.compile(
    r"DROP|REJECT|policing_rate|max-rate|^tcset|^iptables-restore|\btag="
    r"|(add|mod|replace)-flow(?!.*actions?=(?i:(output:)?(normal|flood))\b)"
)
"""Matches the calls that may drop, delay or divert packets."""
_OPEN_VSWITCH_TOOLS = ("ovs-ofctl", "ovs-vsctl", "ovs-appctl")
_OPTIONAL_TOOLS = (
    "ip",
    "ifconfig",
    "route",
    "sysctl",
    "iptables",
    "iptables-restore",
    "ebtables",
    "brctl",
    "tcset",
    "vconfig",
)

_MNEXEC = """case $1 in
-*a) node=$2; shift 2; exec setsid nsenter -t "$node" -n -m -w "$@";;
-*n) shift; exec setsid unshare -n -m "$@";;
-p) shift; printf '\\001%s\\n' $$; exec "$@";;
*) shift; exec setsid "$@";;
esac"""
"""A shell script that replaces Mininet's helper program `mnexec` if that is not installed."""


def install() -> None:
    """Puts the replacements on the script's PATH."""
    _CALL_LOGS.mkdir()
    for name in (
        *_OPEN_VSWITCH_TOOLS,
        *(each for each in _OPTIONAL_TOOLS if not shutil.which(each)),
    ):
        scripts.add_command(name, f'echo "{name} $*" >> {_CALL_LOGS}/{name}')
    scripts.add_command("xterm", "exit 0")
    if not shutil.which("ping"):  # a failed `pingAll` would end the script
        scripts.add_command("ping", "echo 1 packets transmitted, 0 received")
    if not shutil.which("mnexec"):
        scripts.add_command("mnexec", _MNEXEC)


def log_call(program: str, *arguments: object) -> None:
    """Logs a call that the script has made through Mininet's classes instead of a shell."""
    with (_CALL_LOGS / program).open("a") as calls:
        print(program, *arguments, file=calls)


def list_programs() -> list[str]:
    """Returns the replaced programs that the script has called, sorted."""
    return sorted(file.name for file in _CALL_LOGS.iterdir())


def describe_packet_filters() -> Iterator[str]:
    """Yields a warning for each program that could not run, and might have dropped packets."""
    for file in sorted(_CALL_LOGS.iterdir()):
        calls = file.read_text(errors="replace").splitlines()
        if call := next(filter(_PACKET_FILTER.search, calls), None):
            is_openflow = file.name in (*_OPEN_VSWITCH_TOOLS, "dpctl")
            remedy = "remove it" if is_openflow else f"install {file.name}"
            yield f"`{call.strip()}` may drop, delay or divert packets, but cannot run ({remedy})"
