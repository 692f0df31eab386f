"""The files beside a script do not replace the modules that the testbed imports."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.long, pytest.mark.network]

SCRIPT = """
from mininet.cli import CLI
from mininet.net import Mininet
from mininet.topo import SingleSwitchTopo

net = Mininet(SingleSwitchTopo(2))
net.start()
CLI(net)
net.stop()
"""
HELPER = "print('helper runs')\nclass Own: pass\n"


def run_gossip(folder: Path, files: dict[str, str], commands: str = "") -> str:
    """Runs the first file with `testbed shell`, starts gossip, and returns the output."""
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    command = [sys.executable, "-m", "testbed", "shell", str(folder / next(iter(files)))]
    (folder / "work").mkdir()
    done = subprocess.run(
        command,
        input=f"gossip push\n{commands}",
        cwd=folder / "work",
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    assert done.stdout.count("push on 2 hosts") == 1, done.stderr
    return done.stdout


@pytest.mark.thorough
def test_a_script_may_have_the_name_of_a_library(tmp_path: Path) -> None:
    assert run_gossip(tmp_path, {"bottleneck.py": SCRIPT}).count("Gossip commands") == 1


@pytest.mark.thorough
@pytest.mark.parametrize("file", ["bottleneck/notes.txt", "numexpr.py", "pandas.py"])
def test_an_unused_file_is_not_imported(file: str, tmp_path: Path) -> None:
    script = "import os, sys; sys.path.append(os.path.dirname(__file__))" + SCRIPT
    assert "helper runs" not in run_gossip(tmp_path, {"mine.py": script, file: HELPER})


@pytest.mark.thorough
@pytest.mark.parametrize("module", ["helper", "bottleneck", "bottleneck.topo", "zoneinfo"])
def test_a_script_keeps_the_module_that_it_has_imported(module: str, tmp_path: Path) -> None:
    script = (
        f"from {module} import Own\n{SCRIPT}"
        "import pickle; print('same', pickle.loads(pickle.dumps(Own)) is Own)"
    )
    output = run_gossip(tmp_path, {"mine.py": script, module.replace(".", "/") + ".py": HELPER})
    assert output.count("helper runs") == 1
    assert "same True" in output


@pytest.mark.thorough
def test_the_modules_of_a_protocol_are_still_found_beside_the_script(tmp_path: Path) -> None:
    script = (
        "from pathlib import Path\n"
        "from testbed.experiment.files.user_modules import list_module_files\n"
        "print(list_module_files(Path(__file__).with_name('protocol.py')))"
    )
    files = {"mine.py": script + SCRIPT, "protocol.py": "import helper", "helper.py": HELPER}
    assert f"['{tmp_path}/helper.py']" in run_gossip(tmp_path, files)


NAMES = ("testbed", "agents", "topologies")
NAMESAKES = {
    "modules": (
        "import importlib, topologies\nfrom testbed import Own\n"
        "assert topologies.Own is importlib.import_module('topologies').Own",
        {f"{name}.py": HELPER for name in NAMES},
    ),
    "folders": ("from testbed import Network", {f"{name}/notes.txt": "" for name in NAMES}),
    "packages": (
        "from topologies import Own\nfrom agents import mine\nassert Own is mine.Own",
        {
            "topologies/__init__.py": "from agents.mine import Own",
            "agents/mine.py": "from helper import Own",
            "helper.py": HELPER,
        },
    ),
    "another clone": (
        "from testbed import Network",
        {f"{name}/__init__.py": "raise SystemExit(9)" for name in (*NAMES, "testbed/emulator")},
    ),
}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("kind", NAMESAKES)
def test_namesakes_of_our_packages_do_not_affect_the_prompt(kind: str, tmp_path: Path) -> None:
    imports, files = NAMESAKES[kind]
    run_gossip(tmp_path, {"mine.py": imports + SCRIPT, **files}, "rumor h1\nsave x\n")
    assert list(tmp_path.glob("work/results/x/latest/manifest.json"))
