"""Generates the points of a sweep, on a grid or at random, over any keys that `--set` accepts.

An axis is written KEY=VALUES. VALUES is a list `1,2,4`, a range `0..0.5`, or a range on a
logarithmic scale, `log:8..512`. For a grid, a range needs a number of points, `0..0.5/6`, which
includes both ends. Random points are a Latin hypercube (scipy.stats.qmc), so they cover each single
axis evenly, even if they are few.
"""

import itertools
import json
import math
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import scipy

from testbed import spelling
from testbed.errors import UsageError
from testbed.experiment import experiment_file, setting_values
from testbed.experiment.experiment_file import Document
from testbed.experiment.files import toml

Point = dict[str, Any]
"""A value for each key."""

_NUMBER = r"[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?"
_RANGE = re.compile(rf"(log:)?({_NUMBER})\.\.({_NUMBER})(?:/(\d+))?", re.IGNORECASE)

DIGITS = 6
"""Significant digits of a drawn number, so that one can type it again as it is shown."""

MOST = 100_000
"""The most trials of a sweep. More are probably a typing mistake."""


@dataclass(frozen=True, slots=True)
class Axis:
    """One key with its values, or with a range from `low` to `high`."""

    key: str
    values: tuple[Any, ...] = ()
    low: float = 0.0
    high: float = 0.0
    log: bool = False
    steps: int = 0
    """The number of points of a range in a grid; 0 if none was given."""
    whole: bool = False

    def size(self) -> int:
        """Returns the number of values that this axis has in a grid, before values that round to
        the same number are merged."""
        return len(self.values) or self.steps or 1

    def grid(self) -> list[Any]:
        """Returns the values that this axis has in a grid. Raises `UsageError` for a range without
        a number of points."""
        if self.values:
            return list(self.values)
        if not self.steps:
            random = spelling.choose_spelling("--random N", "random=...")
            raise UsageError(
                f"{_format_axis_name(self.key)}: give the number of points in the range, such as "
                f"{self.low:g}..{self.high:g}/5, or add {random}"
            )
        if self.log:
            points = np.geomspace(self.low, self.high, self.steps)
        else:
            points = np.linspace(self.low, self.high, self.steps)
        return list(dict.fromkeys(map(self._round_value, points)))

    def at(self, share: float) -> Any:
        """Returns the value at a position in [0, 1) along the axis."""
        if self.values:
            return self.values[int(share * len(self.values))]
        low, high = (self.low - 0.5, self.high + 0.5) if self.whole else (self.low, self.high)
        if self.log:
            low = max(low, self.low / 2)
            value = low * (high / low) ** share
        else:
            value = low + (high - low) * share
        return self._round_value(min(max(value, self.low), self.high))

    def _round_value(self, value: float) -> float | int:
        return round(value) if self.whole else float(f"{value:.{DIGITS}g}")


def parse_axes(texts: Sequence[str], tables: Document) -> list[Axis]:
    """Parses `--over` options into axes. `tables` is the experiment file, which gives the valid
    keys and their types."""
    given: dict[str, str] = {}
    for text in texts:
        key, equals, values = (part.strip() for part in text.partition("="))
        if not (key and equals and values):
            raise UsageError(f"{spelling.spell_option('over', text)}: write {_format_example()}")
        if key in given:
            raise UsageError(f"{_format_axis_name(key)}: given twice; give all its values at once")
        given[key] = values
    for kind in ("protocol", "topology"):  # these keys decide which others exist
        for key in (kind, f"grid.{kind}"):
            if key in given:
                tables.grid[kind] = list(_parse_value_list(given[key]))
    return [_parse_axis(key, values, tables) for key, values in given.items()]


def _parse_axis(key: str, text: str, tables: Document) -> Axis:
    kind = tables.kind(key)
    match = _RANGE.fullmatch(text)
    if match is None:
        return Axis(key, tuple(tables.read_percentages(key, [*_parse_value_list(text)])))
    log, low, high, steps = match.groups()
    axis = Axis(key, (), float(low), float(high), bool(log), int(steps or 0), kind is int)
    wrong = None
    if kind not in (int, float):
        wrong = f"{experiment_file.describe_type(kind)} cannot be given as a range; give a list"
    elif not axis.low < axis.high:
        wrong = "give the lower end first"
    elif log and axis.low <= 0:
        wrong = "a logarithmic range must begin above 0"
    elif steps and axis.steps < 2:
        wrong = "give 2 points or more"
    if wrong:
        raise UsageError(f"{spelling.spell_entry('over', key, text)}: {wrong}")
    return axis


def _format_axis_name(key: str) -> str:
    return spelling.choose_spelling(f"--over {key}", f'over["{key}"]')


def _format_example() -> str:
    return spelling.choose_spelling(
        "--over KEY=1,2,4 or KEY=0..0.5/6", 'over={"fan_out": [1, 2, 4]}'
    )


def _parse_value_list(text: str) -> tuple[Any, ...]:
    values = tuple(setting_values.as_list(setting_values.parse_value(text)))
    if not values:
        raise UsageError(f"{spelling.spell_entry('over', '...', text)}: name at least one value")
    return tuple(json.loads(each) for each in dict.fromkeys(map(json.dumps, values)))


def list_points(axes: Sequence[Axis], number: int | None, seed: int) -> list[Point]:
    """Returns a sweep's distinct points: the whole grid, or a `number` of random ones. Raises
    `UsageError` if there is no axis, or there are too many points."""
    if not axes:
        raise UsageError(f"sweep: no setting to vary; add one, {_format_example()}")
    keys = [axis.key for axis in axes]
    rows: Iterable[Iterable[Any]]
    size = math.prod(axis.size() for axis in axes) if number is None else number
    if size > MOST:
        raise UsageError(f"sweep: {size} trials are too many; choose at most {MOST}")
    if number is None:
        rows = itertools.product(*(axis.grid() for axis in axes))
    else:
        rows = _draw_random_points(axes, number, seed)
    candidates = [dict(zip(keys, row, strict=True)) for row in rows]
    return list({serialize_point(point): point for point in candidates}.values())


def _draw_random_points(axes: Sequence[Axis], number: int, seed: int) -> Iterable[list[Any]]:
    shares = scipy.stats.qmc.LatinHypercube(len(axes), seed=np.random.default_rng(seed)).random(
        number
    )
    for row in shares:
        yield [axis.at(float(share)) for axis, share in zip(axes, row, strict=True)]


def serialize_point(point: Point) -> str:
    """Returns a point as JSON text. Equal points have the same text."""
    return json.dumps(point, sort_keys=True)


def format_settings(point: Point) -> list[str]:
    """Returns a point as `KEY=VALUE` texts for `--set`."""
    settings = []
    for key, value in point.items():
        is_bare = isinstance(value, str) and "," not in value
        settings.append(f"{key}={value if is_bare else toml.format_value(value)}")
    return settings
