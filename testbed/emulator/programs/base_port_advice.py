"""Suggests the lines that add `base_port` to a program's description, for the user to paste."""

import json
import re
from collections.abc import Iterator, Sequence

from testbed.experiment.programs.description import PEERS_BY_PORT, Program

_KEYS = ("start", "each_peer", "join", "rejoin", "beside", "multicast")
"""The commands in which a description may name ports."""


def propose_lines(program: Program, base_port: int) -> list[str]:
    """Returns the TOML lines to suggest for a program's description: `base_port`, and each command
    rewritten to use placeholders for its ports."""
    lines = [f"# in {program.path.name}", f"base_port = {base_port}"]
    for key in _KEYS:
        words = getattr(program, key)
        changed = [*_insert_port_placeholders(key, words, base_port)]
        if changed != [*words]:
            lines.append(f"{key} = {json.dumps(changed, ensure_ascii=False)}")
    return lines


def _insert_port_placeholders(key: str, words: Sequence[str], base_port: int) -> Iterator[str]:
    """Yields the words of a command, with placeholders for the ports that it spells out.

    "800{number}" becomes "{port}". The base port itself becomes "{first_port}", "{peer_port}" or
    "{port}", depending on the command's `key` in the description.
    """
    # With the base port 8000, these are 800{number} and 8000 as a number of its own.
    stem = rf"(?<!\d){base_port // 10}" if base_port % 10 == 0 else "(?!)"
    literal = re.compile(rf"(?<![\d.]){base_port}(?![\d.{{])")
    words = [re.sub(stem + r"\{number\}", "{port}", word) for word in words]
    words = [re.sub(stem + r"\{peer_number\}", "{peer_port}", word) for word in words]
    placeholder = {"join": "{first_port}", "rejoin": "{first_port}", "each_peer": "{peer_port}"}
    is_named = key not in placeholder and any("{port}" in word for word in words)
    for word in words:
        if not is_named and literal.search(word):
            word, is_named = literal.sub(placeholder.get(key, "{port}"), word, count=1), True
        for wrong, right in PEERS_BY_PORT.items():
            word = word.replace(wrong, right)
        yield word
