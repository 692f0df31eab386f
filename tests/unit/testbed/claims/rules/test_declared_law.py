"""A claim that assumes no law of targets is checked by the law that its protocol declares."""

from dataclasses import replace

import pytest

from agents.protocols.push import Push
from testbed import claims, experiment
from testbed.claims.lecture import uniform_core_load
from testbed.claims.rules import target_check
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation


@pytest.mark.long
@pytest.mark.parametrize("uniform", [True, False])
def test_the_target_check_verifies_the_declared_law_of_a_protocol(tmp_path, monkeypatch, uniform):
    parts = {**uniform_core_load.CLAIM.parts, target_check.CHECK: target_check.PART}
    monkeypatch.setattr(uniform_core_load, "CLAIM", replace(uniform_core_load.CLAIM, parts=parts))
    if not uniform:
        monkeypatch.setattr(Push, "draw", lambda self: [(self.view.me + 1) % 16] * 2)
    loaded = experiment.load("core_load", settings=("protocol=push", "nodes=16", "rounds=60"))
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    (check,) = (row for row in claims.judge(["C11"], [run_directory.load(path)]) if row.check)
    assert check.verdict == ("verified (model)" if uniform else "inconclusive")
