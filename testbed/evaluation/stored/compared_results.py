"""Reads and names the stored results of a comparison, for the terminal and the browser."""

from collections.abc import Sequence
from pathlib import Path

from testbed.evaluation.effects.groups import Group
from testbed.evaluation.stored.result_tables import list_run_directories
from testbed.records import analysis_cache
from testbed.records.result_names import read_name
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables


def read_groups(paths: Sequence[Path]) -> tuple[Group, Group]:
    """Returns the runs of two results, each as a named `Group`. The names are those that the user
    gave to the results. If these are missing or equal, the folder names are added."""
    names = [*map(read_name, paths)]
    if not all(names) or names[0] == names[1]:
        names = [f"{read_name(p)} {p.parent.name}/{p.name}".lstrip() for p in paths]
    first, second = map(Group, names, map(read_result, paths))
    return first, second


def read_result(path: Path) -> RunTables:
    """Reads a result for `compare`. Raises `RunError` if it is unreadable, or if it comes from
    `testbed validate`. In that case, the message lists the experiments that can be compared
    instead."""
    try:
        return analysis_cache.load_tables(path)
    except RunError:
        if not (path / "manifest.json").is_file() or list_run_directories(path) == [path]:
            raise
    names = ", ".join(dict.fromkeys(each.parent.name for each in list_run_directories(path)))
    raise RunError(f"{path} is a validation; compare one of its experiments: {names}")
