"""Options of a protocol: a frozen dataclass whose fields know their unit, domain and default.

The command line, the experiment files and the documentation are made from the same fields, so an
option is described once. Values are int, float, bool or str; the default gives the type.
`OptionInfo` also checks the settings of runs, topologies, links, faults and programs.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields
from functools import cache
from math import isnan
from typing import Any, TypeVar, cast

T = TypeVar("T")

TRUE = ("true", "yes", "on", "1")
FALSE = ("false", "no", "off", "0")

TYPE_WORDS = {
    int: "a whole number",
    float: "a number",
    bool: "true or false",
    str: "a string",
    tuple: "whole numbers",
}

LISTED = 12
"""The most names in an error message. With more, nobody would see the end of the line."""


class OptionError(ValueError):
    """A name or value that does not fit; the message is one line and names the remedy."""


@dataclass(frozen=True, slots=True)
class OptionInfo:
    """The description of one setting. `low` and `high` are inclusive; None means no bound."""

    name: str
    kind: type
    default: Any = None
    unit: str = ""
    low: float | None = None
    high: float | None = None
    choices: tuple[str, ...] = ()
    help: str = ""
    words: str = ""
    honoured_by: tuple[str, ...] = ()

    def accepts(self, value: Any) -> bool:
        """Returns whether a value has the right type and is in the domain. Strings are not
        converted."""
        if self.choices:
            return value in self.choices
        if isinstance(value, bool):
            return self.kind is bool
        has_type = isinstance(value, (int, float) if self.kind is float else self.kind)
        return (
            has_type
            and value == value  # not nan
            and (self.low is None or self.low <= value)
            and (self.high is None or value <= self.high)
        )

    def refusal(self, value: Any) -> str:
        """Returns the error message for a wrong value:
        `share = 2: give a number from 0 to 1 (default 0.5)`."""
        notes = [] if self.unit in ("", *self.name.split("_")) else [f"unit: {self.unit}"]
        notes += [] if self.default in (None, "") else [f"default {self.default_words}"]
        remedy = (
            f"{_format_close_matches(str(value), map(str, self.choices))}give {self.domain_words}"
        )
        remedy += f" ({', '.join(notes)})" if notes else ""
        quotes = "; write it without quotes" if self._accepts_unquoted(value) else ""
        return f"{self.name} = {value!r}: {remedy}{quotes}"

    def _accepts_unquoted(self, value: Any) -> bool:
        if not isinstance(value, str) or self.kind not in (int, float, bool):
            return False
        if self.kind is bool:
            return value in ("true", "false")
        try:
            return self.accepts(self.kind(value))
        except ValueError:
            return False

    @property
    def domain_words(self) -> str:
        """The values allowed, for messages: `a whole number from 1` or `with or without`."""
        if self.choices:
            *others, last = map(str, self.choices)
            return f"{', '.join(others)} or {last}" if others else last
        low = "" if self.low is None else f" from {self.low:.12g}"
        high = "" if self.high is None else f" {'to' if low else 'up to'} {self.high:.12g}"
        return f"{TYPE_WORDS.get(self.kind, self.kind.__name__)}{low}{high}"

    @property
    def domain(self) -> str:
        """The values allowed, for tables: `int 1..` or `with|without`."""
        if self.choices:
            return "|".join(self.choices)
        if self.kind is bool:
            return "true|false"
        if self.low is None and self.high is None:
            return self.kind.__name__
        low = "" if self.low is None else f"{self.low:.12g}"
        high = "" if self.high is None else f"{self.high:.12g}"
        return f"{self.kind.__name__} {low}..{high}"

    @property
    def default_words(self) -> str:
        """The default as it is written in a file."""
        return str(self.default).lower() if self.kind is bool else f"{self.default}"


def option(
    default: Any,
    *,
    unit: str = "",
    low: float | None = None,
    high: float | None = None,
    choices: Sequence[str] | None = None,
    help: str = "",
    words: str = "",
    honoured_by: Sequence[str] = (),
) -> Any:
    """Declares a field of an Options dataclass. `low` and `high` are inclusive.

    Only the testbed's own settings use `words` (the label in plots) and `honoured_by` (the engines
    that support the setting).
    """
    about = {
        "unit": unit,
        "low": low,
        "high": high,
        "choices": tuple(choices or ()),
        "help": help,
        "words": words,
        "honoured_by": tuple(honoured_by),
    }
    return field(default=default, metadata=about)


def describe(cls: type[Any]) -> list[OptionInfo]:
    """Lists the options of a dataclass in the order of its fields.

    A field that was not made with `option` has no unit and takes any value of its default's type.
    Raises `OptionError` for one without a default.
    """
    return [*_collect_option_infos(cast(Hashable, cls)).values()]


@cache  # an agent asks at every run, and an experiment for every cell
def _collect_option_infos(kind: Hashable) -> Mapping[str, OptionInfo]:
    cls, infos = cast(type[Any], kind), {}
    for f in fields(cls):
        if f.default is MISSING:
            raise OptionError(f"{cls.__name__}.{f.name} has no default; add one, such as option(1)")
        about = f.metadata or option(f.default).metadata
        infos[f.name] = OptionInfo(f.name, type(f.default), f.default, **about)
    return infos


def make(cls: type[T], values: Mapping[str, Any]) -> T:
    """Makes an Options object from values or their text, defaults filled in.

    Raises `OptionError` for an unknown name, a wrong type or a value outside its domain.
    """
    known = _collect_option_infos(cast(Hashable, cls))
    for name in values:
        if name not in known:
            raise OptionError(f"no option {name!r}; {suggest_names(name, known, None)}")
    return cls(**{name: parse(known[name], value) for name, value in values.items()})


def parse(info: OptionInfo, value: Any) -> Any:
    """Converts a value or its text to the option's type and checks its domain."""
    try:
        converted = _convert_value(info.kind, value)
    except (TypeError, ValueError, OverflowError):
        raise OptionError(info.refusal(value)) from None
    if not info.accepts(converted):
        raise OptionError(info.refusal(value))
    return converted


def suggest_names(name: str, known: Iterable[str], most: int | None = LISTED) -> str:
    """Returns the remedy for a wrong name: similar names, and the first `most` known names (all for
    None).

    suggest_names("pusj", ["push", "pull"]) = "did you mean push? available: pull, push"
    """
    names = sorted(set(known))
    listed = names[:most]
    more = f" and {len(names) - len(listed)} more" if listed != names else ""
    return f"{_format_close_matches(name, names)}available: {', '.join(listed) or 'none'}{more}"


def _format_close_matches(name: str, known: Iterable[str]) -> str:
    """Returns "did you mean ...? " with the known names that resemble `name`; "" if none does."""
    from difflib import get_close_matches  # takes memory in every agent, so only on this path

    # Wrong capitals are the most common mistake, and difflib would count each as a difference.
    folded = {each.casefold(): each for each in known}
    matches = [folded[match] for match in get_close_matches(name.casefold(), folded)]
    return f"did you mean {' or '.join(matches)}? " if matches else ""


def _convert_value(kind: type, value: Any) -> Any:
    """Converts a value or its text to `kind`. Raises TypeError, ValueError or OverflowError if that
    is impossible."""
    if kind is bool:
        text = str(value).lower()
        if text not in TRUE and text not in FALSE:
            raise ValueError
        return text in TRUE
    if isinstance(value, bool):
        raise TypeError
    if kind is str:
        return str(value)
    if kind is int and isinstance(value, float) and not value.is_integer():
        raise ValueError
    number = kind(value)
    if isnan(number):  # this also refuses an int that is too large for a float
        raise ValueError
    return number
