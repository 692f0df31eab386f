"""A run directory repeats its result without the user's files, and can be extended."""

import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import tasks
from testbed.runner.stored.command_inputs import find_copies

PUSH = (Path(testbed.__file__).parents[1] / "agents/protocols/push.py").read_text()
NETWORK = "source,target,loss_ratio\ntop,west,0.2\ntop,east,0\n"
SCRIPT = """
from configparser import ConfigParser
from pathlib import Path
from topologies.graph import Router, topology

SERVER = ["openssl", "s_server", "-key", "server.key"]
config = ConfigParser()
config.read(Path(__file__).with_name("net.ini"))

@topology
def build():
    count = config.getint("net", "subnets", fallback=2)
    edges = [Router(f"r{n + 1}", 1, "r0") for n in range(count)]
    return [Router("r0", 0, None), *edges], edges
"""
TUNED = """
import os
from pathlib import Path
from agents.protocols.push import Push

def read(path):
    return int(Path(path).read_text()) if os.path.exists(path) else 2

AT_IMPORT = read("data/keep.txt")

class Tuned(Push):
    def draw(self):
        kept = read(Path(__file__).with_name("late.txt")) if self.view.me % 2 else AT_IMPORT
        return super().draw()[:kept]
"""
STUDY = {"nets/net.py": SCRIPT, "nets/net.ini": "[net]\nsubnets = 4", "nets/server.key": "MARKER"}
STUDY |= {"code/tuned.py": TUNED, "code/late.txt": "1", "data/keep.txt": "1"}
OWN = {"topology": "./nets/net.py", "protocols": "./code/tuned.py", "repeats": 2}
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


def move_away(folder):
    """Moves the newest run away, deletes all else, and enters the run."""
    moved = folder.with_name("moved run")
    shutil.move(run_directory.find("latest", Path("results")), moved)
    os.chdir(moved)
    shutil.rmtree(folder)


def give_command(run_dir="."):
    """Runs the stored command in a shell."""
    command = json.loads(Path(run_dir, "manifest.json").read_text())["command"]
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    quick = command.replace(" && ", " --no-plots && ") + " --no-plots"
    subprocess.run(quick, shell=True, check=True, env={**os.environ, "PATH": path})
    return run_directory.load(run_directory.find("latest", Path("results")))


def repeat(run_dir="."):
    """Gives the stored command's arguments in this process."""
    manifest = json.loads(Path(run_dir, "manifest.json").read_text())
    arguments = json.loads(json.dumps(manifest["arguments"][0]).replace("{sources}", "./sources"))
    options = {"resume": False, "engine": "event", "plots": False, "results": Path("results")}
    with tasks.simulate(seed=manifest["seed"], **options, **arguments) as task:
        return run_directory.load(task.work(Progress()).run_dir)


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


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
    assert copy.read_text() == NETWORK and any("./sources/campus.csv" in word for word in words)
    assert (
        os.getcwd() not in manifest["command"] and "Copied to sources/: campus.csv." in result.notes
    )
    assert words[-2:] == ["--seed", str(manifest["seed"])]


@pytest.mark.thorough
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
    move_away(folder)
    assert_same_runs(give_command(), whole)


@pytest.mark.long
def test_more_repeats_give_the_runs_of_a_longer_experiment():
    first = simulate(repeats=3, loss_ratio=0.3)
    whole = extend(repeats=5)
    assert times_by_seed(whole) == times_by_seed(simulate(repeats=5, loss_ratio=0.3))
    assert [*whole.runs["run"]] == [1, 2, 3, 4, 5] and whole.health["runs"] == 5
    assert [*whole.batches["first_run"]] == [1, 2, 3, 4, 5] and whole.batches["batch"].is_unique
    assert times_by_seed(first).items() <= times_by_seed(whole).items()
    assert whole.manifest["experiment"]["cells"][0]["run"]["repeats"] == 5


@pytest.mark.thorough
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


@pytest.mark.thorough
def test_a_saturated_run_grows_by_rounds_and_warns_of_the_second_look():
    simulate("core_load", rounds=40)
    result = testbed.simulate("core_load", **SMALL, extend="latest", rounds=200)
    batches = run_directory.load(result.run_dir).batches
    assert (batches["rounds"] * batches["runs"]).sum() == pytest.approx(200, rel=0.1)
    assert result.runs["core_packets_per_round"].mean() == pytest.approx(64 / 7, rel=0.1)
    assert "up to 10%" in " ".join(result.notes)


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "named"),
    [
        ({"repeats": 2}, "it already contains all these runs"),
        ({"expect": "traffic <= 2 * pull"}, r"testbed.load\('latest'\).expect"),
        ({"check_ms": 5}, "check_ms was 0.0 and is now 5.0, .* with testbed.compare"),
        ({"loss_ratio": 0.5, "check_ms": 5}, "check_ms was 0.0 and is now 5.0"),
        ({"name": "core_load"}, "the experiment was latency and is now core_load"),
        ({"repeats": 3, "seed": 4}, "this run has the seed 3"),
        ({"repeats": 3, "engine": "rounds"}, "the rounds engine"),
    ],
)
def test_changed_conditions_are_refused_by_name(change, named):
    simulate(repeats=2)
    with pytest.raises(UsageError, match=named):
        simulate(extend="latest", **change)


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "text", "key"), [("mine.py", PUSH, "protocols"), ("campus.csv", NETWORK, "topology")]
)
def test_an_edited_file_is_refused_by_name(name, text, key):
    Path(name).write_text(text)
    simulate(repeats=1, **{key: f"./{name}"})
    Path(name).write_text(f"{text}\n")
    with pytest.raises(UsageError, match=f"{name} has changed .* with testbed.compare"):
        extend(repeats=2, **{key: f"./{name}"})


@pytest.mark.long
@pytest.mark.parametrize(("stored", "typed"), [("push", "./push.py"), ("./push.py", "push")])
def test_other_code_under_the_same_name_is_refused(stored, typed):
    Path("push.py").write_text(PUSH)
    simulate(repeats=1, protocols=stored)
    with pytest.raises(UsageError, match=f"the code of push was {stored} and is now {typed};"):
        extend(repeats=2, protocols=typed)


@pytest.mark.thorough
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


@pytest.mark.thorough
def test_the_command_of_a_sweep_needs_only_its_folder(folder):
    Path("campus.csv").write_text(NETWORK)
    given = "latency --simulate --over nodes=4,6 --set=topology=./campus.csv --repeats 2 --no-plots"
    executable = str(Path(sys.executable).with_name("testbed"))
    subprocess.run([executable, "sweep", *given.split(), "--results", "mine"], check=True)
    (document,) = Path("mine").glob("sweeps/*/sweep.json")
    Path("campus.csv").unlink()
    words = shlex.split(json.loads(document.read_text())["command"])[1:]
    again = [executable, *words, "--results", folder / "results"]
    subprocess.run(again, check=True, cwd=document.parent)
    first, second = (
        [
            times_by_seed(run_directory.load(path))
            for _, path in run_directory.read_trials(each.parent)[1]
        ]
        for each in (document, *Path("results").glob("sweeps/*/sweep.json"))
    )
    assert first == second and len(first) == 2


@pytest.mark.thorough
@pytest.mark.long
def test_the_repeat_of_a_sweep_refuses_another_network(monkeypatch):
    write({"net.py": "import os" + SCRIPT.replace("=2", "=int(os.environ['SUBNETS'])")})
    given = "sweep latency --simulate --protocol push --over nodes=8 --repeats 1 --no-plots"
    command = [str(Path(sys.executable).with_name("testbed")), *given.split(), "--set"]
    monkeypatch.setenv("SUBNETS", "2")
    subprocess.run([*command, "topology=./net.py"], check=True)
    (stored,) = Path("results/sweeps").glob("latency-*")
    monkeypatch.setenv("SUBNETS", "4")
    again = subprocess.run(
        [*command, "topology=./sources/net.py"], cwd=stored, capture_output=True, text=True
    )
    assert again.returncode == 2 and "the network net has changed" in again.stderr


@pytest.mark.long
def test_a_result_keeps_the_files_that_its_code_opened_and_repeats_from_them(folder):
    write(STUDY)
    first = simulate(**OWN)
    kept = {"net.py", "net.ini", "code/tuned.py", "code/late.txt", "data/keep.txt"}
    assert {*first.manifest["sources"]} == kept and not first.manifest["not_copied"]
    move_away(folder)
    assert_same_runs(repeat(), first)
    os.chdir("..")
    assert_same_runs(repeat("moved run"), first)


@pytest.mark.thorough
def test_files_opened_in_the_runs_keep_their_places_beside_the_code(folder):
    reads = "import os\ndef read(name):\n    open(f'{os.path.dirname(__file__)}/{name}').close()\n"
    draws = f"{reads}from agents.protocols.push import Push\nimport tools\nclass Own(Push):\n"
    draws += "    def draw(self):\n        read('own.txt'), read('../data/shared.txt')\n"
    draws += "        tools.read('table.txt')\n        return super().draw()\n"
    write({"a/one.py": draws, "b/two.py": draws, "lib/tools.py": reads, "lib/table.txt": "0"})
    write({"a/own.txt": "1", "b/own.txt": "2", "data/shared.txt": "3"})
    command = [str(Path(sys.executable).with_name("testbed")), "simulate", "latency", "--no-plots"]
    command += ["--protocol=a/one.py", "--protocol=b/two.py", "--set=nodes=4", "--repeats=1"]
    subprocess.run(command, check=True, env={**os.environ, "PYTHONPATH": "lib"})
    move_away(folder)
    assert_same_runs(give_command(), run_directory.load(Path.cwd()))


@pytest.mark.long
def test_files_count_that_only_a_worker_process_has_opened(monkeypatch):
    monkeypatch.setattr("testbed.runner.simulation.events._SMALL_S", 0)
    monkeypatch.setattr("testbed.machine.count_processors", lambda: 2)
    in_worker = f"os.getpid() != {os.getpid()}"
    write(STUDY | {"code/tuned.py": TUNED.replace("self.view.me % 2", in_worker)})
    assert "code/late.txt" in simulate(protocols="./code/tuned.py", repeats=2).manifest["opened"]


@pytest.mark.thorough
def test_an_extension_reads_the_stored_data_and_refuses_edited_originals():
    write(STUDY)
    longer = simulate(**OWN | {"repeats": 3})
    simulate(**OWN)
    for name in ("data/keep.txt", "code/late.txt"):
        write({**STUDY, name: "2"})
        with pytest.raises(UsageError, match=f"{Path(name).name} has changed since"):
            extend(**OWN | {"repeats": 3})
    whole = testbed.simulate("", extend="latest", repeats=3, plots=False, progress=False).tables
    assert times_by_seed(whole) == times_by_seed(longer)


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["net.ini", "data/keep.txt", "code/late.txt"])
def test_a_repeat_refuses_an_edited_copy_by_name(name, folder):
    write(STUDY)
    simulate(**OWN)
    move_away(folder)
    Path("sources", name).write_text("2")
    with pytest.raises(UsageError, match=f"cannot reproduce .*: {name} has changed since"):
        repeat()


@pytest.mark.thorough
def test_a_repeat_refuses_another_network_also_of_an_earlier_version(folder):
    write(STUDY)
    simulate(topology="./nets/net.py", repeats=1)
    move_away(folder)
    manifest = json.loads(Path("manifest.json").read_text()) | {"format": 2}
    for key in ("opened", "not_copied", "environments", "originals", "experiment_file"):
        del manifest[key]
    del manifest["sources"]["net.ini"]
    Path("manifest.json").write_text(json.dumps(manifest))
    repeat()
    Path("sources/net.ini").unlink()
    with pytest.raises(UsageError, match="network net has changed: it had 5 routers and now has 3"):
        repeat()


@pytest.mark.long
def test_a_command_is_a_new_experiment_if_this_version_chooses_other_groups(folder):
    stored = Path(__file__).parents[4] / "data/user_files/stored_ring"
    shutil.copytree(stored, folder, dirs_exist_ok=True)
    with pytest.warns(
        Notice, match="groups the hosts of ring differently; this is therefore a new"
    ):
        assert "repeats" not in repeat().manifest


@pytest.mark.long
def test_a_command_is_a_new_experiment_if_this_version_divides_the_hosts_otherwise(folder):
    simulate(topology="hierarchy", nodes=16, weights="s2=9,s3=8,s4=7", repeats=1)
    move_away(folder)
    manifest = json.loads(Path("manifest.json").read_text()) | {"testbed_code": "older"}
    manifest["experiment"]["cells"][0]["impairment_rule"] = 3
    Path("manifest.json").write_text(json.dumps(manifest))
    with pytest.warns(Notice, match="builds the network hierarchy differently; this is therefore"):
        assert "repeats" not in repeat().manifest


@pytest.mark.thorough
def test_a_command_is_a_new_experiment_if_this_version_orders_the_cells_otherwise(folder):
    simulate(fan_out=[1, 2], repeats=1)
    move_away(folder)
    manifest = json.loads(Path("manifest.json").read_text()) | {"testbed_code": "older"}
    Path("manifest.json").write_text(json.dumps(manifest))
    assert "repeats" in repeat().manifest
    manifest["experiment"]["cells"].reverse()
    Path("manifest.json").write_text(json.dumps(manifest))
    with pytest.warns(Notice, match="a different order; this is therefore a new experiment"):
        assert "repeats" not in repeat().manifest


def test_a_maelstrom_command_keeps_the_files_that_its_node_names(folder):
    write({"node.py": "import wire  # .env", "wire.py": "", "other.py": "", ".env": "secret"})
    sources = experiment.load("latency", protocols=["maelstrom:python3 node.py"]).sources
    assert (sorted(sources.contents), sources.reasons) == (
        ["node.py", "wire.py"],
        {".env": "hidden"},
    )


@pytest.mark.thorough
def test_another_version_excuses_another_network_only_if_all_files_are_known(folder):
    write(STUDY)
    simulate(topology="./nets/net.py", repeats=1)
    move_away(folder)
    manifest = json.loads(Path("manifest.json").read_text()) | {"testbed_code": "older"}
    manifest["format"] = 2
    del manifest["opened"], manifest["sources"]["net.ini"]
    Path("manifest.json").write_text(json.dumps(manifest))
    Path("sources/net.ini").unlink()
    with pytest.raises(UsageError, match="network net has changed"):
        repeat()


def hide(kind, file):
    """Makes a file private, and leaves it readable by its path. Returns the reason."""
    if kind == "mode":
        file.chmod(0o640)
        return "others may not read it"
    target = Path.cwd() / {"hidden": ".secret", "outside": "../secret"}[kind]
    file.symlink_to(file.rename(target))
    return {"hidden": "hidden", "outside": "outside your folder"}[kind]


@pytest.mark.long
@pytest.mark.parametrize("kind", ["mode", "hidden", "outside"])
def test_a_private_file_is_hashed_and_needed_but_never_copied(kind, folder):
    secret = "[net]\nsubnets = 4\n# MARKER"
    write(STUDY | {"nets/net.ini": secret})
    reason = hide(kind, Path("nets/net.ini"))
    Path("nets/net.py").chmod(0o600)
    first = testbed.simulate("latency", **SMALL, topology="./nets/net.py", repeats=1)
    assert f"Not copied, but needed to reproduce this result: net.ini ({reason})." in first.notes
    assert (first.run_dir / "sources/net.py").stat().st_mode & 0o777 == 0o600
    whole = testbed.simulate("", extend="latest", repeats=2, plots=False, progress=False).tables
    assert len(whole.runs) == 2
    assert not any(b"MARKER" in f.read_bytes() for f in Path("results").rglob("*") if f.is_file())
    os.chdir(first.run_dir)
    assert_same_runs(repeat(), first.tables)  # its owner still has the original
    (folder / "nets/net.ini").write_text("[net]\nsubnets = 2")
    with pytest.raises(UsageError, match=r"it needs net.ini, which was not copied"):
        repeat()
    Path("sources/net.ini").write_text(secret)
    assert_same_runs(repeat(), first.tables)


@pytest.mark.long
def test_a_repeat_refuses_runs_that_missed_a_file_outside_the_folder(folder):
    outside = folder.with_name("keep.txt")
    write({"tuned.py": TUNED.replace("data/keep.txt", str(outside)), outside: "1"})
    simulate(protocols="./tuned.py", repeats=1)
    move_away(folder)
    outside.unlink()
    with pytest.raises(UsageError, match=r"the stored runs read .*keep.txt, and these did not"):
        repeat()


@pytest.mark.long
def test_data_that_were_edited_during_the_runs_get_a_warning():
    write(STUDY)
    os.utime("code/late.txt", (time.time() + 3600,) * 2)
    with pytest.warns(Notice, match=r"late.txt was edited after the runs began"):
        simulate(protocols="./code/tuned.py", repeats=2)


@pytest.mark.long
def test_a_file_above_the_working_directory_is_left_alone(folder):
    write({"../tuned.py": TUNED.replace("data/keep.txt", "../keep.txt"), "../keep.txt": "1"})
    before = os.stat("../keep.txt").st_mtime_ns
    first = simulate(protocols="../tuned.py", repeats=1)
    assert os.stat("../keep.txt").st_mtime_ns == before
    assert [*first.manifest["not_copied"]] == [str(folder.with_name("keep.txt"))]


@pytest.mark.thorough
def test_an_extension_uses_the_copies_if_an_original_was_edited(folder):
    outside = folder.with_name("keep.txt")
    write({"tuned.py": TUNED.replace("data/keep.txt", str(outside)), outside: "1"})
    simulate(protocols="./tuned.py", repeats=1)
    Path("tuned.py").write_text("the next version")
    whole = testbed.simulate("", extend="latest", repeats=2, plots=False, progress=False)
    assert len(whole.runs) == 2


@pytest.mark.thorough
def test_the_owner_of_private_modules_repeats_by_the_stored_command():
    write({"helper.py": "", "mine.py": f"{PUSH}\nimport helper\nopen('log.txt', 'a+').close()\n"})
    write({"log.txt": "an output"})
    Path("helper.py").chmod(0o600)  # as with umask 077
    command = [str(Path(sys.executable).with_name("testbed")), "simulate", "--no-plots"]
    first = ["latency", "--protocol", "./mine.py", "--set", "nodes=4", "--repeats", "1"]
    subprocess.run([*command, *first], check=True, env={**os.environ, "PYTHONPATH": "."})
    os.chdir("results/latency/latest")
    stored = run_directory.load(Path.cwd())
    assert [*stored.manifest["not_copied"]] == ["helper.py"] and not stored.manifest["opened"]
    assert_same_runs(give_command(), stored)


def write_profiles(choice):
    """Writes a protocol whose hosts each read the file `choice`, and write a log."""
    code = f"""
import glob, os
from pathlib import Path
from agents.protocols.push import Push
HERE = Path(__file__).parent
class Own(Push):
    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.limit = int(Path({choice}).read_text().split()[0])
        (HERE / "out/log.txt").write_text("started")
    def draw(self):
        return super().draw()[: self.limit]
"""
    write({f"profiles/{n}.txt": f"{1 + n % 2} profile {n}" for n in range(24)})
    write({"own.py": code, "out/log.txt": ""})


def extend_as_stored(run="latest", **more):
    return testbed.simulate("", extend=str(run), plots=False, progress=False, **more).tables


def read_tree(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


@pytest.mark.thorough
@pytest.mark.parametrize(
    "choice",
    [
        "rng.choice(sorted(glob.glob('profiles/*.txt')))",
        "rng.choice(sorted((HERE / 'profiles').iterdir()))",
        "f'profiles/{rng.randrange(24)}.txt'",
    ],
)
def test_an_extension_draws_from_the_whole_folder_also_after_a_move(choice, folder):
    write_profiles(choice)
    longer = simulate(protocols="./own.py", repeats=3)
    simulate(protocols="./own.py", repeats=1)
    extend_as_stored(repeats=2)
    os.chdir(folder.rename(folder.with_name("renamed")))
    assert times_by_seed(extend_as_stored(repeats=3)) == times_by_seed(longer)


@pytest.mark.long
def test_runs_that_saw_other_files_in_a_folder_are_not_pooled(folder):
    write_profiles("rng.choice(sorted(Path('profiles').rglob('*.txt')))")
    first = simulate(protocols="./own.py", repeats=1)
    assert_same_runs(repeat("results/latency/latest"), first)
    write({"profiles/new.txt": "1"})
    with pytest.raises(UsageError, match="matched 24 files and matches 25 here; undo"):
        extend_as_stored(repeats=2)
    move_away(folder)
    with pytest.raises(UsageError, match=r"matched 24 files .* only opened files are kept"):
        extend_as_stored(".", repeats=2)
    with pytest.warns(Notice), pytest.raises(UsageError, match="matched 24 files"):
        repeat()


@pytest.mark.thorough
def test_a_repeat_runs_without_listed_files_that_it_does_not_need(folder):
    write_profiles("max(glob.glob('profiles/*'))")
    first = simulate(protocols="./own.py", repeats=1)
    move_away(folder)
    with pytest.warns(Notice, match="matched 24 files and matches 1 here"):
        assert_same_runs(repeat(), first)


@pytest.mark.long
def test_a_new_size_finds_its_file_and_no_stored_result_is_written_into(folder):
    write_profiles("f'profiles/{view.nodes}.txt'")
    simulate(protocols="./own.py", repeats=1)
    before = read_tree(first := Path("results/latency/latest").resolve())
    assert [*extend_as_stored(nodes=16).manifest["opened"]] == ["profiles/16.txt", "profiles/8.txt"]
    assert read_tree(first) == before
    move_away(folder)
    before = read_tree(moved := Path.cwd())
    os.chdir("..")
    with pytest.warns(Notice, match="the original files are missing"):
        assert len(extend_as_stored(moved, repeats=2).runs) == 4
    assert read_tree(moved) == before


@pytest.mark.long
def test_an_extension_refuses_a_file_that_was_not_there_before():
    write({"tuned.py": TUNED})
    simulate(protocols="./tuned.py", repeats=1)
    write({"late.txt": "1"})
    with pytest.raises(UsageError, match=r"has read late.txt, which the stored runs did not"):
        extend_as_stored(repeats=2)


@pytest.mark.thorough
def test_a_repeat_has_the_folders_that_a_script_writes_into_and_does_not_make(folder):
    writes = "import os\nopen('notes/a', 'w').close()\nif not os.path.isdir('own'):\n"
    writes += "    os.makedirs('own/deep')\nopen('own/deep/b', 'w').close()\n"
    write({"net.py": writes + SCRIPT, "notes/old": ""})
    first = simulate(topology="./net.py", repeats=1)
    assert first.manifest["written"] == [".", "notes"]
    move_away(folder)
    assert_same_runs(repeat(), first)
    assert os.listdir("sources") == ["net.py"]


@pytest.mark.parametrize("name", ["sweep.json", "manifest.json"])
def test_a_users_own_json_is_no_stored_result(name):
    write({name: '{"format": 2, "repeat": 5}'})
    assert find_copies({"name": "latency"}, 1, Path("results"))[0] is None


@pytest.mark.long
def test_a_repeat_is_refused_if_a_shorter_listing_changes_its_deliveries(folder):
    write_profiles("'profiles/1.txt'")
    code = Path("own.py").read_text()
    write({"own.py": code.replace(": self.limit]", ": len(glob.glob('profiles/*'))]")})
    simulate(protocols="./own.py", repeats=1)
    move_away(folder)
    with pytest.warns(Notice), pytest.raises(UsageError, match="matched 24 files"):
        repeat()


@pytest.mark.long
def test_the_command_keeps_the_repeats_of_a_variant():
    words = shlex.split(simulate(variant="quick", repeats=3).manifest["command"])
    assert "--quick" in words and words[words.index("--repeats") + 1] == "3"
