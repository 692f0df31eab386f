"""The page of the lecture as its readers have it: Python runs in WebAssembly."""

from __future__ import annotations

import inspect
import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from testbed.teaching.site import chapters, pyodide_bundle, run_button, write
from tests import packages
from tests.chromium import Page, opened


@pytest.fixture(scope="module")
def pyodide(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return packages.npm(f"pyodide@{pyodide_bundle.VERSION}", tmp_path_factory.mktemp("npm"))


def recorded() -> str:
    """Hashes of all events of ten runs. Python in WebAssembly runs the same text."""
    from hashlib import sha256

    from testbed.simulator.events import trace_recorder
    from testbed.teaching.site import multicast

    class Hashed(multicast.Watched):
        def pack(self) -> None:
            rows = [(*row[:-1], trace_recorder._extract_fields(row[-1])) for row in self.rows()]
            found.append(sha256(repr(rows).encode()).hexdigest())
            super().pack()

    found: list[str] = []
    usual, multicast.Watched = multicast.Watched, Hashed  # type: ignore[misc]
    try:
        for protocol in ("push", "pull", "topology_aware", "tree", "centralized"):
            for loss_ratio in (0.0, 0.3):
                asked = multicast.Conditions(protocol, 32, loss_ratio, delays_ms=(5.0, 20.0))
                multicast.run(asked, seed=len(found))
    finally:
        multicast.Watched = usual  # type: ignore[misc]
    return " ".join(found)


NODE = """
import { readFileSync } from "node:fs";
const [folder, project, code] = process.argv.slice(2);
const { loadPyodide } = await import(`${folder}/pyodide.mjs`);
const python = await loadPyodide({ indexURL: `${folder}/` });
python.unpackArchive(new Uint8Array(readFileSync(project)), "zip", { extractDir: "/project" });
console.log(python.runPython(code));
"""


@pytest.mark.long
def test_python_in_webassembly_records_the_same_events(pyodide: Path, tmp_path: Path) -> None:
    (tmp_path / "run.mjs").write_text(NODE)
    (tmp_path / "project.zip").write_bytes(pyodide_bundle.pack_project())
    code = f"import sys; sys.path.insert(0, '/project')\n{inspect.getsource(recorded)}\nrecorded()"
    command = ["node", "run.mjs", str(pyodide), "project.zip", code]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-2000:]
    here = recorded()
    assert len(set(here.split())) == 10
    assert done.stdout.split() == here.split()


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def serve(folder: Path) -> Iterator[str]:
    """Serves a folder on loopback; yields its address."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=str(folder))) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.fixture
def page(pyodide: Path, tmp_path: Path) -> Iterator[Page]:
    """The page in a browser, served on loopback."""
    folder = write(tmp_path / "site", pyodide).parent
    with serve(folder) as address, opened(address, tmp_path / "browser") as page:
        yield page


def press(page: Page, chapter: str) -> str:
    """Presses Run in a chapter; returns what the page says when the run has ended."""
    said: str = page.do(f"""
        const form = document.querySelector("#{chapter} form");
        const said = form.querySelector(".said");
        form.requestSubmit();
        while (/^(Running|Python is still)/.test(said.textContent)) {{
            if (form.querySelector("[type=submit]").disabled)
                throw new Error(document.querySelector("#python").textContent);
            await new Promise((go) => setTimeout(go, 50));
        }}
        return said.textContent;
    """)
    return said


def write_code(page: Page, right: str, wrong: str) -> None:
    page.do(f"""
        const code = document.querySelector("#code");
        code.value = document.querySelector("[data-start=whisper]").textContent
            .replace({json.dumps(right)}, {json.dumps(wrong)});
    """)


OVERFLOWING_CHAPTERS = """
    return [...document.querySelectorAll(".out[open]")].filter((column) => {
        const outer = column.getBoundingClientRect();
        const inner = column.lastElementChild.getBoundingClientRect();
        return inner.left < outer.left || inner.right > outer.right;
    }).map((column) => column.parentElement.id);
"""
"""A script that lists the chapters whose result extends beyond its column."""


@pytest.mark.browser
def test_every_chapter_and_the_editor_answer_as_the_command_does(page: Page) -> None:
    for chapter in chapters.CHAPTERS:
        page.do(f'document.querySelector("#{chapter.name}-guess").value = 5')
        value = run_button.show(chapter, chapter.defaults)["value"]
        assert press(page, chapter.name) == f"You guessed 5; it was {value:.3g}."
    assert press(page, "own") == "Done."
    assert "The protocol passed all checks" in page.do(
        "return document.querySelector('#own .out').innerText"
    )
    assert page.do(OVERFLOWING_CHAPTERS) == []


@pytest.mark.thorough
@pytest.mark.browser
def test_an_endless_loop_can_be_stopped_and_an_error_selects_its_line(page: Page) -> None:
    press(page, "own")
    write_code(page, "self.heard.add(message.id)", "while True: pass")
    stopped = page.do("""
        document.querySelector("#own form").requestSubmit();
        await new Promise((go) => setTimeout(go, 500));
        document.querySelector("#own .stop").click();
        return document.querySelector("#own .said").textContent;
    """)
    assert stopped == "Stopped."
    write_code(page, "class Whisper(Protocol):", "class Whisper(Protocol:")
    assert "SyntaxError" in press(page, "own")
    selected = "const code = document.activeElement;"
    selected += "return code.value.slice(code.selectionStart, code.selectionEnd);"
    assert page.do(selected) == "class Whisper(Protocol:"
    assert "Nothing ran" in page.do(
        "return document.querySelector('#own .chapter-result').textContent"
    )


@pytest.mark.browser
def test_the_worker_cannot_connect_to_another_server(page: Page, tmp_path: Path) -> None:
    with serve(tmp_path) as address:
        request = f"""fetch("{address}", {{ mode: "no-cors" }})
            .then(() => postMessage("connected"), () => postMessage("blocked"));"""
        outcome = page.do(f"""
            const extended = script + encodeURIComponent({json.dumps(request)});
            const made = new Worker(extended, {{ type: "module" }});
            return new Promise((done) => {{ made.onmessage = ({{ data }}) => done(data); }});
        """)
    assert outcome == "blocked"


@pytest.mark.thorough
@pytest.mark.browser
def test_a_screen_reader_finds_a_name_for_everything_that_can_be_used(page: Page) -> None:
    page.do("document.querySelectorAll('details').forEach((each) => { each.open = true; });")
    nodes = page.call("Accessibility.getFullAXTree")["nodes"]
    roles = {"button", "checkbox", "combobox", "image", "link", "region", "slider", "spinbutton"}
    named = [
        (node["role"]["value"], node.get("name", {}).get("value"))
        for node in nodes
        if not node["ignored"] and node["role"]["value"] in roles | {"textbox"}
    ]
    assert {role for role, _ in named} == roles | {"textbox"}
    assert [role for role, name in named if not name] == []


@pytest.mark.browser
def test_a_page_in_one_file_needs_no_server(pyodide: Path, tmp_path: Path) -> None:
    file = write(tmp_path / "site", pyodide, one_file=True)
    with opened(file.as_uri(), tmp_path / "browser") as page:
        assert press(page, "own") == "Done."
