"""The pytest plugin, in a project of its own, and the network that it gives."""

from __future__ import annotations

import os
import re
import runpy
import select
import subprocess
import sys
import time
from pathlib import Path
from xml.etree import ElementTree

import pytest
from mininet.topo import SingleSwitchTopo

import testbed
from testbed.emulator import Topo

pytestmark = [pytest.mark.long, pytest.mark.network]

SUITE = """
import os, subprocess, time, pytest, testbed

@pytest.fixture(scope="module")
def shared():
    print("up", file=open("shared.log", "a"))
    yield
    print("down", file=open("shared.log", "a"))

@pytest.fixture
def own(testbed_lab, shared):
    with testbed.Network("two_subnets", nodes=2) as net:
        yield net
    print("down", file=open("own.log", "a"))

def test_passes(own, tmp_path, record_property):
    record_property("hosts", len(own.hosts))

def test_fails(own):
    subprocess.Popen(["sleep", "86399"], start_new_session=True)
    print("said in the lab")
    assert len(own.hosts) == 3

def test_skips(testbed_lab):
    pytest.skip("not today")

@pytest.mark.xfail(raises=KeyError, strict=True)
def test_is_expected_to_fail(testbed_lab):
    raise KeyError

def test_dies(testbed_lab):
    os._exit(0)

@pytest.mark.timeout(0.5, func_only=True)
def test_hangs(testbed_lab):
    time.sleep(600)

def test_has_a_failing_subtest(testbed_lab, subtests):
    with subtests.test("inner"):
        assert False

def test_asks_too_late(request):
    request.getfixturevalue("start_network")
"""


def run(folder: Path, suite: str, *options: str) -> dict[str, ElementTree.Element]:
    (folder / "test_it.py").write_text(suite)
    (folder / "pytest.ini").touch()
    plugins = ("-p", "pytest_testbed", "-p", "pytest_timeout", "-p", "xdist.plugin")
    command = [sys.executable, "-m", "pytest", *plugins, "--junitxml=out.xml", *options]
    alone = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    subprocess.run(command, cwd=folder, env=alone, capture_output=True)
    cases = ElementTree.parse(folder / "out.xml").iter("testcase")
    return {case.attrib["name"].removeprefix("test_"): case for case in cases}


@pytest.mark.thorough
def test_each_ending_of_a_test_comes_out_of_its_lab_under_xdist(tmp_path: Path) -> None:
    options = ("-n", "1", "-o", "junit_logging=system-out", "-o", "junit_family=xunit1")
    cases = run(tmp_path, SUITE, *options)
    text = {name: ElementTree.tostring(case, "unicode") for name, case in cases.items()}
    for name, tag, words in [
        ("passes", "properties", 'name="hosts" value="2"'),
        ("fails", "failure", "assert len(own.hosts) == 3"),
        ("fails", "system-out", "said in the lab"),
        ("skips", "skipped", "not today"),
        ("is_expected_to_fail", "skipped", "pytest.xfail"),
        ("dies", "failure", "the lab exited with status 0"),
        ("hangs", "failure", "Timeout"),
        ("has_a_failing_subtest", "failure", "assert False"),
        ("asks_too_late", "failure", "name the fixture as an argument"),
    ]:
        assert cases[name].find(tag) is not None, text[name]
        assert words in text[name]
    assert cases["passes"].find("failure") is None
    assert (tmp_path / "shared.log").read_text().split() == ["up", "down"]
    assert (tmp_path / "own.log").read_text().split() == ["down", "down"]
    processes = subprocess.run(["ps", "-eo", "args"], capture_output=True, text=True).stdout
    assert not re.search("^sleep 86399", processes, re.MULTILINE)


TWINS = """
import asyncio, logging, sys, threading, unittest, warnings, pytest

@pytest.fixture
def bad_setup(): raise KeyError
@pytest.fixture
def bad_teardown():
    yield
    raise KeyError
@pytest.fixture(scope="class")
def bad_wide_teardown():
    yield
    raise KeyError

def fail_in_thread():
    thread = threading.Thread(target=lambda: 1 / 0)
    thread.start()
    thread.join()

strict = pytest.mark.filterwarnings("error")

@strict
def test_thread(): fail_in_thread()
def test_thread_warns(): fail_in_thread()
@strict
def test_unraisable(): type("Bad", (), {"__del__": lambda self: 1 / 0})()
@strict
def test_warning(): warnings.warn("old")
def test_check(check): check.equal(1, 2)
@pytest.mark.asyncio
async def test_async_passes(): await asyncio.sleep(0)
@pytest.mark.asyncio
async def test_async_fails(): assert await asyncio.sleep(0)
def test_skip(): pytest.skip("not today")
@pytest.mark.skip
def test_skip_mark(): ...
def test_xfail(request):
    request.applymarker(pytest.mark.xfail)
    assert False
@pytest.mark.xfail(strict=True)
def test_xpass(): ...
def test_output(caplog):
    print("out"), print("err", file=sys.stderr), logging.warning("logged")
    assert not caplog.messages
def test_subtest(subtests):
    with subtests.test(): assert False
def test_setup(bad_setup): ...
def test_teardown(bad_teardown): ...
class TestWide:
    def test_teardown(self, bad_wide_teardown): ...
class TestWideOnDemand:
    def test_teardown(self, request): request.getfixturevalue("bad_wide_teardown")
class TestUnit(unittest.TestCase):
    def test_fails(self): self.fail()
"""


def test_a_test_has_the_same_report_in_a_lab_as_outside(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(TWINS)
    (tmp_path / "pytest.ini").touch()

    def output(fixture: str) -> str:
        options = ["-q", "-rA", "--tb=short", "-o", f"usefixtures={fixture}"]
        command = [sys.executable, "-m", "pytest", *options]
        text = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True).stdout
        return re.sub(r"0x\w+|Thread-\d+| in [\d.]+s.*", "", text)

    outside = output("cache")
    assert "10 failed, 5 passed, 2 skipped, 1 xfailed, 1 warning, 4 errors" in outside
    assert "Captured log call" in outside
    assert output("testbed_lab") == outside


def test_the_plugin_loads_beside_an_old_pytest(monkeypatch) -> None:
    monkeypatch.delattr(pytest, "StashKey")  # new in pytest 7
    monkeypatch.setattr(pytest, "hookimpl", lambda tryfirst: lambda hook: hook)  # no `wrapper`
    assert "testbed_lab" in runpy.run_path(str(Path(__file__).parents[3] / "pytest_testbed.py"))


def test_it_loads_nothing_until_it_is_used_and_skips_with_the_reason(tmp_path: Path) -> None:
    suite = """
import sys
def test_first():
    assert not {"testbed", "agents", "topologies"} & sys.modules.keys()
    from testbed.emulator import lab
    lab.problem = lambda: "no user namespaces"
def test_second(start_network): ...
"""
    cases = run(tmp_path, suite)
    assert list(cases["first"]) == []
    assert cases["second"][0].attrib["message"].endswith("emulated here: no user namespaces")


class Campus(Topo):
    def build(self) -> None:
        core = self.addRouter("r0")
        for name in ("h1", "h2"):
            self.addLink(core, self.addHost(name))


def arrivals(net: testbed.Network, count: int) -> int:
    """Sends datagrams from h1 to h2, and returns how many arrive."""
    sender, arrived = net.socket("h1"), 0
    with net.socket(net["h2"]) as receiver:
        receiver.bind(("", 9000))
        for left in reversed(range(count)):
            sender.sendto(b"x", (net["h2"].IP(), 9000))
            while select.select([receiver], [], [], 0 if left else 0.1)[0]:
                arrived += len(receiver.recv(1))
    return arrived


@pytest.mark.parametrize(
    ("topology", "size", "neighbour"), [("two_subnets", {"nodes": 2}, "r1"), (Campus, {}, "h1")]
)
def test_loss_is_changed_and_the_core_counts(start_network, topology, size, neighbour) -> None:
    net = start_network(topology, loss_ratio=1, **size)
    net.set_loss(0)
    assert arrivals(net, 10) == 10
    net.set_loss(0.3, "h2")
    assert 1400 - 123 < arrivals(net, 2000) < 1400 + 123  # 6 standard deviations
    assert net.forwarded() == net.forwarded("r0", protocol="udp", port=9000) == 2010
    assert net.forwarded(protocol="tcp") == net.forwarded(port=9001) == 0
    net.set_link_loss(1, "r0", neighbour)
    assert (arrivals(net, 10), net.forwarded()) == (0, 2010)


def test_a_topo_without_routers_has_its_loss_and_wrong_arguments_are_named(start_network) -> None:
    net = start_network(SingleSwitchTopo(2), loss_ratio=1, autoStaticArp=True)
    assert arrivals(net, 10) == 0
    net.set_loss(0)
    assert arrivals(net, 10) == 10
    for call, message in [
        (lambda: net.set_loss(30), "give a number from 0 to 1"),
        (lambda: net.set_loss(0.1, "h9"), "unknown node h9"),
        (lambda: net.set_link_loss(0.1, "h1", "h2"), "h1 and h2: there is no such link"),
        (net.forwarded, "no single core router"),
        (lambda: start_network("two_subnet"), "did you mean"),
        (lambda: start_network(Campus, nodes=4), "omit nodes"),
    ]:
        with pytest.raises(testbed.UsageError, match=message):
            call()


def test_a_delay_stays_when_the_loss_changes(start_network) -> None:
    net = start_network("two_subnets", nodes=2, core_delay_ms=10, loss_ratio=1)
    net.set_loss(0)
    sender, receiver = net.socket("h1"), net.socket("h2")
    receiver.bind(("", 9000))
    receiver.settimeout(30)
    began = time.monotonic()
    sender.sendto(b"x", (net["h2"].IP(), 9000))
    assert receiver.recv(1) == b"x"
    assert time.monotonic() - began >= 0.02
