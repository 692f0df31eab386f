"""Times whole commands in several clones, which take turns.

    python benchmarks/commands.py [--beside ../older-clone] [--tries 3] [NAME ...]

Each clone must have been set up (`make setup`). A row has the medians of the tries.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

COMMANDS = {
    "small": "simulate latency --set nodes=16 --repeats 5 --seed 1",
    "push": "simulate latency --protocol push --set nodes=10000 --repeats 10 --seed 1",
    "wide_area": "simulate wide_area --seed 1",
    "validate": "validate --quick --registered",
}


def measure(clone: Path, words: str) -> tuple[float, float]:
    """Seconds until the headline, and until the end."""
    with tempfile.TemporaryDirectory() as folder:
        command = [str(clone / ".venv/bin/testbed"), *words.split(), "--results", folder]
        began = time.monotonic()
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            assert process.stdout
            times = [time.monotonic() - began for _ in process.stdout]
        if process.returncode:
            sys.exit(f"status {process.returncode}: {' '.join(command)}")
        return times[0], time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("names", nargs="*", default=[*COMMANDS], help=", ".join(COMMANDS))
    parser.add_argument("--beside", type=Path, action="append", default=[], metavar="CLONE")
    parser.add_argument("--tries", type=int, default=3)
    given = parser.parse_args()
    if unknown := {*given.names} - {*COMMANDS}:
        parser.error(f"unknown command {min(unknown)}; choose {', '.join(COMMANDS)}")
    clones = [Path(__file__).resolve().parent.parent, *given.beside]
    for name in given.names:
        tries = [[measure(clone, COMMANDS[name]) for clone in clones] for _ in range(given.tries)]
        for clone, times in zip(clones, zip(*tries, strict=True), strict=True):
            headline_s, end_s = map(statistics.median, zip(*times, strict=True))
            print(
                f"{name:10} headline {headline_s:6.2f} s, end {end_s:6.2f} s  {clone}", flush=True
            )


if __name__ == "__main__":
    main()
