"""Serves the results folder for `testbed open`, on the loopback interface and protected by a token.

The page lists all runs with their headlines. A click on a run opens its report, and two ticked runs
can be compared. The page asks the server now and then how far the runs have got that go on.
"""

import json
import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, quote, unquote, urlsplit

from testbed.errors import TestbedError, UsageError
from testbed.records import atomic_files, listing, run_directory, unfinished
from testbed.reports.html import list_entries, rendering, run_page
from testbed.reports.html.list_entries import Entry
lazy from testbed.evaluation.effects import differences
lazy from testbed.evaluation.stored import compared_results, result_tables
lazy from testbed.reports import html
lazy from testbed.reports.html import run_content
lazy from testbed.summary.answer import group_comparison

LOOPBACK = "127.0.0.1"
ANSWER_S = 1.0
"""How long the server looks for missing headlines before it answers."""
KEPT_REPORTS = 8
"""So many reports stay in memory. That of a validation takes seconds to make, and a few MB."""
STORED = "stored"
"""The first part of the address of a result's stored `report.html`."""
_SANDBOX = "sandbox; default-src 'none'; img-src data:; style-src 'unsafe-inline'"
"""The security policy for a stored page, which a stranger may have written. It can run no script
and load nothing, and its links send no address, which would reveal the token."""


class ResultsServer(ThreadingHTTPServer):
    """Serves a results folder to browsers on this machine. `port` 0 is any free one."""

    daemon_threads = True

    def __init__(self, folder: Path, port: int = 0) -> None:
        super().__init__((LOOPBACK, port), Request)
        self.folder = folder
        self.token = secrets.token_urlsafe()
        """Each request needs it. It is not a cookie, because browsers send those to all ports."""
        self.address = f"http://{LOOPBACK}:{self.server_port}/?token={self.token}"
        # Another website may give its own name this machine's address. Its requests name it.
        self.hosts = {f"{name}:{self.server_port}" for name in (LOOPBACK, "localhost")}
        self.listed: dict[str, Entry] = {}
        """A complete result is read again only after its folder has changed."""
        self.reading = threading.Lock()
        """Tables are read, and plots drawn, for one page at a time."""
        self._render_kept = lru_cache(KEPT_REPORTS)(_render_version)

    def runs(self) -> list[Entry]:
        """Returns all complete runs and all sweeps, the newest first."""
        listed = {}
        for folder in listing.find_result_folders(self.folder):
            if folder.name != run_directory.LATEST and not unfinished.is_unfinished(folder):
                with suppress(FileNotFoundError):  # it was just removed
                    entry = self._get_entry(folder)
                    listed[entry.path] = entry
        self.listed = listed
        return sorted(listed.values(), key=lambda entry: entry.order, reverse=True)

    def _get_entry(self, folder: Path) -> Entry:
        known = self.listed.get(f"{folder.parent.name}/{folder.name}")
        if known and known.changed_ns == folder.stat().st_mtime_ns and not known.trials:
            return known
        return list_entries.read_entry(folder)

    def run(self, path: str) -> Entry:
        """Returns the listed run with that path. Raises `UsageError` for any other path."""
        for entry in self.runs():
            if entry.path == path:
                return entry
        raise UsageError(f"{path}: there is no such run here")

    def news(self) -> dict[str, Any]:
        """Returns the update that the page polls for: the number of complete runs, some headlines
        that were missing, the runs in progress, and how to continue interrupted sweeps."""
        listed, headlines = self.runs(), {}
        under_way = [*self.under_way()]
        until = time.monotonic() + ANSWER_S
        for entry in listed:
            if not entry.headline and time.monotonic() < until:
                headlines[entry.path] = self._compute_headline(self.folder / entry.path)
                self.listed[entry.path] = entry._replace(headline=headlines[entry.path])
            if entry.trials and not entry.remedy:
                done, cells = entry.trials
                under_way.append({"name": entry.name, "done": done, "cells": cells, "of": "trials"})
        # The headline of a sweep changes as it proceeds.
        changing = {each.path: each.headline for each in listed if not each.is_comparable}
        return {
            "runs": len(listed),
            "headlines": headlines,
            "changing": changing,
            "remedies": {each.path: each.remedy for each in listed if each.remedy},
            "under_way": under_way,
        }

    def _compute_headline(self, run_dir: Path) -> str:
        """Computes and stores the headline of a run that an older version made."""
        try:
            with self.reading:
                headline = run_content.load_content(run_dir)[0].headline
        except (TestbedError, OSError) as error:
            return f"This result cannot be read: {error}"
        with suppress(TestbedError):  # a folder that cannot be written can still be read
            run_directory.store_headline(run_dir, headline)
        return headline

    def under_way(self) -> Iterator[dict[str, Any]]:
        """Yields the name of each run in progress, with its numbers of finished and of all
        cells."""
        for path in sorted(self.folder.glob(f"*/{unfinished.PREFIX}*")):
            with suppress(TestbedError, OSError):
                if atomic_files.is_locked(path):
                    done, cells = unfinished.count_cells(path)
                    yield {"name": path.parent.name, "done": done, "cells": cells}

    def answer(self, address: str) -> tuple[str, str]:
        """Returns the content type and the text of the page at a URL. Raises `TestbedError` if
        there is none."""
        asked = urlsplit(address)
        match unquote(asked.path).strip("/").partition("/"):
            case ["", _, _]:
                return "text/html", rendering.render(
                    "home.html", runs=self.runs(), place=self.folder, token=self.token
                )
            case ["news", _, ""]:
                return "application/json", json.dumps(self.news())
            case ["run", _, path]:
                return "text/html", self._render_report(self.folder / self.run(path).path)
            case [place, _, path] if place == STORED:
                file = self.folder / self.run(path).path / run_page.NAME
                if _is_stored_report(file):
                    return "text/html", file.read_text("utf-8", "replace")
            case ["compare", _, ""]:
                chosen = [self.run(path) for path in parse_qs(asked.query).get("run", ())]
                if len(chosen) != 2:
                    raise UsageError("compare: select two runs in the list")
                return "text/html", self._render_comparison(chosen)
        raise UsageError(f"{asked.path}: there is no such page")

    def _render_report(self, run_dir: Path) -> str:
        stored_report = ""
        if _is_stored_report(run_dir / run_page.NAME):
            path = quote(run_dir.relative_to(self.folder).as_posix())
            stored_report = f"/{STORED}/{path}?token={self.token}"
        with self.reading:
            return self._render_kept(run_dir, self.address, stored_report, _describe_files(run_dir))

    def _render_comparison(self, chosen: list[Entry]) -> str:
        """Returns the page that compares the newer of two results with the older."""
        chosen = sorted(chosen, key=lambda each: each.order)
        paths = [run_directory.find(str(self.folder / each.path), self.folder) for each in chosen]
        with self.reading:
            groups = compared_results.read_groups(paths)
            return html.comparison(
                group_comparison.describe_groups(differences.compare_groups(*groups)), self.address
            )


def _is_stored_report(file: Path) -> bool:
    return file.is_file() and not file.is_symlink()  # a link could lead to any private file


def _render_version(run_dir: Path, home: str, stored_report: str, _files: object) -> str:
    """Returns the report of a result. `_files` tells the versions of the result apart.

    A stored `report.html` may be outdated, so the page links to it only if runs are missing.
    """
    return html.text(run_dir, home=home, stored_report=stored_report)


def _describe_files(run_dir: Path) -> frozenset[tuple[Path, int, int]]:
    """Returns the path, size and time of change of each file that a result's report may show. Those
    of a validation's experiments are outside its own directory."""
    folders = {run_dir}
    if not (run_dir / run_directory.SWEEP).is_file():
        folders.update(result_tables.list_run_directories(run_dir))
    files = set()
    for folder in folders:
        for path in folder.rglob("*"):
            # No report shows headlines or hidden files, and the list writes both.
            if path.name == run_directory.HEADLINE or path.name.startswith(".") or path.is_dir():
                continue
            with suppress(OSError):  # a broken link, or a file that was just removed
                status = path.stat()
                files.add((path, status.st_size, status.st_ctime_ns))
    return frozenset(files)


class Request(BaseHTTPRequestHandler):
    """One request of a browser. Only reading is possible."""

    server: ResultsServer

    def do_GET(self) -> None:
        token = parse_qs(urlsplit(self.path).query).get("token", [""])[0]
        has_token = secrets.compare_digest(token.encode(), self.server.token.encode())
        if not has_token or self.headers.get("Host") not in self.server.hosts:
            remedy = "open the whole address that `testbed open` printed, with its token"
            self._send(HTTPStatus.FORBIDDEN, "text/plain", remedy)
            return
        try:
            kind, text = self.server.answer(self.path)
        except (TestbedError, OSError) as error:
            page = rendering.render("error.html", message=str(error), home=self.server.address)
            self._send(HTTPStatus.NOT_FOUND, "text/html", page)
        else:
            self._send(HTTPStatus.OK, kind, text)

    def _send(self, status: HTTPStatus, kind: str, text: str) -> None:
        data = text.encode("utf-8", "replace")
        with suppress(ConnectionError):  # the reader went to another page
            self.send_response(status)
            self.send_header("Content-Type", f"{kind}; charset=utf-8")
            self.send_header("Content-Length", str(len(data)))
            self.send_header("Cache-Control", "no-store")
            self.send_header("X-Content-Type-Options", "nosniff")
            if unquote(urlsplit(self.path).path).strip("/").startswith(STORED):
                self.send_header("Content-Security-Policy", _SANDBOX)
            self.end_headers()
            self.wfile.write(data)

    def log_message(self, format: str, *args: object) -> None:
        """Suppresses the log of requests."""
