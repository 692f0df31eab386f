"""The lines on the measured loss never show a missing count as zero."""

from __future__ import annotations

from typing import Any

import pandas as pd
import pytest

from testbed.records.tables import RunTables
from testbed.summary.conditions.measured_loss import describe_measured_loss
from testbed.summary.notes import list_texts

COUNTED = {"links": "level 1 links", "configured": [0.2, 0.2], "dropped": 21, "offered": 100}


def describe(
    *networks: dict[str, Any], loss_ratio: float = 0.2, core: str = "", **manifest: Any
) -> list[str]:
    manifest["boots"] = [
        {"boot": n, "backend": "nftables", **own} for n, own in enumerate(networks)
    ]
    cell = {"protocol": "push", "topology": "two_subnets", "nodes": 4, "loss_ratio": loss_ratio}
    manifest["experiment"] = {"cells": [{"index": 0, "parameters": {"core": core}, **cell}]}
    runs = pd.DataFrame({"boot": range(len(networks)), "cell": 0, "round_s": 0.1, **cell})
    return list_texts(
        describe_measured_loss([RunTables(manifest, {}, runs, *[pd.DataFrame()] * 5)])
    )


def make_network(backend: str = "nftables", **entry: Any) -> dict[str, Any]:
    return {"backend": backend, "link_loss": [{**COUNTED, "expected": 20.0, **entry}]}


@pytest.mark.parametrize(
    ("network", "said"),
    [
        (make_network(), "20%, measured 21% (42 of 200 packets dropped)"),
        (make_network("netem"), "packets dropped, including queue overflows)"),
        (make_network(configured=[0.1, 0.5]), "10 to 50% (20% weighted by traffic), measured 21%"),
        (make_network(configured=[0, 0.5], expected=None), "0 to 50% (changing during the runs), "),
        (make_network(dropped=0, offered=0), "20%; not measured, because no packet used"),
        (make_network(dropped=None, offered=None, expected=None), "the backend has no count"),
        ({}, "this result has no count of the drops"),
    ],
)
def test_equal_networks_share_a_line(network: dict[str, Any], said: str) -> None:
    (line,) = describe(network, network)
    assert said in line


def test_other_ratios_and_uncounted_networks_have_their_own_lines() -> None:
    first, second, third = describe(make_network(), make_network(configured=[0.5, 0.5]), {})
    assert "configured 20%" in first and "configured 50%" in second
    assert third.endswith("no count of the drops on 1 of its networks")


def test_lossless_and_simulated_results_have_no_line() -> None:
    assert describe({}, loss_ratio=0) == describe({}, evidence="simulated") == []


def test_a_lossy_link_that_duplicates_has_no_measured_figure() -> None:
    (line,) = describe(make_network(), core="loss_ratio=0.2,duplicate_ratio=0.5")
    assert "20%; not measured, because the loss of a duplicated packet" in line
    (line,) = describe(make_network(), core="duplicate_ratio=0.5")
    assert "measured 21%" in line
