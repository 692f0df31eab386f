"""Which of the folders for traces a script removes."""

import subprocess
import sys
from pathlib import Path

from testbed.emulator.hosts.temporary_folders import make_folder

OWNER = """
import pathlib, sys
from testbed.emulator.hosts.temporary_folders import make_folder

with make_folder(pathlib.Path(sys.argv[1])) as folder:
    (folder / "0.trace").touch()
    print(folder, flush=True)
    input()
"""


def test_a_folder_stays_until_its_owner_is_killed(tmp_path: Path) -> None:
    (foreign := tmp_path / "testbed-notes").mkdir()
    command = [sys.executable, "-c", OWNER, str(tmp_path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        theirs = Path(owner.stdout.readline().decode().strip())
        with make_folder(tmp_path) as first, make_folder(tmp_path) as second:
            assert {*tmp_path.iterdir()} == {foreign, theirs, first, second}
        owner.kill()
    assert (theirs / "0.trace").exists()
    with make_folder(tmp_path) as own:
        assert {*tmp_path.iterdir()} == {foreign, own}
    assert [*tmp_path.iterdir()] == [foreign]
