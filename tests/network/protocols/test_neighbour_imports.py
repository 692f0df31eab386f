"""Emulated agents import the files next to each protocol."""

from pathlib import Path

import pytest

import testbed
from testbed.errors import UsageError
from tests.tiers import further
from tests.unit.testbed.experiment.test_neighbour_modules import write

pytestmark = [pytest.mark.network, pytest.mark.long]


@pytest.mark.parametrize(
    "setting", [{"clock": "skip"}, further({}), further({"agents": "process"})]
)
def test_each_protocol_has_its_own_helper(setting, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    late = {"top": "", "line": "import tuning"}
    files = [write("a/one.py", 1), write("b/two.py", 0, **late)]
    result = testbed.run(
        "latency", protocols=files, nodes=4, repeats=1, rounds=6, plots=False, **setting
    )
    traffic = result.runs.groupby("protocol")["traffic"].max()
    assert traffic["one"] > 0 == traffic["two"]


@pytest.mark.thorough
@pytest.mark.in_lab
def test_a_script_saves_each_protocol_with_its_own_helper(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    with testbed.Network("two_subnets", hosts=4) as net:
        with pytest.raises(UsageError, match="imports numpy"):
            net.start_gossip(write("c/three.py", top="import numpy"))
        for file, copies in ("a/one.py", 1), ("b/two.py", 2):
            gossip = net.start_gossip(write(file, copies), round_s=0.1)
            gossip.measure_spread(1)
            result = gossip.save("own", plots=False)
    for folder, copies in ("a", 1), ("b", 2):
        stored = result.run_dir / "sources" / folder / "kit/sizes.py"
        assert stored.read_text() == f"COPIES = {copies}"
