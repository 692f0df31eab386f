"""What the headings of a network file mean: which are read, rejected or ignored."""

import json

import pytest

from tests.unit.testbed.experiment.files.network_files import FORMATS, between, write_links
from topologies import GraphError

pytestmark = pytest.mark.long


@pytest.mark.parametrize("suffix", FORMATS)
@pytest.mark.parametrize(
    ("name", "value", "field", "expected"),
    [
        ("packet_loss", "0.3%", "loss_ratio", 0.003),
        ("loss_percent", 0.3, "loss_ratio", 0.003),
        ("lossRatio", 0.3, "loss_ratio", 0.3),
        ("loss", 0, "loss_ratio", 0),
        ("loss_ratio", float("nan"), "loss_ratio", 0),
        ("bandwidth", "1 Gbps", "rate_mbit", 1000),
        ("bandwidthKbps", 500, "rate_mbit", 0.5),
        ("bw", 0, "rate_mbit", None),
        ("delay_us", 1500, "delay_ms", 1.5),
        ("jitter", "2 ms", "jitter_ms", 2),
        ("packet_drop_percent", 50, "loss_ratio", 0.5),
        ("dropProbability", 0.1, "loss_ratio", 0.1),
        ("lost_packets_pct", 2, "loss_ratio", 0.02),
        ("round_trip_loss_percent", 36, "loss_ratio", 0.2),  # 0.8 * 0.8 arrive
        ("two_way_packet_loss", "36%", "loss_ratio", 0.2),
        ("distance_miles", 2500, "delay_ms", 20.117),  # 4,023.36 km
        ("reorder_percent", 2, "reorder_ratio", 0.02),
        ("percent_loss", 2, "loss_ratio", 0.02),
        ("link_latency_ms", 25, "delay_ms", 25),
        ("ms_delay", 25, "delay_ms", 25),
        ("data_rate_kbps", 500, "rate_mbit", 0.5),
        ("gbit_per_s_capacity", 2, "rate_mbit", 2000),
        ("bandwidth_in_mbps", 2, "rate_mbit", 2),
    ],
)
def test_a_value_with_a_unit_is_applied_in_every_format(read, suffix, name, value, field, expected):
    delay = {} if field == "delay_ms" else {"delay_ms": 10}
    graph, _ = read(suffix, write_links(suffix, ("a", "b", {**delay, name: value})))
    assert getattr(graph.link("a", "b").up, field) == pytest.approx(expected)


@pytest.mark.parametrize("suffix", FORMATS)
@pytest.mark.parametrize("name", ["loss", "packet_loss", "bw", "capacity", "delay", "LinkDelay"])
def test_a_value_without_a_unit_is_rejected_in_every_format(read, suffix, name):
    with pytest.raises(GraphError, match=rf"{name} = '0.5': .* rename it to"):
        read(suffix, write_links(suffix, ("a", "b", {name: 0.5})))


def test_the_name_of_a_field_takes_precedence_over_its_synonyms(read):
    text = write_links("gml", ("a", "b", {"capacity": 7, "rate_mbit": 5}))
    assert read("gml", text)[0].link("a", "b").up.rate_mbit == 5
    with pytest.raises(GraphError, match="capacity and bw_mbps both give rate_mbit"):
        read("gml", text.replace("rate_mbit", "bw_mbps"))


def test_a_unit_may_stand_before_a_heading(read):
    graph, _ = read("csv", "from,to,(ms) Delay,% loss,[Gbit/s] Capacity\na,b,10,50,1")
    assert (between(graph, "a", "b"), graph.link("a", "b").up.rate_mbit) == ((10, 0.5), 1000)


@pytest.mark.parametrize("suffix", FORMATS)
@pytest.mark.parametrize(
    ("name", "value", "quantity", "renamed"),
    [
        ("drop_rate", 0.1, "loss", "loss_ratio"),
        ("dropped", 0.1, "loss", "loss_ratio"),
        ("rx_dropped_pct", 5, "loss", "loss_percent"),
        ("loss_at_night", "5%", "loss", "loss_ratio"),
        ("class_a_loss_percent", 2, "loss", "loss_percent"),
        ("sd_wan_loss_percent", 2, "loss", "loss_percent"),
        ("bandwidth_up", "1 Gbps", "rate", "rate_mbit"),
        ("length_nmi", 900, "length", "length_km"),
        ("bit_error_rate", 0.01, "corruption", "corrupt_ratio"),
        ("lat_ms", 5, "delay", "delay_ms"),
        ("throughput_mbps", 40, "rate", "rate_mbit"),
        ("max_speed", "1 Gbps", "rate", "rate_mbit"),
        ("uplink_gbps", 1, "rate", "rate_gbit"),
    ],
)
def test_a_number_that_may_be_a_links_quantity_is_not_dropped(
    read, suffix, name, value, quantity, renamed
):
    text = write_links(suffix, ("a", "b", {"jitter_ms": 0, name: value}))
    with pytest.raises(GraphError, match=rf"{name} = '{value}': .* link's {quantity}; .*{renamed}"):
        read(suffix, text)
    assert not read(suffix, text.replace(name, renamed))[0].link("a", "b").up.perfect


@pytest.mark.parametrize("suffix", FORMATS)
@pytest.mark.parametrize("name", ["delivery_ratio", "PDR", "success_rate"])
def test_a_delivery_ratio_is_not_dropped(read, suffix, name):
    with pytest.raises(GraphError, match=rf"{name} = '0.8': .* replace it with loss_ratio"):
        read(suffix, write_links(suffix, ("a", "b", {"delay_ms": 1, name: 0.8})))


@pytest.mark.parametrize(
    ("suffix", "text", "name"),
    [
        ("csv", "from,to,loss_ratio,drop_percent\na,b,,5", "drop_percent"),
        ("csv", "from,to,rtt_ms,Throughput (Mbit/s)\na,b,9,5", "Throughput"),
        ("gml", write_links("gml", ("a", "b", {"dist": 9, "queue_delay_ms": 5})), "queue_delay"),
        ("json", write_links("json", ("a", "b", {"qos": {"max_rate": 5}})), "qos.max_rate"),
        ("gml", write_links("gml", ("a", "b", {"US_latency": 5})), "US_latency"),
    ],
    ids=["empty column", "regions", "length", "nested", "country"],
)
def test_a_quantity_is_not_dropped_in_other_places_either(read, suffix, text, name):
    with pytest.raises(GraphError, match=rf"{name}.* = '5': .* rename it to"):
        read(suffix, text)


@pytest.mark.parametrize("suffix", FORMATS)
@pytest.mark.parametrize(
    ("given", "harmless"),
    [
        ({"capacity_mbps": 100}, {"measured_throughput_mbps": 37.5, "data_rate_mbps": 12}),
        ({"loss_percent": 1}, {"packet_drop_percent": 3}),
        ({}, {"packets_dropped": 120, "drop_count": 7, "loss_events": 2}),
        ({}, {"failure_rate": 0.01, "packet_rate": 900, "repair_time_ms": 50}),
        ({}, {"path_loss": 80, "path_loss_exponent": 2.7, "fiber_loss_db_per_km": 0.2}),
        ({}, {"traffic_mbps": 40, "queue_capacity": 64, "ecmp_bwd": 16.5}),
        ({}, {"delay_stddev_ms": 2, "throughput": "high", "drop_rate": 0}),
        ({}, {"drop_cable_m": 30, "revenue_loss_usd": 3000, "repair_delay_days": 2, "pdr": 1}),
    ],
    ids=lambda attributes: next(iter(attributes), "nothing"),
)
def test_a_figure_that_configures_no_link_is_ignored(read, suffix, given, harmless):
    link = {"delay_ms": 10, **given}
    expected, _ = read(suffix, write_links(suffix, ("a", "b", link)))
    assert read(suffix, write_links(suffix, ("a", "b", link | harmless)))[0] == expected


@pytest.mark.parametrize(
    ("table", "loss_ratio"),
    [
        ("router1,router2,loss_ratio\nx,y,0.5\ny,z,0.5", 0.75),
        ("router1,router2,loss_ratio\nx,router2,0.5\nrouter2,z,0.5", 0.75),
        ("u,v\nx,y\ny,z", 0),
        ("Campus\nsite_a,site_b,owner\nx,y,us\ny,z,them", 0),
        ("node1,node2,cost\nx,node1,4\nnode1,z,4", 0),
    ],
)
def test_numbered_ends_need_no_column_of_times(read, table, loss_ratio):
    graph, _ = read("csv", table)
    assert (len(graph.links), between(graph, "x", "z")) == (2, (0, loss_ratio))


@pytest.mark.parametrize(
    "rows",
    [
        "u,v\nu,x\nv,w",
        "1,2\n2,3",
        "p,q\nz,p\na,q\nb,z\na,b\np,w",
        "a,b,5\nb,c,7",
        "node1,node2\nnode2,x",
    ],
)
def test_no_link_is_taken_for_a_missing_header(read, rows):
    with pytest.raises(GraphError, match="source,target"):
        read("csv", rows)
    assert len(read("csv", f"source,target,note\n{rows}")[0].links) == len(rows.splitlines())


def test_a_matrix_without_a_corner_may_begin_with_numbered_regions(read):
    table = "RTT in ms\ndc1,dc2,rate_mbit\ndc1,2,40,5\ndc2,40,2,5"
    assert between(read("csv", table)[0], "dc1", "dc2") == (20, 0)


@pytest.mark.parametrize(("a", "b"), [("from", "to"), ("srcNode", "dstNode"), ("u", "v")])
def test_the_ends_of_a_link_in_json_have_the_names_of_columns(read, a, b):
    links = [{b: "y", a: "x", "delay_ms": 5}, {a: "y", b: "x", "delay_ms": 9}]
    data = {"directed": True, "nodes": [{"id": "x"}, {"id": "y"}], "links": links}
    graph, _ = read("json", json.dumps(data))
    assert [between(graph, *ends) for ends in ("xy", "yx")] == [(5, 0), (9, 0)]


@pytest.mark.parametrize(
    ("headings", "cells", "expected"),
    [
        ("Cable length (mi),Avg packet loss (%)", "100,2", (0.805, 0.02)),
        ("delay_ms,distance_miles,round_trips_measured", "7,2500,30", (7, 0)),
        ("Measured one-way delay (ms),uplink_owner", "7,ISP", (7, 0)),
        ("delay_ms,loss_percent,duplicate_of,buffer_zone_m", "7,1,12,50", (7, 0.01)),
        ("Approx. link delay [ms],Loss rate per link (%)", "7,5", (7, 0.05)),
        ("unidirectional_delay_ms,per_hop_loss_percent", "7,5", (7, 0.05)),
        ("netem_delay_ms,wireless_loss_ratio", "7,0.05", (7, 0.05)),
        ("delay_ms_ipv4_2024,uniform_message_loss_percent", "7,5", (7, 0.05)),
        ("delay_ms,back_off_delay_ms", "7,3", (7, 0)),
    ],
)
def test_a_harmless_qualifier_is_read_or_ignored(read, headings, cells, expected):
    assert between(read("csv", f"from,to,{headings}\na,b,{cells}")[0], "a", "b") == expected


@pytest.mark.parametrize(
    ("headings", "cells", "named"),
    [
        ("two_way_delay_ms", "40", "two_way_delay_ms"),
        ("delay_ms,loss_percent_per_1000km", "7,1", "loss_percent_per_1000km"),
        ("delay_ms,rate_mbit,egress_queue_pkts", "7,10,50", "egress_queue_pkts"),
    ],
)
def test_an_unknown_qualifier_is_rejected(read, headings, cells, named):
    with pytest.raises(GraphError, match=f"{named}.* rename it to"):
        read("csv", f"from,to,{headings}\na,b,{cells}")
