"""The README's ways of use, as they are written there. `tests/places/test_pages.py` runs all
commands on a new system, and `tests/vm/test_machine.py` those of Vagrant."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed.cli import main
from testbed.records import run_directory
from tests import pages
from tests.lateness import assert_healthy

pytestmark = pytest.mark.network

ROOT = Path(__file__).parents[3]
README = (ROOT / "README.md").read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def after_setup(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """An environment whose PATH has only Debian's required packages and those of `make setup`."""
    if shutil.which("dpkg-query") is None:
        pytest.skip("not a Debian")
    folder = tmp_path_factory.mktemp("bin")

    def link(*packages: str) -> None:
        listed = subprocess.run(["dpkg-query", "-L", *packages], capture_output=True, text=True)
        for file in map(Path, re.findall(r"^(?:/usr)?/s?bin/.+", listed.stdout, re.M)):
            if not (folder / file.name).is_symlink():
                (folder / file.name).symlink_to(file)

    query = ["dpkg-query", "-W", "-f", "${Priority} ${Package}\n"]
    link(*re.findall(r"^required (.*)", subprocess.check_output(query, text=True), re.M))
    # Without apt-get and sudo, setup.sh only names the packages. It stops where it needs a Python.
    (folder / "apt-get").unlink(missing_ok=True)
    script = tmp_path_factory.mktemp("clone") / "setup.sh"
    text = (ROOT / "setup.sh").read_text()
    script.write_text(re.sub(":/usr/sbin:/sbin|/usr(/local)?/bin/(?=python)", "", text))
    said = subprocess.run(["sh", script], env={"PATH": str(folder)}, capture_output=True, text=True)
    link(*re.findall(r"^setup:   ([\w.-]+): ", said.stderr, re.M))
    return {**os.environ, "PATH": str(folder)}


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("page", ["README.md", "docs/tutorial.md"])
def test_documented_mininet_commands_need_only_make_setup(
    page: str, after_setup: dict[str, str]
) -> None:
    (step,) = [step for step in pages.steps(page) if re.search(" ping |^rumor", step.typed, re.M)]
    words = step.command.rpartition("sudo python3")[2].replace("testbed", "-m testbed").split()
    typed = step.typed.replace(" ping ", " ping -i 0.01 -W 1 ")  # only to save time
    typed = re.sub("(?m)^gossip .*", r"\g<0> round_s=0.05", typed)
    done = subprocess.run(
        [sys.executable, *words],
        cwd=ROOT,
        env=after_setup,
        input=typed,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    assert "bytes from" in done.stderr or "reached 48 of 48" in done.stdout, done.stderr
    assert "not found" not in done.stderr, done.stderr


def test_the_topology_script_has_its_loss() -> None:
    (command,) = re.findall(r"^    sudo python3 (topologies.*)$", README, re.M)
    typed = "h1 ping -q -c 200 -i 0.002 -W 0.2 h48\n"
    done = subprocess.run(
        [sys.executable, *command.split()], cwd=ROOT, input=typed, capture_output=True, text=True
    )
    (received,) = re.findall(r"(\d+) received", done.stdout + done.stderr)
    assert 45 < int(received) < 120  # four lossy links leave 82, with a standard deviation of 7


@pytest.mark.long
def test_the_experiment_with_loss_leaves_plots_and_a_page(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    section = README.partition("### Run an experiment")[2].partition("###")[0]
    for command in re.findall(r"^    testbed (.*)$", section, re.M):
        assert main(shlex.split(command)) == 0
    latest = Path("results/latency/latest")
    assert set(run_directory.load(latest).runs["loss_ratio"]) == {0, 0.2, 0.4, 0.6}
    assert (latest / "plots/overview.png").exists() and any(latest.parent.glob("*/report.html"))
    assert Path("loss.pdf").exists()


def run_script(python: list[str], folder: Path, edits: dict[str, str]) -> None:
    """Runs the README's script with a Python outside .venv, and checks that it succeeds."""
    if not (ROOT / ".venv").is_dir():
        pytest.skip("the clone has no .venv")
    (step,) = [step for step in pages.steps("README.md") if step.command == "cat >sweep.py"]
    script = step.typed
    for old, new in edits.items():
        assert old in script
        script = script.replace(old, new)
    (folder / "sweep.py").write_text(script)
    in_clone = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        [*python, "sweep.py"], cwd=folder, env=in_clone, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.long
def test_the_script_runs_with_a_current_python_that_has_no_libraries(tmp_path: Path) -> None:
    shorter = {"0, 0.2, 0.4, 0.6": "0.2,", '"push", ': "", 'aware"': 'aware",', "=100": "=2"}
    run_script([sys._base_executable, "-S"], tmp_path, shorter)
    assert (tmp_path / "results/my_sweep/latest/plots/core_load.png").exists()


@pytest.mark.long
def test_the_script_plots_a_core_load_that_falls_with_the_loss(tmp_path: Path) -> None:
    """It starts with the Python that sudo finds, which is older than 3.15 on Debian 12 and 13."""
    python = shutil.which("python3", path=os.defpath) or sys._base_executable
    run_script([python], tmp_path, {"0, 0.2, 0.4, 0.6": "0, 0.6"})
    assert (tmp_path / "results/my_sweep/latest/plots/overview.png").exists()
    result = testbed.load(tmp_path / "results/my_sweep/latest")
    assert_healthy(result.tables)
    loads = result.cells.query("protocol == 'push'")["core_packets_per_round_mean"]
    assert [*loads] == pytest.approx([32**2 / 31, 0.4 * 32**2 / 31], rel=0.15)


@pytest.mark.thorough
def test_the_script_gives_identical_tables_that_match_the_theory(tmp_path: Path) -> None:
    """With push, 16 of a host's 31 peers are across the core. With topology_aware, two packets per
    round leave each half of the network. The link into the core loses its fraction of both."""
    for folder in tmp_path / "first", tmp_path / "second":
        folder.mkdir()
        run_script([sys.executable], folder, {})
    first, second = tmp_path.glob("*/results/my_sweep/latest/table.csv")
    assert first.read_text() == second.read_text()
    table = pd.read_csv(first)
    lossless = table["protocol"].map({"push": 32 * 2 * 16 / 31, "topology_aware": 2 * 2})
    predicted = lossless * (1 - table["level1 loss_ratio"])
    low, high = table["core_packets_per_round_low"], table["core_packets_per_round_high"]
    assert [*predicted.between(low, high)] == [True] * 8
