"""What a protocol packs into the body of a message comes out of it the same."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any, NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agents.api import MessageId
from agents.parts import (
    cassandra_messages,
    digests,
    push_pull_bodies,
    rmtp_status,
    srm_sessions,
    swim_news,
    tree_state,
)
from agents.parts.cassandra_messages import Digest, State
from agents.parts.delay_estimates import Echo
from agents.parts.digests import Span
from agents.parts.push_pull_bodies import DIGEST_BYTES, PushPullBody
from agents.parts.rmtp_status import WIDEST, Status
from agents.parts.srm_sessions import ECHOES_TOLD, ORIGINS_TOLD, Session
from agents.parts.swim_news import News, Opinion
from agents.parts.tree_state import ANCESTORS, RANGES, Head
from agents.wire import MAX_BODY

pytestmark = pytest.mark.long

U16, U32 = (st.integers(0, 2**bits - 1) for bits in (16, 32))
IDS = st.builds(MessageId, U32, U32)
NODES = range(1000)
NUMBERS = range(200)
"""Of multicasts that a node of a tree holds."""


class Codec(NamedTuple):
    """One kind of body: values that a protocol makes, and both directions."""

    values: st.SearchStrategy[Any]
    pack: Callable[[Any], bytes]
    unpack: Callable[[bytes], Any]


@st.composite
def statuses(draw: st.DrawFn) -> Status:
    low = draw(st.integers(1, 2**32 - 1 - WIDEST))
    places = draw(st.frozensets(st.integers(1, WIDEST - 1)))
    return Status(low, frozenset(low + place for place in places))


CODECS = {
    "push_pull call": Codec(
        st.builds(PushPullBody, U16, st.binary(max_size=DIGEST_BYTES), st.binary()),
        push_pull_bodies.pack,
        push_pull_bodies.unpack,
    ),
    "tree head and payload": Codec(
        st.tuples(
            st.builds(
                Head,
                U32,
                U32.map(lambda milliseconds: milliseconds / 1e3),
                st.lists(st.sampled_from(NODES), max_size=ANCESTORS).map(tuple),
            ),
            st.binary(),
        ),
        lambda value: value[0].encode() + value[1],
        lambda body: tree_state.read(body, NODES),
    ),
    "tree ranges": Codec(
        st.sets(st.sampled_from(NUMBERS), max_size=RANGES).map(sorted),
        tree_state.ranges,
        lambda body: tree_state.named(body, NUMBERS),
    ),
    "srm session": Codec(
        st.builds(
            Session,
            U32,
            st.lists(st.tuples(U32, U32), max_size=ORIGINS_TOLD).map(tuple),
            st.lists(st.builds(Echo, U32, U32, U32), max_size=ECHOES_TOLD).map(tuple),
        ),
        srm_sessions.pack,
        srm_sessions.unpack,
    ),
    "rmtp status": Codec(statuses(), rmtp_status.pack, rmtp_status.unpack),
    "pbcast digest": Codec(
        st.lists(st.builds(Span, U32, U32, U32), max_size=MAX_BODY // 12),
        lambda spans: digests.pack(spans, Random(1), MAX_BODY),
        digests.unpack,
    ),
    "swim news": Codec(
        st.builds(
            News,
            U32,
            st.lists(st.tuples(U32, st.builds(Opinion, U32, st.integers(0, 2))), max_size=9),
            st.lists(st.tuples(IDS, U16, st.binary()), max_size=9),
        ),
        lambda news: b"".join(
            [
                swim_news.ABOUT.pack(news.about),
                *(swim_news.opinion(*each) for each in news.opinions),
                *(swim_news.multicast(*each) for each in news.multicasts),
            ]
        ),
        swim_news.read,
    ),
    "cassandra states": Codec(
        st.tuples(
            st.lists(st.builds(Digest, U32, U32, U32), max_size=MAX_BODY // 12),
            st.lists(st.builds(State, U32, U32, U32, U32, U32, U16, st.binary(max_size=999))),
        ),
        lambda value: cassandra_messages.pack(*value),
        lambda bodies: tuple(
            map(_joined, zip(*map(cassandra_messages.unpack, bodies), strict=True))
        ),
    ),
}


def _joined(lists: tuple[list[Any], ...]) -> list[Any]:
    return [each for found in lists for each in found]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", CODECS)
@given(data=st.data())
def test_a_body_comes_back_the_same(name: str, data: st.DataObject) -> None:
    codec = CODECS[name]
    value = data.draw(codec.values)
    assert codec.unpack(codec.pack(value)) == value
