"""A run directory repeats its result without the user's files, and can be extended."""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed.errors import UsageError
from testbed.records import run_directory
from testbed.records._repeat_command import repeat_command

PUSH = (Path(testbed.__file__).parents[1] / "agents/protocols/push.py").read_text()
NETWORK = "source,target,loss_ratio\ntop,west,0.2\ntop,east,0\n"
SMALL = {"nodes": 8, "protocols": "push", "seed": 3, "plots": False, "progress": False}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    (work := tmp_path / "work").mkdir()
    monkeypatch.chdir(work)
    return work


def simulate(name="latency", **more):
    return run_directory.load(testbed.simulate(name, **{**SMALL, **more}).run_dir)


def extend(name="latency", **more):
    return simulate(name, extend="latest", seed=None, **more)


def repeat_elsewhere(folder):
    """Moves the newest run away, deletes all else, and runs its command in an empty folder."""
    moved = folder.with_name("moved run")
    shutil.move(run_directory.find("latest", Path("results")), moved)
    (empty := folder.with_name("empty")).mkdir()
    os.chdir(empty)
    shutil.rmtree(folder)
    command = repeat_command(json.loads((moved / "manifest.json").read_text()), moved)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    quick = command.replace(" && ", " --no-plots && ") + " --no-plots"
    subprocess.run(quick, shell=True, check=True, env={**os.environ, "PATH": path})
    return run_directory.load(run_directory.find("latest", Path("results")))


def assert_same_runs(one, other):
    for name in ("runs", "events", "deliveries", "batches", "routers"):
        pd.testing.assert_frame_equal(getattr(one, name), getattr(other, name))


def times_by_seed(tables):
    last = tables.deliveries.groupby("run")["time_ns"].max()
    return dict(zip(tables.runs["seed"], last[tables.runs["run"]], strict=True))


def test_the_command_names_the_copy_of_the_network_and_the_seed():
    Path("campus.csv").write_text(NETWORK)
    result = testbed.simulate(
        "latency", **{**SMALL, "seed": None}, topology="./campus.csv", repeats=1
    )
    manifest = run_directory.load(result.run_dir).manifest
    copy = result.run_dir.absolute() / "sources/campus.csv"
    words = shlex.split(manifest["command"])
    assert copy.read_text() == NETWORK and any(str(copy) in word for word in words)
    assert words[-2:] == ["--seed", str(manifest["seed"])]


@pytest.mark.long
def test_a_moved_directory_repeats_its_extended_result_without_the_users_files(folder):
    for name, text in {
        "nets/campus.py": "from mininet.topo import Topo\nfrom shape import HOSTS\n"
        "class Campus(Topo):\n    def build(self):\n        switch = self.addSwitch('s1')\n"
        "        for n in range(HOSTS):\n            self.addLink(self.addHost(f'h{n}'), switch)\n",
        "nets/shape.py": "HOSTS = 6\n",
        "nets/diary.txt": "not for others",
        "weather/storm.csv": "time_s,link,loss_ratio\n0,access,0.3\n",
        "mine.py": PUSH,
        "study/mine.toml": '[grid]\ntopology = "../nets/campus.py"\n'
        f'protocol = "{folder}/mine.py"\n'
        'nodes = 6\n[[faults]]\nkind = "weather"\nat_s = 0\nprofile = "../weather/storm.csv"\n',
    }.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    given = {"nodes": 6, "protocols": ()}
    simulate("study/mine.toml", repeats=2, **given)
    whole = extend("study/mine.toml", repeats=3, **given)
    assert {*whole.manifest["sources"]} == {
        "campus.py",
        "shape.py",
        "storm.csv",
        "mine.py",
        "mine.toml",
    }
    assert_same_runs(repeat_elsewhere(folder), whole)


@pytest.mark.long
def test_more_repeats_give_the_runs_of_a_longer_experiment():
    first = simulate(repeats=3, loss_ratio=0.3)
    whole = extend(repeats=5)
    assert times_by_seed(whole) == times_by_seed(simulate(repeats=5, loss_ratio=0.3))
    assert [*whole.runs["run"]] == [1, 2, 3, 4, 5] and whole.health["runs"] == 5
    assert [*whole.batches["first_run"]] == [1, 2, 3, 4, 5] and whole.batches["batch"].is_unique
    assert times_by_seed(first).items() <= times_by_seed(whole).items()
    assert whole.manifest["experiment"]["cells"][0]["run"]["repeats"] == 5


@pytest.mark.long
def test_a_new_size_stands_in_its_series_and_no_two_runs_share_a_seed():
    both = {"protocols": ["push", "pull"]}
    simulate(repeats=2, nodes=[4, 16], **both)
    extend(nodes=8, **both)
    whole = extend(repeats=3, **both)
    cells = [(cell["protocol"], cell["nodes"]) for cell in whole.manifest["experiment"]["cells"]]
    assert cells == [(name, nodes) for name in ("push", "pull") for nodes in (4, 8, 16)]
    rows = whole.runs[["cell", "protocol", "nodes"]].value_counts()
    assert dict(rows) == {(index, *cell): 3 for index, cell in enumerate(cells)}
    assert whole.runs["seed"].is_unique


@pytest.mark.long
def test_a_saturated_run_grows_by_rounds_and_warns_of_the_second_look():
    simulate("core_load", rounds=40)
    result = testbed.simulate("core_load", **SMALL, extend="latest", rounds=200)
    batches = run_directory.load(result.run_dir).batches
    assert (batches["rounds"] * batches["runs"]).sum() == pytest.approx(200, rel=0.1)
    assert result.runs["core_packets_per_round"].mean() == pytest.approx(64 / 7, rel=0.1)
    assert "up to 10%" in " ".join(result.notes)


@pytest.mark.parametrize(
    ("change", "named"),
    [
        ({"repeats": 2}, "it has all these runs already"),
        ({"loss_ratio": 0.5}, "loss_ratio was 0.0 and is 0.5"),
        ({"nodes": 16, "fan_out": 3}, "fan_out was 2 and is 3"),
        ({"protocols": "pull"}, "protocol was push and is pull"),
        ({"repeats": 3, "seed": 4}, "this run has the seed 3"),
        ({"repeats": 3, "engine": "rounds"}, "the engine rounds"),
    ],
)
def test_changed_conditions_are_refused_by_name(change, named):
    simulate(repeats=2)
    with pytest.raises(UsageError, match=named):
        simulate(extend="latest", **change)


@pytest.mark.parametrize(
    ("name", "text", "key"), [("mine.py", PUSH, "protocols"), ("campus.csv", NETWORK, "topology")]
)
def test_an_edited_file_is_refused_by_name(name, text, key):
    Path(name).write_text(text)
    simulate(repeats=1, **{key: f"./{name}"})
    Path(name).write_text(f"{text}\n")
    with pytest.raises(UsageError, match=f"{name} has changed"):
        extend(repeats=2, **{key: f"./{name}"})


@pytest.mark.parametrize(("stored", "typed"), [("push", "./push.py"), ("./push.py", "push")])
def test_other_code_under_the_same_name_is_refused(stored, typed):
    Path("push.py").write_text(PUSH)
    simulate(repeats=1, protocols=stored)
    with pytest.raises(UsageError, match=f"the code of push was {stored} and is {typed};"):
        extend(repeats=2, protocols=typed)


@pytest.mark.long
def test_an_extension_imports_the_stored_copy_of_a_protocols_module():
    Path("helper.py").write_text("")
    Path("mine.py").write_text(f"{PUSH}\nimport helper\n")
    command = [str(Path(sys.executable).with_name("testbed")), "simulate", "--no-plots"]
    first = ["latency", "--protocol", "./mine.py", "--set", "nodes=4", "--repeats", "1"]
    subprocess.run([*command, *first], check=True, env={**os.environ, "PYTHONPATH": "."})
    Path("helper.py").unlink()
    subprocess.run([*command, "--extend", "latest", "--repeats", "2"], check=True)
    whole = run_directory.load(run_directory.find("latest", Path("results")))
    assert len(whole.runs) == 2 and "helper.py" in whole.manifest["sources"]


@pytest.mark.long
def test_the_command_of_a_sweep_needs_only_its_folder(folder):
    Path("campus.csv").write_text(NETWORK)
    given = "latency --simulate --over nodes=4,6 --set=topology=./campus.csv --repeats 2 --no-plots"
    executable = str(Path(sys.executable).with_name("testbed"))
    subprocess.run([executable, "sweep", *given.split(), "--results", "mine"], check=True)
    (document,) = Path("mine").glob("sweeps/*/sweep.json")
    Path("campus.csv").unlink()
    subprocess.run(
        [executable, *shlex.split(json.loads(document.read_text())["command"])[1:]], check=True
    )
    first, second = (
        [
            times_by_seed(run_directory.load(path))
            for _, path in run_directory.trials(each.parent)[1]
        ]
        for each in (document, *Path("results").glob("sweeps/*/sweep.json"))
    )
    assert first == second and len(first) == 2
