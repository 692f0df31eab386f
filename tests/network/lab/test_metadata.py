"""Who gave the command, as a lab's own processes see it."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.long, pytest.mark.network]

NOBODY = 65534
IN_LAB = """
import os
from testbed.emulator import lab
from testbed.records import provenance
print(lab.call(lambda: (os.getuid(), provenance.describe_environment()["machine"]["root"])))
"""


@pytest.mark.parametrize("user", [None, NOBODY], ids=["caller", "plain user"])
def test_a_plain_user_is_not_taken_for_root_in_a_lab(user: int | None) -> None:
    if user is not None and os.getuid() != 0:
        pytest.skip("only root can become another user")
    command = [sys.executable, "-B", "-c", IN_LAB]
    said = subprocess.run(command, user=user, capture_output=True, text=True, check=True).stdout
    assert said.strip() == str((0, user is None and os.getuid() == 0))
