"""The sentences that programs ask for, from the rows of a summary."""

from __future__ import annotations

import pytest

from testbed._compat import answer_sentences
from testbed.analysis.summaries import cell_summary
from tests import synthetic


@pytest.mark.long
def test_there_is_a_sentence_for_each_protocol_under_each_loss() -> None:
    rows = [
        row
        for loss, seed in ((0.3, 1), (0.0, 2))
        for row in cell_summary.summarize_cells(
            synthetic.latency((8, 16), 12, seed=seed, loss_ratio=loss)
        )
    ]
    said = answer_sentences.of(rows)
    assert [each.partition(" reached all 16 hosts in ")[0] for each in said] == [
        *("Push", "topology_aware"),
        *("At 30% loss, push", "At 30% loss, topology_aware"),
    ]
