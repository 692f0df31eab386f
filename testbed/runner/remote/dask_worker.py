"""Defines the functions that the workers of a Dask cluster execute. They import this module by its
name.

Each job runs in a process of its own. The reason is that a lab is forked, and a worker has threads.
"""

import io
import json
import platform
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from testbed.emulator import lab
from testbed.records import provenance
from testbed.runner.remote import fork_server
lazy from testbed.emulator.shaping import backend_choice

LAB = "lab"
"""A Dask resource. Each worker has one of it, so it runs one lab at a time."""


def facts(hosts: bool) -> dict[str, Any]:
    """Returns the hash of this worker's code, and an id of its machine. With `hosts`, it adds the
    kernel, Python version and shaping backends, or a `problem` that prevents emulation."""
    values = {
        "code": provenance.code_hash(),
        "machine": Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
    }
    if not hosts:
        return values
    command = [sys.executable, "-m", "testbed.runner.remote.dask_worker"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        return {**values, "problem": result.stderr.strip().splitlines()[-1]}
    return {**values, **json.loads(result.stdout)}


async def give_one_lab(dask_worker: Any) -> None:
    """Gives a worker the Dask resource that limits it to one lab at a time. Dask fills in the
    argument by its name."""
    await dask_worker.set_resources(**{LAB: 1})


def perform(data: bytes) -> dict[str, Any]:
    """Runs a job, given the archive of its folder. Returns the files of its run, or its error."""
    with tempfile.TemporaryDirectory(prefix="gossip-testbed-") as name:
        folder = Path(name)
        with tarfile.open(fileobj=io.BytesIO(data)) as archive:
            archive.extractall(folder)
        status = fork_server.run(folder)
        if not (folder / "ended.json").exists():
            lines = (folder / fork_server.LOG).read_text(errors="replace").strip().splitlines()
            last = lines[-1] if lines else "no output"
            return {"error": f"its process exited with status {status}: {last}"}
        ended: dict[str, Any] = json.loads((folder / "ended.json").read_text())
        if "run" in ended:
            run = Path(ended["run"])
            files = (path for path in run.rglob("*") if path.is_file() and not path.is_symlink())
            ended["files"] = {str(path.relative_to(run)): path.read_bytes() for path in files}
            ended["about"] = json.loads((folder / "about.json").read_text())
        return ended


def describe_machine() -> dict[str, Any]:
    """Returns the kernel, Python version and shaping backends, on which runs on hosts depend. An
    ordinary user can test the backends only in a lab."""
    return {
        "kernel": platform.release(),
        "python": platform.python_version(),
        "backends": lab.call(backend_choice.usable_backends),
    }


if __name__ == "__main__":
    if problem := lab.problem():
        sys.exit(problem)
    print(json.dumps(describe_machine()))
