"""An experiment file as nested tables, whose values can be changed by name.

`[quick]`, `[default]`, `[full]` and `--set` change single values. A key has dots (`run.repeats`,
`protocol.push.fan_out`, `faults.0.share` for the first of `[[faults]]`). The last part alone is
enough if only one table has it (`repeats`).
"""

import os
import re
import shlex
import warnings
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import log
from pathlib import Path
from typing import Any

from agents import registry
from agents.options import TYPE_WORDS, OptionInfo, describe, suggest_names
from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment import faults, setting_hints
from testbed.experiment.expect import expectations, metric_names
from testbed.experiment.expect.bound import Bound
from testbed.experiment.faults import Fault
from testbed.experiment.files import text, toml
from testbed.experiment.programs import catalog
from testbed.experiment.programs.description import MAELSTROM
from testbed.experiment.settings import Grid, RunSettings, check_type
from testbed.experiment.users_names import UsersNames
from topologies import catalog as topologies
from topologies.links.impairments import FIELDS
from topologies.links.percent import read_percentages
from topologies.model.core_setting import has_only_router_names, split_core
from topologies.parameters.setting_names import add_named_parameters, sets_field
from topologies.parameters.topo_parameters import PREFIX

FOLDER = Path(__file__).parent / "shipped"
VARIANTS = ("quick", "default", "full")
TABLES = ("experiment", "grid", "protocol", "topology", "run", "faults", "expect", *VARIANTS)
ABOUT = {
    "name": "name of the results directory; defaults to the file name",
    "description": "a one-line description of what the experiment measures",
    "metrics": "the metrics in the results table and the overview plot; `--metric` overrides them",
    "claims": "the built-in claims that use this experiment, such as C1",
    "variants": "the modes of `testbed validate` that emulate this experiment: quick, default or "
    "full",
    "simulated": "the modes that simulate it instead",
}
"""The keys of [experiment]."""
HEAD = tuple(ABOUT)
GRID = tuple(info.name for info in describe(Grid))
RUN = tuple(info.name for info in describe(RunSettings))
_TEXTS_OF_NETWORKS = ("core", "lan", "links", "loops", "which", "grouping")
DEFAULT = "default"
PROGRAM = "program"
"""In tables of [run], stands for all programs that the table does not name."""


@dataclass
class Document:
    """The tables of one experiment. `protocol` and `topology` have a table for each name, and
    `default`."""

    source: str
    name: str
    description: str = ""
    claims: list[str] = field(default_factory=list)
    variants: list[str] = field(default_factory=lambda: list(VARIANTS))
    """The versions of `testbed validate` that run it on hosts."""
    simulated: list[str] = field(default_factory=list)
    """The versions that simulate it instead."""
    grid: dict[str, Any] = field(default_factory=dict)
    protocol: dict[str, dict[str, Any]] = field(default_factory=dict)
    topology: dict[str, dict[str, Any]] = field(default_factory=dict)
    run: dict[str, Any] = field(default_factory=dict)
    faults: list[dict[str, Any]] = field(default_factory=list)
    folder: Path = Path()
    """The folder of the experiment file. Paths in `[[faults]]` start there."""
    expect: tuple[Bound, ...] = ()
    chosen: set[str] = field(default_factory=set)
    """The last parts of the keys that the user has changed."""
    _own_protocols: set[str] = field(default_factory=set)
    """The names of the protocols that the grid has or had."""
    _typed_core: Any = None
    """The user's value of `core`, if the experiment's impairments were added to it."""
    _typed_parameters: set[str] = field(default_factory=set)
    """The parameters of topologies that the user has changed, such as `level1.loss_ratio`."""
    _files: list[Path] = field(default_factory=list)
    """The overlays and weathers that `_locate_data_file` has found."""
    metrics: tuple[str, ...] = ()
    full_keys: dict[str, str] = field(default_factory=dict)
    """What each key that the user typed stands for, such as `protocol.fan_out` for `fan_out`."""

    def is_default(self, name: str) -> bool:
        """Whether a value is that of a shipped experiment, and not the user's."""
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
        ends = (parts[-1], ".".join(parts[-2:]))
        return [info for name in self.names(kind) for info in describe_options(kind, name, ends)]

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
        table, _, rest = self._resolve_key(key).partition(".")
        value = self.read_percentages(f"{table}.{rest}", value)
        if table in ("grid", "run"):
            getattr(self, table)[rest] = value
            if rest in ("protocol", "topology"):
                self.move_options(rest)
            return
        if table == "faults":
            place, _, name = rest.partition(".")
            self.faults[int(place)][name] = value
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

        A whole impairment replaces its single fields from the file, and the user's single fields
        that it sets again. `branches` replaces a shipped experiment's `depth`, and vice versa.
        """
        infos = [info for name in self.names("topology") for info in topologies.parameters(name)]
        pairs = [{info.name, other} for info in infos for other in info.replaces]
        for name, parameters in self.topology.items():
            for key in [*parameters] if owner in ("", DEFAULT, name) else ():
                head, _, single = key.partition(".")
                is_typed = key in self._typed_parameters
                if single and head == option:
                    is_set_again = any(sets_field(each, single) for each in as_list(value))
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
        self.full_keys[key] = self._resolve_key(key)
        table, _, rest = self.full_keys[key].partition(".")
        option = self._split_owner(table, rest)[1]
        self.chosen.add(key if (table, option) == ("faults", "nodes") else option)  # not the sizes
        self._typed_parameters |= {option} if table == "topology" else set()
        if re.fullmatch(r"faults\.\d+\.profile", key):
            paths = [
                str(self._locate_data_file("profile", str(each)).absolute())
                for each in as_list(value)
            ]
            value = paths if isinstance(value, list) else paths[0]
        earlier = {owner: own["core"] for owner, own in self.topology.items() if "core" in own}
        self.assign(key, value)
        if key.rpartition(".")[2] == "core":
            self._typed_core = None
        if has_only_router_names(value) and re.fullmatch(
            r"topology\.(default\.)?core", self._resolve_key(key)
        ):
            # Naming the core's routers must not take the impairments of the links away.
            for owner, texts in earlier.items():
                fields = [split_core(each)[1] for each in as_list(texts) if isinstance(each, str)]
                if any(fields):
                    self._typed_core, names = value, ",".join(as_list(value))
                    self.topology[owner]["core"] = [f"{names},{each}" for each in fields]

    def _resolve_topo_key(self, key: str, value: Any) -> str:
        """Returns the key with `topo_` before its name if it means a Mininet Topo's own parameter,
        and not the testbed's setting of that name. For `core` or `links`, a text means the
        testbed's."""
        match = re.fullmatch(r"(topology\.(?:.+\.)?)?(\w+)", key)
        if not match or match[2] not in (*topologies.COMMON, *_TEXTS_OF_NETWORKS):
            return key
        table, name = match[1] or "", match[2]
        if name == "loss_ratio" and not table:
            return key
        if name in _TEXTS_OF_NETWORKS and any(isinstance(each, str) for each in as_list(value)):
            return key
        return table + PREFIX + name if PREFIX + name in self.options("topology") else key

    def _locate_data_file(self, key: str, name: str) -> Path:
        """Returns the path of the overlay or weather file `name`, and records it. If the user typed
        the setting `key`, the current folder is tried before the experiment's; otherwise after
        it."""
        here = text.user_path(name)
        places = (here, self.folder / here) if key in self.chosen else (self.folder / here, here)
        path = next(filter(os.path.isfile, places), places[0])
        if path != places[0]:
            warnings.warn(
                f"{key}: {places[0]} does not exist, so {path} is used instead",
                Notice,
                stacklevel=1,
            )
        self._files.append(path)
        return path

    def data_files(self) -> list[Path]:
        """Returns the paths of the overlay and weather files that the experiment reads."""
        profiles = (each for fault in self.faults for each in as_list(fault.get("profile", ())))
        paths = [*self._files, *(self.folder / text.user_path(str(each)) for each in profiles)]
        return [path for path in dict.fromkeys(paths) if os.path.isfile(path)]

    def settings_by_size(self) -> tuple[str, ...]:
        """Returns the settings of [run] that have a value for each size."""

        def is_by_size(value: Any) -> bool:
            nested = isinstance(value, dict) and any(map(is_by_size, value.values()))
            return isinstance(value, BySize) or nested

        return tuple(key for key, value in self.run.items() if is_by_size(value))

    def kind(self, key: str) -> type:
        """Returns the type of a key's value. Raises `UsageError` for an unknown key."""
        table, _, rest = self._resolve_key(key).partition(".")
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
        """Returns the faults of each cell: one list for each combination of the values on their
        axes."""
        each = faults.alternatives(self.faults)
        return [faults.parse(self.source, tables, self.folder) for tables in each]

    def pair_lists(self) -> None:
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
        """Returns the protocol name that a key of a table in [run] stands for. Raises `UsageError`
        if it is unknown. A user's protocol may stand there by name or path."""
        known = (DEFAULT, PROGRAM, *catalog.list_known_names())
        if name in known:
            return name
        own = {source: catalog.load(source).name for source in self.names("protocol")}
        self._own_protocols |= {*own.values()}
        owner = own.get(name) or own.get(_resolve_paths(self, name), name)
        if owner not in self._own_protocols:
            hint = suggest_names(name, {*known, *own.values()})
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
        """Returns the option names of the user's protocol and topology files that the grid has
        after `settings`."""
        kinds = "protocol", "topology"
        return UsersNames(
            *(_parse_chosen_names(settings, kind) or self.names(kind) for kind in kinds)
        )

    def _resolve_key(self, key: str) -> str:
        """Returns the full dotted key, such as `run.repeats` for `repeats`. Raises `UsageError` if
        it is unknown or ambiguous."""
        keys = [f"grid.{name}" for name in GRID] + [f"run.{name}" for name in RUN]
        short = [*keys]
        for kind in ("protocol", "topology"):
            options = sorted({info.name for info in self._describe_options(kind, key)})
            short += [f"{kind}.{option}" for option in options]
            for owner in ("", DEFAULT, *self.names(kind)):
                prefix = f"{kind}.{owner}." if owner else f"{kind}."
                keys += [prefix + option for option in options]
        for place, table in enumerate(self.faults):
            record = faults.KINDS.get(str(table.get("kind")))
            keys += [f"faults.{place}.{name}" for name in (record.fields if record else ())]
        if key in keys:
            return key
        for pattern in (r"(protocol|topology)\.(.+)\.(\w+)", r"(topology)\.(.+)\.(\w+\.\w+)"):
            if owned := re.fullmatch(pattern, key):
                owner = _find_source_by_name(
                    owned[1], _resolve_paths(self, owned[2]), self.names(owned[1])
                )
                if (of_file := f"{owned[1]}.{owner}.{owned[3]}") in keys:
                    return of_file
        homes = [known for known in short if known.partition(".")[2] == key]
        if len(homes) > 1:
            homes = self.find_users_names().narrow_keys(key, homes)
        if len(homes) == 1:
            return homes[0]
        if homes:
            raise UsageError(
                f"{self.source}: {key}: could be {' or '.join(homes)}; specify which one"
            )
        bare = [known.partition(".")[2] for known in short]
        dotted = keys if "." in key else []
        remedy = self._suggest_other_owners(key) or setting_hints.suggest_setting(
            key, keys if "." in key and key.partition(".")[0] in TABLES else [*bare, *dotted]
        )
        raise UsageError(f"{self.source}: unknown key {key}; {remedy}") from KeyError(key)

    def _suggest_other_owners(self, key: str) -> str:
        """Returns a hint that names the shipped topologies or protocols with this key; "" if none
        has it."""
        table, _, option = key.rpartition(".")
        if table not in ("", *TABLES):  # such as `access.delay_ms`
            table, option = "topology", key
        for kind in ("topology", "protocol"):
            if table in ("", kind) and (owners := _list_shipped_owners(kind, option)):
                return (
                    f"it does not apply to {' or '.join(self.names(kind))}, only to "
                    f"{', '.join(owners)}; choose one, as in "
                    f"{spelling.spell_setting(kind, owners[0])}"
                )
        return ""


class BySize(dict[int, Any]):
    """A value of [run] for each number of nodes."""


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
    """Returns whether `key` is `horizon_rounds`, given by protocol, with no value for this
    protocol. `program` says whether the protocol is an external program."""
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


def word(kind: type) -> str:
    """Returns the word that messages use for a type of value."""
    return TYPE_WORDS.get(kind, kind.__name__)


def as_list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, list | tuple) else [value]


def describe_options(kind: str, name: str, mentioned: Iterable[str] = ()) -> Sequence[OptionInfo]:
    """Returns the options of a protocol, or the parameters of a topology. A topology also has the
    `mentioned` levels and fields of impairments, such as `level3` and `access.delay_ms`."""
    if kind == "protocol":
        return describe(catalog.load(name).protocol.Options)
    return (*add_named_parameters(topologies.parameters(name), mentioned).values(),)


def names() -> list[str]:
    """Lists the shipped experiments, sorted."""
    return sorted(path.stem for path in FOLDER.glob("*.toml"))


def read(
    name: str, variant: str, protocols: Sequence[str] = (), settings: Sequence[str] = ()
) -> Document:
    """Reads an experiment by its name or path, and applies the changes of a variant. The file may
    also have a table of options for each of `protocols`, and for a protocol or topology that
    `settings` choose. The caller will put these into the grid."""
    path = _find_experiment_file(name)
    source = str(name)
    tables = _read_toml(source, path)
    if not any(tables.values()):
        raise UsageError(f"{source}: is empty; write [grid] and [run], see docs/tutorial.md")
    for table, content in tables.items():
        if table not in TABLES:
            raise UsageError(f"{source}: unknown table [{table}]; {suggest_names(table, TABLES)}")
        if table != "faults" and not isinstance(content, dict):
            raise UsageError(f"{source}: {table} = {content!r}: write a table, [{table}]")
    document = _make_document(source, path, tables.get("experiment", {}))
    document.grid = _check_keys(source, "grid", tables.get("grid", {}), GRID)
    document.run = _check_keys(source, "run", tables.get("run", {}), RUN)
    document.faults = faults.check(source, tables.get("faults", []))
    document.expect = expectations.read(source, tables.get("expect", {}))
    document.folder = path.parent
    document.protocol = _group_options_by_owner(tables.get("protocol", {}))
    document.topology = _group_options_by_owner(tables.get("topology", {}))
    _resolve_plugin_paths(document)
    _flatten_impairments(document, settings)
    _check_option_tables(document, protocols, settings)
    for values in (document.grid, *document.faults):
        values.update({key: read_percentages(key, value) for key, value in values.items()})
    document.pair_lists()
    for kind in VARIANTS:
        changed = kind == variant or (kind, variant) == ("default", "full")
        for key, value in _flatten_variant(tables.get(kind, {})):
            home = document._resolve_key(key)  # mistakes in the other variants are reported too
            if home in ("grid.topology", "grid.protocol"):
                value = _resolve_paths(document, value)
            if changed:
                document.assign(home, value)
        document.pair_lists()
    return document


def _find_experiment_file(name: str) -> Path:
    if name.lower().endswith(".toml") or "/" in name:
        return text.user_path(name)
    if name not in names():
        for beside in (name, f"{name}.toml"):
            if os.path.isfile(beside):
                raise UsageError(f"unknown experiment {name}; for the file, write ./{beside}")
        raise UsageError(f"unknown experiment {name}; {suggest_names(name, names())}")
    return FOLDER / f"{name}.toml"


def _read_toml(source: str, path: Path) -> dict[str, Any]:
    try:
        content = text.read(path)
    except FileNotFoundError:
        raise UsageError(
            f"experiment {source}: no such file; give the path of a TOML file"
        ) from None
    except OSError as error:
        raise UsageError(f"{source}: {error.strerror}; specify a readable file") from error
    except ValueError as error:
        raise UsageError(f"{source}: invalid TOML: {error}") from error
    try:
        return toml.loads(content)
    except ValueError as error:
        raise UsageError(f"{source}: invalid TOML: {error}; fix the syntax") from error


def _make_document(source: str, path: Path, table: Mapping[str, Any]) -> Document:
    """Checks the table [experiment], and returns a `Document` with its values."""
    _check_keys(source, "experiment", table, HEAD)
    claims = table.get("claims", [])
    for key in ("name", "description"):
        if not isinstance(table.get(key, ""), str):
            raise UsageError(f"{source}: [experiment] {key} = {table[key]!r}: give a string")
    if not isinstance(claims, list) or not all(isinstance(claim, str) for claim in claims):
        raise UsageError(f'{source}: [experiment] claims = {claims!r}: write a list, ["C1"]')
    name = table.get("name", path.stem)
    if not name or "/" in name or name.startswith("."):
        raise UsageError(
            f"{source}: [experiment] name = {name!r}: not usable as a folder name; use letters"
        )
    variants = table.get("variants", list(VARIANTS))
    simulated = table.get("simulated", [])
    for key, value in (("variants", variants or None), ("simulated", simulated)):
        if not isinstance(value, list) or not set(value) <= set(VARIANTS):
            raise UsageError(
                f"{source}: [experiment] {key} = {table[key]!r}: list one or more of "
                f"{', '.join(VARIANTS)}"
            )
    metrics = table.get("metrics", [])
    if not isinstance(metrics, list) or not all(isinstance(each, str) for each in metrics):
        raise UsageError(f'{source}: [experiment] metrics = {metrics!r}: write a list, ["traffic"]')
    if path.parent != FOLDER:  # a test checks the shipped ones, which spares each command the time
        metrics = metric_names.parse_names(metrics, f"{source}: [experiment] metrics: ")
    description = table.get("description", "")
    return Document(source, name, description, claims, variants, simulated, metrics=tuple(metrics))


def _resolve_plugin_paths(document: Document) -> None:
    """Rewrites the paths of protocols, programs and topologies to files beside the experiment,
    where such files exist."""
    for kind in ("protocol", "topology"):
        if kind in document.grid:
            document.grid[kind] = _resolve_paths(document, document.grid[kind])
        owners = getattr(document, kind).items()
        setattr(document, kind, {_resolve_paths(document, name): own for name, own in owners})


def _resolve_paths(document: Document, named: Any) -> Any:
    """Returns a name or a list of names, with each file replaced by the one beside the experiment
    if that exists."""
    if isinstance(named, list):
        return [_resolve_paths(document, each) for each in named]
    if not isinstance(named, str):
        return named
    if named.startswith(prefix := f"{MAELSTROM}:"):
        with suppress(ValueError):  # reading the command reports an open quotation
            words = shlex.split(named.removeprefix(prefix))
            if (
                paths := [_prefer_file_beside_experiment(document, word) for word in words]
            ) != words:
                return prefix + shlex.join(paths)
    is_file = topologies.is_file(named) or named.lower().endswith(".toml")
    return _prefer_file_beside_experiment(document, named) if is_file else named


def _prefer_file_beside_experiment(document: Document, name: str) -> str:
    path = document.folder / name
    if not os.path.isfile(path) or (os.path.isfile(name) and path.samefile(name)):
        return name
    if os.path.isfile(name):
        note = (
            f"inside {document.source}, {name} refers to {path}; only paths on the command line "
            "are relative to the current folder"
        )
        warnings.warn(note, Notice, stacklevel=1)
    return str(path)


def _check_keys(
    source: str, table: str, content: Mapping[str, Any], known: Iterable[str]
) -> dict[str, Any]:
    """Returns a copy of a table. Raises `UsageError` for a key that is not `known`."""
    for key in content:
        if key not in known:
            remedy = setting_hints.suggest_impairment_key(key, [*known]) or suggest_names(
                key, known
            )
            raise UsageError(f"{source}: [{table}] unknown key {key}; {remedy}")
    return dict(content)


def _group_options_by_owner(table: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Returns the options by protocol or topology. [protocol] fan_out = 2 counts as
    [protocol.default] fan_out = 2."""
    owners: dict[str, dict[str, Any]] = {}
    for key, value in table.items():
        if isinstance(value, dict):
            owners.setdefault(key, {}).update(value)
        else:
            owners.setdefault(DEFAULT, {})[key] = value
    return owners


def _flatten_impairments(document: Document, settings: Sequence[str]) -> None:
    """Restores dotted keys such as `level1.loss_ratio`, which TOML reads as a nested table."""
    used = [*document.names("topology"), *_parse_chosen_names(settings, "topology")]

    def has_fields(name: str, content: Any) -> bool:
        if not isinstance(content, dict):
            return False
        key = f"{name}.{min(FIELDS)}"
        infos = (info for each in used for info in describe_options("topology", each, [key]))
        return any(info.name == key for info in infos)

    tables = document.topology
    for name in [
        name for name in tables if _find_source_by_name("topology", name, used) not in used
    ]:
        if name != DEFAULT and has_fields(name, tables[name]):
            tables.setdefault(DEFAULT, {})[name] = tables.pop(name)
    for table in tables.values():
        for name in [name for name in table if has_fields(name, table[name])]:
            table |= {f"{name}.{single}": value for single, value in table.pop(name).items()}


def _list_shipped_owners(kind: str, option: str) -> list[str]:
    """Returns the shipped protocols or topologies that have this option."""
    shipped = registry.names() if kind == "protocol" else topologies.names()
    return [
        name
        for name in shipped
        if any(o.name == option for o in describe_options(kind, name, [option]))
    ]


def _find_source_by_name(kind: str, name: str, sources: Sequence[str]) -> str:
    """Returns the path in `sources` of the protocol or topology that results call `name`, such as
    ./mine.py for "mine"; `name` itself if there is none."""
    if name in (DEFAULT, *sources):
        return name
    for source in sources:
        own = catalog.load(source).name if kind == "protocol" else text.unpacked_name(source).stem
        if own == name:
            return source
    return name


def _parse_chosen_names(settings: Sequence[str], kind: str) -> list[str]:
    """Returns the protocols or topologies that the last `protocol=` or `topology=` in `settings`
    names."""
    for key, _, value in (setting.partition("=") for setting in reversed(settings)):
        if key.strip() in (kind, f"grid.{kind}"):
            return [each for each in as_list(parse_value(value.strip())) if isinstance(each, str)]
    return []


def _check_option_tables(
    document: Document, protocols: Sequence[str], settings: Sequence[str]
) -> None:
    """Checks the tables [protocol.NAME] and [topology.NAME], and keys each by the name or path that
    the grid uses."""
    for kind, typed in (("protocol", protocols), ("topology", ())):
        tables: dict[str, dict[str, Any]] = getattr(document, kind)
        for name, content in [*tables.items()]:
            used = [*typed, *document.names(kind)]
            if _find_source_by_name(kind, name, used) not in (DEFAULT, *used):
                used += _parse_chosen_names(settings, kind)
            if (owner := _find_source_by_name(kind, name, used)) not in (DEFAULT, *used):
                dotted = f"{owner}.{min(content, default='')}"  # TOML makes a table of `Level1.x`
                if hint := setting_hints.suggest_impairment_key(dotted, document.options(kind)):
                    raise UsageError(f"{document.source}: [{kind}] unknown key {dotted}; {hint}")
                raise UsageError(
                    f"{document.source}: [{kind}.{owner}] is not in the grid;"
                    f" {suggest_names(owner, (DEFAULT, *used))}"
                )
            options = {info.name for each in used for info in describe_options(kind, each, content)}
            for key in content:
                if key not in options and (others := _list_shipped_owners(kind, key)):
                    raise UsageError(
                        f"{document.source}: [{kind}.{name}] unknown key {key}; it does not apply "
                        f"to {' or '.join(used)}, only to {', '.join(others)}; choose one in "
                        "[grid]"
                    )
            _check_keys(document.source, f"{kind}.{name}", content, options)
            if owner != name:
                if twice := sorted(content.keys() & tables.get(owner, {}).keys()):
                    raise UsageError(
                        f'{document.source}: [{kind}.{name}] and [{kind}."{owner}"] both set '
                        f"{', '.join(twice)} of the same {kind}; keep one table"
                    )
                tables.setdefault(owner, {}).update(tables.pop(name))


def _flatten_variant(table: Mapping[str, Any], prefix: str = "") -> list[tuple[str, Any]]:
    """Returns a variant's changes as pairs of a dotted key and a value. A table below a setting of
    [run] is that setting's value."""
    pairs: list[tuple[str, Any]] = []
    for key, value in table.items():
        dotted = prefix + key
        if isinstance(value, dict) and dotted.removeprefix("run.") not in RUN:
            pairs += _flatten_variant(value, f"{dotted}.")
        else:
            pairs.append((dotted, value))
    return pairs


_SHORT_NUMBER = re.compile(r"[-+]?(?:\.\d+|\d+\.)")
"""Numbers without a leading zero, such as `.5`, which TOML refuses."""


def parse_value(text: str) -> Any:
    """Parses the value of `--set key=text`: as TOML if possible, `a,b` as a list, and anything else
    as a string.

    A value with an `=` is one text: the fields of an impairment, `delay_ms=20,jitter_ms=5`.
    """
    parts = text.split(",")
    if len(parts) > 1 and "=" not in text and not text.lstrip().startswith(("[", "{", '"', "'")):
        return [parse_value(part.strip()) for part in parts]
    if _SHORT_NUMBER.fullmatch(text):
        return float(text)
    try:
        return toml.loads(f"value = {text}")["value"] if "\n" not in text else text
    except ValueError:
        return text
