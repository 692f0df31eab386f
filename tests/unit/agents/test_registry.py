"""A protocol is found by its name or its path, and a file that breaks the rules says which."""

from __future__ import annotations

from pathlib import Path

import pytest

from agents import registry, type_numbers
from agents.api import Message, Protocol
from agents.options import OptionError, suggest_names
from agents.protocols.push import Push

MINE = """
from dataclasses import dataclass
from agents.api import Message, Protocol
from agents.options import option

class Mine(Message):
    TYPE = {type}

@dataclass(frozen=True)
class Settings:
    width: int = option(3)

class Gossip(Protocol):
    Options = Settings
    MESSAGES = (Mine,)
"""


def write(path: Path, text: str) -> str:
    path.write_text(text)
    return str(path)


def test_a_name_is_the_file_in_the_folder() -> None:
    plugin = registry.load("push")
    assert plugin.protocol is Push
    assert plugin.path.name == "push.py"
    assert list(plugin.messages) == [0x10]


def test_the_names_are_the_files() -> None:
    assert {"push", "topology_aware"} <= set(registry.names())
    assert not any(name.startswith("_") for name in registry.names())


def test_a_path_is_loaded_from_anywhere(tmp_path: Path) -> None:
    plugin = registry.load(write(tmp_path / "mine.py", MINE.format(type=0x80)))
    assert (plugin.name, plugin.protocol.__name__) == ("mine", "Gossip")
    assert plugin.protocol.Options().width == 3
    assert 0 <= plugin.number <= 0xFFFF


def test_a_file_from_windows_is_loaded_or_named(tmp_path: Path) -> None:
    text = MINE.format(type=0x80).replace("\n", "\r\n")
    (tmp_path / "mine.py").write_bytes(text.encode("utf-8-sig"))
    assert registry.load(str(tmp_path / "mine.py")).name == "mine"
    (tmp_path / "wide.py").write_bytes(text.encode("utf-16"))
    with pytest.raises(OptionError, match="or it is UTF-16; save it as UTF-8"):
        registry.load(str(tmp_path / "wide.py"))


def test_a_folder_is_no_protocol(tmp_path: Path) -> None:
    with pytest.raises(OptionError, match="is not a file; give the path of a protocol"):
        registry.load(str(tmp_path))


@pytest.mark.parametrize("name", registry.names())
def test_a_copy_of_a_shipped_protocol_may_keep_its_types(tmp_path: Path, name: str) -> None:
    shipped = registry.load(name)
    copy = registry.load(write(tmp_path / f"my_{name}.py", shipped.path.read_text("utf-8")))
    assert (copy.name, [*copy.messages]) == (f"my_{name}", [*shipped.messages])


def test_a_misspelt_name_finds_the_near_one() -> None:
    with pytest.raises(OptionError, match="did you mean push"):
        registry.load("pusch")
    assert suggest_names("zzz", ["push"]) == "available: push"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("x = 1", "0 subclasses of Protocol"),
        (MINE.format(type=0x80) + "class Other(Protocol): pass", "2 subclasses"),
        (MINE.format(type=0), "TYPE=0"),
        (MINE.format(type=256), "TYPE=256"),
        (MINE.format(type="None"), "TYPE=None"),
        ("class P(:", "SyntaxError"),
        ("import nothing_of_that_name", "ModuleNotFoundError"),
        ("1 / 0", "ZeroDivisionError"),
        ("from agents.api import Protocol\nclass P(Protocol): pass", "no Options"),
        (
            "from agents.api import Protocol\nclass O: pass\nclass P(Protocol): Options = O",
            "not a dataclass; put @dataclass",
        ),
    ],
)
def test_a_file_that_breaks_a_rule_is_refused_in_one_line(
    tmp_path: Path, text: str, problem: str
) -> None:
    with pytest.raises(OptionError, match=problem) as caught:
        registry.load(write(tmp_path / "bad.py", text))
    assert "\n" not in str(caught.value)


def test_a_file_that_is_not_there_is_refused() -> None:
    with pytest.raises(OptionError, match="no such file"):
        registry.load("./missing.py")


def test_a_file_that_cannot_be_reached_is_refused_with_the_reason(tmp_path: Path) -> None:
    """A loop of links stands for a folder without permissions, which root could read."""
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(OptionError, match="Too many levels of symbolic links"):
        registry.load(str(tmp_path / "loop" / "mine.py"))


def test_messages_without_a_type_get_free_numbers_that_depend_on_names_only(tmp_path: Path) -> None:
    text = MINE.replace("TYPE = {type}", "pass")
    numbers = []
    for folder in ("a", "b"):
        (tmp_path / folder).mkdir()
        numbers.append([*registry.load(write(tmp_path / folder / "mine.py", text)).messages])
    (other,) = registry.load(write(tmp_path / "other.py", text)).messages
    assert numbers[0] == numbers[1] != [other]
    assert numbers[0][0] in type_numbers.OWN


def test_a_type_conflict_between_other_protocols_does_not_refuse_the_users() -> None:
    class One(Message):
        TYPE = 0x90

    class Own(Message):
        TYPE = 0x91

    one, two, own = (
        registry.Plugin(name, Path(name), Protocol, {message.TYPE: message})
        for name, message in (("one", One), ("two", One), ("own", Own))
    )
    registry.check_types([one, two, own])


def test_two_messages_of_one_type_are_refused() -> None:
    class One(Message):
        TYPE = 0x90

    plugins = [
        registry.Plugin(name, Path(name), Protocol, {One.TYPE: One}) for name in ("one", "two")
    ]
    with pytest.raises(OptionError, match="belongs to 'one'"):
        registry.check_types(plugins)
