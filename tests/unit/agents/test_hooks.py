"""A hook that `Protocol` gains does not capture a user's member of the same name."""

from __future__ import annotations

from functools import cache, cached_property
from random import Random
from typing import Any

import pytest

from agents import _hooks
from agents.api import Message, Protocol, View

FIRST_MEMBERS = {
    *("AGREES", "ENCODES", "FIFO", "GROUPS", "MESSAGES", "OVERLAY", "RELIABLE", "REPORTS_FAILURES"),
    *("agrees", "check", "flip", "hold", "multicast", "new_id", "promised", "warm_up_s"),
    *("on_arrival", "on_leave", "on_message", "on_round", "on_start", "on_stored", "on_timer"),
    *("created", "options", "rng", "view"),
}
"""Those of commit 1dc39ca. Do not add to them: a new member belongs into `agents._hooks`."""
USERS_MEMBERS = {
    "property": property(lambda self: True),
    "cached property": cached_property(lambda self: True),
    "text": "mine",
    "class": dict,
    "method with arguments": lambda self, one, two, three: True,
    "method with a keyword": lambda self, *, id: True,
    "class method with arguments": classmethod(lambda cls, one, two, three: True),
}


def make_node(protocol: type[Protocol]) -> Any:
    return protocol(View(0, (range(2),)), None, Random(1))


def test_each_new_member_of_the_base_classes_is_a_guarded_hook() -> None:
    members = {name for name in dir(make_node(Protocol)) if not name.startswith("__")}
    assert members - FIRST_MEMBERS == set(_hooks.NAMES)
    assert {name for name in dir(Message) if not name.startswith("__")} == {
        *("DATA", "DRAWN", "body", "hop", "id", "next_hop", "origin", "round", "sequence")
    }


@pytest.mark.parametrize("name", _hooks.NAMES)
def test_a_users_member_of_another_form_does_not_override_the_hook(name: str) -> None:
    for kind, member in USERS_MEMBERS.items():
        if isinstance(member, cached_property):
            member = cached_property(member.func)  # each may have only one name
        mine = type("Mine", (Protocol,), {name: member})
        assert _hooks.find_owner(mine, name) is Protocol, kind


@pytest.mark.parametrize(
    "method",
    [lambda self: True, lambda self, id=None: True, cache(lambda self: 1), staticmethod(lambda: 1)],
)
def test_any_method_without_arguments_is_the_hook(method: Any) -> None:
    assert _hooks.is_gossiping(make_node(type("Mine", (Protocol,), {"is_gossiping": method})))


def test_an_attribute_of_a_node_is_not_called() -> None:
    node = make_node(Protocol)
    node.is_gossiping = True
    assert not _hooks.is_gossiping(node)


@pytest.mark.parametrize("name", _hooks.NAMES)
def test_a_hook_hides_no_member_of_a_mixin(name: str) -> None:
    mine = type("Mine", (Protocol, type("Mixin", (), {name: "mine"})), {})
    assert getattr(mine, name) == "mine"
