"""`testbed validate` without hosts."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from testbed import claims, cli
from testbed.emulator import abilities, lab
from testbed.errors import LabRefused

pytestmark = pytest.mark.long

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
    assert abilities.obstacle() == REFUSED
    at = ["--results", str(tmp_path)]
    assert cli.main(["validate", "C18", "--quick", "--seed", "1", *at]) == 0
    said = capfd.readouterr()
    assert said.out.startswith("C18 holds in simulation.")
    page = Path(said.out.splitlines()[-1].removeprefix("Report:").strip())
    assert page.name == "report.html" and "C18 holds in simulation" in page.read_text()
    assert said.err.splitlines()[0].endswith(f"so the claims are tested in simulation: {REFUSED}")


def test_hosts_can_be_insisted_on(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["validate", "C18", "--quick", "--hosts", "--results", str(tmp_path)]) == 2
    assert capfd.readouterr().err == f"testbed: {REFUSED}\n"


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_simulations_can_be_asked_for_where_hosts_could_run(tmp_path, capfd, monkeypatch) -> None:
    monkeypatch.setattr(abilities, "obstacle", lambda: None)
    at = ["--results", str(tmp_path)]
    assert cli.main(["validate", "C18", "--quick", "--simulate", "--seed", "1", *at]) == 0
    assert "emulation is unavailable" not in capfd.readouterr().err
    (written,) = tmp_path.glob("validation/2*/verdicts.json")
    assert {row["evidence"] for row in json.loads(written.read_text())["verdicts"]} == {"simulated"}


@pytest.mark.parametrize("other", [["--hosts"], ["--cluster", "2"], ["--remote", "lab"]])
def test_simulations_exclude_options_for_hosts(other, tmp_path, capfd) -> None:
    assert cli.main(["validate", "C18", "--simulate", *other, "--results", str(tmp_path)]) == 2
    assert capfd.readouterr().err.endswith(f"cannot be combined with {other[0]}; remove one\n")


@pytest.mark.parametrize("more", [[], ["--registered"]])
def test_a_validation_without_a_verdict_is_no_success(
    more: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr(claims.load("C4"), "model", lambda engines: [])
    assert cli.main(["validate", "C4", "--quick", "--results", str(tmp_path), *more]) == 4
    assert "no claim got a verdict" in capfd.readouterr().err
