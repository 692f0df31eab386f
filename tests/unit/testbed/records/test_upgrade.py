"""Older formats are converted step by step, and newer ones are rejected."""

import json
from copy import deepcopy
from pathlib import Path

import pytest

import testbed
from testbed.errors import UsageError
from testbed.records import run_directory, upgrade
from testbed.records.schema_checks import RunError
from testbed.summary.verdicts.claim_text import describe_claim
from testbed.verdicts import upgrade as verdict_upgrade
from tests import released

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

PATH = Path("manifest.json")


def edit(path, **fields):
    path.write_text(json.dumps(json.loads(path.read_text()) | fields))


def unpack(version, folder, name):
    """Returns the directory of the first stored result whose path begins with `name`."""
    return next(folder / path for path in released.unpack(version, folder) if path.startswith(name))


def upgrade_run(run, **fields):
    experiment = {"cells": [{"index": 0, "run": {"kind": "dissemination", **run}}]}
    return upgrade.upgrade_document({"format": 2, "experiment": experiment, **fields}, PATH)


def test_a_new_step_applies_after_the_earlier_ones_and_only_to_older_formats(tmp_path, monkeypatch):
    def rename_version(manifest):
        manifest["release"] = manifest.pop("version")  # which the first step has added

    def invert_idle(name, table):
        if name == "batches":
            table["busy"] = ~table["idle"]

    def mark_verdict(row):
        row["summary"] = f"blocked: {row['blocked']}"

    today, old = upgrade.FORMAT, unpack("0.1.0-8815552", tmp_path, "faults")
    steps = [*upgrade.STEPS, upgrade.Step(run=rename_version, table=invert_idle)]
    monkeypatch.setattr(upgrade, "STEPS", steps)
    monkeypatch.setattr(upgrade, "FORMAT", today + 1)
    monkeypatch.setitem(verdict_upgrade.STEPS, today, mark_verdict)
    tables = run_directory.load(old)
    assert (tables.manifest["format"], tables.manifest["release"]) == (today + 1, None)
    assert tables.batches["busy"].all() and run_directory.read_table(old, "batches")["busy"].all()
    for stored_format, summary in (2, "blocked: False"), (today + 1, ""):
        rows = [{"claim": "C1", "verdict": "supported"}]
        document = {"format": stored_format, "verdicts": rows}
        (tmp_path / "verdicts.json").write_text(json.dumps(document))
        assert verdict_upgrade.read_stored_verdicts(tmp_path)[0].summary == summary
    newest = {"format": today + 1, "experiment": {}, "version": "9"}
    assert upgrade.upgrade_document(dict(newest), PATH) == newest


@pytest.mark.parametrize(
    ("version", "name", "file"),
    [
        ("0.3.0", "bounds", "manifest.json"),
        ("0.3.0", "bounds", "verdicts.json"),
        ("0.3.0", "validation/validation", "manifest.json"),
        ("0.9.0", "sweep", "sweep.json"),
    ],
)
def test_a_newer_format_is_rejected_with_the_remedy(version, name, file, tmp_path):
    path = unpack(version, tmp_path, name)
    edit(path / file, format=upgrade.FORMAT + 1)
    with pytest.raises(UsageError, match=rf"{file}: a newer version wrote .* upgrade the testbed"):
        testbed.load(path)


def test_a_damaged_old_manifest_is_named():
    with pytest.raises(RunError, match=r"manifest\.json: damaged"):
        upgrade.upgrade_document({"format": 2, "experiment": {"cells": [3]}}, PATH)


@pytest.mark.thorough
def test_this_version_writes_all_that_the_steps_add(tmp_path):
    settings = {"nodes": 4, "dead_ratio": 0.25, "repeats": 2, "plots": False, "results": tmp_path}
    run = testbed.simulate("latency", **settings)
    sweep = testbed.sweep("latency", over={"fan_out": [1, 2]}, simulate=True, **settings)
    for path in run.run_dir / "manifest.json", sweep.run_dir / "sweep.json":
        written = json.loads(path.read_text())
        assert written["format"] == upgrade.FORMAT
        converted = upgrade.upgrade_document(deepcopy(written) | {"format": 2}, path)
        for cell in converted["experiment"]["cells"] if path.name == "manifest.json" else ():
            assert cell.pop("has_old_core_rule")  # it marks old results, so no new one has it
        assert converted == written


@pytest.mark.parametrize("stored_format", [2, 3])
@pytest.mark.parametrize(("stored", "loaded"), [("crew", "shared"), ("process", "process")])
def test_the_stored_value_crew_becomes_shared(stored_format, stored, loaded):
    (cell,) = upgrade_run({"agents": stored}, format=stored_format)["experiment"]["cells"]
    assert cell["run"]["agents"] == loaded


def test_what_the_first_release_did_not_record_is_none(tmp_path):
    tables = run_directory.load(unpack("0.1.0-8815552", tmp_path, "stream"))
    assert tables.manifest["version"] is None
    assert tables.manifest["has_dry_runs"] is False
    assert tables.batches["core_bytes"].isna().all() and not tables.batches["idle"].any()


def test_opened_files_are_none_if_only_the_sources_were_recorded(tmp_path):
    manifest = run_directory.read_manifest(unpack("0.1.0-2a93817", tmp_path, "churn"))
    assert (manifest["sources"], manifest["opened"], manifest["variables"]) == ({}, None, None)


@pytest.mark.parametrize(("run", "rule"), [({}, 1), ({"max_horizon_rounds": 0}, 2)])
def test_the_settings_of_an_old_cell_tell_its_impairment_rule(run, rule):
    assert upgrade_run(run)["experiment"]["cells"][0]["impairment_rule"] == rule


@pytest.mark.parametrize(
    ("concurrent", "runs", "draws"),
    [
        (2, [[1, 2], [3], [4]], [0, 0, 2]),
        (1, [[1], [2], [3]], [0, 1, 2]),
    ],
)
def test_equal_faults_were_one_draw_unless_each_run_was_alone(concurrent, runs, draws):
    timelines = [
        {"cell": 0, "runs": own, "steps": [{"do": "kill", "nodes": [node]}]}
        for own, node in zip(runs, [5, 5, 6], strict=True)
    ]
    manifest = upgrade_run({"concurrent": concurrent}, timelines=timelines)
    assert [each["draw"] for each in manifest["timelines"]] == draws


@pytest.mark.parametrize(("second", "is_random"), [({"a": 1, "b": 2}, 0), ({"a": 2, "b": 2}, 1)])
def test_an_old_sweep_is_random_unless_its_points_are_a_grid(second, is_random):
    trials = [{"point": {"a": 1, "b": 1}}, {"point": second}]
    plan = {"format": 2, "trials": trials, "command": "testbed sweep --expect 'traffic <= 5'"}
    upgrade.upgrade_document(plan, PATH)
    assert (plan["random"], plan["expect"]) == (is_random, ["traffic <= 5"])


def test_old_verdicts_get_the_fields_that_they_had_only_as_text(tmp_path):
    about = {"metric": "traffic", "law": "O(N)", "hosts": None, "during_spread": False}
    law = {"details": [about], "conditions": {"sizes": [8, 16, 256]}}
    skipped = {"assumption": "no loss", "reasons": ["not run: it assumes no loss, not 5%"]}
    rows = [
        {"claim": "expect", "verdict": "supported", **law},
        {"claim": "C1", "verdict": "not run", **skipped},
        {"claim": "C1", "verdict": "inconclusive", "p": 1, "p_refute": 1, "reasons": ["void"]},
    ]
    (tmp_path / "verdicts.json").write_text(json.dumps({"verdicts": rows}))
    law, skipped, blocked = verdict_upgrade.read_stored_verdicts(tmp_path)
    assert describe_claim(law) == "traffic = O(N), over 8 to 256 hosts"
    assert (skipped.skipped, skipped.assumption_details) == (
        "it assumes no loss, not 5%",
        ", not 5%",
    )
    assert (law.blocked, blocked.blocked) == (False, True)


def test_routers_of_old_networks_with_a_queue_per_path_counted_early():
    networks = upgrade_run({}, boots=[{"whole_paths": True}, {}])["boots"]
    assert [network.get("counted_early") for network in networks] == [True, None]
