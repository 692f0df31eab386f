"""The unit of a load's interval is an independent run, wherever that interval is used."""

from dataclasses import asdict, replace
from pathlib import Path

import pytest
import scipy.stats

import testbed
from testbed import experiment
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.analysis.queries.load import independent_runs
from testbed.claims.lecture import topology_aware
from testbed.errors import Notice
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import cell_summary, load_metric, row_settings
from testbed.summary.answer import assembly
from testbed.verdicts import selection
from testbed.verdicts.bounds import thresholds
from testbed.verdicts.verdict import VERIFIED
from tests.generated.equal_cells import SLOW_TIMER

LOAD = "core_packets_per_round"
PUSH = '[grid]\nnodes = 8\n[protocol.push]\nretention = "forever"\n[run]\n'
SATURATED = f'{PUSH}kind = "saturated"\nsources = "all"\n'
BURSTS = f'{SATURATED}[topology.default]\ncore = "loss_ratio=0.3,burst_packets=30"\n'


def write(folder: Path, text: str) -> str:
    (folder / "case.toml").write_text(text)
    return str(folder / "case.toml")


def simulate(folder: Path, text: str, seed: int = 1, **keywords):
    return testbed.simulate(write(folder, text), seed=seed, results=folder, plots=False, **keywords)


def test_runs_of_unequal_length_keep_their_overall_rate() -> None:
    assert [*independent_runs.compute_run_rates([10, 2, 4], [1, 1, 2], [7, 9, 9])] == [7, 1]


@pytest.mark.long
def test_table_bound_claim_and_compare_have_the_scatter_of_runs(tmp_path: Path) -> None:
    result = simulate(tmp_path, f"{BURSTS}[expect]\n{LOAD} = {{ most = 6 }}", seed=3, repeats=10)
    loads = result.tables.batches.groupby("first_run")["core_packets"].mean()
    student = scipy.stats.ttest_1samp(loads, 0).confidence_interval
    (row,), (bound,) = (
        cell_summary.summarize_cells(result.tables),
        thresholds.evaluate(result.tables),
    )
    (arm,) = selection.select_saturated_arms([result.tables], "push")
    assert len(loads) == row[LOAD]["n"] == 10
    assert (row[LOAD]["low"], row[LOAD]["high"]) == pytest.approx(student())
    assert arm.core_load().interval(0.95) == pytest.approx(student())
    assert (bound.low, bound.high) == pytest.approx(student(0.9))
    assert bound.verdict != "supported"  # the load is 6.4
    groups = [Group(name, result.tables) for name in "AB"]
    assert {each.runs for each in differences.compare(*groups, [LOAD]).rows} == {(10, 10)}


@pytest.mark.thorough
def test_the_parts_of_one_rumor_are_a_single_run_and_say_so(tmp_path: Path) -> None:
    assert "applies only to that run" in simulate(tmp_path, BURSTS, repeats=1).remarks[-1]
    tables = simulate(tmp_path, BURSTS, repeats=4).tables
    runs = tables.runs.assign(seed=[5, 5, 5, 6])
    saved = replace(tables, runs=runs, manifest={**tables.manifest, "script": {}})
    assert [*independent_runs.number_samples(saved).value_counts()] == [75, 25]
    (row,) = cell_summary.summarize_cells(saved)
    assert "Means of 2 simulated runs of 25 to 75 rounds" in assembly.make_answer([row]).caption
    shown = testbed.Result(tmp_path, saved, [], [row])
    assert [*shown.cells["runs"]] == [2] and "2 runs" in repr(shown)
    packets = tables.batches.groupby("first_run")["core_packets"].sum().to_numpy()
    assert [*shown.runs["core_packets"]] == [packets[:3].sum(), packets[3]]
    assert [*shown.runs[LOAD]] == pytest.approx([packets[:3].sum() / 75, packets[3] / 25])
    partly_void = replace(saved, runs=runs.assign(voided=[True, False, False, True]))
    shown = testbed.Result(tmp_path, partly_void, [], cell_summary.summarize_cells(partly_void))
    assert shown.cells[["runs", "voided"]].to_numpy().tolist() == [[2, 1]]
    assert shown.runs["core_packets"].fillna(-1).tolist() == [packets[1:3].sum(), -1]
    assert shown.runs["traffic"].isna().tolist() == [False, True]
    (row,) = cell_summary.summarize_cells(replace(saved, runs=runs.assign(seed=5)))
    assert "One simulated run of 100 rounds" in assembly.make_answer([row]).caption


@pytest.mark.thorough
def test_an_extension_adds_runs_of_the_same_length_with_new_seeds(tmp_path: Path) -> None:
    result = simulate(tmp_path, BURSTS, rounds=20)
    for more, runs in ({"repeats": 15}, 15), ({"rounds": 40}, 20), ({"repeats": 50}, 50):
        result = simulate(tmp_path, BURSTS, extend=result, **more)
        assert result.tables.runs["seed"].nunique() == runs
        assert [*result.tables.batches.groupby("first_run").size()] == [2] * runs


@pytest.mark.long
def test_the_warm_up_covers_the_delay_or_a_remark_says_that_the_load_changed(tmp_path) -> None:
    slow = f'{SATURATED}[topology.default]\ncore = "delay_ms=2000,rate_mbit=100"'
    with pytest.warns(Notice, match="warmup_rounds is raised to 8"):
        assert "changed" not in str(simulate(tmp_path, slow).remarks)
    assert "load changed" in str(simulate(tmp_path, slow, warmup_rounds=1, rounds=10).remarks)


@pytest.mark.thorough
@pytest.mark.parametrize(("warm_up", "verdict"), [(1, "inconclusive"), (20, VERIFIED)])
def test_a_load_from_one_source_counts_once_it_has_spread(tmp_path, warm_up, verdict) -> None:
    text = f'{PUSH}kind = "saturated"\nsources = "one"\n[expect]\n{LOAD} = {{ most = 20 }}'
    result = simulate(tmp_path, text, warmup_rounds=warm_up, repeats=3)
    assert ("had not received the message" in str(result.remarks)) == (verdict == "inconclusive")
    assert [bound.verdict for bound in result.verdicts] == [verdict]


@pytest.mark.thorough
def test_a_saturated_count_is_not_the_load_while_spreading(tmp_path: Path) -> None:
    text = (
        '[grid]\nnodes = [16, 32]\nprotocol = "topology_aware"\ntopology = "star"\n'
        '[protocol.default]\nretention = "forever"\n[run]\nkind = "saturated"\nsources = "one"\n'
    )
    tables = simulate(tmp_path, text, warmup_rounds=30, rounds=100, repeats=10).tables
    (found,) = (f for f in topology_aware.judge([tables], {}) if f.part == topology_aware.SPREADING)
    assert "only after the warm-up" in found.skipped


def test_each_cell_has_its_own_warm_up_which_is_no_varied_setting() -> None:
    def load(*settings: str) -> list[Conditions]:
        settings += ("nodes=16", "protocol=push", "round_s=0.5", "core_delay_ms=10,600")
        cells = experiment.load("core_load", settings=settings).cells
        return [cell_conditions.parse_conditions(asdict(cell)) for cell in cells]

    with pytest.warns(Notice, match="warmup_rounds is raised to 3"):
        near, far = load()
    assert (near.run.warmup_rounds, far.run.warmup_rounds) == (1, 3)
    for other, setting in (near, "core_delay_ms"), (load("warmup_rounds=1")[1], "warmup_rounds"):
        rows = [*map(row_settings.make_naming_row, (other, far))]
        assert row_settings.list_differing(row_settings.find_varied(rows)) == [setting]
        assert [*find_differences([other, far])] == [setting]


@pytest.mark.thorough
def test_a_slow_timer_is_measured_or_named_as_left_out(tmp_path: Path) -> None:
    (tmp_path / "slow.py").write_text(SLOW_TIMER)
    text = (
        '[grid]\nnodes = 8\nprotocol = "./slow.py"\n[run]\nkind = "saturated"\nsources = "all"\n'
        f"[expect]\n{LOAD} = {{ most = 0.2 }}"
    )
    result = simulate(tmp_path, text, extend=simulate(tmp_path, text), repeats=12)
    assert [*result.tables.batches.groupby("first_run").size()] == [100] * 12
    (row,) = result.summary
    assert row[LOAD]["mean"] == pytest.approx(2 * 32 / 7 / 20, rel=0.2)
    assert "slow_timers" not in row.get("interval_omits", ())
    short = simulate(tmp_path, text, rounds=10)
    assert "sends repeat every 20 rounds" in short.remarks[-1]
    assert [bound.verdict for bound in thresholds.evaluate(short.tables)] == ["inconclusive"]


@pytest.mark.long
def test_a_single_run_with_bursts_keeps_no_bound(tmp_path: Path) -> None:
    result = simulate(tmp_path, f"{BURSTS}[expect]\n{LOAD} = {{ most = 6 }}", seed=3, repeats=1)
    assert result.summary[0][LOAD]["high"] < 6  # the load is 6.4
    assert [bound.verdict for bound in thresholds.evaluate(result.tables)] == ["inconclusive"]


@pytest.mark.long
def test_the_load_of_stopped_runs_is_that_of_all_runs(tmp_path: Path) -> None:
    text = "[grid]\nnodes = 16\nloss_ratio = 0.2\n[run]\nrepeats = 12"
    short, whole = (simulate(tmp_path, text, horizon_rounds=rounds).tables for rounds in (4, 20))
    rows = [*cell_summary.summarize_cells(short), *cell_summary.summarize_cells(whole)]
    assert 0 < rows[0]["stopped_runs"] < 12
    counts = short.batches.sum()
    load = load_metric.choose_core_load(rows).mean(rows[0])
    assert (load.runs, load.value) == (12, pytest.approx(counts["core_packets"] / counts["rounds"]))


@pytest.mark.long
def test_a_claim_takes_runs_as_its_samples_if_a_link_has_a_queue(tmp_path: Path) -> None:
    text = f'{SATURATED}rounds = 20\n[topology.default]\ncore = "rate_mbit=1"\n'
    result = simulate(tmp_path, text, repeats=4)
    loads = result.tables.batches.groupby("first_run")["core_packets"].mean()
    (arm,) = selection.select_saturated_arms([result.tables], "push")
    student = scipy.stats.ttest_1samp(loads, 0).confidence_interval()
    assert arm.core_load().interval(0.95) == pytest.approx(student)
