"""Lists the plug-ins of each kind for `testbed list`, by reading their files without running them.

Only protocols and topologies are loaded, to show the domains and defaults of their options.
"""

import ast
import re
import tomllib
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from operator import itemgetter
from pathlib import Path
from typing import Any

from agents.options import OptionInfo, suggest_names
from testbed.errors import UsageError
from testbed.experiment import plugin_modules
from testbed.experiment.expect.metric_traits import PERCENTILES
lazy from agents import registry
lazy from agents.options import describe
lazy from testbed.experiment.programs import catalog as programs
lazy from topologies import catalog

_TESTBED = Path(__file__).parents[1]
FOLDERS = {
    "experiments": _TESTBED / "experiment" / "shipped",
    "metrics": _TESTBED / "analysis" / "metrics",
}
KEYS = ("id", "name")
"""The fields by which a claim may be named on the command line."""
_METRIC_TEXTS = ("kind", "head", "shown_as", "words")
"""The arguments of `@metric` by which a typed claim is read."""


def list_entries(kind: str) -> list[dict[str, Any]]:
    """Returns the plug-ins of a kind, sorted: name, first sentence, and options if there are
    any."""
    if kind == "protocols":
        return [_describe_protocol(name) for name in _list_protocols()]
    if kind == "programs":
        return [_describe_program(name) for name in _list_programs()]
    if kind == "topologies":
        return [_describe_topology(name) for name in _list_topologies()]
    if kind == "experiments":
        return [_describe_experiment(path) for path in sorted(FOLDERS[kind].glob("*.toml"))]
    if kind == "claims":
        return sorted(
            map(_describe_claim, plugin_modules.find_files(kind).values()),
            key=lambda claim: _make_claim_sort_key(claim["id"]),
        )
    if kind == "metrics":
        listed = (
            metric for path in FOLDERS[kind].glob("*.py") for metric in _describe_metrics(path)
        )
        return sorted([*listed, *_describe_percentiles()], key=itemgetter("name"))
    return [
        {"name": path.stem, "about": read_first_sentence(path)}
        for path in plugin_modules.find_files(kind).values()
    ]


def check_claims(names: Sequence[str], *, checks: bool = True) -> tuple[str, ...]:
    """Returns the ids of the claims that are named as `C1`, `c1` or by their file's name. Raises
    `UsageError` for an unknown one.

    Without names, it returns all ids except `limits`, which runs only if it is named. If `checks`
    is false, it then returns only the lecture's numbered claims.
    """
    listed = [
        {"name": path.stem, "id": _read_claim_id(path)}
        for path in plugin_modules.find_files("claims").values()
    ]
    listed.sort(key=lambda claim: _make_claim_sort_key(claim["id"]))
    known = {str(entry[key]).casefold(): str(entry["id"]) for entry in listed for key in KEYS}
    for name in names:
        if name.casefold() not in known:
            guess, _, _ = suggest_names(name, [e[key] for e in listed for key in KEYS]).rpartition(
                "available:"
            )
            ids = ", ".join(entry["id"] for entry in listed)
            raise UsageError(f"unknown claim {name}; {guess}available: {ids}")
    numbered = [entry["id"] for entry in listed if checks or entry["id"][1:].isdigit()]
    numbered = [name for name in numbered if name != "limits"]
    chosen = [known[name.casefold()] for name in names] or numbered
    return tuple(dict.fromkeys(chosen))


def read_first_sentence(path: Path) -> str:
    """Returns the first sentence of the docstring of a Python file."""
    return _extract_summary(_parse_module(path))


def read_plot_title(name: str) -> str:
    """Returns the `TITLE` of a plot. Importing the plot would also import matplotlib."""
    values = _find_assignments(_parse_module(plugin_modules.find_files("plots")[name]))
    return str(ast.literal_eval(values["TITLE"]))


def _find_assignments(file: ast.Module) -> dict[str, ast.expr]:
    """Returns the expression that a file assigns to each of its global names."""
    return {
        ast.unparse(line.targets[0]): line.value
        for line in file.body
        if isinstance(line, ast.Assign)
    }


def _parse_module(path: Path) -> ast.Module:
    return _parse_module_cached(path, path.stat().st_mtime_ns)


@cache
def _parse_module_cached(path: Path, changed_ns: int) -> ast.Module:
    try:
        return ast.parse(path.read_bytes())
    except SyntaxError as error:
        raise UsageError(f"{path}, line {error.lineno}: {error.msg}; correct the file") from error


def _extract_summary(code: ast.Module | ast.FunctionDef) -> str:
    """Returns the first line of a docstring, continued to the end of its sentence."""
    first, _, rest = (ast.get_docstring(code) or "").partition("\n\n")[0].partition("\n")
    if not first.endswith("."):
        first = f"{first} {rest.replace(chr(10), ' ').partition('. ')[0]}"
    return first.strip().rstrip(".")


def _list_protocols() -> list[str]:
    return registry.names()


def _describe_protocol(name: str) -> dict[str, Any]:
    plugin = registry.load(name)
    return {
        "name": name,
        "about": read_first_sentence(plugin.path),
        "options": _describe_options(describe(plugin.protocol.Options)),
    }


def _list_programs() -> list[str]:
    return programs.names()


def _describe_program(name: str) -> dict[str, Any]:
    program = programs.find(name)
    assert program is not None
    options = _describe_options(describe(programs.load(name).protocol.Options))
    about = {"name": name, "about": f"{program.about} ({program.package})"}
    return {**about, **({"options": options} if options else {})}


def _list_topologies() -> list[str]:
    return catalog.names()


def _describe_topology(name: str) -> dict[str, Any]:
    return {
        "name": name,
        "about": read_first_sentence(catalog.FOLDER / f"{name}.py"),
        "options": _describe_options(catalog.arguments(name)),
    }


def _describe_options(infos: Iterable[OptionInfo]) -> list[dict[str, Any]]:
    return [
        {
            "name": info.name,
            "default": info.default,
            "unit": info.unit,
            "domain": info.domain,
            "help": info.help,
        }
        for info in infos
    ]


def _describe_metrics(path: Path) -> Iterator[dict[str, Any]]:
    """Yields an entry for each `@metric` function of a file, and for the file itself if it defines
    `UNIT`."""
    file = _parse_module(path)
    values = _find_assignments(file)
    if "UNIT" in values and not path.stem.startswith("_"):
        unit, of = (ast.literal_eval(values[name]) for name in ("UNIT", "OF"))
        yield {"name": path.stem, "about": _extract_summary(file), "unit": unit, "of": of}
    for function in (line for line in file.body if isinstance(line, ast.FunctionDef)):
        for call in function.decorator_list:
            if isinstance(call, ast.Call) and ast.unparse(call.func) == "metric":
                given = {
                    str(each.arg): ast.literal_eval(each.value)
                    for each in call.keywords
                    if each.arg in ("unit", "of", "traced")
                    or (each.arg in _METRIC_TEXTS and isinstance(each.value, ast.Constant))
                }
                yield {
                    "name": function.name,
                    "about": _extract_summary(function),
                    "of": "run",
                    **given,
                }


def _describe_percentiles() -> Iterator[dict[str, Any]]:
    for name in PERCENTILES:
        yield {
            "name": name,
            "about": f"{name[1:]}th percentile of the latencies of all deliveries in all runs",
            "of": "cell",
            "unit": "seconds",
            "head": f"{name} ms",
            "shown_as": "ms",
            "words": f"{name} latency",
        }


def _describe_claim(path: Path) -> dict[str, Any]:
    """Returns a claim's name, id and title, from the first sentence of its file. Importing it would
    take a second."""
    about = read_first_sentence(path)
    return {"name": path.stem, "id": about.partition(":")[0], "about": about}


def _read_claim_id(path: Path) -> str:
    """Returns the id of a claim, such as C1. Most files begin with it, and need not be parsed."""
    match = re.match(rb'"""(\w+):', path.read_bytes())
    return match[1].decode() if match else str(_describe_claim(path)["id"])


def _make_claim_sort_key(claim: str) -> tuple[int, str]:
    return len(claim), claim  # C2 before C11


def _describe_experiment(path: Path) -> dict[str, Any]:
    head = tomllib.loads(path.read_text(encoding="utf-8")).get("experiment", {})
    return {
        "name": path.stem,
        "about": head.get("description", ""),
        "claims": head.get("claims", []),
    }
