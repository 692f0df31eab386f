"""Mininet loads without setuptools, and loses nothing by that."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import sys
import testbed
print("mininet" in sys.modules)
from mininet.node import OVSSwitch
for OVSSwitch.OVSVersion in ("1.9", "2.17"):
    print(OVSSwitch.isOldOVS())
print(sorted({"distutils", "distutils.version", "setuptools"} & {*sys.modules}))
"""


def test_a_script_imports_mininet_without_distutils():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True)
    assert done.stdout.split() == ["False", "True", "False", "[]"], done.stderr
