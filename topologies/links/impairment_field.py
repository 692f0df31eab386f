"""Declares one field of `Impairment`: its allowed values, its effects and its label."""

from __future__ import annotations

from dataclasses import dataclass, field, fields, replace
from typing import Any, Literal

from agents.options import OptionInfo

Effect = Literal[
    "loses",  # a packet may not reach its receiver, even on an idle link
    "corrupts",
    "copies",
    "delays",  # by about the field's value, in ms
    "reorders",
    "throttles",  # a packet takes time for its bytes, and waits for earlier packets
    "overflows",  # a full link drops packets
    "correlates",  # a random draw depends on the draw before it
]


@dataclass(frozen=True, slots=True)
class Declaration:
    domain: OptionInfo
    effects: frozenset[Effect]
    words: str
    """As in "links have ..."."""
    amount: str
    """With a place for the value, a ratio in percent; empty if summaries leave the field out."""
    refines: str
    """The field without which this one means nothing."""


def declare(
    default: Any,
    *effects: Effect,
    words: str = "",
    amount: str = "",
    refines: str = "",
    kind: type = float,
    **domain: Any,
) -> Any:
    """Returns a dataclass field of `Impairment` with its effects, labels and domain. `domain` has
    `low`, `high` or `choices`."""
    info = OptionInfo("", kind, **domain)
    about = Declaration(info, frozenset(effects), words, amount, refines)
    return field(default=default, metadata={"declaration": about})


def collect_declarations(cls: type[Any]) -> dict[str, Declaration]:
    """Returns the declaration of each field of a dataclass. Raises `TypeError` for a field that
    does not say what it does."""
    by_name = {}
    for each in fields(cls):
        about = each.metadata.get("declaration")
        if not (about and (about.words if about.effects else about.refines)):
            raise TypeError(
                f"{cls.__name__}.{each.name}: define this field with declare(...), and give either "
                "its effects and its label (words=), or the field that it modifies (refines=)"
            )
        by_name[each.name] = replace(about, domain=replace(about.domain, name=each.name))
    return by_name
