"""The published validation: how it is written, that the README quotes it, and what ignores it."""

from __future__ import annotations

import json
import math
import re
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import pandas as pd
import pytest
from scipy import stats

import testbed
from testbed import claims, errors
from testbed.claims.limits.remedies import REMEDIES
from testbed.evaluation.stored import result_tables
from testbed.progress import Progress
from testbed.records import listing, run_directory
from testbed.reports.terminal.main_results import NetworkTable, ResultRow, Section, Topic
from testbed.runner.validation import entry
from testbed.verdicts.upgrade import read_stored_verdicts
from tests.pages import ROOT
from tests.unit.testbed.reports.terminal.test_validation_screen import verdict
from tools.manual import published_limits, published_validation

PUBLISHED = ROOT / published_validation.FOLDER
in_clone = pytest.mark.skipif(not (ROOT / ".git").exists(), reason="only a clone has the results")


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A repository with a stored validation of C1 and C11, and a plot of an earlier one."""
    shutil.copytree(ROOT / "tests/data/format2", tmp_path / "results", symlinks=True)
    for page in ("README.md", "results/README.md"):
        (tmp_path / page).write_text(
            f"above\n{published_validation.BEGIN}\nstale\n{published_validation.END}\nbelow"
        )
    (tmp_path / published_validation.FOLDER).mkdir()
    (tmp_path / published_validation.FOLDER / "half_the_nodes_die.png").touch()
    plots = run_directory.find("validation", tmp_path / "results") / "plots"
    plots.mkdir(exist_ok=True)
    (plots / "core_load.png").touch()
    return tmp_path


@pytest.mark.long
def test_publishing_replaces_the_files_and_only_the_marked_text(root: Path) -> None:
    run, folder = (
        run_directory.find("validation", root / "results"),
        root / published_validation.FOLDER,
    )
    published_validation.publish([run], root)
    names = {"core_load.png", "core_load.csv", "verdicts.csv", "provenance.json"}
    assert {file.name for file in folder.iterdir()} == names
    assert len(pd.read_csv(folder / "verdicts.csv")) == len(read_stored_verdicts(run))
    origin = (root / "results/README.md").read_text()
    assert "--seed 7" in origin and "`, at commit 8815552, on 2 cores" in origin
    readme = (root / "README.md").read_text()
    assert readme.startswith("above") and readme.endswith("below") and "stale" not in readme
    assert "of `testbed validate --quick`" in readme and "(docs/images/core_load.png)" in readme
    assert "lecture: 2 as stated." in (root / "docs/reference/verdicts.md").read_text()
    assert (root / "docs/images/core_load.png").stat().st_size


@pytest.mark.thorough
def test_the_readme_gets_the_hierarchy_with_its_plots_and_intervals(root: Path) -> None:
    small = {"variant": "quick", "settings": ["repeats=10", "rounds=20"], "hosts": False}
    outcome = entry.validate(["hierarchy"], folder=root, progress=Progress(), seed=1, **small)
    published_validation.publish([outcome.run_dir], root)
    readme = (root / "README.md").read_text()
    assert "(docs/images/hierarchy_latency.png)" in readme and "20% loss at level 1" in readme
    pattern = r"\| (\S+) ± (\S+) with 16 hosts, \S+ ± \S+ with 256 \|"
    (mean, margin), *others = re.findall(pattern, readme)
    assert len(others) == 3
    first_look = testbed.load(result_tables.list_run_directories(outcome.run_dir)[0])
    candidates = [first_look.runs]
    candidates.append(pd.concat(testbed.load(run).runs for run in root.glob("*_scaling/2*")))
    figures = []
    for runs in candidates:
        rounds = runs.query("protocol == 'push' and nodes == 16")["rounds_to_all"]
        half_width = stats.t.ppf(0.975, len(rounds) - 1) * rounds.sem()
        figures.append((f"{rounds.mean():.1f}", f"{math.ceil(10 * half_width) / 10:.1f}"))
    assert (mean, margin) in figures


def test_nothing_changes_if_an_experiment_was_deleted(root: Path) -> None:
    shutil.rmtree(root / "results/core_load")
    with pytest.raises(errors.TestbedError, match="core_load"):
        published_validation.publish([run_directory.find("validation", root / "results")], root)
    assert "stale" in (root / "README.md").read_text()
    assert [file.stem for file in (root / published_validation.FOLDER).iterdir()] == [
        "half_the_nodes_die"
    ]


@pytest.mark.thorough
def test_publishing_other_claims_keeps_the_limits(root: Path) -> None:
    page = root / "docs/reference/verdicts.md"
    page.parent.mkdir(parents=True)
    page.write_text(f"stale{published_limits.HEADING}kept")
    published_validation.publish([run_directory.find("validation", root / "results")], root)
    assert "kept" in page.read_text() and "stale" not in page.read_text()


@pytest.mark.thorough
def test_publishing_the_limits_keeps_the_other_claims(root: Path) -> None:
    settings = ["repeats=10", "rounds=20"]
    outcome = entry.validate(
        ["limits"], folder=root, progress=Progress(), settings=settings, seed=1, hosts=False
    )
    published_validation.publish([outcome.run_dir], root)
    assert "stale" in (root / "README.md").read_text()
    assert "(**open**)" in (root / "docs/reference/verdicts.md").read_text()
    assert (root / published_validation.FOLDER / "half_the_nodes_die.png").exists()
    assert len([*(root / "docs/images").glob("limits_*.png")]) == 5


@in_clone
def test_the_pages_quote_the_published_limits() -> None:
    table = pd.read_csv(PUBLISHED / "limits.csv")
    assert {*table["evidence"]} == {"emulated"} and {*table["verdict"]} == {"supported"}
    measured = table.loc[table["part"].str.endswith("claim fails"), "measured"]
    verdicts = (ROOT / "docs/reference/verdicts.md").read_text(encoding="utf-8")
    quoted = re.findall(r"^\| C\d+ \|.*\| ([\d.]+) \([\d.]+ to ", verdicts, re.M)
    assert [*map(float, quoted)] == pytest.approx([*measured], abs=0.05)
    assert all(f"**Remedy: {remedy.title}.**" in verdicts for remedy in REMEDIES.values())


@in_clone
def test_the_pages_quote_the_published_validation() -> None:
    readme, results, verdicts = (
        (ROOT / page).read_text(encoding="utf-8")
        for page in ("README.md", "results/README.md", "docs/reference/verdicts.md")
    )
    rows = re.findall(r"^\| (C\d+: )?(.*?) \| (\S+) \| \S+ \| (\S+) \| (O.*)", results, re.M)
    assert len(rows) == 8
    means, margins = re.subn(r" ± [\d.]+ with", " with", readme)
    assert margins == 16
    for _, label, first, last, claim in rows:
        assert f"| {label} | {first} with 16 hosts, {last} with 1,024 | {claim}" in means
    table = pd.read_csv(PUBLISHED / "verdicts.csv")
    assert re.findall(r"^\| (C\d+): ", verdicts, re.M) == [f"C{n}" for n in range(1, 24)]
    factors = table.query("part == 'same reliability' and evidence == 'emulated'")["measured"]
    assert re.findall(r"([\d.]+) times as many", readme) == [f"{each:.1f}" for each in factors]
    kinds = Counter(claims.load(f"C{n}").CLAIM.relation.kind for n in range(1, 24))
    assert all(f" {count} {kind}" in verdicts for kind, count in kinds.items())
    assert all(f"| {claims.load(f'C{n}').CLAIM.relation} |" in verdicts for n in range(1, 24))
    for each in json.loads((PUBLISHED / "provenance.json").read_text())["validations"]:
        assert all(f"seed {each['seed']}," in page for page in (results, verdicts))


@in_clone
def test_the_published_files_are_small_and_are_not_a_users_result(tmp_path: Path) -> None:
    assert sum(file.stat().st_size for file in PUBLISHED.iterdir()) < 2_000_000
    shutil.copytree(PUBLISHED, tmp_path / "published")
    assert listing.list_stored_results(tmp_path) == []
    with pytest.raises(errors.UsageError):
        run_directory.find("latest", tmp_path)


@in_clone
@pytest.mark.skipif(not shutil.which("git"), reason="git is missing")
def test_git_ignores_a_users_runs_but_not_the_published_files(tmp_path: Path) -> None:
    runs = [
        f"results/{experiment}/{file}"
        for experiment in ("validation", "published")
        for file in ("latest", "2027-1/table.csv")
    ]
    published = [str(file.relative_to(ROOT)) for file in PUBLISHED.glob("*.*")]
    shutil.copy(ROOT / ".gitignore", tmp_path)
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    command = ["git", "check-ignore", *runs, *published]
    assert subprocess.check_output(command, cwd=tmp_path, text=True).split() == runs


def test_the_readmes_table_has_the_smallest_and_the_largest_size() -> None:
    def make_section(heading: str, by_size: bool, *figures: list[str]) -> Section:
        rows = [
            ResultRow(verdict("C11", "form"), "push", each, "O(1)", "holds") for each in figures
        ]
        return Section(Topic("", heading, by_size), "", rows)

    sections = [
        make_section("Load", True, ["1", "2", "3"], ["4", "5", "6"]),
        make_section("Loss", False, ["twice"]),
    ]
    text = published_validation._format_overview(NetworkTable("", [16, 64, 1024], sections), [])
    assert text.strip().splitlines()[2:] == [
        "| Load | push | 1 with 16 hosts, 3 with 1,024 | O(1) | holds |",
        "|  | push | 4 with 16 hosts, 6 with 1,024 | O(1) | holds |",
        "| Loss | push | twice | O(1) | holds |",
    ]
