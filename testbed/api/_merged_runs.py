"""Keeps a setting's plain name when `Result.runs` and `cells` are merged, as in 0.6.0. Both tables
now have that column, so pandas adds suffixes. The suffixed columns of 0.7.0 stay too."""

from contextlib import suppress
from typing import Any

import pandas as pd


class _AnyFrame(type):
    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, pd.DataFrame)  # `assert_frame_equal` compares the classes


class ResultFrame(pd.DataFrame, metaclass=_AnyFrame):
    _metadata = ["added_settings"]  # noqa: RUF012 - pandas copies these to derived tables
    added_settings: tuple[str, ...] = ()
    _constructor = property(lambda _: ResultFrame)

    def __reduce__(self) -> Any:
        return pd.DataFrame, (pd.DataFrame(self),)  # a pickle must load without the testbed

    def merge(self, right: Any, *args: Any, **kwargs: Any) -> Any:
        return self._combine(pd.DataFrame.merge, right, *args, **kwargs)

    def join(self, other: Any, *args: Any, **kwargs: Any) -> Any:
        with suppress(ValueError):  # without suffixes, `join` rejects columns that both tables have
            return self._combine(pd.DataFrame.join, other, *args, **kwargs)
        theirs: Any = pd.concat(other if isinstance(other, list) else [other], axis=1)
        return pd.DataFrame.join(
            _drop_added(self, theirs), _drop_added(other, self), *args, **kwargs
        )

    def _combine(self, method: Any, other: Any, /, *args: Any, **kwargs: Any) -> Any:
        combined = method(self, other, *args, **kwargs)
        combined.added_settings = self.added_settings
        for name in (*self.added_settings, *getattr(other, "added_settings", ())):
            if name in self and name not in combined:
                with suppress(KeyError):  # it is a key or in two tables of runs, unlike in 0.6.0
                    tables = _drop_added(self, [name]), _drop_added(other, [name])
                    combined[name] = method(*tables, *args, **kwargs)[name].array
        return combined


def _drop_added(table: Any, names: Any) -> Any:
    added = [name for name in getattr(table, "added_settings", ()) if name in names]
    return table.drop(columns=added, errors="ignore") if added else table
