"""Gives protocols and values the user's own names: `--label topology_aware=Ours`.

The name of a line, point or panel has parts, as in `push (fan_out = 2, loss 20%): p95 = 2 s`.
A label replaces whole parts, so `push` leaves `push_pull` alone. A plot passes each name through
`rename` once, just before it shows that name.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import NamedTuple

from agents.options import suggest_names
from testbed import spelling
from testbed.errors import UsageError

_PART = r"(?:^|(?<=[,:] )|(?<= \())(?:{})(?=$|[,:] | \(|\))"
_SEPARATOR = r", | \(|\)"


class Label(NamedTuple):
    """One label, as the user gave it."""

    old: str
    new: str


@dataclass
class _Renaming:
    by_phrase: Mapping[str, Label]
    used: set[Label] = field(default_factory=set)
    seen: set[str] = field(default_factory=set)
    """The parts of all names so far, for the hint of an error."""


_current: ContextVar[_Renaming | None] = ContextVar("renaming", default=None)


@contextmanager
def apply_labels(phrases: Mapping[Label, Sequence[str]]) -> Iterator[None]:
    """Makes `rename` replace each label's phrases, within this context. Raises `UsageError` if two
    labels have the same phrase, and at the end if a label has renamed nothing."""
    by_phrase: dict[str, Label] = {}
    for label, own in phrases.items():
        for phrase in own:
            if (other := by_phrase.setdefault(phrase, label)) != label:
                raise UsageError(
                    f"{format_label(label)}: {format_label(other)} renames the same item; remove "
                    "one"
                )
    renaming = _Renaming(by_phrase)
    token = _current.set(renaming if phrases else None)
    try:
        yield
    finally:
        _current.reset(token)
    if unused := [label for label in phrases if label not in renaming.used]:
        old, names = unused[0].old, sorted(renaming.seen - {""})
        hint = suggest_names(old, names) if names else "remove the label"
        raise UsageError(f"{format_label(unused[0])}: no line or panel is named {old!r}; {hint}")


def rename(name: str, *, shown_as: str | None = None) -> str:
    """Returns the name with the user's labels. `shown_as` is a plot's own wording of the name. It
    is renamed in place of the name, unless the labels match only the name."""
    if renaming := _current.get():
        renaming.seen.update(re.split(_SEPARATOR, name.partition(": ")[0]))
        longest_first = sorted(renaming.by_phrase, key=len, reverse=True)
        pattern = re.compile(_PART.format("|".join(map(re.escape, longest_first))))
        for text in (shown_as or name, name):
            if phrases := pattern.findall(text):
                renaming.used.update(renaming.by_phrase[phrase] for phrase in phrases)
                return pattern.sub(lambda match: renaming.by_phrase[match[0]].new, text)
    return name if shown_as is None else shown_as


def explain_labels(footnote: str) -> str:
    """Appends a sentence to a footnote for each renamed name that it mentions. The sentences
    themselves stay, because `tree` or `push` may be an ordinary word there."""
    renaming = _current.get()
    for label in dict.fromkeys(renaming.by_phrase.values()) if renaming else ():
        if label.old.isidentifier() and re.search(rf"\b{label.old}\b", footnote):
            footnote += f" “{label.new}” is {label.old}."
    return footnote


def format_label(label: Label) -> str:
    """Returns the label as the user has typed it."""
    return spelling.choose_spelling(f"--label {label.old}={label.new}", f"labels={dict([label])}")
