"""Results that cannot fit into memory are rejected before the first run."""

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.progress import Progress
from testbed.runner import emulation, saving, simulation

HUGE = 10**10


@pytest.mark.parametrize(
    ("runner", "options", "name", "setting"),
    [
        (emulation, {}, "latency", "repeats"),
        (emulation, {}, "core_load", "rounds"),
        (simulation, {}, "latency", "repeats"),
        (simulation, {"engine": "rounds"}, "latency", "repeats"),
        (simulation, {"engine": "counts"}, "latency", "repeats"),
    ],
)
def test_the_setting_that_is_too_large_is_named(
    tmp_path, monkeypatch, runner, options, name, setting
):
    monkeypatch.setattr(saving, "begin_run", lambda *_, **__: pytest.fail("the runs began"))
    settings = ["nodes=16", "timing=sync", f"{setting}={HUGE}"]
    loaded = experiment.load(name, settings=settings, protocols=["push"])
    with pytest.raises(UsageError, match=f"^{setting} = {HUGE} needs .*; lower {setting} to"):
        runner.run(loaded, folder=tmp_path, progress=Progress(), **options)
