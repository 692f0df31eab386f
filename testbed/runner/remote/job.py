"""Runs one experiment on a remote machine: `python -m testbed.runner.remote.job FOLDER`.

The folder has the files that were sent with the job. The job adds a log of its output, the run
directory, and `ended.json` with the path of the run directory or an error.

`ssh_endpoint` starts a job for `testbed remote`. Such a job continues if the connection breaks.
`fork_server` starts a job in a cluster. Such a job ends with the worker, which holds the job's
standard input open. So does a job with `--tied`.

A job that is started again in the same folder continues after its last finished cell.
"""

import json
import os
import pickle
import signal
import sys
import threading
from dataclasses import dataclass, replace
from pathlib import Path

from testbed.emulator import lab
from testbed.errors import TestbedError
from testbed.experiment import Experiment
from testbed.experiment.sources import FOLDER
from testbed.progress import RemoteProgress
from testbed.records import unfinished
lazy from testbed.runner import emulation, simulation

FILE = "job.pickle"


@dataclass(frozen=True)
class Job:
    """A loaded experiment, and the command that the user typed.

    The user's own protocols are given by their paths in the job's folder.
    """

    experiment: Experiment
    seed: int
    command: tuple[str, ...]
    simulated: bool = False


def main(folder: Path) -> int:
    try:
        ended = {"run": str(_run_job(folder.absolute()))}
    except TestbedError as error:
        ended = {"error": str(error)}
    except KeyboardInterrupt:
        ended = {"error": "interrupted"}
    partial = folder / "ended.partial"
    partial.write_text(json.dumps(ended))
    partial.rename(folder / "ended.json")
    return "error" in ended


def _run_job(folder: Path) -> Path:
    job: Job = pickle.loads((folder / FILE).read_bytes())
    if not job.simulated and (problem := lab.problem()):
        raise TestbedError(problem)
    sys.argv = list(job.command)
    if job.experiment.sources.opened and (folder / FOLDER).is_dir():
        os.chdir(folder / FOLDER)  # a protocol may open its data by a relative path
    progress = RemoteProgress()
    expected_s = simulation.expected_s if job.simulated else emulation.expected_s
    progress.expect(sum(map(expected_s, job.experiment.cells)))
    carry_out = simulation.simulate if job.simulated else emulation.emulate_in_lab
    place = folder / "results" / job.experiment.name
    resume = bool(unfinished.list_newest_first(place))
    run = carry_out(
        _resolve_protocol_paths(job.experiment, folder),
        seed=job.seed,
        folder=folder / "results",
        progress=progress,
        resume=resume,
    )
    if resume and unfinished.list_newest_first(place):
        print("testbed: the machine's software has changed, so all cells ran again", flush=True)
    return run


def _resolve_protocol_paths(experiment: Experiment, folder: Path) -> Experiment:
    """Returns the experiment with absolute paths for the protocols that were sent with the job."""
    cells = [
        replace(cell, protocol_source=str(folder / cell.protocol_source))
        if "/" in cell.protocol_source
        else cell
        for cell in experiment.cells
    ]
    return replace(experiment, cells=tuple(cells))


def end_with_worker() -> None:
    """Kills this process as soon as its standard input is closed."""

    def kill_at_end_of_input() -> None:
        while os.read(0, 4096):  # `sys.stdin` has a lock, which Python needs when it ends
            pass
        os.kill(os.getpid(), signal.SIGKILL)  # a lab ends with its command

    threading.Thread(target=kill_at_end_of_input, daemon=True).start()


if __name__ == "__main__":
    if "--tied" in sys.argv:
        end_with_worker()
    sys.exit(main(Path(sys.argv[1])))
