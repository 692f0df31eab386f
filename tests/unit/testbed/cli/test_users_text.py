"""Every name that a user chooses is unchanged and harmless in terminal, plots, pages and CSV."""

from __future__ import annotations

import csv
import re
from dataclasses import replace
from pathlib import Path

import pytest
from markupsafe import escape

from testbed.cli import main
from testbed.cli.commands import grade
from testbed.progress import Progress
from testbed.teaching.grading import assignment, grade_class
from topologies import catalog
from topologies.graph import GraphError

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[4]
PUSH = re.sub(r" *TYPE = .*\n", "", (ROOT / "agents/protocols/push.py").read_text())
EXPERIMENT = """
[experiment]
name = '{0}'
description = 'about {0}'
[grid]
protocol = ['./{0}.py']
topology = ['./networks/{0}.py']
nodes = [4, 8]
[run]
repeats = 3
"""


def cells(file: Path) -> set[str]:
    return {cell for row in csv.reader(file.read_text().splitlines()) for cell in row}


def check_page(file: Path, text: str) -> None:
    page = file.read_text()
    assert escape(text) in page
    assert not re.search("<b>(?![^<]*</b>)", page)


@pytest.mark.filterwarnings("error::testbed.errors.Notice")
@pytest.mark.parametrize("text", [r"$\foo$<b>[bold]", "=1+1"])
def test_names_stay_text(text: str, tmp_path: Path, monkeypatch, capfd) -> None:
    monkeypatch.chdir(tmp_path)
    in_csv = "'=1+1" if text == "=1+1" else text

    def said(*words: str) -> str:
        assert main(words) == 0
        printed = capfd.readouterr()
        assert not printed.err
        return printed.out

    # A protocol, a topology and an experiment.
    Path("networks").mkdir()
    Path(f"networks/{text}.py").write_text((ROOT / "topologies/two_subnets.py").read_text())
    Path(f"{text}.py").write_text(PUSH)
    Path(f"{text}.toml").write_text(EXPERIMENT.format(text))
    printed = said("simulate", f"./{text}.toml", "--seed", "1")
    assert text in printed.partition("\n\n")[0]  # the headline
    assert f"results/{text}/" in printed
    run = Path("results", text, "latest")
    # Matplotlib writes each text into a comment. As a formula, `$\foo$` could not be drawn.
    plot = (run / "plots/infection_curve.svg").read_text()
    assert escape(text) in plot
    check_page(Path(said("report").strip()), text)
    printed = said("sweep", f"./{text}.toml", "--simulate", "--over", "nodes=4", "--workers", "1")
    assert text in printed.splitlines()[0] and text in printed.splitlines()[-1]
    (trials,) = Path("results").rglob("trials.csv")
    assert in_csv in cells(trials) and in_csv in cells(run / "table.csv")
    assert not any("=1+1" in cells(file) for file in Path("results").rglob("*.csv"))

    # A student.
    task = assignment.load("push")
    Path("class").mkdir()
    Path(f"class/{text}.py").write_text(assignment.make_model_answer(task))
    grades = grade_class.grade(Path("class"), task, Path("grades"), Progress(), isolated=False)
    grade._show_grades(grades, 10)
    assert f"{text}.py" in capfd.readouterr().out
    assert f"{in_csv}.py" in cells(Path("grades/grades.csv"))
    (feedback,) = Path("grades").glob("*.html")
    check_page(feedback, text)

    # A host's name is also part of the names of its interfaces, so these are refused.
    graph = catalog.build("two_subnets")
    with pytest.raises(GraphError, match=re.escape(repr(text))):
        replace(graph, hosts=(replace(graph.hosts[0], name=text), *graph.hosts[1:]))


def test_a_name_that_the_terminal_cannot_show_does_not_stop_a_command(tmp_path, monkeypatch):
    results = ["--results", str(tmp_path)]
    settings = ["--protocol", "push", "--set", "nodes=8", "--repeats", "2", "--no-plots"]
    assert main(["simulate", "latency", *settings, *results]) == 0
    with open(tmp_path / "screen", "w", encoding="latin-1") as screen:
        monkeypatch.setattr("sys.stdout", screen)
        assert main(["report", "latency", "--output", str(tmp_path / "Łódź.csv"), *results]) == 0
    assert "?ód?.csv" in (tmp_path / "screen").read_text("latin-1")
