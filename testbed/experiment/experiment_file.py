"""Defines `Document`, which holds the tables of an experiment file and changes them by key.

The variants (`[quick]`, `[default]` and `[full]`) and `--set` each change single values. A full key
has dots, as in `run.repeats`, `protocol.push.fan_out`, or `faults.0.share` for the first entry of
`[[faults]]`. The last part alone, such as `repeats`, is enough if only one table has it.

The "owner" of an option is the protocol or topology that it belongs to, or `default` for all.
"""

import os
import re
import warnings
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import log
from pathlib import Path
from typing import Any

from agents import registry
from agents.options import TYPE_WORDS, OptionInfo, describe, suggest_names
from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment import faults, plugin_paths, setting_hints
from testbed.experiment.expect.bound import Bound
from testbed.experiment.faults import Fault
from testbed.experiment.files import text
from testbed.experiment.programs import catalog
from testbed.experiment.setting_values import as_list, parse_chosen_names
from testbed.experiment.settings import Grid, RunSettings, check_type
from testbed.experiment.users_names import UsersNames
from topologies import catalog as topologies
from topologies.links.percent import read_percentages
from topologies.model.core_setting import has_only_router_names, split_core
from topologies.parameters.setting_names import add_named_parameters, sets_field
from topologies.parameters.topo_parameters import PREFIX

FOLDER = Path(__file__).parent / "shipped"
VARIANTS = ("quick", "default", "full")
TABLES = ("experiment", "grid", "protocol", "topology", "run", "faults", "expect", *VARIANTS)
GRID = tuple(info.name for info in describe(Grid))
RUN = tuple(info.name for info in describe(RunSettings))
_STRING_PARAMETERS = ("core", "lan", "links", "loops", "which", "grouping")
"""The testbed's topology parameters that take a string. A Mininet `Topo` may use the same names."""
DEFAULT = "default"
PROGRAM = "program"
"""In a [run] setting with one value per protocol, this key applies to all external programs that
are not named."""


@dataclass
class Document:
    """The tables of one experiment. `protocol` and `topology` map each owner to its options."""

    source: str
    """The experiment's name or path as the user typed it, for error messages."""
    name: str
    description: str = ""
    claims: list[str] = field(default_factory=list)
    variants: list[str] = field(default_factory=lambda: list(VARIANTS))
    """The modes of `testbed validate` that emulate the experiment."""
    simulated: list[str] = field(default_factory=list)
    """The modes that simulate it instead."""
    grid: dict[str, Any] = field(default_factory=dict)
    protocol: dict[str, dict[str, Any]] = field(default_factory=dict)
    topology: dict[str, dict[str, Any]] = field(default_factory=dict)
    run: dict[str, Any] = field(default_factory=dict)
    faults: list[dict[str, Any]] = field(default_factory=list)
    folder: Path = Path()
    """The folder of the experiment file. Paths in the file are relative to it."""
    expect: tuple[Bound, ...] = ()
    chosen: set[str] = field(default_factory=set)
    """The last parts of the keys that the user has changed."""
    _grid_protocols: set[str] = field(default_factory=set)
    """The names of all protocols that have been in the grid, including replaced ones."""
    typed_core: Any = None
    """The router names that the user typed for `core`, if the impairments from the experiment's
    own value of `core` were appended to them; otherwise None."""
    _user_parameters: set[str] = field(default_factory=set)
    """The parameters of topologies that the user has changed, such as `level1.loss_ratio`."""
    _data_files: list[Path] = field(default_factory=list)
    """The edge lists (`overlay`) and link profiles (`profile`) that `locate_data_file` found."""
    metrics: tuple[str, ...] = ()
    full_keys: dict[str, str] = field(default_factory=dict)
    """Maps each key that the user typed to its full form: `fan_out` to `protocol.fan_out`."""

    def is_default(self, name: str) -> bool:
        """Returns whether a setting comes from a built-in experiment, and not from the user."""
        return self.folder == FOLDER and name not in self.chosen

    def names(self, kind: str) -> list[str]:
        """Returns the grid's protocols if `kind` is "protocol", or its topologies if it is
        "topology"."""
        named = as_list(self.grid.get(kind, getattr(Grid(), kind)))
        for name in named:
            check_type(next(info for info in describe(Grid) if info.name == kind), name)
        return named

    def options(self, kind: str) -> list[str]:
        """Returns the options of the grid's protocols, or the parameters of its topologies,
        sorted."""
        return sorted({info.name for info in self._describe_options(kind)})

    def _describe_options(self, kind: str, key: str = "") -> list[OptionInfo]:
        """Describes the options of the grid's protocols or topologies, including the levels and
        impairment fields that `key` may name."""
        parts = key.split(".")
        suffixes = (parts[-1], ".".join(parts[-2:]))
        options: list[OptionInfo] = []
        for name in self.names(kind):
            options += describe_options(kind, name, suffixes)
        return options

    def _split_owner(self, table: str, rest: str) -> tuple[str, str]:
        """Splits the part of a key after its table into the protocol or topology ("" if none) and
        the option."""
        owner, _, option = rest.rpartition(".")
        if table == "topology" and owner not in ("", DEFAULT, *self.names(table)):
            owner, _, impairment = owner.rpartition(".")
            option = f"{impairment}.{option}"
        return owner, option

    def assign(self, key: str, value: Any) -> None:
        """Changes one value. Raises `UsageError` for an unknown key."""
        table, _, rest = self.resolve_key(key).partition(".")
        value = self.read_percentages(f"{table}.{rest}", value)
        if table in ("grid", "run"):
            getattr(self, table)[rest] = value
            if rest in ("protocol", "topology"):
                self.move_options(rest)
            return
        if table == "faults":
            index, _, name = rest.partition(".")
            self.faults[int(index)][name] = value
            return
        name, option = self._split_owner(table, rest)
        if table == "topology":
            self._drop_replaced_parameters(name, option, value)
        owners: dict[str, dict[str, Any]] = getattr(self, table)
        # A value for all protocols replaces the values of single protocols.
        if name in ("", DEFAULT):
            for options in owners.values():
                options.pop(option, None)
        owners.setdefault(name or DEFAULT, {})[option] = value

    def read_percentages(self, key: str, value: Any) -> Any:
        """Returns the value with 0.2 in place of "20%", if the key is that of a ratio."""
        ratios = read_percentages(key, value)
        return ratios if ratios != value and self.kind(key) is float else value

    def explain_mistake(self) -> str:
        """Returns the error for the first option whose value is a common mistake; "" if there is
        none."""
        for kind in ("protocol", "topology"):
            tables = getattr(self, kind)
            with suppress(ValueError, UsageError):  # the protocol or topology itself may be wrong
                for name in self.names(kind):
                    values = tables.get(DEFAULT, {}) | tables.get(name, {})
                    for info in describe_options(kind, name, values):
                        for value in as_list(values.get(info.name, ())):
                            if error := setting_hints.explain_mistake(info, value):
                                return error
        return ""

    def _drop_replaced_parameters(self, owner: str, option: str, value: Any) -> None:
        """Deletes the parameters of the topology `owner` that a new value of `option` replaces.

        A new `access="delay_ms=5"` replaces all keys such as `access.loss_ratio` from the file. Of
        those that the user typed, it replaces only `access.delay_ms`. `branches` replaces a
        built-in experiment's `depth`, and vice versa.
        """
        infos = [info for name in self.names("topology") for info in topologies.parameters(name)]
        pairs = [{info.name, other} for info in infos for other in info.replaces]
        for name, parameters in self.topology.items():
            for key in [*parameters] if owner in ("", DEFAULT, name) else ():
                impairment, _, field_name = key.partition(".")
                is_typed = key in self._user_parameters
                if field_name and impairment == option:
                    is_set_again = any(sets_field(each, field_name) for each in as_list(value))
                    is_replaced = is_set_again or not is_typed
                else:
                    is_replaced = {key, option} in pairs and self.folder == FOLDER and not is_typed
                if is_replaced:
                    del parameters[key]

    def move_options(self, kind: str) -> None:
        """Re-keys the options of a user's file if the grid now names that file by another path.
        `kind` is "protocol" or "topology"."""
        tables, sources = getattr(self, kind), as_list(self.grid[kind])
        files = [each for each in sources if isinstance(each, str) and os.path.isfile(each)]
        for name in [name for name in tables if name not in sources and os.path.isfile(name)]:
            if same := [file for file in files if os.path.samefile(file, name)]:
                tables.setdefault(same[0], {}).update(tables.pop(name))

    def assign_user_setting(self, key: str, value: Any) -> None:
        """Assigns a value that the user typed."""
        key = self._resolve_topo_key(key, value)
        links = self.topology.get(DEFAULT, {}).get("links") if "links" in key.split(".") else ""
        if hint := setting_hints.suggest_link_setting(key, as_list(value), links):
            raise UsageError(f"{self.source}: unknown key {key}; {hint}")
        self.full_keys[key] = self.resolve_key(key)
        table, _, rest = self.full_keys[key].partition(".")
        option = self._split_owner(table, rest)[1]
        # A fault's `nodes` must not be mistaken for the grid's `nodes`.
        self.chosen.add(key if (table, option) == ("faults", "nodes") else option)
        if table == "topology":
            self._user_parameters.add(option)
        if re.fullmatch(r"faults\.\d+\.profile", key):
            paths = [
                str(self.locate_data_file("profile", str(each)).absolute())
                for each in as_list(value)
            ]
            value = paths if isinstance(value, list) else paths[0]
        old_cores = {
            owner: options["core"] for owner, options in self.topology.items() if "core" in options
        }
        self.assign(key, value)
        if key.rpartition(".")[2] == "core":
            self.typed_core = None
        if has_only_router_names(value) and re.fullmatch(
            r"topology\.(default\.)?core", self.resolve_key(key)
        ):
            # `core` holds both router names and link impairments. New names keep the impairments.
            for owner, texts in old_cores.items():
                fields = [split_core(each)[1] for each in as_list(texts) if isinstance(each, str)]
                if any(fields):
                    self.typed_core, names = value, ",".join(as_list(value))
                    self.topology[owner]["core"] = [f"{names},{each}" for each in fields]

    def _resolve_topo_key(self, key: str, value: Any) -> str:
        """Adds the prefix `topo_` to a key that refers to a parameter of a Mininet `Topo`, and not
        to the testbed's setting of the same name. For `_STRING_PARAMETERS`, a string value selects
        the testbed's setting."""
        match = re.fullmatch(r"(topology\.(?:.+\.)?)?(\w+)", key)
        if not match or match[2] not in (*topologies.COMMON, *_STRING_PARAMETERS):
            return key
        table, name = match[1] or "", match[2]
        if name == "loss_ratio" and not table:
            return key
        if name in _STRING_PARAMETERS and any(isinstance(each, str) for each in as_list(value)):
            return key
        return table + PREFIX + name if PREFIX + name in self.options("topology") else key

    def locate_data_file(self, key: str, name: str) -> Path:
        """Returns the path of the file `name`, which is the value of `overlay` or `profile` (the
        `key`), and records it. If the user typed the setting, the current folder is tried before
        the experiment's folder; otherwise after it."""
        here = text.user_path(name)
        candidates = (
            (here, self.folder / here) if key in self.chosen else (self.folder / here, here)
        )
        path = next(filter(os.path.isfile, candidates), candidates[0])
        if path != candidates[0]:
            warnings.warn(
                f"{key}: {candidates[0]} does not exist, so {path} is used instead",
                Notice,
                stacklevel=1,
            )
        self._data_files.append(path)
        return path

    def data_files(self) -> list[Path]:
        """Returns the paths of the edge lists and link profiles that the experiment reads."""
        profiles = (each for fault in self.faults for each in as_list(fault.get("profile", ())))
        paths = [*self._data_files, *(self.folder / text.user_path(str(each)) for each in profiles)]
        return [path for path in dict.fromkeys(paths) if os.path.isfile(path)]

    def settings_by_size(self) -> tuple[str, ...]:
        """Returns the settings of [run] that have a value for each size."""

        def is_by_size(value: Any) -> bool:
            nested = isinstance(value, dict) and any(map(is_by_size, value.values()))
            return isinstance(value, BySize) or nested

        return tuple(key for key, value in self.run.items() if is_by_size(value))

    def kind(self, key: str) -> type:
        """Returns the type of a key's value. Raises `UsageError` for an unknown key."""
        table, _, rest = self.resolve_key(key).partition(".")
        option = self._split_owner(table, rest)[1]
        if table == "faults":
            return float if faults.number(option) else str
        infos: list[OptionInfo] = []
        if table in ("grid", "run"):
            infos += describe(Grid if table == "grid" else RunSettings)
        else:
            infos += self._describe_options(table, rest)
        kind = next(info.kind for info in infos if info.name == option)
        return float if kind is type(None) else kind

    def fault_sets(self) -> list[tuple[Fault, ...]]:
        """Returns the alternative sets of faults. A field of a fault may list several values, and
        each combination of these values gives one set."""
        alternatives = faults.alternatives(self.faults)
        return [faults.parse(self.source, tables, self.folder) for tables in alternatives]

    def map_lists_to_sizes(self) -> None:
        """Turns each list in [run] into a mapping from the grid's `nodes` to the list's values, so
        that each value stays with its size if `nodes` changes later."""
        for key, value in self.run.items():
            if isinstance(value, dict) and not isinstance(value, BySize):
                self.run[key] = {
                    self._resolve_run_protocol(key, name): self._map_list_to_sizes(key, value[name])
                    for name in value
                }
            else:
                self.run[key] = self._map_list_to_sizes(key, value)

    def _resolve_run_protocol(self, key: str, name: str) -> str:
        """Returns the protocol that `name` refers to in a [run] setting with one value per
        protocol. A user's protocol may be given by name or by path. Raises `UsageError` if it is
        unknown."""
        known = (DEFAULT, PROGRAM, *catalog.list_known_names())
        if name in known:
            return name
        by_source = {source: catalog.load(source).name for source in self.names("protocol")}
        self._grid_protocols |= {*by_source.values()}
        owner = by_source.get(name) or by_source.get(self.resolve_paths(name), name)
        if owner not in self._grid_protocols:
            hint = suggest_names(name, {*known, *by_source.values()})
            raise UsageError(f"{self.source}: [run] {key}: unknown protocol {name}; {hint}")
        return owner

    def _map_list_to_sizes(self, key: str, value: Any) -> Any:
        if not isinstance(value, list):
            return value
        sizes = as_list(self.grid.get("nodes", Grid().nodes))
        if wrong := [size for size in sizes if type(size) is not int or size < 1]:
            raise UsageError(
                f"{self.source}: nodes = {wrong[0]!r}: give a whole number of at least 2"
            )
        if len(value) != len(sizes):
            sweep = spelling.choose_spelling(f"`testbed sweep --over {key}=...`", "testbed.sweep")
            raise UsageError(
                f"{self.source}: [run] {key} = {value}: {len(value)} values for {len(sizes)}"
                f" size{'s' if len(sizes) != 1 else ''}; give one for each of nodes = {sizes},"
                f" or vary it with {sweep}"
            )
        return BySize(zip(sizes, value, strict=True))

    def find_users_names(self, settings: Sequence[str] = ()) -> UsersNames:
        """Returns the option names that the user's protocol and topology files define. `settings`
        may select other files than those in the grid."""
        kinds = "protocol", "topology"
        return UsersNames(
            *(parse_chosen_names(settings, kind) or self.names(kind) for kind in kinds)
        )

    def resolve_paths(self, value: Any) -> Any:
        """Returns a name or a list of names from the experiment file, with its paths resolved."""
        return plugin_paths.resolve_paths(value, self.folder, self.source)

    def _list_keys(self, key: str) -> tuple[list[str], list[str]]:
        """Returns all valid full keys, and those among them that a bare name may stand for. Levels
        and impairment fields are unlimited, so only those that `key` mentions are included."""
        full_keys = [f"grid.{name}" for name in GRID] + [f"run.{name}" for name in RUN]
        abbreviable_keys = [*full_keys]
        for kind in ("protocol", "topology"):
            options = sorted({info.name for info in self._describe_options(kind, key)})
            abbreviable_keys += [f"{kind}.{option}" for option in options]
            for owner in ("", DEFAULT, *self.names(kind)):
                prefix = f"{kind}.{owner}." if owner else f"{kind}."
                full_keys += [prefix + option for option in options]
        for index, table in enumerate(self.faults):
            if fault_kind := faults.KINDS.get(str(table.get("kind"))):
                full_keys += [f"faults.{index}.{name}" for name in fault_kind.fields]
        return full_keys, abbreviable_keys

    def resolve_key(self, key: str) -> str:
        """Returns the full dotted key, such as `run.repeats` for `repeats`. Raises `UsageError` if
        it is unknown or ambiguous."""
        full_keys, abbreviable_keys = self._list_keys(key)
        if key in full_keys:
            return key
        # The key may name a user's file by its stem or by another path, as in `protocol.mine.k`.
        for pattern in (r"(protocol|topology)\.(.+)\.(\w+)", r"(topology)\.(.+)\.(\w+\.\w+)"):
            if match := re.fullmatch(pattern, key):
                kind, name, option = match.groups()
                owner = find_source_by_name(kind, self.resolve_paths(name), self.names(kind))
                if f"{kind}.{owner}.{option}" in full_keys:
                    return f"{kind}.{owner}.{option}"
        matches = [each for each in abbreviable_keys if each.partition(".")[2] == key]
        if len(matches) > 1:
            matches = self.find_users_names().narrow_keys(key, matches)
        if len(matches) == 1:
            return matches[0]
        if matches:
            raise UsageError(
                f"{self.source}: {key}: could be {' or '.join(matches)}; specify which one"
            )
        candidates = [each.partition(".")[2] for each in abbreviable_keys]
        if "." in key:
            candidates = full_keys if key.partition(".")[0] in TABLES else candidates + full_keys
        remedy = self._suggest_other_owners(key) or setting_hints.suggest_setting(key, candidates)
        raise UsageError(f"{self.source}: unknown key {key}; {remedy}") from KeyError(key)

    def _suggest_other_owners(self, key: str) -> str:
        """Returns a hint that names the built-in topologies or protocols with this key; "" if
        none has it."""
        table, _, option = key.rpartition(".")
        if table not in ("", *TABLES):  # such as `access.delay_ms`
            table, option = "topology", key
        for kind in ("topology", "protocol"):
            if table in ("", kind) and (owners := list_built_in_owners(kind, option)):
                return (
                    f"it does not apply to {' or '.join(self.names(kind))}, only to "
                    f"{', '.join(owners)}; choose one, as in "
                    f"{spelling.spell_setting(kind, owners[0])}"
                )
        return ""


class BySize(dict[int, Any]):
    """A [run] setting with one value for each number of hosts."""


def resolve_run_setting(
    document: Document, key: str, protocol: str, nodes: int, *, program: bool
) -> Any:
    """Returns the value of one [run] setting in one cell. A size without a value takes that of the
    nearest size. `program` says whether the protocol is a program."""
    value = document.run[key]
    if isinstance(value, dict) and not isinstance(value, BySize):
        owners = (protocol, PROGRAM, DEFAULT) if program else (protocol, DEFAULT)
        owner = next((each for each in owners if each in value), None)
        if owner is None:
            raise UsageError(
                f"{document.source}: [run] {key}: no value for {protocol}; add one, or add a "
                "`default` entry"
            )
        value = value[owner]
    if isinstance(value, BySize):
        value = value[min(value, key=lambda size: abs(log(size / nodes)))]
    return value


def has_default_horizon(document: Document, key: str, protocol: str, *, program: bool) -> bool:
    """Returns whether `key` is `horizon_rounds`, and its table of values per protocol has no entry
    for this protocol. `program` says whether the protocol is an external program."""
    value = document.run[key]
    if key != "horizon_rounds" or not isinstance(value, dict) or isinstance(value, BySize):
        return False
    return not (protocol in value or DEFAULT in value or (program and PROGRAM in value))


def is_cell_left_out(document: Document, protocol: str, nodes: int) -> bool:
    """Returns whether the table of `repeats` gives 0 runs to this protocol and size."""
    if not isinstance(document.run.get("repeats"), dict):
        return False
    program = catalog.find(protocol) is not None
    name = catalog.load(protocol).name
    return bool(resolve_run_setting(document, "repeats", name, nodes, program=program) == 0)


def describe_type(kind: type) -> str:
    """Returns the word that messages use for a type of value."""
    return TYPE_WORDS.get(kind, kind.__name__)


def describe_options(kind: str, name: str, mentioned: Iterable[str] = ()) -> Sequence[OptionInfo]:
    """Returns the options of a protocol, or the parameters of a topology. A topology also has the
    `mentioned` levels and fields of impairments, such as `level3` and `access.delay_ms`."""
    if kind == "protocol":
        return describe(catalog.load(name).protocol.Options)
    return (*add_named_parameters(topologies.parameters(name), mentioned).values(),)


def names() -> list[str]:
    """Lists the built-in experiments, sorted."""
    return sorted(path.stem for path in FOLDER.glob("*.toml"))


def list_built_in_owners(kind: str, option: str) -> list[str]:
    """Returns the built-in protocols or topologies that have this option."""
    built_in = registry.names() if kind == "protocol" else topologies.names()
    return [
        name
        for name in built_in
        if any(o.name == option for o in describe_options(kind, name, [option]))
    ]


def find_source_by_name(kind: str, name: str, sources: Sequence[str]) -> str:
    """Returns the path in `sources` of the protocol or topology that results call `name`, such as
    ./mine.py for "mine"; `name` itself if there is none."""
    if name in (DEFAULT, *sources):
        return name
    for source in sources:
        stem = catalog.load(source).name if kind == "protocol" else text.unpacked_name(source).stem
        if stem == name:
            return source
    return name
