"""Interprets the column headings of a table: link endpoints, times, units and directions."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Sequence
from functools import lru_cache

from topologies.formats.units import MS
from topologies.graph import GraphError

Row = tuple[int, list[str]]
"""The number of a line, and its cells."""

FROM = frozenset(("from", "source", "src", "sender", "origin"))
TO = frozenset(("to", "target", "destination", "dest", "dst", "receiver"))
OF_PATHS = re.compile(r"(one_?way)|rtt|round_?trip|(?<![a-z])ping(?!s)")
"""Times that were measured from host to host."""

_TIME = re.compile(rf"{OF_PATHS.pattern}|latency|delay")
_NO_TIME = re.compile(
    r"std|jitter|spread|loss|(^|_)(m?dev|deviation|var|variance|count|sd|se|iqr|err|error|n|id)(_|$)"
)
_STATISTICS = ("median|p50", "avg|average|mean", r"(min|max)(imum)?|p\d+")
"""The most typical one comes first."""
_NAMES_OF_ENDS = ("", "node", "router", "region", "name", "id")
"""As in `src_node`, which counts before `src_port`."""
_NUMBERED_END = re.compile(
    r"((node|router|switch|host|server|peer|vertex|end|endpoint|region|zone|site|city|office"
    r"|location|place|building|station|device|datacenter|pop|dc|as|name|id|n)_?)*[1au]"
)
"""Other numbered columns, such as `port1` or `rtt1`, are properties of a link."""
_FILLERS = ("one", "way", "round", "trip", "time", "in", "link")
_NEUTRAL = re.compile(
    r"link|edge|path|net|network|wan|fib(er|re)|cable|one|way|oneway|end|to|e2e|packets?|pkts?"
    r"|frame|ip|udp|avg|average|mean|median|typical|measured|observed|estimated|est|expected"
    r"|approx|approximate|configured|nominal|base|total|value|unidirectional|hop|wire|wired|wireless"
    r"|channel|internet|pairwise|netem|emulated|uniform|message|ipv[46]|(19|20)\d\d"
)
_OF_TIMES = re.compile(
    r"latency|delay|rtt|roundtrip|ping|icmp|tcp|prop|propagation|p\d+|(min|max)(imum)?"
    r"|(latencie|delay|rtt|time)s"
)
_AXIS = re.compile(r"(?i)(\u2193|\brows?\b)|\u2192|\bcol(umn)?s?\b")
_REMARK = re.compile(r"(^|_)(note|comment|remark|description)s?(_|$)")
_NUMBER = re.compile(r"(?i)\d[\d.]*(e[-+]?\d+)?\s*(%|\w?s|\w?sec\w*|\w?i?b(it|ps)?(/s)?)?")
_EMPTY = ("", "n_a", "na", "nan", "null", "none", "x")


@lru_cache(maxsize=4096)  # a list repeats each name many times
def normalize_cell(cell: str) -> str:
    """Returns a cell's text in lower case with underscores: `RTT (ms)` becomes rtt_ms."""
    return "_".join(re.findall(r"[^\W_]+", unicodedata.normalize("NFKC", cell).casefold()))


def normalize_heading(heading: str) -> str:
    """Returns a heading in lower case with underscores, also for camel case: `delayUs` becomes
    delay_us."""
    return normalize_cell(re.sub(r"(?<=[a-z]{2})(?=[A-Z])", " ", heading))


def is_remark(heading: str) -> bool:
    return bool(_REMARK.search(normalize_heading(heading)))


def is_number(cell: str) -> bool:
    """Returns whether a cell is a number, perhaps with a unit, and not a remark such as `2
    cables`."""
    return bool(_NUMBER.fullmatch(cell))


def is_empty(cell: str) -> bool:
    return not cell[:1].isdigit() and normalize_cell(cell) in _EMPTY


def drop_neutral_words(words: Iterable[str]) -> list[str]:
    """Returns the words of a heading without qualifiers that leave its quantity as it is, such as
    "measured"."""
    return [word for word in words if not _NEUTRAL.fullmatch(word)]


def find_time_qualifiers(heading: str) -> list[str]:
    """Returns the words that may make a normalized heading mean another time than the delay or
    round-trip time, such as "queue" or "half"."""
    words = re.sub("per_(link|hop)", "link", heading).split("_")
    words = drop_neutral_words(word for word in words if word not in (*MS, *_FILLERS))
    return [word for word in words if not _OF_TIMES.fullmatch(word)]


def has_time(header: Sequence[str]) -> bool:
    return any(map(_TIME.search, header))


def find_end_columns(header: Sequence[str]) -> tuple[int, int] | None:
    """Returns the columns of the sender and the receiver, such as `from` and `to`, or `node1` and
    `node2`. None if this is not the header of a list."""
    split = [name.partition("_")[::2] for name in header]
    receivers = {rest: at for at, (word, rest) in enumerate(split) if word in TO}
    senders = {rest: at for at, (word, rest) in enumerate(split) if word in FROM}
    if common := [rest for rest in senders if rest in receivers]:
        rest = next((each for each in _NAMES_OF_ENDS if each in common), None)
        if rest is None and common[1:]:
            raise GraphError(
                f"cannot tell whether the endpoints are in the columns of {' or '.join(common)}; "
                "name two columns `from` and `to`"
            )
        rest = common[0] if rest is None else rest
        return senders[rest], receivers[rest]
    named = [at for at, name in enumerate(header) if name]
    first_two = " ".join(header[at] for at in named[:2])
    # Regions of a matrix may have such names too, but no column of times follows them.
    sure = has_time(header[2:]) or ("node1" in header[:1] and "node3" not in header)
    if sure and re.fullmatch(r"(\w*)[1au] \1[2bv]", first_two):
        return named[0], named[1]
    return None


def find_numbered_ends(header: Sequence[str]) -> tuple[int, int] | None:
    """Returns the columns of the only pair such as `node1` and `node2`, in any position. Nodes
    may have such names too, so the caller must rule out a matrix, and a list without a header."""
    columns = {name: at for at, name in enumerate(header)}
    pairs = [
        (at, columns[name[:-1] + second])
        for name, at in columns.items()
        if _NUMBERED_END.fullmatch(name)
        for first, second, third in ("123", "abc", "uvw")
        if name.endswith(first)
        if name[:-1] + second in columns and name[:-1] + third not in columns
    ]
    return pairs[0] if len(pairs) == 1 else None


def find_time_column(header: Sequence[str]) -> str | None:
    """Returns the heading of the column with the typical delay or round-trip time, such as `avg`
    among `min`, `avg` and `rtt_stddev`; None if no column has times.

    Raises GraphError if two columns fit equally well.
    """
    ranks = [(rank, name) for name in header if (rank := _rank_time_heading(name)) is not None]
    best = [name for rank, name in ranks if rank == min(ranks)[0]]
    if best[1:]:
        raise GraphError(f"has {len(best)} columns of times, {' and '.join(best[:3])}; keep one")
    return best[0] if best else None


def _rank_time_heading(heading: str) -> int | None:
    """Ranks a heading as the column of typical delays: 0 is best, and a median beats a mean or a
    minimum. Returns None if it names no time."""
    if not heading or is_remark(heading) or _NO_TIME.search(heading):
        return None
    if _TIME.search(heading) and find_time_qualifiers(heading):
        return len(_STATISTICS) + 2
    words = [word for word in heading.split("_") if word not in MS]
    for rank, statistic in enumerate(_STATISTICS, 1):
        others = [word for word in words if not re.fullmatch(statistic, word)]
        if others != words and (others in ([], ["time"]) or _TIME.search(heading)):
            return rank
    if _TIME.search(heading):
        plain = all(_TIME.search(word) or word in _FILLERS for word in words)
        return 0 if plain else len(_STATISTICS)
    return len(_STATISTICS) + 1 if heading in ("ms", "time_ms") else None


def find_time_unit(heading: str, title: str) -> str | None:
    """Returns the unit of time that the heading names, or else the title; None if neither does."""
    # "Tom's US regions" names no unit.
    heading, title = (
        normalize_cell(re.sub(r"US|['\u2019]s", "", each)) for each in (heading, title)
    )
    words = [*heading.split("_"), *(word for word in title.split("_") if word not in ("s", "us"))]
    words = [word for word in words if word != "second"]  # as in "the second day"
    return "ms" if "ms" in heading.split("_") else next(filter(MS.get, words), None)


def find_time_kind(heading: str, title: str) -> str | None:
    """Returns "rtt" or "one_way" if the heading says so, or else the title; None if neither
    does."""
    kind = OF_PATHS.search(f"{normalize_heading(heading)} {normalize_cell(title)}")
    if kind is None:
        return None
    return "one_way" if kind[1] else "rtt"


def are_rows_senders(corner: str) -> bool | None:
    """Returns whether a matrix's rows are the senders, judged by its top left cell: False for
    `to \\ from`, and None if the cell is ambiguous."""
    corner = re.sub(r"(?i)\b([a-z]+)[ _-]to[ _-]\1", "", corner)  # "region to region"
    for part in re.split(r"[\\/]", corner):
        if part != corner and _AXIS.search(part):  # an axis belongs to the word beside it
            return are_rows_senders(part)
    sends = [word in FROM for word in normalize_cell(corner).split("_") if word in FROM | TO]
    if not sends:
        return True
    axis = _AXIS.search(corner)
    # In "from → to" the arrow is the packet's, and does not point at the columns.
    if axis and (len(sends) == 1 or axis[0] != "\u2192" or "\u2193" in corner):
        return sends[0] == bool(axis[1])
    return None if sends == [False] else sends[0]
