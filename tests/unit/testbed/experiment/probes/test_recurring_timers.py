"""A saturated run lasts whole periods of the recurring timers, or its load decides nothing."""

from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.analysis.queries.load.independent_runs import find_unfired_timer
from testbed.experiment import Cell
from testbed.experiment.plan import saturation
from testbed.experiment.probes.recurring_timers import Timer, fit_periods
from testbed.experiment.probes.send_schedule import find_cycle

PROTOCOL = """
from agents.api import CancelTimer, Send, SetTimer
from agents.protocols.push import Push

class Timed(Push):
    fired = 0
    copy = None

    def draw(self):
        return [(self.view.me + 1) % len(self.view.everyone)]

    def on_start(self, now):
        return [{start}]

    def on_round(self, k, now):
        actions = super().on_round(k, now)
        self.copy = next((each.message for each in actions if isinstance(each, Send)), None)
        return [*actions, {round}]

    def on_timer(self, name, now):
        self.fired += 1
        return [*[Send(self.view.me ^ 2, self.copy)] * (15 if self.copy else 0), {timer}]
"""
"""With 4 hosts, 2 packets cross the core in a round, and 60 in each period of the timer."""
EXPERIMENT = """
[grid]
protocol = "./timed.py"
nodes = 4
[protocol.default]
retention = "forever"
[run]
kind = "saturated"
[expect]
core_packets_per_round = { most = 2.8 }
"""
LOAD = "core_packets_per_round"


def after(seconds: object, name: str = '"sync"') -> str:
    return f"SetTimer({name}, now + {seconds})"


def every(seconds: object) -> dict[str, str]:
    return {"start": after(seconds), "timer": after(seconds)}


def write(folder: Path, code: dict[str, str]) -> str:
    (folder / "timed.py").write_text(PROTOCOL.format(**every(30) | {"round": ""} | code))
    (folder / "case.toml").write_text(EXPERIMENT)
    return str(folder / "case.toml")


def load(folder: Path, code: dict[str, str], settings: str = "") -> Cell:
    (cell,) = experiment.load(write(folder, code), settings=settings.split()).cells
    return cell


def simulate(folder: Path, code: dict[str, str], **settings):
    path = write(folder, code)
    return testbed.simulate(path, seed=1, results=folder, plots=False, repeats=2, **settings)


SCHEDULES = {
    "plain": ({}, [30]),
    "hourly": (every(3600), [3600]),
    "within a round": (every(0.4), []),
    "numbered names": ({"start": after(30, '"t0"'), "timer": after(30, 'f"t{self.fired}"')}, [30]),
    "two": (
        {"start": 'SetTimer("20", 20), SetTimer("30", 30)', "timer": after("int(name)", "name")},
        [30, 20],
    ),
    "one for each level": (
        {
            "start": "*(SetTimer(str(s), s) for s in (1, 4, 16, 64))",
            "timer": after("int(name)", "name"),
        },
        [64, 16, 4, 1],
    ),
    "bursts": ({"timer": after("(1 if self.fired % 4 else 97)")}, [100]),
    "on one host": ({"start": f"*[{after(30)}] * (self.view.me == 2)"}, [30]),
    "postponed once": ({"start": after(5), "round": f"*[{after(90)}] * (k == 1)"}, [30]),
    "set by a round": (
        {"start": "", "timer": "", "round": f"*[{after(29)}] * (k % 60 == 1)"},
        [30],
    ),
    "once": ({"timer": ""}, []),
    "five retries": ({"start": after(2), "timer": f"*[{after(2)}] * (self.fired < 5)"}, []),
    "endless back-off": ({"start": after(1), "timer": after("2 ** self.fired")}, []),
    "capped back-off": ({"start": after(1), "timer": after("min(64, 2 ** self.fired)")}, [64]),
    "always postponed": ({"round": after(30)}, []),
    "always cancelled": ({"round": f'{after(30)} if k % 2 else CancelTimer("sync")'}, []),
    "failing": ({"timer": "1 / 0"}, []),
}


@pytest.mark.ci_cases(6)
@pytest.mark.long
@pytest.mark.parametrize(("code", "periods_s"), SCHEDULES.values(), ids=SCHEDULES)
def test_only_recurring_timers_count(tmp_path: Path, code, periods_s) -> None:
    assert [timer.period_s for timer in load(tmp_path, code).timers] == periods_s


SENDS = """
from agents.api import Send, SetTimer
from agents.protocols.push import Push

class Timed(Push):
    k = fired = due = flag = heard = 0

    def on_start(self, now):
        return [SetTimer("tick", {period_s})] if {period_s} else []

    def on_timer(self, name, now):
        self.fired += 1
        {timer}
        return [SetTimer(name, now + {period_s})]

    def on_message(self, message, sender, now):
        self.heard = now
        return super().on_message(message, sender, now)

    def on_round(self, k, now):
        self.k, self.now = k, now
        return super().on_round(k, now)

    def is_due(self, now, later):
        if is_due := now >= self.due:
            self.due = later
        return is_due

    def draw(self):
        far, self.flag = {far}, 0
        return [self.view.me ^ (self.view.nodes // 2 if far else 1)]
"""
"""Each host sends one packet a round, so only its target shows the schedule."""


def load_sends(folder: Path, far: str, period_s=0, timer: str = "", settings: str = "") -> Cell:
    path = write(folder, {})
    (folder / "timed.py").write_text(SENDS.format(far=far, period_s=period_s, timer=timer))
    return experiment.load(path, settings=settings.split()).cells[0]


@pytest.mark.ci_cases(4)
@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "rounds"),
    [
        (("self.k % 60 == 0",), 120),
        (("self.k % 600 == 0",), 1200),
        (("self.k % (5 * self.view.nodes) == 0", 0, "", "nodes=16"), 160),
        (("self.is_due(self.now, self.now + 35)",), 140),
        (("self.rng.random() < 0.02",), 100),
        (("self.flag", 3, "self.flag = self.fired % 15 == 0"), 180),
        (("self.flag", 600, "self.flag = 1"), 2400),
        (("0", 600), 100),
        (("self.rng.random() < 0.5", 600, "self.rng.random()"), 100),
        (("self.flag", 600, "self.flag = now - self.heard > 1200"), 100),
        (("self.flag", 600, "self.flag = now - self.heard > 1200", "loss_ratio=0.5"), 2400),
    ],
)
def test_runs_last_whole_periods_of_the_sends(tmp_path: Path, code, rounds) -> None:
    assert saturation.plan_runs(load_sends(tmp_path, *code), 1)[1] == rounds


@pytest.mark.long
@pytest.mark.parametrize(
    ("far", "rounds"), [("self.k % 60 == 0", 120), ("self.is_due(self.now, self.now + 30)", 600)]
)
def test_a_schedule_in_rounds_follows_the_round_of_hosts(tmp_path: Path, far, rounds) -> None:
    cell = load_sends(tmp_path, far, settings="round_s=auto")
    assert saturation.plan_runs(cell, 1, in_real_time=True, round_s=0.1) == (3, rounds)


@pytest.mark.parametrize(
    ("values", "cycle"),
    [
        ([2] * 8, (1, 0)),
        ([0, 0, 1] * 2, (3, 0)),
        ([5, 5, 5, *[0, 1] * 3], (2, 3)),
        ([0, 0, 0, 0, 0, 1, 0, 0], (0, 0)),
        ([*range(8)], (0, 0)),
    ],
)
def test_a_cycle_repeats_until_the_end(values, cycle) -> None:
    assert find_cycle(values) == cycle


@pytest.mark.long
def test_a_fast_random_timer_hides_no_slow_one_of_its_name(tmp_path: Path) -> None:
    code = every("(1 if self.view.me else 70) * self.rng.uniform(0.9, 1.1)")
    assert [timer.period_s for timer in load(tmp_path, code).timers] == [pytest.approx(70, rel=0.1)]


@pytest.mark.long
def test_a_period_may_grow_with_the_group(tmp_path: Path) -> None:
    (timer,) = load(tmp_path, every("len(self.view.everyone) / 2"), "nodes=128").timers
    assert timer.period_s == 64


@pytest.mark.long
@pytest.mark.parametrize("start", [{}, {"start": after(0)}])
def test_random_intervals_are_counted_from_midway_between_two_firings(tmp_path, start) -> None:
    cell = load(tmp_path, every("self.rng.uniform(27, 33)") | start)
    assert cell.run.warmup_rounds == pytest.approx(30, abs=6)
    assert saturation.plan_runs(cell, 1)[1] == pytest.approx(120, abs=3)


@pytest.mark.long
@pytest.mark.parametrize(("period", "rounds"), [(30, 600), ("60 * self.view.round_s", 120)])
def test_runs_follow_the_round_that_hosts_choose(tmp_path: Path, period, rounds) -> None:
    cell = load(tmp_path, every(period), "round_s=auto")
    assert saturation.plan_runs(cell, 1, in_real_time=True, round_s=0.1) == (3, rounds)


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("period_s", "settings", "virtual", "real"),
    [
        (10, "", 100, 100),
        (30, "", 120, 120),
        (30, "round_s=0.2", 300, 300),
        (30, "rounds=100", 100, 100),
        (30, "rounds=200", 240, 240),
        (30, "rounds=200 repeats=5", 120, 120),
        (600, "", 2400, 100),
        (600, "rounds=2400", 2400, 2400),
        (86400, "", 100, 100),
    ],
)
def test_the_planned_length_of_runs_follows_the_timers_period(
    tmp_path: Path, period_s, settings, virtual, real
) -> None:
    cell = load(tmp_path, every(period_s), settings)
    assert saturation.plan_runs(cell, 1)[1] == virtual
    assert saturation.plan_runs(cell, 1, in_real_time=True)[1] == real
    part = saturation.set_run_plan(cell, 2, real)
    assert saturation.plan_runs(part, 1, in_real_time=True) == (2, real)


@pytest.mark.parametrize(("rounds", "off_by"), [(179, 1), (180, 0), (181, 1), (160, 20)])
def test_bias_is_measured_from_the_nearest_whole_number_of_periods(rounds, off_by) -> None:
    assert Timer("sync", 60).compute_bias(rounds, round_s=1) == pytest.approx(off_by / rounds)


def test_several_timers_get_a_common_multiple_if_it_is_allowed() -> None:
    timers = Timer("a", 60), Timer("b", 45)
    assert [fit_periods(100, timers, 1, most) for most in (1000, 150, 110)] == [180, 120, 100]


@pytest.mark.thorough
@pytest.mark.parametrize("first_s", [30, "30 + 30 * self.rng.random()", 100])
def test_the_load_is_that_of_the_long_run(tmp_path: Path, first_s) -> None:
    result = simulate(tmp_path, {"start": after(first_s)}, core_delay_ms=20)
    (row,) = result.summary
    assert row[LOAD]["mean"] == pytest.approx(3) and "interval_omits" not in row
    assert [each.reasons[-1] for each in result.verdicts] == ["2 runs cannot refute the claim"]


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "settings", "period", "remedy"),
    [
        ({}, {"rounds": 100}, "60", "with rounds = 120"),
        (every(86400), {}, "172,800", "with rounds = 345600"),
        ({"start": after(70)}, {"warmup_rounds": 1}, "60", "with warmup_rounds = 81"),
    ],
)
def test_a_biased_load_keeps_no_bound(tmp_path: Path, code, settings, period, remedy) -> None:
    result = testbed.load(simulate(tmp_path, code, **settings).run_dir)
    (bound,) = result.verdicts
    assert bound.verdict == "inconclusive"
    assert result.summary[0]["interval_omits"] == ["slow_timers"]
    for text in str(bound.reasons), str(result.remarks):
        assert f'timer "sync" fires every {period} rounds' in text and remedy in text
    assert result.report(tmp_path / "screen.txt").read_text().count('"sync"') == 1


@pytest.mark.thorough
def test_compare_tests_no_biased_load(tmp_path: Path) -> None:
    biased, whole = (simulate(tmp_path, {}, rounds=rounds) for rounds in (100, 120))
    found = testbed.compare(biased, whole)
    assert set(found.effects["verdict"]) == {"none"} and found.effects["ratio"].isna().all()
    residue, *loads = found.differences[["verdict", "note"]].itertuples(index=False, name=None)
    assert residue == ("alike", "")
    assert set(loads) == {("open", "a slow timer makes the measured load unreliable")}


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("linger", "text"), [(0, 'the timer "sync" fires every 20 rounds'), (25, "")]
)
def test_a_spread_may_end_before_a_timer_fires(tmp_path: Path, linger, text) -> None:
    result = simulate(tmp_path, every(10), kind="dissemination", linger_rounds=linger)
    assert find_unfired_timer(result.tables, 0) == text


@pytest.mark.thorough
def test_an_extension_has_whole_periods_too(tmp_path: Path) -> None:
    stored = simulate(tmp_path, {})
    more = {"repeats": 3, "nodes": [4, 8], "results": tmp_path, "plots": False}
    result = testbed.simulate(tmp_path / "case.toml", extend=stored.run_dir, **more)
    assert [(row["runs"], row["measured_rounds"]) for row in result.summary] == [
        (3, [120, 120])
    ] * 2
    assert all(cell["timers"] for cell in result.tables.manifest["experiment"]["cells"])
