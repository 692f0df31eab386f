"""Runs and sizes are added until a user's claim is decided."""

import json
import re
import shlex
from contextlib import chdir
from pathlib import Path
from types import SimpleNamespace

import pytest
from pandas.testing import assert_frame_equal

import testbed
from testbed.cli import main
from testbed.errors import Notice
from testbed.experiment import load
from testbed.experiment.expect import fitted_defaults
from testbed.records import analysis_cache
from testbed.records.checkpoints import LOOK, Checkpoints
from testbed.runner.added_sizes import load_with_needed_sizes
from testbed.runner.simulation import expected_s
from testbed.runner.simulation.costs import count_runs
from testbed.summary.verdicts import wording
from testbed.verdicts.verdict import Verdict

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

FLOOD = """
from agents.protocols.push import Push
class Flood(Push):
    def draw(self):
        return [peer for peer in range(self.view.nodes) if peer != self.view.me] * 50
"""
MEAN = "mean rounds_to_all <= 4.2"
"""Push needs about 3 rounds for 16 hosts."""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def simulate(expect=MEAN, **keywords):
    keywords = {"protocols": "push", "nodes": 16, "seed": 1, **keywords}
    return testbed.simulate("latency", expect=expect, plots=False, progress=False, **keywords)


def list_words(result):
    return [wording.word(each) for each in result.verdicts if each.claim == "expect"]


@pytest.mark.thorough
def test_added_runs_are_those_of_more_repeats():
    result = simulate()
    [cell] = result.tables.manifest["experiment"]["cells"]
    assert list_words(result) == ["holds"] and cell["run"]["repeats"] == len(result.runs) > 50
    planned = simulate(repeats=len(result.runs))
    assert_frame_equal(result.tables.deliveries, planned.tables.deliveries)
    assert result.runs["seed"].is_unique


def test_no_runs_are_added_if_the_user_has_set_them():
    result = simulate(repeats=50)
    assert list_words(result) == ["open"] and len(result.runs) == 50


HIERARCHY = {"topology": "hierarchy", "branches": "2x2x2", "level1.loss_ratio": 0.2, "nodes": 32}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("claim", "settings", "runs"),
    [
        (
            "rounds_to_all >= 1.15 * push",
            {"protocols": ["push", "topology_aware"], **HIERARCHY},
            140,
        ),
        ("rounds_to_all <= 6.5", {"nodes": 64}, 360),
        ("rounds_to_all <= 20 in 99% of the runs", {"nodes": 4}, 459),
    ],
)
def test_a_true_claim_gets_the_runs_that_it_needs(claim, settings, runs):
    result = simulate(claim, **settings)
    assert list_words(result) == ["holds"] and len(result.runs) == runs


@pytest.mark.parametrize(("repeats", "word"), [(58, "open"), (59, "holds")])
def test_the_runs_that_the_user_chose_get_the_whole_error_rate(repeats, word):
    assert list_words(simulate("rounds_to_all <= 20", nodes=4, repeats=repeats)) == [word]


@pytest.mark.thorough
def test_a_clearly_false_threshold_is_refuted_before_it_could_hold():
    result = simulate("rounds_to_all <= 1 in 99.99% of the runs", nodes=4)
    assert list_words(result) == ["refuted"] and len(result.runs) == fitted_defaults.MAX_REPEATS


def list_verdicts(result):
    """Returns what the tests of a fixed sample have found."""
    fixed = [v for v in result.verdicts if v.claim == "expect" and "cap" not in v.details[0]]
    return [(v.part, v.verdict, v.runs, v.measured, v.low, v.high, v.p) for v in fixed]


FIXED = [
    "median rounds_to_all(push) <= 1.4",
    "rounds_to_all(push) <= 0.85 * pull",
]
SMALL = {"protocols": ["push", "pull"], "nodes": 4}


@pytest.mark.thorough
def test_all_readers_agree_on_a_result_with_added_runs(capsys):
    claims = [
        "rounds_to_all(push) <= 20 in 96% of the runs",
        "rounds_to_all(push) <= 2 * pull",
    ]
    result = simulate(claims, **SMALL)
    wanted = list_verdicts(result)
    assert [each[2] for each in wanted] == [2 * 60, 113]  # 0.96^113 = 0.0099
    (result.run_dir / analysis_cache.FILE).unlink(missing_ok=True)
    assert list_verdicts(testbed.load(result.run_dir)) == wanted
    assert list_verdicts(result.expect(claims)) == wanted
    main(["show", str(result.run_dir), "--json"])
    shown = [*map(Verdict.of_row, json.loads(capsys.readouterr().out)["verdicts"])]
    assert list_verdicts(SimpleNamespace(verdicts=shown)) == wanted


@pytest.mark.thorough
def test_a_verdict_does_not_depend_on_the_other_claims():
    result = simulate(["mean rounds_to_all <= 1.9", *FIXED], **SMALL)
    alone = [simulate(claim, **SMALL) for claim in FIXED]
    assert len(result.runs) > max(len(each.runs) for each in alone)
    assert sorted(list_verdicts(result)) == sorted(list_verdicts(each)[0] for each in alone)


@pytest.mark.thorough
def test_a_saturated_load_gets_more_runs_of_the_same_length():
    claim, quiet = "core_packets_per_round <= 17.5", {"plots": False, "progress": False}
    result = testbed.simulate(
        "core_load", protocols="push", nodes=16, expect=claim, seed=1, **quiet
    )
    assert list_words(result) == ["holds"] and len(result.runs) == 800
    assert result.tables.batches["rounds"].nunique() == 1


@pytest.mark.thorough
def test_a_sweep_gives_the_whole_error_rate_to_a_comparison_across_its_trials():
    claims = [
        "rounds_to_all(push) <= 0.85 * pull",
        "rounds_to_all(fan_out=3) <= rounds_to_all(fan_out=2)",
    ]
    quiet = {"plots": False, "progress": False}
    sweep = testbed.sweep(
        "latency", over={"fan_out": [2, 3]}, simulate=True, expect=claims, seed=1, **SMALL, **quiet
    )
    within, *across = sweep.verdicts
    assert within.level == 0.995  # a fifth of the error rate, for two pairs
    assert [(each.level, each.runs) for each in across] == [(0.95, 2 * 60)] * 2
    assert list_verdicts(testbed.load(sweep.run_dir)) == list_verdicts(sweep)


@pytest.mark.thorough
def test_an_extension_tests_all_runs_of_the_cells_that_it_extends():
    claim, quiet = "rounds_to_all <= 20", {"plots": False, "progress": False}
    first = simulate()
    [verdict] = first.expect(claim).verdicts[-1:]
    repeats = int(re.search(r"repeats=(\d+)", verdict.remedy)[1])
    assert (wording.word(verdict), verdict.runs) == ("open", 50) and repeats > len(first.runs)
    wider = testbed.simulate("latency", extend=first, nodes=[8], expect=claim, **quiet)
    runs = {each[2] for each in list_verdicts(wider)}
    assert runs == {50, (wider.runs["nodes"] == 8).sum()}
    longer = testbed.simulate("latency", extend=first, repeats=repeats, expect=claim, **quiet)
    assert [each[2] for each in list_verdicts(longer)] == [repeats]


@pytest.mark.thorough
def test_an_extension_keeps_the_looks_of_other_cells_only():
    quiet = {"plots": False, "progress": False}
    first = simulate("rounds_to_all <= 20", nodes=4)
    wider = testbed.simulate("latency", extend=first, nodes=[8], **quiet)
    assert [(v.runs, v.level) for v in wider.verdicts[-2:]] == [(90, 0.98), (90, 0.9)]
    longer = testbed.simulate("latency", extend=first, repeats=95, **quiet)
    assert (longer.verdicts[-1].runs, longer.verdicts[-1].level) == (95, 0.9)


@pytest.mark.thorough
def test_the_budget_counts_the_setup_of_very_small_runs():
    """Their events take 0.5 ms, but the needed 36,880 runs take over three minutes."""
    settings = {"protocols": "centralized", "nodes": 8, "access.delay_ms": 2}
    result = simulate("mean seconds_to_all <= 6 ms", **settings)
    assert list_words(result) == ["open"] and len(result.runs) == 60


@pytest.mark.thorough
def test_no_runs_are_added_if_the_budget_cannot_decide(monkeypatch):
    monkeypatch.setattr(fitted_defaults, "BUDGET_S", 0.05)
    result = simulate()
    [verdict] = (each for each in result.verdicts if each.claim == "expect")
    assert verdict.needed_runs > len(result.runs) == 50 and "repeats=" in verdict.remedy


@pytest.mark.thorough
def test_only_open_cells_get_runs_and_keep_their_message_types():
    Path("mine.py").write_text("from agents.protocols.push import Push\nclass Mine(Push): pass")
    result = simulate("mean rounds_to_all(push) <= 4.2", protocols=["./mine.py", "push"])
    runs = result.runs["protocol"].value_counts()
    assert runs["push"] > runs["mine"] == 50
    sends = result.tables.events.query("event == 'send'").merge(result.runs[["run", "protocol"]])
    assert sends.groupby("protocol")["type"].nunique().tolist() == [1, 1]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("engine", ["event", "rounds"])
def test_a_command_resumes_after_an_interruption_among_the_added_runs(monkeypatch, engine):
    settings = {"engine": engine, "timing": "sync", "expect": "mean rounds_to_all <= 5.5"}
    whole, add = simulate(**settings), Checkpoints.add

    def add_and_interrupt(self, tables, **facts):
        add(self, tables, **facts)
        if tables and self.joined(LOOK):
            raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(Checkpoints, "add", add_and_interrupt)
        simulate(**settings)
    resumed = simulate(**settings, resume=True)
    assert_frame_equal(resumed.tables.runs, whole.tables.runs)
    assert list_words(resumed) == ["holds"]


@pytest.mark.thorough
def test_a_result_with_added_runs_and_sizes_can_be_repeated_and_extended(tmp_path):
    Path("own.toml").write_text('[experiment]\nname = "own"\n[grid]\nprotocol = ["centralized"]')
    first = testbed.simulate("./own.toml", expect="most_sends = O(N)", plots=False, progress=False)
    assert list_words(first) == ["holds"] and first.runs["nodes"].nunique() >= 4
    command = shlex.split(json.loads((first.run_dir / "manifest.json").read_text())["command"])
    with chdir(first.run_dir):
        assert main([*command[1:], "--no-plots", "--results", str(tmp_path / "again")]) == 0
    again = testbed.load(results="again").tables
    assert_frame_equal(again.runs, first.tables.runs)
    budget_s = first.tables.manifest["experiment"]["budget_s"]
    assert again.manifest["experiment"]["budget_s"] == budget_s < fitted_defaults.BUDGET_S
    grown = simulate()
    extended = testbed.simulate("latency", extend=grown, nodes=[8], plots=False, progress=False)
    assert extended.runs["nodes"].value_counts().to_dict() == {16: len(grown.runs), 8: 60}


@pytest.mark.thorough
def test_a_growth_rate_gets_runs_at_the_tested_sizes_until_its_last_look(monkeypatch):
    monkeypatch.setattr("testbed.runner.added_runs.LOOKS", 2)
    claim = "core_packets_per_round = O(N)"
    result = testbed.simulate(
        "core_load",
        protocols="push",
        nodes=[4, 8, 12, 16, 32, 64],
        expect=claim,
        seed=1,
        plots=False,
        progress=False,
    )
    [verdict] = (each for each in result.verdicts if each.claim == "expect")
    runs = result.runs["nodes"].value_counts()
    for each, cell in zip(
        verdict.details, load("core_load", settings=["nodes=4,8,12,16,32,64"]).cells, strict=False
    ):
        assert runs[cell.nodes] / count_runs(cell) in ((1, 2, 4) if each["is_tested"] else (1,))
    assert runs[4] > 100
    assert verdict.needed_runs and result.runs["seed"].is_unique


@pytest.mark.thorough
def test_each_trial_of_a_sweep_gets_runs():
    sweep = testbed.sweep(
        "latency",
        over={"fan_out": [2, 3]},
        simulate=True,
        protocols="push",
        nodes=16,
        expect=MEAN,
        plots=False,
        progress=False,
    )
    assert list_words(sweep) == ["holds", "holds"]


def load_sizes(*settings, name="latency", trials=1, **arguments):
    arguments = {"variant": "quick", "expect": ["rounds_to_all = O(log N)"], **arguments}
    loaded = load_with_needed_sizes(
        lambda more: load(name, settings=[*settings, *more], **arguments), "event", trials
    )
    return sorted({cell.nodes for cell in loaded.cells})


def test_log_n_gets_1024_hosts_unless_the_user_has_set_the_sizes():
    assert load_sizes() == [8, 16, 32, 64, 256, 1024]
    assert load_sizes("nodes=8,16,64,256") == [8, 16, 64, 256]
    assert load_sizes(expect=["traffic = O(N)"]) == [8, 16, 32, 64, 256]


def test_added_sizes_and_added_runs_share_one_budget():
    def load_latency(more):
        return load("latency", variant="quick", expect=["rounds_to_all = O(log N)"], settings=more)

    loaded = load_with_needed_sizes(load_latency, "event")
    sizes_s = sum(expected_s(cell) for cell in loaded.cells if cell.nodes == 1024)
    assert 0 < sizes_s == pytest.approx(fitted_defaults.BUDGET_S - loaded.budget_s)


def test_no_sizes_are_added_beyond_the_budget_or_to_a_network_of_fixed_size():
    with pytest.warns(Notice, match="1,024 hosts are not added: they would exceed the budget"):
        assert max(load_sizes(trials=100)) == 256
    assert load_sizes("hosts_per_subnet=4") == [8]


@pytest.mark.parametrize(
    ("more", "sizes"),
    [
        ("", [16, 64, 256, 1024]),
        ('topology = "star"\n[topology]\nsubnets = 20', [64, 128, 256, 1024]),
        ("[protocol.default]\nfan_out = 16\nreplacement = false", [64, 128, 256, 1024]),
    ],
)
def test_the_default_size_gets_a_smaller_one_only_if_the_settings_allow_it(more, sizes):
    Path("own.toml").write_text(f'[grid]\nprotocol = "push"\n{more}')

    def load_own(settings):
        return load("./own.toml", expect=["rounds_to_all = O(log N)"], settings=settings)

    with pytest.warns(Notice, match="hosts are added"):
        loaded = load_with_needed_sizes(load_own, "event")
    assert sorted(cell.nodes for cell in loaded.cells) == sizes


def test_no_sizes_are_added_for_a_flood():
    Path("flood.py").write_text(FLOOD)
    Path("own.toml").write_text('[experiment]\nname = "own"\n[grid]\nprotocol = ["./flood.py"]')
    with pytest.warns(Notice, match="not added: flood sends too many messages"):
        assert len(load_sizes(name="./own.toml", variant="default")) == 1


def test_added_sizes_leave_an_option_named_nodes_alone(tmp_path):
    protocol = tmp_path / "few.py"
    protocol.write_text(
        "from dataclasses import dataclass\n"
        "from agents.protocols.push import Push\n"
        "class Few(Push):\n"
        "    @dataclass(frozen=True)\n"
        "    class Options(Push.Options):\n"
        "        nodes: int = 3\n"
    )
    assert load_sizes(protocols=[str(protocol)]) == [8, 16, 32, 64, 256, 1024]
