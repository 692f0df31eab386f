"""Shares a connection that the user's own ssh keeps open (ControlMaster in ssh_config(5)).

Some machines accept no key: they ask for a password or a code at each login. A user logs in once,
and further commands of ssh share that connection. paramiko cannot do so. Therefore this module
starts a process of ssh for each command on such a machine.
"""

import socket
import subprocess
import tempfile

_FAILED = 255
"""ssh ends with this status if the connection fails, or if the command itself does."""


class Master:
    """The open connection to one machine."""

    def __init__(self, path: str) -> None:
        """Uses the connection that the user's ssh shares on the socket `path`."""
        # The user's settings are for other sessions, for example the ports that these forward. If
        # the connection ends, ssh cannot make a new one, because its way there is `false`.
        self._ssh = ["ssh", "-F", "none", "-o", "LogLevel=ERROR", "-o", "ProxyCommand=false"]
        self._ssh += ["-S", path.replace("%", "%%")]
        self._channels: list[Channel] = []
        self._forwardings: list[tuple[str, str]] = []

    def works(self, timeout_s: float) -> bool:
        """Returns whether the connection is open, and the machine still answers through it."""
        command, nothing = self.command("true"), subprocess.DEVNULL
        try:
            return (
                self._is_open()
                and not subprocess.run(
                    command, stdin=nothing, stdout=nothing, stderr=nothing, timeout=timeout_s
                ).returncode
            )
        except FileNotFoundError, subprocess.TimeoutExpired:
            return False

    def command(self, command: str | None, terminal: bool = False) -> list[str]:
        """Returns the ssh command line that runs `command` on the machine, or the login shell if
        that is None."""
        there = [] if command is None else [command]
        return [*self._ssh, "-t" if terminal else "-T", "there", *there]

    def status(self, ended: int) -> int:
        """Returns the exit status of a remote command, given that of ssh; -1 if the connection was
        lost."""
        return -1 if ended == _FAILED and not self._is_open() else ended

    def channel(self, command: str) -> Channel:
        channel = Channel(self, command)
        self._channels.append(channel)
        return channel

    def forward(self, option: str, ports: str) -> str:
        """Forwards a port until `close`. `option` is ssh's -L or -R, and `ports` its argument.
        Returns ssh's output. Raises `OSError`."""
        done = self._send_control_request("forward", option, ports)
        if done.returncode:
            raise OSError(done.stderr.strip())
        self._forwardings.append((option, ports))
        return done.stdout

    def close(self) -> None:
        """Closes the channels and port forwardings of this object. The user's connection stays
        open."""
        for channel in self._channels:
            channel.close()
        for forwarding in self._forwardings:
            self._send_control_request("cancel", *forwarding)

    def _is_open(self) -> bool:
        return not self._send_control_request("check").returncode

    def _send_control_request(
        self, request: str, *options: str
    ) -> subprocess.CompletedProcess[str]:
        command = [*self._ssh, "-O", request, *options, "there"]
        return subprocess.run(command, capture_output=True, text=True, check=False)


class Channel:
    """A command on the machine. It has those methods of paramiko's `Channel` that `Connection`
    uses."""

    def __init__(self, master: Master, command: str) -> None:
        self._master = master
        self._errors = tempfile.TemporaryFile()
        self._near, far = socket.socketpair()
        with far:
            self._process = subprocess.Popen(
                master.command(command),
                stdin=far.fileno(),
                stdout=far.fileno(),
                stderr=self._errors,
                start_new_session=True,  # after Ctrl-C, the testbed still needs it
            )

    def settimeout(self, seconds: float) -> None:
        self._near.settimeout(seconds)

    def sendall(self, data: bytes) -> None:
        self._near.sendall(data)

    def shutdown_write(self) -> None:
        self._near.shutdown(socket.SHUT_WR)

    def recv(self, size: int) -> bytes:
        return self._near.recv(size)

    def recv_stderr(self, size: int) -> bytes:
        self._errors.seek(0)
        return self._errors.read(size)

    def recv_exit_status(self) -> int:
        return self._master.status(self._process.wait())

    def close(self) -> None:
        self._near.close()
        self._process.terminate()
        self._process.wait()
        self._errors.close()
