"""Keeps a setting's plain name when `Result.runs` and `cells` are merged, as in 0.6.0.

Both tables now have that column, so pandas adds suffixes. Scripts for 0.7.0 use the suffixed
columns, and may give one of them the plain name. The restored column then makes way for it.
"""

from contextlib import suppress
from typing import Any

import pandas as pd


class _AnyFrame(type):
    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, pd.DataFrame)  # `assert_frame_equal` compares the classes


class ResultFrame(pd.DataFrame, metaclass=_AnyFrame):
    _metadata = ["added_settings", "_restored"]  # noqa: RUF012 - copied to derived tables
    added_settings: tuple[str, ...] = ()
    _restored: tuple[str, ...] = ()
    _constructor = property(lambda _: ResultFrame)

    def __finalize__(self, other: Any, method: Any = None, **kwargs: Any) -> Any:
        if method == "concat":  # pandas 2 calls the tables `objs`
            first = (getattr(other, "input_objs", None) or other.objs)[0]
            self.added_settings = getattr(first, "added_settings", ())
        return super().__finalize__(other, method, **kwargs)  # type: ignore[misc]

    def __reduce__(self) -> Any:  # a pickle must load without the testbed
        plain: Any = pd.DataFrame(self)
        plain.attrs = self.attrs
        return pd.DataFrame, (), plain.__getstate__()

    def compare(self, other: Any, *args: Any, **kwargs: Any) -> Any:  # it needs equal classes
        return pd.DataFrame(self).compare(pd.DataFrame(other), *args, **kwargs)

    def insert(self, loc: int, column: Any, *args: Any, **kwargs: Any) -> None:
        if column in self._restored and column in self:
            del self[column]
        super().insert(loc, column, *args, **kwargs)

    def rename(self, *args: Any, **kwargs: Any) -> Any:
        renamed = super().rename(*args, **kwargs)
        table = self if renamed is None else renamed
        for name in self._restored:
            if [*table.columns].count(name) == 2:  # the restored column is the later one
                position = [*table.columns].index(name)
                own = table.iloc[:, position]
                del table[name]
                pd.DataFrame.insert(table, position, name, own)
        return renamed

    def merge(self, right: Any, *args: Any, **kwargs: Any) -> Any:
        with suppress(pd.errors.MergeError):  # a restored column may need a suffix that is taken
            return self._combine(pd.DataFrame.merge, right, *args, **kwargs)
        unrestored = self.drop(columns=[*self._restored], errors="ignore")
        return pd.DataFrame.merge(unrestored, right, *args, **kwargs)

    def join(self, other: Any, *args: Any, **kwargs: Any) -> Any:
        with suppress(ValueError):  # without suffixes, `join` rejects columns that both tables have
            return self._combine(pd.DataFrame.join, other, *args, **kwargs)
        theirs: Any = pd.concat(other if isinstance(other, list) else [other], axis=1)
        ours = _drop_added(self, theirs)
        return pd.DataFrame.join(ours, _drop_added(other, ours), *args, **kwargs)

    def _combine(self, method: Any, other: Any, /, *args: Any, **kwargs: Any) -> Any:
        combined = method(self, other, *args, **kwargs)
        combined.added_settings, combined._restored = self.added_settings, self._restored
        for name in (*self.added_settings, *getattr(other, "added_settings", ())):
            if name in self and name not in combined:
                with suppress(KeyError):  # it is a key or in two tables of runs, unlike in 0.6.0
                    tables = _drop_added(self, [name]), _drop_added(other, [name])
                    combined[name] = method(*tables, *args, **kwargs)[name].array
                    combined._restored += (name,)
        return combined


def _drop_added(table: Any, names: Any) -> Any:
    added = [name for name in getattr(table, "added_settings", ()) if name in names]
    return table.drop(columns=added, errors="ignore") if added else table
