"""How long users wait with this commit, as a share of the time with an earlier one.

    python benchmarks/waiting.py simulate
    python benchmarks/waiting.py validate --busy
    python benchmarks/waiting.py test --turns 1

The two commits take turns, each in a fresh clone with empty caches. Only `validate` includes the
set-up. Debian's packages stay installed. A simulation is timed from its second call on, because the
first one also compiles.
"""

from __future__ import annotations

import argparse
import os
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parent.parent
SIMULATE = ".venv/bin/testbed simulate latency --set nodes=8 --repeats 1"
WORKS = {
    "validate": ("true", "make validate"),
    "test": ("make setup-all || make setup", "make test"),
    "simulate": (f"make setup && {SIMULATE}", SIMULATE),
}
"""The command that prepares a clone, and the command that is timed."""


def timed(commit: str, work: str, log: Path) -> tuple[float, int]:
    """The seconds and the exit status of a work in a fresh clone."""
    prepare, command = WORKS[work]
    with tempfile.TemporaryDirectory() as folder, log.open("w") as output:
        clone = Path(folder, "clone")
        clone.mkdir()
        os.chmod(folder, 0o755)  # some tests run the code as another user
        variables = {"XDG_CACHE_HOME": f"{folder}/cache", "PYTHONDONTWRITEBYTECODE": ""}

        def run(line: str) -> int:
            given = os.environ | variables
            return subprocess.call(
                line, shell=True, cwd=clone, env=given, stdout=output, stderr=output
            )

        source, wanted = shlex.quote(str(REPOSITORY)), shlex.quote(commit)
        if run(f"git clone -q {source} . && git checkout -q {wanted} && ({prepare})"):
            sys.exit(f"{commit}: its clone could not be prepared; see {log}")
        began = time.monotonic()
        status = run(command)
        return time.monotonic() - began, status


@contextmanager
def busy_loop(wanted: bool) -> Iterator[None]:
    """A program that keeps a processor busy, as if it ran in another terminal."""
    code = "while True: pass" if wanted else ""
    with subprocess.Popen([sys.executable, "-c", code], start_new_session=True) as loop:
        try:
            yield
        finally:
            loop.kill()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("work", choices=WORKS)
    parser.add_argument("--against", default="08674d7", metavar="COMMIT")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--busy", action="store_true", help="beside one busy loop")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the busy loop ends, too
    logs = Path(tempfile.mkdtemp(prefix="waiting-"))
    print(f"the output of the commands is in {logs}")
    ratios, failed = [], False
    with busy_loop(options.busy):
        for turn in range(1, options.turns + 1):
            now_s, now = timed("HEAD", options.work, logs / f"{turn}-now.log")
            print(f"now {now_s:.1f} s, exit status {now}", flush=True)
            then_s, then = timed(options.against, options.work, logs / f"{turn}-then.log")
            print(f"then {then_s:.1f} s, exit status {then}: {now_s / then_s:.2f}", flush=True)
            ratios.append(now_s / then_s)
            failed |= bool(now or then)
    print(f"median ratio {statistics.median(ratios):.2f}" + ", but a command failed" * failed)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
