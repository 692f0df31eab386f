"""The user's files that an experiment reads, for the folder `sources` of its run directory.

With these copies, the run directory is enough to repeat its result. They are taken when the
experiment is loaded, so a later edit does not reach them.
"""

from __future__ import annotations

import ast
import hashlib
import json
import os
import re
import shlex
import stat
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path

from testbed.experiment import experiment_file
from testbed.experiment.files import text
from testbed.experiment.programs import _program_files, _user_modules, catalog
from testbed.experiment.programs.description import MAELSTROM
from topologies import catalog as topologies

FOLDER = "sources"
PLACEHOLDER = "{sources}"
"""Stands for that folder in stored arguments, because a run directory may be moved."""

MAX_PROGRAM_BYTES = 5_000_000
"""Larger programs are not copied, because each trial of a sweep would get a copy."""

_SHIPPED = experiment_file.FOLDER.parent
_QUOTED = re.compile(r""""([^"\n]+)"|'([^'\n]+)'""")


@dataclass
class Sources:
    """A *name* is the path of a copy within the folder `sources`."""

    contents: dict[str, bytes] = field(default_factory=dict)
    """By name."""
    names: dict[Path, str] = field(default_factory=dict)
    """By the real path of the original."""
    executable: set[str] = field(default_factory=set)
    left_out: dict[str, str] = field(default_factory=dict)
    """The digests of programs' files that have no copy, by path."""
    experiment: str = ""
    """The name of the experiment's own file; empty for a shipped experiment."""
    has_modules: bool = False
    """Whether a protocol imports modules of the user, which Python must find among the copies."""

    def digests(self) -> dict[str, str]:
        """The SHA-256 of each file, by its name or, without a copy, its path."""
        return {name: _digest(each) for name, each in self.contents.items()} | self.left_out

    def add(self, files: Collection[Path], root: Path | None = None) -> None:
        """Copies files that belong together, with their paths below `root` or their common
        folder."""
        paths = sorted(Path(os.path.abspath(file)) for file in files)
        root = root or Path(os.path.commonpath([path.parent for path in paths]))
        group = Sources()
        for path in paths:
            name = path.relative_to(root).as_posix()
            group.contents[name] = _shared(path.read_bytes())
            group.names[path.resolve()] = name
            if path.stat().st_mode & stat.S_IXUSR:
                group.executable.add(name)
        self.merge(group)

    def merge(self, other: Sources) -> None:
        """Adds other copies. If one of their names is taken, they get a numbered folder."""
        number, folder = 1, ""
        while any(
            self.contents.get(folder + name, new) != new for name, new in other.contents.items()
        ):
            number += 1
            folder = f"{number}/"
        self.contents |= {folder + name: content for name, content in other.contents.items()}
        self.names |= {path: folder + name for path, name in other.names.items()}
        self.executable |= {folder + name for name in other.executable}
        self.left_out |= other.left_out
        self.has_modules |= other.has_modules

    def relocate(self, typed: str) -> str:
        """Replaces the path of a copied file by that of its copy. Other words stay."""
        if typed.startswith(prefix := f"{MAELSTROM}:"):
            words = map(self.relocate, shlex.split(typed.removeprefix(prefix)))
            return prefix + shlex.join(words)
        name = self._name_of(text.user_path(typed)) if "." in typed or "/" in typed else None
        return f"{PLACEHOLDER}/{name}" if name else typed

    def relocate_setting(self, setting: str) -> str:
        """`relocate` for the paths in `key=value`. A key may have one, too."""
        key, _, typed = (part.strip() for part in setting.partition("="))
        if owned := re.fullmatch(r"(protocol|topology)\.(.+)\.(\w+)", key):
            key = f"{owned[1]}.{self.relocate(owned[2])}.{owned[3]}"
        value = experiment_file.from_text(typed)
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

    def _name_of(self, path: Path) -> str | None:
        return self.names.get(path.resolve()) if os.path.isfile(path) else None

    def add_experiment(self, file: Path) -> None:
        """Copies the experiment's file. A path in it is rewritten if it would miss its copy."""
        self.add([file])
        self.experiment = self.names[file.resolve()]

        def rewrite(match: re.Match[str]) -> str:
            typed = match[1] or match[2]
            beside = file.parent / text.user_path(typed)
            name = self._name_of(beside if os.path.isfile(beside) else text.user_path(typed))
            wanted = name and os.path.relpath(name, os.path.dirname(self.experiment) or ".")
            if not wanted or wanted == os.path.normpath(typed):
                return match[0]
            return json.dumps(f"./{wanted}", ensure_ascii=False)

        original = text.read(file)
        if (rewritten := _QUOTED.sub(rewrite, original)) != original:
            self.contents[self.experiment] = rewritten.encode()

    def rename_experiment(self, name: str) -> None:
        """Gives the copy of the experiment's file another name in its folder."""
        old, new = self.experiment, os.path.join(os.path.dirname(self.experiment), name)
        self.names = {path: new if each == old else each for path, each in self.names.items()}
        self.contents[new], self.experiment = self.contents.pop(old), new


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
        if os.path.isfile(path := text.user_path(topology)):
            sources.add(_with_files_beside(path) if path.suffix == ".py" else [path])
    for path in document.data_files():
        if _SHIPPED not in path.resolve().parents:
            sources.add([path])
    if document.folder != experiment_file.FOLDER:
        sources.add_experiment(text.user_path(document.source))
    return sources


def _add_protocol(sources: Sources, protocol: Path) -> None:
    sources.add([protocol])
    for module in map(Path, _user_modules.files(protocol)):
        root = next(folder for folder in module.parents if not (folder / "__init__.py").exists())
        sources.add([module], root)
        sources.has_modules = True


def _add_program(sources: Sources, program: str, description: Path) -> None:
    if _SHIPPED in description.parents and not program.startswith(f"{MAELSTROM}:"):
        return
    code = {Path(os.path.normpath(file)) for file in catalog.files(program)}
    code = {file for file in code if _program_files.is_users(file) and _SHIPPED not in file.parents}
    files = code if program.startswith(f"{MAELSTROM}:") else _program_files.choose(description)[0]
    files = {file for file in files if os.path.isfile(file) and os.access(file, os.R_OK)}
    if files and sum(file.stat().st_size for file in files) <= MAX_PROGRAM_BYTES:
        sources.add(files)
        code -= files
    for file in sorted(code):
        with suppress(OSError):
            sources.left_out[str(file)] = _digest(file.read_bytes())


def _with_files_beside(script: Path) -> set[Path]:
    """A script, the modules in its folder that it imports, and the files there that it names."""
    folder = script.resolve().parent
    files, waiting = {folder / script.resolve().name}, [script.resolve()]
    while waiting:
        for name in _file_names(waiting.pop(), folder):
            path = Path(os.path.normpath(folder / name))
            if path not in files and folder in path.parents and _is_input(path):
                files.add(path)
                waiting += [path] if path.suffix == ".py" else []
    return files


def _is_input(path: Path) -> bool:
    """A hidden file or one without a suffix may be a secret, such as a key."""
    if not (os.path.isfile(path) and os.access(path, os.R_OK)):
        return False
    return path.name[0] != "." and bool(path.suffix) and path.stat().st_size <= text.MOST_BYTES


def _file_names(module: Path, folder: Path) -> Iterator[str]:
    """The paths below `folder` that a module's imports and strings may mean."""
    package = ".".join(module.parent.relative_to(folder).parts)
    for name in _user_modules.imported_names(module, package):
        yield from (f"{name.replace('.', '/')}{end}" for end in (".py", "/__init__.py"))
    with suppress(SyntaxError, ValueError):
        for node in ast.walk(ast.parse(module.read_bytes())):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value


@lru_cache(maxsize=256)
def _shared(content: bytes) -> bytes:
    """Returns the first equal object, so that the trials of a sweep share one copy in memory."""
    return content


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()
