"""A metric carries its words, and the tables that show it."""

import re

import pytest

from testbed.analysis import metrics
from testbed.analysis.metrics import _display, _registry
from testbed.analysis.summaries import figures
from testbed.experiment import plugin_index
from testbed.reports.plots._general import labels


def test_all_arrival_times_are_shown_in_ms():
    percentiles = [name for name in metrics.names() if re.fullmatch(r"seconds_to_p\d+", name)]
    assert len(percentiles) >= 3
    for name in (*percentiles, "seconds_to_half", "seconds_to_all", "seconds_to_arrival"):
        figure = figures.figure(name)
        assert (labels.describe_metric(name)[1], figure.factor) == ("ms", 1000)
        assert "ms" in figure.head.split()


def test_columns_stand_in_the_order_of_their_ranks():
    assert _registry.shown_in("rounds")[:3] == ("rounds_to_half", "rounds_to_all", "residue")
    assert (
        _display.parse_ranks("rounds")["rounds"] > _display.parse_ranks({"rounds": 1000})["rounds"]
    )


def test_a_misspelt_place_is_refused():
    with pytest.raises(ValueError, match=r"unknown place 'streams'.*stream"):
        metrics.metric(unit="nodes", shown_in="streams")


def test_a_converted_metric_needs_a_head_with_its_unit():
    with pytest.raises(ValueError, match="shown as ms; give a head"):
        metrics.metric(unit="seconds", shown_as="ms")(lambda tables: None)


def test_the_list_has_the_metrics_of_private_files_without_their_display(tmp_path, monkeypatch):
    (tmp_path / "_mine.py").write_text('@metric(unit="hops", words=WORDS)\ndef far(t): "Far."')
    monkeypatch.setitem(plugin_index.FOLDERS, "metrics", tmp_path)
    (listed,) = plugin_index.list_entries("metrics")
    assert listed == {"name": "far", "about": "Far", "of": "run", "unit": "hops"}


@pytest.mark.parametrize(
    ("unit", "shown_as", "factor"),
    [("s", "ms", 1e3), ("ns", "second{s}", 1e-9), ("kB per node", "byte{s} a host", 1e3)],
)
def test_units_of_time_and_size_are_converted(unit, shown_as, factor):
    defined = metrics.metric(unit=unit, shown_as=shown_as, head="head")(lambda tables: None)
    assert defined._display.factor == factor


@pytest.mark.parametrize(
    ("unit", "shown_as"), [("periods", "ms"), ("bytes", "KiB"), ("s", "kB"), ("ratio", "%")]
)
def test_a_unit_that_cannot_be_converted_is_refused(unit, shown_as):
    with pytest.raises(ValueError, match=f"cannot show {unit} as {shown_as}"):
        metrics.metric(unit=unit, shown_as=shown_as)
