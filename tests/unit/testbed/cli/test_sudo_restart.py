"""`validate --sudo` starts again as root only where AppArmor is in the way."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from testbed.cli import sudo_restart
from testbed.cli.commands.validate import validate
from testbed.emulator import lab
from testbed.emulator.lab.refusals import APPARMOR


@pytest.mark.parametrize(
    "problem, sudo, restarts",
    [
        (f"no private namespaces: {APPARMOR}", "exit 0", True),
        (f"no private namespaces: {APPARMOR}", "exit 1", False),
        (f"no private namespaces: {APPARMOR}", None, False),
        ("a seccomp filter forbids unshare", "exit 0", False),
        (None, "exit 0", False),
    ],
)
def test_sudo_is_used_only_if_it_helps(
    problem: str | None,
    sudo: str | None,
    restarts: bool,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    if sudo:
        (tmp_path / "sudo").write_text(f"#!/bin/sh\n{sudo}\n")
        (tmp_path / "sudo").chmod(0o755)
    started: list[str] = []
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("TESTBED_NFT_FAMILY", "netdev")
    monkeypatch.setattr(sys, "argv", ["testbed", "validate", "--sudo"])
    monkeypatch.setattr(lab, "problem", lambda: problem)
    monkeypatch.setattr(os, "execvp", lambda _, words: started.extend(words))
    sudo_restart.restart_if_apparmor_refuses()
    assert bool(started) == restarts
    if restarts:
        assert started[-3:] == ["testbed", "validate", "--sudo"]
        assert "TESTBED_NFT_FAMILY=netdev" in started
        assert "with sudo" in capsys.readouterr().err


def test_the_command_restarts_before_it_runs_anything(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sudo_restart, "restart_if_apparmor_refuses", lambda: sys.exit(42))
    assert CliRunner().invoke(validate, ["C11", "--quick", "--sudo"]).exit_code == 42
