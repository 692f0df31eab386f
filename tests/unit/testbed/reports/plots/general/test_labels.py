"""The words for settings on axes and in legends."""

from __future__ import annotations

import pytest

from testbed.reports.plots.general import labels


@pytest.mark.parametrize(("value", "words"), [(6, "6"), ("[6]", "node 6"), ("[6,7]", "nodes 6, 7")])
def test_the_numbers_of_killed_nodes_do_not_read_as_a_count(value: object, words: str) -> None:
    assert labels.format_value("kill.nodes", value) == words


def test_a_caption_keeps_lists_apart(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(labels, "list_distinct_values", lambda *_: ["[2,6]", "[4,12]"])
    assert labels._describe_range([], "hosts_per_subnet") == "[2,6] or [4,12]"
