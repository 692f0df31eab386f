"""The packages beside `testbed`, next to other packages of the same names."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from testbed.install import commit

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[4]
OURS = "from agents.api import Protocol; from topologies import graph; print(graph.__file__)"


def foreign(folder: Path) -> None:
    for name in commit.BESIDE:
        (folder / name).mkdir(parents=True)
        (folder / name / "__init__.py").write_text("Agent = 'somebody else'\n")


def said(code: str, folder: Path, path: Path = ROOT) -> str:
    """What a program prints in this folder. It finds testbed in `path`."""
    done = subprocess.run(
        [sys.executable, "-c", f"import sys; sys.path.insert(1, {str(path)!r}); {code}"],
        cwd=folder,
        capture_output=True,
        text=True,
    )
    return done.stdout or done.stderr.splitlines()[-1]


def test_packages_of_the_same_names_in_the_folder_do_not_matter(tmp_path: Path) -> None:
    foreign(tmp_path)
    assert said(f"import testbed; {OURS}", tmp_path) == f"{ROOT}/topologies/graph.py\n"


def test_a_loaded_package_of_the_same_name_is_an_error_that_names_it(tmp_path: Path) -> None:
    foreign(tmp_path)
    error = said("import agents, testbed", tmp_path)
    assert (
        "testbed includes a package named agents, but another package with that name is already "
        "imported"
    ) in error
    assert str(tmp_path / "agents") in error


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with what a wheel contains."""
    folder = tmp_path_factory.mktemp("installed")
    build = [sys.executable, "setup.py", "-q", "build_py", "--build-lib", str(folder)]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
    return folder


def test_an_installed_testbed_leaves_the_names_to_others(installed: Path, tmp_path: Path) -> None:
    own = {"testbed", "gossip-testbed.pth", "pytest_testbed.py"}
    assert {path.name for path in installed.iterdir()} == own
    assert len([*installed.rglob("py.typed")]) == 3
    graph = f"{installed}/testbed/clone/topologies/graph.py\n"
    # A program that does not import testbed finds them by the .pth file.
    alone = f"import site; site.addsitedir({str(installed)!r}); {OURS}"
    assert said(alone, tmp_path, tmp_path) == graph
    foreign(tmp_path / "site")
    code = f"sys.path.insert(1, {str(tmp_path / 'site')!r}); "
    assert said(f"{code} from agents import Agent; print(Agent)", tmp_path) == "somebody else\n"
    assert said(f"{code} import testbed; {OURS}", tmp_path, installed) == graph


@pytest.mark.parametrize(
    "module", ["agents.runtime.fork_server", "testbed.emulator.programs.driver"]
)
def test_an_installed_testbed_starts_its_children(installed: Path, module: str) -> None:
    code = "import subprocess, testbed; from agents.runtime import launcher; "
    code += f"subprocess.run([*launcher.command({module!r}), '--help'])"
    assert said(code, installed, installed).startswith("usage:")
