"""Every plot says which claim, how many runs, which interval, and what was predicted."""

from __future__ import annotations

import dataclasses
import re
from contextlib import suppress
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from matplotlib.figure import Figure
from matplotlib.text import Text

from testbed.errors import UsageError
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.plots import plotted_values, selection
from testbed.reports.plots.general import scales
from testbed.reports.plots.studies import beliefs
from testbed.reports.plots.style import image_files, named_lines, renaming, theme
from tests import synthetic
from tests.plain_epidemic import draw
from tests.tiers import further
from tests.unit.testbed.claims import test_naks as naks
from tests.unit.testbed.reports.plots import legibility
from tests.unit.testbed.reports.plots.small_runs import Runs, on_hosts

pytestmark = pytest.mark.long

SMALL: dict[str, tuple[str, ...]] = {
    "buffer_policies": ("protocol.buffered_push.packet_limit=10,3", "messages=25", "repeats=2"),
    "deleted_item": ("nodes=8", "repeats=1"),
    "missed_updates": ("nodes=8", "repeats=2"),
    "dead_replica": ("nodes=4", "repeats=1", "messages=30"),
    "meeting_room": ("nodes=6", "repeats=2"),
    "flipped_bit": ("nodes=8", "repeats=1", "horizon_rounds=20"),
    "membership": ("nodes=8", "protocol=swim", "repeats=1"),
    "most_nodes_die": ("nodes=16", "protocol=plumtree", "faults.0.nodes=0.5", "repeats=2"),
    "radio_flood": ("nodes=25", "topology=grid", "p=0.5,1.0", "copies=0", "repeats=4"),
    "radio_sleep": ("nodes=25", "p=0.5", "q=0.0,1.0", "repeats=2"),
    "long_distance_link": ("nodes=16", "repeats=2", "horizon_rounds=10", "distance_power=0,2"),
    "fan_out": ("nodes=16", "repeats=4", "protocol.push.fan_out=[2,4]"),
    "half_the_packets_die": ("nodes=8,16", "repeats=3"),
    "half_the_nodes_die": ("nodes=8,16", "repeats=4"),
    "early_death": ("nodes=16", "repeats=12", "concurrent=6"),
    "partition_heals": ("nodes=8", "repeats=4"),
    "twins": ("nodes=8,16", "repeats=3"),
    "pbcast_histogram": ("nodes=12", "repeats=60"),
    "perturbed_member": (
        *("protocol=srm,rmtp", "repeats=1", "messages=250"),
        "faults.0.share=0.6,0.1",
    ),
    "interior_node_dies": ("nodes=8,16", "repeats=1"),
    "nak_implosion": ("nodes=6,12", "repeats=2", "concurrent=2"),
    "rmtp_status": ("nodes=8,16", "repeats=2", "concurrent=2", "messages=6"),
    "sender_dies_midway": ("nodes=8", "protocol=push,tree", "messages=12", "repeats=1"),
    "ack_implosion": ("nodes=8,16", "repeats=1"),
    "third_approach": (
        *("nodes=8,16,32", "protocol=push,srm", "loss_ratio=0.1", "messages=3"),
        "protocol.srm.timers=fixed,adaptive",
    ),
}
"""Shipped experiments that a plot of their name is tested with, and what makes them small."""


OF_LATENCY = {
    "box": ("nodes=8",),
    "choice": ("nodes=8", "protocol=push,pull,push_pull"),
    "arrival_times": ("nodes=8", "protocol=push,gossipsub", "access_delay_ms=20"),
    "network_map": ("nodes=16", "topology=leaf_spine"),
}
"""Plots that are tested with the experiment latency."""
OF_HIERARCHY = {
    "hierarchy_latency": ("three_levels_scaling", "repeats=4"),
    "hierarchy_core_load": ("three_levels_scaling_load", "rounds=20"),
}
SYNTHETIC = {
    "core_traffic": lambda: [synthetic.program(repeats=4)],
    "news_check": lambda: [synthetic.news()],
    "news": lambda: [synthetic.news((4,)), synthetic.lossy(synthetic.news((4,)))],
    "nak_backoff": lambda: [
        naks.run(naks.srm, (16,), losses=5, d1=60.0),
        naks.run(naks.stormy, (16,), losses=5, d1=60.0, backoff=False),
    ],
}


class RunsByPlot(dict[str, list[RunTables]]):
    """Simulates the runs of a plot when a test first needs them, so that parallel workers do not
    each simulate all. A plot without runs of its own has an empty list."""

    def __init__(self, folder: Path) -> None:
        self._runs = Runs(folder)

    def __missing__(self, plot: str) -> list[RunTables]:
        if plot in OF_LATENCY:
            return [self._runs("latency", *OF_LATENCY[plot], "repeats=2")]
        if plot in OF_HIERARCHY:
            return [self._runs(*OF_HIERARCHY[plot], "nodes=8,16,32")]
        if plot == "limits":
            names = "limit_synchronous_rounds", "limit_synchronous_rounds_control"
            return [self._runs(name, "repeats=10") for name in names]
        name = {
            "overview": "fan_out",
            "beliefs": "membership",
            "load_over_time": "partition_heals",
        }.get(plot, plot)
        if name not in SMALL:
            return SYNTHETIC.get(plot, list)()
        own = self._runs(name, *SMALL[name])
        if plot == "ack_implosion":
            asking = ("protocol=tree", "aggregate=true", "repair=nak")
            return [own, self._runs(name, *SMALL[name], *asking)]
        return [on_hosts(own), own] if plot == "twins" else [own]


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[RunTables]]:
    return RunsByPlot(tmp_path_factory.mktemp("simulated"))


@pytest.fixture(scope="module")
def tables() -> list[RunTables]:
    stopping = synthetic.latency(
        (16,),
        12,
        protocols={"push": lambda n, b, rng: draw(n, b, rng=rng, rounds=3, loss_ratio=0.5)},
        retention="rounds",
        options='{"c": 1.0}',
        loss_ratio=0.5,
    )
    return [
        synthetic.latency((8, 16, 32), 12),
        synthetic.core_load((16, 32, 64), 100),
        stopping,
    ]


def words_of(figure: Figure) -> str:
    texts = [figure.get_suptitle(), figure.get_supxlabel()]
    texts += [text.get_text() for legend in figure.legends for text in legend.get_texts()]
    for axes in figure.axes:
        texts += [axes.get_xlabel(), axes.get_ylabel(), axes.get_title()]
        legend = axes.get_legend()
        texts += [text.get_text() for text in legend.get_texts()] if legend else []
    return " ".join(texts).replace("\n", " ")


def figures_of(name: str, tables: list[RunTables]) -> list[Figure]:
    with theme.style_context():
        found = plots.load(name).draw(tables)
    return list(found.values()) if isinstance(found, dict) else [found]


def default_plots(tables: list[RunTables]) -> set[str]:
    return {plot.name for plot in plots.sketches(tables)}


def figure_of(name: str, tables: list[RunTables]) -> Figure:
    """The first figure of a plot."""
    return figures_of(name, tables)[0]


@pytest.mark.ci_cases(1)
@pytest.mark.short
@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("core_load", ["C11, C12", "rounds in which", "95% CI", "predicted", "a = ", "per round"]),
        ("dissemination_time", ["C1, C12", "12 runs", "95% CI", "prediction"]),
        ("infection_curve", ["C1, C12", "N = 32", "n = 12", "80% of", "lecture's model"]),
        ("reliability", ["12 runs", "95% CI", "prediction", "3 at N = 16", "loss 50%"]),
    ],
)
def test_a_plot_has_its_expected_labels_and_conditions(
    name: str, said: list[str], tables: list[RunTables]
) -> None:
    words = words_of(figure_of(name, tables))
    assert [text for text in said if text not in words] == []
    assert "unsynchronized rounds" in words and re.search("fan-out (b = )?2", words)


def test_a_curve_under_faults_names_them_and_no_model_that_knows_none(
    simulated: dict[str, list[RunTables]],
) -> None:
    words = words_of(figure_of("infection_curve", simulated["partition_heals"]))
    assert re.search(r"Faults: .* cut off from the rest", words)
    assert "lecture's model" not in words and "reference" not in words and "C1" not in words


def test_a_single_partition_names_no_band_and_no_median(tmp_path: Path) -> None:
    single = Runs(tmp_path)("partition_heals", "nodes=8", "repeats=1")
    words = words_of(figure_of("partition_heals", [single]))
    assert "the run reaches all hosts" in words
    assert "80% of" not in words and "median" not in words and "1 runs" not in words


def test_the_curve_of_a_single_run_names_no_band_and_no_median() -> None:
    words = words_of(figure_of("infection_curve", [synthetic.latency((16,), 1)]))
    assert "A single run per panel" in words
    assert "80%" not in words and "median" not in words and "1 runs" not in words


WRITTEN_IN_CI = ("core_load", "dissemination_time", "overview", "arrival_times", "network_map")


@pytest.fixture(
    scope="module",
    params=[name if name in WRITTEN_IN_CI else further(name) for name in plots.names()],
)
def drawn(
    request: pytest.FixtureRequest,
    tables: list[RunTables],
    simulated: dict[str, list[RunTables]],
    tmp_path_factory: pytest.TempPathFactory,
) -> dict[Path, Figure]:
    """The figures of each plot, with all texts in their places, by their files."""
    figures, save = [], image_files.save

    def kept(
        figure: Figure, path: Path, start_task: image_files.TaskStarter, formats: list[str]
    ) -> list[Path]:
        figures.append(figure)
        return save(figure, path, start_task, formats)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(image_files, "save", kept)
        runs, folder = simulated[request.param] or tables, tmp_path_factory.mktemp("plots")
        files = plots.draw(runs, folder, [request.param]).values()
    return dict(zip(files, figures, strict=True))


@pytest.mark.ci_cases(2)
def test_plots_are_written_as_png_and_svg_and_all_text_can_be_read(
    drawn: dict[Path, Figure],
) -> None:
    for path in drawn:
        assert path.read_bytes().startswith(b"\x89PNG")
        assert b"<svg" in path.with_suffix(".svg").read_bytes()[:500]
    names = {path.stem for path in drawn}
    assert ("third_approach" in names) == ("third_approach_core" in names)
    with theme.style_context():
        assert [fault for figure in drawn.values() for fault in legibility.faults(figure)] == []


def test_an_axis_of_sizes_names_each_size_and_is_not_linear_below_a_logarithmic_one(
    drawn: dict[Path, Figure],
) -> None:
    for axes in (axes for figure in drawn.values() for axes in figure.axes):
        if axes.get_xlabel().startswith(("number of hosts", "group size")):
            assert (axes.get_xscale(), axes.get_yscale()) != ("linear", "log")
            assert all(tick.label1.get_visible() for tick in axes.xaxis.get_major_ticks())


@pytest.mark.parametrize("sizes", [(*(2**n for n in range(3, 11)), 4096), (10, 100, 128, 160, 200)])
def test_each_size_keeps_its_label_in_a_column(sizes: tuple[int, ...]) -> None:
    with theme.use_size("column"), theme.style_context():
        figure, axes = theme.make_canvas()
        scales.set_up_size_axis(axes, sizes)
        image_files.render(figure, ["svg"])
        assert [label.get_text() for label in axes.get_xticklabels()] == [f"{n:,}" for n in sizes]
        assert legibility.faults(figure) == []


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize("name", plots.names())
def test_labels_leave_no_line_or_panel_with_the_name_of_a_protocol(
    name: str, tables: list[RunTables], simulated: dict[str, list[RunTables]]
) -> None:
    runs = simulated[name] or tables
    protocols = selection.list_protocols(runs)
    labels = {renaming.Label(old, "Ours"): [old] for old in protocols}
    with suppress(UsageError), renaming.apply_labels(labels):  # a plot may name no protocol
        figures = figures_of(name, runs)
    texts = [text.get_text() for figure in figures for text in figure.findobj(Text)]
    assert [text for text in texts if re.split(r"[,:\n]| \(", text)[0] in protocols] == []


def test_lines_are_named_where_they_end_and_the_seventh_is_grey() -> None:
    protocols = ["pull", "push_pull", "pbcast", "srm", "rmtp", "tree", "centralized", "mine"]
    arms = [(protocol, "") for protocol in protocols]
    lines = [
        named_lines.NamedLine(arm, "simulated", [8, 16], [1.0, 1.0 + 0.01 * n])
        for n, arm in enumerate(arms)
    ]
    _, axes = theme.make_canvas()
    axes.set_ylim(0, 2)
    assert named_lines.draw(axes, lines, theme.variant_styles(arms)) == "Grey: push_pull, pbcast."
    names = {text.get_text(): text.get_position()[1] for text in axes.texts}
    assert list(names) == ["pull", "srm", "rmtp", "tree", "centralized", "mine"]
    heights = list(names.values())
    assert min(np.diff(heights)) == pytest.approx(named_lines.GAP)
    assert sum(line.get_color() == named_lines.PALE for line in axes.get_lines()) == 2


def test_the_same_runs_give_the_same_svg(tables: list[RunTables], tmp_path: Path) -> None:
    first = plots.draw(tables, tmp_path / "a", ["core_load"])["core_load"].with_suffix(".svg")
    again = plots.draw(tables, tmp_path / "b", ["core_load"])["core_load"].with_suffix(".svg")
    assert first.read_bytes() == again.read_bytes()


def test_a_plot_without_runs_is_left_out_unless_asked_for(
    tables: list[RunTables], tmp_path: Path
) -> None:
    assert list(plots.draw(tables[1:2], tmp_path)) == ["overview", "core_load"]
    with pytest.raises(UsageError, match=r"dissemination_time.*three sizes"):
        plots.draw(tables[1:2], tmp_path, ["dissemination_time"])


def test_an_unknown_plot_names_the_near_ones(tables: list[RunTables], tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="did you mean core_load"):
        plots.draw(tables, tmp_path, ["core_laod"])


def test_protocols_differ_in_more_than_colour() -> None:
    looks = [theme.protocol_style(p, ["mine", "other"]) for p in ("push", "topology_aware", "mine")]
    assert len({look.marker for look in looks}) == 3
    assert len({look.line for look in looks}) == 3


def test_every_protocol_of_a_comparison_has_a_look_of_its_own() -> None:
    ours = ["push", "pull", "push_pull", "centralized", "tree", "srm", "rmtp", "pbcast", "mine"]
    looks = [theme.protocol_style(protocol, ours) for protocol in ours]
    assert len({look.marker for look in looks}) == len({look.colour for look in looks}) == 9


def test_unknown_protocols_get_distinct_colours_beside_all_known_ones() -> None:
    arms = [(protocol, "") for protocol in (*theme.PROTOCOL_ORDER, "serf", "mine")]
    looks = theme.variant_styles(arms)
    bright = [looks[arm] for arm in named_lines.choose_coloured_arms(arms)]
    assert {("serf", ""), ("mine", "")} < {*named_lines.choose_coloured_arms(arms)}
    assert len({look.colour for look in bright}) == len(bright)


def test_the_numbers_of_a_plot_are_written_beside_it(
    tables: list[RunTables], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    numbers = pd.DataFrame({"nodes": [8], "load": [2.5]})
    core_load = plots.load("core_load")
    monkeypatch.setattr(core_load, "table", lambda _: numbers, raising=False)
    plots.draw(tables, tmp_path, ["core_load"])
    assert (tmp_path / "core_load.csv").read_text() == "nodes,load,clock\n8,2.5,real\n"


def test_runs_that_never_reached_everyone_are_drawn_and_counted(tables: list[RunTables]) -> None:
    broken = synthetic.latency((8, 16, 32), 12, protocols={"push": synthetic.push_for_one_round})
    figure = plots.load("dissemination_time").draw([broken])
    assert "not all runs finished" in words_of(figure)
    assert plots.load("infection_curve").draw([broken]) is not None


@pytest.mark.thorough
def test_hosts_cut_off_by_a_dead_node_match_the_prediction(
    simulated: dict[str, list[RunTables]],
) -> None:
    numbers = plots.load("interior_node_dies").table(simulated["interior_node_dies"])
    largest = numbers[numbers["nodes"] == 16].set_index("way")
    assert largest["cut off"].to_list() == largest["predicted"].to_list() == [7, 7, 0]
    assert largest["until_s"].isna().to_list() == [True, False, True]
    assert "sender_dies_midway" not in default_plots(simulated["interior_node_dies"])
    assert "interior_node_dies" not in default_plots(simulated["sender_dies_midway"])


def test_without_a_run_that_counts_there_is_no_curve(tables: list[RunTables]) -> None:
    voided = dataclasses.replace(tables[0], runs=tables[0].runs.assign(voided=True))
    assert plots.load("infection_curve").draw([voided]) is None


def test_a_comparison_of_acknowledgements_is_no_comparison_of_protocols(
    simulated: dict[str, list[RunTables]],
) -> None:
    assert default_plots(simulated["ack_implosion"]) == {
        "overview",
        "ack_implosion",
        "arrival_times",
    }


def test_an_axis_with_its_own_label_says_when_counting_ended(simulated):
    replies, *_ = figures_of("ack_implosion", simulated["ack_implosion"])
    assert "Protocols that had not stopped are counted until" in words_of(replies)


def test_answers_at_the_source_are_those_of_the_theory(
    simulated: dict[str, list[RunTables]],
) -> None:
    replies, copies, times = map(
        plotted_values.read_table, figures_of("ack_implosion", simulated["ack_implosion"])
    )
    for numbers in (replies, copies):
        assert numbers["series"].nunique() == 4
        assert numbers["mean"].to_list() == numbers["predicted"].to_list()
    central = times[times["series"].str.startswith("central sender")]
    copy_ms = 8 * 136 / 0.5e3
    assert np.diff(central["predicted"].dropna()) == pytest.approx([8 * copy_ms])
    assert np.diff(central["mean"].dropna()) == pytest.approx([8 * copy_ms], rel=0.3)


def test_the_sleeper_comes_from_the_timeline_and_a_host_without_deliveries_counts_as_zero(
    simulated: dict[str, list[RunTables]],
) -> None:
    (one,) = simulated["perturbed_member"]
    first = one.manifest["timelines"][0]
    run = first["runs"][0]
    asleep = next(step for step in first["steps"] if step["do"] == "pause")["nodes"][0]
    origin = one.deliveries.loc[one.deliveries["run"] == run, "origin"].iloc[0]
    deaf = next(node for node in range(15, 0, -1) if node not in (asleep, origin))
    gone = one.deliveries["host"].isin([asleep, deaf]) & (one.deliveries["run"] == run)
    without = dataclasses.replace(one, deliveries=one.deliveries[~gone])
    plot = plots.load("perturbed_member")
    (arm,) = set(one.runs.loc[one.runs["run"] == run, "protocol"])
    before, after = (
        found[(found["protocol"] == arm) & (found["asleep"] == 0.4)].iloc[0]
        for found in (plot.table([one]), plot.table([without]))
    )
    assert before["sleeper"] > after["sleeper"] == 0
    assert after["others"] == pytest.approx(before["others"] * 13 / 14, rel=0.05)
    assert after["others_variance"] > before["others_variance"]


def test_a_sleeper_is_compared_share_by_share_with_the_time_before(
    simulated: dict[str, list[RunTables]],
) -> None:
    plot = plots.load("perturbed_member")
    numbers = plot.table(simulated["perturbed_member"])
    kept = {}
    for arm, rows in numbers.groupby(["protocol", "variant"]):
        assert rows["asleep"].to_list() == [0.0, 0.4, 0.9], arm
        assert rows["runs"].to_list() == [2, 1, 1]
        others = rows.set_index("asleep")["others"]
        kept[arm] = others[0.9] / others[0.0]
    assert set(plot.series(simulated["perturbed_member"])["asleep"]) == {0.4, 0.9}
    # RMTP's source waits for who reports to it, the sooner the shorter its window is.
    assert kept["rmtp", "window = 16"] < 0.7 * kept["rmtp", "window = 64"]
    assert kept["rmtp", "window = 64"] < 0.8 and kept["srm", ""] > 0.95


def test_the_sleeper_is_named_and_is_the_node_after_the_source_in_every_run(
    simulated: dict[str, list[RunTables]],
) -> None:
    (one,) = simulated["perturbed_member"]
    origins = one.deliveries.groupby("run")["origin"].first()
    for timeline in one.manifest["timelines"]:
        asleep = {node for step in timeline["steps"] for node in step["nodes"]}
        assert {(origins[run] + 1) % 16 for run in timeline["runs"]} == asleep
    words = words_of(figure_of("perturbed_member", simulated["perturbed_member"]))
    assert "sleeping members: nodes = source+1." in words


def test_deliveries_of_pbcast_lie_beside_the_exact_distribution(
    simulated: dict[str, list[RunTables]],
) -> None:
    plot = plots.load("pbcast_histogram")
    numbers = plot.table(simulated["pbcast_histogram"])
    for _, cell in numbers.groupby("buffer_rounds"):
        assert list(cell["delivered"]) == [*range(1, 13)]
        assert cell["multicasts"].sum() == 60
        assert cell["predicted"].sum() == pytest.approx(60)
    words = words_of(figure_of("pbcast_histogram", simulated["pbcast_histogram"]))
    for text in ("n = 60", "95% CI", "exact", "(log scale)", "10% at the sender", "p = "):
        assert text in words


def test_buffer_load_is_the_multicast_rate_over_the_packet_capacity(
    simulated: dict[str, list[RunTables]],
) -> None:
    """40 multicasts a second in rounds of 0.25 s are 10 a round, for 2 packets of 10 or of 3."""
    numbers = plots.load("buffer_policies").table(simulated["buffer_policies"])
    assert sorted(set(numbers["load"])) == [0.5, 1.667]
    assert (numbers["runs"] == 2).all() and numbers["policy"].nunique() == 5
    high = numbers[numbers["policy"] == "highest_priority"]
    assert (high["inversions_share"] == 0).all()
    assert (high["top_priority"] > high["delivered"]).all()
    assert (high["delivered"] > high["bottom_priority"]).all()
    others = numbers[numbers["policy"] != "highest_priority"]
    assert others["inversions_share"].between(0.1, 1.0).all()


@pytest.mark.parametrize(
    "name", ["buffer_policies", "half_the_nodes_die", "half_the_packets_die", "partition_heals"]
)
def test_voided_runs_alone_are_not_drawn(name: str, simulated: dict[str, list[RunTables]]) -> None:
    (one,) = simulated[name]
    spoilt = dataclasses.replace(one, runs=one.runs.assign(voided=True))
    assert plots.load(name).draw([spoilt]) is None


def test_beliefs_call_hosts_by_their_names(simulated: dict[str, list[RunTables]]) -> None:
    """In a network from a file, node 2 need not be h3."""
    (tables,) = simulated["beliefs"]
    hosts = tables.hosts.assign(name="pc" + tables.hosts["node"].astype(str))
    axes = beliefs.draw([dataclasses.replace(tables, hosts=hosts)]).axes[0]
    assert [label.get_text() for label in axes.get_yticklabels()][:2] == ["pc0", "pc1"]
