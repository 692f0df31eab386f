"""`testbed remote` against a real sshd: set up, run, cut, picked up again, and refused."""

from __future__ import annotations

import gzip
import json
import os
import pty
import re
import select
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from unittest.mock import patch

import pytest

from testbed import cli
from testbed.emulator.kernel import namespaces as ns
from testbed.records import run_directory, unfinished
from testbed.runner.remote import connection, job_archive, machines, ssh_endpoint, tunnel
from testbed.runner.remote.errors import RemoteError
from tests.sshd import PORT, ROOT, Machine

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

ADDRESS = f"there@127.0.0.1:{PORT}"
HOME = Path(".local/share/gossip-testbed")

TUTORIAL = (Path(__file__).parents[3] / "docs" / "tutorial.md").read_text(encoding="utf-8")


def added(sshd: Path, folder: Path) -> Machine:
    """A machine that is added and set up. ssh knows its key."""
    machine = Machine(sshd, folder)
    machine.known()
    assert machine.remote("add", "lab1", ADDRESS)[0] == 0
    machine.with_libraries()
    assert machine.remote("setup", "lab1") == (0, "", "")
    return machine


def test_a_run_survives_its_connection_and_the_command_that_asked_for_it(
    sshd: Path, tmp_path: Path
) -> None:
    machine = added(sshd, tmp_path)
    mine = machine.here / "chatter.py"
    mine.write_text(re.findall(r"```python\n(.*?)```", TUTORIAL, re.DOTALL)[0])
    settings = ("--set", "nodes=8", "--set", "round_s=0.5", "--repeats", "4", "--seed", "5")
    command = machine.start("run", "lab1", "latency", "--protocol", "./chatter.py", *settings)
    jobs = machine.there / HOME / "jobs"
    while not any(b"chatter, 8 nodes" in log.read_bytes() for log in jobs.glob("*/log")):
        assert command.poll() is None, command.stderr.read()
        time.sleep(0.05)
    assert machine.cut() == 1
    assert "connection lost; any remote run continues" in command.stderr.readline()
    command.kill()
    command.wait()
    status, out, err = machine.remote("fetch", "lab1", "--json")
    assert status == 0, err
    (run,) = json.loads(out)["runs"]
    assert (run["seed"], run["summary"][0]["runs"]) == (5, 4)
    tables = run_directory.load(machine.here / run["run_dir"])
    assert tables.manifest["experiment"]["cells"][0]["protocol_source"] == str(mine)
    assert tables.manifest["command"].startswith("testbed remote run lab1 latency")
    assert not list(jobs.iterdir()), "what has arrived is removed there"


def test_a_run_that_is_stopped_ends_the_command_that_waits_for_it(
    sshd: Path, tmp_path: Path
) -> None:
    machine = added(sshd, tmp_path)
    settings = ("--set", "nodes=8", "--set", "round_s=0.5", "--repeats", "40")
    command = machine.start("run", "lab1", "latency", *settings)
    jobs = machine.there / HOME / "jobs"
    while not any(b"8 nodes" in log.read_bytes() for log in jobs.glob("*/log")):
        assert command.poll() is None, command.stderr.read()
        time.sleep(0.05)
    assert machine.remote("stop", "lab1")[0] == 0
    _, said = command.communicate(timeout=60)
    # The line also explains --resume if a repeat has finished before the stop.
    cause = said.splitlines()[-1].partition("; finished runs are kept on lab1;")[0]
    assert cause == "testbed: lab1: the run was stopped by `testbed remote stop`"
    assert (command.returncode, "refused" in said) == (1, False)


@pytest.mark.thorough
@pytest.mark.quiet
def test_a_program_of_two_files_is_interrupted_and_resumed(sshd: Path, tmp_path: Path) -> None:
    machine = added(sshd, tmp_path)
    program = (ROOT / "docs/programs/gossip.py").read_text()
    (machine.here / "node.py").write_text(f"import settings\n{program}")
    (machine.here / "settings.py").write_text("")
    (machine.here / "node.toml").write_text('start = ["python3", "{here}/node.py"]')
    run = ["run", "lab1", "latency", "--protocol", "./node.toml"]
    run += ["--set", "nodes=4,6", "--repeats", "2"]
    assert "no unfinished run of latency on lab1" in machine.remote(*run, "--resume")[2]

    signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
    command = machine.start(*run, "--seed", "5", "--name", "before")
    home = machine.there / HOME
    while not any(map(unfinished.list_newest_first, home.glob("jobs/*/results/latency"))):
        assert command.poll() is None, command.stderr.read()
        time.sleep(0.02)
    command.send_signal(signal.SIGINT)
    assert "finished runs are kept on lab1" in command.communicate(timeout=60)[1]
    (kept,) = home.glob("interrupted/*/results/latency/unfinished-*")

    assert "a different --seed;" in machine.remote(*run, "--resume", "--seed", "6")[2]
    assert "a different --name;" in machine.remote(*run, "--resume", "--name", "after")[2]
    (machine.here / "settings.py").write_text("EDITED = True")
    assert "a different code;" in machine.remote(*run, "--resume")[2]
    (machine.here / "settings.py").write_text("")
    status, out, err = machine.remote(*run, "--resume", "--junit", "r.xml", "--json")
    assert status == 0, err
    assert kept.name == f"unfinished-{Path(json.loads(out)['run_dir']).name}"
    assert [row["protocol"] for row in json.loads(out)["summary"]].count("node") == 2
    assert "<error" not in (machine.here / "r.xml").read_text()
    assert run_directory.find("before", machine.here / "results").name in kept.name
    assert not [*home.glob("jobs/*"), *home.glob("interrupted/*")]


def test_a_protocols_data_travel_and_private_files_stay(sshd: Path, tmp_path: Path) -> None:
    machine = added(sshd, tmp_path)
    for name, text in {
        "mine.py": "from agents.protocols.push import Push\nopen('fan.txt').close()\n"
        "class Mine(Push):\n    KEY = 'tls.key'\n",
        "fan.txt": "2",
        "app/__main__.py": (ROOT / "docs/programs/gossip.py").read_text(),
        "app.toml": 'start = ["python3", "{here}/app"]',
        **dict.fromkeys(["tls.key", "app/tls.key", "app/.env", "../elsewhere/notes"], "MARKER"),
    }.items():
        (file := machine.here / name).parent.mkdir(exist_ok=True)
        file.write_text(text)
        file.chmod(0o600 if name.endswith(".key") else 0o644)
    (machine.here / "app/link").symlink_to(tmp_path / "elsewhere")
    run = ["run", "lab1", "latency", "--set", "nodes=2", "--repeats", "1", "--json"]
    run += ["--protocol", "./mine.py"]
    sent, pack = [], job_archive.pack

    def record(*arguments):
        sent.append(pack(*arguments))
        return sent[-1]

    with patch.object(job_archive, "pack", record):
        status, out, err = machine.remote(*run, "--protocol", "./app.toml")
    assert status == 0 and "app/.env (hidden)" in err, err
    assert b"fan.txt" in gzip.decompress(sent[0]) and b"MARKER" not in gzip.decompress(sent[0])
    copies = machine.here / json.loads(out)["run_dir"] / "sources"
    names = {file.name for file in copies.rglob("*") if file.is_file()}
    assert names == {"mine.py", "fan.txt", "__main__.py", "app.toml"}
    (machine.here / "fan.txt").chmod(0o600)
    assert "mine.py reads fan.txt, which is not sent" in machine.remote(*run)[2]


@pytest.mark.thorough
def test_each_remote_failure_is_reported_in_one_line(sshd: Path, tmp_path: Path) -> None:
    machine = Machine(sshd, tmp_path)

    def says(*arguments: str) -> str:
        status, out, err = machine.remote(*arguments)
        assert (status, out, err.count("\n")) == (1, "", 1)
        return err

    assert "presented an unknown host key, ssh-ed25519 SHA256:" in says("add", "lab1", ADDRESS)
    machine.known()
    assert machine.remote("add", "lab1", ADDRESS)[0] == 0
    assert "unknown host no.such" in says("add", "x", "no.such")
    assert "Connection refused" in says("add", "x", "127.0.0.1:9")
    assert "accepts none of your keys for root" in says("add", "x", f"root@127.0.0.1:{PORT}")
    assert "is not set up; testbed remote setup lab1" in says("run", "lab1", "latency")

    home = machine.there / HOME
    home.mkdir(parents=True)
    ns.mount("tmpfs", str(home), "tmpfs", 0, "size=1m")
    assert "MB of disk space is free, but 1500 MB is needed; free up space" in says("setup", "lab1")
    subprocess.run(["umount", home], check=True)

    machine.with_libraries()
    assert machine.remote("setup", "lab1")[0] == 0
    (home / "code" / Path(ssh_endpoint.STAMP).name).write_text("older")
    assert "has a different version of the testbed" in says("run", "lab1", "latency")
    assert machine.remote("setup", "lab1")[0] == 0
    Path("/proc/sys/user/max_net_namespaces").write_text("0")
    assert "sysctl -w user.max_net_namespaces" in says("run", "lab1", "latency")

    machine.end()
    machine.serve(machine.make_key(tmp_path / "other_key"))
    changed = says("run", "lab1", "latency")
    assert "has changed" in changed and f"ssh-keygen -R '[127.0.0.1]:{PORT}'" in changed


def test_settings_that_ssh_obeys_are_obeyed(sshd: Path, tmp_path: Path) -> None:
    machine = Machine(sshd, tmp_path)
    home = machine.here / ".ssh"
    key = " ".join((tmp_path / "host_key.pub").read_text().split()[:2])
    (home / "known_hosts").write_text(f"@cert-authority *.example {key}\nlab {key}\n")
    # The private key is only in the agent.
    agent = subprocess.Popen(["ssh-agent", "-D", "-a", tmp_path / "agent"], stdout=subprocess.PIPE)
    assert agent.stdout is not None and agent.stdout.readline()
    environment = {**os.environ, "SSH_AUTH_SOCK": str(tmp_path / "agent")}
    subprocess.run(["ssh-add", "-q", home / "id_ed25519"], env=environment, check=True)
    (home / "id_ed25519").unlink()
    (home / "config").write_text(
        f"Host lab1\nHostName 127.0.0.1\nPort {PORT}\nUser there\nHostKeyAlias lab\n"
        f"IdentitiesOnly yes\nIdentityFile {home}/id_ed25519\nIdentityAgent {tmp_path}/agent\n"
    )
    assert machine.remote("add", "lab1", "lab1")[0] == 0
    (home / "known_hosts").write_text(f"@revoked * {key}\nlab {key}\n")
    status, _, err = machine.remote("add", "lab1", "lab1")
    assert status == 1 and "@revoked" in err
    agent.terminate()
    agent.wait()


@pytest.mark.thorough
def test_a_connection_that_ssh_keeps_open_needs_no_key(sshd: Path, tmp_path: Path) -> None:
    machine = Machine(sshd, tmp_path)
    machine.share()
    assert machine.remote("add", "lab1", "lab1")[0] == 0
    machine.with_libraries()
    assert machine.remote("setup", "lab1") == (0, "", "")
    settings = ("--set", "nodes=8", "--set", "round_s=0.2", "--repeats", "2", "--json")
    status, out, err = machine.remote("run", "lab1", "latency", *settings)
    assert status == 0, err
    assert json.loads(out)["summary"][0]["runs"] == 2
    assert typed(machine, "echo $((6 * 7)); exit 3\n") == ("42\n", 3)
    assert machine.cut() == 1
    status, _, err = machine.remote("stop", "lab1")
    assert status == 1 and "accepts none of your keys for there" in err


def test_ports_are_forwarded_through_a_connection_that_ssh_keeps_open(
    sshd: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = Machine(sshd, tmp_path)
    machine.share()
    assert machine.remote("add", "lab1", "lab1")[0] == 0
    monkeypatch.setenv("HOME", str(machine.here))

    def answers(port: int) -> bool:
        with socket.socket() as caller:
            caller.settimeout(10)
            return not caller.connect_ex(("127.0.0.1", port)) and caller.recv(4) == b"SSH-"

    with connection.connect(machines.find("lab1")) as connected:
        ports = [tunnel.forward_remote(connected, PORT), tunnel.forward_local(connected, PORT)]
        assert [answers(port) for port in ports] == [True, True]
    assert [answers(port) for port in ports] == [False, False]
    assert answers(PORT + 1), "the user's own port is still forwarded"


def typed(machine: Machine, keys: str) -> tuple[str, int]:
    """The output and the status of a shell there that reads these keys from a pipe."""
    done = subprocess.run(
        [sys.executable, "-m", "testbed", "remote", "shell", "lab1"],
        input=keys,
        env={**os.environ, "HOME": str(machine.here), "PYTHONPATH": str(ROOT)},
        cwd=machine.here,
        stdout=subprocess.PIPE,
        text=True,
    )
    return done.stdout, done.returncode


def test_the_shell_there_reads_a_pipe(sshd: Path, tmp_path: Path) -> None:
    machine = Machine(sshd, tmp_path)
    machine.known()
    assert machine.remote("add", "lab1", ADDRESS)[0] == 0
    assert typed(machine, "echo $((6 * 7)); exit 3\n") == ("42\n", 3)


def test_an_sshd_that_forwards_no_ports_is_an_error_with_the_remedy(
    sshd: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = Machine(sshd, tmp_path, "AllowTcpForwarding no")
    machine.known()
    assert machine.remote("add", "lab1", ADDRESS)[0] == 0
    monkeypatch.setenv("HOME", str(machine.here))
    with (
        connection.connect(machines.find("lab1")) as connected,
        pytest.raises(RemoteError, match=r"lab1: .* set AllowTcpForwarding yes"),
    ):
        tunnel.forward_remote(connected, 9)


@pytest.mark.parametrize("shared", [False, True])
def test_the_shell_there_has_this_terminal(sshd: Path, tmp_path: Path, shared: bool) -> None:
    machine = Machine(sshd, tmp_path)
    (machine.share if shared else machine.known)()
    assert machine.remote("add", "lab1", "lab1" if shared else ADDRESS)[0] == 0
    child, terminal = pty.fork()
    if not child:
        sys.stdin, sys.stdout = sys.__stdin__, sys.__stdout__  # not those of pytest
        os._exit(cli.main(["remote", "shell", "lab1"]))  # its output is the terminal
    os.write(terminal, b"tty && echo $((6 * 7)) at $HOME; exit 3\n")
    said = b""
    while f"42 at {machine.there}".encode() not in said:
        assert select.select([terminal], [], [], 60)[0], said
        said += os.read(terminal, 4096)
    assert b"/dev/pts/" in said
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 3
