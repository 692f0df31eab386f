"""A stored result of hosts grows by `extend`."""

import pytest

import testbed
from testbed.records import run_directory

pytestmark = [pytest.mark.network, pytest.mark.long]


def test_an_extended_result_has_the_events_of_a_longer_experiment(tmp_path):
    """The drivers' own events have the run 0, and must not be added to a stored run."""
    quiet = {"results": tmp_path, "plots": False, "progress": False}
    small = {"protocols": "push", "nodes": 4, "clock": "skip", "seed": 1, **quiet}
    first = testbed.run("latency", repeats=2, **small)
    whole, longer = (
        run_directory.load(result.run_dir).events
        for result in (
            testbed.run("latency", repeats=3, extend=first, **quiet),
            testbed.run("latency", repeats=3, **small),
        )
    )
    assert (longer["run"] == 0).any()
    sizes = [events["run"].value_counts().drop(0).to_dict() for events in (whole, longer)]
    assert sizes[0] == sizes[1]
