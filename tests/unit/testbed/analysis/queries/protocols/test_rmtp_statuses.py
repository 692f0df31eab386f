"""Status messages are counted while the source multicasts, and at the source by themselves."""

from __future__ import annotations

import pytest

from testbed.analysis import metrics
from tests import synthetic


@pytest.mark.parametrize(("name", "value"), [("status_", 7.0), ("source_status_", 3.0)])
def test_per_message_metrics_omit_traffic_before_and_after_the_stream(
    name: str, value: float
) -> None:
    values = metrics.load(f"{name}per_message").compute(synthetic.reporting(nodes=8))
    assert values.tolist() == [value, value]


def test_one_multicast_alone_has_no_span_to_count_in() -> None:
    values = metrics.load("status_per_message").compute(synthetic.reporting(messages=1))
    assert values.isna().all()


def test_status_per_message_is_nan_for_other_protocols() -> None:
    assert metrics.load("status_per_message").compute(synthetic.recovery()).isna().all()
