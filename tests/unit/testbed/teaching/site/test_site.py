"""The page of the lecture: its answers, and what it packs for the browser."""

from __future__ import annotations

import base64
import gzip
import json
import math
import re
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import Any

import pytest
from markupsafe import escape

from testbed import experiment
from testbed.analysis import metrics
from testbed.analysis.theory import logistic
from testbed.cli import main
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation
from testbed.teaching.grading import assignment
from testbed.teaching.site import (
    build,
    chapters,
    check_button,
    markup,
    multicast,
    pyodide_bundle,
    run_button,
    write,
)

ROOT = Path(__file__).parents[5]
WHISPER = build.WHISPER.read_text("utf-8")


def asked(chapter: str, **values: float) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(
        run_button.answer(json.dumps({"chapter": chapter, "values": values}))
    )
    return found


def tried(code: str, folder: Path, **values: float) -> dict[str, Any]:
    question = {"chapter": "own", "values": values, "code": code, "folder": str(folder)}
    found: dict[str, Any] = json.loads(run_button.answer(json.dumps(question)))
    return found


@pytest.mark.long
@pytest.mark.parametrize("protocol", ["push", "pull", "topology_aware"])
def test_a_run_is_that_of_the_command_with_the_same_seed(protocol: str, tmp_path: Path) -> None:
    loaded = experiment.load(
        "latency", protocols=[protocol], settings=["nodes=16", "fan_out=2"], repeats=3
    )
    made = simulation.simulate(loaded, seed=7, folder=tmp_path, progress=Progress())
    runs = metrics.per_run(run_directory.load(made))
    asked = multicast.Conditions(protocol, nodes=16, options=loaded.cells[0].options)
    mine = [multicast.run(asked, 7, repeat) for repeat in range(3)]
    assert [run.rounds_to(1.0) for run in mine] == pytest.approx(list(runs["rounds_to_all"]))
    assert [run.rounds_to(0.5) for run in mine] == pytest.approx(list(runs["rounds_to_half"]))


@pytest.mark.long
@pytest.mark.parametrize(
    ("chapter", "values", "least", "most"),
    [
        ("centralized", {"nodes": 8}, 7, 7),
        ("centralized", {"nodes": 128}, 127, 127),
        ("tree", {"child_dies": 0}, 0, 0),
        ("tree", {"nodes": 32, "child_dies": 1}, 40, 60),
        ("push", {"nodes": 8}, 0.5, 4),
        ("push", {"nodes": 512}, 5, 10),
        ("pull", {}, 2, 4.5),
        ("analysis", {"fan_out": 1}, 9, 15),
        ("faults", {"loss": 50}, 7, 13),
        ("faults", {"loss": 0, "dead": 50}, 5, 13),
        ("topology", {"nodes": 256}, 0, 40),
        ("implementations", {"loss": 0}, 0, 0),
    ],
)
def test_answers_to_the_readers_guesses_lie_in_the_lectures_ranges(
    chapter: str, values: dict[str, float], least: float, most: float
) -> None:
    assert least <= asked(chapter, **values)["value"] <= most


def test_every_chapter_has_a_guess_a_text_a_finding_and_steps() -> None:
    for chapter in chapters.CHAPTERS:
        assert chapter.guess and chapter.text and chapter.found and chapter.steps, chapter.name


@pytest.mark.long
def test_the_readers_protocol_is_compared_and_checked(tmp_path: Path) -> None:
    html = tried(WHISPER, tmp_path, nodes=64)["html"]
    assert "yours" in html and "push" in html
    assert "The protocol passed all checks in 20 random schedules" in html
    twice = WHISPER.replace("[Deliver(message.id), ", "[Deliver(message.id), Deliver(message.id), ")
    twice = twice.replace("self.heard = set()", "self.heard = set(); print(7)")
    found = tried(twice, tmp_path / "2")
    assert "What to fix" in found["html"]
    assert found["wrong"].startswith("delivers a multicast again")
    assert "The smallest run that shows" in found["html"]
    assert re.search(r"What it printed</h3>\s*<pre[^>]*>7\n", found["html"])


def test_a_forbidden_import_is_refused_before_it_runs(tmp_path: Path) -> None:
    found = tried(f"import os\nos.mkdir({str(tmp_path / 'made')!r})\n{WHISPER}", tmp_path)
    assert found == {"error": "Not allowed: line 1: imports os.", "line": 1}
    assert not (tmp_path / "made").exists()


@pytest.mark.parametrize(
    ("right", "wrong", "says"),
    [
        ("class Whisper(Protocol):", "class Whisper(Protocol:", "SyntaxError"),
        ("others: int = 3", "others: int = thre", "NameError: name 'thre' is not defined"),
    ],
)
def test_an_error_names_its_line(right: str, wrong: str, says: str, tmp_path: Path) -> None:
    found = tried(WHISPER.replace(right, wrong), tmp_path)
    line = WHISPER.split(right)[0].count("\n") + 1
    assert says in found["error"] and found["line"] == line
    assert str(tmp_path) not in found["error"]


def test_text_of_a_protocol_stays_text(tmp_path: Path) -> None:
    evil = "<img src=x onerror=alert(1)>"
    code = WHISPER.replace("self.heard.add(message.id)", f"raise ValueError({evil!r})")
    html = tried(code, tmp_path)["html"]
    assert "&lt;img" in html and "<img" not in html


def test_the_lectures_page_and_the_editor_begin_with_the_same_protocol() -> None:
    assert f"```python\n{WHISPER}```" in (ROOT / "docs" / "teaching" / "lecture.md").read_text(
        "utf-8"
    )


@pytest.mark.long
def test_each_assignment_has_its_text_and_begins_unsolved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(check_button, "SCHEDULES", 1)
    for begun in build.list_skeletons()[2:]:
        assert begun.text, begun.name
        found = tried(begun.code, tmp_path / begun.name, nodes=8)
        assert found["wrong"] and "What to fix" in found["html"], begun.name


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("name", assignment.names())
def test_a_solved_assignment_has_nothing_to_mend(name: str, tmp_path: Path) -> None:
    asked = assignment.load(name)
    found = tried(assignment.make_model_answer(asked), tmp_path, nodes=8)
    assert found["wrong"] is None and "No mistakes found" in found["html"]
    beside = [each for each in (asked.like,) if each]
    assert all(f'<th scope="row">{each}</th>' in found["html"] for each in beside)


def test_the_displayed_formula_matches_the_plotted_curve() -> None:
    _, _, right = chapters.INFECTED.partition("==")
    n, b, t = 63, 2, 1.5
    assert eval(right, {"n": n, "β": b / n, "t": t, "e": math.e}) == pytest.approx(
        logistic.infected_at(n + 1, t, b)
    )


@pytest.mark.parametrize(
    ("text", "html"),
    [
        ("a < b", "a &lt; b"),
        ("`a < b`", "<code>a &lt; b</code>"),
        ("$x - (y - 1)$", "x - ( y - 1 )"),
        ("$(1 + b) ** t$", "( 1 + b ) t"),
        ("$-β * x$", "- β · x"),
        ("$log2(n + 1) / 2$", "log 2 ( n + 1 ) 2"),
    ],
)
def test_formulas_and_code_are_marked_and_text_stays_text(text: str, html: str) -> None:
    marked = str(markup.render_markup(text))
    if text[0] == "$":
        marked = " ".join(re.sub("<.+?>", " ", marked).split())
    assert marked == html


@pytest.fixture(scope="module")
def pyodide(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A stand-in for the npm package, without its Python."""
    folder = tmp_path_factory.mktemp("pyodide")
    for name in pyodide_bundle.PYODIDE:
        (folder / name).write_text("</script><b>")
    (folder / "package.json").write_text(json.dumps({"version": pyodide_bundle.VERSION}))
    return folder


@pytest.fixture(scope="module")
def site(pyodide: Path) -> Path:
    return write(pyodide / "site", pyodide).parent


@pytest.mark.long
def test_the_archive_has_all_that_the_browser_needs(site: Path, tmp_path: Path) -> None:
    page = (site / "index.html").read_text("utf-8")
    for chapter in chapters.CHAPTERS:
        assert f'id="{chapter.name}"' in page
    for each in build.list_skeletons():
        assert f'<pre hidden data-start="{each.name}">\n{escape(each.code)}</pre>' in page
    with zipfile.ZipFile(site / pyodide_bundle.PROJECT) as packed:
        packed.extractall(tmp_path / "project")
    question = {"chapter": "own", "values": {}, "code": WHISPER, "folder": str(tmp_path / "try")}
    code = (
        f"import sys; sys.modules.update(dict.fromkeys({pyodide_bundle.MISSING}));"
        f"sys.path.insert(0, {str(tmp_path / 'project')!r});"
        f"from testbed.teaching.site import run_button; "
        f"print(run_button.answer({json.dumps(question)!r}))"
    )
    run = [sys.executable, "-I", "-S", "-c", code]  # without the libraries of this environment
    done = subprocess.run(run, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == tried(WHISPER, tmp_path / "try")


def test_the_modules_use_no_syntax_or_builtin_that_is_too_new_for_pyodide() -> None:
    target = f"--target-version=py{pyodide_bundle.VERSION.partition('.')[0]}"
    ruff = [sys.executable, "-m", "ruff", "check", "--isolated", "--no-cache", "--select=F821"]
    files = pyodide_bundle.find_modules().values()
    done = subprocess.run([*ruff, target, *files], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_missing_or_other_pyodide_is_named_with_the_remedy(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "package.json").write_text('{"version": "0.1.0"}')
    for folder, found in ((tmp_path, "0.1.0"), (tmp_path / "nowhere", "none")):
        assert main(["site", str(tmp_path / "site"), "--pyodide", str(folder)]) == 2
        said = capsys.readouterr().err
        assert (
            f"{found}, wanted {pyodide_bundle.VERSION}; run `npm install --no-save pyodide@" in said
        )
    assert not (tmp_path / "site").exists()


@pytest.mark.thorough
def test_a_single_file_page_embeds_all_files_of_the_site(
    site: Path, pyodide: Path, tmp_path: Path
) -> None:
    text = write(tmp_path, pyodide, one_file=True).read_text("utf-8")
    assert [file.name for file in tmp_path.iterdir()] == ["index.html"]
    carried = dict(re.findall(r'<script type="text/plain" data-file="(.+?)">(.*?)</script>', text))
    beside = {file.name: file.read_bytes() for file in site.iterdir() if file.suffix != ".html"}
    assert {
        name: gzip.decompress(base64.b64decode(data)) for name, data in carried.items()
    } == beside


@pytest.mark.parametrize(
    ("chapter", "values", "said", "unsaid"),
    [
        ("faults", {"loss": 10, "fan_out": 4}, "still reaches every live host", "never receive"),
        ("faults", {"loss": 90, "dead": 70, "fan_out": 1}, "never receive", "still reaches"),
        ("tree", {"child_dies": 1}, "receive nothing", "reaches every host"),
        ("tree", {"child_dies": 0}, "reaches every host", "receive nothing"),
        ("implementations", {"loss": 0}, "No mail was lost", "miss the update"),
    ],
)
def test_a_chapters_sentence_depends_on_the_result(chapter, values, said, unsaid) -> None:
    text = run_button.show(chapters.load(chapter), {"nodes": 16, **values})["html"]
    assert said in text and unsaid not in text


def test_assignments_have_no_command_to_type() -> None:
    assert not [each.name for each in build.list_skeletons() if "testbed " in " ".join(each.text)]
