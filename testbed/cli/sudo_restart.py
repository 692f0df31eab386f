"""Restarts the command as root if AppArmor denies namespaces to unprivileged users."""

import os
import shutil
import subprocess
import sys

from testbed import sudo_command
from testbed.cli.exits import say
from testbed.emulator import lab
from testbed.emulator.lab import refusals


def restart_if_apparmor_refuses() -> None:
    """Replaces this process by the same command under sudo. It returns if sudo would not help, is
    missing or refuses. Results belong to the caller, as after any command under sudo."""
    if refusals.APPARMOR not in (lab.problem() or "") or not shutil.which("sudo"):
        return
    say("AppArmor denies network namespaces to unprivileged users here; trying with sudo", 0)
    # A wrong password must not end the command, so sudo asks for it first.
    if subprocess.run(["sudo", "env", "true"], check=False).returncode:
        return
    kept = sudo_command.list_kept_variables()
    kept += [f"{name}={os.environ[name]}" for name in ("NO_COLOR", "COLUMNS") if name in os.environ]
    command = [sys.executable, "-P", "-m", "testbed", *sys.argv[1:]]
    os.execvp("sudo", ["sudo", "env", *kept, *command])
