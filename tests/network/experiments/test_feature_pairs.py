"""Each pair of features works on hosts and in the simulator, and each feature in each way of use.

With `clock = skip`, hosts and simulator have the same records. So `simulate`, `run`, `load`, a
sweep and the command must give one table. A new feature adds a value to `FEATURES`, and the cases
follow by themselves.
"""

from __future__ import annotations

import csv
import importlib
import shutil
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain, combinations, product
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.cli import main
from testbed.errors import UsageError
from testbed.runner.claim_checks import check_claims
from testbed.runner.sweep import prepare
from tests.tiers import further

pytestmark = pytest.mark.filterwarnings("ignore::testbed.errors.Notice")

FEATURES = {
    "protocol": {
        "push": "",
        "bare": 'grid.protocol = ["push", "./Mine.py"]',  # it has only the required methods
        "pull": 'grid.protocol = ["pull", "topology_aware"]',
        "centralized": 'grid.protocol = ["centralized", "push_pull"]',
    },
    "network": {
        "two_subnets": "",
        "hierarchy": 'grid.topology = "hierarchy"',
        "weighted": 'topology.weights = "s2=3"',
        "ring": 'grid.topology = "./ring.csv"',
        "topo": 'grid.topology = "./Sites.py"',
    },
    "sizes": {"one_size": "grid.nodes = 8", "two_sizes": "grid.nodes = [4, 8]"},
    "links": {
        "plain": "",
        "loss": "grid.loss_ratio = [0.0, 0.2]",
        "level": "topology.level1 = { loss_ratio = 0.2, delay_ms = 10 }",
    },
    "faults": {
        "no_fault": "",
        "dead": "grid.dead_ratio = 0.25",
        "kill": 'faults = [{ kind = "kill", at_round = 1, nodes = 2 }]',
    },
    "kind": {
        "spread": "",
        "saturated": 'run = { kind = "saturated", rounds = 10 }',
        "stream": 'run = { kind = "stream", messages = 3, interval_s = 0.5 }',
    },
    "metrics": {
        "usual": "",
        "chosen": 'experiment.metrics = ["traffic", "residue"]',
        "busiest": 'experiment.metrics = ["busiest_link_packets_per_round"]',
    },
    "bounds": {
        "no_bound": "",
        "residue": "expect.residue = { most = 0 }",
        "load": "expect.core_packets_per_round = { most = 5 }",
        "comparison": 'expect.core_packets_per_round = { most = 2, baseline = "BASELINE" }',
    },
}
"""The line of an experiment file for each value. Without a line, the keys are left out."""

COSTLY = {"law": 'grid.nodes = [4, 6, 8, 12, 64]\nexpect.traffic = { grows = "O(N)" }'}
"""These values take too long for all their pairs. Each gets one case, with no other key."""

REFUSED = {
    ("dead", "saturated"): "saturated",
    ("kill", "saturated"): "saturated",
    ("topo", "two_sizes"): "Sites has 8",
    ("ring", "level"): "level1",
    ("push", "comparison"): "no cell is left to test",
}
"""The pairs that the manual rules out, with words of their errors."""

SHORT_CASES = [
    ("bare", "two_subnets", "one_size", "plain", "no_fault", "saturated", "usual", "no_bound"),
    ("push", "hierarchy", "one_size", "level", "kill", "spread", "chosen", "residue"),
]

LIVE_FEATURES = {
    "protocol": ("push", "bare"),
    "network": ("two_subnets", "ring", "topo"),
    "links": ("plain", "loss", "level"),
    "faults": ("no_fault", "kill"),
    "kind": ("spread", "saturated"),
}
"""The values that a script can give to live gossip."""

RING = "from,to,delay_ms\na,b,5\nb,c,5\nc,d,5\nd,a,5\n"
SITES = """from mininet.topo import Topo

class Sites(Topo):
    def build(self):
        core = self.addSwitch("s0")
        for site in 1, 2:
            self.addLink(core, self.addSwitch(f"s{site}"), delay="2ms")
            for host in range(4):
                self.addLink(f"s{site}", self.addHost(f"h{site}{host}"))
"""
VIEWS = (
    *("headline", "effects", "remarks", "cells", "runs", "routers", "links", "access_links"),
    *("claims", "verdict_table"),
)
ONE_POINT = "timing=free"
"""A sweep whose only trial is the experiment itself."""
QUIET = {"plots": False, "progress": False}
SMALL = {"clock": "skip", "repeats": 2, **QUIET}

Case = tuple[str, ...]


def list_pairs(values: Sequence[str]) -> set[frozenset[str]]:
    return {*map(frozenset, combinations(values, 2))}


def cover_pairs(
    features: Mapping[str, Collection[str]], given: Sequence[Case] = ()
) -> Iterator[Case]:
    """Yields cases until each pair of values has occurred that is not refused. A case begins with
    a missing pair, and each other feature gets the value that adds most pairs."""
    refused = {*map(frozenset, REFUSED)}
    pairs = [pair for two in combinations(features.values(), 2) for pair in product(*two)]
    covered = refused.union(*map(list_pairs, given))
    for pair in (pair for pair in pairs if frozenset(pair) not in covered):
        case = pair
        for values in features.values():
            if not {*values} & {*case}:
                longer = ((*case, value) for value in values)
                allowed = (each for each in longer if not list_pairs(each) & refused)
                case = max(allowed, key=lambda each: len(list_pairs(each) - covered))
        covered |= list_pairs(case)
        yield tuple(value for values in features.values() for value in values if value in case)


@pytest.fixture(autouse=True)
def users_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    shutil.copy(Path(__file__).parents[2] / "data/user_files/mine.py", "Mine.py")
    Path("ring.csv").write_text(RING)
    Path("Sites.py").write_text(SITES)
    yield
    for name in "Mine", "Sites":
        sys.modules.pop(name, None)


def write_experiment(case: Case) -> str:
    lines = (
        values[name] for values in (*FEATURES.values(), COSTLY) for name in values if name in case
    )
    baseline = next((name for name in case if name in ("pull", "centralized")), "push")
    text = "\n".join(lines).replace("BASELINE", baseline)
    Path("case.toml").write_text(text)
    return "./case.toml"


def import_class(name: str) -> type:
    return getattr(importlib.import_module(name), name)


def read_table(file: Path) -> list[dict[str, str]]:
    return [*csv.DictReader(file.read_text().splitlines())]


def use_result(result: testbed.Result) -> list[dict[str, str]]:
    """Asks for each view of a result, and returns its table."""
    for view in VIEWS:
        getattr(result, view)
    result.show(details=True)
    result.show(by="router")
    return read_table(result.report("table.csv"))


def cover_values(cases: Sequence[Case], given: Sequence[Case] = ()) -> Iterator[Case]:
    """Yields cases until each of their values has occurred, in them or in the `given` ones."""
    missing = {*chain(*cases)} - {*chain(*given)}
    while missing:
        case = max(cases, key=lambda each: len(missing.intersection(each)))
        missing -= {*case}
        yield case


def simulate_case(case: Case, seed: int) -> list[dict[str, str]]:
    """Simulates a case, asks for each view of its result, and returns its table."""
    file = write_experiment(case)
    objects = {"protocols": ["push", import_class("Mine")]} if "bare" in case else {}
    objects |= {"topology": import_class("Sites")()} if "topo" in case else {}
    table = use_result(testbed.simulate(file, seed=seed, **SMALL, **objects))
    assert {(row["runs"], row["void_runs"]) for row in table} == {("2", "0")}
    return table


def run_both_ways(case: Case, seed: int) -> tuple[testbed.Result, list[dict[str, str]]]:
    """Asserts that simulator, hosts and the stored result have one table. Returns the stored result
    and that table."""
    table = simulate_case(case, seed)
    result = testbed.run(write_experiment(case), seed=seed, **SMALL)
    assert result.tables.evidence == "emulated"
    assert use_result(result) == table

    stored = testbed.load()
    assert stored.cells.equals(result.cells) and stored.headline == result.headline
    assert stored.verdict_table.equals(result.verdict_table)
    return stored, table


LONG_CASES = [*cover_pairs(FEATURES, SHORT_CASES), *((name,) for name in COSTLY)]
EACH_VALUE = [*cover_values(LONG_CASES, SHORT_CASES)]
LIVE_PAIRS = [*cover_pairs(LIVE_FEATURES)]
EACH_LIVE_VALUE = [*cover_values(LIVE_PAIRS)]


@pytest.mark.long
@pytest.mark.network
@pytest.mark.parametrize("case", EACH_VALUE, ids="-".join)
def test_each_feature_has_a_table_in_the_simulator(case: Case) -> None:
    """The next test also emulates these cases, but not in CI."""
    simulate_case(case, seed=1)


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.network
@pytest.mark.parametrize("case", [*SHORT_CASES, *map(further, LONG_CASES)], ids="-".join)
def test_each_way_of_use_gives_the_same_table(case: Case) -> None:
    file = write_experiment(case)
    (trial,) = prepare(file, [ONE_POINT], settings=["clock=skip"], repeats=2).trials
    stored, table = run_both_ways(case, trial.seed)

    sweep = testbed.sweep(file, ONE_POINT, **SMALL)
    assert len(sweep.cells) == len(table)
    assert read_table(sweep.run_dir / "table.csv") == [row | {"timing": "free"} for row in table]

    extended = testbed.run(file, extend=stored, repeats=3, **QUIET)
    assert [row["runs"] for row in read_table(extended.run_dir / "table.csv")] == ["3"] * len(table)
    assert {*extended.tables.runs["seed"]} > {*stored.tables.runs["seed"]}

    line = f"run {file} --set clock=skip --repeats 2 --seed {trial.seed} --no-plots --junit j.xml"
    assert main(line.split()) in ((0,) if "no_bound" in case else (0, 3, 4))
    assert read_table(Path("results/case/latest/table.csv")) == table

    if case not in SHORT_CASES:  # a plot takes as long as a run
        assert "<img" in stored._repr_html_()


@pytest.mark.thorough
@pytest.mark.network
@pytest.mark.in_lab
@pytest.mark.parametrize(
    "case",
    [case if case in EACH_LIVE_VALUE else further(case) for case in LIVE_PAIRS],
    ids="-".join,
)
def test_a_script_saves_the_result_that_is_loaded(case: Case) -> None:
    """Live gossip runs in real time, so its figures are not those of the simulator."""
    protocol, network, links, *_ = case
    topo = "./Sites.py" if links == "level" else import_class("Sites")()  # an object has no levels
    networks = {"two_subnets": network, "ring": "./ring.csv", "topo": topo}
    losses = {"plain": {}, "loss": {"loss_ratio": 0.2}, "level": {"level1": "loss_ratio=0.2"}}
    size = {} if network == "topo" else {"nodes": 8}
    with testbed.Network(networks[network], **size, **losses[links]) as net:
        gossip = net.start_gossip("./Mine.py" if protocol == "bare" else protocol, round_s=0.2)
        source, *_, victim = (host for host in net.hosts if host.name.startswith("h"))
        if "kill" in case:
            gossip.kill(victim)
        gossip.multicast(source).wait()
        if "saturated" in case:
            assert gossip.core_load(rounds=5) > 0
    saved = gossip.save(plots=False)
    assert saved.runs["hosts_reached"].iloc[0] == (7 if "kill" in case else 8)
    assert ("saturated" in {*saved.tables.runs["kind"]}) == ("saturated" in case)
    assert use_result(saved) == read_table(saved.run_dir / "table.csv")
    assert testbed.load().cells.equals(saved.cells)


@pytest.mark.long
@pytest.mark.parametrize("pair", REFUSED, ids="-".join)
def test_a_pair_that_is_left_out_is_refused(pair: tuple[str, str]) -> None:
    with pytest.raises(UsageError, match=REFUSED[pair]):
        check_claims([experiment.load(write_experiment(pair))])
