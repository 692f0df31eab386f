"""What the doctor says and returns; what it finds on a real kernel is below tests/network."""

from __future__ import annotations

from dataclasses import replace

import pytest

from agents import registry
from testbed import claims
from testbed.cli.commands import doctor
from testbed.cli.commands.doctor import Check
from testbed.emulator import abilities, lab
from testbed.emulator.hosts import self_test
from testbed.emulator.kernel.nft import NftError
from testbed.emulator.lab.init_process import complete_environment
from testbed.emulator.shaping.backend import nondefault_fields, ports
from testbed.errors import TestbedError
from testbed.runner.validation import plans


def check(ok: bool, *, needed: bool) -> Check:
    return Check("nft", "counts", needed, ok, "/usr/sbin/nft" if ok else "missing", "install it")


def test_it_works_when_everything_needed_is_there() -> None:
    assert doctor.has_needed_abilities([check(True, needed=True), check(False, needed=False)])
    assert not doctor.has_needed_abilities([check(True, needed=True), check(False, needed=True)])


def test_the_document_holds_every_check() -> None:
    document = doctor.make_json_document([check(False, needed=True)])
    assert document["ok"] is False
    assert document["checks"][0]["remedy"] == "install it"


def test_a_failed_check_is_shown_with_its_remedy(capsys: pytest.CaptureFixture[str]) -> None:
    doctor.show([check(False, needed=True)])
    shown = capsys.readouterr().out
    assert "nft: missing; install it" in shown
    assert "does not work on this machine" in shown


def test_without_a_lab_the_kernel_is_not_tried(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise AssertionError("the kernel was tried outside a lab")

    monkeypatch.setattr(lab, "problem", lambda: "no user namespaces; sudo sysctl x=1")
    monkeypatch.setattr(lab, "call", refuse)
    checks = doctor.run_checks()
    assert not doctor.has_needed_abilities(checks)
    world = next(each for each in checks if each.name == "private world")
    assert (world.found, world.remedy) == ("no user namespaces", "sudo sysctl x=1")


@pytest.mark.parametrize(
    ("command", "found"),
    [
        ("no-such-command-here", "no-such-command-here is missing"),
        ("false", "exit status 1"),
        ("true", "works"),
    ],
)
def test_a_missing_or_failing_command_is_described_in_its_check(
    command, found, tmp_path, monkeypatch
):
    """Also if PATH has a folder that the user may not search, as after `su`."""
    (tmp_path / "closed").mkdir(0)
    monkeypatch.setenv("PATH", f"{tmp_path}/closed", prepend=":")
    complete_environment()
    check = abilities._run_check(
        "it", "this", lambda: self_test.run_command(command), "mend it", cost="that"
    )
    assert (check.found, check.ok) == (found, found == "works")


@pytest.mark.parametrize(
    ("error", "found", "remedy"),
    [
        (TestbedError("h1: no way; find one"), "h1: no way", "find one"),
        (TestbedError("no way"), "no way", "mend it"),
        (NftError("nftables: refused (in: table x { a; b; })"), None, "mend it"),
        (KeyError("x"), "KeyError: 'x'", "mend it"),
    ],
)
def test_a_trial_error_is_reported_with_its_own_or_the_default_remedy(
    error: Exception, found: str | None, remedy: str
) -> None:
    def trial() -> None:
        raise error

    check = abilities._run_check("it", "this", trial, "mend it", cost="that")
    assert (check.ok, check.found, check.remedy) == (False, found or str(error), remedy)


def needs(variant: str) -> set[str]:
    """The abilities that validating all claims asks of the kernel, beside what every run does."""
    plan = plans.make(sorted(claims.files([])), variant, [], {})
    cells = [cell for step in plan.steps if not step.simulated for cell in step.experiment.cells]
    # One size of each network tells what all of them ask.
    networks = {repr((c.topology, c.parameters, c.loss_ratio)): c for c in cells}.values()
    wanted = [port.impairment for cell in networks for port in ports(cell.graph())]
    impaired = {name for impairment in wanted for name in nondefault_fields(impairment)}
    found = {
        "loss": "loss_ratio" in impaired,
        "delay": bool(impaired - {"loss_ratio"}),
        "faults": any(fault.kind == "loss" for cell in cells for fault in cell.faults),
        "IP multicast": any(registry.load(cell.protocol).protocol.GROUPS for cell in cells),
    }
    return {name for name, asks in found.items() if asks}


@pytest.mark.thorough
def test_a_quick_validation_needs_only_loss_and_a_longer_one_all() -> None:
    assert needs("quick") == {doctor.BY_LOSS}
    assert needs("default") == set(doctor.WHOLE)


def test_the_summary_tells_a_quick_validation_from_a_longer_one() -> None:
    run, delay = check(True, needed=True), replace(check(False, needed=False), name="delay")
    assert "validate works" in doctor.summarize_checks([run])
    assert "validate --quick works" in doctor.summarize_checks([run, delay])
    assert "also needs delay" in doctor.summarize_checks([run, delay])
