"""Suggests the correct setting for a mistaken name, or the pages of the manual that list the
settings."""

import json
import re
import shlex
from collections.abc import Collection, Sequence
from difflib import get_close_matches

from agents.options import OptionInfo, suggest_names
from testbed.spelling import choose_spelling
from topologies.links.impairments import FIELDS
from topologies.parameters.setting_names import NamedSetting

_PAGES = (
    "the settings are listed in docs/reference/experiment-file.md, protocols.md and topologies.md"
)
_MISSPELT = 0.85
"""From this similarity, a key is a known one with a wrong letter or two, and not a guess."""
_STOPPING = "to stop after k rounds, set retention = counter, and k_counter to k times fan_out"
_PLACE = r"(^|_)((levels?|lvl|l|tier|layer)_?(?P<level>\d{1,9})|(?P<name>(access|core)(_up)?))(_|$)"
"""The part of a guessed key that says which links it is for."""
_TOPICS = (
    (
        r"(core|router|wan|backbone).*loss|loss.*(core|router|wan|backbone)",
        "level1.loss_ratio sets the loss on the core's links, and link_loss_ratio on all links "
        "between routers",
    ),
    (
        r"fail|dead|crash|kill",
        "dead_ratio sets the fraction of hosts that are dead from the start",
    ),
    (
        r"^(n|num_?)?(level|tier|layer)s?$",
        "depth or branches sets the levels of topology = hierarchy, and level1, level2, ... impair "
        "their links",
    ),
    (
        r"(^|_)(ttl|hops?|lifetime|time_to_live|stop|expir[a-z]*)(_|$)",
        "retention sets when hosts stop gossiping: after a number of rounds (rounds or age, with "
        "c), after a number of sends (counter or coin, with k_counter), after one round "
        "(infect_and_die) or never (forever)",
    ),
    (r"^(n|num_?)?hosts$", "nodes sets the number of hosts"),
)
"""Guesses whose spelling is far from the setting's, each as a pattern with its hint."""


def find_unknown_key(error: Exception) -> str | None:
    """Returns the unknown key that caused an error of the loader; None if it has another cause."""
    return error.__cause__.args[0] if isinstance(error.__cause__, KeyError) else None


def suggest_link_setting(key: str, values: Sequence[object], present: object = "") -> str:
    """Returns the setting that gives these values to a field of single links or host classes, for
    a key as plots name it: `links.r4.loss_ratio`. Returns "" for other keys. The entries of the
    `present` value are kept."""
    match = re.fullmatch(r"(?:topology\.)?(links|host_classes)\.(.+)\.(\w+)", key)
    if not match or match[3] not in FIELDS:
        return ""
    name, places, field = match.groups()
    kept = [present] if present and isinstance(present, str) else []
    texts = json.dumps(
        ["; ".join([*kept, *(f"{p} {field}={v}" for p in places.split(","))]) for v in values]
    )
    return "write " + choose_spelling(f"--set {shlex.quote(f'{name}={texts}')}", f"{name}={texts}")


def suggest_setting(key: str, known: Collection[str]) -> str:
    """Returns a hint for an unknown key: the `known` key that was probably meant, or the
    documentation pages that list all settings."""
    if hint := suggest_link_setting(key, ["A", "B"]) or suggest_impairment_key(key, known):
        return hint
    name = key.rpartition(".")[2].casefold()
    guess, _, _ = suggest_names(key, known).rpartition("available:")
    is_misspelt = bool(get_close_matches(key.casefold(), known, cutoff=_MISSPELT))
    topics = (f"{hint}; " for pattern, hint in _TOPICS if re.search(pattern, name))
    return (guess if is_misspelt else next(topics, guess)) + _PAGES


def suggest_impairment_key(key: str, known: Collection[str]) -> str:
    """Returns the remedy for a key that means a level or a field of an impairment, such as
    `Level2_loss` or `burst_packets`; otherwise "". Similar spellings would lead to keys for other
    links."""
    names = {each.rpartition(".")[2] for each in known}
    words = re.sub(r"[-. ]", "_", key.casefold().removeprefix("topology."))
    place = re.search(_PLACE, words)
    if words in names or "level1" not in names:
        return ""
    field = _guess_field(words.replace(place[0], "", 1) if place else words)
    if not place:
        if not field or field in names or get_close_matches(words, names, cutoff=_MISSPELT):
            return ""
        of_hosts = f"access.{field} sets it on the hosts' links, and " if "access" in names else ""
        return f"{of_hosts}level1.{field} sets it on the core's links"
    if place["level"]:
        level = f"level{int(place['level'])}"
        if field or place[0] == words:
            return f"did you mean {level}{f'.{field}' if field else ''}?"
        return f"write {level}.FIELD, with one of {', '.join(sorted(FIELDS))}"
    if not field or "access" not in names or (place["name"], field) == ("core", "loss_ratio"):
        return ""  # `_TOPICS` tells the core's links from all links between routers
    return f"did you mean {place['name']}.{field}?"


def _guess_field(words: str) -> str:
    """Returns the impairment field that `words` misspells or names without its unit; "" if there is
    none."""
    by_stem = [field for field in sorted(FIELDS) if field.rpartition("_")[0] == words]
    return next(iter(by_stem or get_close_matches(words, sorted(FIELDS), cutoff=_MISSPELT)), "")


def explain_mistake(info: OptionInfo, value: object) -> str:
    """Returns the full error message if an option's value is a known common mistake; otherwise
    ""."""
    is_number = type(value) is int and not {value, str(value)} & {*info.choices}
    if info.name == "retention" and "counter" in info.choices and is_number:
        return f"{info.refusal(value)}; {_STOPPING}"
    listed = re.fullmatch(r"(\w+)=[\d.%]+(,[\d.%]+)+", str(value))
    if isinstance(info, NamedSetting) and info.has_fields and listed and listed[1] in FIELDS:
        return (
            f"{info.name} = {value!r}: a field takes one value; to run each value separately, "
            f"write {info.name}.{value}"
        )
    return ""
