"""`testbed validate` where hosts cannot be emulated."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import cli
from testbed.cli.commands import doctor
from testbed.emulator import lab
from testbed.errors import LabRefused

REFUSED = "the kernel refuses namespaces; start the container with --privileged"


@pytest.fixture(autouse=True)
def container(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object, **__: object) -> int:
        raise LabRefused(REFUSED)

    monkeypatch.setattr(lab, "problem", lambda: REFUSED)
    monkeypatch.setattr(lab, "run", refuse)


def test_simulations_judge_and_one_line_names_the_remedy(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    assert doctor.obstacle() == REFUSED
    at = ["--results", str(tmp_path)]
    assert cli.main(["validate", "C18", "--quick", "--seed", "1", *at]) == 0
    said = capfd.readouterr()
    assert "verified (model)" in said.out
    assert said.err.splitlines()[0].endswith(f"so simulations judge the claims: {REFUSED}")


def test_hosts_can_be_insisted_on(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["validate", "C18", "--quick", "--hosts", "--results", str(tmp_path)]) == 2
    assert capfd.readouterr().err == f"testbed: {REFUSED}\n"
