"""Tests of the two ways in which testbed.emulator.kernel.nft changes rules."""

import os
import socket
from contextlib import closing

import pytest

from testbed.emulator.kernel import namespaces, nft, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.emulator.kernel.nftset import NETLINK_NETFILTER

pytestmark = [pytest.mark.network, pytest.mark.in_lab]


def use_descriptors_below(number: int) -> None:
    while os.open(os.devnull, os.O_RDONLY) < number - 1:
        pass


def list_tables(rules: nft.Nft) -> list[str]:
    return [each["table"]["name"] for each in rules.listed("tables")]


def test_a_change_needs_no_program_and_leaves_no_descriptor() -> None:
    os.environ["PATH"] = "/nowhere"
    netns = namespaces.new_netns()
    before = os.listdir("/proc/self/fd")
    with closing(nft.Nft(netns)) as rules:
        rules.change("table ip first {\n}\n")
        assert list_tables(rules) == ["first"]
    assert os.listdir("/proc/self/fd") == before


@pytest.mark.parametrize("used", [0, 1021, 1022, 1023, 1024])
def test_a_change_finds_its_devices_with_any_number_of_open_files(used: int) -> None:
    netns = namespaces.new_netns()
    with namespaces.in_netns(netns), NetlinkSocket("h1") as channel:
        channel.ask([rtnetlink.bridge("only-here", 300, snooping=False)])
    use_descriptors_below(used)
    with closing(nft.Nft(netns)) as rules:
        with pytest.raises(nft.NftError, match="Interface does not exist"):
            rules.change("table ip wrong {\nchain c {\niif elsewhere drop\n}\n}\n")
        rules.change('table ip right {\nchain c {\niif "only-here" drop\n}\n}\n')
        assert list_tables(rules) == ["right"]


@pytest.mark.parametrize("kind", ["file", "udp", "bound", "other namespace"])
def test_a_change_works_if_another_thread_takes_the_low_descriptors(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    netns, other = namespaces.new_netns(), namespaces.new_netns()
    library = nft._load_library()
    make_context = library.nft_ctx_new

    def open_files_first(flags: int) -> object:
        if kind == "udp":
            socket.socket(socket.AF_INET, socket.SOCK_DGRAM).detach()
        elif kind != "file":
            namespaces.setns(netns if kind == "bound" else other)
            taken = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
            if kind == "bound":
                taken.bind((0, 0))
            taken.detach()
            namespaces.setns(netns)
        use_descriptors_below(1024)
        return make_context(flags)

    monkeypatch.setattr(library, "nft_ctx_new", open_files_first)
    with closing(nft.Nft(netns)) as rules:
        rules.change("table ip first {\n}\n")
        assert list_tables(rules) == ["first"]
