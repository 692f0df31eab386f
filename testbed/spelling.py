"""Spells an option in a message as its reader types it: `--seed 5`, or `seed=5` in Python.

A message asks for the spelling when it is made, so users' own text in it stays as it is. Only
the few phrases in constants and stored results are replaced later, by `testbed.api.call_arguments`.
"""

import re
import shlex
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import pairwise

_in_python = False

_TCLINK_OPTIONS = {
    "rate_mbit": "bw",
    "queue_packets": "max_queue_size",
    "delay_ms": "delay",
    "jitter_ms": "jitter",
    "loss_ratio": "loss",
}


@contextmanager
def in_python() -> Iterator[None]:
    """Makes messages spell options as Python arguments within the block, also in forked
    processes."""
    global _in_python
    before, _in_python = _in_python, True
    try:
        yield
    finally:
        _in_python = before


def choose_spelling(for_command: str, for_python: str) -> str:
    """Returns `for_python` within an `in_python` block, and otherwise `for_command`."""
    return for_python if _in_python else for_command


def spell_option(name: str, value: object = None) -> str:
    """Returns an option as `--engine event`, or in Python as `engine="event"`. The value True gives
    a flag, and None only the option's name."""
    if value is None:
        return choose_spelling(f"--{name}", name)
    return choose_spelling(
        f"--{name}" if value is True else f"--{name} {value}", _format_keyword(name, value)
    )


def spell_entry(name: str, key: str, value: str) -> str:
    """Returns an entry of a mapping as `--replace push=pull`, or as `replace={"push": "pull"}`."""
    return choose_spelling(f"--{name} {key}={value}", f'{name}={{"{key}": "{value}"}}')


def spell_setting(key: str, value: str | bool) -> str:
    """Returns a setting as `--set timing=sync`, or as `timing="sync"`."""
    return choose_spelling(
        f"--set {key}={'true' if value is True else value}", _format_keyword(key, value)
    )


def read_option_values(command: str, name: str) -> list[str]:
    """Returns the values that a stored command line gives to the option `name`, such as "set"."""
    try:
        typed = shlex.split(command)
    except ValueError:
        return []
    words: list[str] = []
    for word in typed:
        words += word.split("=", 1) if word.startswith(f"--{name}=") else [word]
    return [value for option, value in pairwise(words) if option == f"--{name}"]


def format_options(arguments: Mapping[str, object]) -> list[str]:
    """Returns the words of a command, such as `--repeats 5 --set nodes=8,16`."""
    words = []
    for key, value in arguments.items():
        text = ",".join(map(str, value)) if isinstance(value, list) else str(value)
        is_option = key in ("extend", "repeats", "results", "engine", "seed")
        words += [f"--{key}", text] if is_option else ["--set", f"{key}={text}"]
    return words


def format_keywords(arguments: Mapping[str, object]) -> str:
    """Returns the arguments of a call, such as `repeats=5, nodes=[8, 16]`."""
    if dotted := {key: value for key, value in arguments.items() if "." in key}:
        arguments = {k: v for k, v in arguments.items() if k not in dotted} | {"settings": dotted}
    return ", ".join(f"{key}={value!r}" for key, value in arguments.items())


def spell_link_field(name: str, parameters: Mapping[str, object]) -> str:
    """Returns a link field's name as the user knows it: `rate_mbit`, for example, or TCLink's `bw`
    if the topology's `parameters` show that the value comes from a Mininet script."""
    is_from_script = "wait_s" in parameters and name not in str([*parameters.values()])
    return _TCLINK_OPTIONS.get(name, name) if is_from_script else name


def spell_results_option() -> str:
    return choose_spelling("--results DIR", "results=...")


def spell_subcommand(name: str) -> str:
    return choose_spelling(f"`testbed {name}`", f"testbed.{name}")


def command_or_call() -> str:
    return choose_spelling("command", "call")


MAX_NAMED = 4
"""The most items that a sentence lists by name. For more, it gives only their number."""


def join_or_count(names: Sequence[str], kind: str = "claims") -> str:
    """Joins names as `C1, C2 and C3`, or gives their number and `kind` if there are many."""
    if len(names) > MAX_NAMED:
        return f"{len(names)} {kind}"
    return " and ".join(filter(None, [", ".join(names[:-1]), names[-1]]))


def join_words(words: Iterable[str], conjunction: str = "and") -> str:
    """Returns the distinct words in a phrase such as "a, b and c"."""
    *others, last = dict.fromkeys(words)
    return f"{', '.join(others)} {conjunction} {last}" if others else last


def capitalize(text: str) -> str:
    """Capitalizes the first letter of a text. Identifiers and acronyms, such as `push_pull` and
    `srm`, keep their first letter."""
    return text if re.match(r"\w*_|[^\Waeiouy]{2,}\b", text) else text[0].upper() + text[1:]


def wrap_lines(text: str, width: int, indent: int = 0) -> list[str]:
    """Breaks a text into lines only at spaces, so that options and paths can be copied. `indent` is
    for all but the first line."""
    return textwrap.wrap(
        text, width, subsequent_indent=" " * indent, break_long_words=False, break_on_hyphens=False
    )


def _format_keyword(name: str, value: object) -> str:
    return f"{name}={value}" if isinstance(value, int) else f'{name}="{value}"'
