"""Finds out from their manifests whether results ran different code under one protocol name."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, product
from pathlib import PurePath
from typing import Any, NamedTuple

from testbed.records.tables import RunTables
from testbed.spelling import join_words


class _Code(NamedTuple):
    """The code that one protocol of a result ran."""

    protocol: str
    testbed: str
    """The hash of the testbed, which includes the built-in protocols."""
    own_files: frozenset[str]
    """The hash of the user's protocol file or program description; empty for a built-in one."""
    other_files: frozenset[tuple[str, str]]
    """The name and hash of each module, data file or executable that a user's protocol may use."""


def describe_code_changes(results: Sequence[Sequence[RunTables]]) -> str:
    """Returns a sentence if the code of a protocol differs between results, and otherwise "". Each
    result is given as the tables of its run directories."""
    codes = [{code for each in own for code in _list_code(each.manifest)} for own in results]
    pairs = [
        (one, other)
        for sides in combinations(codes, 2)
        for one, other in product(*sides)
        if one.protocol == other.protocol
    ]
    if edited := sorted(one.protocol for one, other in pairs if one.own_files != other.own_files):
        return f"The code of {join_words(edited)} differs between the results."
    if files := sorted(
        name
        for one, other in pairs
        for name in dict(one.other_files - other.other_files).keys() & dict(other.other_files)
    ):
        return f"The code or its data differs between the results, in {join_words(files)}."
    if any(one.testbed != other.testbed for one, other in pairs):
        return "The testbed's code, which includes the built-in protocols, differs between results."
    return ""


def _list_code(manifest: Mapping[str, Any]) -> Iterator[_Code]:
    cells = manifest.get("experiment", {}).get("cells", ())
    sources = {cell["protocol"]: PurePath(cell.get("protocol_source", "")) for cell in cells}
    files = [(PurePath(name), digest) for name, digest in manifest.get("sources", {}).items()]
    # Networks and experiment files are compared through the settings that they produce.
    topologies = {cell.get("topology") for cell in cells}
    others = frozenset(
        (str(path), digest)
        for path, digest in files
        if path.stem not in topologies and str(path) != manifest.get("experiment_file")
    )
    # The oldest results have only one hash, of the testbed and the user's files together.
    testbed = manifest.get("testbed_code") or manifest.get("code", "")
    for protocol, source in sources.items():
        own = frozenset(digest for path, digest in files if path.name == source.name)
        yield _Code(protocol, testbed, own, frozenset() if str(source) == protocol else others)
