"""`testbed open`: all runs with their answers, on this machine alone."""

from __future__ import annotations

import json
import os
import re
import shutil
import threading
import time
from collections.abc import Iterator
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import quote
from urllib.request import urlopen

import pytest

from agents import registry
from testbed import experiment
from testbed.cli import main
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports import html, redraw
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
    # They are from a version that kept no answers, so their names stand there at first.
    assert sum(run.path in page.text for run in home.runs()) == whole
    assert "<strong>push  nodes=8  fan_out=1,2</strong>" in home.answer("/")[1]
    evidence = {run.path: run.evidence for run in home.runs()}
    assert evidence[RUN] == evidence["sweeps/latency-c359827c1cfc"] == "simulated"
    assert evidence["latency/20261217T211919.312544Z-7"] == "emulated"
    assert "latency, emulated, 2026" in page.text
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


def test_a_report_is_made_again_only_after_its_result_has_changed(
    home: ResultsServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    versions = iter(range(99))
    monkeypatch.setattr(html, "text", lambda run_dir, home: f"version {next(versions)}")
    validation = next(run.path for run in home.runs() if run.path.startswith("validation/"))
    experiment_dir = redraw.list_judged_directories(home.folder / validation)[0]
    assert [get(home, f"/run/{validation}")[1] for _ in range(2)] == ["version 0"] * 2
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

    def draw(run_dir, home):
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


def test_a_comparison_has_the_names_the_direction_and_the_changed_code(home, tmp_path) -> None:
    mine = tmp_path / "mine.py"
    shutil.copy(registry.FOLDER / "push.py", mine)
    command = ["simulate", "latency", f"--protocol={mine}", "--set=nodes=8", "--repeats=3"]
    for name in ("before", "after"):
        main([*command, "--no-plots", f"--name={name}", f"--results={home.folder}"])
        mine.write_text(f"{mine.read_text()}# edited\n")
    paths = {run.given_name: run.path for run in home.runs()}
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
    assert f"sweeps, simulated, {made}" in get(home, "/")[1]


def test_the_list_and_the_page_follow_a_sweep(home: ResultsServer, tmp_path: Path) -> None:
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
