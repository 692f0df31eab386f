"""A server contradicts wrong states under its name, and checksums keep damage to itself."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from agents.api import Action, Deliver, MessageId, Note, Send, Store, View
from agents.options import make
from agents.parts.replicas import decode
from agents.protocols.state_gossip import REFUSED, StateGossip, StateGossipNews
from agents.seeds import derive

NODES = 4
NAME, VERSION, VALUE = 31, 32, 64
"""Bits: the last one of the name, the first ones of version and value."""


def server(me: int, **options: Any) -> StateGossip:
    chosen = make(StateGossip.Options, {"fan_out": 2, **options})
    return StateGossip(View(me, (range(NODES),)), chosen, derive(1, me, "targets"))


def news(actions: Sequence[Action]) -> list[StateGossipNews]:
    sent = [action.message for action in actions if isinstance(action, Send)]
    return [message for message in sent if isinstance(message, StateGossipNews)]


def tell(to: StateGossip, actions: Sequence[Action]) -> list[Action]:
    """The latest news arrives."""
    return list(to.on_message(news(actions)[-1], 2, 1.0))


def test_news_is_passed_on_once() -> None:
    one, other = server(2), server(3)
    said = one.multicast(b"up", 0.0)
    heard = tell(other, said)
    assert Deliver(MessageId(2, 1), 1) in heard and len(news(heard)) == 2
    assert tell(other, said) == []


def test_no_more_news_goes_out_in_a_round_than_a_link_carries() -> None:
    one = server(2, news_limit=3)
    sent = [len(news(one.multicast(b"%d" % n, 0.0))) for n in range(3)]
    assert sent == [2, 1, 0]
    one.on_round(1, 0.5)
    assert len(news(one.multicast(b"more", 0.6))) == 2


@pytest.mark.parametrize(
    ("bit", "key", "value"),
    [(NAME, 3, b"up"), (VERSION, 2, b"up"), (VALUE, 2, b"\xf5p")],
    ids=["name", "version", "value"],
)
def test_a_flipped_bit_is_gossiped_unless_a_checksum_catches_it(
    bit: int, key: int, value: bytes
) -> None:
    one = server(2)
    one.multicast(b"up", 0.0)
    one.flip(bit)
    (entry,) = decode(news(one.on_round(1, 0.5))[0].body)
    assert (int.from_bytes(entry.key, "big"), entry.value) == (key, value)
    checked = server(2, checksum="crc32")
    checked.multicast(b"up", 0.0)
    checked.flip(bit)
    assert news(checked.on_round(1, 0.5)) == []
    assert checked.mine == checked.table.entries[b"\0\0\0\2"]


def test_two_servers_with_one_name_contradict_each_other_for_ever() -> None:
    one, other = server(2, news_limit=0), server(3, news_limit=0)
    one.multicast(b"up", 0.0)
    other.multicast(b"down", 0.0)
    one.flip(NAME)
    said = list(one.on_round(1, 0.5))
    for turn in range(10):
        said = tell((other, one)[turn % 2], said)
        assert news(said), turn
    assert one.mine is not None and one.mine.stamp > 5


def test_a_state_that_does_not_match_its_checksum_is_refused() -> None:
    one, other = server(2, checksum="sha256"), server(3, checksum="sha256")
    message = news(one.multicast(b"up", 0.0))[0]
    damaged = bytearray(message.body)
    damaged[-34] ^= 1
    wrong = StateGossipNews(*message.id, body=bytes(damaged))
    assert other.on_message(wrong, 2, 1.0) == [Note(REFUSED, 2)]
    assert other.on_message(message, 2, 1.0) != []


def test_a_restarted_server_publishes_a_newer_version() -> None:
    before, after = server(2), server(2)
    for action in [*before.multicast(b"one", 0.0), *before.multicast(b"two", 0.0)]:
        if isinstance(action, Store):
            after.on_stored(action.key, action.value)
    assert Deliver(MessageId(2, 2)) in after.on_start(0.0)
    (entry,) = decode(news(after.multicast(b"three", 0.0))[0].body)
    assert (entry.stamp, entry.sequence) == (3, 3)
