"""Every command of docs/guides/programs.md, with the page's files and with fewer, smaller runs."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from testbed.analysis import metrics
from testbed.cli import main
from testbed.records import run_directory
from tests.network.programs.test_programs import EXAMPLES, serf, short_idle_times  # noqa: F401

pytestmark = [pytest.mark.long, pytest.mark.network]

PAGE = (EXAMPLES.parent / "guides/programs.md").read_text(encoding="utf-8")
COMMANDS = re.findall(r"^    testbed (.*?)(?: +#.*)?$", PAGE, re.M)
SLOW = pytest.mark.places  # Consul comes from conda-forge, and its run takes half a minute


@pytest.mark.parametrize(
    "command", [pytest.param(each, marks=[SLOW] * ("safe.toml" in each)) for each in COMMANDS]
)
def test_a_command_of_the_guide_works(command: str, tmp_path: Path, monkeypatch, request) -> None:
    monkeypatch.chdir(tmp_path)
    for name, text in re.findall(r"as `([\w.]+)`:\n\n```\w+\n(.*?)```", PAGE, re.S):
        Path(name).write_text(text)
    for name in ("glomers.py", "my-node"):
        Path(shutil.copy(EXAMPLES / "glomers.py", name)).chmod(0o755)
    if "serf" in command:
        monkeypatch.setenv("PATH", str(request.getfixturevalue("serf")), prepend=":")
    if "safe.toml" in command:
        if not shutil.which("micromamba"):
            pytest.skip("no micromamba here")
        (script,) = re.findall(r"```sh\n(.*?)```", PAGE, re.S)
        said = subprocess.check_output(["sh", "-ec", f'{script}echo "$PATH"'], text=True)
        monkeypatch.setenv("PATH", said.splitlines()[-1])
    words = shlex.split(re.sub(r" --set nodes=\S+", "", command), comments=True)
    if words[0] != "run":
        assert main(words) == 0
        return
    fewer = ["--set", "nodes=4", "--repeats", "1", "--seed", "1", "--no-plots"]
    fewer += ["--set", "messages=1"] * ("glomers_" in command)
    assert main([*words, *fewer]) == (0 if "latency" in words else 4)  # one run decides no bound
    (latest,) = Path("results").glob("*/latest")
    rows = metrics.per_run(run_directory.load(latest))
    assert (rows["seconds_to_arrival"] > 0).all()
