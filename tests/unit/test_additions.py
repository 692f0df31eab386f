"""A newcomer adds things where the architecture page says, touches nothing else, and uses them."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "internals" / "architecture.md").read_text()

WRITTEN = {
    "topologies/tail.py": '''"""Three subnets in a line."""

from topologies.graph import Router, Shape, topology


@topology
def build() -> Shape:
    """12 hosts by default."""
    routers = [Router("r0", 0, None), Router("r1", 1, "r0"), Router("r2", 2, "r1")]
    return routers, routers
''',
    "testbed/analysis/metrics/quality.py": '''"""How well runs end."""

from testbed.analysis.metrics import metric


@metric(unit="nodes", words="survivors", head="alive", shown_in={"rounds": 15, "overview": 1})
def correct_nodes(tables):
    """Nodes that are correct at the end."""
    return tables.runs.set_index("run")["survivors"]


@metric(unit="nodes", shown_in="rounds")
def failing(tables):
    """A slip."""
    return 1 / 0
''',
    "testbed/analysis/metrics/twice.py": (
        "from testbed.analysis.metrics import metric\n\nresidue = metric(unit='nodes')(len)\n"
    ),
    "testbed/analysis/metrics/misspelt.py": "def compute(:\n",
}
CASE = """            case "reboot":
                {}
"""
INSERTED = {
    "testbed/experiment/faults/kinds.py": (
        "KINDS: dict[str, Kind] = {\n",
        '    "reboot": Kind(("reboot",), (*WHEN, *_NODES)),\n',
    ),
    "testbed/simulator/events/fault_injector.py": (
        "        match step.do:\n",
        CASE.format("simulation.crash(node); simulation.restart(node)"),
    ),
    "testbed/emulator/hosts/fault_injector.py": (
        "        match step.do:\n",
        CASE.format("self._kill(numbers); self._restart(numbers)"),
    ),
}
"""Text that is put behind another one."""

EXPERIMENT = """
[experiment]
name = "mine"
[grid]
protocol = "push"
topology = "tail"
nodes = 12
[run]
repeats = 2
[[faults]]
kind = "reboot"
at_round = 1
nodes = 3
"""
DRAW = """
import sys, testbed
result = testbed.load(sys.argv[1])
from testbed.reports.terminal.text_tables import make_summary_columns
columns = {column.head: column.cells for column in make_summary_columns(result.summary)}
assert "rounds to half, alive, rounds to all" in ", ".join(columns)
assert columns["alive"] == ["12"]
axis = result.plot(x="nodes").axes[-1]
assert "survivors" in axis.get_xlabel() + axis.get_ylabel()
"""
LEFT_OUT = [
    "metrics of misspelt.py are skipped: SyntaxError: invalid syntax (misspelt.py, line 1)",
    "metrics of twice.py are skipped: NameError: testbed.analysis.metrics already defines "
    "residue; rename the metric",
    "metric failing is skipped: ZeroDivisionError: division by zero (quality.py, line 15)",
]


@pytest.mark.thorough
def test_a_topology_a_column_and_a_kind_of_fault_are_added_where_the_page_says(tmp_path):
    for package in ("agents", "testbed", "topologies"):
        shutil.copytree(ROOT / package, tmp_path / package)
    places = set(re.findall(r"`(.+?)/?`", PAGE.partition("## Where to add something")[2]))
    for name, text in WRITTEN.items():
        assert {f"{Path(name).parent}/NAME.py", str(Path(name).parent)} & places, name
        (tmp_path / name).write_text(text)
    for name, (before, text) in INSERTED.items():
        assert name in places
        old = (tmp_path / name).read_text()
        assert old.count(before) == 1
        new = old.replace(before, before + text)
        compile(new, name, "exec")  # the simulation never loads the player for hosts
        (tmp_path / name).write_text(new)
    (tmp_path / "mine.toml").write_text(EXPERIMENT)

    command = [sys.executable, "-m", "testbed", "simulate", "./mine.toml", "--seed", "1"]
    wide = {"COLUMNS": "200", "PATH": "", "HOME": str(tmp_path)}
    done = subprocess.run(command, cwd=tmp_path, env=wide, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    results = tmp_path / "results/mine/latest"
    subprocess.run([sys.executable, "-c", DRAW, results], cwd=tmp_path, env=wide, check=True)
    said = [line for line in done.stderr.splitlines() if "skipped" in line]
    assert said == [f"testbed: {line}" for line in LEFT_OUT]

    manifest = json.loads((results / "manifest.json").read_text())
    assert manifest["boots"][0]["graph"] == "tail"
    steps = [step for timeline in manifest["timelines"] for step in timeline["steps"]]
    assert {(step["do"], len(step["nodes"])) for step in steps} == {("reboot", 3)}
