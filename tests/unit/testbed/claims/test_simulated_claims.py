"""Claims judged on a few simulated runs of their own experiments, made small."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from agents import registry
from testbed import claims, experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation
from testbed.verdicts.verdict import Finding
from tests.run_counts import assert_run_counts

pytestmark = pytest.mark.long

JUDGED = {
    ("deleted_item", "nodes=16", "repeats=2"): {"no certificate": 1.0, "certificates": 0.0},
    ("missed_updates", "nodes=16", "repeats=20", "loss_ratio=0.4"): {
        "mail alone": 1.0,
        "backup": 0.0,
    },
    ("long_distance_link", "repeats=1"): {"long-distance link": 1.0},
    ("meeting_room", "nodes=8", "repeats=3"): {
        "while parted": 1.0,
        "in the end": 1.0,
        "committed": 1.0,
        "every hour": 1.0,
    },
    ("dead_replica", "nodes=8", "repeats=2"): {
        "one order": 1.0,
        "applied": 1.0,
        "dead replica": 1.05,
        "returned replica": 0.0,
    },
    ("flipped_bit", "repeats=2", "horizon_rounds=20"): {
        "no checksum": 1.0,
        "traffic": 0.7,
        "checksum": 0.0,
    },
    ("membership", "protocol=swim,cassandra", "nodes=16,32", "repeats=2", "concurrent=1"): {
        "deaths": 1.0,
        "false alarms": 0.0,
        "swim load": 0.0,
        "cassandra load": 0.6,
    },
    ("radio_flood", "nodes=100", "topology=grid", "copies=0", "p=0.7,0.8,1.0", "repeats=20"): {
        "almost all": 0.9,
        "two humps": 0.1,
        "broadcasts": 0.2,
    },
    ("radio_sleep", "nodes=49", "p=0.75", "q=0.25,0.75", "repeats=10"): {"awake": 0.4},
    ("radio_sleep", "nodes=25", "p=0.0", "q=0.25", "repeats=10"): {"next frame": 1.0},
    ("most_nodes_die", "nodes=32", "repeats=2", "faults.0.nodes=0.5"): {
        "repair": 1.0,
        "one copy": 1.1,
        "tree: repair": 1.0,
    },
}
"""What each part of a claim finds in its experiment, made small."""


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize("asked", JUDGED, ids=lambda asked: asked[0])
def test_simulated_claims_measure_their_expected_values(
    asked: tuple[str, ...], tmp_path: Path
) -> None:
    assert judged(asked, tmp_path) == pytest.approx(JUDGED[asked], abs=0.2)


def test_flooding_in_place_of_a_tree_is_noticed(tmp_path: Path) -> None:
    asked = "most_nodes_die", "nodes=32", "repeats=2", "protocol=hyparview", "faults.0.nodes=0.25"
    assert judged(asked, tmp_path, plumtree="hyparview")["one copy"] > 2.5


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("protocol", "part", "loss", "right", "wrong"),
    [
        ("plumtree", "loss: grafts", 0.1, "Send(node, PlumtreeGraft(*id, 0, self.round)), ", ""),
        ("gossipsub", "loss: gossip", 0.1, "if names:", "if False:"),
    ],
)
def test_an_overlay_without_its_repairs_misses_the_margin_under_loss(
    protocol: str, part: str, loss: float, right: str, wrong: str, tmp_path: Path
) -> None:
    source = registry.load(protocol).path.read_text(encoding="utf-8")
    file = tmp_path / "mute.py"
    file.write_text(re.sub(r"    TYPE = .*\n", "", source.replace(right, wrong)))
    asked = "lossy_overlays", f"loss_ratio={loss}"
    whole = judged((*asked, f"protocol={protocol}"), tmp_path)
    mute = judged((*asked, f"protocol={protocol}"), tmp_path, **{protocol: str(file)})
    assert whole[part] > claims.load("overlays").CLAIM.parts[part].margin.low > mute[part]


def judged(asked: tuple[str, ...], folder: Path, **replacements: str) -> dict[str, float]:
    """What each part of the experiment's claim finds."""
    name, *settings = asked
    files = {old: new for old, new in replacements.items() if new.endswith(".py")}
    replacements |= {old: Path(new).stem for old, new in files.items()}
    loaded = experiment.load(name, settings=settings, replacements=files)
    path = simulation.simulate(loaded, seed=1, folder=folder, progress=Progress())
    (claim,) = loaded.claims
    found: list[Finding] = claims.load(claim).judge([run_directory.load(path)], replacements)
    assert_run_counts(found, [path])
    return {each.part: each.measured.value for each in found if each.measured is not None}
