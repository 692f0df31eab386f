"""A caption names only the settings that had an effect."""

from __future__ import annotations

from dataclasses import replace

import pandas as pd
import pytest

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.faults import Fault
from testbed.reports.plots.style import captions
from tests import synthetic

OWN_TCP, OWN_UDP = 256 + 6, 256 + 17


@pytest.mark.parametrize(
    ("types", "control", "is_named"),
    [
        ([OWN_UDP], "cubic", False),
        ([OWN_UDP], "bbr", False),
        ([OWN_UDP, OWN_TCP], "cubic", True),
        ([], "cubic", False),
        ([], "bbr", True),
    ],
)
def test_the_congestion_control_is_named_only_for_a_program_that_may_have_sent_tcp(
    types: list[int], control: str, is_named: bool
) -> None:
    tables = synthetic.program((4,), 2)
    counters = pd.DataFrame({"batch": 1, "type": types, "packets": 5})
    [cell] = cell_conditions.read_conditions(replace(tables, counters=counters)).values()
    cell = replace(cell, timing="", run=replace(cell.run, congestion_control=control))
    assert (f"congestion control {control}" in captions.describe_conditions([cell])) == is_named


def test_the_lossy_links_explain_the_loss_between_hosts_and_not_a_fault() -> None:
    fault = Fault(kind="loss", at_round=0, nodes=(1,), loss_ratio=0.5)
    cell = Conditions(nodes=4, parameters={"level1": "loss_ratio=0.1"}, faults=(fault,))
    assert next(captions.describe_network([cell])) == (
        "loss 0% to 19% between hosts (10% at level 1), more packets lost by faults"
    )
