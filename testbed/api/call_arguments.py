"""Converts the arguments of the Python functions for `testbed.runner.tasks`, and rewords errors so
that they name Python arguments.

Settings become strings `key=value`, and objects become files: the form in which a validation stores
its request, and in which a sweep reads ranges.
"""

import copy
import importlib
import os
import random
import re
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from numbers import Integral, Real
from pathlib import Path
from typing import Any

from agents.api import Protocol
from agents.options import OptionError, suggest_names
from testbed import spelling
from testbed.api import class_source
from testbed.errors import TestbedError, UsageError
from testbed.experiment import experiment_file, file_reader, loader, plugin_index
from testbed.experiment.expect import metric_names
from testbed.experiment.files import text, toml
from testbed.experiment.users_names import selects_protocol_or_topology
from testbed.records import run_directory, schema_checks
from testbed.runner.seeded_loading import choose_seed
from testbed.runner.workers import lost_interrupts, plugin_exit
from topologies import catalog
from topologies.file_reader_hook import use_seed
from topologies.graph import GraphError
lazy from testbed import claims as claim_registry
lazy from testbed.emulator import topology_files
lazy from testbed.experiment.files import networks
lazy from topologies.formats import networkx_graph

_PHRASES = {
    "(--set run.round_s=...)": "(round_s=...)",
    "(--set clock=skip)": '(clock="skip")',
    "(--set run.interval_s=...)": "(interval_s=...)",
    "runs than --quick": 'runs than variant="quick"',
    "Without --quick, more": 'Without variant="quick", more',
    "With --full, more": 'With variant="full", more',
    "a metric that --y names": "a metric that y names",
    "`--set topology=ring`": 'topology="ring"',
    "as `testbed run latency --protocol serf`": 'as testbed.run("latency", protocols="serf")',
    "`testbed run membership`": 'testbed.run("membership")',
    "`testbed run news_check`": 'testbed.run("news_check")',
    "`testbed run` to test your": "testbed.run to test your",
    "`testbed validate`": "testbed.validate",
    "give true or false (": "give True or False (",
}
"""Phrases that are fixed before their reader is known, in constants or in stored results."""

_CLASS_FILE = re.compile(rf"/.*?/{re.escape(class_source.FOLDER)}/\w+/(\w+)\.py")
"""From the first slash of a message to the end of a file that was written for a class."""

_NO_SETTINGS = {
    "quick": 'write variant="quick"',
    "full": 'write variant="full"',
    "faults": (
        'define [[faults]] in an experiment file; use a key such as "faults.0.share" to change one'
    ),
    "pcap": "only testbed.run captures packets",
    "engine": "only testbed.simulate has engines",
}
"""Keywords that users may take for settings, each with its remedy."""

_YIELDING_KEYWORDS: dict[str, Callable[[Any], dict[str, Any]]] = {
    "metrics": lambda value: {"metrics": metric_names.parse_names(check_strings("metrics", value))},
    "expect": lambda value: {"expect": check_strings("expect", value)},
    "name": lambda value: {"result_name": _check_result_name(value)},
}
"""Keywords that yield to a user's option of the same name. Each has the
function that converts its value into an argument for `tasks`."""


def reword_for_python(message: str) -> str:
    """Returns a message with Python's spelling of `_PHRASES`, and with the name of a class in place
    of the file that was written for it."""
    for phrase, words in _PHRASES.items():
        message = message.replace(phrase, words)
    return _CLASS_FILE.sub(_replace_file_by_class, message)


def _replace_file_by_class(found: re.Match[str]) -> str:
    """Returns the matched text with the class's name in place of its file's path. A path may have
    spaces, so only the disk tells where it begins."""
    words = found[0]
    for slash in re.finditer("/", words):
        if os.path.isfile(words[slash.start() :]):
            return words[: slash.start()] + found[1]
    return words


def _import_rich() -> None:
    """Imports rich, and restores the state of `random`, from which that import draws."""
    state = random.getstate()
    importlib.import_module("rich.style")
    random.setstate(state)


_import_rich()


@contextmanager
def reword_errors() -> Iterator[None]:
    """Rewords the body's errors and warnings for a caller in Python. An error that the user can
    correct loses its traceback, which is long and says nothing."""
    show = warnings.showwarning

    def show_reworded(message: Warning | str, category: type[Warning], *place: Any) -> None:
        if category.__module__ == TestbedError.__module__:
            words = reword_for_python(str(message)).removeprefix("warning: ")
            message, place = category(words), ("testbed", 0, None, "")
        show(message, category, *place)

    warnings.showwarning = show_reworded  # type: ignore[assignment]
    try:
        with (
            spelling.in_python(),
            plugin_exit.convert_exit_to_error(),
            lost_interrupts.reraise_lost_interrupts(),
        ):
            yield
    except (TestbedError, OptionError, GraphError, KeyboardInterrupt) as error:
        notes = [note for note in getattr(error, "__notes__", ()) if "Traceback" not in note]
        # A new object, because contextlib would give the old one its traceback back.
        ours = isinstance(error, TestbedError | KeyboardInterrupt)
        new = copy.copy(error) if ours else UsageError(str(error))
        new.args = tuple(reword_for_python(str(each)) for each in new.args)
        new.__notes__ = [*map(reword_for_python, notes)]
        raise new from None
    finally:
        warnings.showwarning = show


def make_argument_error(name: str, value: Any, remedy: str) -> UsageError:
    """Returns the `UsageError` for an argument with a wrong type or value."""
    shown = " ".join(repr(value).split())
    if len(shown) > 60:
        shown = f"<a {type(value).__name__}>"
    return UsageError(f"{name}={shown}: {remedy}")


def check_flag(name: str, value: Any) -> bool:
    value = _to_builtin(value)
    if not isinstance(value, bool | Integral):
        raise make_argument_error(name, value, "give True or False")
    return bool(value)


def check_integer(name: str, value: Any, low: int | None = None) -> int | None:
    """Returns the value as an int, or None for None. Raises `UsageError` unless it is a whole
    number of at least `low`."""
    if value is None:
        return None
    number = isinstance(value, Integral) and not isinstance(value, bool)
    if not number or (low is not None and int(value) < low):
        raise make_argument_error(
            name, value, f"give a whole number{'' if low is None else f' of at least {low}'}"
        )
    return int(value)


def check_choice(name: str, value: Any, known: Iterable[str]) -> str:
    if not isinstance(value, str) or value not in known:
        raise make_argument_error(name, value, suggest_names(str(value), known))
    return value


def check_path(name: str, value: Any) -> Path:
    if not isinstance(value, str | os.PathLike) or "\0" in str(value):
        raise make_argument_error(name, value, "give a path")
    return text.user_path(os.fspath(value))


def check_name_or_path(name: str, value: Any, remedy: str = "give a name or a path") -> str:
    """Returns a name or a path as the command line writes it: `mine` is a name, and `./mine` a
    path."""
    if isinstance(value, os.PathLike):
        return os.path.join(".", check_path(name, value))
    if not isinstance(value, str) or "\0" in value:
        raise make_argument_error(name, value, remedy)
    return value


def _check_result_name(value: Any) -> str | None:
    if not isinstance(value, str | None):
        raise make_argument_error("name", value, 'give a string such as "before"')
    return value


def to_list(value: Any) -> list[Any]:
    """Returns a list for a collection, a list of one for a single value, and [] for None."""
    value = _to_builtin(value)
    return [] if value is None else value if isinstance(value, list) else [value]


def check_strings(name: str, value: Any) -> list[str]:
    values = to_list(value)
    if not all(isinstance(each, str) for each in values):
        raise make_argument_error(name, value, "give a string, or a list of strings")
    return values


def _to_builtin(value: Any) -> Any:
    """Converts NumPy's values to Python's, and sets, tuples, ranges, arrays and generators to
    lists."""
    if isinstance(value, type):
        return value
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, set | frozenset):
        return sorted(value, key=None if all(isinstance(each, Real) for each in value) else str)
    if isinstance(value, range) and value[_MOST_VALUES:]:
        raise UsageError(f"{value}: give at most {_MOST_VALUES:,} values")
    listed = isinstance(value, tuple | range | Iterator | type({}.keys()) | type({}.values()))
    return list(value) if listed else value


_MOST_VALUES = 100_000
"""Of one setting; as many as a sweep may have trials."""


def _find_load_error(asked: dict[str, Any], settings: Sequence[str]) -> str:
    """Returns why the experiment is refused with these settings, or "" if it loads."""
    changed: dict[str, Any] = asked | {"settings": settings}
    try:
        with warnings.catch_warnings(action="ignore"):  # the real call repeats them
            loader.load(**changed, reread=False)
    except UsageError as error:
        return str(error)
    return ""


class Arguments:
    """Converts the protocols, topologies and settings of one call."""

    def __init__(
        self, results: Any, seed: int | None = None, *, resume: bool = False, extend: Any = None
    ) -> None:
        self.results = check_path("results", results)
        self.extend: str | None = None
        self._unknown_run = _to_builtin(extend)
        """A value of `extend` that names no stored run, so it may be meant for a user's option."""
        with suppress(UsageError):
            if stored := self.convert_stored_run("extend", extend):
                run_directory.find(stored, self.results)
                self.extend, self._unknown_run = stored, None
        self.seed = choose_seed(seed, continues=check_flag("resume", resume) or bool(self.extend))
        """It is chosen here, because the class of a Topo may draw from it."""
        self._classes: dict[str, str] = {}
        """The file of each class, by its name."""
        self._graphs: dict[str, bytes] = {}
        """The file of each networkx graph or Topo, by its name."""
        self._keys: list[str] = []
        """The settings that were given."""

    def convert_experiment(
        self,
        name: Any,
        variant: Any,
        settings: Any,
        protocols: Any,
        repeats: Any,
        keywords: Mapping[str, Any],
    ) -> dict[str, Any]:
        """Converts a call's arguments into the arguments of `testbed.experiment.load`."""
        name = check_name_or_path(
            "experiment", name, 'give a name such as "latency", or a TOML file'
        )
        variant = check_choice("variant", variant, experiment_file.VARIANTS)
        keywords = dict(keywords)
        if "protocol" in keywords:
            if to_list(protocols):
                raise UsageError("protocol and protocols: give only one of them")
            protocols = keywords.pop("protocol")
        if not isinstance(_to_builtin(repeats), int | None):  # one for each size or protocol
            keywords["repeats"], repeats = repeats, None
        files = [self.convert_protocol(each, "protocols") for each in to_list(protocols)]
        lines = self.convert_settings(settings, keywords)
        return {
            "name": name,
            "variant": variant,
            "protocols": [*dict.fromkeys(files)],
            "settings": lines,
            "repeats": check_integer("repeats", repeats),
        }

    def add_yielding_keywords(
        self, asked: dict[str, Any], over: Sequence[str] = (), **keywords: Any
    ) -> dict[str, Any]:
        """Returns `asked`, the result of `convert_experiment`, with the `_YIELDING_KEYWORDS`. Each
        becomes a setting instead if it means an option of the user, and so does an `extend` that
        names no stored run. `over` are the axes of a sweep."""
        if self._unknown_run is not None:
            if own := self._with_users_option(asked, over, "extend", self._unknown_run):
                asked = own
            else:  # the extension says what is wrong with the run
                self.extend = self.convert_stored_run("extend", self._unknown_run)
        for name, value in keywords.items():
            value = _to_builtin(value)
            own = self._with_users_option(asked, over, name, value) if to_list(value) else None
            asked = own or asked | _YIELDING_KEYWORDS[name](value)
        return asked

    def _with_users_option(
        self, asked: dict[str, Any], over: Sequence[str], name: str, value: Any
    ) -> dict[str, Any] | None:
        """Returns the arguments with a keyword as a setting, by the rule of `UsersNames`. None if
        the user has no such option, has set it in another way, or if it refuses the value."""
        keys = (line.partition("=")[0].strip() for line in (*asked["settings"], *over))
        if name in (key.rpartition(".")[2] for key in keys):
            return None
        owners = [*filter(selects_protocol_or_topology, over)]
        with suppress(UsageError, OptionError, GraphError), use_seed(self._find_network_seed()):
            loader.forget_files()
            settings = [*asked["settings"], *owners]
            tables = file_reader.read(asked["name"], asked["variant"], asked["protocols"], settings)
            tables.grid["protocol"] = asked["protocols"] or tables.names("protocol")
            if name in (names := tables.find_users_names(settings)):
                line = self._format_setting(name, value)
                error = _find_load_error(asked, [*settings, line])
                if error and error != _find_load_error(asked, settings):
                    return None
                names.warn(name, f'also give settings={{"{names.qualify(name)}": VALUE}}')
                return asked | {"settings": [*asked["settings"], line]}
        return None

    def convert_stored_run(self, argument: str, value: Any) -> str | None:
        if value is None:
            return None
        run_dir = getattr(value, "run_dir", value)  # a `Result` has one
        return check_name_or_path(argument, run_dir, 'give a run directory, or "latest"')

    def _find_network_seed(self) -> int | None:
        if self.extend is not None:
            with suppress(schema_checks.RunError):  # the extension says what is wrong with the run
                run_dir = run_directory.find(self.extend, self.results)
                return schema_checks.read_document(run_dir / run_directory.MANIFEST).get("seed")
        return self.seed

    def convert_protocol(self, value: Any, argument: str = "protocol") -> str:
        if isinstance(value, Protocol):
            raise make_argument_error(
                argument, value, f"give the class {type(value).__name__}, not an instance"
            )
        if not (isinstance(value, type) and issubclass(value, Protocol)) or value is Protocol:
            remedy = "give a name, a path, or a subclass of agents.api.Protocol"
            return check_name_or_path(argument, value, remedy)
        run_directory.check_writable(self.results)
        file = class_source.write_class(value, self.results)
        if self._classes.setdefault(value.__name__, file) != file:
            raise UsageError(f"{argument}: two classes are called {value.__name__}; rename one")
        return file

    def convert_settings(self, given: Any, keywords: Mapping[str, Any]) -> list[str]:
        """Returns texts `key=value` for the argument `settings` and for further keywords."""
        if isinstance(given, Mapping):
            lines, pairs = [], [*_flatten_settings(given), *_flatten_settings(keywords)]
        else:
            lines, pairs = to_list(given), [*_flatten_settings(keywords)]
        for line in lines:
            if not isinstance(line, str) or not re.match(r"[^=]*[^=\s][^=]*=", line):
                raise make_argument_error(
                    "settings", given, 'give a dict such as {"nodes": [16, 64]}'
                )
        keys = [line.partition("=")[0].strip() for line in lines] + [key for key, _ in pairs]
        for key, value in pairs:
            if keys.count(key) > 1:
                raise UsageError(f"{key}: given twice, in settings and as a keyword; remove one")
            if key in _NO_SETTINGS:
                raise make_argument_error(key, value, _NO_SETTINGS[key])
        self._keys = keys
        # The protocol and the topology decide which other keys exist.
        first = [self._format_setting(*pair) for pair in pairs if _get_plugin_kind(pair[0])]
        return [
            *first,
            *lines,
            *(self._format_setting(*pair) for pair in pairs if not _get_plugin_kind(pair[0])),
        ]

    def convert_axes(self, over: Any) -> list[str]:
        """Returns the axes of a sweep as texts `key=values`. A string is a range or a list as on
        the command line."""
        if not isinstance(over, Mapping):
            lines = to_list(over)
            if not all(isinstance(line, str) and re.match(r"[^=]+=.", line) for line in lines):
                raise make_argument_error(
                    "over", over, 'give a dict such as {"fan_out": [1, 2, 4]}'
                )
            return lines
        pairs = [*_flatten_settings(over)]
        for key, values in pairs:
            if key in self._keys:
                raise UsageError(f"{key}: given twice, in over and as a setting; remove one")
            if isinstance(values, str | list | tuple) and not values:
                raise make_argument_error(f'over["{key}"]', values, "give at least one value")
        return [
            f"{self._resolve_key(key)}={values}"
            if isinstance(values, str)
            else self._format_setting(key, values)
            for key, values in pairs
        ]

    def _format_setting(self, key: str, value: Any) -> str:
        if (kind := _get_plugin_kind(key)) and value is not None:
            value = [
                self.convert_protocol(each) if kind == "protocol" else self.convert_topology(each)
                for each in to_list(value)
            ]
        return f"{self._resolve_key(key)}={toml.format_value(_convert_setting(key, value))}"

    def convert_topology(self, value: Any) -> str:
        if catalog.is_networkx(value):
            run_directory.check_writable(self.results)
            name, content = (
                networks.make_graph_name(value),
                networkx_graph.to_graphml(value).encode(),
            )
            if self._graphs.setdefault(name, content) != content:
                raise UsageError(f'topology: two graphs are called {name}; set graph.name = "mine"')
            return class_source.store_file(f"{name}.graphml", content, self.results)
        if not isinstance(value, str | os.PathLike):
            with use_seed(self._find_network_seed()):
                topo = topology_files.source_of(value)
            if topo:
                run_directory.check_writable(self.results)
                name, content = topo[0], topo[1].encode()
                while self._graphs.setdefault(name, content) != content:  # Star(4), Star(8)
                    name = f"{name}_{len(self._graphs) + 1}"
                return class_source.store_file(f"{name}.py", content, self.results)
        return check_name_or_path("topology", value)

    def _resolve_key(self, key: str) -> str:
        """Returns a key such as `protocol.Mine.fan_out` with the file of the class `Mine` in place
        of its name. Other keys stay."""
        match key.split("."):
            case ["protocol", owner, option] if owner in self._classes:
                return f"protocol.{self._classes[owner]}.{option}"
        return key


def _get_plugin_kind(key: str) -> str:
    """Returns "protocol" or "topology" if the key sets one of these; otherwise ""."""
    kind = key.removeprefix("grid.")
    return kind if kind in ("protocol", "topology") else ""


def _flatten_settings(table: Mapping[Any, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yields the entries of nested dicts, with dotted keys. A dict below a setting of [run] is that
    setting's value."""
    for key, value in table.items():
        if not isinstance(key, str) or not key.strip() or "=" in key:
            raise UsageError(f'settings: {key!r} is not a valid key; use a name such as "nodes"')
        dotted = prefix + key
        of_run = dotted.removeprefix("run.") in experiment_file.RUN
        if isinstance(value, dict) and value and not of_run:
            yield from _flatten_settings(value, f"{dotted}.")
        else:
            yield dotted, value


def _convert_setting(key: str, value: Any) -> Any:
    """Returns a setting's value in the types that TOML has. Raises `UsageError`."""
    value = _to_builtin(value)
    if isinstance(value, os.PathLike):
        return check_name_or_path(key, value)
    if isinstance(value, bool | str):
        return value
    if isinstance(value, Real):
        return int(value) if isinstance(value, Integral) else float(value)
    if isinstance(value, list):
        return [_convert_setting(key, each) for each in value]
    if isinstance(value, Mapping):
        return {
            getattr(name, "__name__", str(name)): _convert_setting(key, each)
            for name, each in value.items()
        }
    remedy = "omit it" if value is None else "give a number, a string or a list of them"
    raise make_argument_error(key, value, remedy)


def check_for_claims(claims: list[str], **asked: Any) -> None:
    """Refuses settings that fit no experiment of these claims. A validation without hosts would
    only leave these experiments out. `asked` are arguments of `testbed.experiment.load`."""
    error = UsageError(
        f"{', '.join(claims)}: evaluated without running experiments; remove the settings"
    )
    for claim in plugin_index.check_claims(claims):
        for name in claim_registry.load(claim).CLAIM.experiments:
            try:
                loader.load(name, **asked)
            except UsageError as refusal:
                error = refusal
            else:
                return
    raise error


def check_machines(cluster: Any, remote: Any) -> dict[str, Any]:
    """Returns the checked arguments `cluster` and `remote`, as `testbed.runner.tasks` takes
    them."""
    if not isinstance(cluster, str | None):
        raise make_argument_error(
            "cluster", cluster, 'give the address of a scheduler, "tls://HOST:8786"'
        )
    return {"cluster": cluster, "remote": ",".join(check_strings("remote", remote)) or None}
