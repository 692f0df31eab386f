"""Mininet loads without setuptools, and loses nothing by that."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import sys
import testbed.emulator.network
from mininet.node import OVSSwitch
for OVSSwitch.OVSVersion in ("1.9", "2.17"):
    print(OVSSwitch.isOldOVS())
print(sorted({"distutils", "distutils.version", "setuptools"} & {*sys.modules}))
"""


def test_versions_are_compared_without_distutils():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True)
    assert done.stdout.split() == ["True", "False", "[]"], done.stderr
