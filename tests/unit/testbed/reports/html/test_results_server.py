"""`testbed open`: all runs with their answers, on this machine alone."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import quote
from urllib.request import urlopen

import pytest

from agents import registry
from testbed import experiment
from testbed.cli import main
from testbed.errors import Notice
from testbed.evaluation.stored import result_tables
from testbed.progress import Progress
from testbed.records import atomic_files, provenance, run_directory
from testbed.reports import html
from testbed.reports.html.results_server import LOOPBACK, ResultsServer
from testbed.runner import simulation
from tests.chromium import opened
from tests.unit.testbed.reports.html.test_report import EVIL, STORED, Page

pytestmark = pytest.mark.long

RUN = "latency/20261217T211842.221491Z-7"
OTHER = "latency/20261217T211919.312544Z-7"
SWEEP = "sweeps/latency-c359827c1cfc"


@pytest.fixture
def home(tmp_path: Path) -> Iterator[ResultsServer]:
    """The page of a copy of the stored runs."""
    folder = shutil.copytree(STORED, tmp_path / "results")
    with ResultsServer(folder) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


def get(home: ResultsServer, address: str, host: str = "", token=None) -> tuple[int, str]:
    address += f"{'&' if '?' in address else '?'}token={home.token if token is None else token}"
    connection = HTTPConnection(LOOPBACK, home.server_port, timeout=60)
    connection.request("GET", address, headers={"Host": host} if host else {})
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    return answer.status, text


def test_the_list_has_all_runs_with_their_answers(home: ResultsServer) -> None:
    whole = len(run_directory.complete_runs(home.folder)) + len([*home.folder.glob("sweeps/*")])
    page = Page(get(home, "/")[1])
    assert sum(run.path in page.text for run in home.runs()) == whole
    assert ": push  nodes=8  fan_out=1,2  topology=two_subnets" in home.answer("/")[1]
    evidence = {run.path: run.evidence for run in home.runs()}
    assert evidence[RUN] == evidence["sweeps/latency-c359827c1cfc"] == "simulated"
    assert evidence["latency/20261217T211919.312544Z-7"] == "emulated"
    assert f"{OTHER}, emulated, 2026" in page.text
    news = json.loads(get(home, "/news")[1])
    assert news["runs"] == whole
    while missing := json.loads(get(home, "/news")[1])["headlines"]:
        news["headlines"] |= missing
    assert len(news["headlines"]) == whole
    assert news["headlines"][RUN].startswith(
        "Push from 8 to 16 hosts: the time to reach all hosts went from 2.1 to 2.8 rounds (unclear)"
    )
    assert news["headlines"][RUN] in get(home, "/")[1]


def test_an_answer_that_an_earlier_version_kept_is_worded_anew(home: ResultsServer) -> None:
    run_directory.store_headline(home.folder / RUN, "Push reached everybody.")
    home.listed.clear()
    assert "Push reached everybody." in get(home, "/")[1]
    (home.folder / RUN / ".headline-version").unlink()
    home.listed.clear()
    assert "Push reached everybody." not in get(home, "/")[1]


@pytest.mark.thorough
def test_a_run_and_a_comparison_open_from_the_list(home: ResultsServer) -> None:
    assert "<h1>The effects of network size" in get(home, f"/run/{RUN}")[1]
    status, text = get(home, f"/compare?run={RUN}&run={OTHER}")
    assert status == 200, text
    # Their rounds last 0.5 s and 0.2 s.
    assert "push (emulated, round_s = 0.2) against push (simulated, round_s = 0.5)" in text
    assert all(each in text for each in ("ms to all", ">507±", ">1058±", "×0.48 [0.38, 0.62]"))
    assert text.count(RUN) == text.count(OTHER) == 1  # in the heads, they would widen the table


def test_a_validation_without_its_runs_has_one_note_and_links_to_its_stored_report(
    home: ResultsServer,
) -> None:
    validation = next(run.path for run in home.runs() if run.path.startswith("validation/"))
    for folder in result_tables.list_run_directories(home.folder / validation):
        shutil.rmtree(folder)
    stored = home.folder / validation / "report.html"
    stored.write_text("the whole report")
    page = Page(get(home, f"/run/{validation}")[1])
    assert page.text.count("not shown") == 1
    assert "runs are valid" not in page.text and "on time" not in page.text
    [link] = [each for each in page.addresses if each.startswith("/stored/")]
    with urlopen(f"http://{LOOPBACK}:{home.server_port}{link}") as answer:
        assert answer.read() == b"the whole report"
        assert answer.headers["Content-Security-Policy"].startswith("sandbox;")
    assert get(home, f"/stored/{validation}", token="wrong")[0] == 403

    with pytest.warns(Notice, match="was kept"):
        assert html.write(home.folder / validation).read_text() == "the whole report"

    stored.unlink()
    stored.symlink_to(home.folder / RUN / "manifest.json")
    assert get(home, f"/stored/{validation}")[0] == 404


def test_a_report_is_made_again_only_after_its_result_has_changed(
    home: ResultsServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    versions = iter(range(99))
    monkeypatch.setattr(html, "text", lambda run_dir, **links: f"version {next(versions)}")
    validation = next(run.path for run in home.runs() if run.path.startswith("validation/"))
    experiment_dir = result_tables.list_run_directories(home.folder / validation)[0]
    assert get(home, f"/run/{validation}")[1] == "version 0"
    run_directory.store_headline(experiment_dir, "The list stores this meanwhile.")
    assert get(home, f"/run/{validation}")[1] == "version 0"
    with (experiment_dir / "health.json").open("a") as file:
        file.write(" ")
    assert get(home, f"/run/{validation}")[1] == "version 1"
    (home.folder / validation / "verdicts.json").unlink()
    assert get(home, f"/run/{validation}")[1] == "version 2"


def test_ctrl_c_waits_for_the_page_that_is_being_drawn(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Python aborts if it exits while another thread is inside matplotlib."""
    started, drawn = threading.Event(), threading.Event()

    def draw(run_dir, **links):
        started.set()
        time.sleep(0.5)
        drawn.set()
        return ""

    def serve_until_ctrl_c(server):
        threading.Thread(target=server.answer, args=[f"/run/{RUN}"]).start()
        assert started.wait(60)
        raise KeyboardInterrupt

    monkeypatch.setattr(html, "text", draw)
    monkeypatch.setattr(ResultsServer, "serve_forever", serve_until_ctrl_c)
    monkeypatch.setattr("webbrowser.open", lambda address: True)
    assert main(["open", "--results", str(shutil.copytree(STORED, tmp_path / "results"))]) == 0
    assert drawn.is_set()


def test_nobody_else_can_read_and_nothing_else_can_be_read(home: ResultsServer) -> None:
    assert home.server_address[0] == "127.0.0.1"
    assert get(home, "/", host=f"example.org:{home.server_port}")[0] == 403
    (home.folder.parent / "secret" / "run").mkdir(parents=True)
    (home.folder.parent / "secret" / "run" / run_directory.MANIFEST).write_text("{}")
    for address in (
        "/run/../secret/run",
        "/run/%2e%2e/secret/run",
        "/run//etc",
        "/results",
        "/run/",
    ):
        assert get(home, address)[0] == 404, address


@pytest.mark.parametrize("token", ["", "wrong", "%C3%BC"])
def test_no_page_is_served_without_the_token(home: ResultsServer, token: str) -> None:
    for address in ("/", "/news", f"/run/{RUN}", f"/compare?run={RUN}&run={OTHER}"):
        status, text = get(home, address, token=token)
        assert status == 403 and home.token not in text


def test_the_token_is_not_among_the_browsers_arguments(tmp_path, monkeypatch, capsys) -> None:
    def open_browser(address):
        with urlopen(address) as file:
            seen.extend([address, file.read().decode(), os.fstat(file.fileno()).st_mode & 0o777])

    seen = []
    monkeypatch.setenv("DISPLAY", ":0")
    monkeypatch.setattr("webbrowser.open", open_browser)
    monkeypatch.setattr(ResultsServer, "serve_forever", lambda server: None)
    assert main(["open", "--results", str(tmp_path)]) == 0
    printed = capsys.readouterr().out.split()[0]
    assert printed.partition("=")[2] not in seen[0] and printed in seen[1] and seen[2] == 0o600
    assert not any(tmp_path.iterdir())


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_signal_removes_the_file_with_the_token(tmp_path, monkeypatch, request, number) -> None:
    def serve_until_signal(server):
        assert any(tmp_path.iterdir()) and callable(signal.getsignal(number))
        signal.raise_signal(number)

    request.addfinalizer(partial(signal.signal, number, signal.signal(number, signal.SIG_DFL)))
    monkeypatch.setenv("DISPLAY", ":0")
    monkeypatch.setattr("webbrowser.open", lambda address: True)
    monkeypatch.setattr(ResultsServer, "serve_forever", serve_until_signal)
    assert main(["open", "--results", str(tmp_path)]) == 0
    assert not any(tmp_path.iterdir()) and signal.getsignal(number) == signal.SIG_DFL


def test_an_unreadable_folder_hides_no_other_result(home: ResultsServer, monkeypatch) -> None:
    def deny(function):  # permissions would not stop root
        def call(path, *arguments, **keywords):
            if Path(path) in unreadable:
                raise PermissionError(13, "Permission denied", os.fspath(path))
            return function(path, *arguments, **keywords)

        return call

    unreadable = [home.folder / "lost+found", home.folder / "latency/unfinished-1"]
    for folder in unreadable:
        folder.mkdir()
    monkeypatch.setattr(os, "scandir", deny(os.scandir))
    monkeypatch.setattr(os, "open", deny(os.open))
    assert RUN in home.answer("/")[1] and not any(home.under_way())


def test_an_error_page_links_to_the_list(home: ResultsServer) -> None:
    (home.folder / RUN / "runs.parquet").write_text("damaged")
    for address in (f"/run/{RUN}", "/run/gone", "/compare", "/<script>"):
        status, text = get(home, address)
        assert (status, Page(text).addresses) == (404, [home.address])


def test_a_row_has_its_name_topology_and_changed_settings(home: ResultsServer) -> None:
    command = ["simulate", "latency", "--protocol=push", "--repeats=2", "--no-plots"]
    command += ["--set=nodes=16", "--set=topology=hierarchy", f"--results={home.folder}"]
    assert main([*command, "--set=fan_out=1"]) == 0
    assert main([*command, "--set=fan_out=3", "--set=loss_ratio=0.1", "--name=wide"]) == 0
    assert re.findall("<strong>(.*)</strong>", get(home, "/")[1])[:2] == [
        "wide: push  nodes=16  topology=hierarchy  loss_ratio=0.1  fan_out=3",
        "latency: push  nodes=16  topology=hierarchy  fan_out=1",
    ]


def test_an_interrupted_sweep_has_no_progress_bar_but_a_command(home: ResultsServer) -> None:
    for run in home.runs():
        run_directory.store_headline(home.folder / run.path, "known")
    shutil.rmtree(run_directory.complete_runs(home.folder / SWEEP)[0].parent)
    assert json.loads(get(home, "/news")[1])["remedies"][SWEEP].startswith("Another version")
    file = home.folder / SWEEP / run_directory.SWEEP
    plan = json.loads(file.read_text())
    plan |= {"version": provenance.find_own_version(), "typed_command": plan["command"]}
    file.write_text(json.dumps(plan))
    news = json.loads(get(home, "/news")[1])
    assert news["under_way"] == []
    assert news["changing"][SWEEP] == "interrupted: 1 of 2 trials are complete"
    assert re.search(": testbed sweep latency .* --resume$", news["remedies"][SWEEP])
    assert news["remedies"][SWEEP] in Page(get(home, "/")[1]).text


@pytest.mark.thorough
def test_the_command_in_the_list_continues_a_sweep_of_a_users_file(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    shutil.copy(registry.FOLDER / "push.py", "mine.py")
    typed = ["sweep", "latency", "--protocol=./mine.py", "--set=nodes=8", "--over=fan_out=1,2"]
    typed += ["--repeats=2", "--simulate", "--no-plots", "--workers=1", "--results=elsewhere"]
    monkeypatch.setattr("sys.argv", ["testbed", *typed])
    monkeypatch.setattr("testbed.emulator.lab.problem", lambda: "this test needs no lab")
    assert main(typed) == 0
    (sweep,) = Path("elsewhere/sweeps").iterdir()
    shutil.rmtree(run_directory.complete_runs(sweep)[0].parent)
    with ResultsServer(tmp_path / "elsewhere") as server:
        (entry,) = server.runs()
        assert main(shlex.split(entry.remedy.partition(": testbed ")[2])) == 0
        assert [(each.path, each.trials) for each in server.runs()] == [(entry.path, None)]


@pytest.mark.thorough
def test_a_comparison_has_the_names_the_direction_and_the_changed_code(home, tmp_path) -> None:
    mine = tmp_path / "mine.py"
    shutil.copy(registry.FOLDER / "push.py", mine)
    command = ["simulate", "latency", f"--protocol={mine}", "--set=nodes=8", "--repeats=3"]
    for name in ("before", "after"):
        main([*command, "--no-plots", f"--name={name}", f"--results={home.folder}"])
        mine.write_text(f"{mine.read_text()}# edited\n")
    paths = {run.name: run.path for run in home.runs()}
    text = get(home, f"/compare?run={paths['after']}&run={paths['before']}")[1]
    assert '<th scope="col">before</th><th scope="col">after</th>' in text
    assert "Only the random choices" not in text
    assert '<td colspan="2">The code of mine differs' in text
    page = get(home, f"/run/{paths['before']}")[1]
    assert "<title>before: " in page and f'<a href="{home.address}">' in page


def test_only_runs_can_be_compared(home: ResultsServer) -> None:
    boxes = re.findall(r'name="run" value="([^/]*)/[^>]*?( disabled)?>', get(home, "/")[1])
    assert {folder for folder, disabled in boxes if disabled} == {"sweeps", "validation"}
    assert ("latency", "") in boxes
    assert "is a sweep; name a single run" in get(home, f"/compare?run={RUN}&run={SWEEP}")[1]


def test_a_sweep_has_the_utc_time_of_its_first_trial(home: ResultsServer) -> None:
    first = run_directory.complete_runs(home.folder / SWEEP)[0].parent.name
    made = time.strftime("%Y-%m-%d %H:%M UTC", time.strptime(first[:13], "%Y%m%dT%H%M"))
    (home.folder / SWEEP / run_directory.SWEEP).touch()
    assert f"{SWEEP}, simulated, {made}" in get(home, "/")[1]


def test_the_list_and_the_page_follow_a_sweep(home: ResultsServer, tmp_path: Path, request) -> None:
    def read_news():
        return json.loads(get(home, "/news")[1])

    for run in home.runs():
        run_directory.store_headline(home.folder / run.path, "known")
    sweep, aside = home.folder / SWEEP, tmp_path / "aside"
    trials = [manifest.parent for manifest in run_directory.complete_runs(sweep)]
    aside.mkdir()
    for trial in trials:
        trial.rename(aside / trial.name)
    (sweep / run_directory.HEADLINE).unlink()
    request.addfinalizer(partial(os.close, atomic_files.lock_directory(sweep)))  # it is running
    for done, trial in enumerate(trials):
        note, news = f"unfinished: {done} of {len(trials)} trials are complete", read_news()
        assert news["changing"][SWEEP] == note and note in get(home, "/")[1]
        assert [(each["done"], each["cells"]) for each in news["under_way"]] == [
            (done, len(trials))
        ]
        assert done != 1 or note in get(home, f"/run/{SWEEP}")[1]
        (aside / trial.name).rename(trial)
    assert not run_directory.read_headline(sweep)
    run_directory.store_headline(sweep, "complete")
    assert (read_news()["changing"][SWEEP], read_news()["under_way"]) == ("complete", [])


@pytest.mark.thorough
@pytest.mark.browser
def test_a_click_shows_a_plot_in_its_full_size(home: ResultsServer) -> None:
    address = home.address.replace("/?", f"/run/{RUN}?")
    with opened(address, home.folder.parent / "browser") as page:
        small, large, again, full = page.do("""
            const image = document.querySelector("main > .plot img");
            const widths = [];
            for (let clicks = 0; clicks < 3; clicks++, image.click()) widths.push(image.width);
            return [...widths, image.naturalWidth];""")
    assert small == again < large == full


def test_text_of_users_stays_text(home: ResultsServer) -> None:
    run_directory.store_headline(home.folder / RUN, EVIL)
    (home.folder / RUN).rename(home.folder / "latency" / "<img src=x onerror=alert(1)>")
    page = Page(get(home, "/")[1])
    assert (page.elements["script"], page.elements["img"], page.handlers) == (1, 0, [])
    assert EVIL.replace("\u202e", r"\u202e") in page.text
    assert get(home, f"/run/latency/{quote('<img src=x onerror=alert(1)>')}")[0] == 200


def test_the_page_shows_how_far_a_run_has_got(home: ResultsServer) -> None:
    class Asking(Progress):
        """Asks the page whenever a new size begins."""

        seen: ClassVar[list[Any]] = []

        def note(self, text: str) -> None:
            self.seen += json.loads(get(home, "/news")[1])["under_way"]

    for run in home.runs():
        run_directory.store_headline(home.folder / run.path, "known")
    home.listed.clear()
    loaded = experiment.load("latency", settings=["nodes=8,12", "protocol=push"], repeats=2)
    simulation.simulate(loaded, seed=1, folder=home.folder, progress=Asking())
    assert {"name": "latency", "done": 1, "cells": 2} in Asking.seen
    assert json.loads(get(home, "/news")[1])["under_way"] == []


@pytest.mark.browser
def test_the_list_is_filtered_and_two_ticked_runs_are_compared(home: ResultsServer) -> None:
    for run in home.runs():
        run_directory.store_headline(home.folder / run.path, f"The answer of {run.path}")
    home.listed.clear()
    with opened(home.address, home.folder.parent / "browser") as page:
        found = page.do("""
            const filter = document.querySelector("#filter");
            filter.value = "latency ANSWER";
            filter.dispatchEvent(new Event("input"));
            const shown = rows.filter((row) => !row.hidden);
            const button = document.querySelector(".bar button");
            const before = button.disabled;
            shown.slice(0, 3).forEach((row) => row.querySelector("input").click());
            return {
              shown: shown.map((row) => row.textContent), before, after: button.disabled,
              ticked: document.querySelectorAll(".runs input:checked").length,
              asked: new URLSearchParams(new FormData(button.form)).toString(),
            };""")
    assert found["shown"] and all("latency" in text for text in found["shown"])
    assert (found["before"], found["after"], found["ticked"]) == (True, False, 2)
    assert found["asked"].count("run=latency") == 2


@pytest.mark.browser
def test_the_list_shows_whole_summaries_and_says_if_nothing_matches(home: ResultsServer) -> None:
    for run in home.runs():
        run_directory.store_headline(home.folder / run.path, "A long summary. " * 60)
    with opened(home.address, home.folder.parent / "browser") as page:
        found = page.do("""
            const summary = document.querySelector(".runs b");
            const isWhole = summary.scrollHeight <= summary.clientHeight;
            const before = document.body.innerText.includes("No run matches");
            filter.value = "nonexistent";
            filter.dispatchEvent(new Event("input"));
            return [isWhole, before, document.body.innerText.includes("No run matches")];""")
    assert found == [True, False, True]


@pytest.mark.browser
def test_the_filter_finds_settings_and_survives_the_back_button(home: ResultsServer) -> None:
    def wait_for(path):
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            with suppress(AssertionError):  # the old page ended during the call
                if page.do("return document.readyState + location.pathname") == f"complete{path}":
                    return
            time.sleep(0.05)
        pytest.fail(f"{path} did not load")

    for run in home.runs():
        run_directory.store_headline(home.folder / run.path, "known")
    shown = (
        'return [...document.querySelectorAll(".runs li:not([hidden]) input")].map(x => x.value)'
    )
    with opened(home.address, home.folder.parent / "browser") as page:
        wait_for("/")
        page.do('document.querySelector("#filter").focus()')
        page.call("Input.insertText", text="two_subnets fan_out")
        assert page.do(shown) == [SWEEP]
        page.do("onunload = () => {}")  # so that the browser cannot keep the page in memory
        page.call("Page.navigate", url=home.address.replace("/?", "/gone?"))
        wait_for("/gone")
        page.do("history.back()")
        wait_for("/")
        assert page.do(shown) == [SWEEP]
