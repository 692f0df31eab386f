"""A metric on the x axis, and the plot of which one to choose."""

from dataclasses import replace

import pytest

from testbed.errors import UsageError
from testbed.evaluation.rows import cell_summary
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import labels, point_names
from testbed.reports.plots.standard import choice, overview
from testbed.reports.plots.style import theme
from testbed.reports.plots.view import View
from tests.unit.testbed.reports.plots import legibility
from tests.unit.testbed.reports.plots.small_runs import Runs

pytestmark = pytest.mark.long

LOAD, TIME = "core_packets_per_round", "rounds_to_all"
FAN_OUTS = ("latency", "nodes=32", "fan_out=1,2,4", "repeats=15")
LOSSES = ("latency", "nodes=16", "protocol=push", "loss_ratio=0,0.3,0.6", "repeats=5")
STOPS = "protocol.push.retention=rounds"


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    return Runs(tmp_path_factory.mktemp("trade_off"))


def lines(axes, gid):
    return [[*map(tuple, line.get_xydata())] for line in axes.lines if line.get_gid() == gid]


def text_of(figure):
    return " ".join(word for text in figure.texts for word in text.get_text().split())


def point(row):
    return row[LOAD]["mean"], row[TIME]["mean"]


def test_each_cell_is_a_point_with_both_intervals_on_a_labelled_curve(runs):
    tables = runs(*FAN_OUTS)
    rows = sorted(
        cell_summary.summarize_cells(tables), key=lambda row: (row["protocol"], row["fan_out"])
    )
    figure = overview.draw([tables], View(x=LOAD))
    (axes,) = figure.axes
    assert lines(axes, "curve") == [[*map(point, rows[:3])], [*map(point, rows[3:])]]
    bars = {(*each.flat,) for group in axes.collections for each in group.get_segments()}
    for row in rows:
        load, time = point(row)
        assert (row[LOAD]["low"], time, row[LOAD]["high"], time) in bars
        assert (load, row[TIME]["low"], load, row[TIME]["high"]) in bars
    names = {text.xy: text.get_text() for text in axes.texts if text.get_text()}
    assert [names[point(row)][-1] for row in rows] == [*"124124"]
    assert all("fan" in names[point(row)] for row in rows)
    with theme.style_context():
        assert legibility.faults(figure) == []


def test_rings_and_the_csv_file_mark_the_cells_that_no_rival_beats(runs):
    """Topology-aware gossip with fan-out 4 is faster than push with 1 or 2, with less load."""
    figure = overview.draw([runs(*FAN_OUTS)], View(x=LOAD))
    table = plotted_values.read_table(figure)
    marked = table[table["unbeaten"] & (table["metric"] == LOAD)]
    assert {*zip(marked["protocol"], marked["fan_out"], strict=True)} == {
        *(("topology_aware", fan_out) for fan_out in (1, 2, 4)),
        ("push", 4),
    }
    assert {x for x, _ in lines(figure.axes[0], "unbeaten")[0]} == {*marked["mean"]}


def test_cells_under_different_conditions_are_no_rivals(runs):
    figure = overview.draw([runs(*LOSSES)], View(x="traffic"))
    assert len(lines(figure.axes[0], "curve")[0]) == 3
    assert not plotted_values.read_table(figure)["unbeaten"].any()
    assert choice.draw([runs(*LOSSES)]) is None


@pytest.mark.parametrize(
    ("view", "words"),
    [
        (View(x=LOAD, y=(LOAD,)), "choose a different metric"),
        (View(x="t_last_s"), "no such setting"),
        (View(x="core_packets_per_rond"), f"did you mean {LOAD}"),
        (View(x="false_convictions"), "these runs have no such metric"),
        (View(hue=LOAD), "that is a metric"),
    ],
)
def test_axes_that_cannot_be_drawn_are_refused(runs, view, words):
    with pytest.raises(UsageError, match=words):
        overview.draw([runs(*LOSSES)], view)


@pytest.mark.thorough
def test_the_choice_plot_begins_with_the_core_and_greys_cells_beaten_in_all_panels(runs):
    """Push with fan-out 4 is faster than pull with 1, and cheaper at the core and at the hosts.
    Topology-aware gossip costs the hosts more than push, but spares the core."""
    settings = ("nodes=32", "protocol=push,pull,topology_aware", "fan_out=1,4", "repeats=15")
    figure = choice.draw([runs("latency", *settings)])
    assert figure.axes[0].get_xlabel().startswith("core load")
    table = plotted_values.read_table(figure)
    is_chosen = table.groupby("series")["unbeaten"].any()
    assert is_chosen.filter(like="topology_aware").all()
    assert not table.query("panel == 2 and series.str.startswith('topology')")["unbeaten"].all()
    assert [*is_chosen.filter(regex="pull.*fan_out = 1")] == [False]
    beaten = table[(table["panel"] == 1) & ~table["series"].map(is_chosen)]
    grey = [line for line in figure.axes[0].lines if line.get_color() == theme.GREY]
    assert {x for line in grey for x in line.get_xdata()} == {*beaten["x"]}


def test_the_variants_of_one_protocol_get_a_choice(runs):
    figure = choice.draw([runs(*FAN_OUTS, "protocol=push")])
    assert "of 3 options" in figure.get_suptitle()


def test_the_trials_of_a_sweep_are_rivals_in_the_choice(runs):
    small = ("latency", "nodes=8", "protocol=push", "repeats=3")
    trials = [runs(*small, f"fan_out={fan_out}") for fan_out in (1, 2, 4)]
    assert "of 3 options" in choice.draw(trials).get_suptitle()


def test_a_network_without_a_core_proposes_the_load_between_groups(runs, tmp_path):
    grid = [f"r{a},r{b}" for a in range(9) for b in [a + 1] * (a % 3 < 2) + [a + 3] * (a < 6)]
    (tmp_path / "grid.csv").write_text("\n".join(["source,target", *grid]))
    tables = runs("latency", f"topology={tmp_path}/grid.csv", "nodes=9", "repeats=2")
    with pytest.raises(UsageError, match=r"no core; try .*between_groups_packets_per_round"):
        overview.draw([tables], View(x=LOAD))
    figure = overview.draw([tables], View(x="busiest_router_packets_per_round"))
    assert "There is no core, so the load is counted between" in text_of(figure)


def test_the_footnote_says_that_loads_over_unequal_times_are_ranked_apart(runs):
    mixed = runs(*FAN_OUTS[:2], "protocol=push,pull", STOPS, "repeats=2")
    for tables, is_said in ((mixed, True), (runs(*FAN_OUTS), False)):
        assert ("ranked separately" in text_of(overview.draw([tables], View(x=LOAD)))) == is_said


def test_runs_that_are_all_void_get_no_choice(runs):
    tables = runs(*FAN_OUTS)
    assert choice.draw([replace(tables, runs=tables.runs.assign(voided=True))]) is None


def test_where_many_points_coincide_some_stay_without_a_name():
    names = [point_names.Name(f"push {n}", (0.5, 0.5), "black", False) for n in range(30)]
    figure, axes = theme.make_canvas()
    with theme.style_context():
        omitted_count = point_names.write_names(axes, names, (35, 22))
        assert legibility.faults(figure) == []
    assert 0 < omitted_count == 30 - sum(bool(text.get_text()) for text in axes.texts) < 29


@pytest.mark.parametrize("size", ["", "column"])
def test_a_long_name_is_nearest_to_its_own_point(size):
    texts = ["k_counter = 8, 99.9% arrives", "12", "16"]
    names = [point_names.Name(t, (0.3 + 0.2 * at, 0.5), "k", not at) for at, t in enumerate(texts)]
    with theme.use_size(size), theme.style_context():
        figure, axes = theme.make_canvas()
        figure.draw_without_rendering()
        panel_size = axes.bbox.size * 72 / figure.dpi / theme.text_size()
        assert point_names.write_names(axes, names, panel_size) == 0
        figure.draw_without_rendering()
    centres = axes.transData.transform([name.xy for name in names])
    written = [text for text in axes.texts if text.get_text()]
    middles = [text.get_window_extent().get_points().mean(axis=0) for text in written]
    assert [((centres - middle) ** 2).sum(axis=1).argmin() for middle in middles] == [0, 1, 2]


@pytest.mark.parametrize(("x", "y"), [(LOAD, TIME), (TIME, LOAD)])
def test_a_point_joins_the_time_of_rumors_and_the_load_of_saturated_runs(runs, x, y):
    common = "nodes=8", "protocol=push", "fan_out=1,3"
    results = runs("latency", *common, "repeats=4"), runs("core_load", *common, "rounds=10")
    means = {}
    for metric, tables in zip((TIME, LOAD), results, strict=True):
        means[metric] = [row[metric]["mean"] for row in cell_summary.summarize_cells(tables)]
    of_script = [replace(each, manifest={**each.manifest, "script": {}}) for each in results]
    for tables in (of_script, results):
        figure = overview.draw(tables, View(x=x, y=(y,)))
        (axes,) = figure.axes
        assert lines(axes, "curve") == [[*zip(means[x], means[y], strict=True)]]
        words = " ".join(f"{axes.get_xlabel()} {axes.get_ylabel()}".split())
        assert "while all hosts gossip" in words and "spreads" not in words
        assert "Not drawn" not in text_of(figure)


def test_a_unit_that_is_spelled_as_a_percent_sign_does_not_scale_the_axis(runs, monkeypatch):
    def read_ticks():
        (axes,) = overview.draw([runs(*LOSSES)], View(x=LOAD, y=(TIME,))).axes
        return axes.yaxis.get_major_formatter().format_ticks(axes.get_yticks())

    ticks = read_ticks()
    monkeypatch.setattr(labels, "get_unit", lambda name: "%")  # as a user's metric may declare
    assert read_ticks() == ticks
