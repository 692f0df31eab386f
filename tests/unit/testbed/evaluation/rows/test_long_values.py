"""A long value is named by what tells it from the others, and never by its digest."""

import pytest
from matplotlib.text import Text

import testbed
from testbed.analysis.queries.conditions import Conditions
from testbed.evaluation.rows import long_values, row_settings
from testbed.reports.plots.standard import network_map, overview
from testbed.verdicts.conditions import format_parameters

LINKS = "r0-r1 loss_ratio={},delay_ms=5; r0-r2 loss_ratio={}"


@pytest.mark.parametrize(
    ("other", "name", "axis"),
    [
        (LINKS.format(0.3, 0.3), "r0-r1,r0-r2 loss_ratio=0.3", "r0-r1,r0-r2 loss_ratio"),
        (LINKS.format(0.1, 0.3), "r0-r2 loss_ratio=0.3", "r0-r2 loss_ratio"),
        (LINKS.format(0.3, 0.5), "no. 2", None),
        (LINKS.format(0.1, 0.1).replace("r2", "r3"), "r0-r3 loss_ratio=0.1", None),
        ([*range(30)], "no. 2", None),
        ("h1 delay_ms=1", "h1 delay_ms=1", None),
    ],
)
def test_the_varying_part_of_a_long_value_gives_the_name_and_the_axis(other, name, axis):
    texts = [LINKS.format(0.1, 0.1), other]
    cells = [Conditions(parameters={"links": text}) for text in texts]
    assert long_values.list_settings(cells)[1]["links"] == name
    assert long_values.find_varied_number(texts) == (axis and (axis, [0.1, 0.3]))


def test_a_verdict_and_its_chart_have_the_whole_text():
    assert format_parameters({"links": LINKS}) == {"links": f"links {LINKS}"}


@pytest.mark.long
def test_no_figure_has_a_digest(tmp_path):
    links = [LINKS.format(loss, loss) for loss in (0.1, 0.3, 0.5)]
    given = {"protocols": "push", "topology": "hierarchy", "nodes": 8, "repeats": 2, "links": links}
    result = testbed.simulate("latency", **given, plots=False, progress=False, results=tmp_path)
    maps = network_map.draw([result.tables])
    figures = [overview.draw([result.tables]), *maps.values()]
    texts = [text.get_text() for figure in figures for text in figure.findobj(Text)]
    assert "links: r0-r1,r0-r2 loss (%)" in texts
    assert "#" not in "".join(texts)


def test_a_number_is_explained_with_the_whole_value():
    texts = [f"{','.join(f'r{n}-r{2 * n}' for n in range(1, end))} delay_ms=5" for end in (9, 20)]
    cells = [Conditions(parameters={"impaired_links": each}) for each in texts]
    rows = [*map(row_settings.make_naming_row, cells)]
    line = row_settings.format_fixed_settings(rows)
    assert all(f"impaired_links no. {n} is {text}" in line for n, text in enumerate(texts, 1))
