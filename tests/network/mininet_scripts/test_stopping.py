"""`stop` lets the processes of `popen` write their files, and leaves none behind."""

from __future__ import annotations

import signal
from pathlib import Path
from typing import Any

import pytest

from testbed.emulator.kernel import _process_exit
from testbed.emulator.network import Network, _stopping
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def start(host: Any, script: str) -> Any:
    process = host.popen(["sh", "-c", script])
    assert process.stdout.readline() == b"ready\n"
    return process


@pytest.mark.parametrize("how", ["leader", "child", "suspended"])
def test_a_process_may_write_its_file(how: str, tmp_path: Path) -> None:
    on_sigterm = f"sleep 0.1; echo all >{tmp_path}/file; exit"
    script = f"trap '{on_sigterm}' TERM; echo ready; while :; do sleep 0.01; done"
    with pytest.MonkeyPatch.context() as patch, Network(two_subnets.build(2)) as net:
        patch.setattr(_stopping, "GRACE_S", 600)  # a process that exits must not use it up
        process = start(net["h1"], f"({script}) & wait" if how == "child" else script)
        if how == "suspended":
            process.send_signal(signal.SIGSTOP)
    assert (tmp_path / "file").read_text() == "all\n"


def test_processes_that_ignore_sigterm_are_killed_after_one_grace_period() -> None:
    periods = []

    class CountedTimeout(_process_exit.ExitTimeout):
        def __init__(self, pids: Any, limit_s: float) -> None:
            super().__init__(pids, limit_s)
            periods.append(len(pids))

    with pytest.MonkeyPatch.context() as patch, Network(two_subnets.build(2)) as net:
        patch.setattr(_process_exit, "ExitTimeout", CountedTimeout)
        stubborn = "trap '' TERM; echo ready; sleep 600"
        leader = start(net["h1"], stubborn)
        parent = start(net["r0"], f"({stubborn}) & wait")
    assert (leader.returncode, parent.returncode) == (-signal.SIGKILL, -signal.SIGTERM)
    assert _process_exit.list_group(leader.pid) == _process_exit.list_group(parent.pid) == []
    assert [count for count in periods if count] == [2]
