"""A cost is a total or says that it is not, and seconds are compared only at equal rounds."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest

import testbed
from testbed import Result, experiment
from testbed.analysis.stats import estimates
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import cell_summary, figures, load_metric
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.general import labels, layout
from testbed.reports.terminal import text_tables
from testbed.summary.answer import group_comparison, headline

pytestmark = pytest.mark.long

STORED_UNTIL = "until the last host had it"
UNTIL = "until the last host received it"
BOUND = "[expect]\ntraffic = { most = 12, share = 0.5 }"
FLOOD = """
import re
import re
from dataclasses import make_dataclass
from agents.api import Deliver, Message, Protocol, Send

class Copy(Message):
    pass

class Flood(Protocol):
    Options = make_dataclass("Options", [], frozen=True)
    MESSAGES = (Copy,)
    has_it = False

    def multicast(self, payload, now):
        return self.on_message(Copy(self.view.me, 1, body=payload), self.view.me, now)

    def on_message(self, message, sender, now):
        had_it, self.has_it = self.has_it, True
        sends = [Send(host, message) for host in self.view.everyone if host != self.view.me]
        return AGAIN if had_it else [Deliver(message.id), *sends]
"""
REMINDER = """
from agents.protocols import push

class Reminder(push.Push):
    def on_round(self, k, now):
        return super().on_round(k, now)
"""
WITHOUT_OPTIONS = """
import re
import re
from dataclasses import make_dataclass
from agents.protocols import {name}

class Fixed({name}.{base}):
    Options = make_dataclass("Options", [], frozen=True)
    check = classmethod(lambda cls, options, nodes: None)

    def __init__(self, view, options, rng):
        super().__init__(view, {name}.{base}.Options(), rng)
"""


def simulate(folder: Path, text: str = "", **settings: Any) -> Result:
    (folder / "mine.toml").write_text(text or "grid.nodes = 16")
    settings = {"nodes": 16, "repeats": 6, "plots": False, **settings}
    return testbed.simulate(folder / "mine.toml", seed=1, results=folder, **settings)


def table(rows: Any) -> dict[str, list[str]]:
    return {each.head: [*each.cells] for each in text_tables.make_summary_columns(rows)}


def compared(tables: RunTables, *metrics: str) -> Any:
    one, other = (Group(name, tables, name) for name in tables.runs["protocol"].unique())
    return group_comparison.describe_groups(differences.compare_groups(one, other, metrics))


def test_push_costs_its_fan_out_times_its_rounds(tmp_path: Path) -> None:
    result = simulate(tmp_path, BOUND, fan_out=[2, 8])
    assert result.headline.startswith("1 of 2 limits holds, 1 is refuted. ")
    assert result.headline.endswith("the cost rose from 12 to 48 messages per host (4 times).")
    assert [*result.cells["traffic_mean"]] == [12, 48]
    older = replace(
        result.tables, runs=result.tables.runs.drop(columns=["quiet_ns", "until_quiet"])
    )
    assert "traffic*" in table(cell_summary.summarize_cells(older))


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("linger", "words"),
    [
        (0, UNTIL),
        (1, "until 1 round after the last host received it"),
        (40, "until the runs ended"),
    ],
)
def test_a_partial_cost_says_so_everywhere(linger: int, words: str, tmp_path: Path) -> None:
    result = simulate(tmp_path, BOUND, retention="forever", linger_rounds=linger)
    assert f"with a cost counted {words}." in result.headline
    assert f"messages per host {words}, and " in result.headline
    assert f"counted {words}" in text_tables.explain_columns(
        text_tables.make_summary_columns(result.summary)
    )
    label = f"traffic {words}".replace("host received it", "delivery")
    assert labels.describe_axis("traffic", general.cells_of([result.tables]))[0] == label


def test_messages_sent_while_a_run_is_stopped_count_until_the_runs_ended(tmp_path: Path) -> None:
    tables = simulate(tmp_path, BOUND, retention="forever").tables
    events = tables.events
    late = events[events["event"] == "send"].head(1).assign(time_ns=events["time_ns"].max() + 1)
    (row,) = cell_summary.summarize_cells(
        replace(tables, events=pd.concat([events, late], ignore_index=True))
    )
    assert row["traffic"]["mean"] > row["traffic_to_last"]["mean"]
    assert row["cost_until"] == "until the runs ended" and row["ends_at_last_delivery"]


def test_a_total_is_not_ranked_against_a_partial_cost(tmp_path: Path) -> None:
    result = simulate(tmp_path, protocols=["push", "pull"])
    assert figures.choose_summary_figures(result.summary).cost.metric == "traffic_to_last"
    compared_costs, _, total = result.headline.partition(" Until it stopped, ")
    assert "12" not in compared_costs and total.startswith("push sent 12 messages per host.")
    total, partial = table(result.summary)["traffic"]
    assert total == "12" and partial.endswith("*")
    assert "core load per round" in table(result.summary)
    untraced = [row | {"crossings_are_core_load": False} for row in result.summary]
    legend = text_tables.explain_columns(text_tables.make_summary_columns(untraced))
    said = headline.make_headline(untraced)
    assert re.search(r"load was [\d.]+ against [\d.]+ packets per round \(not comparable\)", said)
    assert "push had stopped sending when counting ended, but pull had not." in said
    assert "averaged while the message spreads or until the protocol stopped; the two" in legend
    found = compared(result.tables, "traffic", "traffic_to_last")
    assert [row.tested for row in found.rows] == [False, True]
    assert f"(pull only {UNTIL})" in text_tables.list_comparison_notes(found)[0]
    stream = simulate(tmp_path, protocols=["push", "pull", "centralized"], kind="stream")
    costs = stream.effects.query("name == 'pull' and measure != 'time'")
    assert costs["text"].str.fullmatch(r">[\d.]+ vs [\d.]+, not comparable").tolist() == [True] * 2
    assert costs["ratio"].isna().all() and set(costs["verdict"]) == {"none"}
    best = figures.choose_summary_figures(stream.summary).best(stream.summary)
    assert [row["protocol"] for row in best] == ["pull", "centralized"]


@pytest.mark.thorough
def test_the_csv_files_of_plots_mark_partial_costs(tmp_path: Path) -> None:
    protocols = ["push", "pull", "centralized"]
    folder = simulate(tmp_path, protocols=protocols, kind="stream", plots=True).run_dir / "plots"
    marked = pd.read_csv(folder / "overview.csv").dropna(subset="cost_until")
    assert {*zip(marked["protocol"], marked["cost_until"], strict=True)} == {("pull", STORED_UNTIL)}
    series = {*pd.read_csv(folder / "choice.csv")["series"]}
    assert series == {
        "push",
        f"pull, counted {UNTIL}",
        "centralized",
    }


@pytest.mark.thorough
@pytest.mark.parametrize("linger", [0, 2])
def test_bytes_that_still_wait_for_a_link_forbid_a_ranking(linger: int, tmp_path: Path) -> None:
    slow = 'topology.default.access = "rate_mbit=25,delay_ms=10"'
    settings = {"payload_bytes": 60_000, "linger_rounds": linger}
    result = simulate(tmp_path, slow, protocols=["gossipsub", "hyparview"], **settings)
    assert ("The byte count is incomplete" in result.headline) == (not linger)
    assert compared(result.tables, "sent_bytes").rows[0].tested == bool(linger)


def test_a_cost_that_the_horizon_cut_short_is_a_lower_bound(tmp_path: Path) -> None:
    result = simulate(tmp_path, BOUND, fan_out=4, horizon_rounds=3)
    assert result.headline.startswith("The limit is open.")
    assert table(result.summary)["traffic*"][0].startswith(">")


def test_a_run_that_missed_hosts_has_no_last_host(tmp_path: Path) -> None:
    result = simulate(tmp_path, protocols=["pull"], horizon_rounds=1)
    assert result.summary[0]["cost_until"] == "until the runs ended"
    assert (
        figures.make_figure("traffic_to_last").counted(result.summary) == "until the last delivery"
    )


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("code", "is_total"),
    [
        (FLOOD + "AGAIN = []", True),
        (FLOOD.replace("AGAIN", "sends * (self.view.nodes > 16)"), False),
        (REMINDER, False),
    ],
    ids=["flood", "flood without end", "subclass with rounds of its own"],
)
def test_a_users_protocol_has_total_costs_only_if_it_stops_sending(
    code: str, is_total: bool, tmp_path: Path
) -> None:
    """A flood that never ends in a small group would be refused before the run."""
    (tmp_path / "own.py").write_text(code)
    (row,) = simulate(
        tmp_path, protocols=tmp_path / "own.py", access="delay_ms=5", repeats=1, nodes=20
    ).summary
    assert row["cost_until"] == ("" if is_total else STORED_UNTIL)
    assert (row["traffic"]["mean"] == 19) == (code != REMINDER)  # all forward their first copy


def test_rounds_that_we_chose_decide_no_comparison(tmp_path: Path) -> None:
    text = "[run]\nround_s = { push = 0.1, topology_aware = 0.3 }"
    given = simulate(tmp_path, text, protocols=["push", "topology_aware"])
    warning = "ound lengths differ (0.1 s for push, 0.3 s for topology_aware)"
    assert given.headline.startswith("topology_aware against push: the time to reach all hosts ")
    assert re.search(r" ms \(4.4 times\), the core load [^(]+\(not comparable\)", given.headline)
    assert "Not comparable: the figures depend on round lengths, which differ." in given.headline
    assert warning in given.headline
    assert compared(given.tables, "seconds_to_all").rows[0].verdict == "higher"

    push, other = given.summary
    assert " ms" not in headline.make_headline(
        [push, {**other, "timing": None}]
    )  # beside a program

    auto = replace(given.tables)
    for cell in auto.manifest["experiment"]["cells"]:
        cell["run"]["round_s"] = None
    found = compared(auto, "seconds_to_all")
    assert not found.rows[0].tested and " ms" not in found.headline
    assert warning in text_tables.list_comparison_notes(found)[0]
    cells = general.cells_of([auto])
    assert labels.describe_axis("seconds_to_all", cells)[0].endswith("with unequal round lengths")
    assert warning in labels.describe_conditions(
        cells, layout.choose_layout(cells, general.View(y=("seconds_to_all",)))
    )


@pytest.mark.short
@pytest.mark.parametrize(
    ("period", "setting", "round_s"),
    [("period_s = 0.2", "auto", 0.2), ("period_s = 0.2", "1", 1), ("", "auto", None)],
)
def test_auto_takes_the_period_of_a_program(
    period: str, setting: str, round_s: float | None, tmp_path: Path
) -> None:
    (tmp_path / "node.toml").write_text(f'start = ["true"]\n{period}')
    protocols = [str(tmp_path / "node.toml"), "push"]
    loaded = experiment.load("latency", protocols=protocols, settings=[f"round_s={setting}"])
    assert {cell.run.round_s for cell in loaded.cells if cell.protocol == "push"} == {round_s}


def test_push_that_stops_does_not_load_the_core_more_than_endless_push(tmp_path: Path) -> None:
    results = [simulate(tmp_path, retention=each) for each in ("rounds", "forever")]
    groups = Group("A", results[0].tables), Group("B", results[1].tables)
    loads = [
        r
        for r in group_comparison.describe_groups(differences.compare_groups(*groups, ())).rows
        if r.metric.endswith("per_round")
    ]
    assert [(r.metric, r.difference) for r in loads if r.tested] == [
        (load_metric.INTER_SUBNET_SEND_RATE, 0)
    ]
    cells = general.cells_of([result.tables for result in results])
    assert (
        layout._choose_headline_metrics([cell.row for cell in cells])[0][-1]
        == load_metric.INTER_SUBNET_SEND_RATE
    )
    assert [
        labels.describe_period(figures.CORE_LOAD_METRIC, own)
        for own in (cells[:1], cells[1:], cells)
    ] == [
        "until the protocol stopped",
        "while the message spreads",
        "over unequal periods: only some protocols stop",
    ]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("kind", ["dissemination", "stream"])
def test_a_sender_that_still_retries_runs_to_its_end(kind: str, tmp_path: Path) -> None:
    """Its ten tries for each of three receivers take 55 s, and the first horizon is 20 s."""
    result = simulate(tmp_path, protocols=["centralized"], nodes=4, loss_ratio=1, kind=kind)
    (row,) = result.summary
    assert (row["traffic"]["mean"], row["cost_until"], row["stopped_runs"]) == (30 / 4, "", 0)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("complete", "is_chance"), [(7, False), (8, True)])
def test_coverage_differs_if_far_fewer_runs_reach_all(
    complete: int, is_chance: bool, tmp_path: Path
) -> None:
    """Beside 12 of 12 runs, Fisher's two-sided p is 0.037 for 7, and 0.093 for 8."""
    whole, short = simulate(tmp_path, fan_out=[4, 3], repeats=12).summary
    missed = [0] * complete + [1] * (11 - complete) + [15]
    short["hosts_missed"] = cell_summary.summarize_values(missed)
    short["residue"] = cell_summary.summarize_values(hosts / 16 for hosts in missed)
    short["runs_reaching_all"] = complete
    assert ("% to 100% (unclear)" in headline.make_headline([whole, short])) == is_chance


def test_similar_counts_do_not_hide_unequal_bytes(tmp_path: Path) -> None:
    rows = simulate(tmp_path, protocols=["plumtree", "hyparview"], kind="stream").summary
    for row, packets, size in zip(rows, (38, 46), (1400, 4300), strict=True):
        row["core_packets_per_multicast"] |= cell_summary.summarize_values(
            [packets - 20, packets + 20] * 3
        )
        row["sent_bytes"] |= cell_summary.summarize_values([size - 20, size + 20] * 3)
    assert re.search(
        r"4.3 against 1.4 kB per host per multicast .*\(3.1 times\)", headline.make_headline(rows)
    )
    rows[1]["sent_bytes"] = rows[0]["sent_bytes"]
    assert re.search(
        r"1.4 against 1.4 kB per host per multicast [^(]*\(alike\)", headline.make_headline(rows)
    )


@pytest.mark.short
def test_a_rounding_error_is_no_difference() -> None:
    one, other = (estimates.mean(np.full(4, value)) for value in (0.3, 0.1 + 0.2))
    assert differences._estimate_difference(one, other).value == 0


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", ["push", "swim"])
def test_a_subclass_with_other_options_has_a_partial_cost(name: str, tmp_path: Path) -> None:
    (file := tmp_path / "fixed.py").write_text(WITHOUT_OPTIONS.format(name=name, base=name.title()))
    assert simulate(tmp_path, protocols=[str(file)]).summary[0]["cost_until"] == STORED_UNTIL


@pytest.mark.thorough
@pytest.mark.parametrize(("rival", "is_fair"), [("pull", False), ("topology_aware", True)])
def test_bytes_per_second_are_ranked_only_over_equal_windows(
    rival: str, is_fair: bool, tmp_path: Path
) -> None:
    result = simulate(tmp_path, protocols=["push", rival], kind="stream", messages=3)
    rates = "sent_bytes_per_second", "core_bytes_per_second", "core_bytes_per_node"
    assert [row.tested for row in compared(result.tables, *rates).rows] == [is_fair] * 3
    words = {labels.describe_period(name, general.cells_of([result.tables])) for name in rates}
    assert words == {"" if is_fair else "over unequal periods: only some protocols stop"}


def test_the_table_of_a_detector_shows_goodbyes(tmp_path: Path) -> None:
    leave = '[[faults]]\nkind = "leave"\nat_s = 1\nnodes = 1'
    settings = {"kind": "stream", "messages": 0, "duration_s": 6, "access_delay_ms": 5}
    rows = simulate(tmp_path, leave, protocol="swim", nodes=4, repeats=2, **settings).summary
    assert table(rows)["seconds to goodbye"] == ["0.01"]


def test_the_compared_load_names_its_window(tmp_path: Path) -> None:
    tables = simulate(tmp_path, protocol=["push", "pull"], nodes=8, repeats=2).tables
    (row,) = compared(tables, "core_crossings_per_round").rows
    assert row.note == "the core load while the message spreads"
