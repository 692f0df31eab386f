"""Without namespaces, the writes of a topology file are discarded."""

import subprocess
import sys

PROGRAM = """
from pathlib import Path
from testbed.emulator.without_lab import guard_files
guard_files()
print(open("edges.txt").read())
Path("edges.txt").write_text("new")
print(open("./edges.txt").read())
"""


def test_a_file_is_not_read_after_a_discarded_write(tmp_path):
    (tmp_path / "edges.txt").write_text("old")
    command = [sys.executable, "-B", "-c", PROGRAM]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert (done.stdout, (tmp_path / "edges.txt").read_text()) == ("old\n", "old")
    assert "./edges.txt is read after it was written" in done.stderr
