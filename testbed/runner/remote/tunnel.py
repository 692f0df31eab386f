"""Passes TCP connections through ssh, in both directions. Both ends use only loopback addresses, so
other machines cannot connect to these ports.
"""

import select
import socket
import threading
from contextlib import suppress
from typing import Any

import paramiko

from testbed.runner.remote.connection import Connection
from testbed.runner.remote.errors import RemoteError

HERE = "127.0.0.1"

_BLOCK = 65536


def forward_local(connection: Connection, port: int) -> int:
    """Opens a port on this machine that leads to `port` on the remote one, as long as the ssh
    connection lasts. Returns its number."""
    if connection.master:
        with socket.create_server((HERE, 0)) as free:
            here = int(free.getsockname()[1])
        connection.master.forward("-L", f"{HERE}:{here}:{HERE}:{port}")
        return here
    listener = socket.create_server((HERE, 0))

    def accept_connections() -> None:
        while True:
            near, origin = listener.accept()
            try:
                far = connection.transport.open_channel("direct-tcpip", (HERE, port), origin)
            except Exception:  # the connection is gone, or nothing listens there
                near.close()
                if not connection.transport.is_active():
                    return listener.close()
            else:
                _start_relay(near, far)

    threading.Thread(target=accept_connections, daemon=True).start()
    return int(listener.getsockname()[1])


def forward_remote(connection: Connection, port: int) -> int:
    """Opens a port on the remote machine that leads to `port` on this one. Returns its number."""

    def accept_connection(far: Any, _origin: object, _server: object) -> None:
        try:
            near = socket.create_connection((HERE, port))
        except OSError:
            far.close()
        else:
            _start_relay(near, far)

    try:
        if connection.master:
            return int(connection.master.forward("-R", f"{HERE}:0:{HERE}:{port}"))
        return int(connection.transport.request_port_forward(HERE, 0, accept_connection))
    except (OSError, paramiko.SSHException) as error:
        problem = (
            "its sshd does not allow port forwarding; set AllowTcpForwarding yes in "
            "/etc/ssh/sshd_config"
        )
        raise RemoteError(f"{connection.machine.name}: {problem}") from error


def _start_relay(near: socket.socket, far: Any) -> None:
    """Copies bytes both ways in a thread, until one end closes."""

    def copy_both_ways() -> None:
        with suppress(OSError, EOFError), near, far:
            while True:
                ready, _, _ = select.select([near, far], [], [])
                for source, sink in ((near, far), (far, near)):
                    if source in ready:
                        block = source.recv(_BLOCK)
                        if not block:
                            return
                        sink.sendall(block)

    threading.Thread(target=copy_both_ways, daemon=True).start()
