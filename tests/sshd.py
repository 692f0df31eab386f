"""A machine to connect to: a real sshd in the lab of a test, with users, homes and keys of its own.

Here and there are two users of the lab, `here` and `there`. Both have the number of root, as the
lab's processes do. What is sent and installed stays in their homes.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import pytest

from testbed import cli
from testbed.emulator.kernel import namespaces as ns

PORT = 2222
ROOT = Path(__file__).parents[1]


class Machine:
    """An sshd on the lab's loopback. It ends with the lab."""

    def __init__(self, sshd: Path, folder: Path, settings: str = "") -> None:
        """`settings` are further lines of sshd's."""
        if int(Path("/proc/self/uid_map").read_text().split()[2]) < 1000:
            pytest.skip("sshd needs root, or it can have no other user")
        self.folder = folder
        self.here, self.there = folder / "here", folder / "there"
        for home in (self.here, self.there):
            (home / ".ssh").mkdir(parents=True, mode=0o700)
        self._users()
        key = self.make_key(self.here / ".ssh" / "id_ed25519")
        shutil.copy(f"{key}.pub", self.there / ".ssh" / "authorized_keys")
        self._sshd, self._settings = sshd, settings
        self.serve(self.make_key(folder / "host_key"))

    def _users(self) -> None:
        """sshd and ssh take homes from this file, whatever HOME says."""
        users = self.folder / "passwd"
        users.write_text(
            f"here:x:0:0::{self.here}:/bin/sh\nthere:x:0:0::{self.there}:/bin/sh\n"
            "sshd:x:100:65534::/run/sshd:/usr/sbin/nologin\n"
        )
        ns.mount(str(users), "/etc/passwd", "", ns.MS_BIND)
        os.makedirs("/run/sshd", mode=0o755, exist_ok=True)

    def make_key(self, path: Path) -> Path:
        command = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(path)]
        subprocess.run(command, check=True)
        return path

    def known(self) -> None:
        """Lets ssh know the machine, as after a first connection."""
        key = (self.folder / "host_key.pub").read_text()
        (self.here / ".ssh" / "known_hosts").write_text(f"[127.0.0.1]:{PORT} {key}")

    def share(self) -> None:
        """Logs in once, as `lab1`, and lets others share that connection. No key is left."""
        home = self.here / ".ssh"
        (home / "config").write_text(
            f"Host lab1\nHostName 127.0.0.1\nPort {PORT}\nUser there\nControlPath {home}/%r\n"
            f"LocalForward {PORT + 1} 127.0.0.1:{PORT}\nRemoteCommand false\n"
        )
        self.known()
        subprocess.run(["ssh", "-fNM", "-o", "RemoteCommand=none", "lab1"], check=True)
        (home / "id_ed25519").unlink()

    def serve(self, host_key: Path) -> None:
        """Starts sshd, in place of one that runs, with that key."""
        config = self.folder / "sshd_config"
        python = f"PYTHON={getattr(sys, '_base_executable', sys.executable)}"
        config.write_text(
            f"Port {PORT}\nListenAddress 127.0.0.1\nHostKey {host_key}\nPidFile none\n"
            f"PermitRootLogin yes\nStrictModes no\nPasswordAuthentication no\nSetEnv {python}\n"
            f"{self._settings}\n"
        )
        self._log = open(self.folder / "sshd.log", "ab")
        self.process = subprocess.Popen(
            [self._sshd, "-D", "-e", "-f", str(config)], stderr=self._log
        )
        deadline = time.monotonic() + 10
        while b"listening on" not in (self.folder / "sshd.log").read_bytes():
            assert time.monotonic() < deadline, (self.folder / "sshd.log").read_text()
            time.sleep(0.02)

    def end(self) -> None:
        self.process.terminate()
        self.process.wait()
        (self.folder / "sshd.log").write_bytes(b"")

    def cut(self) -> int:
        """Kills the processes that serve connections. Returns their number."""
        path = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        connections = path.read_text().split()
        for pid in connections:
            os.kill(int(pid), signal.SIGKILL)
        return len(connections)

    def remote(self, *arguments: str) -> tuple[int, str, str]:
        """The status and the output of `testbed remote`, as `here` calls it."""
        out, err = io.StringIO(), io.StringIO()
        os.environ["HOME"] = str(self.here)
        with contextlib.chdir(self.here), redirect_stdout(out), redirect_stderr(err):
            status = cli.main(["remote", *arguments])
        return status, out.getvalue(), err.getvalue()

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """The same as a process of its own."""
        return subprocess.Popen(
            [sys.executable, "-m", "testbed", "remote", *arguments],
            env={**os.environ, "HOME": str(self.here), "PYTHONPATH": str(ROOT)},
            cwd=self.here,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def with_libraries(self, code: Path | None = None, place: Path | None = None) -> None:
        """Makes the .venv that setup.sh would make there, with the libraries of this one.

        `code` is its folder as the other end sees it, `place` the same folder as seen from here.
        """
        code = code or self.there / ".local" / "share" / "gossip-testbed" / "code"
        place = place or code
        python = getattr(sys, "_base_executable", sys.executable)
        subprocess.run([python, "-m", "venv", "--without-pip", place / ".venv"], check=True)
        version = f"python{sys.version_info.major}.{sys.version_info.minor}"
        libraries = place / ".venv" / "lib" / version / "site-packages" / "libraries.pth"
        libraries.write_text(f"{code}\n{sysconfig.get_path('purelib')}\n")
        locks = ("requirements.lock", "requirements-dev.lock")
        inputs = [(ROOT / name).read_bytes() for name in (*locks, "pyproject.toml")]
        digest = hashlib.sha256(b"".join(inputs)).hexdigest()
        made_for = f"{code} {sys.base_prefix} {sys.version_info.major} {sys.version_info.minor}"
        (place / ".venv" / ".setup").write_text(f"{made_for}\n{digest}  -\n{' '.join(locks)}\n")
