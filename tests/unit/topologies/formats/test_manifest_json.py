"""A Graph comes back from its text as it was."""

from __future__ import annotations

import pytest

from topologies import catalog
from topologies.formats import manifest_json


@pytest.mark.parametrize("name", catalog.names())
def test_the_text_of_a_network_holds_all_of_it(name: str) -> None:
    graph = catalog.build(
        name, loss_ratio=0.1, core="delay_ms=5,rate_mbit=3", links="h2 delay_ms=9"
    )
    text = manifest_json.to_text(graph)
    assert manifest_json.from_text(text) == graph
    assert manifest_json.from_text(text) is manifest_json.from_text(text)
