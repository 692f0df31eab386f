"""Logs in with OpenSSH's own ssh, where paramiko cannot: with certificates, other kinds of keys,
patterns among the known hosts, and whatever else ssh_config(5) allows.

ssh becomes the master of a connection that only this process shares. It asks no questions.
"""

import os
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed.runner.remote.control_master import Master

CONNECT_S = 20
"""ssh's `ConnectTimeout` for a direct connection, unless the user has set one."""

LOGIN_S = 60
"""Further seconds for the whole login. A proxy may be slow, or a key may wait for a touch."""

_SETTINGS = {
    "batchmode": "yes",
    "clearallforwardings": "yes",  # these ports are for the user's own sessions
    "controlmaster": "yes",
    "controlpersist": "no",
    "loglevel": "INFO",  # ERROR hides why a key exchange failed
    "serveraliveinterval": "15",
}

_TIED = 'exec 3<&0 </dev/null; (read -r _ <&3; rm -rf "$0"; kill 0) & exec "$@" >/dev/null'
"""Runs a command. When the input has a line or ends, removes the folder $0 and ends the process
group. So neither ssh nor its proxy outlives this process, even after SIGKILL."""

_LONGEST_FOLDER = 50
"""The path of a socket has at most 103 bytes on a Mac. 40 of them follow the temporary folder."""


class LoginError(Exception):
    """ssh did not log in. The text is what it printed."""


class PrivateMaster(Master):
    """A connection of ssh that ends with `close`."""

    def __init__(self, target: Sequence[str], options: Mapping[str, Any], accept_new: bool) -> None:
        """Logs in with ssh. `target` has the arguments of ssh that name the machine, and `options`
        its settings."""
        settings = {**_SETTINGS, "stricthostkeychecking": "accept-new" if accept_new else "yes"}
        if "forkafterauthentication" in options:  # ssh before 8.7 refuses the name
            settings["forkafterauthentication"] = "no"
        timeout = options.get("connecttimeout", "none")
        connect_s = int(timeout) if timeout.isdecimal() else CONNECT_S
        if not options.get("proxycommand") and not options.get("proxyjump"):
            settings["connecttimeout"] = str(connect_s)
        fits = len(tempfile.gettempdirb()) <= _LONGEST_FOLDER
        folder = tempfile.mkdtemp(prefix="testbed-", dir=None if fits else "/tmp")
        path, log = f"{folder}/ssh", Path(folder, "log")
        super().__init__(path)
        ssh = ["ssh", "-N", "-S", path.replace("%", "%%")]
        ssh += [f"-o{name}={value}" for name, value in settings.items()]
        with log.open("wb") as errors:
            self._process = subprocess.Popen(
                ["sh", "-c", _TIED, folder, *ssh, *target],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,  # it ends when the folder is removed
                stderr=errors,
                start_new_session=True,  # after Ctrl-C, the testbed still needs it
            )
        self._closed = False
        try:
            self._wait_for_login(
                path, log, connect_s * int(options.get("connectionattempts", 1)) + LOGIN_S
            )
        except BaseException:
            self.close()
            raise

    def _wait_for_login(self, path: str, log: Path, limit_s: int) -> None:
        """Waits until ssh has made its control socket, which it does after the login. Raises
        `LoginError`."""
        deadline = time.monotonic() + limit_s
        while not os.path.exists(path):
            if (status := self._process.poll()) is not None:
                raise LoginError(log.read_text(errors="replace").strip() or f"status {status}")
            if time.monotonic() > deadline:
                raise LoginError(f"login timed out after {limit_s} s")
            time.sleep(0.02)

    def close(self) -> None:
        if not self._closed:
            self._closed = True
            self._process.communicate(b"\n")  # a fork may hold the pipe open, hence the line
            super().close()
