"""The fixture that reads a network file."""

import warnings

import pytest

from topologies import catalog


@pytest.fixture
def read(tmp_path):
    def read(suffix, content, **parameters):
        path = tmp_path / f"net.{suffix}"
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        catalog.forget_files()
        with warnings.catch_warnings(record=True, action="always") as notes:
            graph = catalog.build(str(path), **parameters)
        return graph, "\n".join([*(str(note.message) for note in notes), *graph.overrides])

    return read
