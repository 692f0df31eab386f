"""Descriptions that need more than a command: roles, steps, a second process and questions."""

from __future__ import annotations

import signal
import time
from pathlib import Path

import pytest

from testbed import experiment
from testbed.analysis import metrics
from testbed.analysis.queries import polling, program_runs
from testbed.emulator.hosts.session import Session
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import emulation
from tests.lateness import assert_healthy
from tests.network.programs.test_programs import short_idle_times  # noqa: F401
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

NODE = '''
"""Says what it has only if it is asked, and gives its multicasts ids of its own."""
import os, socket, sys, threading, urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer

me = os.environ["TESTBED_ADDRESS"]
if sys.argv[1:] == ["send"]:
    sys.exit(print(urllib.request.urlopen(f"http://{me}:8080/send").read().decode()))
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind((me, 7000))
has = []

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        if self.path == "/send":
            has.append(f"{os.environ['TESTBED_NAME']}x{len(has)}")
            for peer in os.environ["TESTBED_PEERS"].split(","):
                udp.sendto(has[-1].encode(), (peer.partition(":")[0], 7000))
            self.wfile.write(f"sent as {has[-1]}".encode())
        else:
            self.wfile.write("\\n".join(f"has {id}" for id in has).encode() or b"has nothing")

    def log_message(self, *_):
        pass

def hear():
    while True:
        has.append(udp.recv(99).decode())
        print("mail", flush=True)

threading.Thread(target=hear, daemon=True).start()
print("started with", *sys.argv[1:], flush=True)
HTTPServer((me, 8080), Handler).serve_forever()
'''

DESCRIPTION = """
ports = [7000, 8080]
start = ["python3", "{here}/node.py", "{mood}"]
beside = ["sh", "-c", "echo beside {name}; sleep 99"]
multicast = ["python3", "{here}/node.py", "send"]
ask = "http://{address}:8080/has"
ask_s = 0.1

[options]
mood = "calm"

[roles]
h2- = ["-follow"]

[once_up]
h1 = ["sh", "-c", "echo up >>steps; test $(wc -l <steps) = 2"]

[patterns]
sent = 'sent as (?P<id>\\w+)'
delivered = 'has (?P<id>\\w+x\\d+)'

[events]
"mail" = '^mail'
"""

EXPERIMENT = """
[grid]
nodes = 3
loss_ratio = 0.0
[run]
kind = "stream"
messages = 2
interval_s = 0.2
round_s = 0.2
horizon_rounds = 20  # each multicast starts a Python
repeats = 1
"""


@pytest.mark.thorough
def test_a_program_that_must_be_asked_is_described_without_a_script(tmp_path: Path) -> None:
    for name, text in {
        "node.py": NODE,
        "asked.toml": DESCRIPTION,
        "small.toml": EXPERIMENT,
    }.items():
        (tmp_path / name).write_text(text)
    loaded = experiment.load(
        str(tmp_path / "small.toml"),
        protocols=[str(tmp_path / "asked.toml")],
        settings=["mood=calm,wild"],
    )
    folder = emulation.emulate(loaded, seed=1, folder=tmp_path / "results", progress=Progress())
    tables = run_directory.load(folder)
    assert_healthy(tables)
    mine = metrics.per_run(tables).query("protocol == 'asked'")
    assert len(mine) == 2 and (mine["delivery_ratio"] == 1).all()
    assert mine["duplicates_per_message"].isna().all()
    waits = polling.tabulate_waits(tables).loc[mine["run"]]
    assert (waits["seconds_to_last"] > 0).all() and (waits["seconds_to_conviction"] == 0).all()
    # Two multicasts reach two others, in each of two runs.
    assert program_runs.tabulate_program_events(tables)["name"].tolist() == ["mail"] * 8
    logs = {path: path.read_text().splitlines() for path in folder.glob("logs/*/h*.log")}
    lines = {(path.stem, line) for path, log in logs.items() for line in log}
    started = {(host, line) for host, line in lines if line.startswith("started")}
    moods = ("calm", "wild")
    assert started == {("h1", f"started with {mood}") for mood in moods} | {
        (host, f"started with {mood} -follow") for mood in moods for host in ("h2", "h3")
    }
    assert all(f"beside {path.stem}" in log for path, log in logs.items())


def test_faults_reach_a_program_that_waits_for_its_restart(tmp_path: Path) -> None:
    gate = tmp_path / "closed"
    wait = f"while test -e {gate}; do sleep 0.1; done"
    (program := tmp_path / "idle.toml").write_text(
        f'ports = [7000]\ntell = "{{id}}"\n'
        f'start = ["sh", "-c", "echo {{name}} >>{tmp_path}/starts; {wait}; echo up; sleep 999"]\n'
        "[patterns]\nready = 'up'\ndelivered = 'has (?P<id>.*)'\n"
    )
    (tmp_path / "trace").mkdir()
    with Session(two_subnets.build(hosts=4), [str(program)], tmp_path / "trace") as session:

        def starts_until(name: str) -> list[str]:
            while name not in (starts := (tmp_path / "starts").read_text().split()[4:]):
                session.wait_until(time.monotonic() + 0.05)
            return starts

        session.kill(range(4))
        gate.touch()
        session.revive(range(4))  # the others wait until the first one is up
        session.host_processes.signal([2], signal.SIGSTOP)
        session.kill([1])
        gate.unlink()
        assert starts_until("h4") == ["h1", "h4"]
        session.host_processes.signal([2], signal.SIGCONT)
        assert starts_until("h3") == ["h1", "h4", "h3"]


@pytest.mark.thorough
def test_programs_start_that_wait_for_all_peers_by_built_in_names(tmp_path: Path) -> None:
    (tmp_path / "node.py").write_text(
        "import socket, sys, time\n"
        "server = socket.create_server((socket.gethostname(), 7000))\n"
        "print(socket.getfqdn(), flush=True)\n"
        "while socket.socket().connect_ex(('vm10', 7000)): time.sleep(0.1)\n"
        "for n in range(1, 11): print(f'JOIN vm{n:02}.example.edu:7000:1', flush=True)\n"
        "time.sleep(999)\n"
    )
    (program := tmp_path / "quorum.toml").write_text(
        'start = ["python3", "-IS", "{here}/node.py"]\n'
        'hostnames = "vm{01..}.example.edu"\n'
        "[patterns]\nready = 'JOIN'\njoined = 'JOIN (?P<node>.+)'\n"
    )
    graph = two_subnets.build(hosts=10)  # more than start at once
    with Session(graph, [str(program)], tmp_path) as session:
        session.finish()
    words = (tmp_path / "h10.log").read_text().splitlines()[0].split()
    assert words == ["vm10.example.edu"]
