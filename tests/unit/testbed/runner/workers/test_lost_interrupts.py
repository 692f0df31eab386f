"""Ctrl-C ends the work, also if it arrives while Python runs a finalizer."""

import signal
import sys
import weakref

import pytest

import testbed
from testbed import cli
from testbed.experiment import loader
from testbed.runner.workers import lost_interrupts


def press_ctrl_c_in_a_finalizer(*_, **__):
    garbage = set()
    weakref.finalize(garbage, signal.raise_signal, signal.SIGINT)
    del garbage
    pytest.fail("the work went on")


def test_ctrl_c_in_a_finalizer_ends_a_call(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(loader, "load", press_ctrl_c_in_a_finalizer)
    with pytest.raises(KeyboardInterrupt):
        testbed.simulate("latency", nodes=4, repeats=1)
    assert sys.getprofile() is None


def test_ctrl_c_in_a_finalizer_ends_a_command(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(loader, "load", press_ctrl_c_in_a_finalizer)
    assert cli.main(["simulate", "latency", "--set", "nodes=4", "--repeats", "1"]) == 130


def test_other_errors_of_finalizers_reach_the_previous_hook(monkeypatch):
    lost = []
    monkeypatch.setattr(sys, "unraisablehook", lost.append)
    with lost_interrupts.reraise_lost_interrupts():
        weakref.finalize(set(), int, "no number")
    assert [each.exc_type for each in lost] == [ValueError]
    assert sys.unraisablehook == lost.append
