"""A command or script under sudo leaves nothing of root's in the user's clone, folder or home."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
USER = 1234
SCRIPT = """
import helper_before
import testbed
import helper_after
testbed.simulate("latency", protocols="push", nodes=4, repeats=2, seed=1)
"""


@pytest.mark.long
def test_a_script_under_sudo_with_the_users_home_leaves_no_file_of_root(tmp_path: Path) -> None:
    home = tmp_path / "home"
    clone = home / "clone"
    for package in ("agents", "testbed", "topologies"):
        shutil.copytree(ROOT / package, clone / package, ignore=shutil.ignore_patterns("*cache__"))
    for words in ("init -q", "add .", "-c user.name=a -c user.email=a@example.org commit -qma"):
        subprocess.run(["git", *words.split()], cwd=clone, check=True)
    (home / "mine.py").write_text(SCRIPT)
    (home / "helper_before.py").touch()
    (home / "helper_after.py").touch()
    if subprocess.run(["chown", "-R", f"{USER}:{USER}", home], capture_output=True).returncode:
        pytest.skip("only root can give files to another user")
    variables = {"HOME": home, "PYTHONPATH": clone, "SUDO_UID": str(USER), "SUDO_GID": str(USER)}
    # The caches of root go to a folder that ends with this mount namespace.
    hidden = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /var/cache && exec "$@"', "-"]
    command = [*hidden, sys.executable, "mine.py"]
    subprocess.run(command, cwd=home, env={"PATH": os.environ["PATH"], **variables}, check=True)
    assert list(home.glob("results/latency/latest/plots/*.png"))
    assert [path for path in home.rglob("*") if path.lstat().st_uid != USER] == []
