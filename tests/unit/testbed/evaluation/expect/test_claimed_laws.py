"""Verdicts on a user's laws of growth, from the command to the page."""

import json
import re
import shlex
from copy import deepcopy
from pathlib import Path
from types import SimpleNamespace

import pytest

import testbed
from testbed.cli import main
from testbed.evaluation.expect import growth_claims, user_claims
from testbed.summary.verdicts import wording

pytestmark = pytest.mark.long

DATA = Path(__file__).parents[4] / "data" / "claims"
EXPERIMENT = """
[experiment]
name = "own"
[grid]
protocol = ["push"]
nodes = [4, 8, 16, 32, 64]
[run]
repeats = 10
"""
TIME = "rounds_to_all = O(log N)"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("own.toml").write_text(EXPERIMENT)
    return tmp_path


@pytest.fixture
def run_command(capfd, monkeypatch):
    """Runs a command without starting Python again, which takes as long as its runs."""

    def run(line, options=("--no-plots",)):
        words = [*shlex.split(line), *options]
        monkeypatch.setattr("sys.argv", words)
        capfd.readouterr()
        status = main(words[1:])
        return SimpleNamespace(returncode=status, stdout=capfd.readouterr().out)

    return run


def simulate(experiment="./own.toml", **keywords):
    return testbed.simulate(experiment, seed=1, plots=False, progress=False, **keywords)


def list_words(verdicts):
    return [(wording.word(v), *v.reasons) for v in verdicts if user_claims.is_series_verdict(v)]


@pytest.fixture(scope="module")
def loads(tmp_path_factory):
    folder = tmp_path_factory.mktemp("loads")
    (folder / "own.toml").write_text(
        f'{EXPERIMENT}kind = "saturated"\nsources = "all"\nrounds = 100\n'
        '[expect]\ncore_packets_per_round = { grows = "1", least = 0.1 }'
    )
    protocols = [DATA / "gateway.py", DATA / "leaky.py"]
    settings = {"protocols": protocols, "retention": "forever", "repeats": 3}
    return simulate(folder / "own.toml", results=folder, **settings)


def test_a_law_in_a_file_is_judged_beside_a_number(loads):
    gateway, leaky = list_words(testbed.load(loads.run_dir).verdicts)
    assert (gateway, leaky[0]) == (("holds",), "refuted")
    assert loads.headline.startswith(
        "Core packets per round = O(1), measured while all hosts gossip, over 4 to 64 hosts, "
        "holds for gateway, and is refuted for leaky. 10 of 10 limits hold."
    )
    assert "holds</span> 2.0 to 2.0" in loads.report().read_text()


def test_the_window_of_a_saturated_load_keeps_its_released_value(loads):
    windows = {each.details[0]["window"] for each in loads.verdicts if each.claim == "expect"}
    assert windows == {"once all hosts have the multicast"}


@pytest.mark.parametrize(("key", "of_leaky"), [("doubts", "refuted"), ("blocks", "open")])
def test_a_doubted_load_may_only_refute(loads, key, of_leaky):
    rows = deepcopy(loads.summary)
    for row in rows:
        row["laws"][0][key].append("why")
    gateway, leaky = list_words(growth_claims.evaluate_growth_rates(rows))
    assert (gateway, leaky[0]) == (("open", "why"), of_leaky)


def test_runs_that_share_their_draws_are_too_few(loads):
    rows = deepcopy(loads.summary[:5])
    rows[-1]["core_packets_per_round"]["draws"] = 2
    reason = "too few independent runs with 64 hosts"
    assert list_words(growth_claims.evaluate_growth_rates(rows))[0][:2] == ("open", reason)


@pytest.mark.parametrize(
    ("settings", "sizes"),
    [
        ({}, "8,16,32,64,128"),
        ({"subnets": 16}, "16,32,64,128,256"),
        ({"fan_out": 8}, "16,32,64,128,256"),
    ],
)
def test_added_sizes_fill_the_subnets_and_exceed_the_fan_out(loads, settings, sizes):
    rows = [row | settings for row in loads.summary[:5] if row["nodes"] >= 16]
    assert growth_claims.evaluate_growth_rates(rows)[0].remedy.endswith(f"--set nodes={sizes}")


def test_the_screen_begins_with_the_verdicts(folder, run_command):
    done = run_command(
        "testbed simulate ./own.toml --protocol centralized --protocol tree --junit j.xml "
        "--set nodes=8,16,32,64,128 --expect 'most_sends = O(1)' --seed 1"
    )
    assert done.stdout.startswith(
        "Most sends = O(1), over 8 to 128 hosts\n"
        "  centralized  refuted  7.0 to 127; O(N) holds\n"
        "\n"
        "Most sends = O(1), counted until the last host received it, over 8 to 128 hosts\n"
        "  tree  holds    4.0 to 4.0"
    )
    assert done.returncode == 3
    assert '<failure message="refuted; O(N) holds">' in Path("j.xml").read_text()
    assert "most_sends" in Path("results/own/latest/table.csv").read_text()


@pytest.mark.thorough
def test_the_command_of_an_open_verdict_decides_it(folder, run_command):
    first = run_command(
        f"testbed simulate ./own.toml --protocol tree --set access_delay_ms=1 --expect '{TIME}' "
        "--seed 1 --results other"
    )
    command = "testbed simulate --extend latest --set nodes=256,1024 --results other"
    assert (first.returncode, first.stdout.splitlines()[2]) == (4, f"Add sizes: {command}")
    second = run_command(f"{command} --json")
    [verdict] = json.loads(second.stdout)["verdicts"]
    assert (second.returncode, verdict["statement"]) == (0, f"{TIME}, over 4 to 1,024 hosts")
    assert TIME in testbed.load(results="other").tables.manifest["repeat"][0]


@pytest.mark.thorough
@pytest.mark.parametrize("key", ["testbed_code", "python"])
def test_no_extension_is_suggested_for_a_result_of_another_version(folder, run_command, key):
    def show_latest():
        return run_command("testbed show latest", options=()).stdout

    file = simulate(retention="forever", repeats=20, expect=TIME).run_dir / "manifest.json"
    assert "--extend" in show_latest()
    file.write_text(json.dumps(json.loads(file.read_text()) | {key: "other"}))
    assert "Add sizes: run it again with --set nodes=4,8,16,32,64,256,1024" in show_latest()


@pytest.mark.thorough
def test_further_sizes_come_with_more_runs_only_if_these_are_too_few(folder):
    assert "nodes=[256, 1024])" in simulate(expect=TIME).verdicts[0].remedy
    result = simulate(expect=TIME, repeats=5)
    assert "nodes=[256, 1024], repeats=20)" in result.verdicts[0].remedy
    rows = [{**row, "live": True} for row in result.summary]
    assert growth_claims.evaluate_growth_rates(rows)[0].remedy.endswith(
        "and repeat each size 20 times"
    )


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("arguments", "change"),
    [
        ("./own.toml --protocol centralized --expect 'rounds_to_all = O(1)'", "access_delay_ms=50"),
        ("./own.toml --set fan_out=1 --set c=2 --expect 'rounds_to_all = O(N)'", "rounds_to_reach"),
        (
            f"core_load --protocol {DATA / 'sync30.py'} --set nodes=4,6,10,16,64 --set rounds=20 "
            "--repeats 3 --expect 'core_packets_per_round = O(N^2)'",
            "rounds=120",
        ),
    ],
    ids=["instant hops", "missed hosts", "slow timer"],
)
def test_the_command_against_an_obstacle_removes_it(folder, run_command, arguments, change):
    first = run_command(f"testbed simulate {arguments} --seed 1 --json")
    [verdict] = json.loads(first.stdout)["verdicts"][-1:]
    command = verdict["remedy"].partition(": ")[2]
    assert first.returncode == 4 and change in command
    [verdict] = json.loads(run_command(f"{command} --seed 1 --json").stdout)["verdicts"][-1:]
    assert verdict["verdict"] == "verified (model)" or verdict["needed_runs"]


@pytest.mark.thorough
def test_no_load_holds_by_runs_that_the_user_made_short(folder):
    result = simulate(
        "core_load",
        protocols=DATA / "gateway.py",
        nodes=[4, 8, 16, 32, 64],
        rounds=5,
        repeats=3,
        expect="core_packets_per_round = O(1)",
    )
    [verdict] = filter(user_claims.is_series_verdict, result.verdicts)
    assert wording.word(verdict) == "open" and "rounds=100" in verdict.remedy


@pytest.mark.thorough
def test_a_command_replaces_only_the_open_claim(folder, run_command):
    line = "testbed simulate ./own.toml --set fan_out=1 --set c=2 --metric traffic"
    done = run_command(f"{line} --seed 1 --expect 'rounds_to_all = N' --expect 'traffic <= 0.5'")
    weaker = re.search(r"rounds_to_reach \d+% = O\(N\)", done.stdout)[0]
    assert f"{line} --expect '{weaker}' --expect 'traffic <= 0.5' --seed 1\n" in done.stdout
    Path("own.toml").write_text(f'{EXPERIMENT}[expect]\nrounds_to_all = {{ grows = "N" }}')
    assert f'claim "{weaker}" instead' in run_command(f"{line} --seed 1").stdout


def test_a_weaker_claim_is_on_the_hosts_that_every_run_reached(folder):
    rows = deepcopy(simulate(fan_out=1, c=2, expect="rounds_to_all = O(N)").summary)
    rows[-1]["laws"][0]["min_coverage"] = 39 / 64
    assert "rounds_to_reach 60%" in growth_claims.evaluate_growth_rates(rows)[0].remedy
    rows[-1]["laws"][0]["min_coverage"] = 31 / 64
    [verdict] = growth_claims.evaluate_growth_rates(rows)
    assert not verdict.remedy and "most hosts lacked the multicast" in verdict.reasons[0]


def test_a_new_claim_alone_extends_nothing(folder):
    with pytest.raises(testbed.UsageError, match=r"to analyse them again, use: testbed.load"):
        simulate(extend=simulate(repeats=1), expect="traffic = O(N)")


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("experiment", "metric", "advice"),
    [
        ("latency", "data_per_message", "run it again with kind='stream'"),
        ("core_load", "rounds_to_all", "use the experiment latency"),
    ],
)
def test_a_missing_metric_names_its_replacement(folder, experiment, metric, advice):
    length = {"repeats": 1} if experiment == "latency" else {"rounds": 3}
    sizes, claim = [4, 8, 16, 32, 64], f"{metric} = O(N)"
    result = simulate(experiment, protocols="push", nodes=sizes, expect=claim, **length)
    [verdict] = filter(user_claims.is_series_verdict, result.verdicts)
    assert wording.word(verdict) == "open" and advice in verdict.remedy


@pytest.mark.thorough
def test_a_sweep_judges_each_point(folder, run_command):
    done = run_command(
        "testbed sweep ./own.toml --simulate --protocol centralized --over core_delay_ms=1,2 "
        "--expect 'most_sends = O(1)'"
    )
    assert (done.returncode, done.stdout.count("refuted  3.0 to 63")) == (3, 2)
    [stored] = Path("results/sweeps").glob("own-*")
    assert list_words(testbed.load(stored).verdicts) == [("refuted", "O(N) holds")] * 2


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("keywords", "reason", "remedy"),
    [
        ({"retention": "forever", "horizon_rounds": 2}, "cut short", "horizon_rounds=100"),
        ({"retention": "rounds", "fan_out": 1, "loss_ratio": 0.8}, "more than 10%", ""),
        ({"retention": "forever", "repeats": 1}, "too few independent", "repeats=20"),
        ({"protocols": DATA / "sync30.py", "retention": "forever"}, '"sync"', "core_load"),
    ],
)
def test_nothing_holds_by_unfit_runs(folder, keywords, reason, remedy):
    [verdict] = simulate(expect="core_packets_per_round = O(N^2)", **keywords).verdicts
    assert wording.word(verdict) == "open"
    assert reason in verdict.reasons[0] and remedy in verdict.remedy


@pytest.mark.thorough
def test_no_load_holds_before_a_timer_has_fired(folder):
    expect = ["core_crossings_per_round = O(N^2)", "added_core_packets = O(N^2)"]
    keywords = {"protocols": DATA / "sync30.py", "retention": "forever", "expect": expect}
    load, cost = simulate(**keywords, linger_rounds=1).verdicts
    assert "core_load" in load.remedy and "linger_rounds" in cost.remedy
    # A later timer cannot change a count that ends at the last delivery.
    load, cost = simulate(**keywords).verdicts
    assert "core_load" in load.remedy and not cost.blocked
    assert cost.details[0]["window"] == "counted until the last host received it"


@pytest.mark.thorough
def test_a_time_without_rounds_needs_delays_and_one_length_of_round(folder):
    keywords = {"protocols": "centralized", "expect": "rounds_to_all = O(1)"}
    [(word, reason)] = list_words(simulate(**keywords).verdicts)
    assert word == "open" and "access_delay_ms" in reason
    rows = deepcopy(simulate(access_delay_ms=1, **keywords).summary)
    assert list_words(growth_claims.evaluate_growth_rates(rows)) == [("holds",)]
    rows[-1]["round_s"] = 9
    assert "round_s=9" in growth_claims.evaluate_growth_rates(rows)[0].remedy


@pytest.mark.thorough
def test_a_full_link_does_not_make_a_load_constant(folder):
    result = simulate(
        "core_load",
        protocols=["push", DATA / "gateway.py"],
        nodes=[8, 16, 32, 64, 128],
        rounds={"push": 20, "gateway": 100},
        repeats=3,
        core="rate_mbit=0.01",
        expect="core_packets_per_round = O(1)",
    )
    (word, reason), gateway = list_words(result.verdicts)
    assert (word, gateway) == ("open", ("holds",)) and "a congested link" in reason
    assert "round_s=" in next(filter(user_claims.is_series_verdict, result.verdicts)).remedy


@pytest.mark.thorough
def test_nothing_holds_by_void_runs(folder):
    Path("failing.py").write_text(
        "from agents.protocols.push import Push\n"
        "class Failing(Push):\n"
        "    def draw(self):\n"
        "        assert self.view.nodes < 100\n"
        "        return super().draw()\n"
    )
    sizes = [4, 8, 16, 32, 64, 100]
    result = simulate(protocols="./failing.py", nodes=sizes, expect="traffic = O(N)")
    [(word, reason)] = list_words(result.verdicts)
    assert word == "open" and "N=100: 100% of 10 voided" in reason


def test_sizes_may_come_from_the_subnets(folder):
    subnets = [[n, n] for n in (2, 4, 8, 16, 32)]
    keywords = {"protocols": "centralized", "repeats": 10, "hosts_per_subnet": subnets}
    result = simulate("latency", expect="most_sends = O(N)", **keywords)
    assert list_words(result.verdicts) == [("holds",)]


def test_each_bound_on_one_metric_is_shown(folder, capsys):
    result = simulate(nodes=[4, 8], repeats=5, expect=["traffic >= 99", "traffic <= 77"])
    result.show()
    screen = capsys.readouterr().out
    assert screen.count("refuted  met by 0 of 5") == screen.count("open     met by 5 of 5") == 2
    table = result.report("table.csv").read_text()
    assert "traffic at least 99" in table and "traffic at most 77" in table


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("protocol", "claim", "words"),
    [
        (DATA / "gateway.py", TIME, ("holds",)),
        (DATA / "torus.py", TIME, ("refuted", "O(sqrt N) holds")),
        ("push", "added_core_packets = O(N log N)", ("holds",)),
    ],
)
def test_the_quick_experiment_decides(folder, protocol, claim, words):
    result = simulate("latency", variant="quick", protocols=protocol, expect=claim)
    assert list_words(result.verdicts) == [words]


@pytest.mark.thorough
def test_a_refuted_time_states_its_unit_but_no_uncertain_rate(folder, run_command):
    """The time is linear, but the constant delay hides the slope at the small sizes."""
    done = run_command(
        "testbed simulate ./own.toml --protocol centralized --set access_delay_ms=10 "
        "--set protocol.centralized.rate_mbit=5 --expect 'seconds_to_all = O(log N)' "
        "--set nodes=4,8,16,32,64"
    )
    assert re.search(r"refuted  \d+ to \d+ ms; it grows faster", done.stdout)
