"""Programs as nodes of real networks: those shipped, the examples of the docs, and bad ones."""

from __future__ import annotations

import json
import math
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from testbed import experiment
from testbed.analysis import metrics
from testbed.emulator.hosts.agent_control import SessionError
from testbed.emulator.kernel import namespaces
from testbed.experiment.programs import catalog
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import emulation
from testbed.verdicts import user_protocols
from tests import packages
from tests.lateness import assert_healthy, assert_in_time

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.in_lab,
    pytest.mark.filterwarnings("ignore:.*round_s = 0.2 is ignored"),
]

EXAMPLES = Path(__file__).parents[3] / "docs" / "programs"

EXPERIMENT = """
[grid]
nodes = 4
loss_ratio = 0.0
[run]
round_s = 0.2
horizon_rounds = 20
repeats = 3
"""


@pytest.fixture(autouse=True)
def short_idle_times(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("testbed.runner.emulation.networks.IDLE_S", 0.3)


@pytest.fixture
def serf(tmp_path: Path) -> Path:
    """The folder of its command; a lab could not fetch it."""
    return packages.unpacked("serf", tmp_path) / "usr/bin"


@pytest.fixture
def inn() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:  # pytest's own folders are closed to other users
        folder = Path(name)
        folder.chmod(0o755)
        bin = packages.unpacked("inn2", folder) / "usr/lib/news/bin"
        for file in ("incoming.conf", "innfeed.conf"):  # as a plain user finds them installed
            (folder / "etc/news" / file).chmod(0)
        yield bin


@pytest.fixture
def alertmanager(tmp_path: Path) -> Path:
    return packages.unpacked("prometheus-alertmanager", tmp_path) / "usr"


@pytest.fixture
def litecoin(tmp_path: Path) -> Path:
    return packages.unpacked("litecoind", tmp_path) / "usr"


def play(
    folder: Path,
    *programs: object,
    text: str = EXPERIMENT,
    **settings: object,
) -> RunTables:
    """The tables of a small experiment with these programs."""
    file = folder / "small.toml"
    file.write_text(text)
    settings["protocol"] = json.dumps([str(each) for each in programs])
    loaded = experiment.load(
        str(file), settings=[f"{key}={value}" for key, value in settings.items()]
    )
    return run_directory.load(
        emulation.emulate(loaded, seed=1, folder=folder / "results", progress=Progress())
    )


def node(folder: Path, source: str) -> Path:
    """A program of Python that begins like a good one."""
    start = (
        "import json, os, signal, socket, sys, time\n"
        "udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)\n"
        "def bind(): udp.bind(('0.0.0.0', int(os.environ['TESTBED_PORT'])))\n"
    )
    (folder / "node.py").write_text(start + source)
    file = folder / "bad.toml"
    file.write_text('start = ["python3", "{here}/node.py"]\nready_s = 1\nmemory_mb = 60\n')
    return file


@pytest.mark.parametrize("name", [pytest.param("gossip", marks=pytest.mark.short), "shell"])
def test_an_example_of_the_docs_reaches_everybody(tmp_path: Path, name: str) -> None:
    if name == "shell":
        packages.need("socat", "socat")
    tables = play(tmp_path, EXAMPLES / f"{name}.toml")
    assert_healthy(tables)
    rows = metrics.per_run(tables)
    assert (rows["residue"] == 0).all() and (rows["seconds_to_all"] > 0).all()
    types = tables.manifest["message_types"]
    core = tables.counters.groupby("type")["packets"].max()
    assert {types[str(kind)] for kind in core.index} == {"UDP"}


@pytest.mark.thorough
@pytest.mark.parametrize("wires", ["udp", "tcp"])
def test_a_node_for_maelstrom_runs_unchanged_on_lossy_links(tmp_path: Path, wires: str) -> None:
    file = tmp_path / "mine.toml"
    start = f'start = ["python3", "{EXAMPLES}/glomers.py"]'
    file.write_text(f'{start}\nspeaks = "maelstrom"\nwires = "{wires}"\nperiod_s = 0.2\n')
    stream = {"kind": "stream", "messages": 10, "interval_s": 0.1, "repeats": 1}
    tables = play(tmp_path, file, loss_ratio=0.2, horizon_rounds=40, **stream)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert row["delivery_ratio"] == 1 and math.isnan(row["duplicates_per_message"])
    # Four nodes in a grid pass a multicast on at least three times, and each copy is confirmed.
    assert row["exchanged_per_message"] >= 6


@pytest.mark.thorough
def test_a_node_for_maelstrom_needs_no_file_and_survives_a_kill(tmp_path: Path) -> None:
    kill = '[[faults]]\nkind = "kill"\nat_s = 0.5\nfor_s = 0.5\nnodes = 1\n'
    stream = {"kind": "stream", "messages": 10, "interval_s": 0.2, "repeats": 1}
    command = f"maelstrom:python3 {EXAMPLES}/glomers.py"
    tables = play(tmp_path, command, text=kill + EXPERIMENT, **stream)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert row["protocol"] == "glomers" and row["final_delivery_ratio"] == 1


@pytest.mark.thorough
def test_a_node_for_maelstrom_in_python_is_not_taken_for_a_protocol(tmp_path: Path) -> None:
    settings = [f"protocol=maelstrom:python3 {EXAMPLES}/glomers.py", "nodes=4"]
    loaded = experiment.load("latency", settings=settings, repeats=2)
    outcome = emulation.run(loaded, folder=tmp_path, progress=Progress(), seed=1)
    assert outcome.headline.startswith("Glomers reached all 4 hosts")
    assert user_protocols.list_user_protocols([run_directory.load(outcome.run_dir)]) == []


def test_a_node_for_maelstrom_that_prints_other_things_is_told_so(tmp_path: Path) -> None:
    with pytest.raises(SessionError) as raised:
        play(tmp_path, "maelstrom:echo hello", nodes=2)
    assert "echo on h1 printed 'hello' on its standard output" in str(raised.value)


@pytest.mark.quiet
def test_serf_detects_a_killed_node_and_its_return(tmp_path, monkeypatch, serf) -> None:
    monkeypatch.setenv("PATH", str(serf), prepend=":")
    kill = '[[faults]]\nkind = "kill"\nat_s = 0.5\nfor_s = 9.0\nnodes = 1\n'
    stream = {"kind": "stream", "messages": 11, "interval_s": 1.0, "repeats": 1}
    tables = play(tmp_path, "serf", text=kill + EXPERIMENT, **stream)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert 1 < row["seconds_to_conviction"] < 9 and row["seconds_to_return"] < 5
    assert row["false_convictions"] == 0 and row["memory_mb"] > 1


@pytest.mark.thorough
def test_a_node_that_leaves_gracefully_is_not_declared_dead(tmp_path, monkeypatch, serf) -> None:
    monkeypatch.setenv("PATH", str(serf), prepend=":")
    leave = '[[faults]]\nkind = "leave"\nat_s = 2.0\nfor_s = 5.0\nnodes = 1\n'
    stream = {"kind": "stream", "messages": 11, "interval_s": 1.0, "repeats": 1}
    tables = play(tmp_path, "swim", "cassandra", "serf", text=leave + EXPERIMENT, **stream)
    assert_healthy(tables)
    rows = metrics.per_run(tables).set_index("protocol")
    assert (rows["false_convictions"] == 0).all() and (rows["seconds_to_goodbye"] > 0).all()
    for name, limit_s in {"swim": 0.1, "cassandra": 0.1, "serf": 3.0}.items():
        assert_in_time(rows["seconds_to_goodbye"][name], limit_s)
        assert_in_time(rows["seconds_to_return"][name], 4)


@pytest.mark.daemons
def test_every_article_gets_to_every_news_server_once(tmp_path, monkeypatch, inn) -> None:
    monkeypatch.setenv("PATH", str(inn), prepend=":")
    stream = {"kind": "stream", "sources": "all", "messages": 5, "interval_s": 0.1, "repeats": 1}
    # A server counts an article when the other one has answered, and the answer may be lost first.
    rounds = {"horizon_rounds": 30, "linger_rounds": 10}
    tables = play(tmp_path, "inn", nodes=3, loss_ratio=0.1, **rounds, **stream)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert row["delivery_ratio"] == 1 and math.isnan(row["duplicates_per_message"])
    (network,) = tables.manifest["boots"]
    counts, runs = network["counts"], 1 + network["discarded_runs"]
    assert counts["TAKETHIS"] == runs * 2 * 15 <= counts["CHECK"]


@pytest.mark.daemons
def test_a_silence_gets_to_every_alertmanager(tmp_path, monkeypatch, alertmanager) -> None:
    monkeypatch.setenv("PATH", str(alertmanager / "bin"), prepend=":")
    # It looks for its template there. This lab alone sees the package's folder in that place.
    namespaces.mount(str(alertmanager / "share"), "/usr/share", "", namespaces.MS_BIND)
    stream = {"kind": "stream", "messages": 3, "interval_s": 0.2, "repeats": 1}
    tables = play(tmp_path, "alertmanager", nodes=3, **stream)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert row["delivery_ratio"] == 1 and math.isnan(row["duplicates_per_message"])


@pytest.mark.daemons
def test_a_transaction_gets_to_every_node_of_litecoin(tmp_path, monkeypatch, litecoin) -> None:
    monkeypatch.setenv("PATH", f"{litecoin}/lib/litecoin:{litecoin}/bin", prepend=":")
    libraries = (litecoin / "lib").glob("*-linux-*")  # those that this machine lacks
    monkeypatch.setenv("LD_LIBRARY_PATH", ":".join(map(str, libraries)))
    tables = play(tmp_path, "litecoin", nodes=3, repeats=1, horizon_rounds=30)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert row["residue"] == 0 and row["seconds_to_all"] > 0


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("source", "said"),
    [
        ("sys.exit('no such option')", "ended (exit status 1); its last output: 'no such option'"),
        (
            "print('half', end='', flush=True); os.abort()",
            "ended (SIGABRT); its last output: 'half'",
        ),
        ("time.sleep(99)", "was not ready after 3 s: it has not opened port 7000 (UDP or TCP)"),
        ("os.fork() and os._exit(0); bind(); time.sleep(99)", "went into the background"),
        ("hog = b'x' * 10**8; time.sleep(99)", " MB of memory, above memory_mb = 60"),
        ("while True: os.write(1, b'y' * 65536)", "printed more than 10,000 lines or 10 MB"),
        ("while True: print('y')", "printed more than 10,000 lines or 10 MB in a second"),
        (
            "b = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); bind.__globals__['udp'] = b\n"
            "bind(); socket.socket(socket.AF_INET, socket.SOCK_DGRAM).bind(('0.0.0.0', 7000))",
            "Address already in use",
        ),
    ],
)
def test_a_program_that_does_not_start_is_named_with_its_last_output(
    tmp_path: Path, source: str, said: str
) -> None:
    with pytest.raises(SessionError) as raised:
        play(tmp_path, node(tmp_path, source), nodes=2)
    assert said in str(raised.value) and str(raised.value).startswith("bad on h")


def test_a_program_that_does_not_start_leaves_the_others_alone(tmp_path: Path) -> None:
    tables = play(tmp_path, node(tmp_path, "sys.exit('no')"), "push", nodes=4)
    runs = tables.runs.groupby("protocol")["voided"].all()
    assert runs.to_dict() == {"bad": True, "push": False}
    assert any("its last output: 'no'" in reason for reason in tables.health["reasons"])
    (log,) = tmp_path.glob("results/small/latest/logs/bad-*/h1.log")
    assert log.read_text() == "no\n"


@pytest.mark.thorough
def test_a_program_that_dies_of_a_multicast_voids_that_run_alone(tmp_path: Path) -> None:
    bad = "bind()\nfor id in sys.stdin:\n    if 'm2s' in id: sys.exit('two is too many')\n"
    bad += "    print(json.dumps({'deliver': id.strip()}))"
    tables = play(tmp_path, node(tmp_path, bad), nodes=2, horizon_rounds=1)
    assert tables.runs["voided"].tolist() == [False, True, False]
    assert "its last output: 'two is too many'" in tables.runs["reasons"][1]


def test_a_pattern_that_never_matches_is_no_result(tmp_path: Path) -> None:
    file = node(tmp_path, "bind()\nfor id in sys.stdin: print('got', id)")
    file.write_text(file.read_text() + "[patterns]\ndelivered = 'GOT (?P<id>.+)'\n")
    tables = play(tmp_path, file, nodes=2, repeats=1, horizon_rounds=1)
    assert not tables.health["ok"] and tables.runs["voided"].all()
    assert "no host reported any multicast, not even its source" in tables.health["reasons"][0]


def test_a_command_that_cannot_multicast_is_quoted(tmp_path: Path) -> None:
    file = node(tmp_path, "bind(); time.sleep(99)")
    file.write_text(
        'multicast = ["sh", "-c", "echo no such topic; exit 5", "{id}"]\n' + file.read_text()
    )
    tables = play(tmp_path, file, nodes=2, repeats=1, horizon_rounds=5)
    assert "sh exited with status 5: 'no such topic'" in tables.health["reasons"][0]


def test_a_host_feels_like_a_host_also_to_a_stubborn_program(tmp_path: Path) -> None:
    """The program prints binary and ignores the signal that should end it."""
    source = """
import syslog
signal.signal(signal.SIGTERM, signal.SIG_IGN); bind()
sys.stdout.buffer.write(bytes(range(256)) * 9 + b"\\n"); sys.stdout.flush()
syslog.openlog("node"); syslog.syslog("said by syslog")
began = time.monotonic()
try: socket.getaddrinfo("no.such.name", 80)
except OSError: pass
print(json.dumps({
    "name": socket.gethostname(), "other": socket.gethostbyname("h2"),
    "home": os.environ["HOME"] == os.getcwd(), "lookup_s": time.monotonic() - began,
    "alone": len([p for p in os.listdir("/proc") if p.isdecimal()]),
}))
for id in sys.stdin: print(json.dumps({"deliver": id.strip()}))
"""
    tables = play(tmp_path, node(tmp_path, source), nodes=2, repeats=1, horizon_rounds=1)
    assert tables.runs["survivors"].tolist() == [2] and not tables.runs["voided"].any()
    (log,) = (tmp_path / "results").glob("small/2*/logs/*/h1.log")
    lines = log.read_text(errors="replace").splitlines()
    (said,) = (json.loads(line) for line in lines if '"name"' in line)
    address = tables.hosts.set_index("name")["address"]["h2"]
    lookup_s = said.pop("lookup_s")
    assert said == {"name": "h1", "other": address, "home": True, "alone": 2}
    assert any(line.endswith("node: said by syslog") for line in lines)
    assert_in_time(lookup_s, 1)


def test_a_large_payload_reaches_a_program_as_line_size_and_file(tmp_path: Path) -> None:
    source = """
bind()
for id, payload, size, file in map(str.split, sys.stdin):
    if len(payload) == int(size) == len(open(file).read()) == 300_000:
        print(json.dumps({"deliver": id, "data": payload}))
"""
    file = node(tmp_path, source)
    file.write_text(file.read_text() + 'tell = "{id} {payload} {payload_bytes} {payload_file}"')
    stream = {"kind": "stream", "messages": 3, "repeats": 1, "horizon_rounds": 2}
    tables = play(tmp_path, file, nodes=2, payload_bytes=300_000, **stream)
    assert (tables.events["event"] == "deliver").sum() == 3


WATCH = '[grid]\nnodes = 2\n[run]\nkind = "stream"\nduration_s = 1\nrepeats = 2\n'


@pytest.mark.thorough
def test_a_failure_detector_need_not_multicast(tmp_path: Path) -> None:
    """The second id makes it send a packet of 1,000 bytes, and convict its peer and a stranger."""
    source = """
bind(); peer = os.environ["TESTBED_PEERS"].split(":")[0]
for id in sys.stdin:
    if "n2e" in id:
        udp.sendto(bytes(972), (peer, 7000))
        for name in (peer, "stranger"): print(json.dumps({"failed": name}))
"""
    tables = play(
        tmp_path, node(tmp_path, source), text=WATCH, messages=2, interval_s=0.2, repeats=1
    )
    (row,) = metrics.per_run(tables).to_dict("records")
    assert "no host reported" not in row["reasons"] and row["false_convictions"] == 1
    assert math.isnan(row["delivery_ratio"]) and math.isnan(row["hosts_missed"])
    assert row["sent_bytes_per_second"] * 2 * row["run_rounds"] == pytest.approx(1000)


@pytest.mark.thorough
def test_each_run_without_multicasts_has_a_new_group(tmp_path: Path) -> None:
    """Each host convicts its peer before it is ready, and for good."""
    source = 'print(json.dumps({"failed": os.environ["TESTBED_PEERS"]})); bind(); time.sleep(99)'
    tables = play(tmp_path, node(tmp_path, source), text=WATCH, messages=0)
    assert metrics.per_run(tables)["false_convictions"].tolist() == [2, 2]
    assert metrics.per_run(tables)["false_conviction_rate"].tolist() == [0, 0]
    (log,) = tmp_path.glob("results/small/latest/logs/*/h2.log")
    assert log.read_text().count("failed") > 1


@pytest.mark.thorough
@pytest.mark.parametrize("kind", ["stream", "dissemination"])
def test_all_programs_restart_after_a_run_with_faults(tmp_path: Path, kind: str) -> None:
    source = """
print("a new life", flush=True); bind()
for id in sys.stdin: print(json.dumps({"deliver": id.strip()}), flush=True)
"""
    fault = '[[faults]]\nkind = "kill"\nat_round = 0\nnodes = [1]\n'
    run = f'[run]\nkind = "{kind}"\nrepeats = 2\nconcurrent = 1\nhorizon_rounds = 1\n'
    messages = "messages = 1" if kind == "stream" else ""
    play(tmp_path, node(tmp_path, source), text=f"grid.nodes = 2\n{fault}{run}{messages}")
    (log,) = tmp_path.glob("results/small/latest/logs/*/h1.log")
    assert log.read_text().count("a new life") >= 2


@pytest.mark.thorough
def test_a_payload_that_is_never_read_voids_the_run(tmp_path: Path) -> None:
    file = node(tmp_path, "bind(); time.sleep(99)")
    file.write_text(file.read_text() + 'tell = "{id} {payload}"')
    tables = play(tmp_path, file, text=WATCH, payload_bytes=2_000_000, repeats=1)
    assert "does not read its standard input" in tables.runs["reasons"][0]


def test_a_program_that_cannot_restart_is_quoted(tmp_path: Path) -> None:
    enter = f"os.makedirs(h := '{tmp_path}/' + os.environ['TESTBED_NAME'], exist_ok=True)"
    file = node(tmp_path, f"{enter}; os.chdir(h); os.mkdir('lock'); bind(); time.sleep(99)")
    with pytest.raises(SessionError, match=r"after a restart, bad on h.* 'lock'"):
        play(tmp_path, file, text=WATCH, messages=0)


@pytest.mark.thorough
def test_a_second_crash_within_a_run_only_voids_it(tmp_path):
    """The second one comes before the program is ready, as if the next multicast had caused it."""
    source = """
if os.path.exists("crashed"):
    os.rmdir("crashed"); sys.exit("too early")
bind(); input(); os.mkdir("crashed"); sys.exit("bad input")
"""
    tables = play(tmp_path, node(tmp_path, source), text=WATCH, messages=1, repeats=1)
    assert "bad input" in tables.runs["reasons"][0]


MIXED = """
import os, runpy, sys
programs = sys.argv.pop(1)
ours = int(os.environ["TESTBED_NUMBER"]) % 2 and "post" not in sys.argv
sys.argv[0] = programs + ("/nntp.py" if ours else "/inn.py")
runpy.run_path(sys.argv[0], run_name="__main__")
"""


@pytest.mark.daemons
def test_inn_and_our_news_server_feed_each_other(tmp_path, monkeypatch, inn) -> None:
    """Every second host has the one, the others the other."""
    monkeypatch.setenv("PATH", str(inn), prepend=":")
    folder = inn.parents[3]
    (folder / "mixed.py").write_text(MIXED)
    shipped = catalog.FOLDER
    text = (shipped / "inn.toml").read_text()
    heard = r"""delivered = '(?:\+ \S+ <|"deliver": ")(?P<id>\w+)'"""
    text = re.sub("^delivered = .*$", lambda _: heard, text, flags=re.MULTILINE)
    mixed = folder / "mixed.toml"
    mixed.write_text(text.replace("{here}/inn.py", f'{folder}/mixed.py", "{shipped}'))
    stream = {"kind": "stream", "sources": "all", "messages": 3, "interval_s": 0.2, "repeats": 1}
    tables = play(tmp_path, mixed, nodes=4, horizon_rounds=60, **stream)
    assert_healthy(tables)
    (row,) = metrics.per_run(tables).to_dict("records")
    assert row["delivery_ratio"] == 1 and math.isnan(row["duplicates_per_message"])
