"""A plot draws a prediction only for the networks to which it applies."""

import math

import pytest
from matplotlib.text import Text

import testbed
from testbed.reports import plots
from testbed.reports.plots.lecture import (
    ack_implosion,
    core_load,
    dissemination_time,
    early_death,
    reliability,
)
from testbed.reports.plots.standard import infection_curve
from tests import synthetic
from tests.plain_epidemic import Epidemic

pytestmark = pytest.mark.long

LOSSY = {"links": "r1 loss_ratio=0.2"}


@pytest.fixture
def words(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def drawn(plot, experiment, **given):
        result = testbed.simulate(experiment, seed=1, plots=False, progress=False, **given)
        texts = plot.draw([result.tables]).findobj(Text)
        return " ".join(word for text in texts for word in text.get_text().split())

    return drawn


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("given", "applies"),
    [
        ({}, True),
        ({"topology": "star", "subnets": 2}, True),
        ({"topology": "fat_tree"}, False),
        (LOSSY, True),
        ({"links": "r1 duplicate_ratio=0.2"}, False),
        ({"payload_bytes": 2000}, False),
    ],
)
def test_the_formulas_of_the_core_are_for_two_subnets(words, given, applies):
    said = words(core_load, "core_load", nodes=[16, 32], rounds=4, **given)
    by_routes = given.get("topology") == "fat_tree"
    assert ("predicted:" in said) == applies
    assert ("predicted from the routes" in said) == by_routes
    assert ("C11" in said) == (applies or by_routes)
    assert ("lost before the core" in said) == (given is LOSSY)


@pytest.mark.thorough
@pytest.mark.parametrize("plot", [infection_curve, dissemination_time, reliability])
def test_a_lossy_link_is_stated_and_has_no_prediction(words, plot):
    name = "reliability" if plot is reliability else "latency"
    said = words(plot, name, protocols="push", nodes=[4, 6, 8], repeats=2, loss_ratio=0, **LOSSY)
    assert "loss 0% to 20% between hosts" in said
    assert "predict" not in said and "model" not in said


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("topology", "applies"), [("star", True), ("hierarchy", False)])
def test_the_reference_has_one_level_of_subnets(words, topology, applies):
    given = {"protocols": "topology_aware", "topology": topology, "nodes": 8, "repeats": 2}
    assert ("predicted" in words(infection_curve, "latency", **given)) == applies


@pytest.mark.thorough
@pytest.mark.parametrize(("horizon", "fitted"), [({}, True), ({"horizon_rounds": 30}, False)])
def test_no_line_is_fitted_to_the_fast_runs_alone(words, horizon, fitted):
    given = {"protocols": "push", "nodes": [4, 8, 16, 32, 64], "repeats": 10, "loss_ratio": 0.9}
    assert ("fitted:" in words(dissemination_time, "latency", **given, **horizon)) == fitted


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize(
    ("law", "fitted"),
    [(math.log, True), (math.sqrt, False), (float, False), (lambda n: 1 + n * n / 100, False)],
    ids=["log N", "sqrt N", "N", "no single power"],
)
def test_the_caption_states_no_logarithm_for_polynomial_growth(law, fitted):
    def draw(nodes, fan_out, rng):
        time = 20 * law(nodes) + rng.random()
        return Epidemic([0, *[time] * (nodes - 1)], [-1] + [0] * (nodes - 1), [], [])

    tables = synthetic.latency((4, 8, 16, 32, 64), 10, protocols={"push": draw})
    texts = dissemination_time.draw([tables]).findobj(Text)
    assert any("fitted:" in text.get_text() for text in texts) == fitted


def test_the_caption_states_no_fit_for_fewer_sizes_than_a_verdict_needs(words):
    given = {"protocols": "push", "nodes": [4, 16, 64], "repeats": 5}
    assert "fitted:" not in words(dissemination_time, "latency", **given)


def test_panels_are_in_the_order_of_their_fan_out(words):
    said = words(early_death, "fan_out", nodes=16, loss_ratio=0.3, fan_out=[1, 5, 12], repeats=2)
    assert said.index("fan-out 1:") < said.index("fan-out 5:") < said.index("fan-out 12:")


@pytest.mark.thorough
@pytest.mark.parametrize(("loss", "drawn"), [(0, True), (0.2, False)])
def test_a_plot_that_says_nothing_is_lost_has_no_lossy_links(tmp_path, loss, drawn):
    given = {"nodes": [4, 8], "repeats": 2, "link_loss_ratio": loss, "results": tmp_path}
    result = testbed.simulate("ack_implosion", seed=1, plots=False, progress=False, **given)
    assert (ack_implosion.draw([result.tables]) is not None) == drawn


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("name", "given"),
    [
        ("fan_out", {"nodes": 8, "fan_out": [2, 3]}),
        ("rmtp_status", {"nodes": [8, 12], "messages": 4}),
        ("long_distance_link", {"nodes": 8, "distance_power": [0, 2], "horizon_rounds": 5}),
    ],
)
def test_a_formula_for_uniform_loss_is_not_drawn_over_a_lossy_link(words, name, given):
    plain, lossy = (
        words(plots.load(name), name, repeats=2, **given, **more) for more in ({}, LOSSY)
    )
    assert "predict" in plain and "predict" not in lossy and "between hosts" in lossy


def test_the_core_has_no_formula_where_its_claim_gives_no_verdict(words):
    text = words(core_load, "core_load", nodes=[4, 8], rounds=4, replacement=False, fan_out=3)
    assert "C11" in text and "C12" not in text and "predicted: 2b" not in text
