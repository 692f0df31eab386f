"""The verdicts above the table state their units, and print each command once."""

import pytest

from testbed import cli


@pytest.mark.long
def test_a_mean_has_its_unit_and_a_shared_command_appears_once(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    command = "simulate latency --protocol centralized --protocol push --set nodes=8 --repeats 8"
    claims = ["most_sends < push", "core_packets_per_multicast < push", "mean seconds_to_all <= 9"]
    cli.main([*command.split(), "--seed=1", "--no-plots", *(f"--expect={c}" for c in claims)])
    output = capfd.readouterr().out
    assert output.count("--set protocol.push.retention=rounds") == 1, output
    means = [line for line in output.splitlines() if "kept by a mean of" in line]
    assert means and all(line.rstrip().endswith(" s") for line in means), output
