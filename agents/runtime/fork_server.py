"""A server that forks one process for each node.

    python -m agents.runtime.fork_server --hosts FILE --trace DIR --number 0 [PROTOCOL...]

Its standard input is a socket to the runner, on which it accepts the same commands as
`agents.runtime.shared_process`. It forwards them to its nodes, and forwards their reports to the
runner. The nodes share the memory of the protocols and modules that it has loaded. When the server
exits, so do the nodes.
"""

from __future__ import annotations

import gc
import json
import os
import signal
import socket
import sys
from collections import deque
from collections.abc import Sequence
from select import EPOLLIN, EPOLLOUT
from typing import Any, NoReturn

from agents.runtime.protocol_run import make_watchdog
from agents.runtime.shared_process import PR_SET_PDEATHSIG, SharedProcess, main, prctl
from agents.runtime.stable_storage import StableStorage
from agents.runtime.udp_driver import COMMAND_BYTES, UdpDriver
from agents.trace import Trace


class NodeProcess:
    """The process of one node, as the server sees it."""

    def __init__(self, server: ForkServer, node: int, pid: int, channel: socket.socket) -> None:
        self.server = server
        self.node = node
        self.pid = pid
        self.channel = channel
        self.unsent: deque[bytes] = deque()
        """The commands that wait for space in the socket to the node."""

    def send_command(self, command: bytes) -> None:
        """Sends a command to the node's process; later if its channel is full."""
        self.unsent.append(command)
        self._flush_commands()

    def receive(self) -> None:
        """Passes a report of the node on to the runner, or reports that its process has ended."""
        self._flush_commands()
        try:
            data = self.channel.recv(COMMAND_BYTES)
        except BlockingIOError:
            return
        except ConnectionError:  # it ended before it read everything
            data = b""
        if data:
            self.server.report({**json.loads(data), "pid": self.pid})
        else:
            self.server.reap(self)

    def _flush_commands(self) -> None:
        try:
            while self.unsent:
                self.channel.send(self.unsent[0])
                self.unsent.popleft()
        except BlockingIOError:
            pass
        except ConnectionError:  # the next read shows that it has ended
            self.unsent.clear()
        self.server.epoll.modify(self.channel, EPOLLIN | (EPOLLOUT if self.unsent else 0))


class ForkServer(SharedProcess):
    """The parent of all nodes' processes."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.children: dict[int, NodeProcess] = {}

    def is_alive(self, node: int) -> bool:
        return node in self.children

    def add_node(self, node: int, udp: socket.socket) -> None:
        server_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        server_end.setblocking(False)
        child_end.setblocking(False)
        parent = os.getpid()
        pid = os.fork()
        if pid == 0:
            self._run_forked_node(UdpDriver(node, self.hosts, udp, child_end), parent)
        child_end.close()
        udp.close()
        child = self.children[node] = NodeProcess(self, node, pid, server_end)
        self.readers[server_end.fileno()] = child
        self.epoll.register(server_end, EPOLLIN)

    def reap(self, child: NodeProcess) -> None:
        """Reaps the ended process of a node, and reports its exit status to the runner."""
        del self.readers[child.channel.fileno()], self.children[child.node]
        child.channel.close()
        status = os.waitstatus_to_exitcode(os.waitpid(child.pid, 0)[1])
        self.report({"is": "died", "node": child.node, "status": status})

    def close(self) -> None:
        """Ends the nodes and waits for them, so that no process is left on a host."""
        for child in self.children.values():
            os.kill(child.pid, signal.SIGKILL)
        for child in self.children.values():
            os.waitpid(child.pid, 0)
        super().close()

    def _execute(self, command: dict[str, Any], descriptors: Sequence[int]) -> None:
        if command["do"] == "spawn":
            super()._execute(command, descriptors)
            return
        nodes, data = command["nodes"], json.dumps(command).encode()
        for node in sorted(self.children) if nodes is None else nodes:
            if child := self.children.get(node):
                if command["do"] == "signal":
                    os.kill(child.pid, command["number"])  # not reaped yet, so the PID is valid
                else:
                    child.send_command(data)

    def _run_forked_node(self, driver: UdpDriver, parent: int) -> NoReturn:
        """Runs a node's event loop in the forked process, and then exits that process."""
        status = 1
        try:
            prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            if os.getppid() != parent:
                os._exit(1)
            self.channel.close()
            gc.enable()
            make_watchdog().start()
            self.warm_up.run_protocols(rounds=3)  # a dry run, so that the first round is not slow
            driver.storage = StableStorage(f"{self.folder}/{driver.node}.kept")
            driver.loop(Trace(f"{self.folder}/{driver.node}.trace"))
            status = 0
        except BaseException as error:
            text = f"agent {driver.node}: {type(error).__name__}: {error}"
            print(text, file=sys.stderr, flush=True)
        finally:
            os._exit(status)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], ForkServer))
