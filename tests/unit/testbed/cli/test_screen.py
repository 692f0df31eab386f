"""The answer of an experiment comes before its claims and plots."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from testbed import experiment
from testbed.cli import main
from testbed.progress import Progress
from testbed.reports.html import run_content
from testbed.runner import simulation
from testbed.runner.remote import dispatch, machines
from testbed.verdicts.upgrade import read_stored_verdicts

pytestmark = pytest.mark.long

SMALL = ["simulate", "latency", "--set", "nodes=8", "--repeats", "2", "--protocol", "push"]

NOTES_IMPORTS = """
import sys
from testbed.__main__ import main

class Spy:
    def find_spec(name, *_):
        if name in ("matplotlib", "testbed.claims.lecture.push_latency", "mininet", "paramiko"):
            print("imports", name, flush=True)

sys.meta_path.insert(0, Spy)
sys.exit(main())
"""


@pytest.mark.thorough
def test_the_answer_is_printed_once_before_plots_and_claims_are_imported(tmp_path):
    command = [sys.executable, "-c", NOTES_IMPORTS, *SMALL, "--results", tmp_path]
    before, _, after = subprocess.check_output(command, text=True).partition("imports ")
    assert before.startswith("Push reached all 8 hosts")
    assert "through the core" in " ".join(before.split())
    assert "plots:" in after
    assert not any(word in after for word in ("Push reached", "mininet", "paramiko"))


@pytest.mark.thorough
def test_details_and_json_include_the_notes_omitted_from_the_screen(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(
        "from agents.protocols.push import Push\n\nclass Mine(Push):\n    pass\n"
    )
    command = [*SMALL, "--protocol", "./mine.py", "--set", "topology=hierarchy", "--seed", "1"]

    def printed(*options: str) -> str:
        assert main([*command, "--no-plots", *options]) == 0
        return capfd.readouterr().out

    assert printed().splitlines()[-3:-1] == [
        "",
        "network: hierarchy, 8 hosts in 4 subnets; core r0; no loss or delay",
    ]
    page, _ = run_content.load_content((tmp_path / "results/latency/latest").resolve())
    assert any(note.startswith("Your protocol mine reaches every host") for note in page.notes)
    for text in (printed("--details"), printed("--json")):
        notes = "7 routers", "groups: 2", "your protocol mine reaches", "sources/: mine.py."
        assert all(each in text for each in notes)


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("options", "is_warned"),
    [
        (["--set", "loss_ratio=0.1"], False),
        (["--set", "loss_ratio=0.1", "--expect", "rounds_to_all <= 50"], True),
        (["--repeats", "9", "--expect", "mean rounds_to_all <= 50"], False),
        (["--repeats", "9", "--expect", "mean traffic <= 50", "--expect", "traffic <= 50"], True),
        (["--repeats", "9"], True),
        (["--set", "run.repeats=9"], True),
    ],
)
def test_an_extension_warns_only_of_repeated_tests(tmp_path, capfd, options, is_warned):
    common = ["--no-plots", "--results", str(tmp_path)]
    assert main([*SMALL, "--seed", "1", *common]) == 0
    main(["simulate", "--extend", "latest", *options, *common])
    assert ("collected in 2 steps" in capfd.readouterr().out) == is_warned
    main(["show", "--details", "--results", str(tmp_path)])
    assert "collected in 2 steps" in capfd.readouterr().out


@pytest.mark.thorough
def test_an_extension_warns_of_the_runs_that_a_variant_adds(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    first = "latency --quick --set nodes=8,16 --protocol topology_aware"
    for arguments in first, "--extend latest --full":
        assert main(["simulate", *arguments.split(), "--seed", "1", "--no-plots"]) == 0
    assert "collected in 2 steps" in capfd.readouterr().out


def test_an_extension_warns_of_the_runs_that_an_edited_file_adds(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    for repeats, options in (3, []), (5, ["--extend", "latest"]):
        (tmp_path / "mine.toml").write_text(f"[grid]\nnodes = [8]\n[run]\nrepeats = {repeats}")
        assert main(["simulate", "mine.toml", "--no-plots", *options]) == 0
    assert "collected in 2 steps" in capfd.readouterr().out


def test_plot_uses_the_newest_result_by_default(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    for loss in ("0,0.1", "0,0.2"):
        assert main([*SMALL, "--set", f"loss_ratio={loss}", "--no-plots"]) == 0
    capfd.readouterr()
    assert main(["plot", "--output", "a.pdf", "--json"]) == 0
    assert str((tmp_path / "results/latency/latest").resolve()) in capfd.readouterr().out
    assert (tmp_path / "a.pdf").read_bytes().startswith(b"%PDF")


@pytest.mark.thorough
def test_a_run_on_another_machine_has_details_too(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    assert main([*SMALL, "--no-plots"]) == 0
    assert "3 routers" not in capfd.readouterr().out
    monkeypatch.setattr(machines, "find", lambda name: name)
    monkeypatch.setattr(dispatch, "run", lambda *_, **__: tmp_path / "results/latency/latest")
    assert main(["remote", "run", "lab1", *SMALL[1:], "--details"]) == 0
    assert "3 routers" in capfd.readouterr().out


@pytest.mark.thorough
@pytest.mark.parametrize(("name", "topology"), [("latency", "hierarchy"), ("core_load", "ring")])
def test_at_most_12_lines_follow_the_table(name, topology, tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "80")
    options = f"--set topology={topology} --set nodes=8,16,32 --repeats 10 --seed 1 --no-plots"
    assert main(["simulate", name, *options.split()]) == 0
    _, first_words, rest = capfd.readouterr().out.partition("\nMeans of ")
    assert first_words and "network: " in rest
    assert len(rest.splitlines()) + 1 <= 12  # with the line on the plots


def test_ctrl_c_after_the_answer_keeps_the_verdicts_on_bounds(tmp_path):
    def interrupt(_):
        raise KeyboardInterrupt

    file = tmp_path / "bound.toml"
    file.write_text(
        '[grid]\nprotocol = ["push"]\nnodes = [8]\n[expect]\nrounds_to_all = { most = 0.1 }\n'
    )
    loaded = experiment.load(str(file), repeats=5)
    with pytest.raises(KeyboardInterrupt):
        simulation.run(loaded, folder=tmp_path, progress=Progress(), seed=1, on_summary=interrupt)
    (row,) = read_stored_verdicts(tmp_path / "bound" / "latest")
    assert row.verdict == "refuted"


@pytest.mark.thorough
def test_plots_are_drawn_even_if_stdout_is_a_closed_pipe(tmp_path):
    read, write = os.pipe()
    os.close(read)
    with open(write, "wb") as pipe:
        command = [sys.executable, "-m", "testbed", *SMALL, "--results", tmp_path]
        subprocess.run(command, stdout=pipe, check=True)
    assert [*tmp_path.glob("latency/latest/plots/*.png")]
