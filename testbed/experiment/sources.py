"""Collects the user's files that an experiment reads, so that they can be copied into its run
directory.

With these copies, the run directory is enough to repeat its result. They are taken when the
experiment is loaded, so a later edit does not reach them. Only the files that a protocol opens
during its runs are added afterwards. A private file has only a name and a time there.
"""

import hashlib
import json
import os
import re
import shlex
import warnings
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import Any

from agents import opened_files
from agents.neighbour_modules import strip_packages
from testbed.errors import Notice, UsageError
from testbed.experiment import experiment_file, setting_values
from testbed.experiment.files import credentials, listings, text, user_modules
from testbed.experiment.files.private_files import (
    HIDDEN,
    OUTSIDE,
    explain_private,
    find_environment,
    is_user_file,
    stamp_file,
)
from testbed.experiment.programs import catalog, program_files
from testbed.experiment.programs.description import MAELSTROM
from topologies import catalog as topologies

FOLDER = "sources"
PLACEHOLDER = "{sources}"
"""Stands for that folder in stored arguments, because a run directory may be moved."""

MAX_PROGRAM_BYTES = 5_000_000
"""Larger programs are not copied, because each trial of a sweep would get a copy."""

TOO_LARGE = "too large"

_SHIPPED = experiment_file.FOLDER.parent
_QUOTED = re.compile(r""""([^"\n]+)"|'([^'\n]+)'""")


@dataclass
class Sources:
    """A *name* is the path of a copy within the folder `sources`. A file without a copy is named by
    the place where a repeat looks for it: in that folder, or at an absolute path."""

    contents: dict[str, bytes] = field(default_factory=dict)
    """By name."""
    names: dict[Path, str] = field(default_factory=dict)
    """By the real path of the original."""
    modes: dict[str, int] = field(default_factory=dict)
    """The permissions of the originals, by name."""
    left_out: dict[str, str] = field(default_factory=dict)
    """The digests of the files that have no copy, by name."""
    reasons: dict[str, str] = field(default_factory=dict)
    """Why each of these files has no copy."""
    opened: set[str] = field(default_factory=set)
    """The names of the data files that a script or protocol has opened."""
    environments: set[str] = field(default_factory=set)
    """The virtual environments that programs need."""
    experiment: str = ""
    """The name of the experiment's own file; empty for a shipped experiment."""
    has_modules: bool = False
    """Whether a protocol imports modules of the user, which Python must find among the copies."""
    listed: dict[str, listings.Listing] = field(default_factory=dict)
    """The folders that the code has listed, by a name such as `profiles/*.txt`."""
    written: set[str] = field(default_factory=set)
    """The names of the folders that the code writes into, and does not make itself."""
    rewritten: dict[str, str] = field(default_factory=dict)
    """The digests of the originals whose copies have other paths inside, by name."""
    stale_data: set[str] = field(default_factory=set)
    """The data files that were edited after a module had read them."""
    variables: dict[str, str] = field(default_factory=dict)
    """The digests of the variables that were set in a protocol's modules before the runs."""

    def digests(self) -> dict[str, str]:
        """Returns the SHA-256 of each file, or the stamp of a private one, by its name."""
        copies = {name: hashlib.sha256(each).hexdigest() for name, each in self.contents.items()}
        return copies | self.left_out

    def list_opened(self) -> dict[Path, str]:
        """Returns the name of the copy of each data file that a script or protocol has opened, by
        the original's real path."""
        return {path: name for path, name in self.names.items() if name in self.opened}

    def describe(self) -> dict[str, Any]:
        """Returns the manifest's entries on the user's files: their hashes, origins and uses.

        - `sources`, `opened`: the SHA-256 of each input file, and of each opened data file.
        - `not_copied`, `environments`: why each omitted file was not copied, and the virtual
          environments used.
        - `originals`: the original paths and working directory, if there is Python code or an
          omitted file.
        - `experiment_file`, `rewritten`: the name of the experiment file's copy, and the
          original's SHA-256 if paths in the copy were rewritten.
        - `listed`: for each directory that the user's code listed, the number of matching entries
          and a hash of their names.
        - `written`: the directories that the user's code writes to.
        - `stale_data`: the files that were edited during the runs, after a module had read them.
          Such a result cannot be extended.
        - `variables`: a hash of each variable that a script set in a protocol's module.
        """
        digests = self.digests()
        originals = {name: str(path) for path, name in self.names.items()}
        needs_originals = self.reasons or self.environments or any(n[-3:] == ".py" for n in digests)
        return {
            "sources": digests,
            "opened": {name: digests[name] for name in sorted(self.opened)},
            "not_copied": dict(self.reasons),
            "environments": sorted(self.environments),
            "originals": originals | {".": os.getcwd()} if needs_originals else {},
            "experiment_file": self.experiment,
            "listed": dict(self.listed),
            "written": sorted(self.written),
            "rewritten": dict(self.rewritten),
            "stale_data": sorted(self.stale_data),
            "variables": dict(self.variables),
        }

    def add(
        self, files: Collection[Path], root: Path | None = None, private: Mapping[Path, str] = {}
    ) -> dict[Path, str]:
        """Copies files that belong together, with their paths below `root` or their common folder.
        Files with a reason in `private` are only recorded. Returns the name of each file."""
        paths = sorted(Path(os.path.abspath(file)) for file in files)
        inside = [path for path in paths if private.get(path) != OUTSIDE]
        root = root or Path(os.path.commonpath([path.parent for path in inside or paths]))
        group, names = Sources(), {}
        for path in paths:
            has_place = inside and path.is_relative_to(root)
            name = names[path] = path.relative_to(root).as_posix() if has_place else str(path)
            group.names[path.resolve()] = name
            if reason := private.get(path) or ("" if has_place else OUTSIDE):
                group.left_out[name], group.reasons[name] = _identify_file(path, reason), reason
            else:
                group.contents[name] = _intern_bytes(path.read_bytes())
                group.modes[name] = path.stat().st_mode & 0o777
        folder = self.merge(group)
        return {path: os.path.join(folder, name) for path, name in names.items()}

    def merge(self, other: Sources) -> str:
        """Adds the files of `other`. If a name is taken by a different file, all go into a numbered
        folder. Returns that folder, such as "2/", or ""."""
        number, folder, own = 1, "", self.digests()
        new = {name: each for name, each in other.digests().items() if not os.path.isabs(name)}
        while any(own.get(folder + name, digest) != digest for name, digest in new.items()):
            number += 1
            folder = f"{number}/"

        def prefix_keys(by_name: Mapping[str, Any]) -> dict[str, Any]:
            return {os.path.join(folder, name): value for name, value in by_name.items()}

        self.contents |= prefix_keys(other.contents)
        self.modes |= prefix_keys(other.modes)
        self.left_out |= prefix_keys(other.left_out)
        self.reasons |= prefix_keys(other.reasons)
        self.names |= {path: os.path.join(folder, name) for path, name in other.names.items()}
        self.opened |= {os.path.join(folder, name) for name in other.opened}
        self.listed |= prefix_keys(other.listed)
        self.written |= {os.path.join(folder, name) for name in other.written}
        self.rewritten |= prefix_keys(other.rewritten)
        self.stale_data |= other.stale_data
        self.variables |= other.variables
        self.environments |= other.environments
        self.has_modules |= other.has_modules
        return folder

    def add_script(self, script: Path, beside: list[Path], relative: list[Path], top: Path) -> None:
        """Copies a topology script or a protocol with its files. Files in `beside` keep their paths
        relative to the script, and files in `relative` relative to the working directory. The
        copies' paths start at the folder `top`, or higher if a file lies outside it."""
        private = _explain_private_files([*beside, *relative], script)
        inside = (file.parent for file in beside if private[file] != OUTSIDE)
        root = Path(os.path.commonpath([top, *inside]))
        self._record_data_files(self.add([script, *beside], root, private))
        self._record_data_files(self.add(relative, Path.cwd(), private) if relative else {})

    def add_opened_in_runs(self, protocol: Path) -> None:
        """Copies the files that a protocol has opened since the experiment was loaded."""
        modules, known = [*map(Path, user_modules.list_module_files(protocol))], {*self.names}
        neighbours = user_modules.select_neighbours(protocol, modules)
        # On another machine, the protocol has another path.
        copies = (name for name in self.contents if Path(name).name == protocol.name)
        copy = Path(self.names.get(protocol) or next(copies, ""))
        if not copy.name:  # cells made in Python have no copy yet
            top = _find_copy_root(protocol) if neighbours else protocol.parent
            self.add_script(protocol, neighbours, [], top)
            copy = Path(self.names[protocol.resolve()])
        beside, relative = _split_opened_files(protocol, modules)
        for file in (*neighbours, *beside, *relative):
            if file.resolve() not in self.names:
                root = protocol.parents[len(copy.parts) - 1]
                if file in relative or not file.is_relative_to(root):
                    root = Path.cwd()
                self._record_data_files(
                    self.add([file], root, _explain_private_files([file], protocol))
                )
        self.add_modules(protocol, modules, known)
        self.note_folders([protocol, *modules])
        self.note_stale_data(modules)
        user_modules.ignore_run_state(modules)

    def add_modules(
        self, protocol: Path, modules: list[Path], known: Collection[Path] = ()
    ) -> None:
        """Copies a protocol's modules to where Python imports them, each with the files that it has
        opened beside itself. Files with a real path in `known` are skipped, and so are the
        protocol's neighbours, which are copied with it."""
        self.has_modules |= bool(modules)
        for module in sorted({*modules} - {*user_modules.select_neighbours(protocol, modules)}):
            root = next(up for up in module.parents if not (up / "__init__.py").exists())
            data = (file for file in _split_opened_files(module, ())[0] if root in file.parents)
            files = [file for file in (module, *data) if file.resolve() not in known]
            self._record_data_files(self.add(files, root, _explain_private_files(files, protocol)))

    def note_folders(self, code: Collection[Path], *, only_with_data: bool = False) -> None:
        """Records the folders that the source files in `code` have listed or written into. With
        `only_with_data`, a listed folder counts only if a file in it was opened."""
        uses = [(file, each) for file in code for each in opened_files.list_accesses(file)]
        made = {Path(each.path) for _, each in uses if each.kind == opened_files.MAKE}
        written = {Path(each.path) for _, each in uses if each.kind == opened_files.WRITE}
        homes = {Path.cwd(), *(file.parent for file in code)}
        for file, access in uses:
            if access.kind not in (opened_files.WRITE, opened_files.LIST):
                continue
            folder, name = Path(access.path), self._name_folder(file, access)
            if access.kind == opened_files.WRITE:
                if not os.path.isabs(name) and made.isdisjoint((folder, *folder.parents)):
                    self.written.add(name)
            elif not listings.is_output(name):
                patterns, data = {access.pattern}, self.list_opened()
                if only_with_data or os.path.isabs(name) or folder in homes | written | made:
                    patterns = listings.choose_patterns(folder.resolve(), access.pattern, data)
                for pattern in patterns:
                    self.listed[str(Path(name, pattern))] = listings.fingerprint_folder(
                        folder, pattern
                    )

    def _name_folder(self, reader: Path, access: opened_files.Access) -> str:
        """Returns a folder's path among the copies, or its absolute path if it lies outside
        them."""
        name = os.path.relpath(access.path)
        if not access.working_directory:
            beside = os.path.dirname(self.names.get(reader.resolve(), ""))
            name = os.path.normpath(Path(beside, os.path.relpath(access.path, reader.parent)))
        return access.path if ".." in Path(name).parts else name

    def note_stale_data(self, modules: Iterable[Path]) -> None:
        """Records, and warns of, the modules' data files that were edited during the runs."""
        for module in modules:
            for file in sorted(user_modules.find_stale_data(module)):
                if (name := self.names.get(file.resolve(), file.name)) not in self.stale_data:
                    self.stale_data.add(name)
                    warnings.warn(
                        f"warning: {name} has changed since {module.name} read it, so the runs may "
                        "use the old data; importlib.reload the module, or restart Python",
                        Notice,
                        stacklevel=1,
                    )

    def _record_data_files(self, names: Mapping[Path, str]) -> None:
        self.opened |= {name for name in names.values() if not name.endswith(".py")}

    def relocate(self, typed: str) -> str:
        """Returns the path of the copy if `typed` is the path of a copied file, and otherwise
        `typed`."""
        if typed.startswith(prefix := f"{MAELSTROM}:"):
            words = map(self.relocate, shlex.split(typed.removeprefix(prefix)))
            return prefix + shlex.join(words)
        name = self._find_copy_name(text.user_path(typed)) if "." in typed or "/" in typed else None
        return f"{PLACEHOLDER}/{name}" if name else typed

    def relocate_setting(self, setting: str) -> str:
        """Returns a setting `key=value` with the paths of copied files replaced by the paths of
        their copies. The key may contain a path, too."""
        key, _, typed = (part.strip() for part in setting.partition("="))
        if owned := re.fullmatch(r"(protocol|topology)\.(.+)\.(\w+)", key):
            key = f"{owned[1]}.{self.relocate(owned[2])}.{owned[3]}"
        value = setting_values.parse_value(typed)
        if isinstance(value, str):
            moved = self.relocate(value)
            return f"{key}={typed if moved == value else moved}"
        if isinstance(value, list) and all(isinstance(each, str) for each in value):
            paths = [*map(self.relocate, value)]
            return f"{key}={typed if paths == value else json.dumps(paths, ensure_ascii=False)}"
        return f"{key}={_QUOTED.sub(self._relocate_quoted, typed)}"

    def _relocate_quoted(self, match: re.Match[str]) -> str:
        typed = match[1] or match[2]
        return match[0].replace(typed, self.relocate(typed))

    def _find_copy_name(self, path: Path) -> str | None:
        """Returns the name of a file's copy; None if it has none, or if its path needs no
        rewriting."""
        name = self.names.get(path.resolve()) if os.path.isfile(path) else None
        if name in self.opened and not path.is_absolute():
            return None  # a repeat runs in the folder of the copies, so this path stays right
        return None if name is None or os.path.isabs(name) else name

    def add_experiment(self, file: Path) -> None:
        """Copies the experiment's file. A path in it is rewritten if it would miss its copy."""
        self.add([file])
        self.experiment = self.names[file.resolve()]

        def rewrite_path(match: re.Match[str]) -> str:
            typed = match[1] or match[2]
            beside = file.parent / text.user_path(typed)
            name = self._find_copy_name(beside if os.path.isfile(beside) else text.user_path(typed))
            wanted = name and os.path.relpath(name, os.path.dirname(self.experiment) or ".")
            if not wanted or wanted == os.path.normpath(typed):
                return match[0]
            return json.dumps(f"./{wanted}", ensure_ascii=False)

        original = text.read(file)
        if (rewritten := _QUOTED.sub(rewrite_path, original)) != original:
            self.contents[self.experiment] = rewritten.encode()
            self.rewritten[self.experiment] = hash_file(file)

    def rename_experiment(self, name: str) -> None:
        """Gives the copy of the experiment's file another name in its folder."""
        old, new = self.experiment, os.path.join(os.path.dirname(self.experiment), name)
        self.names = {path: new if each == old else each for path, each in self.names.items()}
        self.contents[new], self.modes[new] = self.contents.pop(old), self.modes.pop(old)
        self.rewritten = {new: self.rewritten[old]} if self.rewritten else {}
        self.experiment = new


def collect_sources(document: experiment_file.Document, protocols: Iterable[str]) -> Sources:
    """Copies the files of an experiment that was loaded from `document`. `protocols` are the
    `protocol_source` of its cells."""
    sources = Sources()
    for protocol in dict.fromkeys(protocols):
        if program := catalog.find(protocol):
            _add_program(sources, protocol, program.path)
        elif protocol.endswith(".py"):
            _add_protocol(sources, Path(protocol))
    for topology in filter(topologies.is_file, document.names("topology")):
        if os.path.isfile(path := text.user_path(topology)) and path.suffix == ".py":
            _add_topology_script(sources, Path(os.path.abspath(path)))
        elif os.path.isfile(path):
            sources.add([path])
    for path in document.data_files():
        if _SHIPPED not in path.resolve().parents:
            sources.add([path])
    if document.folder != experiment_file.FOLDER:
        sources.add_experiment(text.user_path(document.source))
    check_no_passwords({name: os.fsdecode(each) for name, each in sources.contents.items()})
    return sources


def hash_file(file: Path) -> str:
    """Returns the SHA-256 of a file; "" if it cannot be read."""
    with suppress(OSError), file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()
    return ""


def has_digest(file: Path, digest: str | None) -> bool:
    """Returns whether a file matches a manifest's hash or stamp."""
    return digest in (stamp_file(file), hash_file(file))


def _identify_file(file: Path, reason: str) -> str:
    """Returns the hash of a file that has no copy for this `reason`, or its stamp if it is private.
    Outside the user's folders, the file and its own folder decide that."""
    if reason == OUTSIDE:
        reason = explain_private(file.resolve(), [file.resolve().parent.parent])
    return hash_file(file) if reason in ("", TOO_LARGE) else stamp_file(file)


def check_no_passwords(texts: Mapping[str, str]) -> None:
    """Raises `UsageError` if an input that every result stores has a URL with a password. The keys
    name the inputs."""
    for name, content in texts.items():
        if url := credentials.quote_url_credential(content):
            raise UsageError(
                f"{name}: the URL {url} has a password or key, which the result would store; "
                "read it from an environment variable, or from a file such as credentials.json"
            )


def _add_topology_script(sources: Sources, script: Path) -> None:
    if any(
        script.resolve().parent in Path(f).parents for f in opened_files.list_opened_files(script)
    ):
        script = script.resolve()  # the modules of a symbolic link lie beside its target
    # A module that this process has imported is not opened again for the script.
    modules = user_modules.track_script_modules(script)
    beside, relative = _split_opened_files(script, modules)
    sources.add_script(script, [*beside, *modules], relative, script.parent)
    sources.note_folders([script, *modules], only_with_data=True)  # scripts clear their old logs


def _add_protocol(sources: Sources, protocol: Path) -> None:
    modules = [*map(Path, user_modules.list_module_files(protocol))]
    beside, relative = _split_opened_files(protocol, modules)
    beside += user_modules.select_neighbours(protocol, modules)
    sources.add_script(protocol, beside, relative, _find_copy_root(protocol))
    sources.add_modules(protocol, modules)
    sources.note_folders([protocol, *modules])
    for variable, digest in user_modules.hash_variables(modules).items():
        sources.variables[strip_packages(variable)] = digest


def _find_copy_root(protocol: Path) -> Path:
    """Returns the folder to which the path of a protocol's copy is relative. That is the working
    directory if possible, so that a file such as `../data/x` can be copied too."""
    folders = Path(os.path.abspath(protocol)).parents
    for folder in folders[:-1]:
        if folder.name == FOLDER or folder == Path.cwd():
            return folder
        if folder.name[0] == ".":
            break
    return folders[0]


def _split_opened_files(script: Path, modules: Iterable[Path]) -> tuple[list[Path], list[Path]]:
    """Returns the user's files that a script or its modules have opened by an absolute path, and
    the files opened by a path from the working directory."""
    modules = [*modules]
    opened = {
        Path(path): folder
        for reader in (script, *modules)
        for path, folder in opened_files.list_opened_files(reader).items()
    }
    code = {file.resolve() for file in (script, *modules)}
    files = [
        file
        for file in sorted(opened)
        if os.path.isfile(file) and file.resolve() not in code
        if is_user_file(file) or explain_private(file, _list_user_folders(script)) != OUTSIDE
    ]
    relative = [file for file in files if opened[file] == os.getcwd()]
    return [file for file in files if file not in relative], relative


def _list_user_folders(script: Path) -> list[Path]:
    """Returns the user's folders: a script's folder, the working directory, and PYTHONPATH's
    folders."""
    on_path = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    others = {os.path.abspath(each) for each in (".", *on_path)} - {"/"}  # a container starts in /
    return [script.parent, *map(Path, sorted(others))]


def _explain_private_files(files: Iterable[Path], script: Path) -> dict[Path, str]:
    """Returns why each of a script's files must not be copied; "" if it may."""
    return {
        file: explain_private(file, _list_user_folders(script))
        or (TOO_LARGE if file.stat().st_size > text.MOST_BYTES else "")
        for file in files
    }


def _add_program(sources: Sources, program: str, description: Path) -> None:
    """Copies the files of a user's program, or records only their hashes if they are private, too
    large or outside its folder."""
    is_command = program.startswith(f"{MAELSTROM}:")
    if _SHIPPED in description.parents and not is_command:
        return
    code = {Path(os.path.normpath(file)) for file in catalog.list_code_files(program)}
    code = {file for file in code if is_user_file(file) and _SHIPPED not in file.parents}
    if is_command:
        environments = {*filter(None, map(find_environment, code))}
        named = {file for file in code if os.path.isfile(file) and not find_environment(file)}
        files, private, others = program_files.classify_command_files(named)
    else:
        environments = program_files.find_environments(description)
        files, private, others = program_files.classify_files(description)
    private |= {file: HIDDEN for file in others if file.name[0] == "." and file.is_file()}
    sources.environments |= {*map(str, environments)}
    files = {file for file in files if os.path.isfile(file)}
    code |= program_files.find_outside_modules(files) - private.keys()
    code = {file for file in code if os.path.isfile(file) and environments.isdisjoint(file.parents)}
    is_small = sum(file.stat().st_size for file in files) <= MAX_PROGRAM_BYTES
    if files and is_small:
        sources.add({*files, *private}, private=private)
        code -= {*files, *private}
    for file in sorted(code):
        reason = private.get(file) or (OUTSIDE if is_small else TOO_LARGE)
        sources.left_out[str(file)] = _identify_file(file, reason)
        sources.reasons[str(file)] = reason


@lru_cache(maxsize=256)
def _intern_bytes(content: bytes) -> bytes:
    """Returns a cached object equal to `content`, so that a sweep's trials share one copy in
    memory."""
    return content
