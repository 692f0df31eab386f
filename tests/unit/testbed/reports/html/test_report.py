"""The page of a run: whole, with true numbers, and with all text as text."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections import Counter
from html.parser import HTMLParser
from itertools import pairwise
from pathlib import Path

import pandas as pd
import pytest
from PIL import Image

import testbed
from testbed.cli import main
from testbed.errors import Notice
from testbed.records import run_directory
from testbed.reports import html
from testbed.reports.html import charts, epidemics, gif, network_layout
from testbed.verdicts.upgrade import read_stored_verdicts
from testbed.verdicts.verdict import Verdict
from tests import chromium
from topologies import catalog

STORED = Path(__file__).parents[4] / "data" / "format2"
SIMULATED = "latency/20261217T211842.221491Z-7"
EVIL = "</script><script>alert(1)</script><img src=x onerror=alert(2)>{{ 7 * 7 }}\u202e\"'&amp;"
VOID = {"br", "img", "input", "meta", "link"}


class Page(HTMLParser):
    """A page as counts of its elements, its text, and the addresses that it names."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.elements: Counter[str] = Counter()
        self.addresses: list[str] = []
        self.handlers: list[str] = []
        self.text = ""
        self.open: list[str] = []
        self.feed(text)
        self.close()
        assert self.open == []

    def handle_starttag(self, tag, attributes):
        self.elements[tag] += 1
        self.addresses += [value for name, value in attributes if name in ("src", "href")]
        self.handlers += [name for name, _ in attributes if name.startswith("on")]
        if tag not in VOID:
            self.open.append(tag)

    def handle_startendtag(self, tag, attributes):
        self.elements[tag] += 1

    def handle_endtag(self, tag):
        assert self.open.pop() == tag

    def handle_data(self, data):
        if self.open[-1:] not in (["script"], ["style"]):
            self.text += data


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    """A copy of the stored runs, each with a plot, so that none has to be drawn."""
    folder = shutil.copytree(STORED, tmp_path / "results")
    for manifest in run_directory.complete_runs(folder):
        (manifest.parent / "plots").mkdir()
        Image.new("RGB", (4, 3)).save(manifest.parent / "plots" / "dissemination_time.png")
    return folder


@pytest.mark.long
def test_every_stored_run_makes_a_page_that_needs_nothing_else(stored: Path) -> None:
    shutil.rmtree(stored / SIMULATED / "plots")  # these are drawn for the page
    for manifest in run_directory.complete_runs(stored):
        text = html.write(manifest.parent).read_text()
        page = Page(text)
        assert page.elements["img"]
        if manifest.parent == stored / SIMULATED:
            assert 'alt="Plot: How a multicast spreads, N = 16' in text
        assert all(address.startswith(("#", "data:image/webp")) for address in page.addresses)
        rows = read_stored_verdicts(manifest.parent)
        if manifest.parent.parent.name != "validation":  # nobody asked for its open claims
            assert not {row.claim for row in rows} & {*re.findall(r"\bC\d+\b", page.text)}
            continue
        for row in rows:
            assert {row.claim in page.text, row.statement in page.text} == {True}
            assert all(reason in page.text for reason in row.reasons)


def test_a_validation_whose_runs_are_gone_still_shows_its_verdicts(stored: Path, capsys) -> None:
    shutil.rmtree(stored / "core_load")
    assert main(["report", "validation", "--results", str(stored), "--json"]) == 0
    said = json.loads(capsys.readouterr().out)
    page = Page(Path(said["report"]).read_text())
    assert "C11: uniform choice" in page.text
    assert "rounds to all" in page.text  # of the runs that are left
    assert "The runs of core_load are not shown" in page.text


@pytest.mark.thorough
def test_further_runs_of_an_experiment_are_named_apart(stored: Path) -> None:
    (path,) = (stored / "validation").glob("2*/manifest.json")
    assert "further runs" not in Page(html.write(path.parent).read_text()).text
    manifest = json.loads(path.read_text())
    path.write_text(json.dumps({**manifest, "runs": [*manifest["runs"], manifest["runs"][0]]}))
    text = Page(html.write(path.parent).read_text()).text
    assert " (further runs), emulated" in text and "The plots include these" in text


@pytest.mark.long
def test_the_page_of_a_sweep_has_a_row_and_an_epidemic_of_each_point(
    stored: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (folder,) = (stored / "sweeps").iterdir()
    assert main(["report", folder.name, "--results", str(stored)]) == 0
    page = Page(Path(capsys.readouterr().out.strip()).read_text())
    trials = json.loads((folder / "sweep.json").read_text())["trials"]
    swept = list(trials[0]["point"])
    rows = pd.read_csv(folder / "trials.csv")
    assert page.text.count("Play") == len(rows) + 1  # and one for all together
    assert all(key.replace("_", " ") in page.text for key in swept)


def test_text_of_users_stays_text(stored: Path) -> None:
    run = stored / SIMULATED
    plain = Page(html.write(run).read_text())
    for name in ("manifest.json", "verdicts.json", "health.json"):
        document = json.loads((run / name).read_text())
        (run / name).write_text(json.dumps(_spoilt(document)))
    runs = pd.read_parquet(run / "runs.parquet")
    runs.assign(protocol=EVIL).to_parquet(run / "runs.parquet")
    page = Page(html.write(run).read_text())
    assert page.handlers == []
    assert page.elements["script"] == plain.elements["script"] == 1
    assert page.elements["img"] == plain.elements["img"]
    # The character that turns text round is shown as its number, so the rest stays as it is.
    assert page.text.count(EVIL.replace("\u202e", r"\u202e")) > 10
    assert "\u202e" not in page.text


def test_a_damaged_plot_hides_nothing_else(stored: Path) -> None:
    plots = stored / SIMULATED / "plots"
    (plots / "overview.png").write_bytes((plots / "dissemination_time.png").read_bytes()[:45])
    page = Page(html.text(stored / SIMULATED))
    assert page.elements["img"] == 1 and "overview.png is damaged" in page.text


@pytest.mark.long
@pytest.mark.parametrize(
    ("result", "count"), [("core_load/2*", 20), ("validation/2*", 40), ("sweeps/*", 40)]
)
def test_the_health_section_counts_repeated_runs(stored: Path, result: str, count: int) -> None:
    for path in stored.rglob("health.json"):
        if path.parents[1].name != "validation":
            path.write_text(json.dumps(json.loads(path.read_text()) | {"repeated_runs": 20}))
    (folder,) = stored.glob(result)
    (folder / "plots").mkdir(exist_ok=True)
    Image.new("RGB", (4, 3)).save(folder / "plots" / "overview.png")
    health = html.text(folder).partition("Health of the runs")[2].partition("</section>")[0]
    assert f"{count} runs were discarded and repeated" in health
    assert "Agents were on time" not in health


@pytest.mark.long
def test_a_replay_marks_a_partition_and_says_what_its_numbers_count(tmp_path: Path) -> None:
    settings = ["nodes=8", "retention=forever", "repeats=1"]
    run_dir = testbed.simulate(
        "partition_heals", settings=settings, seed=1, results=tmp_path
    ).run_dir
    (run_dir / "plots").mkdir(exist_ok=True)
    Image.new("RGB", (4, 3)).save(run_dir / "plots" / "overview.png")
    text = html.text(run_dir)
    assert "4 hosts were cut off from the source, from the start until round 10." in text
    assert len(re.findall(r">\d+ sent</text>", text)) == 2 and "packets</text>" not in text
    assert "including those that were lost" in text and 'class="parted"' in text
    (epidemic,) = epidemics.make_epidemics(run_directory.load(run_dir))
    ((left, _, width, _),) = epidemic.partitions[0].frames
    for (x, _), time in zip(epidemic.layout.hosts, epidemic.times, strict=True):
        assert (left < x < left + width) == (time >= epidemic.partitions[0].periods[0][1])


def test_the_page_begins_with_the_answer(stored: Path) -> None:
    text = html.write(stored / SIMULATED).read_text()
    assert "<h1>The effects of network size</h1>" in text
    table = text.partition("<table>")[2].partition("</table>")[0]
    assert re.search(r"rounds to all.*>2\.1±.*>2\.8±.*>change</td><td>\(×1\.\d\)", table, re.DOTALL)
    assert "rounds to half" in text and "rounds to half" not in table


def _spoilt(value: object) -> object:
    """The same document with the evil text in all fields that hold names or sentences."""
    if isinstance(value, dict):
        free = {"description", "statement", "source", "unit", "part", "command", "kernel", "cpu"}
        return {
            key: EVIL if key in free or each == "push" else _spoilt(each)
            for key, each in value.items()
        }
    if isinstance(value, list):
        return [EVIL if isinstance(each, str) else _spoilt(each) for each in value]
    return value


def test_an_epidemic_is_the_recorded_one() -> None:
    tables = run_directory.load(STORED / SIMULATED)
    (epidemic,) = epidemics.make_epidemics(tables)
    assert epidemic.nodes == tables.runs["nodes"].max() == 16
    mine = tables.deliveries[tables.deliveries["run"] == epidemic.run]
    rounds = mine.set_index("host")["time_ns"].sort_index() / 0.5e9
    assert epidemic.times == pytest.approx(rounds.tolist())
    # Between two subnets of eight, what crosses the core is what one sends to the other.
    sends = tables.events[(tables.events["run"] == epidemic.run) & (tables.events["peer"] >= 0)]
    until = sends[(sends["event"] == "send") & (sends["time_ns"] <= mine["time_ns"].max())]
    crossing = ((until["host"] < 8) != (until["peer"] < 8)).sum()
    assert [link.packets for link in epidemic.links] == [crossing, crossing]
    assert epidemic.crossed()[-1] == len(epidemic.core) == crossing > 0


@pytest.mark.parametrize(
    ("name", "hosts", "options"),
    [
        ("two_subnets", 2, {}),
        ("two_subnets", 1024, {}),
        ("two_subnets", None, {"hosts_per_subnet": (3, 90)}),
        ("star", 64, {"subnets": 32}),
        ("chain", 24, {}),
        ("hierarchy", 256, {"depth": 3, "fan_out": 4}),
    ],
)
def test_no_two_hosts_are_drawn_over_each_other(name: str, hosts: int | None, options) -> None:
    graph = catalog.build(name, hosts=hosts, **options)
    drawn = network_layout.lay_out(graph)
    assert drawn is not None
    places = sorted(drawn.hosts)
    assert len(places) == graph.nodes
    nearest = min(abs(a[0] - b[0]) + abs(a[1] - b[1]) for a, b in pairwise(places))
    assert nearest > 2 * drawn.radius
    assert all(0 < x < network_layout.WIDTH and 0 < y < drawn.height for x, y in places)
    for block in drawn.blocks:
        inside = [drawn.hosts[node] for node in graph.span(block.name)]
        assert all(block.x < x < block.x + block.width for x, _ in inside)
        assert drawn.routers[block.router][1] < block.y


def test_a_strip_has_the_interval_where_it_lies_against_the_margin() -> None:
    row = {"claim": "C1", "verdict": "supported", "margin": [0.9, None], "predicted": 1.0}
    chart = charts.make_verdict_strip(
        Verdict.of_row({**row, "measured": 1.1, "low": 1.0, "high": 1e9})
    )
    assert chart is not None and chart.bounds is not None and chart.predicted is not None
    low, high = chart.interval
    assert chart.bounds[0] < chart.predicted[0] == low < chart.measured < high < 100
    assert chart.bounds[1] == 100
    assert charts.make_verdict_strip(Verdict.of_row({**row, "measured": None})) is None


@pytest.mark.long
def test_a_slide_gets_the_epidemic_as_a_moving_picture(stored: Path, monkeypatch) -> None:
    monkeypatch.setattr(gif, "FRAMES", 4)
    with Image.open(html.write(stored / SIMULATED, stored / "epidemic.gif")) as picture:
        assert picture.n_frames == 5
        pixels = []
        for place in (0, 4):
            picture.seek(place)
            pixels.append(picture.convert("RGB").tobytes())
    assert pixels[0] != pixels[1]


@pytest.mark.browser
def test_a_browser_runs_the_script_that_the_page_allows(stored: Path) -> None:
    page = html.write(next((stored / "sweeps").iterdir()))
    browser = [*chromium.command(stored / "browser"), "--dump-dom", f"file://{page}#present"]
    shown = subprocess.run(browser, capture_output=True, text=True, timeout=120)
    for element in ("controls", "together", "present"):
        assert f'class="{element}" hidden' in page.read_text()
        assert f'class="{element}">' in shown.stdout
    assert '<body class="presenting">' in shown.stdout


@pytest.mark.thorough
@pytest.mark.browser
def test_arrow_keys_move_through_time_and_the_numbers_agree(stored: Path) -> None:
    with chromium.opened(f"file://{html.write(stored / SIMULATED)}", stored / "browser") as page:
        packets = """
            const press = (key) => dispatchEvent(new KeyboardEvent("keydown", { key }));
            const read = () => [".state", "[data-sent]"].map((name) =>
              document.querySelector(name).textContent.match(/([\\d,]+) packets?/)[1]);
            document.querySelector("button.present").click();
            const seen = [read()];
            for (let n = 0; n < 19; n++) { press("ArrowLeft"); seen.push(read()); }
            press("Escape");
            return { seen, open: document.body.classList.contains("presenting") };"""
        found = page.do(packets)
    said, on_link = zip(*found["seen"], strict=True)
    assert said == on_link
    counts = [int(each.replace(",", "")) for each in said]
    assert counts == sorted(counts, reverse=True) and counts[0] > counts[-1]
    assert not found["open"]


@pytest.mark.thorough
@pytest.mark.browser
def test_a_validation_opens_with_two_maps_of_three_levels_side_by_side(tmp_path: Path) -> None:
    small = {"rounds": 10, "repeats": 3, "seed": 1, "results": tmp_path}
    with pytest.warns(Notice, match="rounds = 10 is ignored in three_levels"):
        found = testbed.validate("C22", variant="quick", simulate=True, **small)
    with chromium.opened(f"file://{html.write(found.run_dir)}", tmp_path / "browser") as page:
        maps, presented = page.do("""
            const open = () => [...document.querySelectorAll(".show[open]")];
            const maps = open().map((each) => [each.querySelector("summary").textContent,
              each.querySelectorAll(".router").length, each.getBoundingClientRect().top]);
            document.querySelector("button.present").click();
            return [maps, open().length];""")
    names, routers, tops = zip(*maps, strict=True)
    assert "push" in names[0] and "topology_aware" in names[1]
    assert routers == (21, 21) and tops[0] == tops[1] and presented == 1


@pytest.mark.thorough
@pytest.mark.browser
@pytest.mark.parametrize("subnets", [2, 5])
def test_the_counts_of_links_do_not_overlap(tmp_path: Path, subnets: int) -> None:
    settings = ["protocol=push", "topology=star", f"subnets={subnets}", "nodes=30", "repeats=1"]
    result = testbed.simulate("latency", settings=settings, seed=1, results=tmp_path)
    with chromium.opened(f"file://{html.write(result.run_dir)}", tmp_path / "browser") as page:
        boxes = page.do("""return [...document.querySelectorAll(".load")].map((text) =>
            text.getBoundingClientRect()).map((box) => [box.left, box.right]);""")
    assert len(boxes) == subnets
    assert all(left[1] < right[0] for left, right in pairwise(sorted(boxes)))
