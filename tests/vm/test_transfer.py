"""The way of files into Vagrant's machine and back, with a folder in place of the machine."""

from __future__ import annotations

import os
import py_compile
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import packages

pytestmark = pytest.mark.long

HERE = Path(__file__).parent
UPLOAD, FETCH = "Transfer.upload(machine)", "Transfer.fetch(machine)"
DESTROY = "ResultsGuard.before_deletion(machine, 'destroy')"
WINDOWS = "def Gem.win_platform? = true; def File.symlink(*) = raise(Errno::EACCES); "
NAMES = [
    "Übung/größe 日本",
    "d" * 200 + "/" + "n" * 255,
    "[a]/.hidden",
    "-x",
    "a\\tb",
    "my/build/a",
]


class Pair:
    """A project here, and its copy there."""

    def __init__(self, folder: Path) -> None:
        self.here, self.there = folder / "Ü [1]", folder / "guest" / "vagrant"
        shutil.copytree(HERE.parents[1] / "vagrant", self.here / "vagrant")
        (folder / "guest" / "tmp").mkdir(parents=True)

    def do(self, code: str, status: int = 0) -> str:
        ruby = [packages.need("ruby", "ruby"), HERE / "folder_machine.rb", self.there.parent, code]
        done = subprocess.run(ruby, cwd=self.here, capture_output=True, encoding="utf-8")
        assert done.returncode == status, done.stderr
        assert not any(self.there.with_name("tmp").iterdir())
        return done.stdout + done.stderr

    def run(self, name: str) -> None:
        for file in ("manifest.json", f"plots/{name}.png"):
            put(self.there / "results/latency" / name / file, name)
        (self.there / "results/latency/latest").unlink(missing_ok=True)
        (self.there / "results/latency/latest").symlink_to(name)


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    return Pair(tmp_path)


def put(path: Path, text: str = "", mode: int = 0o644) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode())
    path.chmod(mode)
    os.utime(path, (0, 1_600_000_000.25))
    return path


def facts(path: Path) -> tuple[bytes, float, bool]:
    return path.read_bytes(), path.stat().st_mtime, bool(path.stat().st_mode & 0o100)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("locale", ["C", "C.UTF-8"])
def test_files_arrive_as_they_are_both_ways(pair: Pair, locale: str, monkeypatch) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    for number, name in enumerate(NAMES):
        for path in (pair.here / name, pair.there / "results" / name):
            put(path, "ä\r\n\0" * 9000 * number, 0o755 if number % 2 else 0o644)
    assert pair.do(f"{UPLOAD}; {FETCH}") == ""
    for name in (*NAMES, *(f"results/{name}" for name in NAMES)):
        assert facts(pair.here / name) == facts(pair.there / name)
        (pair.here / name).unlink()
    pair.do(f"{UPLOAD}; {FETCH}")
    assert not [name for name in NAMES if (pair.there / name).exists()]
    assert not [name for name in NAMES if (pair.here / "results" / name).exists()]


def test_the_published_validation_travels_in_neither_direction(pair: Pair) -> None:
    name, users_run = "results/published/verdicts.csv", "results/published/1/manifest.json"
    put(pair.here / name, "committed")
    pair.do(UPLOAD)
    assert not (pair.there / name).exists()
    for path in (name, users_run):
        put(pair.there / path, "from the machine")
    pair.do(FETCH)
    assert (pair.here / name).read_text() == "committed" and (pair.here / users_run).exists()


def test_an_edit_of_the_same_size_and_time_removes_the_compiled_copy(pair: Pair) -> None:
    names = ("my own/edited.py", "my own/same.py")
    for name in names:
        put(pair.here / name, "N = 2")
    pair.do(UPLOAD)
    compiled = [pair.there / f"my own/__pycache__/{Path(name).stem}.x.pyc" for name in names]
    for name, copy in zip(names, compiled, strict=True):
        py_compile.compile(str(pair.there / name), str(copy))
    put(pair.here / names[0], "N = 4")
    pair.do(UPLOAD)
    assert [copy.exists() for copy in compiled] == [False, True]


def test_a_deleted_folder_stays_only_for_files_that_were_made_there(pair: Pair) -> None:
    names = ("now a file", "now a link", "-gone", "used", "results")
    for name in names:
        put(pair.here / name / "src/a.py")
    pair.do(UPLOAD)
    put(pair.there / "now a link/src/__pycache__/a.x.pyc")
    made = put(pair.there / "used/src/notes")
    for name in names:
        shutil.rmtree(pair.here / name)
    put(pair.here / "now a file", "new")
    (pair.here / "now a link").symlink_to("now a file")
    assert pair.do(UPLOAD) == ""
    assert (pair.there / "now a link").read_text() == "new"
    assert not (pair.there / "-gone").exists()
    assert made.exists() and (pair.there / "results").is_dir()


def test_from_windows_the_first_line_decides_the_run_bit(pair: Pair) -> None:
    texts = {"script": "#!/bin/sh\n", "crlf": "#!/bin/sh\r\n", "built": "\x7fELF", "text": "# no"}
    for name, text in texts.items():
        put(pair.here / name, text)
    assert pair.do(WINDOWS + UPLOAD).startswith("project: crlf has Windows line endings")
    assert [facts(pair.there / name)[2] for name in texts] == [True, True, True, False]


def test_links_are_kept_or_followed_and_the_rest_is_named(pair: Pair, tmp_path: Path) -> None:
    put(pair.here / "my/node_modules/a.js")
    put(tmp_path / "outside/a", "followed")
    os.mkfifo(pair.here / "pipe")
    for name, target in {"broken": "no", "in": "my", "out": "../outside", "up": ".."}.items():
        (pair.here / name).symlink_to(target)
    named = [line.split()[1] for line in pair.do(UPLOAD).splitlines()]
    assert named == ["broken", "my/node_modules", "pipe", "up"]
    assert (pair.there / "in").readlink() == Path("my")
    assert (pair.there / "out/a").read_text() == "followed"


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("system", ["", WINDOWS], ids=["links", "copies"])
def test_latest_is_the_newest_run_with_its_newest_plots(pair: Pair, system: str) -> None:
    latest = pair.here / "results/latency/latest"
    for name in ("1", "2"):
        pair.run(name)
        assert pair.do(system + FETCH) == ""
    put(pair.there / "results/latency/2/plots/later.png")
    pair.do(system + FETCH)
    assert sorted(os.listdir(latest / "plots")) == ["2.png", "later.png"]
    assert latest.is_symlink() == (not system)
    assert os.listdir(latest.with_name("1") / "plots") == ["1.png"]


@pytest.mark.parametrize("locale", ["C", "C.UTF-8"])
def test_edits_in_the_copy_for_latest_are_saved(pair: Pair, locale: str, monkeypatch) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    pair.run("1")
    pair.do(WINDOWS + FETCH)
    edits = {"größe.txt": "added", "plots/1.png": "edited"}
    for name, text in edits.items():
        put(pair.here / "results/latency/latest" / name, text)
    pair.run("2")
    said = pair.do(WINDOWS + FETCH)
    (saved,) = pair.here.glob("results/latency/latest-edits-*")
    assert saved.name in said
    assert {str(file.relative_to(saved)): file.read_text() for file in saved.rglob("*.*")} == edits


def test_a_link_replaces_no_folder_and_does_not_lead_out_of_the_results(pair: Pair) -> None:
    mine = put(pair.here / "results/latency/latest/notes")
    pair.run("1")
    (pair.there / "results/out").symlink_to("../vagrant")
    assert pair.do(FETCH).count("is skipped") == 2
    assert mine.exists() and not (pair.here / "results/out").exists()


def test_a_file_that_fails_stops_no_other_file_but_keeps_the_machine(pair: Pair) -> None:
    pair.run("1")
    pair.run("2")
    obstacle = pair.here / "results/latency/1/plots/1.png"
    obstacle.mkdir(parents=True)
    said = pair.do(DESTROY, status=1)
    assert "not copied: latency/1/plots/1.png (Is a directory)" in said
    assert "TESTBED_DISCARD_RESULTS=1 vagrant destroy" in said
    assert (pair.here / "results/latency/latest/plots/2.png").exists()
    assert "vagrant reload" in pair.do("ResultsGuard.before_reload(machine)", status=1)
    pair.do(f"ENV['TESTBED_DISCARD_RESULTS'] = '1'; {DESTROY}")

    when_off = f"ResultsGuard.before_stop(machine); machine.id = :poweroff; {DESTROY}"
    assert "start it with `vagrant up`" in pair.do(when_off, status=1)
    obstacle.rmdir()
    assert pair.do(when_off) == ""
    assert obstacle.read_text() == "1"


def test_private_files_stay_private_both_ways(pair):
    for top in (pair.here, pair.there / "results"):
        put(top / "own/key", mode=0o600).parent.chmod(0o700)
    pair.do(f"{UPLOAD}; {FETCH}")
    for top in (pair.there, pair.here / "results"):
        assert [(top / name).stat().st_mode & 0o777 for name in ("own", "own/key")] == [
            0o700,
            0o600,
        ]


def test_a_file_that_was_edited_in_the_machine_is_kept_and_named(pair):
    kept, conflicting, deleted, made = names = ("-a\\b [1] ", "my/both.py", "gone.py", "new.py")
    for name in (kept, conflicting, deleted):
        put(pair.here / name, "first")
    pair.do(UPLOAD)
    for name in names:
        put(pair.there / name, "edited")
    put(pair.here / conflicting, "second")
    put(pair.here / made, "second")
    (pair.here / deleted).unlink()
    said = pair.do(UPLOAD)
    assert all(f"project: {name} " in said for name in names)
    (saved,) = pair.there.glob("results/edited-*")
    assert [(saved / name).read_text() for name in names[1:]] == ["edited"] * 3
    assert (pair.there / conflicting).read_text() == "second"

    assert len(pair.do(UPLOAD).splitlines()) == 1
    assert (pair.there / kept).read_text() == "edited"
    (pair.there / kept).unlink()
    assert pair.do(UPLOAD) == ""
    assert (pair.there / kept).read_text() == "first"


def test_files_from_the_machine_outlive_it(pair):
    put(pair.here / "edited.py")
    pair.do(UPLOAD)
    for name in ("edited.py", "my/made.py", ".venv/library.py"):
        put(pair.there / name, "work")
    said = pair.do(DESTROY)
    (saved,) = pair.here.glob("results/edited-*")
    assert saved.name in said
    assert sorted(file.name for file in saved.rglob("*.*")) == ["edited.py", "made.py"]
