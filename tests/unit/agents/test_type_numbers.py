"""An agent finds the same message types as the process that starts it."""

from itertools import permutations
from types import SimpleNamespace

import pytest

from agents import type_numbers
from agents.options import OptionError
from testbed.teaching.checker.replay import Replayer

KIT = """
from agents.api import Message
class Data(Message): ...
class Urgent(Data): ...
class Ack(Message): ...
class Fixed(Message): TYPE = 0x81
class Mixed(Data, Fixed): ...
"""
PROTOCOLS = [("Data",), ("Urgent",), ("Ack", "Mixed"), ("Urgent", "Data", "Ack", "Fixed")]


def load(name="kit"):
    exec(KIT, variables := {"__name__": name})
    return SimpleNamespace(**variables)


def assign(module, names):
    messages = [getattr(module, name) for name in names]
    type_numbers.assign(messages)
    return [message.TYPE for message in messages]


def test_the_numbers_of_shared_messages_do_not_depend_on_earlier_protocols():
    alone = {names: assign(load(), names) for names in PROTOCOLS}
    assert len({*alone[PROTOCOLS[-1]]}) == 4
    for order in permutations(PROTOCOLS):
        kit = load()
        assert {names: assign(kit, names) for names in order} == alone


def test_a_subclass_keeps_a_declared_type_when_another_base_gets_a_number():
    kit = load()
    assign(kit, ["Mixed"])
    assign(kit, ["Data"])
    assert kit.Mixed.TYPE == 0x81 != kit.Data.TYPE


def test_names_with_one_hash_get_free_numbers(monkeypatch):
    monkeypatch.setattr(type_numbers, "OWN", range(0x80, 0x84))
    assert sorted(assign(load(), PROTOCOLS[-1])) == [0x80, 0x81, 0x82, 0x83]


def test_a_class_of_the_protocols_file_gives_way_to_a_shared_one():
    kit, own = load(), load("protocol:/study/kit.py")  # equal names have equal hashes
    type_numbers.assign([own.Data, kit.Data])
    assert assign(load(), ["Data"]) == [kit.Data.TYPE] != [own.Data.TYPE]


def test_a_shared_class_that_needs_two_numbers_is_rejected():
    one, two = load(), load()
    type_numbers.assign([one.Data, two.Data])
    with pytest.raises(OptionError, match=r"^kit\.Data: .* collides .*; set TYPE .* 0x80\.\.0xff"):
        type_numbers.assign([two.Data])


def test_the_messages_of_a_replayed_solution_have_types():
    source = f"{KIT}from agents.api import Protocol\nclass Mine(Protocol): MESSAGES = (Data,)"
    (message,) = Replayer(source, "mine.py")._load_protocol_class().MESSAGES
    assert message.TYPE in type_numbers.OWN
