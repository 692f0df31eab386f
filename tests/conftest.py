"""The plugins and settings of all tests: tiers, workers, and the repetition of late runs."""

from __future__ import annotations

import gc
import os
import signal
from pathlib import Path

import pytest
from hypothesis import settings
from xdist.remote import Producer
from xdist.scheduler import Scheduling

from testbed.__main__ import GC_THRESHOLDS
from testbed.machine import count_processors
from tests import side_by_side
from tests.lateness import Repeats

# The same examples everywhere, and no clock: a busy machine is no counterexample.
settings.register_profile("steady", derandomize=True, deadline=None, print_blob=True)
settings.load_profile("steady")

# The project's own plugin is named for places where the project is not installed.
pytest_plugins = ["pytest_testbed", "tests.tiers", "tests.results_guard"]


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Repeats(config))
    gc.set_threshold(*GC_THRESHOLDS)
    # A shell without job control starts what is in the background with Ctrl-C ignored, nohup with
    # SIGHUP; commands rightly keep to that, and the tests that send these would wait for ever.
    for number, default in ((signal.SIGINT, signal.default_int_handler), (signal.SIGHUP, None)):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, default or signal.SIG_DFL)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if hasattr(config, "workerinput") and side_by_side.only_networks(config.workerinput):
        networks = config.rootpath / side_by_side.FOLDER
        if not (collection_path.is_relative_to(networks) or collection_path in networks.parents):
            return True
    return None


def pytest_collection_finish() -> None:
    gc.freeze()  # each full collection would look at all libraries and tests again


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """A worker gives way from its first test without a network on. Otherwise those that began with
    networks would leave the other workers no time at all."""
    if hasattr(item.config, "workerinput") and not item.nodeid.startswith(side_by_side.FOLDER):
        os.nice(max(0, side_by_side.choose_niceness(item.config.option.tier) - os.nice(0)))


def pytest_sessionfinish(session: pytest.Session) -> None:
    """execnet sends SIGINT to a worker that has not exited 5 s after the session. On a busy
    machine, that would end its last garbage collection with a traceback."""
    if hasattr(session.config, "workerinput"):
        signal.signal(signal.SIGINT, signal.SIG_IGN)


def pytest_xdist_auto_num_workers() -> int:
    return side_by_side.NETWORKS + min(count_processors(), side_by_side.MAX_OTHERS)


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> Scheduling | None:
    return side_by_side.SideBySide(config, log) if config.getoption("dist") == "load" else None
