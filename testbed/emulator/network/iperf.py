"""Mininet's iperf test, for any iperf 2.

Mininet 2.3 tests the server's port with telnet, and then waits for two reports of the server, one
of them about telnet. Since version 2.1, iperf does not make that report, so Mininet would wait for
ever. Here the kernel's socket table shows when the server listens, without telnet or killall.
"""

from __future__ import annotations

import re
import select
import time
from collections.abc import Callable
from subprocess import Popen
from typing import Any

from testbed.emulator.kernel import open_ports
from testbed.errors import TestbedError

# Seconds in addition to the transmission: for the start of iperf and the server's report at the
# end.
_PATIENCE_S = 10.0

_RATE = re.compile(r"[\d.]+ \w+/sec")


def iperf(
    client: Any, server: Any, *, udp_rate: str | None, fmt: str | None, seconds: int, port: int
) -> tuple[str, str]:
    """Sends from `client` to `server` for `seconds`, by TCP or by UDP at `udp_rate` ("10M").

    Returns the rates that the server and the client report, e.g. ("9.41 Mbits/sec", ...). Raises
    TestbedError when either does not report.
    """
    base = ["iperf", "-p", str(port)]
    if udp_rate:
        base.append("-u")
    if fmt:
        base += ["-f", fmt]
    listener = server.popen([*base, "-s"])
    try:
        protocol = "udp" if udp_rate else "tcp"
        _wait_until(lambda: port in open_ports.list_ports(listener.pid, protocol), server, port)
        rate = ["-b", udp_rate] if udp_rate else []
        sent, problem, _ = client.pexec([*base, "-t", str(seconds), "-c", server.IP(), *rate])
        client_rates = _RATE.findall(sent)
        if not client_rates:
            raise TestbedError(
                f"{client}: iperf to {server} reports no rate: {(problem or sent).strip()!r};"
                " can the two ping each other?"
            )
        heard: list[str] = []
        _wait_until(lambda: bool(_RATE.findall(_read_server_output(listener, heard))), server, port)
        return _RATE.findall("".join(heard))[-1], client_rates[-1]
    finally:
        listener.kill()
        listener.communicate()


def _wait_until(done: Callable[[], bool], server: Any, port: int) -> None:
    deadline = time.monotonic() + _PATIENCE_S
    while not done():
        if time.monotonic() > deadline:
            raise TestbedError(
                f"{server}: iperf -s on port {port} did not start listening or report a result "
                f"within {_PATIENCE_S:g} s; is the port in use?"
            )
        time.sleep(0.01)


def _read_server_output(listener: Popen[bytes], heard: list[str]) -> str:
    assert listener.stdout
    while select.select([listener.stdout], [], [], 0)[0]:
        data = listener.stdout.read1(4096)  # type: ignore[attr-defined]
        if not data:
            break
        heard.append(data.decode(errors="replace"))
    return "".join(heard)
