"""Recognises a program that was given as a protocol, and suggests its description.

To load a protocol is to run its file. A program would then open its ports on the user's machine,
and might never return. So this reads the source first.
"""

import ast
import builtins
import json
import os
import re
import shlex
import sys
from functools import cache
from pathlib import Path

from testbed.experiment.files import python_source

INTERPRETERS = {".py": "python3", ".js": "node", ".mjs": "node", ".pl": "perl", ".rb": "ruby"}
_OF_PROTOCOLS = re.compile(rb"\b(from|import) +(agents|testbed)\b|__protocol__")
_OF_PROGRAMS = re.compile(rb"\b(socket|socketserver|asyncio|argparse|argv|stdin|__main__)\b")


@cache
def is_program(name: str, *, surely: bool = True) -> bool:
    """Returns whether a file looks like a stand-alone program. With `surely`, a file does not count
    if one of its classes might inherit from a protocol."""
    path = Path(os.path.expanduser(name))
    if not (os.path.isfile(path) and os.access(path, os.R_OK)):
        return False
    source = path.read_bytes()
    try:
        nodes = [*ast.walk(python_source.parse(source))]
    except SyntaxError, ValueError, RecursionError:
        return path.suffix != ".py" and (path.suffix in INTERPRETERS or os.access(path, os.X_OK))
    if _OF_PROTOCOLS.search(source) or not _OF_PROGRAMS.search(source):
        return False
    # A base class from elsewhere may be a protocol.
    harmless = {*vars(builtins), *sys.stdlib_module_names}
    classes = [node for node in nodes if isinstance(node, ast.ClassDef)]
    for node in nodes:
        if (
            isinstance(node, ast.ImportFrom)
            and _get_first_identifier(node.module) in sys.stdlib_module_names
        ):
            harmless.update(alias.asname or alias.name for alias in node.names)
    return not surely or all(
        _get_first_identifier(ast.unparse(base))
        in harmless | {other.name for other in classes if other != each}
        for each in classes
        for base in each.bases
    )


def suggest_description(name: str) -> str:
    """Returns advice on how to run a program as a node, with a TOML description to start from
    unless it is a Maelstrom node."""
    path = Path(os.path.expanduser(name))
    interpreter = [INTERPRETERS[path.suffix]] if path.suffix in INTERPRETERS else []
    if b"broadcast_ok" in path.read_bytes():
        command = shlex.join([*interpreter, name])
        return f'write "maelstrom:{command}" to run it as a Maelstrom node'
    words = [*interpreter, f"{{here}}/{path.name}", "{port}", "{peers}"]
    return (
        f"save these lines as {name.removesuffix(path.suffix)}.toml, adapt them, and "
        "give that file as the protocol:\n\n"
        f"    start = {json.dumps(words, ensure_ascii=False)}\n"
        "    ports = [7000]\n"
        '    tell = "{id}"  # the input line that makes it multicast\n'
        "    patterns.delivered = 'got (?P<id>\\w+)'  # its output line for a delivery"
    )


def _get_first_identifier(dotted: str | None) -> str:
    return re.split(r"\W", dotted or "")[0]
