"""Reads link profiles ("weather"): CSV or TOML files that change the impairments of links over
time.

    time_s,link,delay_ms,loss_ratio          [[at]]
    0,core,20,0.01                           time_s = 0
    2.5,core,80,                             link = "core"
    4,access_up,,0.2                         delay_ms = 20

A row names a time since the fault began, some links, and new values for their impairments (see
`topologies.links.impairments`). An empty field does not change the value, and `none` removes a
rate, a queue's limit or bursts. `access` stands for the links between hosts and their routers,
`core` for the links between routers, both in both directions. `_up` means only the direction from
the hosts to the core, `_down` only the other one. A single port is "h3" (into the host), "h3>" (out
of it) or "r1>r0". Packets that are on a link when it changes are not affected. A field whose name
says note, comment, remark or description is ignored.
"""

import math
import re
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import Any

from agents.options import suggest_names
from testbed.errors import Notice, UsageError
from testbed.experiment.files import spreadsheet, text, toml
from topologies.formats.column_headings import is_remark
from topologies.graph import Graph, router_port
from topologies.links.impairments import FIELDS, Impairment, parse_field_value
from topologies.links.precedence import Layer, combine, make_layer
from topologies.model.errors import GraphError

NEEDED = ("time_s", "link")
"""The fields that each row must have."""

MOST_ROWS = 100_000
"""A day with one row a second, or three hours with ten. They take four seconds to read and check,
and 90 MB."""

_ROW = {".csv": r'\n"?(\w)', ".toml": r"(t)ime_s *="}
"""Finds the rows of a file as it is usually written."""

CLASSES = ("access", "access_up", "access_down", "core", "core_up", "core_down")


@dataclass(frozen=True, slots=True)
class Row:
    """A change of some links at one time."""

    time_s: float
    """Since the fault began."""
    link: str
    fields: tuple[tuple[str, Any], ...]
    """Fields of `Impairment` with their new values."""
    added_loss: tuple[float, float] = (0.0, 0.0)
    """In a profile's first row: the experiment's loss into hosts, and on all other ports."""

    def __str__(self) -> str:
        return f"weather at {self.time_s:g} s, {self.link}"


def load(where: str, path: Path) -> tuple[Row, ...]:
    """Reads a weather profile, and returns its rows in the order of time. Raises `UsageError`,
    which names the row."""
    kind = text.unpacked_name(path).suffix.lower()
    if kind not in _READERS:
        raise UsageError(f"{where}: profile {path}: give a .csv or a .toml file")
    try:
        source = text.read(path)
        _check_row_count(len(re.findall(_ROW[kind], source.lstrip())))  # parsing takes far longer
        tables = _READERS[kind](source)
        _check_row_count(len(tables))
    except OSError as error:
        reason = error.strerror
        raise UsageError(f"{where}: profile {path}: {reason}; is this the right file?") from error
    except ValueError as error:
        raise UsageError(f"{where}: profile {path}: {error}") from error
    if not tables:
        raise UsageError(f"{where}: profile {path}: has no rows; see docs/guides/faults.md")
    rows = [_parse_row(f"{where}: {path.name}, row {number}", each) for number, each in tables]
    return tuple(sorted(rows, key=lambda row: row.time_s))


def _check_row_count(rows: int) -> None:
    if rows > MOST_ROWS:
        raise ValueError(
            f"{rows:,} rows; the limit is {MOST_ROWS:,}; remove the rows after the end of the run"
        )


def _parse_toml_rows(source: str) -> list[tuple[int, Any]]:
    try:
        tables = toml.loads(source)
    except ValueError as error:
        raise ValueError(f"{error}; is this the right file?") from error
    for name in tables:
        if name != "at":
            raise ValueError(f"{name}: unknown; write each row below [[at]]")
    rows = tables.get("at", [])
    if not isinstance(rows, list):
        raise ValueError("at: is not a list of tables; write each row below [[at]]")
    return [*enumerate(rows, 1)]


_READERS: dict[str, Callable[[str], list[tuple[int, Any]]]] = {
    ".csv": lambda source: spreadsheet.parse(source, NEEDED),
    ".toml": _parse_toml_rows,
}


def _parse_row(where: str, table: Any) -> Row:
    if not isinstance(table, dict):
        raise UsageError(f"{where}: {table!r} is not a table; write [[at]] above it")
    given = {name: value for name, value in table.items() if value != "" and not is_remark(name)}
    for name in NEEDED:
        if name not in given:
            other = next(
                (f", and {each!r} is unknown" for each in given if each not in (*NEEDED, *FIELDS)),
                "",
            )
            raise UsageError(f"{where}: {name} is missing{other}; add it")
    when = given.pop("time_s")
    try:
        time_s = math.nan if isinstance(when, bool) else float(when)
    except TypeError, ValueError:
        time_s = math.nan
    if not 0 <= time_s < math.inf:
        raise UsageError(f"{where}: time_s = {when!r}: give a non-negative number of seconds")
    link = str(given.pop("link")).strip()
    if not link.isprintable():  # errors quote it, and have one line
        raise UsageError(f"{where}: link = {link!r}: give access, core, or a port like h1 or r1>r0")
    for name, value in given.items():
        if name not in FIELDS and not re.search(r"^[\d.]", str(value)):
            raise UsageError(
                f"{where}: unknown impairment {name!r}; {suggest_names(name, FIELDS)}; if it holds "
                "remarks, rename it to note"
            )
    try:
        fields = {
            name: parse_field_value(name, str(value).strip()) for name, value in given.items()
        }
    except GraphError as error:
        raise UsageError(f"{where}: {error}") from error
    if not fields:
        raise UsageError(f"{where}: changes nothing; add a field such as delay_ms")
    return Row(time_s, link, tuple(fields.items()))


def with_added_loss(rows: tuple[Row, ...], loss_ratio: float, per_link: bool) -> tuple[Row, ...]:
    """Returns the rows with the cell's `loss_ratio` attached, which adds to any loss that they set.
    It acts on every link if `per_link`, and otherwise only into hosts."""
    return (replace(rows[0], added_loss=(loss_ratio, loss_ratio * per_link)), *rows[1:])


def map_port_impairments(graph: Graph) -> dict[str, Impairment]:
    """Returns the impairment of each direction of each link, by port name: "h3", "h3>" or
    "r1>r0"."""
    by_port: dict[str, Impairment] = {}
    for host in graph.hosts:
        by_port[host.name], by_port[f"{host.name}>"] = host.receive, host.send
    for link in graph.links:
        by_port[f"{link.upper}>{link.lower}"] = link.down
        by_port[f"{link.lower}>{link.upper}"] = link.up
    return by_port


def list_link_ports(graph: Graph, link: str) -> list[str]:
    """Returns the ports that a row's `link` stands for. Raises `UsageError`."""
    if link in map_port_impairments(graph):
        return [link]
    if link not in CLASSES:
        raise UsageError(
            f"no link {link!r}; {suggest_names(link, CLASSES)}, or a port like h1, h1> or r1>r0"
        )
    kind, _, direction = link.partition("_")
    names: list[str] = []
    if kind == "access":
        names += [host.name for host in graph.hosts if direction != "up"]
        names += [f"{host.name}>" for host in graph.hosts if direction != "down"]
    else:
        names += [f"{each.upper}>{each.lower}" for each in graph.links if direction != "up"]
        names += [f"{each.lower}>{each.upper}" for each in graph.links if direction != "down"]
    return names


@dataclass(slots=True)
class _Alike:
    """Ports that had the same impairments at first and always change together. Their state is
    stored once."""

    names: list[str]
    at_first: Impairment
    added_loss: float
    own: Layer
    """`at_first` without the added loss."""
    values: dict[str, Any] = field(default_factory=dict)
    """The fields that the rows so far have set."""
    now: Impairment | None = None
    """None until a row changes them."""


class Weather:
    """The impairments of a network's links, as the rows of one file change them.

    Raises `UsageError` for a row whose link does not exist.
    """

    def __init__(self, graph: Graph, rows: Sequence[Row]) -> None:
        self._rows = rows
        self.overridden: set[str] = set()
        """A line for each value of the links that rows have replaced."""
        links: dict[str, list[str]] = {}
        for row in {row.link: row for row in reversed(rows)}.values():  # the first row of each link
            try:
                for name in list_link_ports(graph, row.link):
                    links.setdefault(name, []).append(row.link)
            except UsageError as error:
                raise UsageError(f"{row}: {error}") from error
        alike: dict[tuple[Impairment, float, tuple[str, ...]], _Alike] = {}
        self._of_link: dict[str, list[_Alike]] = {row.link: [] for row in rows}
        at_first = map_port_impairments(graph)
        for name, link_rows in links.items():
            # A link that the topology keeps perfect has no added loss.
            added_loss = rows[0].added_loss[">" in name] * bool(at_first[name].loss_ratio)
            key = at_first[name], added_loss, tuple(link_rows)
            if key not in alike:
                alike[key] = _Alike(
                    [], at_first[name], added_loss, make_layer("the link's own value", *key[:2])
                )
                for link in link_rows:
                    self._of_link[link].append(alike[key])
            alike[key].names.append(name)
        self._alike = [*alike.values()]

    def take(self, number: int) -> dict[str, Impairment]:
        """Applies the row with index `number`, and returns the new impairment of each port that it
        changes. Raises `UsageError`."""
        return {name: now for names, now in self._apply_row(self._rows[number]) for name in names}

    def end(self) -> dict[str, Impairment]:
        """Ends the weather. Returns the original impairments of all ports that were changed."""
        changed = [each for each in self._alike if each.now is not None]
        for each in changed:
            each.now, each.values = None, {}
        return {name: each.at_first for each in changed for name in each.names}

    def courses(self) -> Iterator[tuple[list[str], tuple[Impairment, ...]]]:
        """Yields the names of each group of ports that change together, with all impairments that
        the group goes through."""
        by_group: dict[int, dict[Impairment, None]] = {id(each): {} for each in self._alike}
        for row in self._rows:
            self._apply_row(row)
            for each in self._of_link[row.link]:
                assert each.now is not None
                by_group[id(each)][each.now] = None
        self.end()
        yield from ((each.names, tuple(by_group[id(each)])) for each in self._alike)

    def _apply_row(self, row: Row) -> list[tuple[list[str], Impairment]]:
        changed = []
        for each in self._of_link[row.link]:
            each.values.update(row.fields)
            try:
                now, overrides = combine(
                    [each.own, Layer("the weather fault", each.values)], each.added_loss
                )
            except GraphError as error:
                raise UsageError(f"{row}: {error}") from error
            each.now = now
            self.overridden.update(overrides)
            changed.append((each.names, now))
        return changed


def check(graph: Graph, traces: Mapping[int, Sequence[Row]]) -> None:
    """Raises `UsageError` for rows that do not fit a network, and if two files change the same
    port.

    `traces` are the rows of each file of one run, by the number of its fault. Each row changes the
    state after the earlier rows of its own file. So it would undo the changes of another file, and
    the order of the files would decide whether the values fit together.
    """
    owners: dict[str, int] = {}
    for number, rows in traces.items():
        try:
            changed = collect_port_states(graph, [rows])
        except UsageError as error:
            raise UsageError(f"[[faults]] number {number}, {error}") from error
        for override in sorted(_trace_weather(graph, tuple(rows))[1]):
            warnings.warn(f"{graph.name}: {override}", Notice, stacklevel=1)
        for name in changed:
            other = owners.setdefault(name, number)
            if other != number:
                raise UsageError(
                    f"[[faults]] numbers {other} and {number}: both profiles change {name}; merge "
                    "them into one profile"
                )


def collect_port_states(
    graph: Graph, traces: Iterable[Sequence[Row]]
) -> dict[str, tuple[Impairment, ...]]:
    """Returns all impairments that the weather gives each port, so that the ports can be shaped
    from the start.

    Ports that change together share one tuple.
    """
    by_port: dict[str, tuple[Impairment, ...]] = {}
    # The cells of a network mostly have the same weather.
    for rows in dict.fromkeys(map(tuple, traces)):
        for names, course in _trace_weather(graph, rows)[0]:
            for name in names:
                before = by_port.get(name)
                by_port[name] = tuple(dict.fromkeys((*before, *course))) if before else course
    return by_port


@lru_cache(maxsize=4)
def _trace_weather(
    graph: Graph, rows: tuple[Row, ...]
) -> tuple[list[tuple[list[str], tuple[Impairment, ...]]], set[str]]:
    """Returns the impairments that each group of ports goes through, and the notices of overridden
    values. Cached, because each cell of a network calls it, and a day of weather takes seconds."""
    weather = Weather(graph, rows)
    return [*weather.courses()], weather.overridden


def key_by_router_port[T](graph: Graph, changes: Mapping[str, T]) -> dict[tuple[str, str], T]:
    """Returns the changes keyed by (router, direction), as traffic shaping names ports: `h1>`
    becomes ("r1", "p0 in")."""
    hosts = {host.name: host for host in graph.hosts}
    by_place = {}
    for name, change in changes.items():
        here, arrow, there = name.partition(">")
        if there:
            by_place[here, graph.link(here, there).device(here)] = change
        else:
            direction = router_port(hosts[here]) + (" in" if arrow else "")
            by_place[graph.router_of(hosts[here]).name, direction] = change
    return by_place
