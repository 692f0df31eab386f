"""Tests of testbed.emulator.kernel.namespaces and testbed.emulator.kernel.open_ports in a lab."""

from __future__ import annotations

import os
import socket
import threading

import pytest

from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.kernel import open_ports

pytestmark = [pytest.mark.network, pytest.mark.in_lab]


def here() -> str:
    return os.readlink("/proc/thread-self/ns/net")


def test_a_new_network_is_another_one_and_the_caller_stays() -> None:
    before = here()
    descriptor = ns.new_netns()
    assert here() == before
    assert os.fstat(descriptor).st_ino != os.stat("/proc/thread-self/ns/net").st_ino


def test_a_socket_made_in_the_block_belongs_to_the_entered_network() -> None:
    with ns.in_netns(ns.new_netns()), socket.socket() as inner:
        pass_through = socket.if_nameindex()
        assert inner.fileno() >= 0
    assert [name for _, name in pass_through] == ["lo"]


def test_only_the_calling_thread_is_in_the_entered_network() -> None:
    seen: list[str] = []
    before = here()
    with ns.in_netns(ns.new_netns()):
        thread = threading.Thread(target=lambda: seen.append(here()))
        assert here() != before
        elsewhere = os.readlink(f"/proc/{os.getpid()}/ns/net")
        thread.start()
        thread.join()
    assert here() == before
    assert elsewhere != before and len(seen) == 1


def test_the_caller_is_back_after_an_exception_in_the_block() -> None:
    before = here()
    with pytest.raises(KeyError), ns.in_netns(ns.new_netns()):
        raise KeyError
    assert here() == before


def test_ctrl_c_while_the_caller_moves_leaves_it_where_it_was(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    before, move = here(), ns.setns

    def interrupted(descriptor: int, kind: int = 0) -> None:
        monkeypatch.undo()
        move(descriptor, kind)
        raise KeyboardInterrupt

    other = ns.new_netns()
    monkeypatch.setattr(ns, "setns", interrupted)
    with pytest.raises(KeyboardInterrupt), ns.in_netns(other):
        pass
    assert here() == before


def test_blocks_nest() -> None:
    outer, inner = ns.new_netns(), ns.new_netns()
    with ns.in_netns(outer):
        middle = here()
        with ns.in_netns(inner):
            assert here() != middle
        assert here() == middle


def test_a_descriptor_of_something_else_is_refused_and_nothing_is_left_open() -> None:
    with open("/proc/self/ns/uts") as other:
        before = os.listdir("/proc/self/fd")
        with pytest.raises(OSError, match="setns"), ns.in_netns(other.fileno()):
            pass
        assert os.listdir("/proc/self/fd") == before


def test_a_failed_mount_names_its_target() -> None:
    with pytest.raises(FileNotFoundError, match="mount /nowhere"):
        ns.mount("tmpfs", "/nowhere", "tmpfs")


@pytest.mark.parametrize("family", [socket.AF_INET, socket.AF_INET6])
def test_a_port_is_open_once_a_socket_takes_datagrams_or_connections(family):
    def opened():
        return open_ports.list_ports(os.getpid(), "udp"), open_ports.list_ports(os.getpid(), "tcp")

    if family == socket.AF_INET6 and not os.path.exists("/proc/net/tcp6"):
        pytest.skip("this kernel has no IPv6")
    with socket.socket(family, socket.SOCK_DGRAM) as udp, socket.socket(family) as tcp:
        tcp.bind(("", 81))
        assert opened() == (set(), set())
        udp.bind(("", 80))
        tcp.listen()
        with socket.create_connection(("127.0.0.1", 81)):
            assert opened() == ({80}, {81})
