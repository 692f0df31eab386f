"""Connects to a machine in the same way as ssh would.

`ssh -G` prints the settings that ssh would use, from ~/.ssh/config and the files that it includes.
If ssh is not installed, paramiko reads ~/.ssh/config alone. The user's keys come from ssh's agent
and from files, never from an argument.

The machine must present the host key that `known_hosts` lists for it. For an unknown machine,
`add` lets ssh ask the user whether its key is right, and save it. A key that has changed is
always rejected.

If the user's ssh keeps a connection to the machine open, that one is used, as ssh does. Otherwise
paramiko logs in. If it cannot, OpenSSH is tried, and its error is reported if it also fails. If
OpenSSH succeeds, it is tried first for that machine from then on.
"""

import getpass
import json
import logging
import os
import re
import shlex
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from types import TracebackType
from typing import Any

import paramiko

from testbed.runner.remote import login_errors, login_memory, ssh_endpoint
from testbed.runner.remote.control_master import Master
from testbed.runner.remote.errors import LostError, RemoteError, UnreachableError
from testbed.runner.remote.machines import Machine
from testbed.runner.remote.private_master import LoginError, PrivateMaster

CONNECT_S = 8.0
"""Seconds for each step of a connection. A machine far away needs less than one."""

SILENT_S = 10 * ssh_endpoint.BEAT_S
"""A connection that is silent for this long is considered dead."""

PORT = 22
"""The port of ssh, unless the settings name another one."""

AGENT = "SSH_AUTH_SOCK"
"""The variable that leads ssh and paramiko to the user's agent."""

_BLOCK = 65536

_ACCEPTS_NEW = ("accept-new", "no", "off", "false")
"""With these values of `StrictHostKeyChecking`, the user trusts unknown machines."""

_ASKING = (
    "StrictHostKeyChecking=ask",
    "BatchMode=no",
    "NumberOfPasswordPrompts=0",
    "ClearAllForwardings=yes",
    "ControlPath=none",
    "RemoteCommand=none",
)
"""The settings of a login that asks only about the host key, and leaves nothing running."""

# paramiko raises its errors, and would also print them.
logging.getLogger("paramiko").addHandler(logging.NullHandler())


class Connection:
    """A verified connection to one machine. It is a context manager."""

    def __init__(self, machine: Machine, client: Any) -> None:
        self.machine = machine
        self.master = client if isinstance(client, Master) else None
        """The connection of ssh, unless paramiko has logged in."""
        self._client = client

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: type[BaseException] | BaseException | TracebackType | None) -> None:
        self.close()

    @property
    def transport(self) -> Any:
        """paramiko's `Transport`, for other kinds of channels."""
        return self._client.get_transport()

    def close(self) -> None:
        self._client.close()

    def ask(self, request: str, *arguments: str, data: bytes = b"") -> dict[str, Any]:
        """Calls the function `request` of `ssh_endpoint` on the machine, and returns its answer.
        Raises `RemoteError`."""
        document, rest = self.stream(request, *arguments, data=data)
        for _ in rest:
            pass
        return document

    def stream(
        self, request: str, *arguments: str, data: bytes = b""
    ) -> tuple[dict[str, Any], Iterator[bytes]]:
        """Sends a request to the machine. Returns its answer, and the bytes that follow it. Raises
        `LostError` if the connection breaks."""
        source = Path(ssh_endpoint.__file__).read_bytes()
        read = f"import sys; exec(sys.stdin.buffer.read({len(source)}))"
        channel = self.channel(shlex.join(["python3", "-c", read, request, *arguments]))
        try:
            channel.sendall(source)
            for start in range(0, len(data), _BLOCK):  # each call has its own timeout
                channel.sendall(data[start : start + _BLOCK])
            channel.shutdown_write()
        except OSError:  # it may answer before it has read everything
            pass
        blocks = self._receive_blocks(channel)
        before, output = b"", b""
        for block in blocks:
            output += block
            before, greeting, rest = output.partition(ssh_endpoint.GREETING)
            if greeting and b"\n" in rest:
                break
        else:
            raise self._make_no_answer_error(channel, before or output)
        line, _, rest = rest.partition(b"\n")
        document = json.loads(line)
        if "refused" in document:
            refused = document["refused"].replace("{machine}", self.machine.name)
            raise RemoteError(f"{self.machine.name}: {refused}")
        return document, _prepend_block(rest, blocks)

    def channel(self, command: str | None = None, terminal: tuple[int, int] | None = None) -> Any:
        """Opens a channel that runs `command`, or the login shell if that is None. `terminal` gives
        the columns and lines of a terminal for it."""
        if self.master and command is not None:
            channel = self.master.channel(command)
            channel.settimeout(SILENT_S)
            return channel
        try:
            channel = self.transport.open_session(timeout=CONNECT_S)
            channel.settimeout(SILENT_S)
            if terminal:
                channel.get_pty(os.environ.get("TERM", "xterm"), *terminal)
            if command is None:
                channel.invoke_shell()
            else:
                channel.exec_command(command)
        except (OSError, EOFError, paramiko.SSHException) as error:
            raise self._make_lost_error() from error
        return channel

    def _receive_blocks(self, channel: Any) -> Iterator[bytes]:
        """Yields the data that the other machine sends, until its command ends."""
        try:
            while block := channel.recv(_BLOCK):
                yield block
        except OSError as error:  # silence, among others
            self._client.close()
            raise self._make_lost_error() from error
        if channel.recv_exit_status() < 0:
            raise self._make_lost_error()

    def _make_lost_error(self) -> LostError:
        return LostError(f"{self.machine.name}: the connection was lost; try again")

    def _make_no_answer_error(self, channel: Any, output: bytes) -> RemoteError:
        words = (output + channel.recv_stderr(_BLOCK)).decode(errors="replace").strip()
        last = words.splitlines()[-1] if words else f"status {channel.recv_exit_status()}"
        remedy = "is Python installed there? sudo apt-get install python3"
        if "python3" not in words:
            remedy = "can your account run commands there? Try `python3 -V` through ssh"
        return RemoteError(f"{self.machine.name}: is not responding ({last[:200]}); {remedy}")


def _prepend_block(first: bytes, rest: Iterator[bytes]) -> Iterator[bytes]:
    if first:
        yield first
    yield from rest


class _ParamikoError(Exception):
    """paramiko did not log in. The text names the cause and the remedy."""


class _ChangedKeyError(_ParamikoError):
    """`known_hosts` lists a different key for the machine, or revokes this one."""


class _UnknownKeyError(_ParamikoError):
    """paramiko cannot find the machine in any `known_hosts` file."""

    def __init__(self, machine: Machine, name: str, key: Any) -> None:
        shown = f"{key.get_name()} {key.fingerprint}"
        super().__init__(
            f"{name} presented an unknown host key, {shown}; verify and accept it with: testbed "
            f"remote add {machine.name} {machine}"
        )


class _Policy(paramiko.MissingHostKeyPolicy):  # type: ignore[misc]
    """Rejects the key of an unknown machine, unless host key checking is disabled."""

    def __init__(self, machine: Machine, unchecked: bool, revoked: Collection[str]) -> None:
        self._machine = machine
        self._unchecked = unchecked
        self._revoked = revoked

    def missing_host_key(self, client: Any, name: str, key: Any) -> None:
        if key.get_base64() in self._revoked:
            raise _ChangedKeyError(login_errors.REVOKED)
        if not self._unchecked:
            raise _UnknownKeyError(self._machine, name, key)


def connect(machine: Machine, *, may_ask: bool = False) -> Connection:
    """Connects to a machine. With `may_ask`, ssh asks the user whether to accept an unknown host
    key. Raises `UnreachableError`, whose text names the remedy."""
    options = _read_ssh_options(machine)
    if (path := options.get("controlpath", "none")) != "none":
        master = Master(path)
        if master.works(CONNECT_S):
            return Connection(machine, master)
    try:
        try:
            return Connection(machine, _log_in(machine, options))
        except _UnknownKeyError:
            if not may_ask:
                raise
            _ask_about_host_key(machine, options)
            return Connection(machine, _log_in(machine, options))
    except _ParamikoError as error:
        raise UnreachableError(f"{machine.name}: {error}") from error
    except LoginError as error:
        problem = login_errors.explain_ssh_error(machine, str(error))
        raise UnreachableError(f"{machine.name}: {problem}") from error


def _ask_about_host_key(machine: Machine, options: dict[str, Any]) -> None:
    """Lets ssh show the machine's key, and save it in `known_hosts` if the user accepts it."""
    if not shutil.which("ssh"):
        raise _ParamikoError("its host key is unknown; install openssh-client, which can save it")
    settings = [f"-o{each}" for each in _ASKING]
    command = ["ssh", "-T", *settings, *_make_target_arguments(machine, options), "true"]
    subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=False)


def _log_in(machine: Machine, options: dict[str, Any]) -> Any:
    """Logs in, and returns a paramiko client or else an OpenSSH master connection. A host key
    counts as unknown only if ssh agrees, because ssh understands more of `known_hosts`."""
    host, port = options.get("hostname", machine.host), options.get("port", PORT)
    account = f"{options.get('user', '')}@{host}:{port}"
    target = _make_target_arguments(machine, options)
    ssh_failure = None
    if login_memory.needs_ssh(account) and shutil.which("ssh"):
        try:
            return PrivateMaster(target, options, accept_new=_checks_no_keys(options))
        except LoginError as error:
            ssh_failure = error
    try:
        client = _log_in_by_paramiko(machine, options)
    except _ParamikoError as failure:
        if not shutil.which("ssh"):
            raise
        if ssh_failure and not login_errors.UNKNOWN_KEY.search(str(ssh_failure)):
            raise ssh_failure from failure
        client = _log_in_by_ssh(target, options, failure)
    login_memory.remember_client(account, by_ssh=isinstance(client, Master))
    return client


def _log_in_by_ssh(target: list[str], options: dict[str, Any], failure: _ParamikoError) -> Master:
    """Logs in with OpenSSH's ssh, after paramiko has failed with `failure`."""
    accept_new = _accepts_new_keys(options) and not isinstance(failure, _ChangedKeyError)
    try:
        return PrivateMaster(target, options, accept_new)
    except LoginError as error:
        if isinstance(failure, _UnknownKeyError) and login_errors.UNKNOWN_KEY.search(str(error)):
            raise failure from error
        raise


def _log_in_by_paramiko(machine: Machine, options: dict[str, Any]) -> Any:
    """Returns a paramiko client that has logged in. Raises `_ParamikoError`."""
    if options.get("revokedhostkeys", "none") != "none":
        raise _ParamikoError("only ssh reads RevokedHostKeys; install openssh-client")
    host = options.get("hostname", machine.host)
    port = int(options.get("port", PORT))
    user = options.get("user") or getpass.getuser()
    keys = [os.path.expanduser(name) for name in options.get("identityfile", [])]
    only = options.get("identitiesonly", "no") in ("yes", "true")
    where = f"{host} port {port}"
    # An alias is the name of the machine in the files of known hosts, without a port.
    alias = options.get("hostkeyalias")
    before = os.environ.get(AGENT)
    client, on_failure = paramiko.SSHClient(), ExitStack()
    try:
        os.environ[AGENT] = _find_agent_socket(options)
        files = _list_known_hosts_files(options)
        revoked = _load_known_hosts(
            client, [*files, *map(Path, _split_option(options, "globalknownhostsfile"))]
        )
        client.set_missing_host_key_policy(_Policy(machine, _checks_no_keys(options), revoked))
        if reached := _start_proxy(options, host, port):
            on_failure.callback(reached.process.terminate)
        elif alias:
            reached = on_failure.enter_context(socket.create_connection((host, port), CONNECT_S))
        on_failure.callback(client.close)
        client.connect(
            alias or host,
            PORT if alias else port,
            user,
            pkey=_find_agent_key(keys) if only else None,
            key_filename=[name for name in keys if os.path.isfile(name)],
            look_for_keys=not keys,
            allow_agent=not only,
            sock=reached,
            timeout=CONNECT_S,
            banner_timeout=CONNECT_S,
            auth_timeout=CONNECT_S,
        )
        if not client.get_transport().is_authenticated():  # paramiko stops after the first key
            raise _ParamikoError(f"{where} asks for more than one key; install openssh-client")
    except _ParamikoError:
        raise
    except paramiko.BadHostKeyException as error:
        name = alias or (host if port == PORT else f"[{host}]:{port}")
        raise _ChangedKeyError(
            login_errors.describe_changed_key(name, error.key.fingerprint)
        ) from error
    except socket.gaierror:
        problem = login_errors.describe_unknown_host(machine, host)
    except paramiko.AuthenticationException:
        problem = login_errors.describe_refused_keys(where, user)
    except paramiko.ssh_exception.NoValidConnectionsError as error:
        problem = login_errors.describe_unreachable(
            where, next(iter(error.errors.values())).strerror
        )
    except TimeoutError:
        problem = login_errors.describe_unreachable(where, "no answer")
    except Exception as error:  # paramiko fails in many ways on files that only ssh understands
        problem = (
            f"cannot log in to {where} ({error}); install openssh-client, which supports more "
            "login methods"
        )
    else:
        client.get_transport().set_keepalive(15)
        on_failure.pop_all()
        return client
    finally:
        os.environ.pop(AGENT, None)
        if before is not None:
            os.environ[AGENT] = before
        with suppress(OSError):  # the proxy may have ended
            on_failure.close()
    raise _ParamikoError(problem)


def _accepts_new_keys(options: dict[str, Any]) -> bool:
    return options.get("stricthostkeychecking") in _ACCEPTS_NEW


def _checks_no_keys(options: dict[str, Any]) -> bool:
    """Returns whether any host key is accepted and none is kept, as in Vagrant's settings."""
    return _accepts_new_keys(options) and _list_known_hosts_files(options) == [Path(os.devnull)]


def _list_known_hosts_files(options: dict[str, Any]) -> list[Path]:
    """Returns the user's files of known hosts."""
    names = _split_option(options, "userknownhostsfile") or ["~/.ssh/known_hosts"]
    return [Path(name).expanduser() for name in names]


def _load_known_hosts(client: Any, files: Sequence[Path]) -> set[str]:
    """Loads `known_hosts` files into a paramiko client, and returns the revoked keys. Lines with an
    @ marker and damaged lines are skipped, because paramiko fails on them."""
    texts = (file.read_text("ascii", "ignore") for file in files if file.is_file())
    lines = [line for text in texts for line in text.splitlines()]
    revoked = {line.split()[3] for line in lines if re.match(r"@revoked(\s+\S+){3}", line)}
    with tempfile.NamedTemporaryFile("w") as plain:
        for line in lines:
            if not line.startswith("@") and revoked.isdisjoint(line.split()):
                with suppress(paramiko.hostkeys.InvalidHostKey, paramiko.SSHException, ValueError):
                    paramiko.hostkeys.HostKeyEntry.from_line(line.strip())
                    plain.write(f"{line}\n")
        plain.flush()
        client.load_system_host_keys(plain.name)
    return revoked


def _find_agent_socket(options: dict[str, Any]) -> str:
    """Returns the path of the socket of ssh's agent, or "" if there is none."""
    name = options.get("identityagent", AGENT)
    if name == AGENT or name.startswith("$"):
        return os.environ.get(name.removeprefix("$"), "")
    return "" if name == "none" else os.path.expanduser(name)


def _find_agent_key(files: Sequence[str]) -> Any:
    """Returns the first key of ssh's agent that belongs to one of these files; None if there is
    none."""
    public = [Path(name if name.endswith(".pub") else f"{name}.pub") for name in files]
    wanted = {file.read_text().split()[1] for file in public if file.is_file()}
    keys = paramiko.Agent().get_keys() if wanted else ()
    return next((key for key in keys if key.get_base64() in wanted), None)


def _read_ssh_options(machine: Machine) -> dict[str, Any]:
    """Returns the options that ssh would use to reach a machine. Their names are ssh's, in lower
    case."""
    if machine.vagrant:
        return _read_vagrant_options(machine)
    try:
        command = ["ssh", "-G", *_make_address_arguments(machine)]
        result = subprocess.run(command, capture_output=True, errors="surrogateescape", check=False)
    except FileNotFoundError:
        file = Path("~/.ssh/config").expanduser()
        text = file.read_text() if file.is_file() else ""
        options = _parse_ssh_config(machine, text, machine.host)
        own = {"port": str(machine.port or ""), "user": machine.user}
        return {**options, **{name: value for name, value in own.items() if value}}
    if result.returncode:
        last = (result.stderr.strip().splitlines() or ["ssh -G fails"])[-1]
        raise UnreachableError(f"{machine.name}: {last}; correct ~/.ssh/config")
    # ssh has found the canonical name already, and paramiko refuses an option without a value.
    lines = re.findall(r"^(?!host |canonical)\w+ +\S.*", result.stdout, re.MULTILINE)
    return _parse_ssh_config(machine, "\n".join(["Host *", *lines]), machine.host)


def _make_target_arguments(machine: Machine, options: dict[str, Any]) -> list[str]:
    return _make_option_arguments(options) if machine.vagrant else _make_address_arguments(machine)


def _make_address_arguments(machine: Machine) -> list[str]:
    """Returns the arguments of ssh that name a machine."""
    port = ["-p", str(machine.port)] if machine.port else []
    user = ["-l", machine.user] if machine.user else []
    return [*port, *user, "--", machine.host]


def _make_option_arguments(options: dict[str, Any]) -> list[str]:
    """Returns ssh arguments that connect with exactly these options, ignoring any config file."""
    keys = [f"-i{file}" for file in options.get("identityfile", [])]
    others = [f"-o{name}={value}" for name, value in options.items() if isinstance(value, str)]
    return ["-F", "none", *keys, *others, "--", options["hostname"]]


def _read_vagrant_options(machine: Machine) -> dict[str, Any]:
    up = f"start it: cd {shlex.quote(machine.vagrant)} && vagrant up"
    try:
        command, folder = ["vagrant", "ssh-config"], machine.vagrant
        result = subprocess.run(command, capture_output=True, text=True, cwd=folder, check=False)
    except FileNotFoundError as error:
        problem = f"{error.filename}: not found; install Vagrant, or name another folder"
        raise UnreachableError(f"{machine.name}: {problem}") from error
    names = [line.split()[1] for line in result.stdout.splitlines() if line.startswith("Host ")]
    if result.returncode or not names:
        raise UnreachableError(f"{machine.name}: the Vagrant machine is not running; {up}")
    return _parse_ssh_config(machine, result.stdout, names[0])


def _parse_ssh_config(machine: Machine, text: str, host: str) -> dict[str, Any]:
    try:
        return dict(paramiko.SSHConfig.from_text(text).lookup(host))
    except paramiko.SSHException as error:
        raise UnreachableError(f"{machine.name}: {error}; correct ~/.ssh/config") from error


def _split_option(options: dict[str, Any], name: str) -> list[str]:
    return shlex.split(options.get(name, ""))


def _start_proxy(options: dict[str, Any], host: str, port: int) -> Any:
    """Starts the process that connects to the machine through another one, and returns it; None if
    ssh needs no such process."""
    command = options.get("proxycommand", "none")
    if (jump := options.get("proxyjump", "none")) != "none":
        first, _, rest = jump.rpartition(",")
        through = ["-J", first] if first else []
        command = shlex.join(
            ["ssh", *through, "-W", f"[{host}]:{port}", *_make_jump_arguments(rest)]
        )
    return None if command == "none" else paramiko.ProxyCommand(command)


def _make_jump_arguments(jump: str) -> list[str]:
    """Returns the ssh arguments that name a jump host, as an ssh:// URL so that it may have a
    port."""
    return ["--", jump if jump.startswith("ssh://") else f"ssh://{jump}"]
