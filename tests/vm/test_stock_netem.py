"""Real netem on the stock kernel: the table's single impairments, and changes of links."""

from __future__ import annotations

import pickle
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from testbed.records.tables import RunTables
from tests.agreement import bare_probes, comparison, levels
from tests.agreement.figures import ROUNDS
from tests.agreement.rows import ROWS, SECTIONS
from tests.network import dead_links, tc_losses
from tests.tiers import further
from tests.vm import stock_kernel
from topologies import catalog

# At the lowest priority, a minute of processor time can take as long as all other tests.
pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

NOT_BY_NETEM = ("jitter_correlation", "corrupt_ratio")
NAMES = [
    *(name for name in SECTIONS["Impairments"] if name not in NOT_BY_NETEM),
    *("core", "switched_unicast_delay"),
]
IN_CI = ("loss_ratio", "delay_ms", "rate_mbit")
LEVELS = "levels"
HIERARCHY = levels.generate(0)


def trains(name: str, folder: Path) -> bare_probes.Trains:
    if name == LEVELS:
        return bare_probes.Trains(catalog.build("hierarchy", **HIERARCHY.parameters), 1, 25, 0.1, 4)
    (cell,) = ROWS[name].load(folder).cells
    run = cell.run
    return bare_probes.Trains(cell.graph(), run.repeats, ROUNDS, run.round_s, cell.options["train"])


@pytest.fixture(scope="module")
def traces(stock_kernel_here: None, request: pytest.FixtureRequest) -> dict[str, Any]:
    """One guest measures all the cases that were selected."""
    selected = (item for item in request.session.items if item.path == request.path)
    names = [item.callspec.params["name"] for item in selected]
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        changes = [name for name in names if name in dead_links.CASES]
        by_tc = [name for name in names if name in tc_losses.CASES]
        wanted = {name: trains(name, folder) for name in names if name not in changes + by_tc}
        (folder / "trains.pickle").write_bytes(pickle.dumps(wanted))
        code = (
            f"from {bare_probes.__name__} import main; main(); "
            f"from {dead_links.__name__} import main; main({changes}); "
            f"from {tc_losses.__name__} import main; main({by_tc})"
        )
        assert stock_kernel.run(["python", "-c", code], folder) == 0
        measured = {}
        for file in "traces", "dead_links", "tc_losses":
            measured |= pickle.loads((folder / f"{file}.pickle").read_bytes())
        return measured


@pytest.mark.parametrize("name", [name if name in IN_CI else further(name) for name in NAMES])
def test_netem_agrees_with_the_simulator(name: str, traces: dict[str, bare_probes.Trace]) -> None:
    events = pd.DataFrame(traces[name].events, columns=bare_probes.COLUMNS).assign(value=0)
    runs = events[["run"]].drop_duplicates()
    runs = runs.assign(voided=False, round_s=ROWS[name].settings["round_s"])
    tables = RunTables({}, {}, runs, events, *[pd.DataFrame()] * 4)
    assert comparison.against_simulator(name, tables, "stock") == []
    assert comparison.against_hand(name) == []
    counts = events["event"].value_counts()
    assert traces[name].dropped == max(0, counts["send"] - counts["receive"])


@pytest.mark.parametrize("name", [LEVELS])
def test_each_level_loses_its_own_share(name: str, traces: dict[str, bare_probes.Trace]) -> None:
    events = traces[name].events
    received = Counter(f"h{host + 1}" for _, _, host, event, *_ in events if event == "receive")
    datagrams = sum(event[2:5] == (0, "send", 1) for event in events)
    assert levels.implausible(HIERARCHY, datagrams, traces[name].forwarded | received) == []


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "name", ["change_from_python", "change_at_prompt_with_delay", "change_cables"]
)
def test_no_datagram_crosses_a_dead_link(name: str, traces: dict[str, dead_links.Outcome]) -> None:
    assert traces[name].leaks == {}
    assert "netem" in traces[name].backends


SET_WITH_TC = {
    # The bursts of h3 begin with probability 0.1 and end with 0.3, so it loses 0.1 / 0.4.
    "change_a_topo": {"h2->r": ("0.4", False), "h3->r": ("0.25", False), "h4->r": ("nan", False)},
    "change_a_graph": {
        "h1->r1": ("0.3", False),
        "h3->r2": ("0.5", False),
        "r0->r2": ("0.01", True),
        "r1->h1": ("0.2", True),
        "r1->h2": ("0.1", True),
        "r2->r0": ("0.01", True),
    },
}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", SET_WITH_TC)
def test_loss_that_is_set_with_tc_is_shown(name: str, traces: dict[str, tc_losses.Shown]) -> None:
    rows, text = traces[name]
    assert rows == SET_WITH_TC[name]
    assert "loss set with tc: h" in text and "no loss is set" not in text
    assert "h2->r1" not in text and text.count("h1->r1") <= 1  # `tc` has replaced their loss
    assert "no count" in text and "nan" not in text


@pytest.mark.thorough
@pytest.mark.parametrize("name", tc_losses.OVERFLOWS)
def test_overflows_are_shown_apart_from_loss(name: str, traces: dict[str, tc_losses.Shown]) -> None:
    tc_losses.check_overflows(name, traces[name].text)


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["lose_without_overflow"])
def test_random_loss_is_no_overflow(name: str, traces: dict[str, tc_losses.Shown]) -> None:
    text = traces[name].text
    assert "core r0: " in text and "loss set with tc: h1->r" in text
    assert "queue overflows, in packets" not in text


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["remove_a_queue"])
def test_a_removed_queue_is_named_until_loss_restores_it(
    name: str, traces: dict[str, tc_losses.Shown]
) -> None:
    text = traces[name].text
    assert text.startswith("delay 2ms: tc has changed the queue of h1->r1")
    assert "\nloss 1%: tc has changed the queue of h1->r1" in text
    assert "r2 -> h2" in text and "reached 2 of 2 hosts" in text and "core r0: " in text
    assert "without: tc has changed the queue of h1->r1; restore it with `loss RATIO h1 r1`" in text
    assert text.endswith("restored: \n")
