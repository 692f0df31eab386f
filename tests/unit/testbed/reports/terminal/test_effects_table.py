"""The table of an answer has each cell with its means and factors, and fits the terminal."""

from __future__ import annotations

from collections import Counter

import pytest

from testbed.reports.html import notebook
from testbed.reports.terminal import effects_table, verdict_blocks
from testbed.reports.terminal.console import Terminal
from testbed.summary.answer import assembly, effect_words
from testbed.summary.answer.answer import Answer
from testbed.verdicts.verdict import BOUND, INCONCLUSIVE, REFUTED, SUPPORTED
from tests.unit.testbed.reports.terminal.test_outcome import verdict
from tests.unit.testbed.summary.answer.test_headline import row

pytestmark = pytest.mark.long


def grid(name: str = "pull", residue: float = 0) -> list[dict]:
    return [
        row(protocol, 9, 0.2, rounds_to_all=time, traffic=2 * time, core_packets_per_round=17)
        | {"loss_ratio": loss, "cell": 0}
        | ({"residue": {"mean": residue, "low": residue, "high": residue}} if time == 12 else {})
        for protocol, times in (("push", (4, 8)), (name, (3, 12)))
        for loss, time in zip((0, 0.5), times, strict=True)
    ]


def printed(rows: list[dict], width: int = 80, details: bool = False) -> list[str]:
    console = Terminal()
    console.width = width
    with console.capture() as capture:
        effects_table.show(console, assembly.make_answer(rows), details=details)
    return capture.get().splitlines()


def words(rows: list[dict]) -> list[str]:
    return [" ".join(line.split()) for line in printed(rows)]


def list_blocks(answer: Answer) -> list[str]:
    console = Terminal()
    console.width = 200
    with console.capture() as capture:
        verdict_blocks.show(console, answer)
    return [" ".join(line.split()) for line in capture.get().splitlines() if line]


def timed(protocol: str, time: float, **settings: object) -> dict:
    return row(protocol, 9, 0.2, rounds_to_all=time) | settings


def test_each_cell_is_a_row_with_its_means_and_factors() -> None:
    assert printed(grid())[:8] == [
        "                     rounds to all  core packets per round  messages per host",
        "protocol    loss      mean vs push            mean vs push       mean vs push",
        "push          0%   4.0±0.2                      17            8.0±0.2",
        "             50%   8.0±0.2                      17           16.0±0.2",
        "          change      ×2.0                    flat               ×2.0",
        "pull          0%   3.0±0.2   ×0.75              17  (×1.0)    6.0±0.2   ×0.75",
        "             50%  12.0±0.2    ×1.5              17  (×1.0)   24.0±0.2    ×1.5",
        "          change      ×4.0                    flat               ×4.0",
    ]


@pytest.mark.parametrize("width", [40, 60, 80])
@pytest.mark.parametrize("name", ["topology_aware", "a" * 40])
def test_long_names_and_four_measures_fit_without_losing_a_word(name: str, width: int) -> None:
    rows = grid(name, residue=0.01)
    lines = printed(rows, width)
    assert max(map(len, lines)) <= width
    lost = Counter(" ".join(printed(rows, 200)).split()) - Counter(" ".join(lines).split())
    assert lost.keys() <= {"protocol"}


def test_long_values_stand_above_their_rows_if_that_saves_a_block() -> None:
    rows = [
        each | {"protocol": "push", "options": {"policy": each["protocol"]}}
        for each in grid("highest_priority")
    ]
    lines = printed(rows, 60)
    assert "push (highest_priority)" in lines and lines.count("") == 1


def test_a_long_name_of_a_setting_wraps_if_that_saves_a_block() -> None:
    rows = [grid()[0] | {"options": {"most_packets_that_a_node_may_send": n}} for n in (1, 2)]
    assert sum("change" in line for line in printed(rows, 50)) == 1


def test_a_terminal_without_utf_8_gets_ascii(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Terminal, "encoding", "ascii")
    assert "".join(printed(grid())).isascii()
    assert words(grid())[5].startswith("pull 0% 3.0+-0.2 x0.75")


def measured(
    protocol: str, evidence: str, engine: str = "", fan_out: int | None = 2, nodes: int = 8
) -> dict:
    settings = {"evidence": evidence, "engine": engine, "fan_out": fan_out}
    return timed(protocol, 4, fan_out=fan_out, nodes=nodes, settings=settings)


def test_a_single_cell_is_one_sentence_with_a_caption() -> None:
    rows = [measured("push", "emulated")]
    answer, caption = (
        assembly.make_answer(rows),
        "Means of 9 runs on emulated hosts with fan-out 2.",
    )
    assert " ".join(printed(rows)) == f"{answer.headline} {caption}"
    assert caption in notebook.sweep(answer.headline, rows, [], [])


def test_the_caption_of_two_kinds_of_run_is_a_paragraph_of_its_own():
    spread = measured("push", "emulated") | {"live": True}
    load = spread | {"sources": "all"}
    load["core_packets_per_round"] = {"mean": 9, "low": 8, "high": 10}
    lines = effects_table.list_opening_lines(assembly.make_answer([spread, load]))
    assert [line.startswith("Means of 9 runs") for line in lines if "Means of" in line] == [True]


@pytest.mark.parametrize(
    ("first", "second", "caption"),
    [
        (["simulated"], ["simulated"], "simulated runs with 8 hosts and fan-out 2"),
        (["emulated"], ["emulated"], "runs on 8 emulated hosts with fan-out 2"),
        (["emulated"], ["emulated", "", 2, 16], "runs on emulated hosts with fan-out 2"),
        (
            ["simulated", "counts"],
            ["simulated", "counts"],
            "runs in a round-based model with 8 hosts and fan-out 2",
        ),
        (
            ["simulated"],
            ["emulated"],
            "runs (simulated and on emulated hosts) with 8 hosts and fan-out 2",
        ),
        (
            ["simulated"],
            ["simulated", "", None],
            "simulated runs with 8 hosts and fan-out 2 for push",
        ),
        (["simulated"], ["simulated", "", 0], "simulated runs with 8 hosts"),
    ],
)
def test_the_caption_has_the_method_and_a_shared_fan_out(first, second, caption) -> None:
    rows = [measured("push", *first), measured("pull", *second)]
    assert f"Means of 9 {caption}, with 95% CIs." in "".join(printed(rows, 200))


def test_one_baseline_serves_all_rows() -> None:
    """The effects compare with pull where it missed no host, and otherwise with push."""
    rows = grid(residue=0.01)[::-1]
    assert {"against pull", "against push"} < {
        e["comparison"] for e in assembly.make_answer(rows).effects
    }
    assert "vs pull" not in " ".join(words(rows))
    assert any(line.startswith("pull 0% 100% 3.0±0.2 ×0.75") for line in words(rows))


def test_the_change_along_sizes_is_their_law() -> None:
    assert "change like N" in words([timed("push", n / 2, nodes=n) for n in (8, 16, 32, 64)])


def test_the_change_is_that_of_the_ends_although_a_peak_lies_between() -> None:
    rows = [timed("push", time, fan_out=at) for at, time in enumerate((3, 9, 3), 1)]
    assert "change (×1.0)" in words(rows)


def test_values_without_an_order_are_compared_with_the_first() -> None:
    times = {"ring": 2, "star": 4, "line": 6}
    push, pull = ([timed(p, times[n], topology=n) for n in times] for p in ("push", "pull"))
    assert {"protocol topology mean vs ring", "line 6.0±0.2 ×3.0"} < {*words(push)}
    assert {"star vs ring ×2.0", "line vs ring ×3.0"} < {*words(push + pull)}


def test_a_factor_without_a_test_is_not_said_to_be_chance() -> None:
    push, near = timed("push", 4), timed("pull", 4.1)
    single = row("tree", 1, rounds_to_all=40)
    single["rounds_to_all"] |= {"low": None, "high": None}
    assert "( ) not statistically significant" in words([push, near])
    untested = "not tested for significance, because there are too few independent runs"
    assert f"( ) {untested}" in words([push, single])
    assert f"( ) not statistically significant, or {untested}" in " ".join(
        words([push, near, single])
    )


def test_a_factor_between_rivals_that_lost_other_hosts_says_why_it_has_no_test() -> None:
    rows = [
        row(name, 9, 0.2, rounds_to_all=time, hosts_dead=dead) | {"faults": "kill"}
        for name, time, dead in (("push", 4, 1), ("pull", 8, 1.5))
    ]
    assert "( ) not tested for significance, because faults affected the rows unequally" in words(
        rows
    )


def test_a_missing_time_to_half_says_that_runs_did_not_reach_half() -> None:
    rows = [
        row("push", 9, residue=0.25, rounds_to_all=None, rounds_to_half=3),
        row("pull", 9, residue=0.75, rounds_to_all=None, rounds_to_half=None),
    ]
    assert "- no mean: some runs did not reach half of the hosts" in " ".join(words(rows))


def test_half_of_the_hosts_can_be_reached_in_no_time() -> None:
    rows = [
        row("push", 9, residue=0.25, rounds_to_all=None, rounds_to_half=3),
        row("tree", 9, residue=0.25, rounds_to_all=None, rounds_to_half=0),
    ]
    text = " ".join(words(rows))
    assert "rounds to half" in text and "did not reach half" not in text


def test_queued_bytes_are_named_for_a_cell_that_the_headline_leaves_out() -> None:
    rows = [timed("push", 4, nodes=n, fan_out=b) for n in (8, 16, 32) for b in (1, 2, 3)]
    queued = row("push", backlog_bytes=80_000, sent_bytes=100, multicasts_sent=1)
    rows[0] = queued | rows[0]
    assert rows[0] not in assembly.make_answer(rows).rows
    assert "up to 10 kB per host was still queued" in " ".join(words(rows))


def test_an_unfair_comparison_has_a_footnote_and_no_factor() -> None:
    total, partial = (row(name, 9, 0.2, traffic=8) for name in ("push", "pull"))
    text = " ".join(words([total, partial | {"cost_until": "until the runs ended"}]))
    assert "pull 8.0±0.2*" in text and "×" not in text
    assert text.endswith(
        "until the runs ended; not comparable with the unmarked costs, which are totals"
    )


def test_of_many_cells_the_terminal_has_the_largest_size_and_the_page_all() -> None:
    rows = [timed("push", n + b, nodes=n, fan_out=b) for n in (8, 16) for b in range(1, 22)]
    text = " ".join(words(rows))
    assert text.count("±") == 21
    assert "21 of 42 cells; the HTML report lists them all. Means of 9 runs with 16 hosts" in text
    (table,) = effects_table.make_template_values(assembly.make_answer(rows))["effects"]
    assert "".join(table.headings[0].columns[0].cells).count("±") == 42


def test_a_bound_adds_the_means_of_its_metric_also_without_verdicts_as_in_a_sweep() -> None:
    bound = {"bound": "rounds_to_half at most 2", "metric": "rounds_to_half", "hosts": None}
    rows = [
        row(name, 9, 0.2, rounds_to_all=4, rounds_to_half=half)
        | {"bounds": [bound | {"verdict": verdict}]}
        for name, half, verdict in (("push", 1, SUPPORTED), ("pull", 3, REFUTED))
    ]
    assert {"push 4.0±0.2 1", "pull 4.0±0.2 (×1.0) 3"} < {*words(rows)}
    assert words(rows[:1])[-1] == "means: rounds to half 1"
    assert list_blocks(assembly.make_answer(rows))[1:] == ["push holds", "pull refuted"]


@pytest.mark.parametrize(
    ("verdict", "measured", "share", "text"),
    [
        (REFUTED, 2 / 14, 0.8, "refuted met by 2 of 14 runs"),
        (REFUTED, 0, 0.8, "refuted met by 0 of 14 runs"),
        (SUPPORTED, 1, 0.8, "holds met by 14 of 14 runs"),
        (INCONCLUSIVE, 12 / 14, 0.8, "open met by 12 of 14 runs"),
        (REFUTED, 4, None, "refuted 4.0±0.2"),
        (REFUTED, 12.5, None, "refuted 12.5"),  # the table's interval is for another value
    ],
)
def test_the_word_and_the_number_of_a_bound_agree(verdict, measured, share, text) -> None:
    bound = {"bound": "b at most 2", "metric": "rounds_to_all", "hosts": None, "share": share}
    rows = [
        timed("push", 4, bounds=[bound | {"verdict": verdict, "measured": measured, "runs": 14}]),
        timed("pull", 8, bounds=[bound | {"verdict": INCONCLUSIVE, "measured": None}]),
    ]
    assert list_blocks(assembly.make_answer(rows)) == ["B at most 2", f"push {text}", "pull open"]
    assert {"push 4.0±0.2", "pull 8.0±0.2 ×2.0"} < {*words(rows)}


def test_two_bounds_on_one_metric_have_a_block_each() -> None:
    bounds = [
        {"bound": f"at most {most}", "metric": "rounds_to_all", "hosts": None, "verdict": verdict}
        for most, verdict in ((2, REFUTED), (9, SUPPORTED))
    ]
    answer = assembly.make_answer([timed("push", 4, bounds=bounds)])
    assert list_blocks(answer) == ["At most 2", "push refuted", "At most 9", "push holds"]


@pytest.mark.parametrize(("time", "is_explained"), [(4.1, False), (4.28, True)])
def test_the_footnote_says_if_only_the_correction_hides_a_difference(time, is_explained) -> None:
    """The standard error of the difference is 0.123, so t is 0.8 or 2.3. With 16 degrees of
    freedom, the limit is 2.12 at 5%, and 2.47 at the table's 2.5%."""
    footnote = words([timed("push", 4), timed("pull", time)])
    text = "( ) not statistically significant, after correction for multiple comparisons"
    assert " ".join(footnote).count(text) == is_explained


def test_missed_hosts_are_the_first_column_and_their_cause_is_a_footnote() -> None:
    failed = row("pull", 9, residue=0.25, died_out=1 / 3, rounds_to_all=None)
    assert printed([timed("push", 4), failed]) == [
        "          hosts reached  rounds to all",
        "protocol           mean           mean",
        "push               100%        4.0±0.2",
        "pull                75%              -",
        "",
        "Means of 9 runs with 8 hosts, with 95% CIs.",
        "-   no mean: some runs missed hosts;",
        "    for pull, the multicast stopped spreading early in 3 of 9 runs",
    ]
    lines = words([timed("push", 4), failed, failed | {"protocol": "tree"}])
    assert lines[-1] == "the multicast stopped spreading early in 6 of all 27 runs"


def test_a_caveat_on_a_figure_that_is_not_shown_needs_details() -> None:
    caveat = "time to reach all hosts includes a delivery after a restart in 2 of 18 runs"
    rows = [
        row(name, 9, rounds_to_all=4, last_hop=3) | {"runs_with_second_delivery": 1}
        for name in ("push", "pull")
    ]
    assert words(rows)[0] == "rounds to all†" and f"† the {caveat}" in " ".join(words(rows))
    chosen = [each | {"chosen_metrics": ["last_hop"]} for each in rows]
    assert caveat not in " ".join(words(chosen))
    assert f"The {caveat}." in printed(chosen, 200, details=True)


def test_a_late_fault_stays_on_the_screen() -> None:
    late = {"fault_kinds": ["kill"], "late_faults": {"after_end": {"kill": 9}}}
    lines = printed([timed(name, 4, **late) for name in ("push", "pull")])
    assert "18 of 18 runs ended before the fault kill took effect." in lines


def test_each_mark_has_a_line() -> None:
    rows = [each | {"cost_until": "until the last host had it"} for each in grid(residue=0.01)]
    lines = printed(rows)
    assert lines[-5:] == [
        "Means of 9 runs with 8 hosts, with 95% CIs.",
        "( ) not statistically significant",
        "-   no mean: some runs missed hosts",
        "*   counted until the last host received the message",
        "†   averaged while the message spreads",
    ]


def test_a_single_cell_says_once_when_its_counts_ended() -> None:
    until = "until 1 round after the last host received it"
    cell = row("push", rounds_to_all=4, traffic=8, core_packets_per_multicast=17)
    assert assembly.make_answer([cell | {"cost_until": until}]).headline.endswith(
        f"8 messages per host, and 17 packets per multicast through the core, each counted {until}."
    )


def test_a_bound_on_a_metric_that_the_runs_lack_is_explained() -> None:
    bound = {"bound": "atomicity at least 1", "metric": "atomicity", "hosts": None}
    rows = [timed(name, 4, bounds=[bound | {"verdict": INCONCLUSIVE}]) for name in ("push", "pull")]
    assert "push open these runs have no atomicity" in list_blocks(assembly.make_answer(rows))


def test_a_page_has_the_interval_of_each_factor() -> None:
    answer = assembly.make_answer(grid())
    ((names, times, *_),) = effects_table.make_template_values(answer)["all_effects"]
    assert (names.cells[0], times.cells[0]) == ("push from 0% to 50% loss", "×2.0 [1.9, 2.1]")
    assert answer.title == "The effects of packet loss and the protocol"
    first = answer.effects[0]
    assert tuple(first) == effect_words.FIELDS
    assert first["ratio_low"] < first["ratio"] == 2 < first["ratio_high"]


def test_a_headline_that_a_caller_gives_is_shown() -> None:
    assert "<strong>Mine &lt;b&gt;</strong>" in notebook.render_validation("Mine <b>", [], [], None)
    assert assembly.make_answer(grid()).with_headline("Mine.").opening == "Mine."


def test_a_single_cell_gives_no_count_of_runs_as_a_mean() -> None:
    bound = {"bound": "rounds_to_half at most 2", "metric": "rounds_to_half", "hosts": None}
    cell = row("push", 9, rounds_to_half=None) | {"bounds": [bound | {"verdict": REFUTED}]}
    cell["rounds_to_half"]["infinite"] = 3
    assert words([cell])[-1] == "rounds to half has no mean: only 6 of 9 runs reached that point"


def test_a_single_cell_that_missed_hosts_counts_its_dead_hosts_once() -> None:
    rows = [row("push", residue=0.2, hosts_dead=2, hosts_missed=1, hosts_reached=5)]
    text = " ".join(words(rows))
    assert "(2 dead, 1 missed)" in text and "2 were dead" not in text
    assert "2 were dead" in assembly.make_answer(rows).headline


def test_a_table_leaves_the_missed_hosts_to_its_first_column() -> None:
    rows = [
        row("push", residue=0.2, hosts_dead=2, hosts_missed=1, hosts_reached=5),
        row("pull", rounds_to_all=3, hosts_dead=2),
    ]
    assert "of the 8 hosts, 2 were dead at the end" in " ".join(words(rows))
    assert "0 to 1 were missed" in assembly.make_answer(rows).headline


def test_one_bound_in_several_cells_is_counted_by_cell() -> None:
    verdicts = [
        verdict(claim=BOUND, part="b", statement="b", evidence="simulated", verdict=each)
        for each in (SUPPORTED, REFUTED, SUPPORTED, INCONCLUSIVE)
    ]
    answer = assembly.make_answer(grid(), verdicts)
    title, *lines = list_blocks(answer)
    assert [line.split()[0] for line in lines] == ["holds", "refuted", "holds", "open"]
    assert title == "B" and answer.title == "B: refuted in 1 of 4 configurations."
    assert effects_table.list_opening_lines(answer) == []
    assert answer.headline.startswith("2 of 4 limits hold")


def test_a_single_cell_explains_the_star_of_its_mean() -> None:
    bound = {"bound": "traffic at most 2", "metric": "traffic", "hosts": None, "verdict": REFUTED}
    cell = row("push", 9, rounds_to_all=3, traffic=4) | {"bounds": [bound]}
    last = words([cell | {"cost_until": "until the runs ended"}])[-2:]
    assert last == ["means: traffic* 4", "* counted until the runs ended"]


def test_the_caption_of_a_stream_counts_its_multicasts() -> None:
    rows = [row(name, delivery_ratio=1, rounds_to_last=3) | {"messages": 4} for name in "ab"]
    assert "Each source sends 4 multicasts per run." in " ".join(words(rows))


@pytest.mark.parametrize(("count", "named"), [(2, "of push"), (1, "in 1 of 4 cells")])
def test_a_slow_timer_names_the_protocol_whose_load_is_doubted(count: int, named: str) -> None:
    rows, timer = grid(), {"name": "sync", "period_rounds": 60, "needs": {"rounds": 120}}
    for each in rows[:count]:
        each |= {"interval_omits": ["slow_timers"], "slow_timer": timer}
    assert f"the load {named} was" in assembly.make_answer(rows).remarks[0]


def test_short_names_stay_beside_their_figures_at_any_width() -> None:
    for width in range(40, 60):
        assert not {"push", "pull"} & {*printed(grid()[::2], width)}, width


def test_a_load_that_a_timer_biases_has_a_mark_and_no_factor() -> None:
    rows = grid()
    rows[3]["slow_timer"] = {"name": "sync", "period_rounds": 60, "needs": {"rounds": 120}}
    lines = words(rows)
    assert lines[6:8] == ["50% 12.0±0.2 ×1.5 17? 24.0±0.2?", "change ×4.0"]
    assert "? unreliable measurement, so no ratio is shown" in lines


@pytest.mark.parametrize("biased", [0, 1])
def test_one_load_in_doubt_leaves_its_series_without_a_change(biased) -> None:
    rows = [row("push", 9, 0.2, traffic=4) | {"nodes": nodes} for nodes in (4, 8, 16)]
    rows[biased]["slow_timer"] = {"name": "sync", "period_rounds": 60, "needs": {"rounds": 120}}
    answer = assembly.make_answer(rows)
    assert "(in doubt)" in answer.headline and answer.effects[-1]["ratio"] is None
    assert not any("×" in line or "flat" in line for line in words(rows))


def test_a_load_that_a_timer_biases_has_no_ratio_and_no_verdict_in_the_effects() -> None:
    rows = [row(n, 9, 0.2, rounds_to_all=x, traffic=x) for n, x in (("push", 4), ("pull", 8))]
    rows[1]["slow_timer"] = {"name": "sync", "period_rounds": 60, "needs": {"rounds": 120}}
    answer = assembly.make_answer(rows)
    time, cost = answer.effects
    assert (time["ratio"], time["verdict"]) == (2, "higher")
    assert (cost["ratio"], cost["ratio_low"], cost["verdict"]) == (None, None, "none")
    assert cost["text"] == "8 vs 4, in doubt" and tuple(cost) == effect_words.FIELDS
    assert "(in doubt)" in answer.headline and "missed hosts" not in answer.headline


def test_a_mean_of_zero_is_lower_by_no_factor() -> None:
    rows = [row(name, 1, rounds_to_all=time) for name, time in (("push", 4), ("pull", 0))]
    assert words(rows)[3].startswith("pull 0 (lower)")


def test_a_row_that_is_shown_is_not_said_to_be_left_out() -> None:
    text = " ".join(words([row("pull", residue=0.125), row("push", hosts_cut_off=7)]))
    assert "No ratio for push: faults left no receiver." in text and "excludes" not in text
