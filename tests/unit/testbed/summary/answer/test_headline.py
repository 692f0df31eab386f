"""The headline of a result answers the question for which it was run, with true numbers."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from scipy.stats import binom
from scipy.stats import t as student

import testbed
from testbed.analysis.queries import notes
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.protocols import membership
from testbed.cli import main
from testbed.evaluation.rows import cell_summary, figures
from testbed.experiment.faults import Fault
from testbed.experiment.faults.weather import Row
from testbed.records import run_directory
from testbed.records.tables import CELL, RunTables
from testbed.reports import plots
from testbed.reports.terminal import text_tables
from testbed.summary.answer import assembly, headline
from tests.handmade_rows import HandmadeRow
from tests.tiers import further

COMMANDS = [
    "simulate latency --protocol push --protocol pull --set nodes=64 --repeats 20",
    "simulate latency --protocol push --set nodes=8,128 --repeats 20",
    "simulate half_the_nodes_die --set nodes=64 --repeats 20",
    "simulate latency --protocol push --set nodes=64 --set loss_ratio=0,0.3 --repeats 20",
    "simulate fan_out --set loss_ratio=0 --repeats 20",
    "simulate third_approach --set nodes=16 --set loss_ratio=0.2 --repeats 12",
    "simulate core_load --set nodes=64",
    "simulate membership --protocol swim --set nodes=16 --repeats 2",
]
"""A command for each function in CHECKS."""

KILLED_NS = 20e9

TIME = "the time to reach all hosts"
FEW_RUNS = "runs per cell, even a large difference may not be significant; increase repeats."
INTERVAL = r"\(95% CI \S+ to \S+\)"


def rounds(tables: RunTables, **cell: object) -> float:
    """The mean time until a multicast reached its last host, from the deliveries."""
    runs = tables.runs[(tables.runs[list(cell)] == pd.Series(cell)).all(axis=1)]
    last = tables.deliveries.groupby(["run", "origin", "sequence"])["time_ns"].agg(["min", "max"])
    took = (last["max"] - last["min"]).groupby("run").mean() / 1e9
    return float((runs["run"].map(took) / runs["round_s"]).mean())


def sends(tables: RunTables, **cell: object) -> int:
    runs = tables.runs[(tables.runs[list(cell)] == pd.Series(cell)).all(axis=1)]["run"]
    events = tables.events
    return int((events["run"].isin(runs) & (events["event"] == "send")).sum())


def times(ratio: float) -> str:
    return f"{ratio:.2g} times"


def push_or_pull(tables: RunTables) -> str:
    push, pull = (rounds(tables, protocol=name) for name in ("push", "pull"))
    assert pull < push
    time = rf"{TIME} was {pull:.2g} against {push:.2g} rounds \({times(pull / push)}\)"
    return rf"Pull against push: {time}, the core load was .+ \(\S+ times\), and the cost .+"


def growth(tables: RunTables) -> str:
    few, many = (rounds(tables, nodes=nodes) for nodes in (8, 128))
    return (
        f"Push from 8 to 128 hosts: {TIME} rose from {few:.2g} to {many:.2g} rounds "
        rf"\({times(many / few)}\), the core load rose .+"
    )


def half_dead(tables: RunTables) -> str:
    assert set(tables.runs["survivors"]) == {32}
    reached = rf"Push reached 32 of 64 hosts \(all that were up\) in a mean of {rounds(tables):.2g}"
    return rf"{reached} rounds {INTERVAL}, using .+\. Of the 64 hosts, 32 were dead at the end\."


def loss(tables: RunTables) -> str:
    calm, lossy = (rounds(tables, loss_ratio=loss) for loss in (0.0, 0.3))
    cost = [sends(tables, loss_ratio=loss) / 64 / 20 for loss in (0.0, 0.3)]
    return (
        f"Push from 0% to 30% loss: {TIME} rose from {calm:.2g} to {lossy:.2g} rounds "
        rf"\({times(lossy / calm)}\), the core load went from .+, and the cost rose from "
        f"{cost[0]:.2g} to {cost[1]:.2g} messages per host until the last host received it "
        rf"\({times(cost[1] / cost[0])}\)\."
    )


def fan_out(tables: RunTables) -> str:
    reached = tables.deliveries.groupby("run").size()
    hosts = tables.runs.groupby("fan_out")["run"].apply(lambda runs: reached[runs].mean())
    return (
        f"With fan_out = 1, push reached {hosts[1]:.1f} of 64 hosts on average: the multicast "
        r"died out\. Runs with fan_out = 2, 3, 4, 5, 6 also had incomplete coverage "
        rf"\({hosts[2] / 64:.1%} to {hosts[6] / 64:.1%}\)\. .*the fraction of hosts reached rose "
        rf"from {hosts[1] / 0.64:.3g}% to {hosts[6] / 64:.1%}\.(?: No significance test where "
        r"runs missed hosts or were cut short\.)?"
    )


def choice(tables: RunTables) -> str:
    """Each protocol that delivered everything has its time."""
    arrived = tables.deliveries.groupby("run").size() / (16 * 10)
    stated = []
    for (name, options), runs in tables.runs.groupby(["protocol", "options"]):
        if arrived[runs["run"]].min() == 1:
            time = figures.format_number(rounds(tables, protocol=name, options=options))
            stated.append(rf"(?=.*(?i:{name})[^:]*: the time to the last receiver [^(]*\b{time}\b)")
    assert len(stated) > 2
    return "".join(stated) + r"At 20% loss, .+ delivered \S+% of the multicasts.+"


def core(tables: RunTables) -> str:
    protocols = tables.runs.drop_duplicates("cell").set_index("cell")["protocol"]
    batches = tables.batches.assign(protocol=tables.batches["cell"].map(protocols))
    load = batches["core_packets"] / batches["runs"] / batches["rounds"]
    means = load.groupby(batches["protocol"]).mean()
    aware, push = means["topology_aware"], means["push"]
    return (
        f"topology_aware against push, with 64 hosts: the core load was {aware:.2g} against "
        rf"{push:.2g} packets per round \({times(aware / push)}\)\."
    )


def death(tables: RunTables) -> str:
    """One member is killed after 20 s; the node that most members report then is the dead one."""
    said = notes.named(tables.events, membership.FAILED)
    for each in membership.list_absences(tables):
        if each.how == "pause":  # it sleeps while the others notice the death, so it is no witness
            said = said[(said["run"] != each.run) | (said["host"] != each.node)]
    waits = []
    for _, mine in said[said["time_ns"] > KILLED_NS].groupby("run"):
        about_it = mine[mine["value"] == mine["value"].mode()[0]]
        waits.append(about_it.groupby("host")["time_ns"].min().max() - KILLED_NS)
    mean_s = np.mean(waits) / 1e9
    return rf"Swim reported each failure to .+ in a mean of {mean_s:.2g} seconds.*"


CHECKS = (push_or_pull, growth, half_dead, loss, fan_out, choice, core, death)


@pytest.mark.thorough
@pytest.mark.parametrize("place", range(len(CHECKS)), ids=[each.__name__ for each in CHECKS])
def test_the_first_line_answers_the_question(place, tmp_path, capfd, monkeypatch) -> None:
    monkeypatch.setattr(plots, "sketches", lambda *_, **__: ())
    command = shlex.split(COMMANDS[place])
    assert main([*command, "--seed", "1", "--results", str(tmp_path), "--json"]) == 0
    said = json.loads(capfd.readouterr().out)
    expected = CHECKS[place](run_directory.load(Path(said["run_dir"])))
    assert re.fullmatch(expected, said["headline"]), (expected, said["headline"])


def row(name: str, runs: int = 5, half: float = 0.0, **means: float | None) -> dict:
    """A row of a summary. Times and costs have intervals of that `half` width."""
    cell = {**dict.fromkeys(CELL, ""), "nodes": 8, "loss_ratio": 0.0, "options": {}}
    for key, mean in {"residue": 0, **means}.items():
        wide = half * (key in ("rounds_to_all", "traffic"))
        ends = (None, None) if mean is None else (mean - wide, mean + wide)
        cell[key] = {"mean": mean, "low": ends[0], "high": ends[1]}
    return HandmadeRow({**cell, "protocol": name, "runs": runs, "voided": 0})


def with_remarks(rows: list[dict]) -> str:
    """The headline, and the remarks below the table."""
    answer = assembly.make_answer(rows)
    return " ".join([answer.headline, *answer.remarks])


def entries(rows: list[dict], swept: Sequence[str] = ()) -> dict[str, list[str]]:
    """The entries of each line of the table of effects."""
    found: dict[str, list[str]] = {}
    for each in assembly.make_answer(rows, swept=swept).effects:
        line = ", ".join(filter(None, [f"{each['name']} {each['comparison']}", each["conditions"]]))
        found.setdefault(line, []).append(each["text"])
    return found


def table(rows: list[dict]) -> dict[str, list[str]]:
    return {column.head: list(column.cells) for column in text_tables.make_summary_columns(rows)}


def test_a_dominated_protocol_is_not_among_the_best() -> None:
    rows = [
        row("fast", rounds_to_all=1, traffic=9),
        row("cheap", rounds_to_all=3, traffic=2),
        row("no better", rounds_to_all=3, traffic=3),
        row("less arrives", residue=0.1, rounds_to_all=3, traffic=2),
        row("less arrives, but cheaper", residue=0.1, rounds_to_all=3, traffic=1),
    ]
    best = ["fast", "cheap", "less arrives, but cheaper"]
    assert [each["protocol"] for each in figures.choose_summary_figures(rows).best(rows)] == best


def test_an_unclear_difference_promises_no_number_of_runs() -> None:
    def said(runs: int) -> str:
        means = {"push": 1.3, "pull": 1.2}
        half = student.ppf(0.975, runs - 1) * 0.22 / np.sqrt(runs)
        return headline.make_headline(
            [row(name, runs, half, rounds_to_all=x) for name, x in means.items()]
        )

    assert said(10) == f"Pull against push: {TIME} was 1.2 against 1.3 rounds (unclear)."
    assert said(100).endswith("was 1.2 against 1.3 rounds (0.92 times).")


@pytest.mark.parametrize(("half", "said"), [(0.5, "unclear"), (0.01, "1.04 times")])
def test_chance_does_not_choose_the_cheapest(half: float, said: str) -> None:
    costs = {"a": 5.1, "b": 5.2, "c": 5.3}
    rows = [row(name, half=half, rounds_to_all=x, traffic=x) for name, x in costs.items()]
    assert entries(rows)["c against a"] == [f"5.3 vs 5.1, {said}"] * 2


@pytest.mark.thorough
@pytest.mark.parametrize(("rivals", "runs"), [(2, 2), further(2, 10), (3, 3), further(6, 5)])
def test_equal_protocols_seldom_have_a_winner(rivals: int, runs: int) -> None:
    """Times are whole rounds, so the few runs of a protocol often agree."""
    rng, trials, winners = np.random.default_rng(1), 300, 0
    for _ in range(trials):
        rows = [
            row(f"p{n}", runs)
            | {
                "rounds_to_all": cell_summary.summarize_values(rng.integers(4, 6, runs)),
                "traffic": cell_summary.summarize_values(rng.normal(5, 1, runs)),
            }
            for n in range(rivals)
        ]
        winners += any(
            each["verdict"] in ("higher", "lower") for each in assembly.make_answer(rows).effects
        )
    assert winners <= binom.ppf(0.999, trials, 0.05)


def test_the_only_setting_that_reaches_everybody_is_not_the_cheapest() -> None:
    rows = [
        row("push", residue=residue, rounds_to_all=None if residue else 1, traffic=b)
        | {"fan_out": b}
        for b, residue in ((12, 0), (1, 0.75), (5, 0.125))
    ]
    assert headline.make_headline(rows) == (
        "With fan_out = 1, push reached 2 of 8 hosts. Runs with fan_out = 5 also had incomplete "
        f"coverage (87.5%). Push from fan_out = 1 to 12: {TIME} went from n/a to 1 rounds (hosts "
        "missed), the cost went from 1 to 12 messages per host (no test), and the fraction of "
        "hosts reached rose from 25% to 100%. No significance test where runs missed hosts or "
        "were cut short."
    )


def test_a_stream_that_missed_hosts_keeps_its_time_and_load() -> None:
    rows = [
        row("tree", delivery_ratio=0.98, t_last=time, core_packets_per_multicast=load)
        | {"nodes": nodes, "stopped_runs": 1, "stopped_after_rounds": 8}
        for nodes, time, load in ((4, 2, 13), (8, 5, 90), (16, 6, 28))
    ]
    time, load, *_ = entries(rows)["tree from 4 to 16 hosts"]
    assert (time, load) == ("2 to 6, no test", "13 to 90 to 28, no test")
    assert headline.make_headline(rows).endswith("; times exclude missing deliveries.")


def test_nearly_all_is_not_rounded_to_all() -> None:
    assert "reached 7.999 of 8 hosts" in headline.make_headline([row("push", residue=1e-4)])
    stream = row("push", delivery_ratio=0.99996)
    assert "delivered 99.996% of" in headline.make_headline([stream])
    assert table([stream])["delivery ratio"] == ["0.99996"]


def test_a_network_with_lossy_links_is_never_without_loss() -> None:
    rows = [
        row("push", rounds_to_all=3 + loss) | {"loss_ratio": loss, "path_loss": ends}
        for loss, ends in ((0, [0, 0.1]), (0.3, [0.3, 0.37]))
    ]
    assert headline.make_headline(rows).startswith("Push from 0% to 30% added loss: ")
    assert headline.make_headline(rows[:1]).startswith("On lossy links (0% to 10% between hosts), ")
    assert headline.make_headline(rows[1:]).startswith(
        "At 30% added loss (30% to 37% between hosts), "
    )


def test_two_runs_do_not_say_how_many_more_would_decide() -> None:
    said = headline.make_headline(
        [row(n, 2, 40, rounds_to_all=x) for n, x in (("push", 1), ("pull", 8))]
    )
    assert said.endswith(f". With 2 {FEW_RUNS}")


def test_rivals_that_a_fault_missed_alike_are_compared() -> None:
    fault = {"late_faults": {"after_delivery": {"pause": 3}}}
    times = {"flood_gossip": 0.5, "topology_aware": 0}
    rows = [row(name, 3, rounds_to_all=x, hosts_dead=2) | fault for name, x in times.items()]
    assert entries(rows) == {"topology_aware against flood_gossip": ["0 vs 0.5, no test"]}


@pytest.mark.parametrize(
    ("timing", "payloads", "is_cause"),
    [("restart", 0, True), ("restart", 1, False), ("free", 0, False)],
)
def test_a_timing_that_keeps_hosts_from_asking_is_named(timing, payloads, is_cause) -> None:
    rows = [row("pull", residue=7 / 8, traffic=9, updates=payloads) | {"timing": timing}]
    assert is_cause == (
        f"sent no payload, and with timing = {timing}" in headline.make_headline(rows)
    )


def test_programs_are_compared_by_the_packets_that_a_multicast_adds() -> None:
    fast = row("fast", seconds_to_all=1, added_core_packets=20, core_packets_per_round=20)
    slow = row("slow", seconds_to_all=8, added_core_packets=40, core_packets_per_round=5)
    said = headline.make_headline([each | {"timing": None} for each in (slow, fast)])
    assert said.endswith("the core load was 20 against 40 packets per multicast (0.5 times).")


def test_cells_without_common_conditions_are_not_ranked() -> None:
    rows = [row(name, rounds_to_all=n) | {"nodes": 8 * n} for n, name in enumerate("abc", 1)]
    assert (
        headline.make_headline(rows) == "A, b and c ran with 8 to 24 hosts, and reached all hosts."
    )


def test_a_cell_whose_runs_are_all_void_is_not_said_to_have_reached_all_hosts() -> None:
    rows = [row(name, rounds_to_all=n) | {"nodes": 8 * n} for n, name in enumerate("abcd", 1)]
    rows[-1]["voided"] = rows[-1]["runs"]
    assert headline.make_headline(rows).startswith(
        "A, b, c and d ran with 8 to 32 hosts. No run of d"
    )


def test_a_tie_hides_no_loser() -> None:
    times = {"rumor": 20, "srm": 1.0, "tree": 1.1, "pull": 19}
    assert entries([row(name, half=0.5, rounds_to_all=x) for name, x in times.items()]) == {
        "srm against rumor": ["1 vs 20, 0.05 times"],
        "tree against rumor": ["1.1 vs 20, 0.055 times"],
        "pull against rumor": ["19 vs 20, 0.95 times"],
    }


def test_equal_rivals_are_alike_and_an_acronym_keeps_its_case() -> None:
    assert headline.make_headline([row(name, rounds_to_all=2) for name in ("tree", "srm")]) == (
        f"srm against tree: {TIME} was 2 against 2 rounds (alike)."
    )


@pytest.mark.parametrize(("other", "is_noise"), [([0.9, 0.95, 1], True), ([0.1, 0.15, 0.2], False)])
def test_noise_in_delivery_ratios_is_named(other: list[float], is_noise: bool) -> None:
    ratios = {"push": [0.85, 0.9, 1], "pull": other}
    rows = [
        row(n, 3) | {"delivery_ratio": cell_summary.summarize_values(x)} for n, x in ratios.items()
    ]
    assert entries(rows)["pull against push"][-1].endswith("unclear" if is_noise else "lower")


def test_noise_within_one_of_several_series_names_its_protocol() -> None:
    times = {("push", 8): 2, ("push", 64): 9, ("pull", 8): 3, ("pull", 64): 3.1}
    rows = [
        row(name, 3)
        | {
            "nodes": nodes,
            "rounds_to_all": cell_summary.summarize_values([mean - 1, mean, mean + 1]),
        }
        for (name, nodes), mean in times.items()
    ]
    assert entries(rows)["push from 8 to 64 hosts"] == ["2 to 9, 4.5 times"]
    assert entries(rows)["pull from 8 to 64 hosts"] == ["3 to 3.1, unclear"]
    assert headline.make_headline(rows).endswith(f". With 3 {FEW_RUNS}")


def test_a_protocol_wins_by_the_partition_of_its_rival_only_if_that_is_named() -> None:
    push, pull = row("push", rounds_to_all=16), row("pull", rounds_to_all=3)
    parted = {"faults": "partition [s1] at_round 0; heal at_round 15"}
    assert entries([push | parted, pull | parted]) == {"pull against push": ["3 vs 16, 0.19 times"]}
    assert headline.make_headline([push | parted, pull]).startswith(
        f"Pull (no faults) against push ({parted['faults']}): "
    )


def test_single_runs_show_no_trend() -> None:
    rows = [
        row(name, runs)
        | {"nodes": nodes, "rounds_to_all": cell_summary.summarize_values([time] * runs)}
        for name, runs in (("pull", 9), ("push", 1))
        for nodes, time in ((8, 2), (64, 4))
    ]
    assert entries(rows)["pull from 8 to 64 hosts"] == ["2 to 4, 2 times"]
    assert entries(rows)["push from 8 to 64 hosts"] == ["2 to 4, no test"]
    assert headline.make_headline(rows[2:]).endswith("Each figure is from one run.")


def test_rivals_that_met_different_faults_are_not_compared() -> None:
    spared = row("tree", rounds_to_all=1) | {"late_faults": {"after_end": {"loss": 5}}}
    assert headline.make_headline([spared, row("push", residue=0.5)]) == (
        f"Push reached 4 of 8 hosts. Push against tree: {TIME} was n/a against 1 rounds (hosts "
        "missed), and the fraction of hosts reached was 50% against 100% (not comparable). Faults "
        "came too late or had unequal effects, so the cells are not comparable. 5 of 5 runs of "
        "tree ended before the fault loss took effect."
    )


def test_one_late_fault_takes_only_the_test_away() -> None:
    spared = row("tree", rounds_to_all=1) | {"late_faults": {"partly": {"loss": 1}}}
    assert headline.make_headline([spared, row("push", rounds_to_all=3)]) == (
        f"Push against tree: {TIME} was 3 against 1 rounds (no test). 1 of 5 runs of tree "
        "experienced only some occurrences of the fault loss."
    )


def test_the_rival_that_missed_the_most_hosts_comes_first() -> None:
    residues = {"tree": 0, "push": 0.25, "pull": 0.5}
    rows = [row(name, 1, residue=x) | {"path_loss": [0, 0.1]} for name, x in residues.items()]
    assert headline.make_headline(rows).startswith(
        "On lossy links (0% to 10% between hosts), pull reached 4 of 8 hosts. Push also had "
        "incomplete coverage (75%). "
    )
    assert entries(rows)["pull against tree, on lossy links (0% to 10% between hosts)"] == [
        "50% vs 100%, no test"
    ]
    assert headline.make_headline(rows).endswith("Each figure is from one run.")


def test_a_source_without_receivers_has_no_time() -> None:
    rows = [row("push", rounds_to_all=0, hosts_cut_off=7)]
    assert headline.make_headline(rows).startswith(
        "Push ran with 8 hosts, but faults left no receiver"
    )
    assert "rounds to all" not in table(rows)


def test_an_idle_core_is_the_answer_of_a_saturated_run() -> None:
    rows = [row("push", core_packets_per_round=0) | {"sources": "all"}]
    assert headline.make_headline(rows) == (
        "Push ran with 8 hosts, and sent no packets through the core router. These runs measure "
        "load, not delivery: all hosts started with the message."
    )


def test_a_protocol_without_load_is_named_beside_one_with_load() -> None:
    loads = {"push": 9, "srm": 0}
    rows = [row(name, core_packets_per_round=n) | {"sources": "all"} for name, n in loads.items()]
    assert headline.make_headline(rows).endswith(". srm sent no packets through the core router.")


def test_unclear_pairs_of_variants_do_not_hide_the_rivals() -> None:
    rows = [
        row(name)
        | {"settings": {"timing": timing}, "rounds_to_all": cell_summary.summarize_values(times)}
        for name, times in (("tree", [1, 2, 3, 2, 1]), ("pull", [31, 52, 43, 32, 41]))
        for timing in ("free", "poisson")
    ]
    assert entries(rows)["pull against tree, with timing = free"] == ["40 vs 1.8, 22 times"]


@pytest.mark.parametrize("topic", ["misled", "noticed"])
def test_missed_hosts_come_first_if_few_runs_have_the_share_in_question(topic: str) -> None:
    rare = {topic: {"mean": 0, "n": 1}, "runs_with_reports_due": 1}
    rows = [row("swim", residue=0.5, hosts_missed=3, hosts_dead=2) | rare]
    assert headline.make_headline(rows).startswith("Swim reached 3 of 8 hosts (2 dead, 3 missed)")


def test_a_fault_that_came_too_late_has_no_trend() -> None:
    rows = [
        row("tree", rounds_to_all=2)
        | {"faults": f"heal at {at}", "late_faults": {"after_end": {"heal": 5}} if at else {}}
        | {key: {"heal at_round": at} for key in ("settings", "fault_settings")}
        for at in (0, 9)
    ]
    line = "tree from heal at_round = 0 to 9"
    assert entries(rows) == {line: ["2 to 2, not comparable"]}
    assert entries([each | {"late_faults": {}} for each in rows]) == {line: ["2, flat"]}


def test_hosts_that_were_cut_off_do_not_seem_to_be_missed() -> None:
    rows = [row("push", residue=0.25, hosts_missed=1, hosts_dead=1, hosts_cut_off=3)]
    assert headline.make_headline(rows).startswith(
        "Push reached 3 of 8 hosts (1 dead, 3 cut off, 1 missed)"
    )


def test_the_cell_that_missed_hosts_is_not_taken_for_the_one_that_broke_a_bound() -> None:
    def bounds(verdict: str) -> dict:
        return {"bounds": [{"bound": "b", "metric": "traffic", "hosts": 1, "verdict": verdict}]}

    rows = [row("pull", residue=0.5) | bounds("inconclusive"), row("push") | bounds("refuted")]
    assert headline.make_headline(rows).startswith(
        "The limit b is refuted for push. Pull reached 4 of 8"
    )


def test_dead_hosts_do_not_seem_to_be_of_the_largest_size_alone() -> None:
    rows = [row("push", rounds_to_all=n, hosts_dead=n / 2) | {"nodes": n} for n in (6, 16)]
    assert "Of the 6 to 16 hosts, 3 to 8 were dead at the end." in headline.make_headline(rows)


def test_replicas_that_agree_on_outdated_data_do_not_seem_to_disagree() -> None:
    agreed, apart = (row("bayou", outdated=1, rounds_to_agreement=each) for each in (5, None))
    assert (
        "on 0% of the replicas, although the replicas of each run agreed"
        in headline.make_headline([agreed])
    )
    assert "agreed" not in headline.make_headline([apart])


@pytest.mark.thorough
def test_protocols_behind_a_failed_core_do_not_seem_idle(tmp_path: Path) -> None:
    fault = FAULT.format("link_down", 'link = "r0-r1"\nat_s = 0')
    grid = 'protocol = ["push", "pull"]\ntopology = "hierarchy"'
    run = f'kind = "saturated"\nsources = "all"\n{fault}'
    said = headline.make_headline(simulated(tmp_path, SMALL.format(grid, run)))
    assert re.search(
        r"load was 0 against 0 .+'s load was [1-9].+ No packet crossed the core;", said
    )


def test_a_bound_on_reach_is_told_from_the_coverage_of_live_hosts() -> None:
    bound = {"bound": "reach at least 1", "metric": "reach", "hosts": None, "verdict": "refuted"}
    for dead in (0, 2):
        said = headline.make_headline([row("push", hosts_dead=dead) | {"bounds": [bound]}])
        assert ("The bound on reach also counts the hosts" in said) == bool(dead)


def test_false_convictions_are_of_the_protocol_that_made_them() -> None:
    rows = [row("push", rounds_to_all=3), row("swim", rounds_to_all=3, false_convictions=20)]
    assert (
        "The hosts of swim made a mean of 20 false convictions per run."
        in headline.make_headline(rows)
    )


def test_each_broken_bound_is_named_with_its_cells_although_no_host_was_missed() -> None:
    def bounds(**verdicts: str) -> dict:
        entries = ({"bound": name, "verdict": word} for name, word in verdicts.items())
        return {"bounds": [each | {"metric": "traffic", "hosts": 1} for each in entries]}

    rows = [
        row("pull") | bounds(b="refuted", c="refuted"),
        row("push") | bounds(b="supported", c="refuted"),
    ]
    assert headline.make_headline(rows).startswith(
        "The limit b is refuted for pull. The limit c is refuted for pull and push. "
    )


def test_cells_without_a_receiver_are_counted_beside_one_that_missed_hosts() -> None:
    rows = [row("pull", residue=0.125), row("push", hosts_cut_off=7)]
    assert "The comparison excludes push: faults left no receiver." in headline.make_headline(rows)


def test_a_dead_source_is_named_beside_missed_hosts() -> None:
    rows = [row("push", residue=0.5, hosts_missed=3, hosts_dead=2) | {"runs_with_failed_source": 5}]
    assert (
        "(2 dead, 3 missed). A source was dead at the end of 5 of 5 runs."
        in headline.make_headline(rows)
    )


def test_a_dead_source_is_named_beside_long_names() -> None:
    rows = [row(letter * 70, residue=0.5, died_out=1) for letter in "ab"]
    rows[0]["runs_with_failed_source"] = 5
    assert "A source was dead at the end of 5 of " in headline.make_headline(rows)


def test_a_cell_that_missed_its_only_receiver_fell_short() -> None:
    rows = [row("push", residue=0.5, hosts_missed=0.5, hosts_dead=7)]
    assert headline.make_headline(rows).startswith(
        "Push reached 0.5 of 8 hosts (7 dead, 0.5 missed)"
    )


def test_a_few_stopped_runs_do_not_explain_replicas_that_are_outdated_in_all() -> None:
    rows = [row("bayou", outdated=1) | {"stopped_runs": 2, "stopped_after_rounds": 9}]
    assert (
        headline.make_headline(rows).count("the right data on 0% of the replicas. 2 of 5 runs") == 1
    )


def test_hosts_that_were_cut_off_explain_a_stream_that_fell_short() -> None:
    rows = [row("tree", delivery_ratio=5 / 7, hosts_cut_off=2)]
    assert headline.make_headline(rows).partition(". ")[0].endswith(": 2 hosts were cut off")


def test_a_peak_names_the_setting_that_is_paired_with_its_size() -> None:
    rows = [
        row("tree", 1)
        | {"nodes": nodes, "rounds_to_all": cell_summary.summarize_values([time])}
        | {"settings": {"check_ms": check_ms}}
        for nodes, check_ms, time in ((4, 0, 1), (6, 300, 9), (12, 8, 2))
    ]
    assert entries(rows) == {
        "tree from 4 to 12 hosts and from check_ms = 0 via 300 to 8": ["1 to 9 to 2, no test"]
    }


def test_the_worst_cell_never_seems_the_only_one_that_failed() -> None:
    rows = [row("a", residue=0.75, died_out=1), row("b", residue=0.5, died_out=1)]
    assert "B also had incomplete coverage (50%)." in headline.make_headline(rows)


@pytest.mark.parametrize(
    "fields", [{"misled": {"mean": 1, "n": 1}}, {"stopped_runs": 5, "stopped_after_rounds": 1}]
)
def test_unfinished_replicas_get_no_share(fields: dict) -> None:
    assert headline.make_headline([row("bayou", outdated=0) | fields]).startswith(
        "Bayou ran with 8 hosts."
    )


def test_a_detector_is_not_blamed_for_outages_that_it_may_ignore() -> None:
    assert headline.make_headline([row("swim", noticed=0)]) == "Swim ran with 8 hosts."


def test_only_given_rounds_are_compared_in_seconds() -> None:
    push = row("push", rounds_to_all=2, seconds_to_all=4) | {"round_s": 2, "given_round_s": 2}
    pull = row("pull", rounds_to_all=4, seconds_to_all=2) | {"round_s": 0.5, "given_round_s": None}
    assert (
        "4 against 2 rounds (2 times). Round lengths differ (2 s for push, 0.5 s for"
        in headline.make_headline([push, pull])
    )
    given = pull | {"given_round_s": 0.5}
    assert " was 2,000 against 4,000 ms (0.5 times)." in headline.make_headline([push, given])


def test_a_cell_without_a_healthy_run_is_named() -> None:
    rows = [row("push", rounds_to_all=3), row("pull") | {"voided": 5}]
    assert headline.make_headline(rows).endswith("in a mean of 3 rounds. No run of pull is valid.")


def simulated(folder: Path, text: str) -> list[dict]:
    (folder / "mine.toml").write_text(text)
    file = folder / "mine.toml"
    return testbed.simulate(file, seed=1, results=folder, plots=False, progress=False).summary


SMALL = "[grid]\nnodes = 16\n{}\n[run]\nrepeats = 3\n{}\n"
FOR_TEN_ROUNDS = 'horizon_rounds = 10\n[protocol.push]\nretention = "forever"'
FAULT = '[[faults]]\nkind = "{}"\n{}'


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "state", "count"),
    [
        (FAULT.format("link_down", 'link = "r0-r1"\nat_s = 0'), "cut off", 8),
        (FAULT.format("kill", "nodes = 4\nat_s = 0"), "dead", 4),
        (FAULT.format("pause", "nodes = 4\nat_s = 0"), "paused", 4),
    ],
)
def test_the_headline_says_all_that_were_up_if_some_hosts_are_down(
    tmp_path: Path, fault: str, state: str, count: int
) -> None:
    rows = simulated(tmp_path, SMALL.format("", fault))
    said = headline.make_headline(rows)
    assert said.startswith(f"Push reached {16 - count} of 16 hosts (all that were up")
    assert said.endswith(f"Of the 16 hosts, {count} were {state} at the end.")
    assert table(rows)[f"hosts {state}"] == [str(count)]
    assert table(rows)["hosts reached"] == [str(16 - count)]


@pytest.mark.long
def test_a_stopped_run_took_more_than_the_horizon(tmp_path: Path) -> None:
    rows = simulated(tmp_path, SMALL.format("loss_ratio = [0, 0.95]", FOR_TEN_ROUNDS))
    first = headline.make_headline(rows).split(". ")[0]
    assert first.startswith("At 95% loss, push reached ") and "message" not in first
    assert first.endswith(": the runs ended at horizon_rounds, after 10 rounds")
    assert table(rows)["rounds to all"][1] == ">10"


@pytest.mark.long
def test_a_dead_source_sends_no_multicast(tmp_path: Path) -> None:
    fault = FAULT.format("kill", 'nodes = "source"\nat_s = 0')
    rows = simulated(tmp_path, SMALL.format("", f'kind = "stream"\nmessages = 3\n{fault}'))
    assert (
        headline.make_headline(rows) == "No multicast was sent. The experiment has the fault kill."
    )


def test_runs_that_end_before_their_fault_say_so(tmp_path: Path) -> None:
    fault = FAULT.format("kill", "nodes = 8\nat_round = 1")
    said = headline.make_headline(
        simulated(tmp_path, SMALL.format('protocol = "gossipsub"', fault))
    )
    assert (
        "reached all 16 hosts" in said
        and "3 of 3 runs ended before the fault kill took effect" in said
    )


@pytest.mark.parametrize(
    ("field", "is_live", "start"),
    [
        ("loss_ratio", True, "At 100% initial loss, "),
        ("delay_ms", True, "At 100% loss, "),
        ("loss_ratio", False, "At 100% loss, "),  # an experiment's weather adds to its loss
    ],
)
def test_a_loss_that_did_not_last_is_called_initial(field: str, is_live: bool, start: str) -> None:
    weather = Fault("weather", at_s=1.0, profile=(Row(0.0, "access_down", ((field, 0.0),)),))
    cell = Conditions(loss_ratio=1.0, faults=(weather,))
    stated = {"loss_ratio": 1.0, "loss_is_initial": cell.replaces_loss(is_live=is_live)}
    assert headline.make_headline([row("push", rounds_to_all=3) | stated]).startswith(start)


def test_links_are_not_called_lossy_if_a_weather_may_clear_them() -> None:
    lossy = row("push", rounds_to_all=3) | {"path_loss": [0.3, 0.3]}
    assert "lossy links" in headline.make_headline([lossy])
    assert "lossy links" not in headline.make_headline([lossy | {"fault_kinds": ["weather"]}])


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("horizon", [40, 80])
@pytest.mark.parametrize("direction", ["push_pull", "pull"])
def test_a_rumor_that_nobody_spreads_has_died_out_although_hosts_still_call(
    direction: str, horizon: int, tmp_path: Path
) -> None:
    options = (
        f'horizon_rounds = {horizon}\n[protocol.rumor]\nk_counter = 1\ndirection = "{direction}"'
    )
    rows = simulated(tmp_path, SMALL.format('protocol = "rumor"\nloss_ratio = 0.2', options))
    assert ": the multicast stopped spreading and missed hosts" in headline.make_headline(rows)
    assert "horizon" not in headline.make_headline(rows)
    assert not table(rows)["rounds to all"][0].startswith(">")


def test_no_remark_is_dropped() -> None:
    counts = dict.fromkeys(
        (
            "runs_with_forgotten",
            "runs_with_second_delivery",
            "runs_within_fault",
            "runs_partly_sent",
        ),
        2,
    )
    answer = assembly.make_answer([row("push", rounds_to_all=3) | counts])
    assert " ".join([answer.headline, *answer.remarks]).count("2 of 5 runs") == len(counts)


def test_runs_that_ended_too_early_are_the_cause_of_missing_reports() -> None:
    early = {"only_detects": True, "runs_with_reports_due": 5, "duration_s": 30, "messages": 0}
    rows = [
        row(name, noticed=share, hosts_dead=1) | early for name, share in (("a", 1), ("b", 0.1))
    ]
    rows[0]["runs_with_reports_due"] = 0
    assert (
        "made 10% of the expected failure reports: the runs ended too early, with reports "
        "outstanding; raise duration_s."
    ) in headline.make_headline(rows).partition(". ")[0] + "."


def test_a_program_without_rounds_is_stopped_after_seconds() -> None:
    stopped = {"stopped_runs": 5, "stopped_after_rounds": 20, "timing": None, "has_period": False}
    rows = [
        row("mine", residue=0.5, seconds_to_all=None) | stopped | {"round_s": 1.0},
        row("push", seconds_to_all=0.3) | {"round_s": 0.1},
    ]
    assert "the runs ended at horizon_rounds, after 20 s. " in headline.make_headline(rows)
    assert "A round of push lasts 0.1 s." in headline.make_headline(rows)
