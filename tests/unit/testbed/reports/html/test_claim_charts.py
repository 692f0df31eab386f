"""Each judged claim has a picture with its prediction, and says where its numbers are from."""

import json
import math
import re
import shutil

import pytest
from matplotlib.image import imsave

from testbed.analysis.stats.estimates import Estimate
from testbed.reports import html
from testbed.reports.html import claim_charts, claim_entries
from testbed.reports.plots.style import theme
from testbed.reports.plots.view import INK
from testbed.verdicts.curves import make_curve
from testbed.verdicts.verdict import Verdict
from tests.unit.testbed.reports.html.test_report import EVIL, STORED, Page

MODEL = {"evidence": "simulated", "from_model": True, "verdict": "verified (model)"}


def verdict(claim="C7", part="loss alone", **fields):
    row = {"verdict": "supported", "evidence": "emulated", "measured": 0.0, "predicted": 0.0}
    return Verdict.of_row({"claim": claim, "part": part, **row, **fields})


def through(*means, **labels):
    by_size = {8 * 2**place: Estimate(mean, 1.0) for place, mean in enumerate(means)}
    return [make_curve("rounds", by_size, "predicted: N", float, log="xy", **labels)]


def test_a_simulated_number_is_marked_and_follows_that_from_hosts():
    (claim,) = claim_entries.make_claim_entries(
        [verdict(part="infect and die", measured=0.086, **MODEL), verdict()]
    )
    hosts, model = claim.facts
    assert hosts.startswith("In emulation") and "0.0%" in hosts
    assert model.startswith("In a simulated model") and "8.6%" in model


def test_parts_without_a_verdict_are_counted_with_the_runs_that_they_need():
    (claim,) = claim_entries.make_claim_entries(
        [verdict("C16", "storm", **MODEL)], ["nak_storm", "slow_link"]
    )
    assert claim.untested_note == (
        "8 of its 9 parts were not tested. Only a longer validation runs the experiment nak_storm."
    )


def test_hosts_and_models_have_charts_of_their_own_and_conditions_name_the_curves():
    rows = [verdict(curves=through(8, 16), conditions={"fan_out": b}) for b in (2, 3)]
    hosts, model = claim_charts.make_charts([*rows, verdict(curves=through(8, 16), **MODEL)])
    assert [each["name"] for each in hosts.curves] == [
        "measured (fan_out = 2)",
        "measured (fan_out = 3)",
    ]
    assert len(model.curves) == 1 and len({*hosts.colours}) == 2


@pytest.mark.parametrize("means", [(8,), (1e-9, 1e9), (math.inf, 4), (math.nan, 0.5, 2)])
def test_every_finite_mean_lies_inside_the_axes_in_its_order(means):
    (chart,) = claim_charts.make_charts([verdict(curves=through(*means))])
    heights = [chart.y.place(mean) for mean in means if math.isfinite(mean)]
    assert heights == sorted(set(heights), reverse=True)
    assert all(claim_charts.TOP < height < claim_charts.BOTTOM for height in heights)


def test_a_mean_of_0_stands_at_the_edge_of_a_logarithmic_axis():
    (chart,) = claim_charts.make_charts([verdict(curves=through(3, 0))])
    assert chart.y.log and chart.y.ticks[0] == "0"
    assert chart.y.place(3) < chart.y.place(0) == claim_charts.BOTTOM


def test_a_stored_claim_has_its_curves_or_else_its_numbers_as_a_picture(tmp_path):
    (folder,) = shutil.copytree(STORED / "validation", tmp_path / "validation").glob("2*")
    rows = [verdict("C9", "recurrence", curves=through(8, 17, name=EVIL)), verdict()]
    (folder / "verdicts.json").write_text(json.dumps({"verdicts": [row.row() for row in rows]}))
    text = html.write(folder).read_text()
    curves, strips = re.findall("<figure.*?</figure>", text, re.S)
    assert "17, predicted 16" in curves and "0, predicted 0" in strips
    assert Page(text).elements["script"] == 1


def test_a_chart_draws_means_intervals_and_predictions_at_the_heights_of_its_grid(tmp_path):
    (folder,) = shutil.copytree(STORED / "validation", tmp_path / "validation").glob("2*")
    means = {8: Estimate(10.0, 1.0), 16: Estimate(20.0, 2.0)}
    row = verdict("C9", "recurrence", curves=[make_curve("rounds", means, "N", float, log="x")])
    (folder / "verdicts.json").write_text(json.dumps({"verdicts": [row.row()]}))
    svg = re.search("<figure.*?</svg>", html.write(folder).read_text(), re.S)[0]
    grid = {label: float(y) for y, label in re.findall(r' ([\d.]+)H\d+"/><text.*?>(\d+)<', svg)}

    def values(pattern):
        heights = [float(y) for found in re.finditer(pattern, svg) for y in found.groups()]
        return pytest.approx(
            [20 * (y - grid["0"]) / (grid["20"] - grid["0"]) for y in heights], abs=0.03
        )

    assert values(r'"mean" d="M\S+ ([\d.]+)') == [10, 20]
    assert values(r'<path d="M\S+ (\S+)V(\S+)"') == [8.04, 11.96, 16.08, 23.92]
    assert values(r'"prediction" d="M\S+ (\S+)L\S+ (\S+)"') == [8, 16]


def test_a_validation_opens_with_latency_and_load(tmp_path):
    (folder,) = shutil.copytree(STORED / "validation", tmp_path / "validation").glob("2*")
    (folder / "plots").mkdir(exist_ok=True)
    for name in ("core_load", "dissemination_time", "infection_curve"):
        imsave(folder / "plots" / f"{name}.png", [[0, 1], [1, 0]])
    opening = html.write(folder).read_text().partition('<h2 id="claims"')[0]
    assert re.findall('id="plot-(.*?)"', opening) == ["dissemination_time", "core_load"]


def test_a_protocol_has_the_colour_that_it_has_in_plots():
    curves = [*through(8, name="k = 2"), *(through(9, name=p)[0] for p in theme.PROTOCOL_ORDER)]
    (chart,) = claim_charts.make_charts([verdict(curves=curves, conditions={"protocol": "pull"})])
    for colour, protocol in zip(chart.colours, ["pull", *theme.PROTOCOL_ORDER], strict=True):
        assert colour.replace("var(--ink)", INK) == theme.protocol_style(protocol).colour
