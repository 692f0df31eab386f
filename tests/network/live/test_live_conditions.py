"""A script's rows name the loss that applied, in an experiment's words."""

import pytest

import testbed
from testbed.evaluation.rows import row_settings
from testbed.summary.conditions.network_line import describe_run_networks

pytestmark = [pytest.mark.long, pytest.mark.network]

SHAPE = {"branches": "2x2", "nodes": 8}


def measure(net, folder):
    gossip = net.start_gossip("push", seed=1)
    gossip.measure_spread(2, source="random")
    return gossip.save("mine", results=folder, plots=False)


def describe(result):
    names = row_settings.name_rows(row_settings.find_varied(result.summary))
    return names, [line.short for line in describe_run_networks([result.tables]) if line.short]


@pytest.mark.parametrize(
    ("change", "settings", "axis"),
    [
        (
            lambda net, loss: net.set_loss(loss, level=1),
            {"level1": {"loss_ratio": [0, 0.3]}},
            "level1.loss_ratio",
        ),
        (
            lambda net, loss: net.set_link_loss(loss, "r2", "r6"),
            {"links": ["r2-r6 loss_ratio=0", "r2-r6 loss_ratio=0.3"]},
            "links.r2-r6.loss_ratio",
        ),
        (
            lambda net, loss: net["r1"].connectionsTo(net["r3"])[0][0].config(loss_ratio=loss),
            {"links": ["r1>r3 loss_ratio=0", "r1>r3 loss_ratio=0.3"]},
            "links.r1>r3.loss_ratio",
        ),
        (
            lambda net, loss: net.set_loss(loss, "s2"),
            {"links": ["r4>s2 loss_ratio=0", "r4>s2 loss_ratio=0.3"]},
            "links.r4>s2.loss_ratio",
        ),
        (lambda net, loss: net.set_loss(loss), {"loss_ratio": [0, 0.3]}, "loss_ratio"),
    ],
)
@pytest.mark.ci_cases(1)
def test_a_loop_over_a_loss_reads_like_a_sweep(start_network, tmp_path, change, settings, axis):
    net = start_network("hierarchy", **SHAPE, clock="skip")
    for loss in 0, 0.3:
        change(net, loss)
        result = measure(net, tmp_path)
    common = {"protocols": ["push"], "repeats": 2, "results": tmp_path, "plots": False}
    sweep = testbed.simulate("latency", topology="hierarchy", **SHAPE, **settings, **common)
    assert describe(result) == describe(sweep)
    assert result.plot(x=axis).axes[0].get_xlabel().endswith("(%)")


def test_a_row_loses_the_setting_that_the_script_replaced(start_network, tmp_path) -> None:
    net = start_network("hierarchy", **SHAPE, level1={"loss_ratio": 0.1}, clock="skip")
    net.set_loss(0.6, level=1)
    assert measure(net, tmp_path).summary[0]["parameters"]["level1"] == "loss_ratio=0.6"
    net.set_loss(0.5, level=2)
    rows = [row["parameters"] for row in measure(net, tmp_path).summary]
    assert [(row["level1"], row["level2"]) for row in rows] == [
        ("loss_ratio=0.6", "loss_ratio=0"),
        ("loss_ratio=0.6", "loss_ratio=0.5"),
    ]
