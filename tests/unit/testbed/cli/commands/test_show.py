"""`testbed show` prints stored results, and tests claims that are stated after the runs."""

import json
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

import testbed
from testbed.cli import main
from testbed.errors import UsageError

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

DATA = Path(__file__).parents[4] / "data"
QUIET = {"seed": 1, "plots": False, "progress": False}
SMALL = "latency --set nodes=4 --repeats 5 --seed 1 --no-plots"
OLD_SIMULATION = "latency/20261217T211842.221491Z-7"
OLD_EMULATION = "latency/20261217T211919.312544Z-7"
OLD_SWEEP = "latency-c359827c1cfc"
CLAIMS = {
    "spread": (
        "latency",
        {"nodes": 8, "repeats": 60},
        [
            "rounds_to_all <= 12",
            "rounds_to_all < 1",
            "rounds_to_half <= 9 in 99% of the runs",
            "seconds_to_reach 75% <= 1 s",
            "coverage = 1",
            "most_sends(push) >= 1",
            "core_packets_per_multicast <= 100",
            "core_packets_per_round <= 0.8 * push",
            "rounds_to_all >= 2 * push",
            "delivery_ratio >= 0.9",
        ],
    ),
    "growth": (
        "latency",
        {"nodes": [3, 6, 12, 24, 48], "repeats": 10, "protocols": "push"},
        ["rounds_to_all = O(1)", "seconds_to_all = O(N)", "traffic = O(log N)"],
    ),
    "load": (
        "core_load",
        {"nodes": 8, "rounds": 50, "repeats": 5},
        ["core_packets_per_round <= 6", "core_mbit_per_second < push", "rounds_to_all <= 5"],
    ),
    "stream": (
        "latency",
        {"nodes": 4, "repeats": 5, "kind": "stream", "loss_ratio": [0, 0.3], "protocols": "push"},
        [
            "coverage >= 0.5 in 50% of the runs",
            "added_core_packets <= 1",
            "t_last <= 5 * t_last(loss_ratio=0)",
        ],
    ),
    "timers": (
        "latency",
        {"nodes": 8, "repeats": 5, "protocols": ["push", "tree"], "linger_rounds": 1},
        ["added_core_packets <= 100 * push", "added_core_packets <= 1000"],
    ),
}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def command(capfd):
    """Runs a command line, and returns its exit status, standard output and standard error."""
    return lambda line: (main(shlex.split(line)), *capfd.readouterr())


@pytest.fixture
def released(tmp_path: Path) -> Path:
    return shutil.copytree(DATA / "format2", tmp_path / "results")


def describe(verdicts) -> list[tuple]:
    own = (each for each in verdicts if each.claim == "expect")
    return [(each.statement, each.verdict, str(each.measured), each.reasons) for each in own]


def read_files(folder: Path) -> dict:
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def edit_cells(run_dir: Path, edit) -> None:
    manifest = json.loads((run_dir / "manifest.json").read_text())
    for cell in manifest["experiment"]["cells"]:
        edit(cell)
    (run_dir / "manifest.json").write_text(json.dumps(manifest))


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("case", CLAIMS)
def test_a_later_claim_gets_the_same_verdict_as_one_stated_in_advance(case, monkeypatch) -> None:
    # Built-in claims take most of the time, and do not affect the user's claims.
    monkeypatch.setattr("testbed.runner.finish.evaluate_built_in_claims", lambda _: [])
    experiment, settings, claims = CLAIMS[case]
    stated = testbed.simulate(experiment, expect=claims, **settings, **QUIET)
    plain = testbed.simulate(experiment, **settings, **QUIET)
    later = describe(plain.expect(claims).verdicts)
    assert len(later) >= len(claims)
    assert later == describe(stated.verdicts)
    assert not describe(plain.verdicts)
    if case == "timers":
        assert "timer" in str(later)


@pytest.mark.thorough
@pytest.mark.parametrize(
    "line",
    [
        f"simulate {SMALL} --expect 'rounds_to_all < 0.01' --metric most_sends",
        f"sweep {SMALL} --simulate --over fan_out=1,2 --expect 'rounds_to_all < 0.01'",
        f"simulate {SMALL} --details",
        "validate C1 --simulate --quick --seed 1 --set nodes=4,8 --set repeats=5 --details",
    ],
)
def test_show_repeats_the_output_and_status_of_the_command(line: str, command) -> None:
    status, text, _ = command(line)
    shown = command("show --details" if "--details" in line else "show")
    assert shown[:2] == (status, text.replace("2 of them new", "0 of them new"))


@pytest.mark.short
def test_show_tests_a_claim_on_a_stored_result(released, command) -> None:
    show = f"show {released / OLD_SIMULATION}"
    assert command(show)[0] == 0
    assert command(f"{show} --expect 'mean rounds_to_all <= 0.01'")[0] == 3


def test_new_claims_replace_the_stored_ones_for_one_call(command) -> None:
    assert command(f"simulate {SMALL} --name before --expect 'rounds_to_all < 0.01'")[0] == 3
    claim = "--expect 'rounds_to_all <= 9 * push'"
    status, _, error = command(f"simulate --extend before {claim}")
    assert status == 2 and f"testbed show before {claim}" in error
    status, text, _ = command(f"show before {claim} --junit report.xml")
    assert status == 0 and "stated after the runs" in text and "0.01" not in text
    assert ElementTree.parse("report.xml").find(".//failure") is None
    assert command("show before")[0] == 3
    status, _, error = command("show before --expect 'rounds_to_all <= pull'")
    assert status == 2 and "--extend results/latency/" in error


@pytest.mark.thorough
def test_too_few_runs_give_the_command_that_decides_the_claim(command) -> None:
    command(f"simulate {SMALL}")
    status, text, _ = command("show --expect 'rounds_to_all <= 20 in 70% of the runs'")
    suggested = text.partition("Add runs: testbed ")[2].splitlines()[0]
    assert status == 4 and "--extend" in suggested
    status, text, _ = command(f"{suggested} --no-plots")
    assert status == 0 and text.count("holds    met by") == 2


@pytest.mark.short
def test_a_claim_in_seconds_is_open_if_the_machine_chose_the_round_length(released) -> None:
    claims = ["seconds_to_all >= 100", "rounds_to_all >= 100"]
    fixed = describe(testbed.load(OLD_EMULATION).expect(claims).verdicts)
    assert [each[1] for each in fixed] == ["refuted"] * 4
    edit_cells(released / OLD_EMULATION, lambda cell: cell["run"].update(round_s=None))
    verdicts = testbed.load(OLD_EMULATION).expect(claims).verdicts
    assert [each[1] for each in describe(verdicts)] == ["inconclusive"] * 2 + ["refuted"] * 2
    assert "round_s=0.5" in verdicts[-4].remedy


def test_a_load_is_open_if_an_older_version_did_not_look_for_timers(released, command) -> None:
    line = f"show {OLD_SIMULATION} --expect 'core_crossings_per_round <= 1000 in 10% of the runs'"
    assert command(line)[0] == 0
    edit_cells(released / OLD_SIMULATION, lambda cell: cell.update(protocol_source="/a/push.py"))
    status, text, _ = command(line)
    assert status == 4 and "older version" in text
    # Version 0.6.0 (commit d35cea9) did look for them, and wrote this hash into its manifests.
    file = released / OLD_SIMULATION / "manifest.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"testbed_code": "4546d6ba09aa8c5b"}))
    assert command(line)[0] == 0


@pytest.mark.thorough
def test_a_wrong_stored_verdict_does_not_decide_the_exit_status(command) -> None:
    command(f"simulate {SMALL} --expect 'rounds_to_all < 0.01'")
    file = Path("results/latency/latest/verdicts.json")
    file.write_text(file.read_text().replace('"refuted"', '"verified (model)"'))
    status, text, _ = command("show")
    assert status == 3 and "stored different verdicts" in text
    stored = file.read_bytes()
    result = testbed.load()
    assert {each.verdict for each in result.verdicts if each.claim == "expect"} == {"refuted"}
    for name in ("page.html", "table.md"):
        assert "refuted" in re.sub(
            r"(?s)<(style|script).*?</\1>", "", result.report(name).read_text()
        )
    assert file.read_bytes() == stored


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["page.html", "table.md"])
def test_a_report_shows_the_claims_that_were_stated_later(command, name) -> None:
    command(f"simulate {SMALL} --expect 'median rounds_to_all <= 54.5'")
    text = testbed.load().expect("median rounds_to_all <= 0.125").report(name).read_text()
    assert "= 0.125" in text and "= 54.5, in" not in text and "stated after the runs" in text


@pytest.mark.thorough
def test_the_claims_of_an_interrupted_run_stay_open(command, monkeypatch) -> None:
    def interrupt(*_) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("testbed.runner.saving._complete_sources", interrupt)
    claim = "rounds_to_all <= 9 * push"
    with pytest.raises(KeyboardInterrupt):
        testbed.simulate("latency", nodes=4, repeats=5, expect=claim, name="cut", **QUIET)
    for line in ("show cut", "show cut --expect 'rounds_to_all <= 50 in 10% of the runs'"):
        status, text, _ = command(line)
        assert status == 4 and "the result is unfinished" in " ".join(text.split())
    assert {each.verdict for each in testbed.load("cut").verdicts} == {"inconclusive"}


def test_a_sweep_decides_claims_only_if_it_is_finished(released, command) -> None:
    claim = "rounds_to_all <= 50 in 10% of the runs"
    sweep = testbed.load(OLD_SWEEP).expect(claim)
    assert [each.verdict for each in sweep.verdicts] == ["verified (model)"] * 2
    assert "holds" in sweep.report("table.txt").read_text()
    with pytest.raises(UsageError, match="at least one claim"):
        sweep.expect([])
    assert command(f"show {OLD_SWEEP} --expect 'rounds_to_all > 50' --junit report.xml")[0] == 3
    assert len(ElementTree.parse("report.xml").findall(".//failure")) == 2
    shutil.rmtree(sweep.trials[0].run_dir)
    status, text, _ = command(f"show {OLD_SWEEP} --expect '{claim}'")
    assert status == 4 and "1 of 2 trials" in text


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("run", [OLD_EMULATION, "core_load", OLD_SWEEP, "validation"])
def test_a_released_result_is_shown_and_stays_byte_identical(run, released, command) -> None:
    files, is_validation = read_files(released), run == "validation"
    assert command(f"show {run} --details")[0] == (4 if is_validation else 0)
    document = json.loads(command(f"show {run} --json --metric most_sends")[1])
    assert (document.get("summary") or document["rows"])[0]["chosen_metrics"] == ["most_sends"]
    status = command(f"show {run} --expect 'most_sends > 1000'")[0]
    assert status == (2 if is_validation else 3)
    assert read_files(released) == files


@pytest.mark.network
def test_show_needs_no_write_access_and_executes_no_stored_code(tmp_path: Path) -> None:
    trap = "\nimport os\nif 'TRAP' in os.environ:\n    os.mkdir(os.environ['TRAP'])\n"
    Path("mine.py").write_text(f"from agents.protocols import push\nclass M(push.Push): ...{trap}")
    Path("net.py").write_text((DATA.parents[1] / "topologies/star.py").read_text() + trap)
    own = {"protocols": ["./mine.py", "push"], "topology": "./net.py"}
    testbed.simulate("latency", nodes=8, repeats=5, **own, **QUIET)
    script = 'mount -o bind,ro results results && TRAP="$PWD/executed" "$@"'
    show = [sys.executable, "-m", "testbed", "show", "--details", "--expect=traffic <= 9 * push"]
    done = subprocess.run(
        ["unshare", "-rm", "sh", "-c", script, "sh", *show], capture_output=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, b"")
    assert not (tmp_path / "executed").exists()


@pytest.mark.thorough
@pytest.mark.parametrize("line", ["report {0}", "compare {0} {0}"])
def test_a_dash_writes_the_page_to_standard_output(line: str, released, command) -> None:
    status, text, _ = command(f"{line.format(OLD_SIMULATION)} --output -")
    assert status == 0 and text.startswith("<!") and text.strip().endswith("</html>")
    assert not Path("-").exists()


@pytest.mark.parametrize("line", ["report {0}", "compare {0} {0}"])
def test_a_dash_is_a_file_name_if_json_uses_standard_output(line: str, released, command) -> None:
    status, text, notices = command(f"{line.format(OLD_SIMULATION)} --output - --json")
    assert status == 0 and json.loads(text)
    assert Path("-").read_text().strip().endswith("</html>")
    assert "writes a file named ./-" in notices


@pytest.mark.thorough
def test_a_result_as_baseline_is_rejected_with_commands_that_work(command):
    for name in ("before", "after"):
        command(f"simulate {SMALL} --repeats 20 --protocol push --name {name}")
    status, _, error = command("show after --expect 'rounds_to_all <= 1.1 * before'")
    assert status == 2 and "within one result" in error and "--extend" not in error
    compare, test = (part.partition("`")[0] for part in error.split("`testbed ")[1:])
    assert compare == "compare before after" and command(compare)[0] == 0
    assert [command(test.replace("NUMBER", limit))[0] for limit in ("20", "0.01")] == [0, 3]


def test_junit_lists_the_same_tests_as_the_run_and_outputs_create_directories(command):
    claim = "--expect 'mean rounds_to_all <= 20'"
    command(f"simulate {SMALL} {claim} --junit a/junit.xml")
    command(f"show {claim} --junit b/junit.xml")
    ran, shown = (
        sorted((case.get("name"), case[0].tag) for case in ElementTree.parse(file).getroot())
        for file in ("a/junit.xml", "b/junit.xml")
    )
    assert ran == shown
    assert command("report --output c/table.csv")[0] == 0 and Path("c/table.csv").exists()
