"""A metric carries its words, and the tables that show it."""

import re

import pytest

from testbed.analysis import metrics
from testbed.analysis.metrics import display_labels, registry
from testbed.evaluation.rows import figures
from testbed.experiment import plugin_index
from testbed.experiment.expect import claim_parser, metric_names
from testbed.reports.plots.general import labels


def test_all_arrival_times_are_shown_in_ms():
    percentiles = [name for name in metrics.names() if re.fullmatch(r"seconds_to_p\d+", name)]
    assert len(percentiles) >= 3
    for name in (*percentiles, "seconds_to_half", "seconds_to_all", "seconds_to_arrival"):
        figure = figures.make_figure(name)
        assert (labels.describe_metric(name)[1], figure.factor) == ("ms", 1000)
        assert "ms" in figure.head.split()


def test_columns_stand_in_the_order_of_their_ranks():
    assert registry.shown_in("rounds")[:3] == ("rounds_to_half", "rounds_to_all", "residue")
    assert (
        display_labels.parse_ranks("rounds")["rounds"]
        > display_labels.parse_ranks({"rounds": 1000})["rounds"]
    )


def test_a_misspelt_place_is_refused():
    with pytest.raises(ValueError, match=r"unknown place 'streams'.*stream"):
        metrics.metric(unit="nodes", shown_in="streams")


def test_a_converted_metric_needs_a_head_with_its_unit():
    with pytest.raises(ValueError, match="shown as ms; give it a head"):
        metrics.metric(unit="seconds", shown_as="ms")(lambda tables: None)


def test_the_list_has_the_metrics_of_private_files_without_their_display(tmp_path, monkeypatch):
    (tmp_path / "_mine.py").write_text('@metric(unit="hops", words=WORDS)\ndef far(t): "Far."')
    monkeypatch.setitem(plugin_index.FOLDERS, "metrics", tmp_path)
    (listed,) = (each for each in plugin_index.list_entries("metrics") if each["of"] != "cell")
    assert listed == {"name": "far", "about": "Far", "of": "run", "unit": "hops"}


@pytest.mark.parametrize(
    ("unit", "shown_as", "factor"),
    [
        ("s", "ms", 1e3),
        ("ns", "second{s}", 1e-9),
        ("kB per node", "byte{s} a host", 1e3),
        ("bytes", "KiB", 1 / 1024),
        ("Mbit/s", "Gbps", 1e-3),
    ],
)
def test_units_of_time_and_size_are_converted(unit, shown_as, factor):
    defined = metrics.metric(unit=unit, shown_as=shown_as, head="head")(lambda tables: None)
    assert defined.display.factor == factor


@pytest.mark.parametrize(
    ("unit", "shown_as"), [("periods", "ms"), ("bytes", "Mb"), ("s", "kB"), ("ratio", "%")]
)
def test_a_unit_that_cannot_be_converted_is_refused(unit, shown_as):
    with pytest.raises(ValueError, match=f"cannot show {unit} as {shown_as}"):
        metrics.metric(unit=unit, shown_as=shown_as)


@pytest.mark.parametrize(
    ("old", "new", "metric"),
    [
        ("core packets a round", "core packets per round", "core_packets_per_round"),
        ("core packets a multicast", "core packets per multicast", "core_packets_per_multicast"),
        (
            "packets a round between groups",
            "packets per round between groups",
            "between_groups_packets_per_round",
        ),
        (
            "busiest link packets a round",
            "busiest link packets per round",
            "busiest_link_packets_per_round",
        ),
        ("messages a host", "messages per host", "traffic"),
        ("kB sent a host", "kB sent per host", "sent_bytes"),
        ("B/s sent a host", "B/s sent per host", "sent_bytes_per_second"),
        ("messages an operation", "messages per operation", "msgs_per_op"),
        ("false convictions a run", "false convictions per run", "false_convictions"),
    ],
)
def test_old_and_new_headings_name_the_same_metric(old, new, metric):
    for heading in old, new:
        assert metric_names.parse_names([heading]) == (metric,)
        assert [bound.metric for bound in claim_parser.parse(f"{heading} <= 5")] == [metric]


def test_a_plot_and_its_csv_file_have_the_same_unit():
    assert labels.get_unit("sent_bytes") == "kB per host per multicast"
    assert labels.describe_metric("sent_bytes")[1] == "kB per host per multicast"


def test_the_unit_of_a_users_metric_is_shown_as_written():
    assert figures.Figure("mine", "mine", "packets a round").say("2") == "2 packets a round"
