"""Wherever `ssh lab1 true` logs in, the testbed does; and it refuses the wrong machine."""

from __future__ import annotations

import os
import select
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from testbed.emulator.kernel import namespaces as ns
from testbed.runner.remote import connection, machines, tunnel
from testbed.runner.remote.errors import UnreachableError
from tests.sshd import PORT, Machine

pytestmark = [pytest.mark.network, pytest.mark.in_lab, pytest.mark.long]

LAB1 = machines.Machine("lab1", "lab1")
FUNCTIONS = f"""
key() {{ ssh-keygen -q -t ed25519 -N '' -f "$@"; }}
say() {{ echo "$@" >>config; }}
agent() {{ eval "$(ssh-agent -sa /run/agent)"; say IdentityAgent /run/agent; }}
lock() {{ ssh-add -q id_ed25519; ssh-keygen -qp -N a-passphrase -f id_ed25519; }}
allowed=../../there/.ssh/authorized_keys gate='ssh -p {PORT} -W %h:%p there@127.0.0.1'
for line in 'Host lab1' 'HostName 127.0.0.1' 'Port {PORT}' 'User there'; do say $line; done
"""
PATTERN = "sed -i 's/127.0.0.1/127.*/' known_hosts"
OTHER_KEY = 'key other; sed -i "s| .*| $(cat other.pub)|" known_hosts'
CUT_LINE = "printf 'old ssh-ed25519 AAAAC' >>known_hosts"
SET_UPS = {
    "seventh key": "agent; for n in 1 2 3 4 5 6; do key $n; ssh-add -q $n; done; lock",
    "no public key": "agent; lock; rm *.pub; say IdentitiesOnly yes",
    "certificate": "key ca; ssh-keygen -qs ca -I me -n there id_ed25519.pub; mv *-cert.pub signed;"
    "echo cert-authority $(cat ca.pub) >$allowed; say CertificateFile $PWD/signed",
    "PKCS 8": "key id_ecdsa -t ecdsa -m PKCS8; cp id_ecdsa.pub $allowed",
    "proxy with a variable": "say ProxyCommand '$NOTHING' $gate",
    "pattern": PATTERN,
    "setting in Latin-1": r"printf 'SetEnv TOWN=K\366ln\n' >>config",
    "cut line": CUT_LINE,
    "old key beside the new": f"cp known_hosts new; {OTHER_KEY}; cat new >>known_hosts",
    "accept-new": "rm known_hosts; say StrictHostKeyChecking accept-new",
    "settings for sessions": f"{PATTERN}; say RemoteCommand false; say ControlPersist yes",
}
ONLY_SSH = "KexAlgorithms sntrup761x25519-sha512@openssh.com"


def prepared(sshd: Path, folder: Path, script: str, settings: str = "") -> Machine:
    machine = Machine(sshd, folder, settings)
    machine.known()
    os.environ["HOME"] = str(machine.here)
    os.environ.pop(connection.AGENT, None)
    os.environ.pop("XDG_CONFIG_HOME", None)
    subprocess.run(["sh", "-ec", FUNCTIONS + script], cwd=machine.here / ".ssh", check=True)
    return machine


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", SET_UPS)
def test_the_testbed_logs_in_where_ssh_does(sshd: Path, tmp_path: Path, name: str) -> None:
    prepared(sshd, tmp_path, SET_UPS[name])
    with connection.connect(LAB1) as connected:
        assert connected.ask("look")["jobs"] == []


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", ["certificate", "pattern"])
def test_paramiko_fails_only_the_first_login(sshd: Path, tmp_path: Path, name: str) -> None:
    machine = prepared(sshd, tmp_path, SET_UPS[name], "LogLevel VERBOSE")
    for _ in range(3):
        connection.connect(LAB1).close()
    log = (machine.folder / "sshd.log").read_text()
    assert (log.count("Connection from"), log.count("Accepted publickey")) == (4, 3)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (f"{OTHER_KEY}; say StrictHostKeyChecking no", "has changed"),
        ("rm known_hosts", "unknown host key, ssh-ed25519 SHA256:"),
    ],
)
def test_host_keys_are_checked_where_ssh_comes_first(sshd, tmp_path, change, cause) -> None:
    machine = prepared(sshd, tmp_path, SET_UPS["certificate"])
    connection.connect(LAB1).close()
    subprocess.run(["sh", "-ec", FUNCTIONS + change], cwd=machine.here / ".ssh", check=True)
    with pytest.raises(UnreachableError, match=cause):
        connection.connect(LAB1)


def test_a_machine_may_ask_for_two_keys(sshd: Path, tmp_path: Path) -> None:
    script = "key id_ecdsa -t ecdsa; cat id_ecdsa.pub >>$allowed"
    prepared(sshd, tmp_path, script, "AuthenticationMethods publickey,publickey")
    with connection.connect(LAB1) as connected:
        assert connected.ask("look")["jobs"] == []


@pytest.mark.parametrize(
    ("script", "settings", "cause"),
    [
        ("rm known_hosts", ONLY_SSH, "unknown host key; verify and accept it with: ssh lab1"),
        (f"{OTHER_KEY}; say StrictHostKeyChecking no", ONLY_SSH, "has changed to SHA256:"),
        (f"{OTHER_KEY}; {PATTERN}; say StrictHostKeyChecking no", "", "has changed"),
        ("say RevokedHostKeys $PWD/../../host_key.pub", "", "revoked"),
        ("say KexAlgorithms curve25519-sha256", ONLY_SSH, "no matching key exchange method"),
        ("say ProxyCommand no-gate", "", "no-gate: not found"),
        ("chmod 644 id_ed25519", ONLY_SSH, "bad permissions"),
    ],
)
def test_a_refusal_has_its_true_cause(sshd, tmp_path, script, settings, cause) -> None:
    prepared(sshd, tmp_path, script, settings)
    with pytest.raises(UnreachableError, match=cause):
        connection.connect(LAB1, may_ask=True)


def answer_ssh(folder, word):
    """Lets ssh read the user's answer from a program instead of a terminal."""
    program = folder / "answer"
    program.write_text(f"#!/bin/sh\necho {word}\n")
    program.chmod(0o755)
    os.environ |= {"SSH_ASKPASS": str(program), "SSH_ASKPASS_REQUIRE": "force"}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("script", "file", "start"),
    [
        ("say HashKnownHosts no", "known_hosts", "[127.0.0.1]:"),
        ("say HashKnownHosts yes", "known_hosts", "|1|"),
        (r'say UserKnownHostsFile \""$PWD/my hosts"\"; say HashKnownHosts yes', "my hosts", "|1|"),
    ],
)
def test_a_key_that_the_user_trusts_is_saved_by_ssh(sshd, tmp_path, script, file, start):
    folder = prepared(sshd, tmp_path, f"rm known_hosts; {script}").here / ".ssh"
    before = {*os.listdir(folder)}
    answer_ssh(tmp_path, "no")
    with pytest.raises(UnreachableError, match="unknown host key, ssh-ed25519 SHA256:"):
        connection.connect(LAB1, may_ask=True)
    answer_ssh(tmp_path, "yes")
    connection.connect(LAB1, may_ask=True).close()
    assert {*os.listdir(folder)} - before == {file}
    assert (folder / file).read_text().startswith(start)
    connection.connect(LAB1).close()


def test_without_ssh_only_a_known_machine_is_reached(sshd, tmp_path):
    machine = prepared(sshd, tmp_path, "rm known_hosts")
    os.environ["PATH"] = str(tmp_path)
    assert not shutil.which("ssh")
    with pytest.raises(UnreachableError, match="install openssh-client"):
        connection.connect(LAB1, may_ask=True)
    machine.known()
    connection.connect(LAB1).close()


@pytest.mark.parametrize("settings", ["", ONLY_SSH])
def test_the_settings_of_vagrant_serve_both_clients(sshd, tmp_path, settings) -> None:
    script = """
    mv id_ed25519 'a key'; say IdentityFile \\""$PWD/a key"\\"; say LogLevel FATAL
    say UserKnownHostsFile /dev/null; say StrictHostKeyChecking no; mv config printed
    printf '#!/bin/sh\\ncat printed' >vagrant; chmod +x vagrant
    """
    folder = prepared(sshd, tmp_path, script, settings).here / ".ssh"
    os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    with connection.connect(machines.Machine("vm", vagrant=str(folder))) as connected:
        assert connected.ask("look")["jobs"] == []
        assert bool(connected.master) == bool(settings)


def test_a_private_master_forwards_ports(sshd: Path, tmp_path: Path) -> None:
    prepared(sshd, tmp_path, "", ONLY_SSH)
    with connection.connect(LAB1) as connected:
        port = tunnel.forward_local(connected, tunnel.forward_remote(connected, PORT))
        with socket.create_connection((tunnel.HERE, port), 30) as caller:
            assert caller.recv(4) == b"SSH-"


def test_a_private_master_ends_with_a_command_that_is_killed(sshd: Path, tmp_path: Path) -> None:
    prepared(sshd, tmp_path, "", ONLY_SSH)
    code = (
        "from testbed.runner.remote.connection import Machine, connect\n"
        "master = connect(Machine('lab1', 'lab1')).master\n"
        "print(master._process.pid, flush=True); input()"
    )
    os.environ["TMPDIR"] = "/run"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", code], **pipes) as command:
        ssh = ns.pidfd_open(int(command.stdout.readline()))
        (path,) = Path("/run").glob("testbed-*/ssh")
        command.kill()
    assert select.select([ssh], [], [], 30)[0]
    assert not path.parent.exists()
