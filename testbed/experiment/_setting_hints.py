"""Leads from a guessed setting to the real one, or to the pages that list the settings."""

from __future__ import annotations

import re
from collections.abc import Collection
from difflib import get_close_matches

from testbed.errors import suggest_names

_PAGES = "the settings are in docs/reference/experiment-file.md, protocols.md and topologies.md"
_MISSPELT = 0.85
"""From this similarity, a key is a known one with a wrong letter or two, and not a guess."""
_STOPPING = "to stop after k rounds, set retention = counter, and k_counter to k times fan_out"
_TOPICS = (
    (
        r"(core|router|wan|backbone).*loss|loss.*(core|router|wan|backbone)",
        "level1.loss_ratio sets the loss on the core's links, and link_loss_ratio on all links "
        "between routers",
    ),
    (
        r"fail|dead|crash|kill",
        "dead_ratio sets the share of the hosts that are dead from the start",
    ),
    (
        r"^(n|num_?)?(level|tier|layer)s?$",
        "depth or branches sets the levels of topology = hierarchy, and level1, level2, ... impair "
        "their links",
    ),
    (r"^(n|num_?)?hosts$", "nodes sets the number of hosts"),
)
"""Guesses whose spelling is far from the setting's, each as a pattern with its hint."""


def for_unknown_key(key: str, known: Collection[str]) -> str:
    """The remedy for a key that an experiment lacks. The `known` keys are too many to list."""
    name = key.rpartition(".")[2].casefold()
    guess, _, _ = suggest_names(key, known).rpartition("there are")
    is_misspelt = bool(get_close_matches(key.casefold(), known, cutoff=_MISSPELT))
    topics = (f"{hint}; " for pattern, hint in _TOPICS if re.search(pattern, name))
    return (guess if is_misspelt else next(topics, guess)) + _PAGES


def for_list_in_impairment(settings: Collection[str], error: Exception) -> str:
    """What to add to an error about a setting such as `level1=loss_ratio=0,0.2`; otherwise ""."""
    for setting in settings if "write name=value" in str(error) else ():
        match = re.fullmatch(r"([\w.]+)=(\w+)=([\d.]+(?:,[\d.]+)+)", setting)
        if match:
            return f"; for a cell of each value, write {match[1]}.{match[2]}={match[3]}"
    return ""


def for_wrong_value(error: Exception) -> str:
    """What to add to an error about a number of rounds as `retention`; otherwise ""."""
    return f"; {_STOPPING}" if re.search(r"retention = \d+: give .*counter", str(error)) else ""
