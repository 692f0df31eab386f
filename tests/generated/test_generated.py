"""Whatever valid experiment is simulated, its headline and its tables are true."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from agents import registry
from testbed.experiment.faults.kinds import KINDS
from tests.generated import checker, generator
from tests.tiers import first_seeds
from topologies import catalog
from topologies.links.impairments import FIELDS

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
SEEDS = range(80)
FOUND = sorted(Path(__file__).with_name("found").glob("*.toml"))
"""Generated experiments that once showed a fault. The first line of each ends with its seed."""
READER = ("recount", "screen", "tables", "figures", "comparisons", "headline", "bounds")
READER += ("completeness", "answer_table", "table_file")


@pytest.mark.parametrize("seed", first_seeds(2, of=len(SEEDS)))
def test_the_checker_finds_no_error_in_the_output_of_a_generated_experiment(
    seed: int, tmp_path: Path
) -> None:
    case = generator.draw(seed)
    report = checker.check(case, tmp_path)
    assert not report.findings, "\n".join([case.text, report.screen, *report.findings])


@pytest.mark.thorough
@pytest.mark.parametrize("file", FOUND, ids=lambda file: file.stem)
def test_recorded_failing_cases_now_pass_the_checker(file: Path, tmp_path: Path) -> None:
    text = file.read_text()
    case = generator.with_files(int(text.splitlines()[0].split()[-1]), tomllib.loads(text))
    report = checker.check(case, tmp_path)
    assert not report.findings, "\n".join([report.screen, *report.findings])


@pytest.mark.thorough
def test_the_generator_covers_all_protocols_topologies_faults_and_fields() -> None:
    words = {word for seed in range(2000) for word in re.findall(r"\w+", generator.draw(seed).text)}
    assert {*registry.names(), *catalog.names(), *KINDS, *FIELDS} <= words


def test_a_seed_always_gives_the_same_experiment() -> None:
    """Also in another process, in which sets have another order."""
    code = f"from tests.generated.generator import draw; print([draw(n).text for n in {SEEDS}])"
    other = subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True)
    assert ast.literal_eval(other) == [generator.draw(seed).text for seed in SEEDS]


def test_the_reader_shares_no_code_with_the_analysis() -> None:
    """It loads no module of `testbed` at all, not even indirectly."""
    code = f"import sys; from tests.generated import {', '.join(READER)}; print([*sys.modules])"
    loaded = ast.literal_eval(
        subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True)
    )
    assert "tests.generated.recount" in loaded
    assert not [name for name in loaded if name.partition(".")[0] == "testbed"]
