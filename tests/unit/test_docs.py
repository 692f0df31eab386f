"""What the README and the tutorial show works as shown."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib
from pathlib import Path
from random import Random

import pytest

from agents import registry
from agents.api import Deliver, Send, View
from testbed import experiment
from testbed.cli import app
from testbed.progress import Progress
from testbed.teaching.checker import report
from tools.manual import pages as manual_pages

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
README = (ROOT / "README.md").read_text(encoding="utf-8")
TUTORIAL = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")


def test_the_protocol_of_the_tutorial_delivers_once_and_gossips_every_round(tmp_path: Path) -> None:
    file = tmp_path / "chatter.py"
    file.write_text(re.findall(r"```python\n(.*?)```", TUTORIAL, re.DOTALL)[0])
    chatter = registry.load(str(file)).protocol
    options = chatter.Options(fan_out=3)
    source, peer = (chatter(View(node, (range(4),)), options, Random(1)) for node in (0, 1))
    assert list(source.on_round(1, 0.0)) == []
    _, delivered = source.multicast(b"x", 0.1)
    assert isinstance(delivered, Deliver)
    for k in (2, 3):
        copies = [send for send in source.on_round(k, k / 2) if isinstance(send, Send)]
        assert sorted(copy.to for copy in copies) == [1, 2, 3]
    assert list(peer.on_message(copies[0].message, 0, 1.6)) == [delivered]
    assert list(peer.on_message(copies[0].message, 0, 1.7)) == []
    assert report.check(str(file), 20, 1, Progress()).ok


def test_the_claim_of_the_tutorial_loads() -> None:
    (claim,) = re.findall(r'--expect "(.*?)"', TUTORIAL)
    loaded = experiment.load("latency", expect=[claim])
    assert [each.metric for each in loaded.expect] == ["rounds_to_all"]


def test_the_experiment_of_the_tutorial_loads(tmp_path: Path) -> None:
    file = tmp_path / "fan_out.toml"
    file.write_text(re.findall(r"```toml\n(.*?)```", TUTORIAL, re.DOTALL)[0])
    cells = experiment.load(str(file)).cells
    assert len(cells) == 9
    assert {(cell.nodes, cell.run.repeats) for cell in cells} == {(16, 40), (32, 30), (64, 20)}


@pytest.mark.parametrize(
    "command", sorted(set(re.findall(r"^ +testbed (\w+)", README + TUTORIAL, re.M)))
)
def test_every_command_shown_exists(command: str) -> None:
    assert command in app.cli.commands


@pytest.mark.parametrize("target", re.findall(r"^ +make (\w+)", README, re.M))
def test_every_make_target_of_the_readme_exists(target: str) -> None:
    assert re.search(rf"^{target}:", (ROOT / "Makefile").read_text(), re.M)


PAGES = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), ROOT / "results" / "README.md"]


def anchors(page: Path) -> set[str]:
    """The headings of a page as links name them."""
    headings = re.findall(r"^#+ (.*)$", page.read_text(encoding="utf-8"), re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_link_leads_somewhere(page: Path) -> None:
    links = re.findall(r"\]\(([^)\s]+)\)", page.read_text(encoding="utf-8"))
    for link in (link for link in links if not link.startswith("http")):
        file, _, anchor = link.partition("#")
        target = page.parent / file if file else page
        if target.parent == ROOT / "results/published" and not (ROOT / ".git").exists():
            continue  # Vagrant and Docker copy the project without any results
        assert target.exists(), link
        assert not anchor or anchor in anchors(target), link


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_example_in_toml_can_be_read(page: Path) -> None:
    for text in re.findall(r"```toml\n(.*?)```", page.read_text(encoding="utf-8"), re.DOTALL):
        assert tomllib.loads(text)


def test_the_index_lists_every_page() -> None:
    index = (DOCS / "index.md").read_text(encoding="utf-8")
    pages = [page.relative_to(DOCS) for page in DOCS.rglob("*.md")]
    assert [str(page) for page in pages if f"]({page})" not in index] == ["index.md"]


@pytest.fixture(scope="module")
def pages() -> dict[str, str]:
    return manual_pages.render_pages()


def test_the_generated_reference_is_up_to_date(pages: dict[str, str]) -> None:
    stale = [name for name in pages if (DOCS / "reference" / name).read_text() != pages[name]]
    assert not stale, "run `make docs`"


def test_the_reference_explains_every_setting_and_public_name(pages: dict[str, str]) -> None:
    assert not re.findall(r"^\| `\w+` .*\|  \|$", pages["experiment-file.md"], re.M)
    for name in ("python.md", "protocol-interface.md"):
        assert not re.findall(r"^(### .*)\n+(?=#|\Z)", pages[name], re.M)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_path_that_a_page_names_exists(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    named = re.findall(r"`((?:agents|benchmarks|docs|testbed|tests|topologies)/[\w./]*)", text)
    assert [name for name in named if "NAME" not in name and not (ROOT / name).exists()] == []


@pytest.mark.long
def test_the_site_has_every_page_and_no_broken_link(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "mkdocs", "build", "--site-dir", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert "horizon_rounds" in (tmp_path / "search" / "search_index.json").read_text()


ARCHITECTURE = (ROOT / "docs" / "internals" / "architecture.md").read_text(encoding="utf-8")
NAMED = set(re.findall(r"`([\w./]+)`", ARCHITECTURE))
FOLDERS = ("agents", "testbed", "topologies", "tools", "tests", "docs", "results")


@pytest.mark.parametrize("folder", ["agents", "testbed"])
def test_the_architecture_page_names_every_package(folder: str) -> None:
    # After an update, a removed package may still have a directory with its __pycache__.
    packages = {path.name for path in (ROOT / folder).iterdir() if any(path.rglob("*.py"))}
    assert packages <= {part for name in NAMED for part in name.split("/")}


def test_every_file_that_the_architecture_page_names_exists() -> None:
    there = [f"/{path.relative_to(ROOT)}" for each in FOLDERS for path in (ROOT / each).rglob("*")]
    there += [f"/{path.name}" for path in ROOT.iterdir()]
    wanted = {name for name in NAMED if re.search(r"\.(py|md|toml)$", name)}
    wanted = {name for name in wanted if "NAME" not in name and not name.startswith("./")}
    assert len(wanted) > 10
    assert [name for name in wanted if not any(path.endswith(f"/{name}") for path in there)] == []
