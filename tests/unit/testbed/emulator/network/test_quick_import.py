"""Mininet loads without setuptools, and loses nothing by that."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import sys
import testbed.emulator.network
from mininet.node import OVSSwitch
print(sorted({"distutils", "distutils.version", "setuptools"} & {*sys.modules}))
for OVSSwitch.OVSVersion in ("1.9", "2.17"):
    print(OVSSwitch.isOldOVS())
"""


def test_distutils_is_loaded_only_to_compare_versions():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True)
    assert done.stdout.split() == ["[]", "True", "False"], done.stderr
