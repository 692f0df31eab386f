"""Graphs and tables as topologies: the delays from host to host, and what users are told."""

import gzip
import json
import lzma
from itertools import permutations

import networkx as nx
import pandas as pd
import pytest

import testbed
from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment.files import networks
from tests.unit.testbed.experiment.files.network_files import FORMATS, between, write_links
from topologies import GraphError, catalog

pytestmark = pytest.mark.long

MATRIX = "rtt_ms,north,east,south\nnorth,2,40.5,100\neast,42,4,40\nsouth,100,40,\n"
SHADOW = """graph [
  node [ id 0 label "west" host_bandwidth_up "50 Mbit" host_bandwidth_down "1000 Kibit" ]
  node [ id 1 label "middle" ] node [ id 2 label "east" ]
  edge [ source 0 target 0 latency "2 ms" packet_loss 1e-2 ]
  edge [ source 1 target 1 latency "2000 us" ] edge [ source 2 target 2 latency "2 ms" ]
  edge [ source 0 target 1 latency "30 ms" packet_loss 0.1 jitter "0 ms" ]
  edge [ source 1 target 2 latency "40 ms" ] edge [ source 0 target 2 latency "90 ms" ]
]"""
ZOO = """graph [
  node [ id 0 label "London" Longitude -0.1278 Latitude 51.5074 ]
  node [ id 1 label "New York" Longitude -74.006 Latitude 40.7128 ]
  node [ id 2 label "London" ] node [ id 3 label "Atlantis" ]
  edge [ source 0 target 1 LinkSpeed "10" ] edge [ source 1 target 0 ] edge [ source 1 target 1 ]
  edge [ source 0 target 2 ] edge [ source 2 target 1 ]
]"""
GRAPHML = """<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
<key id="d" for="edge" attr.name="delay_ms" attr.type="double"><default>7</default></key>
<graph edgedefault="undirected"><node id="A"/><node id="B"/><edge source="A" target="B"/></graph>
</graphml>"""


def test_one_way_is_half_an_entry_even_if_a_detour_is_faster(read):
    graph, notes = read("csv", MATRIX)
    ends = "north", "east", "south"
    for a, row in zip(ends, [(1, 20.25, 50), (21, 2, 20), (50, 20, 1.5)], strict=True):
        assert [between(graph, a, b) for b in ends] == [(ms, 0) for ms in row]
    assert "net.csv: no delay is given within south; assumed a round trip of 3 ms" in notes


@pytest.mark.parametrize(
    "saved",
    [
        MATRIX.replace(",", ";").replace(".", ","),
        "\ufeff" + MATRIX.replace(",", "\t").replace("\n", "\r\n"),
        "Measured in May, by ping\n\n" + MATRIX + "\nSource: us\n",
        MATRIX.replace("100", "100 ms").replace(",\n", ",n/a\n").replace("\neast", "\n EAST "),
        MATRIX.replace("rtt_ms", "Tom's US RTT (ms)"),
        MATRIX.replace("\n", ",remark\n"),
        "rtt_ms,from,to\n2,north,north\n40.5,north,east\n42,east,north\n4,east,\uff45ast\n"
        "100,north,south\n40,south,east",
        "Round trips in ms\n" + MATRIX.removeprefix("rtt_ms,"),
        "# " + MATRIX,
        MATRIX.replace("\n", ",2 cables\n").replace("2 cables", "", 1),
        "Regions: north, east, south\n" + MATRIX,
        MATRIX.replace("\n", ",2 cables\n").replace("2 cables", "Notes", 1),
        "".join(f"{at or ''},{line}\n" for at, line in enumerate(MATRIX.splitlines())),
        "one way (us),north,east,south\nsouth\neast,21e3,2e3,2e4\nnorth,1e3,20250,5e4",
        "From,To,RTT (ms)\nnorth,north,2\nnorth,east,40.5\neast,north,42\neast,east,4\n"
        "north,south,100\nsouth,east,40",
    ],
)
def test_a_table_is_read_as_people_save_it(read, saved):
    assert read("csv", saved)[0] == read("csv", MATRIX)[0]


def test_regions_have_weights_rates_and_long_names(read):
    table = "rtt_ms,ap-southeast-1,ap-southeast-2,weight,rate_mbit\n"
    table += "ap-southeast-1,1,90,3,50\nap-southeast-2,90,1,1,\n"
    for weights, slow in (("", 6), ("*=3, ap-southeast-1=1", 2), ("ap_southeast_2=0", 8)):
        graph, _ = read("csv", table, hosts=8, weights=weights)
        assert [host.send.rate_mbit for host in graph.hosts].count(50) == slow
    with pytest.raises(GraphError, match="weights: no router 'eu'"):
        read("csv", table, weights="eu=2")
    with pytest.raises(GraphError, match="remove one"):
        read("csv", table, weights="*1=2", hosts_per_subnet=2)


def test_shadow_takes_the_shortest_path(read):
    graph, notes = read("gml", SHADOW)
    found = [between(graph, "west", to) for to in ("west", "middle", "east")]
    assert found == [(2, 0.01), (30, 0.1), (70, 0.1)]
    host = graph.hosts_of(graph.subnets_of("west")[0].name)[0]
    assert (host.send.rate_mbit, host.receive.rate_mbit) == pytest.approx((50, 1.024))
    assert notes.endswith("east-west") and "jitter" not in notes


def test_the_loss_of_an_experiment_is_added_or_named(read):
    assert between(read("gml", SHADOW, loss_ratio=0.5)[0], "east", "west") == (70, 0.55)
    assert "the topology overrides `link_loss_ratio`" in read("gml", SHADOW, link_loss_ratio=1)[1]


def test_a_value_that_misses_all_links_or_one_direction_is_named(read):
    _, notes = read("csv", MATRIX, access="rate_mbit=50,delay_ms=40")
    assert "delay_ms, the topology overrides `access`" in notes and "rate_mbit" not in notes
    down = SHADOW.replace('host_bandwidth_up "50 Mbit"', "")
    assert (
        "rate_mbit, the topology overrides `access`" in read("gml", down, access="rate_mbit=9")[1]
    )


def test_an_assumed_delay_within_a_region_changes_no_given_one(read):
    graph, _ = read("csv", "rtt_ms,a,b\na,10,8\nb,8,")
    assert [between(graph, *ends) for ends in ("aa", "ab", "bb")] == [(5, 0), (4, 0), (3, 0)]


def test_each_flaw_of_a_real_backbone_is_named(read):
    graph, notes = read("gml", ZOO)
    assert between(graph, "London", "New_York") == (5570.2 / 200, 0)
    assert between(graph, "London", "London_2") == (5570.2 / 400, 0)
    for words in (
        *("numbered: London_2", "ignored: Atlantis", "neighbours: London_2"),
        *("parallel: London-New_York", "ignored: linkspeed", "ignored: New_York"),
    ):
        assert words in notes


def test_the_defaults_of_graphml_hold(read):
    graph, notes = read("graphml", GRAPHML)
    assert (between(graph, "B", "A"), notes) == ((7, 0), "")


@pytest.mark.parametrize(
    ("suffix", "content", "message"),
    [
        ("csv", "0,40,90\n40,0,70\n90,70,0", "not a table of round-trip times"),
        ("csv", "", "not a table of round-trip times"),
        ("csv", MATRIX.replace("42", "-42"), "line 3: east to north = '-42'"),
        ("csv", MATRIX.replace(".", ","), "line 2: '100' has no column"),
        ("csv", MATRIX.replace("\neast", "\neats"), "column 'east' has no row"),
        ("csv", MATRIX + "east,1,2,3", "duplicate row east"),
        ("gml", SHADOW.replace('"30 ms"', "30"), "west-middle: latency = '30': .* unit"),
        ("gml", SHADOW[:-1], "not valid GML"),
        ("gml", ZOO.replace("51.5074", "515"), "node London: latitude"),
        ("gml", "\n".join(nx.generate_gml(nx.empty_graph(2001))), "1 to 2,000"),
        ("graphml", GRAPHML.replace('target="B"', 'target="C"'), "'C' is declared 0 times"),
        ("csv", "from;to;rtt_ms\na;b;1.200\nb;c;40", "'1.200': the point could separate"),
        ("csv", "from,to,delay_ms,loss\na,b,5,1", "line 2: loss = '1': .* ratio or a percentage"),
        ("csv", "from,to,bandwidth\na,b,100", "bandwidth = '100': give a rate with its unit"),
        ("csv", "from,to,rtt_day,rtt_night\na,b,5,1", "2 columns of times"),
        ("csv", "destination (RTT ms),a,b\na,1,10\nb,90,1", "could mean the rows or the columns"),
        ("json", '{"nodes": [{"id": 1}], "links": [{"source": 1, "target": 2}]}', "target = '2'"),
        ("csv", "from,to,bandwidth\na,b,10 MBps", "give a rate with its unit"),
        ("csv", "from,to,Packet loss\na,b,0.5", "ratio or a percentage"),
        ("csv", "from,to,Latenz (ms)\na,b,5", "could be delay_ms or rtt_ms"),
        ("csv", "from,to,latency_ms\na,b,10\nb,c,10", "ambiguous; .* delay_ms .* rtt_ms"),
        ("csv", "from,to,latency_ms\na,b,10\nb,c,10\na,c,90", "ambiguous; .* delay_ms .* rtt_ms"),
        ("csv", "from,to,delay_ms\na,b,10\na,a,1", "from a to itself; .* one_way_ms or rtt_ms"),
        ("csv", "from,to,one_way_ms,loss_ratio\na,b,10,0.1\na,a,1,0", "ambiguous .* to rtt_ms"),
        ("csv", "from,to,one_way_ms,loss_ratio\na,b,10,0.1", "ambiguous .* delay_ms .* rtt_ms"),
        ("csv", "from,to,one_way_ms,rate_mbit\na,b,10,5", "ambiguous .* delay_ms .* rtt_ms"),
        ("csv", "from,to,delay_ms,path_loss\na,b,5,0.02", "ratio or a percentage"),
        ("gml", SHADOW.replace('"middle"', '"middle" capacity "1 Gbps"'), "middle: capacity"),
        ("gml", SHADOW.replace('"middle"', '"middle" bw 10'), "node middle: bw"),
        ("csv", "from,to,latency_ms,loss_percent\na,b,10,1", "ambiguous"),
        ("csv", "from,to,rtt\na,b,0.08", "rename it to rtt_ms"),
        ("csv", MATRIX.replace("rtt_ms", "delay_ms"), "add rtt_ms or one_way_ms"),
        ("csv", MATRIX.replace("rtt_ms", "rtt"), "add rtt_ms to"),
        ("csv", "rtt_ms,a,b\na,20,8\nb,8,20", "from a to b, 4 ms, is below .* 10 and 10 ms"),
        ("csv", "from,to,rtt_ms,loss_ratio\na,a,1,0.1\na,b,9,0", "below that within a"),
        ("csv", "from,to,rtt_ms,rate_mbit\na,a,1,5\na,b,9,5", "only a delay and a loss"),
        ("csv", 'from,to,note\na,b,"5 inch\nb,c,', "line 2: .* quotation marks"),
        ("gml", SHADOW.replace('"middle"', '"middle" delay_ms 5'), "node middle: delay_ms"),
        ("gml", SHADOW.replace("graph [", "graph [ loss_ratio 0.3"), "the graph: loss_ratio"),
        ("json", "[]", "node_link_data"),
        ("json", "[" * 100_000, "not valid JSON"),
        ("gml.gz", gzip.compress(ZOO.encode(), mtime=0)[:-9], "cannot be unpacked"),
        ("xlsx", "", "save it as"),
        ("dot", "graph campus {\n  core -- east;\n}", "GraphML.* source,target,delay_ms"),
        ("yml", "nodes: [a, b]", "save it as"),
        ("xml", '<network xmlns="http://sndlib.zib.de/network"/>', "<network>.*save it as"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_wrong_file_is_refused_by_name(read, suffix, content, message):
    with pytest.raises(GraphError, match=rf"^net\.{suffix}: .*{message}"):
        read(suffix, content)


def test_a_file_is_found_beside_its_experiment(tmp_path):
    (tmp_path / "two.graphml").write_text(GRAPHML)
    (tmp_path / "mine.toml").write_text(
        '[grid]\ntopology = "./two.graphml"\n[topology."./two.graphml"]\nweights = "A=0"'
    )
    graph = experiment.load(str(tmp_path / "mine.toml")).cells[0].graph()
    assert [subnet.router for subnet in graph.subnets] == ["B"]


@pytest.mark.parametrize(
    "tables",
    [
        '[quick]\ntopology = ["./two.graphml"]\nweights = "A=0"',
        '[grid]\ntopology = "./two.graphml"\n[quick.topology."./two.graphml"]\nweights = "A=0"',
    ],
)
def test_a_file_of_a_variant_is_found_beside_its_experiment(tmp_path, tables):
    (tmp_path / "two.graphml").write_text(GRAPHML)
    (tmp_path / "mine.toml").write_text(tables)
    graph = experiment.load(str(tmp_path / "mine.toml"), variant="quick").cells[0].graph()
    assert [subnet.router for subnet in graph.subnets] == ["B"]


def test_a_networkx_graph_is_a_topology(tmp_path):
    grid = nx.grid_2d_graph(2, 2)
    nx.set_edge_attributes(grid, 3, "delay_ms")
    nx.set_edge_attributes(grid, 1, "loss_ratio")
    asked = {"protocols": "push", "nodes": 8, "repeats": 2, "results": tmp_path, "seed": 1}
    result = testbed.simulate("latency", topology=grid, **asked)
    assert result.runs["residue"].tolist() == [0.75, 0.75]
    with pytest.raises(UsageError, match="two graphs are called graph"):
        testbed.simulate("latency", topology=[grid, nx.path_graph(2)], **asked)


LINKS = "source,target,delay_ms,loss_ratio,rate_mbit\na,b,10.5,0.3,1000\nb,c,20,0,\n"


def test_a_list_of_links_is_a_network_of_routers(read):
    graph, _ = read("csv", LINKS)
    assert sorted(link.name for link in graph.links) == ["a-b", "b-c"]
    assert between(graph, "c", "a") == (30.5, 0.3)
    assert graph.link("a", "b").up.rate_mbit == 1000
    both, _ = read("csv", LINKS + "b,a,1,0,")
    assert [between(both, "a", "b"), between(both, "b", "a")] == [(10.5, 0.3), (1, 0)]
    assert len(read("csv", "source,target\na,b\nb,c")[0].links) == 2


@pytest.mark.parametrize(
    "saved",
    [
        LINKS.replace(",", ";").replace(".", ","),
        LINKS.replace("delay_ms", "one_way_delay_ms"),
        "# " + LINKS,
        "Links of a, b, c\n" + LINKS,
        '# the "new, "old links 1;2;3;4;5;6;7;8;9\n' + LINKS,
        LINKS.replace("\n", ",Bandwidth notes\n", 1).replace("1000", "1000,shared"),
        LINKS.replace("\n", ",\n", 1).replace("1000", "1000,see 1;2;3;4;5;6;7;8"),
        LINKS.replace("\n", ",\n", 1).replace("1000", "1000,10G leased"),
        "# Measured in May\n#" + LINKS.replace("\n", "\n# from the plan\n", 1),
        "#,source,target,delay_ms,loss_ratio,rate_mbit\n1,a,b,10.5,0.3,1000\n2,b,c,20,0,",
        "# from,to,rtt_ms\n" + LINKS,
        "Checked with ping\n" + LINKS + "a,a,1,0,5",
        "From;To;Latency;Loss;Bandwidth\na;b;10,5 ms;30,0%;1 Gbps\nb;c;20 ms;0;",
        "node1,node2,Delay (us),Loss (%),Capacity (Gbit/s)\na,b,10500,30,1\nb,c,20000,,",
        ",src_router,dst_router,km,packet_loss_ratio,bw_mbps\n0,a,b,2100,0.3,1000\n1,b,c,4000,0,",
    ],
)
def test_links_are_read_as_people_save_them(read, saved):
    assert read("csv", saved)[0] == read("csv", LINKS)[0]


@pytest.mark.parametrize(
    ("table", "delay_ms", "note"),
    [
        ("from,to,avg_rtt_ms,rtt_stddev_ms\na,b,120,3", 60, "ignored: rtt_stddev_ms"),
        (
            "Ping times in ms\nsrc,dst,min,avg\na,b,1,20\na,b,1,900\na,b,1,22",
            11,
            "median is used for pairs that are listed more than once: a to b",
        ),
        ("to \\ from (one way ms),a,b\na,1,10\nb,90,1", 90, "rows are interpreted as receivers"),
        ("to \u2192 from \u2193 (one way ms),a,b\na,1,10\nb,90,1", 10, ""),
        ("rtt_ms,a,b,Grand Total\na,2,40,21\nb,40,2,21\nAverage,21,21,21", 20, "summary rows"),
        ("from,to,rtt_ms,jitter\na,b,100,2\nb,a,100,2", 50, "ignored: jitter"),
        ("from,to,pings,avgRttUs\na,b,10,80000", 40, "ignored: pings"),
        ("src_port,dst_port,src_node,dst_node,rtt_ms\n1,2,a,b,8", 4, "ignored: src_port"),
        ("from,to,rtt_worst,rtt_avg_ms\na,b,90,10", 5, "ignored: rtt_worst"),
        ("Round trips in ms\nsource / destination (columns),a,b\na,1,10\nb,90,1", 5, ""),
        ("# from,to,rtt_ms\na,b,10", 5, ""),
        ("# from,to,rtt_ms\nrtt_ms,a,b\na,2,40\nb,40,2", 20, ""),
        ("from,to,rtt_ms\na,b,10\nb,A,10", 5, "same name: 'a' and 'A'"),
        ("from;to;date;rtt_ms\na;b;01.05.2024;20,5", 10.25, "ignored: date"),
    ],
)
def test_the_time_between_two_regions(read, table, delay_ms, note):
    graph, notes = read("csv", table)
    assert (len(graph.routers), between(graph, "a", "b")) == (2, (delay_ms, 0))
    assert note in notes


@pytest.mark.parametrize("corner", ["rtt_ms", "RTT in ms\nregion", "RTT in ms\n"])
def test_a_comment_does_not_turn_a_numbered_matrix_into_a_list(read, corner):
    graph, _ = read("csv", f"# from,to,rtt_ms\n{corner},1,2\n1,2,40\n2,40,2")
    assert len(graph.routers) == 2 and between(graph, "r1", "r2") == (20, 0)


@pytest.mark.parametrize(
    "rows", ["a,b\nb,c", "node1,node2,4\nnode2,node3,4", "1,2,4\n2,3,4", "hub,1,4\n1,2,4"]
)
def test_no_link_below_a_commented_heading_is_taken_for_the_heading(read, rows):
    heading = "# source,target,delay_ms" if "4" in rows else "# source,target"
    assert len(read("csv", f"{heading}\n{rows}")[0].links) == 2


@pytest.mark.parametrize(("suffix", "pack"), [("gz", gzip.compress), ("xz", lzma.compress)])
def test_a_packed_file_is_the_same_network(read, suffix, pack):
    assert read(f"gml.{suffix}", pack(SHADOW.encode()))[0] == read("gml", SHADOW)[0]


@pytest.mark.parametrize(
    ("owner", "attribute"),
    [
        ('"middle"', "capacity 100"),
        ('"middle"', "speed 1.5 speed_kmh 5"),
        ('"middle"', "mean_delay 4"),
        ("graph [", "stats [ avg_delay 12 loss 3 ]"),
        ("graph [", "avg_delay_ms 12"),
        ('"30 ms"', "path_loss 80"),
    ],
)
def test_an_attribute_that_configures_no_link_is_ignored(read, owner, attribute):
    assert owner in SHADOW
    assert read("gml", SHADOW.replace(owner, f"{owner} {attribute}"))[0] == read("gml", SHADOW)[0]


@pytest.mark.parametrize(("value", "loss_ratio"), [("80", 0), ("92.5 dB", 0), ("2%", 0.02)])
def test_a_path_loss_in_decibels_drops_no_packets(read, value, loss_ratio):
    graph, _ = read("csv", f"from,to,delay_ms,path_loss\na,b,5,{value}")
    assert between(graph, "a", "b") == (5, loss_ratio)


@pytest.mark.parametrize("edges", ["edges", "links"])
def test_node_link_json_is_the_same_network(read, edges):
    data = nx.node_link_data(nx.parse_gml(SHADOW.replace("1e-2", "0.01")), edges=edges)
    assert read("json", json.dumps(data))[0] == read("gml", SHADOW)[0]


def test_plane_coordinates_only_serve_the_map(read):
    plane = """graph [ node [ id 0 lon 100 lat 400 ] node [ id 1 lon 500 lat 400 ]
    node [ id 2 lon 500 lat 200 ] edge [ source 0 target 1 dist 400 ]
    edge [ source 1 target 2 dist 200 ] ]"""
    graph, notes = read("gml", plane)
    assert between(graph, "r0", "r2") == (3, 0) and "in km" not in notes
    assert graph.router("r0").position == (0.2, 0.8)
    assert "may not be in km" in read("gml", plane.replace("dist 200", "dist 9000"))[1]
    bare = plane.replace("lon", "x").replace("lat", "y").replace("dist", "id")
    assert between(read("gml", bare)[0], "r0", "r2") == (0, 0)


def test_the_long_units_and_old_names_of_shadow(read):
    long = SHADOW.replace(" ms", " milliseconds").replace("Mbit", "megabit")
    assert read("gml", long.replace("Kibit", "kibibits"))[0] == read("gml", SHADOW)[0]
    old = SHADOW.replace(' ms"', '"').replace("1e-2", "0").replace("packet_loss", "packetloss")
    graph, _ = read(
        "gml", old.replace('host_bandwidth_up "50 Mbit"', "bandwidthup 125 packetloss 0.0")
    )
    assert [between(graph, "west", to) for to in ("middle", "east")] == [(30, 0.1), (90, 0)]
    assert graph.hosts_of(graph.subnets_of("west")[0].name)[0].send.rate_mbit == pytest.approx(
        1.024
    )


@pytest.mark.parametrize(
    ("suffix", "head", "row", "message"),
    [
        ("gml", "graph [", "node [ id {} ]", "2,000 nodes"),
        ("graphml", "<graphml><graph>", '<node id="{}"/>', "2,000 nodes"),
        ("csv", "from,to,rtt_ms", "a,b{},20", "400 regions"),
        ("csv", "from,to,delay_ms", "a,b{},20", "2,000 nodes"),
    ],
)
def test_a_limit_is_found_before_the_broken_end_of_a_file(read, suffix, head, row, message):
    with pytest.raises(GraphError, match=f"more than {message}"):
        read(suffix, "\n".join([head, *map(row.format, range(2100)), '"1,5",1.5,<']))


def test_unpacking_stops_at_the_limit(read):
    with pytest.raises(GraphError, match="larger than 20 MB"):
        read("gml.gz", gzip.compress(b" " * 1_000_000) * 10_000)


@pytest.mark.parametrize("ends", [("Node1", "Node2"), ("site_a", "site_b"), ("u", "v")])
@pytest.mark.parametrize("names", [("north", "hub", "south"), ("node1", "node2", "node3")])
def test_the_order_of_the_columns_does_not_change_a_list_of_links(read, ends, names):
    rows = [(*ends, "Delay (ms)"), (*names[:2], "12.5"), (*names[1:], "20")]
    first, *others = (
        read("csv", "\n".join(",".join(row[at] for at in order) for row in rows))[0]
        for order in permutations(range(3))
    )
    assert between(first, names[0], names[2]) == (32.5, 0)
    assert others == [first] * 5


def test_a_matrix_may_have_two_numbered_regions(read):
    graph, _ = read("csv", "rtt_ms,node1,node2\nnode1,2,40\nnode2,40,2")
    assert between(graph, "node1", "node2") == (20, 0)


OFFICES = "source,target,delay_ms\nh1,s1,1\nh2,s1,1\ns1,s2,10\ns2,s3,10\nh3,s2,1\nh4,s3,100"


@pytest.mark.parametrize(("setting", "value"), [("core", "{}s3"), ("links", "{}s3 delay_ms=5")])
def test_a_setting_accepts_the_label_and_the_name_of_a_router(read, setting, value):
    by_label, by_name = (read("csv", OFFICES, **{setting: value.format(p)})[0] for p in ("", "r_"))
    assert by_label == by_name != read("csv", OFFICES)[0]


def test_a_link_named_like_a_generated_host_and_a_node_is_rejected(read):
    with pytest.raises(GraphError, match=r"h4 is both .* generated host; write r_h4"):
        read("csv", OFFICES, links="h4 delay_ms=500")
    assert between(read("csv", OFFICES, links="r_h4 delay_ms=500")[0], "r_h4", "r_s3") == (500, 0)


def test_a_fault_named_like_a_generated_subnet_and_a_node_is_rejected(tmp_path):
    (tmp_path / "net.csv").write_text(OFFICES)
    file = tmp_path / "outage.toml"
    file.write_text(
        '[grid]\nprotocol = "push"\ntopology = "./net.csv"\nnodes = 14\n'
        '[[faults]]\nkind = "kill"\nnodes = "s3"\nat_round = 1\n'
    )
    with pytest.raises(UsageError, match=r"s3 is both .* generated subnet; write r_s3"):
        experiment.load(str(file))
    file.write_text(file.read_text().replace('"s3"', '"r_s3"'))
    experiment.load(str(file))


@pytest.mark.parametrize("columns", ["rtt1,rtt2", "port1,port2"])
def test_numbered_properties_of_a_link_are_not_its_ends(read, columns):
    graph, _ = read("csv", "node1,port1,node2,port2,delay_ms\nx,1,y,2,5\ny,3,z,4,7")
    assert between(graph, "x", "z") == (12, 0)
    with pytest.raises(GraphError, match="from,to"):
        read("csv", f"site,peer,{columns},delay_ms\nx,y,1,2,5\nx,z,3,4,7")


@pytest.mark.parametrize("name", ["rtt_ms", "round_trip_time_ms"])
def test_the_delay_of_an_edge_is_half_its_round_trip(read, name):
    graph, _ = read("json", write_links("json", ("a", "b", {name: 9})))
    assert between(graph, "a", "b") == (4.5, 0)


@pytest.mark.parametrize("domain", ['for="all"', ""])
def test_a_graphml_default_for_all_elements_applies_to_edges(read, domain):
    key = f'<key id="l" {domain} attr.name="loss_ratio"><default>0.3</default></key>'
    graph, _ = read("graphml", GRAPHML.replace("<graph ", f"{key}<graph "))
    assert between(graph, "A", "B") == (7, 0.3)


def test_a_graphml_key_needs_no_name_or_type(read):
    bare = GRAPHML.replace('"d" for="edge" attr.name="delay_ms" attr.type="double"', '"delay_ms"')
    assert read("graphml", bare)[0] == read("graphml", GRAPHML)[0]


@pytest.mark.parametrize("namespace", ["http://graphml.graphdrawing.org/xmlns/graphml", ""])
def test_graphml_may_have_another_namespace(read, namespace):
    older = GRAPHML.replace("http://graphml.graphdrawing.org/xmlns", namespace)
    assert read("graphml", older)[0] == read("graphml", GRAPHML)[0]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("routing", ["direct", "hops"])
def test_ip_multicast_takes_no_detour_between_regions(tmp_path, routing):
    (tmp_path / "net.csv").write_text("rtt_ms,a,b,c\na,2,100,100\nb,100,2,100\nc,100,100,2")
    asked = {"protocols": "srm", "nodes": 6, "repeats": 6, "results": tmp_path, "seed": 1}
    result = testbed.simulate("latency", topology=tmp_path / "net.csv", routing=routing, **asked)
    assert result.runs["seconds_to_all"].tolist() == pytest.approx([0.05] * 6)


def test_the_defaults_of_graphml_survive_in_json(read):
    data = nx.node_link_data(nx.parse_graphml(GRAPHML), edges="links")
    assert read("json", json.dumps(data))[0] == read("graphml", GRAPHML)[0]


@pytest.mark.parametrize("suffix", ["gml", "json"])
def test_nested_values_are_applied_unless_they_conflict(read, suffix):
    own = {"delay_ms": 10, "properties": {"qos": {"loss_ratio": 0.3}}}
    assert between(read(suffix, write_links(suffix, ("a", "b", own)))[0], "a", "b") == (10, 0.3)
    with pytest.raises(GraphError, match="loss_ratio is given twice"):
        read(suffix, write_links(suffix, ("a", "b", {**own, "loss_ratio": 0.1})))


def test_a_missing_value_of_pandas_is_no_attribute():
    table = pd.DataFrame({"source": ["a", "b"], "target": ["b", "c"], "loss_ratio": [0.1, None]})
    network = nx.from_pandas_edgelist(table.assign(delay_ms=5), edge_attr=True)
    network.nodes["a"]["weight"] = float("nan")
    assert between(networks.make_networkx_builder(network)(), "a", "c") == (10, 0.1)


def test_the_loss_and_rate_between_regions_are_applied(read):
    rows = "a,b,20,0,5\na,b,20,0,5\na,b,90,30,5\nb,c,20,0,9"
    graph, _ = read("csv", f"from,to,rtt_ms,loss_percent,rate_mbit\n{rows}")
    assert [between(graph, "a", to) for to in "bc"] == [(10, 0.1), (20, 0.1)]
    assert graph.link("a", "c").up.rate_mbit == 5


@pytest.mark.parametrize(
    ("suffix", "text"),
    [
        ("csv", "source,target,delay_ms\n1,2.0,10\n2,3.0,20"),
        ("csv", "from,to,rtt_ms\n1.0,2,20\n2.0,3,40"),
        ("csv", "rtt_ms,1,2,3\n1.0,1,20,60\n2.0,20,1,40\n3.0,60,40,1"),
        (
            "json",
            '{"nodes": [{"id": 1}, {"id": 2.0}, {"id": 3}], "links": [{"source": 1.0, '
            '"target": 2, "delay_ms": 10}, {"source": 2, "target": 3.0, "delay_ms": 20}]}',
        ),
    ],
)
def test_a_whole_number_with_a_point_names_the_same_router(read, suffix, text):
    graph, _ = read(suffix, text)
    assert len(graph.routers) == 3 and between(graph, "r1", "r3") == (30, 0)


def test_a_negative_number_names_another_router(read):
    assert len(read("csv", "source,target\n-1,0\n0,1")[0].routers) == 3


@pytest.mark.parametrize("suffix", FORMATS)
def test_a_detached_part_is_omitted_only_on_request(read, suffix):
    text = write_links(suffix, ("a", "b", {}), ("b", "c", {}), ("d", "e", {}))
    with pytest.raises(GraphError, match=r"d, e have no path .* component=largest"):
        read(suffix, text)
    graph, _ = read(suffix, text, component="largest")
    assert {router.name for router in graph.routers} == {"a", "b", "c"}


@pytest.mark.parametrize("suffix", FORMATS)
def test_parallel_links_may_differ_only_in_their_delay(read, suffix):
    slow = "a", "b", {"delay_ms": 20, "loss_ratio": 0.5, "rate_mbit": 10}
    fast = {**slow[2], "delay_ms": 10}
    graph, _ = read(suffix, write_links(suffix, slow, ("a", "b", fast)))
    assert between(graph, "a", "b") == (10, 0.5)
    for field in ("loss_ratio", "rate_mbit"):
        with pytest.raises(GraphError, match=f"a-b is given twice, with {field}"):
            read(suffix, write_links(suffix, slow, ("a", "b", {**fast, field: 0.1})))


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_result_keeps_the_assumptions_and_needs_no_file(tmp_path):
    (tmp_path / "zoo.gml").write_text(ZOO)
    asked = {"protocols": "push", "nodes": 6, "repeats": 2, "results": tmp_path, "seed": 1}
    path = testbed.simulate("latency", topology=tmp_path / "zoo.gml", **asked).run_dir
    for copy in tmp_path.rglob("zoo.gml"):
        copy.write_text("rejected")
    assert (
        "zoo: nodes without links are ignored: Atlantis" in testbed.load(path).report().read_text()
    )


def test_an_unused_component_leaves_a_cell_as_older_results_stored_it(tmp_path):
    (tmp_path / "net.csv").write_text(LINKS)
    assert "component" not in catalog.fill(str(tmp_path / "net.csv"), {}, only_used=True)
