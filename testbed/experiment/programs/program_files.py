"""Chooses the files that are copied with a user's program to a run directory or to another machine.

A description may lie in a home folder, so its folder is not sent as a whole. The files and folders
that it names with `{here}` are sent. So is each file beside them whose name stands in a file that
is sent, as in `import settings` or `source ./lib.sh`. That works for any language, but misses names
that a program computes. If a program extends Python's search path, the modules that it imports from
a folder above are sent too. A notice names the files that stay. Private files and virtual
environments always stay, see `testbed.experiment.files.private_files`.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from testbed.experiment.files import user_modules
from testbed.experiment.files.private_files import (
    UNREADABLE,
    explain_private,
    find_environment,
    is_user_file,
)
from testbed.experiment.programs import catalog

_MODULES = {".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".lua", ".pm", ".class", ".beam", ".so"}
"""Code names these files without their suffix."""

_IMPLIED = {"__init__.py", "__main__.py", "index.js", "package.json"}
"""An interpreter reads these files although no code names them."""

_NEVER_NEEDED = {"__pycache__", ".git", ".gitignore", ".DS_Store", ".mypy_cache", ".ruff_cache"}

_LARGEST_SOURCE = 2**20
"""A larger file is data or a compiled program, in which short names occur by chance."""

_MOST_LEVELS_ABOVE = 2
"""A shared library may lie this many folders above a script, as for `challenges/3b/main.py`."""

_EXTENDS_PATH = re.compile(rb"sys\.path\b|PYTHONPATH|addsitedir")
"""Without one of these, Python cannot import from a folder above, and a file there that has the
name of an import, such as `~/config.py`, is unrelated to the program."""

_NAMED = 10
"""So many names fit into a notice."""


def choose_files_to_send(description: Path) -> tuple[set[Path], str]:
    """Returns the program's files to send, and a notice about the files left behind; "" if there
    are none."""
    sent, private, left = classify_files(description)
    code = {Path(os.path.normpath(file)) for file in catalog.list_code_files(str(description))}
    left |= {*private, *(file for file in code - sent if is_user_file(file))}
    private |= dict.fromkeys(venvs := find_environments(description), "a virtual environment")
    left = {path for path in left if venvs.isdisjoint(path.parents)} | venvs
    left.discard(description.with_name("results"))
    if not left:
        return sent, ""
    first = sorted(left, key=lambda path: (path not in private, not _may_be_secret(path), path))
    first.sort(key=lambda path: (path not in code, path.suffix not in _MODULES))
    names = ", ".join(
        str(path).removeprefix(f"{description.parent}/")
        + (f" ({private[path]})" if path in private else "")
        for path in first[:_NAMED]
    )
    more = f" and {len(left) - _NAMED} more" if len(left) > _NAMED else ""
    remedies = []
    if left != {*private}:
        remedies.append("if it needs one, add a line `# {here}/NAME` to that file")
    if private:
        remedies.append("put a private file on the machine yourself, and give its path")
    if UNREADABLE in private.values():
        remedies.append("`chmod o+rX` lets a file or folder be sent")
    return sent, f"{description.name} is sent without {names}{more}; {'; '.join(remedies)}"


def classify_files(description: Path) -> tuple[set[Path], dict[Path, str], set[Path]]:
    """Returns the program's files that may be copied, its private files with the reason for each,
    and the other entries of their folders. A hidden entry is listed only if code names it."""

    def explain_private_file(file: Path) -> str:
        # A path such as `{here}/../common` makes the folder above one of the user's.
        return explain_private(file, [Path(os.path.commonpath([description.parent, file]))])

    files, left = _add_mentioned_files({description, *_list_named_files(description)})
    files |= _find_shared_python_modules(files)
    left -= files
    private = {file: why for file in files - {description} if (why := explain_private_file(file))}
    return files - private.keys(), private, left


def classify_command_files(named: set[Path]) -> tuple[set[Path], dict[Path, str], set[Path]]:
    """Returns the copyable files, the private files and the other folder entries of a program that
    has only a command. `named` are the files in that command."""
    files, left = _add_mentioned_files(named)
    folders = {file.parent for file in named}
    private = {file: why for file in files if (why := explain_private(file, folders))}
    for module in _find_shared_python_modules(files) - files:
        files.add(module)
        above = [Path(os.path.commonpath([folder, module])) for folder in folders]
        if why := explain_private(module, above):
            private[module] = why
    return files - private.keys(), private, left


def find_outside_modules(files: Collection[Path]) -> set[Path]:
    """Returns the modules that `files` name in a form such as `../common/util`, and that are not
    among them."""
    paths = {path for file in files for path in _find_parent_references(file)} - {*files}
    return {path for path in paths if path.suffix in (*_MODULES, ".sh") and os.path.isfile(path)}


def _find_shared_python_modules(files: Collection[Path]) -> set[Path]:
    """Returns the modules that Python files import from outside their own folders, as several
    programs with one library do after extending `sys.path`."""
    found: set[Path] = set()
    if not _EXTENDS_PATH.search(_concatenate_small_files(files)):
        return found
    for script in (file for file in files if file.suffix == ".py"):
        roots = _list_import_roots(script)
        waiting = [(script, "")]
        while waiting:
            for name in user_modules.list_imported_names(*waiting.pop()):
                module = _locate_module(name, roots)
                if module and module not in found and not module.is_relative_to(script.parent):
                    found.add(module)
                    package = name if module.stem == "__init__" else name.rpartition(".")[0]
                    waiting.append((module, package))
    return found


def _list_import_roots(script: Path) -> list[Path]:
    """Returns the folders from which a script may import: its own, those above it, and their
    subfolders that it names in a string."""
    text = os.fsdecode(_concatenate_small_files([script]))
    words = dict.fromkeys(re.findall(r"""["'/](\w[\w.-]*)/?(?=["'])""", text))
    roots = [script.parent]
    for folder in script.parents[:-1][1 : 1 + _MOST_LEVELS_ABOVE]:
        roots += [folder, *(folder / word for word in words if os.path.isdir(folder / word))]
    return [root for root in roots if is_user_file(root)]


def _locate_module(name: str, roots: Iterable[Path]) -> Path | None:
    for root in roots:
        path = root.joinpath(*name.split("."))
        for file in (path / "__init__.py", path.with_suffix(".py")):
            if os.path.isfile(file):
                return file
    return None


def find_environments(description: Path) -> set[Path]:
    """Returns the virtual environments that contain a path from a program's description."""
    paths = (*_list_named_paths(description), *map(Path, catalog.list_code_files(str(description))))
    return {*filter(None, map(find_environment, paths))} - {*description.parents}


def _list_named_files(description: Path) -> Iterator[Path]:
    """Yields the files that a description names with `{here}`, and the files in the folders that it
    names."""
    for path in _list_named_paths(description):
        if find_environment(path) in (None, *description.parents):
            yield from _walk_files(path, ())


def _list_named_paths(description: Path) -> Iterator[Path]:
    text = description.read_text(encoding="utf-8", errors="replace")
    for rest in re.findall(r"\{here\}/(?=([^\"'\n]+))", text):
        # A name may have blanks, and other words may follow it. The longest one that exists counts.
        ends = [match.start() for match in re.finditer(r"[^\w./-]|$", rest)]
        paths = (Path(os.path.normpath(f"{description.parent}/{rest[:end]}")) for end in ends[::-1])
        path = next(filter(os.path.exists, paths), None)
        if path and path not in description.parents:
            yield path


def _walk_files(path: Path, above: tuple[Path, ...]) -> Iterator[Path]:
    if os.path.isfile(path):
        yield path
    elif os.path.isdir(path) and (real := path.resolve()) not in above:
        for entry in _list_entries([path]):
            yield from _walk_files(entry, (*above, real))


def _add_mentioned_files(named: set[Path]) -> tuple[set[Path], set[Path]]:
    """Returns the `named` files plus the files that they mention, and the remaining entries of
    their folders."""
    sent, text = {*named}, _concatenate_small_files(named)
    folders = {file.parent for file in named}
    left = _list_entries(folders) - named - folders
    seen = {folder.resolve() for folder in folders}
    while found := {
        path for path in left if _is_mentioned(text, path) and not _may_be_secret(path)
    }:
        files = {*filter(os.path.isfile, found)}
        below = {path for path in found if os.path.isdir(path) and path.resolve() not in seen}
        seen |= {folder.resolve() for folder in below}
        sent |= files
        text += _concatenate_small_files(files)
        left = (left - found) | _list_entries(below)
    left |= {path for file in sent for path in _find_parent_references(file)} - sent
    return sent, {path for path in left if path.name[0] != "." or _is_mentioned(text, path)}


def _find_parent_references(file: Path) -> Iterator[Path]:
    """Yields the existing paths that a file names in a form such as `../common/util`."""
    for name in {*re.findall(r"\.\./[\w./-]*\w", os.fsdecode(_concatenate_small_files([file])))}:
        for suffix in ("", *_MODULES):
            if os.path.exists(path := os.path.normpath(f"{file.parent}/{name}{suffix}")):
                yield Path(path)


def _may_be_secret(path: Path) -> bool:
    """Returns whether a path is hidden, or a data file without a suffix. A mere mention does not
    send such a file. Code and comments have words such as `key` and `token` by chance."""
    is_data = os.path.isfile(path) and not os.access(path, os.X_OK)
    return path.name[0] == "." or (is_data and not path.suffix)


def _is_mentioned(text: bytes, path: Path) -> bool:
    module = path.name.partition(".")[0] if path.suffix in _MODULES else ""
    name = os.fsencode(module or path.name)
    whole = rb"(?<!\w)%s(?!\w)" % re.escape(name)
    return path.name in _IMPLIED or (name in text and re.search(whole, text) is not None)


def _concatenate_small_files(files: Iterable[Path]) -> bytes:
    readable = (file for file in files if os.access(file, os.R_OK))
    small = (file for file in readable if file.stat().st_size <= _LARGEST_SOURCE)
    return b"".join(file.read_bytes() + b"\n" for file in small)


def _list_entries(folders: Iterable[Path]) -> set[Path]:
    entries: set[Path] = set()
    for folder in folders:
        with suppress(PermissionError):
            entries |= {path for path in folder.iterdir() if path.name not in _NEVER_NEEDED}
    return {
        path for path in entries if not (os.path.isdir(path) and find_environment(path) == path)
    }
