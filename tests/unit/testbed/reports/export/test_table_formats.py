"""Markdown, LaTeX and text files have the screen's table, and users' names stay text."""

from __future__ import annotations

import re
import shutil
from html import unescape
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

import testbed
from testbed.reports.export import table_formats
from testbed.reports.terminal import effects_table
from testbed.reports.terminal.table_layout import Texts
from testbed.summary.answer import assembly
from tests.unit.testbed.reports.terminal.test_effects_table import grid, timed


def tabulate(rows: list[dict]) -> Texts:
    return effects_table.tabulate(assembly.make_answer(rows).tables[0])


def test_rendered_markdown_has_each_entry_and_footnote_as_text() -> None:
    name = r"_a_b_ *c* | <b> [d](e) `f` &amp; \ ~~g~~"
    rows = [each | {"cost_until": "until the runs ended"} for each in grid(name, residue=0.01)]
    table = tabulate(rows)
    page = MarkdownIt("js-default", {"html": True}).render(table_formats.format_markdown([table]))
    columns = [*table.keys, *(column for each in table.headings for column in each.columns)]
    entries = [text for line in zip(*(c.cells for c in columns), strict=True) for text in line]
    assert name in entries
    assert [*map(unescape, re.findall(r"<td[^>]*>([^<]*)</td>", page))] == entries
    assert re.findall("<p>(.*)</p>", page) == [" ".join(note.split()) for note in table.notes]


def test_latex_escapes_names() -> None:
    text = table_formats.format_latex([tabulate([timed("push", 4), timed(r"[a_b] 5% & \x", 8)])])
    assert r"{[}a\_b{]} 5\% \& \textbackslash{}x & 8.0$\pm$0.2 & $\times$2.0 \\" in text
    assert r"with 95\% CIs" in text and r"\toprule" in text and text.isascii()


@pytest.mark.parametrize(("name", "needs"), [("Москва", True), ("北京", True), ("Łódź", False)])
def test_latex_says_first_if_a_name_needs_another_engine(name: str, needs: bool) -> None:
    text = table_formats.format_latex([tabulate([timed("push", 4), timed(name, 8)])])
    assert ("LuaLaTeX or XeLaTeX" in text.splitlines()[0]) == needs


def test_latex_divides_a_table_that_is_wider_or_longer_than_a_page() -> None:
    long = [timed("push", 4, fan_out=count) for count in range(1, 51)]
    for rows, blocks in (grid(), 1), (grid("a" * 40), 2), (long, 2):
        assert table_formats.format_latex([tabulate(rows)]).count(r"\toprule") == blocks


def test_latex_has_each_row_once_across_page_breaks() -> None:
    fan_outs = [*range(1, 51)]
    table = tabulate([timed("push", 4, fan_out=count) for count in fan_outs])
    text = table_formats.format_latex([table])
    assert text.count(r"\toprule") > 1
    assert [*map(int, re.findall(r"& (\d+) & 4\.0", text))] == fan_outs


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("nodes", ["8", "8,16"])
def test_files_have_the_table_and_the_faults_of_the_screen(
    nodes, tmp_path, capsys, monkeypatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    sizes = [*map(int, nodes.split(","))]
    result = testbed.simulate(
        "half_the_nodes_die", nodes=sizes, repeats=3, seed=1, results=tmp_path, plots=False
    )
    testbed.load(result.run_dir).show()
    screen, faults = capsys.readouterr().out, "50% of the hosts crash at the start"
    text = result.report(tmp_path / "lab.txt").read_text()
    assert screen.startswith(text.partition("\n\nfaults:")[0])
    markdown = result.report(tmp_path / "lab.MD").read_text()
    assert markdown.startswith("| protocol") and "\\* counted until" in markdown
    latex = result.report(tmp_path / "lab.tex").read_text()
    page = result.report(tmp_path / "lab.html").read_text()
    assert faults in screen and faults in text and faults in markdown
    for each in (screen, text, markdown, latex, page):
        assert re.search(r"of 3 simulated runs with .*fan-out 2", " ".join(each.split()))


@pytest.mark.thorough
def test_a_stored_sweep_and_validation_have_their_tables(tmp_path: Path) -> None:
    shutil.copytree(Path(__file__).parents[4] / "data/format2", results := tmp_path / "results")
    sweep = testbed.load(next((results / "sweeps").iterdir()))
    assert r"\toprule" in sweep.report(tmp_path / "sweep.tex").read_text()
    text = testbed.load("validation", results=results).report(tmp_path / "all.md").read_text()
    assert {*re.findall(r"^(\w+), \w+ulated\n\n\|", text, re.M)} == {"latency", "core_load"}
