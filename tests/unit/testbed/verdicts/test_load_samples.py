"""A user's protocol gets its true load, and no verdict rests on a doubted load."""

import shlex
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

import testbed
from testbed import claims, cli
from testbed.analysis.queries.load import independent_runs, load_trend
from testbed.experiment.plan import saturation
from testbed.experiment.probes import protocol_traits
from testbed.records import provenance
from testbed.verdicts.bounds import means, thresholds
from testbed.verdicts.selection import select_saturated_arms
from testbed.verdicts.verdict import VERIFIED

pytestmark = pytest.mark.long

LOAD = "core_packets_per_round"
REPAIRING = """
from agents.protocols.topology_aware import TopologyAware

class Repairing(TopologyAware):
    def on_round(self, k, now):
        self.repairs = k % 20 == 0
        return super().on_round(k, now)

    def draw(self):
        far = [node for node in self.view.everyone if node not in self.view.groups[0]]
        return super().draw() + (self.rng.sample(far, 2) if self.repairs else [])
"""
"""On two equal subnets, its load is 4 + N/10."""
SATURATED = '[run]\nkind = "saturated"\n'
OWN = (
    '[grid]\nnodes = 16\nprotocol = "./repairing.py"\n[protocol.default]\nretention = "forever"\n'
    f"{SATURATED}concurrent = 50\n[expect]\n{LOAD} = {{{{ most = {{}} }}}}"
)
ROUNDS = np.arange(1, 101)


@pytest.fixture(autouse=True)
def _miss_schedules(monkeypatch: pytest.MonkeyPatch) -> None:
    """These rules are for a schedule that the dry run has not seen, as in an older result."""
    monkeypatch.setattr(protocol_traits, "add_send_periods", lambda _, cell: cell.timers)
    monkeypatch.setattr(protocol_traits, "find_early_loads", lambda *_: ())
    monkeypatch.setattr(protocol_traits, "find_drift", lambda *_: ())


def simulate(folder: Path, text: str, **settings):
    (folder / "repairing.py").write_text(REPAIRING)
    (folder / "case.toml").write_text(text)
    return testbed.simulate(folder / "case.toml", seed=1, results=folder, plots=False, **settings)


def judge(tables) -> tuple[str, str]:
    (bound,) = thresholds.evaluate(tables)
    return bound.verdict, " ".join(bound.reasons)


@pytest.mark.thorough
def test_a_timer_is_in_the_load_and_is_no_change(tmp_path: Path, capsys) -> None:
    result = simulate(tmp_path, OWN.format(4.2), repeats=15)
    (row,) = result.summary
    assert row[LOAD]["low"] < 5.6 < row[LOAD]["high"]
    assert "interval_omits" not in row
    result.show()
    screen = " ".join(capsys.readouterr().out.split())
    assert "15 simulated runs of 100 rounds" in screen and screen.count("of 100 rounds") == 1
    assert judge(result.tables)[0] == "refuted"


@pytest.mark.thorough
@pytest.mark.parametrize("most", [1, 5])
def test_divided_runs_of_an_older_version_decide_no_bound(tmp_path, monkeypatch, most) -> None:
    monkeypatch.setattr(saturation, "is_steady", lambda cell: True)
    verdict, reason = judge(simulate(tmp_path, OWN.format(most), repeats=10).tables)
    assert verdict == "inconclusive" and "run the experiment again" in reason


@pytest.mark.thorough
@pytest.mark.parametrize(("most", "verdict"), [(1, "refuted"), (9, VERIFIED)])
def test_the_users_own_short_runs_decide_a_bound(tmp_path: Path, most, verdict) -> None:
    assert judge(simulate(tmp_path, OWN.format(most), rounds=10, repeats=20).tables)[0] == verdict


@pytest.mark.thorough
def test_claims_and_bounds_doubt_the_same_load_samples(tmp_path: Path) -> None:
    tables = simulate(tmp_path, OWN.format(9), rounds=15, repeats=100, nodes=8).tables
    experiment = tables.manifest["experiment"]
    cells = [cell | {"run": cell["run"] | {"rounds": 1500}} for cell in experiment["cells"]]
    manifest = {**tables.manifest, "experiment": experiment | {"cells": cells}}
    divided = replace(tables, manifest=manifest)
    of_script = replace(tables, manifest={**tables.manifest, "script": {}})
    for each, verdict in (tables, VERIFIED), (divided, "inconclusive"), (of_script, "inconclusive"):
        verdicts = claims.judge(["C12"], [each], {"topology_aware": "repairing"})
        (load,) = (row for row in verdicts if row.part == "load: constant")
        assert (load.verdict, " ".join(load.reasons)) == judge(each)
        assert load.verdict == verdict


def test_a_stored_verdict_on_divided_runs_is_shown_as_open(tmp_path, monkeypatch) -> None:
    text = OWN.format(5).replace('"./repairing.py"', '["./repairing.py", "topology_aware"]')
    with monkeypatch.context() as older:
        older.setattr(means, "has_steady_load", lambda cell: True)
        older.setattr(saturation, "is_steady", lambda cell: True)
        older.setattr(independent_runs, "has_outdated_short_runs", lambda *_: False)
        older.setattr(provenance, "code_hash", lambda *_: "older")
        stored = simulate(tmp_path, text, repeats=10)
    assert [row.verdict for row in stored.verdicts] == [VERIFIED, VERIFIED]
    divided, steady = testbed.load(stored.run_dir).verdicts
    assert divided.verdict == "inconclusive" and "run the experiment again" in divided.reasons[0]
    assert steady == stored.verdicts[1]


@pytest.mark.parametrize("topology", ["star", "./sites.csv"])
def test_a_fading_load_keeps_no_bound_with_or_without_a_core(tmp_path, topology) -> None:
    (tmp_path / "sites.csv").write_text("rtt_ms,a,b,c\na,2,60,90\nb,60,2,80\nc,90,80,2\n")
    metric = LOAD if topology == "star" else "between_groups_packets_per_round"
    text = (
        f'[grid]\nnodes = 24\ntopology = "{topology}"\n[protocol.push]\nretention = "coin"\n'
        f"k_counter = 12\n{SATURATED}[expect]\n{metric} = {{ most = 100 }}"
    )
    verdict, reason = judge(simulate(tmp_path, text, repeats=3).tables)
    assert verdict == "inconclusive" and "the load changed" in reason


def test_claims_and_table_have_one_load_if_hosts_fall_silent(tmp_path: Path) -> None:
    text = (
        f'[grid]\nnodes = 16\n[protocol.push]\nretention = "counter"\nk_counter = 10\n{SATURATED}'
    )
    result = simulate(tmp_path, text, repeats=3)
    (arm,) = select_saturated_arms([result.tables], "push")
    assert arm.core_load().value == pytest.approx(result.summary[0][LOAD]["mean"])
    assert arm.core_load().value == pytest.approx(2 * 16 * 8 / 15, rel=0.2)


GROWING = """
from dataclasses import replace
from agents.api import Send
from agents.protocols.push import Push

class Growing(Push):
    def draw(self):
        return [(self.view.me + 4) % 8]

    def on_round(self, k, now):
        (send,) = (each for each in super().on_round(k, now) if isinstance(each, Send))
        return {}
"""
"""Each of 8 hosts sends one packet a round through the core."""
LONGER_PACKETS = "[Send(send.to, replace(send.message, body=send.message.body + bytes(10 * k)))]"
MORE_LOCAL_PACKETS = "[send, *[Send(self.view.me ^ 1, send.message)] * (k // 10)]"


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("sends", "rising"),
    [
        (LONGER_PACKETS, {"core_mbit_per_second", "core_peak_mbit_per_second"}),
        (MORE_LOCAL_PACKETS, {"busiest_router_packets_per_round"}),
    ],
    ids=["bytes", "within_subnets"],
)
def test_only_the_load_that_rises_keeps_no_bound(tmp_path, monkeypatch, sends, rising) -> None:
    (tmp_path / "growing.py").write_text(GROWING.format(sends))
    text = (
        '[grid]\nnodes = 8\nprotocol = "./growing.py"\n[protocol.default]\nretention = "forever"\n'
        f"{SATURATED}[expect]\n{LOAD}.most = 99\ncore_mbit_per_second.most = 99\n"
        "busiest_router_packets_per_round.most = 999\nbusiest_link_packets_per_round.most = 99\n"
        "core_peak_mbit_per_second = { most = 99, share = 0.1 }"
    )
    with monkeypatch.context() as older:
        older.setattr(load_trend, "has_trend", lambda *_: False)
        older.setattr(provenance, "code_hash", lambda *_: "older")
        stored = simulate(tmp_path, text, repeats=11)
    assert {each.verdict for each in stored.verdicts} == {VERIFIED}
    result = testbed.load(stored.run_dir)
    for verdicts in thresholds.evaluate(result.tables), result.verdicts:
        undecided = [each for each in verdicts if each.verdict != VERIFIED]
        assert {each.part.split()[0] for each in undecided} == rising
        assert all("the load changed" in " ".join(each.reasons) for each in undecided)


@pytest.mark.short
@pytest.mark.parametrize("period", [2, 7, 20, 33, 40, 50])
def test_a_steady_timer_is_a_change_only_with_a_trend(period: int) -> None:
    timer = 4.0 + 60 * (ROUNDS % period == 0)
    assert not load_trend.is_changing([timer] * 3)
    assert load_trend.is_changing([timer + ROUNDS / 5] * 3)
    assert load_trend.is_changing([timer * 0.97**ROUNDS] * 3)


@pytest.mark.thorough
def test_an_extension_keeps_the_users_length_or_gives_long_runs(tmp_path: Path) -> None:
    text = f'[grid]\nnodes = 8\nprotocol = "pull"\n{SATURATED}rounds = 8\nrepeats = 3'
    result = simulate(tmp_path, text)
    for repeats in 4, 6:
        result = simulate(tmp_path, text, extend=result, repeats=repeats)
        assert result.tables.runs["seed"].nunique() == repeats
        assert result.summary[0]["measured_rounds"] == [8, 8]
        assert "interval_omits" not in result.summary[0]
    (row,) = simulate(tmp_path, text, extend=result, rounds=12).summary
    assert (row["measured_rounds"], row["interval_omits"]) == ([8, 12], ["slow_timers"])


@pytest.mark.thorough
def test_a_repeat_of_divided_runs_is_a_new_experiment(tmp_path, monkeypatch, capfd) -> None:
    with monkeypatch.context() as older:
        older.setattr(saturation, "is_steady", lambda cell: True)
        older.setattr(provenance, "code_hash", lambda *_: "older")
        stored = simulate(tmp_path, OWN.format(1), repeats=3)
    monkeypatch.chdir(stored.run_dir)
    assert cli.main(shlex.split(stored.tables.manifest["command"])[1:]) == 3
    assert "now last at least 100 rounds; this is therefore" in " ".join(
        capfd.readouterr().err.split()
    )
