"""What a program's TOML file may say, and the one line that answers a slip in it."""

from __future__ import annotations

import pytest

from testbed.errors import UsageError
from testbed.experiment.programs import catalog, description, description_reader

START = 'start = ["true"]\n'


def read(tmp_path, text: str) -> description.Program:
    path = tmp_path / "mine.toml"
    path.write_text(text)
    return description_reader.read(path, "./mine.toml")


def test_a_start_line_alone_describes_a_program(tmp_path) -> None:
    program = read(tmp_path, START)
    assert (program.name, program.tell, program.ports) == ("mine", "{id}", (7000,))


def test_a_base_port_gives_each_node_a_port_beside_those_that_all_share(tmp_path) -> None:
    assert read(tmp_path, START + "base_port = 8000").all_ports(2) == [8000, 8001]
    program = read(tmp_path, START + "base_port = 8000\nports = [8001, 9000]")
    assert (program.port_of(3), program.shared_ports(4)) == (8003, [9000])


def test_a_base_port_must_leave_a_port_for_each_node(tmp_path) -> None:
    program = read(tmp_path, START + "base_port = 65532")
    program.check_group_size(4)
    with pytest.raises(UsageError, match=r"last of 5 nodes the port 65536.* write 65531 or less"):
        program.check_group_size(5)


def test_count_takes_the_last_match_of_a_host_and_more_sums_all_matches(tmp_path) -> None:
    counts = "[counts]\nlast = 'sent (?P<count>\\S+)'\nall = 'sent (?P<more>\\S+)'"
    logs = ["sent 1\nsent some\nsent 20", "sent 300", "silence"]
    assert read(tmp_path, START + counts).counted(logs) == {"last": 320, "all": 321}


def test_inn_is_counted_without_its_last_report() -> None:
    """A feeder is killed while it waits for h2. Its line about connection 0 repeats the numbers."""
    log = (
        "innfeed[9]: h3 final seconds 4 offered 2 accepted 1 refused 1 rejected 0\n"
        "innfeed[9]: h2 checkpoint seconds 9 offered 8 accepted 5 refused 3 rejected 0\n"
        "innfeed[9]: h2 final seconds 9 offered 8 accepted 5 refused 3 rejected 0\n"
        "innfeed[9]: h2:0 final seconds 9 offered 8 accepted 5 refused 3 rejected 0\n"
        "innfeed[9]: h3 final seconds 2 spooled 8 on_close 0 sleeping 8\n"
    )
    found = catalog.find("inn").counted([log])
    assert found == {"CHECK": 10, "TAKETHIS": 6, "refused after CHECK": 4}


@pytest.mark.parametrize("name", catalog.names())
def test_a_shipped_program_is_described_and_names_its_package(name: str) -> None:
    program = catalog.find(name)
    assert program is not None and program.about and program.package


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", "the key start is missing; write start = "),
        (START + "base_port = 8000.5", "write base_port = 8000"),
        (START + "base_port = 0", "base_port"),
        (START + 'base_port = 8000\nspeaks = "maelstrom"', "speaks and base_port"),
        (START + 'base_port = 8000\njoin = ["{first}:{port}"]', "write {first}:{first_port}"),
        ("start = 3", "start = 3: write start = "),
        ('start = "serf agent"', "write start = ["),
        (START + "strat = 1", "unknown key strat; did you mean start?"),
        ('start = ["x", "{adress}"]', "start: unknown placeholder {adress}; did you mean address?"),
        ('start = ["x", "{id}"]', "start: unknown placeholder {id}"),
        ('start = ["x", "{"]', "write {{ or }} for a brace"),
        ('start = ["x", "{port:5}"]', "write {port} alone"),
        (START + 'multicast = ["send"]', "multicast has no {id}"),
        (START + 'multicast = ["{id}"]\ntell = "{id}"', "keep only one of them"),
        (START + "[patterns]\ndelivered = 'got (\\S+)'", "no group id; put (?P<id>\\S+) where"),
        (START + "[patterns]\ndelivered = '('", "[patterns] delivered = '('"),
        (START + "[patterns]\ndeliver = 'x'", "unknown key deliver; did you mean delivered?"),
        (START + "ports = [0]", "give whole numbers from 1 to 65535"),
        (START + "ports = []", "give whole numbers from 1 to 65535"),
        (START + "period_s = 0", "period_s = 0: give a number from 0.01 to 3600"),
        (START + 'stop = "TERM"', "stop = 'TERM': unknown signal; did you mean SIGTERM?"),
        (START + '[files]\n"../x" = ""', "give a path inside the host's folder"),
        (START + "start = 1", "invalid TOML"),
        (START + '[roles]\nall = ["-x"]', "[roles] all: no such hosts; write h1, h1-h3, or h2-"),
        (START + "[once_up]\nh1 = []", "[once_up] h1 is empty"),
        (START + 'ask = "http://example.org/"', "write an address of the host itself"),
        (START + "ask = 3", "ask = 3: write ask = "),
        (START + "speaks = 'maelstrom'\npatterns.sent = '(?P<id>x)'", "remove one"),
        (START + "join = ['{peer}']", "or each_peer = "),
        (START + "terminal = 'no'", "write terminal = false"),
        (START + "[events]\nfailed = 'x'", "[events] 'failed': give another name"),
    ],
)
def test_a_slip_is_named_with_its_remedy(tmp_path, text: str, error: str) -> None:
    with pytest.raises(UsageError) as raised:
        read(tmp_path, text)
    said = str(raised.value)
    assert error in said and "./mine.toml" in said and "\n" not in said


def test_a_missing_command_names_the_package_that_has_it(tmp_path) -> None:
    program = read(tmp_path, 'start = ["no-such"]\npackage = "npm: no-such"')
    with pytest.raises(UsageError, match="command no-such not found; install npm: no-such"):
        description.check_commands(program)


def test_a_missing_user_is_named(tmp_path) -> None:
    with pytest.raises(UsageError, match="user = 'no-such': no such user"):
        description.check_commands(read(tmp_path, START + 'user = "no-such"'))


def test_tables_choose_hosts_by_their_names(tmp_path) -> None:
    roles = '[roles]\nh1-h3 = ["-server"]\nh2 = ["-x", "1"]\nh3- = ["-last"]'
    program = read(tmp_path, START + roles)
    found = [[*program.on(program.roles, number)] for number in range(4)]
    server, last = ("-server",), ("-last",)
    assert found == [[server], [server, ("-x", "1")], [server, last], [last]]


def test_a_system_may_choose_the_ids_of_its_multicasts(tmp_path) -> None:
    program = read(tmp_path, START + "multicast = ['send']\n[patterns]\nsent = '(?P<id>.+)'")
    assert program.multicast == ("send",)
