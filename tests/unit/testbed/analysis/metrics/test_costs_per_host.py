"""A cost per host is a mean over the hosts that ran."""

import math

import pytest

import testbed
from testbed.analysis import metrics
from testbed.experiment.expect.bound import Bound
from testbed.verdicts.bounds import censoring

pytestmark = pytest.mark.long


def simulate(folder, fault, **settings):
    """Runs 16 hosts, of which the fault affects 8."""
    file = folder / "mine.toml"
    file.write_text(f"grid.nodes = 16\n[[faults]]\nnodes = 0.5\n{fault}")
    quiet = {"results": folder, "plots": False, "progress": False}
    return testbed.simulate(file, repeats=2, seed=1, **settings, **quiet)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("fault", "hosts"),
    [
        ('kind = "kill"\nat_round = 0', 8),
        ('kind = "pause"\nat_round = 0', 8),
        ('kind = "kill"\nat_round = 0\nfor_rounds = 1', 16),
        ('kind = "kill"\nat_round = 1', 16),
    ],
)
def test_messages_are_divided_by_the_hosts_that_ran(tmp_path, fault, hosts):
    result = simulate(tmp_path, fault, protocols="push")
    sends = result.tables.events.query("event == 'send'").groupby("run").size()
    assert [*result.runs["traffic"]] == [*result.runs["updates"]] == [*sends / hosts]


def test_bytes_and_control_are_divided_by_the_hosts_that_ran(tmp_path):
    fault = 'kind = "kill"\nat_round = 0'
    tables = simulate(tmp_path, fault, protocols="pull", kind="stream", messages=1).tables
    events, runs = tables.events, metrics.per_run(tables)
    sent = events[events["event"] == "send"]
    assert [*runs["sent_bytes"]] == [*(sent["bytes"] + 28).groupby(sent["run"]).sum() / 8]
    heard = events[
        (events["event"] == "receive") & ~events["type"].isin(tables.manifest["data_types"])
    ]
    by_members = heard.groupby("run").size().to_numpy() - runs["source_heard_control_per_message"]
    assert [*runs["control_heard_per_member"]] == [*by_members / 7]
    total, each = (
        metrics.load(f"core_bytes_per_{unit}").compute(tables) for unit in ("second", "node")
    )
    assert [*each] == [*total / 8]


def test_the_lower_limit_of_a_total_does_not_count_dead_hosts(tmp_path):
    tables = simulate(
        tmp_path, 'kind = "kill"\nat_round = 0', protocols="push", horizon_rounds=2
    ).tables
    bound = Bound("sends_to_last_infection", most=1)
    unfinished = metrics.per_run(tables).assign(sends_to_last_infection=math.inf)
    limits = censoring.find_lower_limits(bound, unfinished, tables)
    sends = tables.events.query("event == 'send'").groupby("run").size().to_numpy()
    assert limits.sum() > 1 and (limits <= sends + 1e-3).all()
