"""Mininet's iperf test, for any iperf 2.

Mininet 2.3 tests the server's port with telnet, and then waits for two reports of the server, one
of them about telnet. Since version 2.1, iperf does not make that report, so Mininet would wait for
ever. Here the kernel's socket table shows when the server listens, without telnet or killall.
"""

import re
import select
import time
from collections.abc import Callable
from subprocess import DEVNULL, Popen, TimeoutExpired
from typing import Any

from testbed.emulator.kernel import open_ports
from testbed.errors import TestbedError

# Seconds in addition to the transmission: for the start of iperf and the server's report at the
# end.
_PATIENCE_S = 10.0

# Without a limit, a client whose packets are all lost tries to connect for over two minutes.
_CLIENT_PATIENCE_S = 30.0

_NO_CONNECTION = "; can the two ping each other? If they lose many packets, use iperfudp"
_STALLED = "the TCP transfer stalled, as it does under heavy loss; use iperfudp (l4Type='UDP')"
_LOST_END = (
    "the final datagrams did not arrive, so there is no result; can the two ping each other?"
)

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
    heard: list[str] = []

    def has_reported() -> bool:
        return bool(_RATE.search(_read_server_output(listener, heard)))

    try:
        protocol = "udp" if udp_rate else "tcp"
        if not _wait_until(lambda: port in open_ports.list_ports(listener.pid, protocol)):
            raise _make_listener_error(listener, server, port)
        rate = ["-b", udp_rate] if udp_rate else []
        command = [*base, "-t", str(seconds), "-c", server.IP(), *rate]
        sent, problem = _run_client(client, command, float(seconds) + _CLIENT_PATIENCE_S)
        if listener.poll() is not None and not has_reported():  # another program was listening
            raise _make_listener_error(listener, server, port)
        if not (client_rates := _RATE.findall(sent)):
            hint = "" if "ERROR" in problem else _NO_CONNECTION  # iperf has rejected an option
            raise TestbedError(
                f"{client}: iperf to {server} reports no rate: {(problem or sent).strip()!r}{hint}"
            )
        if not _wait_until(has_reported) and not udp_rate:
            listener.terminate()  # it then reports what has arrived so far
            _wait_until(lambda: has_reported() or listener.poll() is not None)
        if not has_reported():
            cause = _LOST_END if udp_rate else _STALLED
            raise TestbedError(f"{client}: iperf to {server}: {cause}")
        # A UDP client also prints the server's report after its own, if that arrives.
        return _RATE.findall("".join(heard))[-1], client_rates[0]
    finally:
        with listener:  # closes its pipes and waits
            listener.kill()


def _make_listener_error(listener: Popen[bytes], server: Any, port: int) -> TestbedError:
    listener.kill()
    reason = listener.communicate()[1].decode(errors="replace").strip() or "no reason given"
    return TestbedError(f"{server}: iperf -s did not start listening on port {port}: {reason}")


def _run_client(client: Any, command: list[str], limit_s: float) -> tuple[str, str]:
    """Returns the standard output and standard error."""
    with client.popen(command, stdin=DEVNULL, text=True) as process:
        try:
            sent, problem = process.communicate(timeout=limit_s)
        except TimeoutExpired:
            return "", f"no result within {limit_s:g} s"
        finally:
            process.kill()
    return sent, problem


def _wait_until(done: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + _PATIENCE_S
    while not done():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.01)
    return True


def _read_server_output(listener: Popen[bytes], heard: list[str]) -> str:
    assert listener.stdout
    while select.select([listener.stdout], [], [], 0)[0]:
        data = listener.stdout.read1(4096)  # type: ignore[attr-defined]
        if not data:
            break
        heard.append(data.decode(errors="replace"))
    return "".join(heard)
