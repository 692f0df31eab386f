"""The settings in which the rows of a summary differ, and the names that tell the rows apart.

Each row has the settings of its `Conditions`. Tables, headlines and legends ask this module, so
none of them hides a difference that another one shows.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import fields
from typing import Any

from testbed.analysis.queries.networks import UNIMPAIRED
from testbed.experiment.settings import RunSettings
from testbed.records.tables import CELL

Row = Mapping[str, Any]
Settings = Mapping[str, Any]
"""The settings of one row, by the names that users give them."""

IN_COLUMNS = ("protocol", "nodes", "loss_ratio")
"""Every table has a column for these, so they are in no name."""
STOPS = "infect_and_die"
"""This retention is always named, or a reader would take hosts that stop early for a protocol that
fails."""
_COMMON_OPTIONS = ("fan_out", "replacement", "retention")
_GRAPHS = ("network", "overlay")
"""Their values are digests, which change with the size, the loss and the topology's parameters."""
_OF_RUN = {each.name for each in fields(RunSettings)}
_SELF_EXPLAINING = ("topology", "timing", "faults")
_NUMERIC_FIELD = re.compile(r"(\w+)=(\d+(?:\.\d+)?)(?=[ ,;]|$)")


def of(rows: Sequence[Row], swept: Sequence[str] = ()) -> list[dict[str, Any]]:
    """For each row, its protocol, size and loss, and all other settings in which the rows differ.

    A setting differs if two rows have it with different values. So an option that only one of two
    protocols has does not count. Rows of a sweep also have the `swept` keys.
    """
    settings = [_all_settings(row) for row in rows]
    _qualify_parameters(rows, settings)
    _split_impairments(rows, settings)
    _choose_fault_settings(rows, settings)
    _add_unequal_rounds(rows, settings)
    networks = [repr([r.get(key) for key in ("topology", "nodes", "loss_ratio")]) for r in rows]
    networks = [key + repr(row.get("parameters")) for key, row in zip(networks, rows, strict=True)]
    shown = {*IN_COLUMNS, *differing(settings)}
    shown -= {name for name in _GRAPHS if not varies_within(settings, name, networks)}
    # A topology from a file repeats the number of hosts as a parameter.
    shown -= {"size"} if all(own.get("size") == own["nodes"] for own in settings) else set()
    words_in_names = {word for name in shown for word in re.split(r"[. ]", name)}
    for key in swept:
        if (name := key.rpartition(".")[2]) not in words_in_names:  # `repeats` is no condition
            shown.add(name)
            for own, row in zip(settings, rows, strict=True):
                own[name] = _hashable(row.get(key))
    return [
        {name: value for name, value in own.items() if name in shown or value == STOPS}
        for own in settings
    ]


def differing(settings: Sequence[Settings]) -> list[str]:
    """The names of the settings that have more than one value."""
    values: dict[str, set[Any]] = {}
    for own in settings:
        for name, value in own.items():
            values.setdefault(name, set()).add(value)
    return [name for name, distinct in values.items() if len(distinct) > 1]


def varies_within(settings: Sequence[Settings], name: str, groups: Iterable[Any]) -> bool:
    """Whether two rows of one group differ in a setting. `groups` has a key for each row."""
    pairs = {(key, own[name]) for key, own in zip(groups, settings, strict=True) if name in own}
    return len(pairs) > len(dict(pairs))


def varied_by_protocol(settings: Sequence[Settings]) -> list[str]:
    """The settings in which two rows of one protocol differ."""
    protocols = [own["protocol"] for own in settings]
    return [name for name in differing(settings) if varies_within(settings, name, protocols)]


def paired(settings: Sequence[Settings]) -> list[str]:
    """The settings that change only together with the size, as a list in `[run]` does."""
    sizes = [(own["protocol"], own["nodes"]) for own in settings]
    return [
        name
        for name in varied_by_protocol(settings)
        if name not in IN_COLUMNS and not varies_within(settings, name, sizes)
    ]


def names(settings: Sequence[Settings], but: Collection[str] = ()) -> list[str]:
    """The protocol of each row, with the settings in which it differs from the others:
    `push (fan_out = 2, sync)`. Size and loss are left out, and so are the settings `but`."""
    shown = {*differing(settings)} - {*IN_COLUMNS, *but}
    # Beside another variant of its protocol, a choice such as `adaptive` needs no name.
    variants = {*varied_by_protocol(settings)}
    labels = []
    for own in settings:
        parts = [
            words(name, value, bare=value == STOPS or (name in variants and is_choice(name, value)))
            for name, value in own.items()
            if name in shown or (value == STOPS and name not in but)
        ]
        labels.append(f"{own['protocol']} ({', '.join(parts)})" if parts else own["protocol"])
    return labels


def words(name: str, value: Any, *, bare: bool = False) -> str:
    """A setting with its value: `fan_out = 2`, `access delay_ms=10`. If `bare`, only the value."""
    if name == "faults" and not value:
        return "no faults"
    text = value_words(value)
    if "... #" in text:  # of a long value, the digest is enough
        text = text[text.rindex("#") :]
    if bare or name in _SELF_EXPLAINING:
        return text
    return f"{name} {text}" if "=" in text or text.startswith("#") else f"{name} = {text}"


def value_words(value: Any) -> str:
    """A value as a user would type it."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, float):
        return f"{value:.12g}"
    return str(value) or '""'


def loss_noun(rows: Sequence[Row]) -> str:
    """What `loss_ratio` is in these rows. Links and faults may lose packets of their own."""
    is_added = any(
        row.get("other_losses")
        or any(abs(end - row["loss_ratio"]) > 1e-9 for end in row.get("path_loss") or ())
        for row in rows
    )
    noun = "added loss" if is_added else "loss"
    is_per_link = all(row.get("parameters", {}).get("loss") == "per_link" for row in rows)
    if is_per_link and any(row["loss_ratio"] for row in rows):
        noun = "loss per link"
    return f"initial {noun}" if any(row.get("loss_is_initial") for row in rows) else noun


def loss_words(rows: Sequence[Row]) -> str:
    """`at 20% loss` or `without loss`, for rows with one `loss_ratio`."""
    ratio = rows[0]["loss_ratio"]
    return f"at {100 * ratio:.4g}% {loss_noun(rows)}" if ratio else f"without {loss_noun(rows)}"


def shared_loss(rows: Sequence[Row], grid: Sequence[Row]) -> str:
    """The loss of some rows of a grid in words; "" if they differ in it, or if no cell has any."""
    if not any(row["loss_ratio"] for row in grid):
        return "on lossy links" * all(map(_has_lossy_links, rows))
    return loss_words(rows) * (len({row["loss_ratio"] for row in rows}) == 1)


def total_loss(rows: Sequence[Row]) -> str:
    """`(39% between hosts)`, if the rows have one `loss_ratio` above 0, and links lose more."""
    ends = [100 * end for row in rows for end in row.get("path_loss") or ()]
    ratio, *others = {row["loss_ratio"] for row in rows}
    if others or not ratio or all(math.isclose(end, 100 * ratio) for end in ends):
        return ""
    shares = dict.fromkeys(f"{end:.3g}%" for end in (min(ends), max(ends)))
    return f"({' to '.join(shares)} between hosts)" * (loss_noun(rows) == "added loss")


def _has_lossy_links(row: Row) -> bool:
    """A weather may end the loss with which the links began."""
    is_lossy = any(row.get("path_loss", ())) or "corruption" in row.get("other_losses", ())
    return is_lossy and "weather" not in row.get("fault_kinds", ())


def is_choice(name: str, value: Any) -> bool:
    """Whether a value is a word that can stand without its setting's name."""
    is_word = isinstance(value, str) and value.isidentifier() and " " not in name
    return is_word and name not in _OF_RUN and name not in UNIMPAIRED


def _all_settings(row: Row) -> dict[str, Any]:
    """Rows that earlier versions wrote lack `settings`, but have most of them as fields."""
    if "settings" in row:
        settings = dict(row["settings"])
    else:
        settings = {name: row.get(name) for name in CELL if name != "options"}
        settings |= (row.get("options") or {}) | row.get("fault_settings", {})
        for name, value in row.get("parameters", {}).items():
            settings[name if settings.get(name) is None else f"topology.{name}"] = value
    settings |= {name: row[name] for name in IN_COLUMNS}
    if not settings.get("timing"):  # a program has none
        settings.pop("timing", None)
    return {name: _hashable(value) for name, value in settings.items() if value is not None}


def _hashable(value: Any) -> Any:
    return json.dumps(value, default=repr) if isinstance(value, dict | list) else value


def _qualify_parameters(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """The `fan_out` of a hierarchy is not that of a protocol, also in a row that has only one."""
    options = {name for row in rows for name in row.get("options") or ()}
    options |= {name for name in _COMMON_OPTIONS if any(row.get(name) for row in rows)}
    for row, own in zip(rows, settings, strict=True):
        for name in options & row.get("parameters", {}).keys() & own.keys():
            if f"topology.{name}" not in own:
                own[f"topology.{name}"] = own.pop(name)


def _split_impairments(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """If texts such as `r0-r1 rate_mbit=10` differ only in their numbers, each number becomes a
    setting of its own: `links r0-r1 rate_mbit`."""
    for name in differing(settings):
        texts = [row.get("parameters", {}).get(name) for row in rows]
        if not all(isinstance(text, str) and _NUMERIC_FIELD.search(text) for text in texts):
            continue
        if len({_NUMERIC_FIELD.sub(r"\1", text) for text in texts}) > 1:
            continue
        for own, text in zip(settings, texts, strict=True):
            del own[name]
            for part in text.split(";"):
                place = part.partition("=")[0].split()[:-1]
                for field, number in _NUMERIC_FIELD.findall(part):
                    own[" ".join([name, *place, field])] = float(number)


def _choose_fault_settings(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """Faults with the same fields are told apart by these: `kill at_s = 3`. Otherwise the whole
    description of the faults stands for their fields, except for a weather's profile."""
    field_names = {tuple(row.get("fault_settings", ())) for row in rows}
    if len(field_names) > 1:
        for row, own in zip(rows, settings, strict=True):
            own["faults"] = row.get("faults")
            for name in row.get("fault_settings", ()):
                if not name.endswith(" profile"):
                    own.pop(name, None)
    elif any(field_names):
        for own in settings:
            own.pop("faults", None)


def _add_unequal_rounds(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """The length of a round may not change a run, but it decides which of two is faster."""
    given = [{"round_s": row.get("given_round_s") or "auto"} for row in rows]
    given = [each if row.get("has_period") else {} for each, row in zip(given, rows, strict=True)]
    if varies_within(given, "round_s", (row["nodes"] for row in rows)):
        for own, each in zip(settings, given, strict=True):
            own |= each
