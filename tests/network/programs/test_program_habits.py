"""Ordinary programs get their true figures, and those that cannot work get the cause."""

from __future__ import annotations

import json
import os
import re
import subprocess
from pathlib import Path

import pytest

import testbed
from testbed import errors
from testbed.analysis import metrics
from testbed.emulator.kernel import namespaces
from testbed.errors import Notice
from testbed.evaluation.rows import cell_summary
from testbed.reports.terminal import text_tables
from tests import packages
from tests.lateness import Late, assert_healthy
from tests.network.programs.test_programs import EXPERIMENT, play, short_idle_times  # noqa: F401
from tests.tiers import further

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.in_lab,
    pytest.mark.filterwarnings("ignore:.*round_s = 0.2 is ignored"),
    pytest.mark.filterwarnings("error:.*(pseudo-terminal|broadcasts)"),
]
NO_ALARM = pytest.mark.filterwarnings("error:.*no multicast has reached another host")

SOURCES = Path(__file__).parents[2] / "data/programs"
PRINT, BIND, PEER = 'print("got", id)', 'udp.bind(("", 7000))', "(peer, 7000)"
BROADCAST = {
    BIND: f"{BIND}; udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)",
    "sys.argv[1:]": '["255.255.255.255"]',
}
SENT = "patterns.sent = 'made (?P<id>.+)'"


def describe(file: Path, *start: object, more: str = "") -> Path:
    keys = "each_peer = ['{peer_address}']\npatterns.delivered = '^got (?P<id>\\S+)$'"
    file.write_text(f"start = {json.dumps([*map(str, start)])}\n{keys}\n{more}")
    return file


def flood(folder: Path, changes: dict[str, str], more: str = "") -> Path:
    """The flooding node in Python, with some of its text replaced."""
    source = (SOURCES / "flood.py").read_text()
    for old, new in changes.items():
        assert old in source
        source = source.replace(old, new)
    (folder / "node.py").write_text(source)
    return describe(folder / "mine.toml", "python3", "-S", folder / "node.py", more=more)


def reached_live(program: Path, timeout_s: float = 10) -> int:
    with testbed.Network("two_subnets", hosts=4) as net:
        return net.start_gossip(str(program)).multicast().wait(timeout_s).reached


@pytest.mark.thorough
@pytest.mark.quiet
@NO_ALARM
def test_a_flood_has_the_same_figures_in_three_languages(tmp_path: Path) -> None:
    packages.need("gcc", "gcc")
    packages.need("node", "nodejs")
    subprocess.run(["gcc", "-static", "-o", tmp_path / "c", SOURCES / "flood.c"], check=True)
    c = describe(tmp_path / "c.toml", tmp_path / "c")
    js = describe(tmp_path / "js.toml", "node", SOURCES / "flood.js")
    tables = play(tmp_path, c, js, flood(tmp_path, {}), repeats=21, horizon_rounds=1)
    assert_healthy(tables)
    rows = metrics.per_run(tables)
    assert (rows["residue"] == 0).all()
    # Each of four hosts sends to the two beyond the core.
    added = metrics.load("added_core_packets").compute(tables).dropna().tolist()
    assert len(added) >= 3 and added == pytest.approx([8] * len(added))
    medians = rows.groupby("protocol")["seconds_to_all"].median()
    if medians.max() >= 0.005:  # so they also differ by less
        raise Late(f"seconds until all hosts have it: {medians.to_dict()}", 0.005)


HABITS = {
    "colours": ({PRINT: r'print(f"> \r\033[K\033[1;32mgot {id}\033[0m\r")'}, ""),
    "silent source": ({PRINT: f"source is udp and {PRINT}"}, ""),
    "own ids": ({"input()": 'input()[::-1]; print("made", id)'}, SENT),
    "input from a terminal": ({BIND: f"assert sys.stdin.isatty(); {BIND}"}, "interactive = true"),
    "a prompt": ({BIND: f"assert input() == socket.gethostname(); {BIND}"}, "first_input='{name}'"),
    "no terminal": ({PRINT: f"sys.stdout.isatty() or {PRINT}"}, "terminal = false"),
    "log as in a pipe": ({PRINT: 'sys.stderr.isatty() or print("got", id, file=sys.stderr)'}, ""),
}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("habit", HABITS)
@NO_ALARM
def test_a_flood_reaches_all_hosts_with_each_programming_habit(tmp_path: Path, habit: str) -> None:
    assert reached_live(flood(tmp_path, *HABITS[habit])) == 4


def describe_tcp_flood(folder: Path) -> Path:
    return describe(folder / "mine.toml", "python3", "-S", SOURCES / "tcp_flood.py", "{peers}")


def test_closed_connections_do_not_block_a_restart(tmp_path: Path) -> None:
    if int(os.uname().release.partition(".")[0]) < 6:
        pytest.skip("this kernel cannot forget a connection in TIME_WAIT")
    with testbed.Network("two_subnets", hosts=4) as net:
        gossip = net.start_gossip(str(describe_tcp_flood(tmp_path)))
        assert gossip.multicast().wait(10).reached == 4
        gossip.kill("h2")
        gossip.restart("h2")
        assert gossip.multicast().wait(10).reached == 4


@pytest.mark.thorough
def test_programs_restart_between_runs_but_not_after_the_last(tmp_path: Path) -> None:
    program = flood(tmp_path, {BIND: f"print('started'); {BIND}"})
    tables = play(tmp_path, program, dead_ratio="0.25,0.5", repeats=1)
    assert_healthy(tables)
    assert metrics.per_run(tables)["residue"].tolist() == [0, 0]
    logs = {path.resolve() for path in tmp_path.glob("results/**/logs/**/*h?.log")}
    assert sum(log.read_text().splitlines().count("started") for log in logs) == 2 * 4


@pytest.mark.thorough
@pytest.mark.parametrize(("claims", "starts"), [("", 5), ("[expect]\nresidue = { most = 0 }", 11)])
def test_each_batch_has_an_independent_start(tmp_path: Path, claims: str, starts: int) -> None:
    report = "import os; print('start', os.environ['TESTBED_SEED'], os.listdir()); open('f', 'w')"
    more = "once_up.h1 = ['sh', '-c', 'echo >>{here}/steps']\ncounts.got = '(?P<count>1) more'"
    program = flood(tmp_path, {BIND: f"{report}; print('1 more'); {BIND}"}, more)
    tables = play(tmp_path, program, text=EXPERIMENT + claims, nodes=2, repeats=11)
    assert_healthy(tables)
    (row,) = cell_summary.summarize_cells(tables)
    assert row["seconds_to_all"].get("draws", 11) == len({*tables.runs["program_start"]}) >= starts
    log = next(tmp_path.glob("results/*/latest/logs/*/h1.log")).read_text()
    seeds = re.findall(r"start (\d+) \[\]", log)
    assert len({*seeds}) == len((tmp_path / "steps").read_text()) >= starts
    assert tables.manifest["boots"][0]["counts"] == {"got": 2 * len(seeds)}


@pytest.mark.thorough
@NO_ALARM
def test_broadcasts_reach_their_subnet(tmp_path: Path) -> None:
    program = flood(tmp_path, BROADCAST)
    tables = play(tmp_path, program, topology="star", subnets=1, repeats=1)
    assert_healthy(tables)
    assert metrics.per_run(tables)["residue"].tolist() == [0]
    lossy = {"loss_ratio": 1, "repeats": 1, "horizon_rounds": 1}
    tables = play(tmp_path, program, topology="star", subnets=1, **lossy)  # no router is to blame
    assert metrics.per_run(tables)["residue"].tolist() == [0.75]
    with pytest.warns(Notice, match="sends broadcasts, which routers do not forward"):
        tables = play(tmp_path, program, repeats=1, horizon_rounds=2)
    assert metrics.per_run(tables)["residue"].tolist() == [0.5]
    assert "sends broadcasts" in text_tables.list_health_remarks(tables.health)[-1]
    with pytest.warns(Notice, match="broadcasts"), testbed.Network("two_subnets", hosts=4) as net:
        gossip = net.start_gossip(str(program))
        gossip.multicast().wait(0.5).stop()
        gossip.multicast().wait(0.1).stop()
    for _ in range(2):
        saved = gossip.save(results=tmp_path / "results", plots=False).tables
        assert ["broadcasts" in line for line in saved.health["program_warnings"]] == [True]


def test_a_program_with_a_buffer_of_its_own_is_rejected(tmp_path: Path) -> None:
    changes = {
        BIND: f"{BIND}; out = open(1, 'wb', 4096)",
        PRINT: r'out.write(f"got {id}\n".encode())',
        "[], [])[0]": r'[], [], 0.2)[0] or out.writelines([b"all is well\n"] * 400) or []',
    }
    with pytest.raises(errors.TestbedError, match="prints its deliveries in blocks"):
        play(tmp_path, flood(tmp_path, changes), repeats=1)
    rejected = pytest.raises(errors.TestbedError, match="in blocks")
    with rejected, testbed.Network("two_subnets", hosts=4) as net:
        net.start_gossip(str(tmp_path / "mine.toml")).measure_spread(2)


@pytest.mark.thorough
@pytest.mark.quiet
def test_a_long_report_with_each_delivery_is_no_buffer(tmp_path: Path) -> None:
    changes = {PRINT: r'print(f"got {id}\n" + "a member is alive\n" * 220, end="")'}
    assert_healthy(play(tmp_path, flood(tmp_path, changes), repeats=1))


@pytest.mark.parametrize("is_logging", ["seen", further("True")], ids=["first", "later"])
def test_a_buffer_of_long_lines_is_rejected(tmp_path, is_logging):
    log = rf'{is_logging} and not out.write(b"." * 300 + b"\n")'
    changes = {
        BIND: f"{BIND}; out = open(1, 'wb', 4096)",
        PRINT: r'out.write(f"got {id}\n".encode())',
        "[], [])[0]": f"[], [], 0.02)[0] or {log} or []",
    }
    with pytest.raises(errors.TestbedError, match="prints its deliveries in blocks"):
        play(tmp_path, flood(tmp_path, changes), repeats=2)


def test_newlines_before_the_text_are_rejected(tmp_path: Path) -> None:
    ticking = {
        PRINT: r'print("\ngot", id, end="")',
        "[], [])[0]": r'[], [], 0.2)[0] or print("\ntick", end="") or []',
    }
    with pytest.raises(errors.TestbedError, match="until its next output"):
        play(tmp_path, flood(tmp_path, ticking), repeats=1)


@pytest.mark.thorough
@pytest.mark.parametrize("more", ["", "patterns.ready = '^up'\nready_s = 1"])
def test_patterns_that_were_written_for_a_pipe_still_work(tmp_path: Path, more: str) -> None:
    pretty = "import functools; print = functools.partial(print, *'*' * sys.stdout.isatty())"
    program = flood(tmp_path, {BIND: f"{BIND}; {pretty}; print('up')"}, more)
    with pytest.warns(Notice, match="so it was run with a pipe"):
        tables = play(tmp_path, program, nodes="2,4", repeats=1, horizon_rounds=1)
    assert_healthy(tables)
    assert metrics.per_run(tables)["residue"].tolist() == [0, 0]
    assert metrics.load("added_core_packets").compute(tables).dropna().tolist() == pytest.approx(
        [2, 8]
    )
    assert len(tables.health["program_warnings"]) == 1


@pytest.mark.thorough
@NO_ALARM
def test_programs_run_with_a_warning_when_the_terminals_run_out(tmp_path: Path) -> None:
    namespaces.mount("devpts", "/dev/pts", "devpts", 0, "max=2,ptmxmode=666")  # in this lab alone
    with pytest.warns(Notice, match="h3 could not get a pseudo-terminal"):
        tables = play(tmp_path, flood(tmp_path, {}), repeats=1)
    assert metrics.per_run(tables)["residue"].tolist() == [0]


SEND = f"udp.sendto(id.encode(), {PEER})"
MISTAKES = {
    "port 7000 is open on 127.0.0.1 only": {
        '("",': '("127.0.0.1",',
        "udp.sendto": "socket.socket(type=socket.SOCK_DGRAM).sendto",
    },
    "h1 sends UDP to 127.0.0.1:7001, which is h1 itself": {PEER: '("127.0.0.1", 7001)'},
    ":7001, but nothing is listening there": {PEER: "(peer, 7001)"},
    "has UDP port 7000 open": {SEND: f"socket.socket().connect_ex({PEER})"},
    "10.99.0.1:7000, but no host has that address": {PEER: '("10.99.0.1", 7000)'},
}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("cause", MISTAKES)
@NO_ALARM
def test_a_mistaken_address_ends_the_wait_with_its_cause(tmp_path: Path, cause: str) -> None:
    with pytest.raises(errors.TestbedError, match=re.escape(cause)):
        reached_live(flood(tmp_path, MISTAKES[cause]))


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("printing", "more", "cause"),
    [
        ('print("Got", id); print("ok")', "", r"no line matches .* closest line: 'Got m1s\dn1e'"),
        ('print("got", id + ".")', "", r"extracts 'm1s\dn1e\.' instead of the id"),
        ("pass", "", "its packets arrive at h.* it has printed nothing"),
        ('print("Made: 7"); print("ok")', SENT, "`sent` pattern; closest line: 'Made: 7'"),
    ],
)
def test_a_mistaken_pattern_ends_the_experiment(tmp_path, printing, more, cause) -> None:
    with pytest.raises(errors.TestbedError, match=cause):
        play(tmp_path, flood(tmp_path, {PRINT: printing}, more), horizon_rounds=1)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("read", "cause"),
    [
        ("[udp]", "has not read the command"),
        ("[sys.stdin]", "the program on that host has not read any"),
    ],
)
def test_unread_input_ends_the_experiment(tmp_path: Path, read: str, cause: str) -> None:
    changes = {"[sys.stdin, udp]": read, PRINT: f"source is udp and {PRINT}"}
    with pytest.raises(errors.TestbedError, match=cause):
        play(tmp_path, flood(tmp_path, changes), horizon_rounds=1)


@pytest.mark.thorough
@pytest.mark.parametrize("data", ["id.encode(), b''", "b''"], ids=["multicast", "only heartbeat"])
def test_peers_that_advertise_loopback_are_named(tmp_path: Path, data: str) -> None:
    hello = f"[udp.sendto(b'', {PEER}) for peer in sys.argv[1:]]"
    to_itself = f'[udp.sendto(each, ("127.0.0.1", 7000)) for each in [{data}]]'
    changes = {SEND: to_itself, "seen = set()": f"seen = {{''}}; {hello}"}
    with pytest.warns(Notice, match="to 127.0.0.1:7000.* make it advertise"):
        play(tmp_path, flood(tmp_path, changes), repeats=1, horizon_rounds=1)


def test_a_host_that_hangs_after_the_first_is_named_with_its_prompt(tmp_path: Path) -> None:
    asking = {BIND: f"socket.gethostname() == 'h1' or input('Seed?'); {BIND}"}
    warned = pytest.warns(Notice, match=r"still waiting for h2 .* 'Seed\?' is a prompt")
    with warned, pytest.raises(errors.TestbedError, match="not ready"):
        play(tmp_path, flood(tmp_path, asking, "ready_s = 7"))


@NO_ALARM
def test_a_program_may_wait_for_its_next_round(tmp_path: Path) -> None:
    to_itself = 'udp.sendto(id.encode(), ("127.0.0.1", 7000)); select.select([], [], [], 3.5)'
    assert reached_live(flood(tmp_path, {PRINT: f"{PRINT}; {to_itself}"}, "period_s = 3.5")) == 4


ON_LOOPBACK = r"open on 127\.0\.0\.1 only"
JOINED = "patterns.joined = 'hello (?P<node>.+)'"


def test_a_program_that_cannot_join_gets_its_cause_before_its_time_is_over(tmp_path: Path) -> None:
    program = flood(tmp_path, {'("",': '("127.0.0.1",'}, f"{JOINED}\nready_s = 7")
    warned = pytest.warns(Notice, match=ON_LOOPBACK)
    with warned, pytest.raises(errors.TestbedError, match=ON_LOOPBACK):
        play(tmp_path, program)


@pytest.mark.thorough
def test_a_program_that_stays_silent_on_loopback_fails_at_the_end(tmp_path: Path) -> None:
    program = flood(tmp_path, {'("",': '("127.0.0.1",', SEND: "pass"})
    with pytest.raises(errors.TestbedError, match=ON_LOOPBACK):
        play(tmp_path, program, repeats=1, horizon_rounds=1)


@pytest.mark.thorough
@pytest.mark.parametrize(("late_s", "more"), [(4, ""), (10, JOINED)], ids=["ready", "joining"])
def test_a_program_may_open_its_port_on_loopback_long_before(tmp_path, late_s, more) -> None:
    """Its port for clients is open at once, and that for its peers only later. It greets its peers
    before that."""
    greet = f"[socket.socket(type=socket.SOCK_DGRAM).sendto(b'', {PEER}) for peer in sys.argv[1:]]"
    clients = f'clients = socket.create_server(("127.0.0.1", 7000)); {greet}'
    # All hosts have bound their port before the source reads its command.
    wait = f"select.select([], [], [], {late_s}); {BIND}; select.select([], [], [], 1)"
    hello = "[print('hello', peer) for peer in sys.argv[1:]]"
    with pytest.warns(Notice, match=ON_LOOPBACK):
        assert reached_live(flood(tmp_path, {BIND: f"{clients}; {wait}; {hello}"}, more)) == 4


@pytest.mark.thorough
def test_a_broken_program_voids_only_its_own_runs(tmp_path: Path) -> None:
    with pytest.warns(Notice, match="nothing is listening there"):
        tables = play(tmp_path, flood(tmp_path, {PEER: "(peer, 7001)"}), "push", nodes="4,6")
    assert tables.runs.groupby("protocol")["voided"].all().to_dict() == {
        "mine": True,
        "push": False,
    }
    assert len(tables.runs) == 12 and len([*tmp_path.glob("results/*/latest/logs/mine*")]) == 1


def test_a_slow_program_may_send_to_itself_and_probe_a_closed_port(tmp_path: Path) -> None:
    first = 'udp.sendto(id.encode(), ("127.0.0.1", 7000)); udp.sendto(b"?", (sys.argv[1], 7001))'
    program = flood(tmp_path, {PRINT: f"{PRINT}; {first}; select.select([], [], [], 3.5)"})
    with pytest.warns(Notice, match="no multicast has reached another host so far"):
        assert reached_live(program) == 4


def test_a_program_that_only_ever_sends_to_itself_ends_the_experiment(tmp_path: Path) -> None:
    with pytest.raises(errors.TestbedError, match=r"127\.0\.0\.1:7000, which is h\d itself"):
        play(tmp_path, flood(tmp_path, {PEER: '("127.0.0.1", 7000)'}), horizon_rounds=1)


@pytest.mark.thorough
def test_under_loss_an_id_may_arrive_without_its_message(tmp_path: Path) -> None:
    """As with a lazy protocol whose first payload is lost."""
    program = flood(tmp_path, {PRINT: f"id.startswith('m1s') or {PRINT}"})
    tables = play(tmp_path, program, loss_ratio=0.001, repeats=2, horizon_rounds=1)
    assert metrics.per_run(tables)["residue"].iloc[-1] == 0
    assert not tables.health["program_warnings"]
    with testbed.Network("two_subnets", hosts=4, loss_ratio=0.001) as net:
        gossip = net.start_gossip(str(program))
        gossip.multicast().wait(1.5).stop()
        assert gossip.multicast().wait(10).reached == 4


@pytest.mark.thorough
@NO_ALARM
def test_total_loss_and_slowness_are_results(tmp_path: Path) -> None:
    also_itself = flood(tmp_path, {"sys.argv[1:]": '[*sys.argv[1:], "127.0.0.1"]'})
    tables = play(tmp_path, also_itself, loss_ratio=1, repeats=1, horizon_rounds=3)
    assert metrics.per_run(tables)["residue"].tolist() == [0.75]
    slow = flood(tmp_path, {PRINT: f"{PRINT}; select.select([], [], [], 3.5)"})
    assert reached_live(slow) == 4


@pytest.mark.thorough
def test_the_echo_of_a_command_is_no_part_of_the_latency(tmp_path: Path) -> None:
    """The command is long, because letters that are read late arrive as one piece."""
    echo = """
import time
def read_with_echo():
    line = input()
    for letter in line + "\\n":
        print(letter, end="")
        time.sleep(0.005)
    return line.split()[0]
"""
    changes = {"input()": "read_with_echo()", "seen = set()": f"seen = set(){echo}"}
    changes[PRINT] = f"source is udp and {PRINT}"
    program = flood(tmp_path, changes, f"tell = '{{id}} {'x' * 200}'")
    rows = metrics.per_run(play(tmp_path, program, repeats=1))
    assert rows["seconds_to_all"].max() < 1  # the echo takes longer


@pytest.mark.thorough
def test_a_log_that_repeats_the_id_is_no_echo(tmp_path: Path) -> None:
    """An unbuffered `print` writes each word separately."""
    log = "[(time.sleep(0.02), print(word, end='')) for word in ('queued ', id, '\\n') * 12]"
    changes = {PRINT: f"{PRINT} if source is udp else {log}", BIND: f"{BIND}; import time"}
    rows = metrics.per_run(play(tmp_path, flood(tmp_path, changes), repeats=1))
    assert rows["seconds_to_all"].min() > 0.7
