"""A copy of a protocol, with other message numbers, is measured as the protocol itself."""

import re
from pathlib import Path

import pandas as pd
import pytest

import agents
from testbed import experiment
from testbed.analysis import metrics
from testbed.progress import Progress
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.runner.manifest_entries import describe_message_types

pytestmark = pytest.mark.long

AGENTS = Path(agents.__file__).parent
INSIDE = {"tree": ("tree_messages", "tree_acks", "tree_naks")}
"""Parts that name the messages of a protocol, so that a copy has them in its own file."""
SMALL = {
    "tree": ("interior_node_dies", "nodes=8", "repeats=1"),
    "srm": ("nak_implosion", "nodes=6", "messages=21", "repeats=1", "concurrent=1"),
    "rmtp": ("rmtp_status", "nodes=8", "messages=8", "repeats=1", "concurrent=1"),
}


def copied(name: str, folder: Path) -> str:
    """Writes the file of a protocol that is the same but for its name and the numbers."""
    files = [*(f"parts/{part}.py" for part in INSIDE.get(name, ())), f"protocols/{name}.py"]
    code = "\n".join((AGENTS / file).read_text() for file in files)
    code = re.sub(
        r"from __future__ .*|from agents\.parts\.tree_(messages|acks|naks) import (\([^)]*\)|.*)",
        "",
        code,
    )
    code = re.sub(r"TYPE = (0x..)", lambda found: f"TYPE = {int(found[1], 16) + 0x70}", code)
    path = folder / f"copy_of_{name}.py"
    path.write_text("from __future__ import annotations\n" + code)
    return str(path)


def measured(name: str, settings: tuple[str, ...], replacements: dict[str, str]) -> pd.DataFrame:
    loaded = experiment.load(name, settings=settings, replacements=replacements)
    run = simulation.EventSimulation(loaded, 1, Progress())
    run.run()
    manifest = {"experiment": loaded.manifest(), **describe_message_types(loaded)}
    return metrics.per_run(RunTables(manifest=manifest, health={}, **run.tables()))


@pytest.mark.thorough
@pytest.mark.parametrize("protocol", SMALL)
def test_a_copy_has_the_metrics_of_the_protocol(protocol: str, tmp_path: Path) -> None:
    name, *settings = SMALL[protocol]
    own = measured(name, tuple(settings), {})
    copy = measured(name, tuple(settings), {protocol: copied(protocol, tmp_path)})
    assert f"copy_of_{protocol}" in set(copy["protocol"])
    pd.testing.assert_frame_equal(own.drop(columns="protocol"), copy.drop(columns="protocol"))
    assert own.notna().any()[["status_per_message" if protocol == "rmtp" else "t_last"]].all()


def test_a_replacement_runs_even_if_a_setting_names_the_protocol(tmp_path: Path) -> None:
    mine = copied("push", tmp_path)
    loaded = experiment.load("latency", settings=["protocol=push"], replacements={"push": mine})
    assert {cell.protocol_source for cell in loaded.cells} == {mine}
    assert loaded.cells[0].options["retention"] == "forever"  # as the experiment asks of push
