"""A program that was written for one machine runs on the emulated network as any other does."""

from __future__ import annotations

import json
import socket
import textwrap
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed import errors
from testbed.analysis import metrics
from testbed.emulator.hosts.port_forwarding import forward_ports
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.network import Network
from testbed.experiment.programs.description import Program
from tests.lateness import assert_healthy
from tests.network.programs.test_programs import EXPERIMENT, play, short_idle_times  # noqa: F401
from topologies import catalog

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.in_lab,
    pytest.mark.filterwarnings("ignore:.*round_s = 0.2 is ignored"),
]

FLOOD = Path(__file__).parents[2] / "data/programs/flood_either.py"
BY_PORT = "base_port = 8000"
LOOPBACK = "127.0.0.1"


def describe(file: Path, wire: str, own: str, peer: str, more: str = "") -> Path:
    start = json.dumps(["python3", "-S", str(FLOOD), wire, own])
    keys = f"each_peer = ['{peer}']\npatterns.delivered = '^got (?P<id>\\w+)'"
    file.write_text(f"start = {start}\n{keys}\n{more}")
    return file


def describe_twins(folder: Path, wire: str) -> tuple[Path, Path]:
    """The same flood with an address for each node, and with a port for each node."""
    return (
        describe(folder / "addresses.toml", wire, "{address}:{port}", "{peer}"),
        describe(folder / "ports.toml", wire, "localhost:{port}", "127.0.0.1:{peer_port}", BY_PORT),
    )


@contextmanager
def forwarding_hosts() -> Iterator[list[Any]]:
    """Three hosts whose nodes have the ports 8000 to 8002, and share the port 50000."""
    program = Program(Path("mine.toml"), ("mine",), ports=(50000,), base_port=8000)
    with Network(catalog.build("star", hosts=3, subnets=3)) as net:
        by_node = zip(*((host.name, host.netns, host.IP()) for host in net.hosts), strict=True)
        with forward_ports(program, *by_node):
            yield net.hosts


def open_udp(stack: ExitStack, host: Any, port: int, address: str = LOOPBACK) -> socket.socket:
    with in_netns(host.netns):
        udp = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
    udp.settimeout(10)
    udp.bind((address, port))
    return udp


@pytest.mark.short
def test_datagrams_and_their_replies_look_as_on_one_machine() -> None:
    with forwarding_hosts() as (first, second, third), ExitStack() as stack:
        server, other = open_udp(stack, second, 8001), open_udp(stack, third, 0)
        # From the node's port, an ephemeral one, and one that the testbed knows nothing of.
        for client in (open_udp(stack, first, port) for port in (8000, 0, 9000)):
            for message in (b"short", bytes(20_000)):
                client.sendto(message, (LOOPBACK, 8001))
                assert server.recvfrom(30_000) == (message, client.getsockname())
                server.sendto(message, client.getsockname())
                assert client.recvfrom(30_000) == (message, (LOOPBACK, 8001))
        server.sendto(b"unasked", other.getsockname())
        assert other.recvfrom(99) == (b"unasked", (LOOPBACK, 8001))


def test_a_closed_port_refuses_and_a_shared_port_stays_on_its_host() -> None:
    with forwarding_hosts() as (first, *_), ExitStack() as stack:
        for client in (open_udp(stack, first, port) for port in (8000, 0)):
            client.connect((LOOPBACK, 8002))
            client.send(b"anybody?")
            with pytest.raises(ConnectionRefusedError):
                client.recv(99)
        with in_netns(first.netns), pytest.raises(ConnectionRefusedError):
            socket.create_connection((LOOPBACK, 8002), timeout=10)
        shared = open_udp(stack, first, 50000)
        client.sendto(b"local", shared.getsockname())
        assert shared.recv(99) == b"local"


def test_a_program_may_take_its_hosts_address_for_that_of_the_machine() -> None:
    with forwarding_hosts() as (first, second, _), ExitStack() as stack:
        client = open_udp(stack, first, 8000, first.IP())
        server = open_udp(stack, second, 8001, second.IP())
        client.sendto(b"hello", (first.IP(), 8001))
        message, sender = server.recvfrom(99)
        server.sendto(message, sender)
        assert client.recv(99) == b"hello"


@pytest.mark.thorough
@pytest.mark.parametrize("wire", ["udp", "tcp"])
def test_a_flood_has_the_same_figures_by_ports_as_by_addresses(tmp_path: Path, wire: str) -> None:
    tables = play(tmp_path, *describe_twins(tmp_path, wire), core_delay_ms=20)
    assert_healthy(tables)
    rows = metrics.per_run(tables)
    assert (rows["residue"] == 0).all() and (rows["seconds_to_all"] > 0.02).all()
    # Each of four hosts sends to the two beyond the core. A connection has its handshake, the
    # message and two FINs; how many acknowledgements go with these depends on the timing.
    added = metrics.load("added_core_packets").compute(tables).dropna()
    least, most = (8, 8) if wire == "udp" else (8 * 7, 8 * 9)
    assert len(added) == 6 and added.round(6).between(least, most).all()


@pytest.mark.thorough
@pytest.mark.parametrize(
    "fault",
    [
        "kind = 'partition'\nsets = [[3]]",
        "kind = 'loss'\nnodes = [3]\nloss_ratio = 1.0",
        "kind = 'kill'\nnodes = [3]",
        "kind = 'link_down'\nnodes = [3]",
    ],
    ids=["partition", "loss", "kill", "link_down"],
)
def test_a_fault_cuts_a_node_off_and_the_packets_balance(tmp_path: Path, fault: str) -> None:
    text = f"{EXPERIMENT}[[faults]]\n{fault}\nsource = 'excluded'\nat_s = 0"
    tables = play(
        tmp_path, describe_twins(tmp_path, "udp")[1], text=text, repeats=1, horizon_rounds=1
    )
    assert_healthy(tables)
    assert sorted(tables.deliveries["host"]) == [0, 1, 2]


@pytest.mark.thorough
def test_a_script_keeps_its_hosts_as_they_were(tmp_path: Path) -> None:
    """The second program's ports overlap with the first one's, but belong to other hosts."""
    state = "nft list ruleset; cat /sys/class/net/lo/mtu /proc/sys/net/ipv4/ip_local_port_range"
    with testbed.Network("two_subnets", hosts=4) as net:
        before = net["h1"].cmd(state)
        for base_port in (8000, 8001):
            keys = "{name}:{port}", "{name}:{peer_port}", f"base_port = {base_port}"
            gossip = net.start_gossip(str(describe(tmp_path / f"{base_port}.toml", "udp", *keys)))
            assert gossip.multicast().wait(10).reached == 4
            gossip.stop()
        assert net["h1"].cmd(state) == before


@pytest.mark.thorough
@pytest.mark.filterwarnings("error:.*no multicast has reached another host")
def test_the_lines_of_the_diagnosis_make_the_program_work(tmp_path: Path) -> None:
    words = "127.0.0.1:800{number}", "127.0.0.1:800{peer_number}"
    file = describe(tmp_path / "mine.toml", "tcp", *words, "ports = [8000]\npatterns.ready = 'up'")
    with pytest.raises(errors.TestbedError, match=r"8000 is open on 127\.0\.0\.1 only") as raised:
        play(tmp_path, file)
    proposed = textwrap.dedent(str(raised.value).partition("\n\n")[2])
    keys = tuple(tomllib.loads(proposed))
    kept = [line for line in file.read_text().splitlines() if not line.startswith(keys)]
    (tmp_path / "mended.toml").write_text("\n".join([proposed, *kept]))
    tables = play(tmp_path, tmp_path / "mended.toml", nodes=12, repeats=1)
    assert metrics.per_run(tables)["residue"].tolist() == [0]


@pytest.mark.thorough
def test_ports_with_gaps_are_named_in_the_first_warning(tmp_path: Path) -> None:
    words = "127.0.0.1:80{number}0", "127.0.0.1:80{peer_number}0"
    file = describe(tmp_path / "mine.toml", "udp", *words, "base_port = 8000\nready_s = 14")
    with (
        pytest.warns(match="still waiting .* base_port, which needs consecutive ports: 8000, 8001"),
        pytest.raises(errors.TestbedError, match="needs consecutive ports"),
    ):
        play(tmp_path, file, nodes=4)


@pytest.mark.thorough
def test_a_description_without_ports_gets_the_lines_too(tmp_path: Path) -> None:
    words = "127.0.0.1:800{number}", "127.0.0.1:800{peer_number}"
    file = describe(tmp_path / "mine.toml", "udp", *words, "ready_s = 14")
    with (
        pytest.warns(match=r"\n +base_port = 8000\n +start = "),
        pytest.raises(errors.TestbedError, match="has not opened port 7000"),
    ):
        play(tmp_path, file, nodes=8)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("own", "peer", "cause"),
    [
        (
            "127.0.0.1:{port}",
            "127.0.0.1:900{peer_number}",
            "the ports 8000 to 8003",
        ),
        ("127.0.0.1:8000", "{peer}", r"not opened port 800\d .* \(see base_port"),
    ],
)
def test_a_wrong_port_is_named(tmp_path: Path, own: str, peer: str, cause: str) -> None:
    file = describe(tmp_path / "mine.toml", "udp", own, peer, f"{BY_PORT}\nready_s = 1")
    with pytest.raises(errors.TestbedError, match=cause):
        play(tmp_path, file)
