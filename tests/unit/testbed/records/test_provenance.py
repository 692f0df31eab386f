"""The hash of the code follows its files."""

from __future__ import annotations

import pytest

from testbed.install import commit
from testbed.records import provenance


def test_the_hash_changes_with_a_file_while_a_program_goes_on(tmp_path, monkeypatch) -> None:
    own, users = tmp_path / "own.py", tmp_path / "users.py"
    monkeypatch.setattr(provenance, "_walk_source_files", lambda _: [str(own)])
    users.write_text("b = 1")
    hashes = []
    for text in ("a = 1", "a = 22", "a = 1"):
        own.write_text(text)
        hashes += [provenance.code_hash([users]), provenance.code_hash()]
    assert hashes[:2] == hashes[4:] and len(set(hashes)) == 4


@pytest.mark.parametrize(
    "text",
    [
        None,
        "[tool.ruff]",
        '[project]\ndynamic = ["version"]',
        "[",
        '[project]\nname = "thesis"\nversion = "2.3"',
    ],
)
def test_packages_that_were_copied_into_a_project_have_no_version(text, tmp_path, monkeypatch):
    if text is not None:
        (tmp_path / "pyproject.toml").write_text(text)
    monkeypatch.setattr(commit, "set_up_file", lambda name: tmp_path / name)
    assert provenance.find_own_version.__wrapped__() == "unknown"
