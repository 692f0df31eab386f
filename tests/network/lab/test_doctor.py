"""The doctor on this machine's own kernel."""

from __future__ import annotations

import json

import pytest

from testbed.cli import main
from testbed.cli.commands import doctor
from testbed.emulator.kernel.nft import Nft, NftError

pytestmark = pytest.mark.network


@pytest.mark.long
def test_the_doctor_prints_one_document_and_its_exit_code_agrees(
    capfd: pytest.CaptureFixture[str],
) -> None:
    status = main(["doctor", "--json"])
    document = json.loads(capfd.readouterr().out)
    assert status == (0 if document["ok"] else 1)
    found = {check["name"]: check for check in document["checks"]}
    assert found["private world"]["ok"]
    assert {"loss", "nft counters", "sch_netem", "IP multicast"} <= set(found)


@pytest.mark.long
def test_exactly_the_failed_checks_have_a_remedy() -> None:
    for check in doctor.run_checks():
        assert bool(check.remedy) != check.ok, check


def test_a_kernel_without_hooks_at_bridge_ports_runs_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    change = Nft.change

    def without_bridges(self: Nft, commands: str) -> None:
        if "table bridge" in commands or "hook egress" in commands:
            raise NftError("nftables: Error: Could not process rule: Operation not supported")
        change(self, commands)

    monkeypatch.setattr(Nft, "change", without_bridges)
    checks = doctor.run_checks()
    assert not doctor.has_needed_abilities(checks)
    missing = {check.name: check for check in checks if check.needed and not check.ok}
    assert set(missing) == {"nft at bridges", "run"}
    assert "CONFIG_NF_TABLES_BRIDGE" in missing["nft at bridges"].remedy
    assert "wsl --update" in missing["nft at bridges"].remedy
    assert "apt-get" not in missing["nft at bridges"].remedy
    assert "emulation;" in missing["run"].cost
