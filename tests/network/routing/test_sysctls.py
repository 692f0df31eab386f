"""Tests that every node of a large network gets its kernel settings."""

import errno
import os
from pathlib import Path

import pytest

from testbed.emulator.kernel import namespaces, sysctls
from testbed.emulator.network import bulk_build
from topologies import two_subnets

pytestmark = [pytest.mark.network, pytest.mark.in_lab]


@pytest.mark.parametrize("may_mount", [True, False])
def test_all_nodes_get_their_settings_whether_or_not_mounting_is_allowed(
    may_mount: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    open_new_proc = namespaces.open_new_proc
    opened = []

    def open_if_allowed() -> int:
        if not may_mount:
            raise PermissionError(errno.EPERM, "fsopen")
        opened.append(open_new_proc())
        return opened[-1]

    monkeypatch.setattr(namespaces, "open_new_proc", open_if_allowed)
    monkeypatch.setattr(sysctls, "NAMESPACES_PER_PROC", 3)
    monkeypatch.setattr(sysctls, "NODE", sysctls.FAR)  # a kernel may lack IPv6
    ttl = Path("/proc/sys/net/ipv4/ip_default_ttl")
    descriptors = os.listdir("/proc/self/fd")
    built = bulk_build.make(two_subnets.build(hosts=8), ipv6=False)
    # 8 hosts and 3 routers; the 3rd, 6th and 9th get a new procfs.
    assert len(built.namespaces) == 11 and len(opened) == (3 if may_mount else 0)
    for netns in built.namespaces.values():
        with namespaces.in_netns(netns):
            assert ttl.read_text() == "255\n"
    assert ttl.read_text() == "64\n"
    built.close()
    assert os.listdir("/proc/self/fd") == descriptors
