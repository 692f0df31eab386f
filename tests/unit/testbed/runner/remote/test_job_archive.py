"""What travels with a job to another machine."""

import io
import tarfile
from pathlib import Path

from testbed import experiment
from testbed.runner.remote import job_archive
from testbed.runner.remote.job import Job


def test_each_protocol_of_a_sweep_travels_with_its_own_data(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    trials = {}
    for name in "ab":
        Path(f"{name}.txt").write_text(name)
        Path(f"{name}.py").write_text(
            f"from agents.protocols.push import Push\nopen('{name}.txt').close()\n"
            "class Mine(Push): pass\n"
        )
        trials[name] = experiment.load("latency", protocols=[f"./{name}.py"], settings=["nodes=4"])
    for name, trial in trials.items():
        with tarfile.open(fileobj=io.BytesIO(job_archive.pack(Job(trial, 1, ())))) as archive:
            sent = {each for each in archive.getnames() if each.startswith("sources/")}
        assert sent == {f"sources/{name}.py", f"sources/{name}.txt"}
