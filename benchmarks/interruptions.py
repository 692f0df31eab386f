"""Interrupts commands at random moments, and checks that no finished cell is lost.

    python benchmarks/interruptions.py --number 100 [--seed 1] [--commands simulate,sweep] [--json]

`run`, `simulate`, `sweep`, `validate` and a `run` with networks side by side (`skip`) are
interrupted in turn: by Ctrl-C, SIGTERM, SIGKILL, a full disk, or a limit of memory. Then the same
command continues. A cell counts as finished when the command says that its network begins the next
one. So the check does not rely on the files that it examines.
After the interruption, the rows of every finished cell must be in a results folder, and they must
be the same rows in the run directories at the end. An interruption that comes after the end of its
command is repeated earlier.

Everything happens in a lab with a small disk of its own. Nothing is judged or drawn: that comes
after the last run, and takes longer than these runs.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import resource
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from random import Random

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import claims, cli, experiment, progress
from testbed.emulator import lab
from testbed.emulator.kernel import namespaces
from testbed.evaluation.rows import cell_summary
from testbed.records import provenance, run_directory, unfinished
from testbed.reports import plots
from testbed.runner import simulation
from testbed.runner.validation import entry  # noqa: F401 - so that each command starts at once

SIZES = ("--set", "protocol=push", "--set", "nodes=8,12,16")
COMMANDS = {
    "simulate": ("simulate", "latency", "--repeats", "100", *SIZES),
    "sweep": ("sweep", "latency", "--over", "fan_out=1,2,3", "--simulate", "--repeats=20", *SIZES),
    "run": (
        *("run", "latency", "--repeats", "5", "--set", "round_s=0.1"),
        *("--set", "protocol=push,pull,push_pull", "--set", "nodes=8"),
    ),
    "validate": ("validate", "C11", "--quick", "--set=rounds=20", "--set=round_s=0.1", *SIZES),
    "skip": (
        *("run", "latency", "--repeats", "10", "--set", "clock=skip"),
        *("--set", "protocol=push,pull,push_pull", "--set", "nodes=8,12"),
    ),
}
"""Each with three cells, which take some seconds together. Those of `run` share a network, and
`skip` has two such networks."""

TRIALS, CELLS = 3, 3
DISK = "64m"
WAYS = ("SIGINT", "SIGTERM", "SIGKILL", "disk", "memory")
SPARE_BYTES = 2**20
"""Memory that a command still gets after its limit is set. The next part does not fit into it."""
LIFE_S = 240.0
"""Whatever a command does, it ends before this time."""


@dataclass(frozen=True)
class Interruption:
    """One command that was interrupted, and what was wrong afterwards."""

    command: str
    way: str
    at_s: float
    finished: int
    """Cells that were finished at that moment."""
    lost: tuple[str, ...]


class Noted(progress.Progress):
    """Writes each step of a command into a file, with the process that does it."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def note(self, text: str) -> None:
        with self._path.open("a") as file:
            file.write(f"{text}\n")


def started(words: Sequence[str], steps: Path, said: Path) -> int:
    """Starts a command in a process of its own; returns its number."""
    child = os.fork()
    if child:
        return child
    try:
        os.setpgid(0, 0)
        output = os.open(said, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        os.dup2(output, 1)
        os.dup2(output, 2)

        @contextmanager
        def shown() -> Iterator[progress.Progress]:
            yield Noted(steps)

        progress.progress_bar = shown
        sys.argv = ["testbed", *words]
        os._exit(cli.main(words))
    finally:
        os._exit(99)


def ended(child: int, until: float) -> int | None:
    """The exit status of a command; None if it still runs at that time."""
    while time.monotonic() < until:
        pid, status = os.waitpid(child, os.WNOHANG)
        if pid:
            return os.waitstatus_to_exitcode(status)
        time.sleep(0.002)
    return None


def innermost(pid: int) -> int:
    """The process that does the work of a command."""
    while True:
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        if not children:
            return pid
        pid = int(children[0])


def interrupt(way: str, child: int, disk: Path) -> None:
    if way == "disk":
        with suppress(OSError), (disk / "filler").open("wb", buffering=0) as file:
            while True:
                file.write(bytes(4096))
    elif way == "memory":
        pid = innermost(child)
        size = int(Path(f"/proc/{pid}/statm").read_text().split()[0]) * resource.getpagesize()
        limit = size + SPARE_BYTES
        resource.prlimit(pid, resource.RLIMIT_AS, (limit, limit))
    elif way == "SIGKILL":
        os.kill(innermost(child), signal.SIGKILL)
    else:
        os.kill(child, getattr(signal, way))


Rows = dict[tuple[Path, int, int], tuple[int, int]]
"""By run directory, cell and seed of a run: when it started and ended."""


def kept(*folders: Path) -> Rows:
    """The runs in all run directories, whole or unfinished. An unfinished one has the name that it
    will have when it is whole."""
    found: Rows = {}
    for folder in folders:
        paths = [path.parent for path in folder.rglob("manifest.json")]
        begun = (path.parent for path in folder.rglob(unfinished.LINES))
        for path in [*paths, *(path for path in begun if not unfinished.is_obsolete(path))]:
            if path.parent.name == "validation" or path.name.startswith(".partial-"):
                continue
            runs = run_directory.load(path).runs
            name = Path(path.parent.name, path.name.removeprefix(unfinished.PREFIX))
            for row in runs[["cell", "seed", "start_ns", "stop_ns"]].itertuples(index=False):
                cell, seed, start_ns, stop_ns = map(int, row)
                found[name, cell, seed] = start_ns, stop_ns
    return found


def finished(steps: Path) -> int:
    """The number of cells that were finished before the last step of a command."""
    text = steps.read_text() if steps.exists() else ""
    if left := re.findall(r"(\d+) trials to go", text):
        return (TRIALS - int(left[-1])) * CELLS
    cells = set(re.findall(r"(network \d+: )?(\w+, \d+) nodes", text))
    return len(cells) - len({network for network, _ in cells})


def one(
    command: str, way: str, into: float, work: Path, times_s: tuple[float, float]
) -> Interruption:
    """Interrupts a command between its first and its last run, and continues it."""
    disk, spare = work / "disk", work / "spare"
    os.environ["TMPDIR"] = str(spare)
    while True:
        clear(work)
        words = [*COMMANDS[command], "--json", "--results", str(disk / "results")]
        steps, said = work / "steps", work / "said"
        began = time.monotonic()
        child = started([*words, "--seed", "1"], steps, said)
        due = began + times_s[0] + into * (times_s[1] - times_s[0])
        if ended(child, due) is None:
            break
        into /= 2
    over = finished(steps)
    with suppress(ProcessLookupError, FileNotFoundError):  # it may end at the same moment
        interrupt(way, child, disk)
    status = ended(child, time.monotonic() + LIFE_S)
    lost = [] if status is not None else ["the command did not end"]
    before = kept(disk, spare)
    cells = {(name, cell) for name, cell, _ in before}
    if len(cells) < over:
        lost.append(f"only {len(cells)} of {over} finished cells are kept")
    (disk / "filler").unlink(missing_ok=True)
    for place in spare.glob("*/*"):  # the message has named this folder
        shutil.copytree(place, disk / "results" / place.name, dirs_exist_ok=True)
    if status != 0:
        begun = [path for path in disk.glob("*/*/unfinished-*") if not unfinished.is_obsolete(path)]
        if command == "validate":
            begun = [*disk.rglob("unfinished-*.jsonl")]
        more = ["--resume"] if begun and command != "sweep" else ["--seed", "1"]
        status = ended(started([*words, *more], work / "again", said), time.monotonic() + LIFE_S)
    after = kept(disk)
    changed = {
        cell for key, value in before.items() if after.get(key) != value for cell in key[1:2]
    }
    lost += [f"runs of cell {cell} are gone or others" for cell in sorted(changed)]
    if status not in (0, 3, 4):  # 3 and 4 are verdicts
        lost.append(f"status {status}: {said.read_text().splitlines()[-1:]}")
    return Interruption(command, way, due - began, over, tuple(lost))


def clear(work: Path) -> None:
    """Removes what the last command has left; the disk stays."""
    for path in (*work.glob("disk/*"), *work.glob("spare/*"), *work.glob("*")):
        if path.name not in ("disk", "spare"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()


def series(
    number: int,
    seed: int,
    commands: Sequence[str],
    work: Path,
    report: Callable[[Interruption], None],
) -> list[Interruption]:
    """Interrupts the commands in turn, each in every way, at moments drawn from the seed."""
    rng, found = Random(seed), []
    for name in ("disk", "spare"):
        (work / name).mkdir()
    namespaces.mount("none", str(work / "disk"), "tmpfs", 0, f"size={DISK}")
    plots.draw = lambda *_, **__: {}  # type: ignore[assignment]
    plots.sketches = lambda *_, **__: []  # type: ignore[assignment]
    claims.on_runs = claims.on_samples = cell_summary.summarize_cells = lambda *_, **__: []  # type: ignore[assignment]
    provenance._read_command_output = lambda _: ""  # type: ignore[assignment]
    # Loads what commands load, once for all of them.
    simulated = experiment.load("latency", settings=["protocol=push", "nodes=8"], repeats=2)
    simulation.run(simulated, folder=work / "first", progress=progress.Progress(), seed=1)
    times_s: dict[str, tuple[float, float]] = {}
    for place in range(number):
        command = commands[place % len(commands)]
        way = WAYS[place // len(commands) % len(WAYS)]
        if command not in times_s:
            times_s[command] = timed(command, work)
        found.append(one(command, way, rng.random(), work, times_s[command]))
        report(found[-1])
    return found


def timed(command: str, work: Path) -> tuple[float, float]:
    """When the first run of a command begins and the last one is on the disk, if nobody interrupts
    it."""
    clear(work)
    began = time.monotonic()
    folder, steps = work / "disk" / "results", work / "steps"
    words = [*COMMANDS[command], "--json", "--results", str(folder), "--seed", "1"]
    child, first, last, runs = started(words, steps, work / "said"), 0.0, 0.0, 0
    while ended(child, time.monotonic() + 0.01) is None:
        now = time.monotonic() - began
        # Unlike rglob, os.walk does not mind folders that disappear.
        files = [name for _, _, names in os.walk(folder) for name in names]
        if not first and unfinished.LINES in files:
            first = now
        found = files.count("runs.parquet")
        if found > runs:
            runs, last = found, now
    if not runs:
        raise RuntimeError(f"{command}: {(work / 'said').read_text()}")
    return first, last


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--number", type=int, default=100, help="how many (default 100)")
    parser.add_argument("--seed", type=int, default=1, help="of the moments (default 1)")
    parser.add_argument("--commands", default=",".join(COMMANDS), help="which (default all)")
    parser.add_argument("--json", action="store_true", help="print one JSON document")
    arguments = parser.parse_args()

    def report(each: Interruption) -> None:
        if not arguments.json:
            state = "; ".join(each.lost) or "nothing lost"
            print(
                f"{each.command:8} {each.way:7} {each.at_s:5.2f} s  {each.finished} cells finished"
                f"  {state}",
                flush=True,
            )

    chosen = arguments.commands.split(",")
    with tempfile.TemporaryDirectory() as work:
        found = lab.call(
            lambda: series(arguments.number, arguments.seed, chosen, Path(work), report)
        )
    clean = sum(not each.lost for each in found)
    if arguments.json:
        print(json.dumps({"schema": 1, "clean": clean, "found": [asdict(each) for each in found]}))
    else:
        print(f"{clean} of {len(found)} interruptions lost nothing")
    return 0 if clean == len(found) else 1


if __name__ == "__main__":
    sys.exit(main())
