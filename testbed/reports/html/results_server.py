"""`testbed open`: the results folder as a page, served on this machine alone.

The page lists all runs with their headlines. A click on a run opens its report, and two ticked runs
can be compared. The page asks the server now and then how far the runs have got that go on.
"""

from __future__ import annotations

import fcntl
import json
import os
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qs, quote, unquote, urlsplit

from testbed.errors import TestbedError, UsageError
from testbed.records import _listing, atomic_files, run_directory, unfinished
from testbed.reports.html import rendering

LOOPBACK = "127.0.0.1"
ANSWER_S = 1.0
"""How long the server looks for missing headlines before it answers."""
BEGUN = (atomic_files.PARTIAL, unfinished.PREFIX)
"""How the names of folders begin whose runs go on, or were interrupted."""


class Entry(NamedTuple):
    """A run of the list."""

    path: str
    """Below the results folder: `latency/20261223T090404.383331Z-1`."""
    made: str
    """Date and time."""
    headline: str
    """Empty if it is not known yet."""
    evidence: str = ""
    """Where it ran. Empty for a validation, which has both kinds, or if it cannot be read."""
    given_name: str = ""
    """The name given with `--name`, if any."""
    settings: str = ""
    """The protocols, the sizes and the varied settings."""

    @property
    def order(self) -> tuple[str, str]:
        """The key that sorts runs by age. Within a minute, the name of the run directory
        decides."""
        return self.made, self.path.rpartition("/")[2]

    @property
    def address(self) -> str:
        return quote(self.path)


class ResultsServer(ThreadingHTTPServer):
    """Serves a results folder to browsers on this machine. `port` 0 is any free one."""

    daemon_threads = True

    def __init__(self, folder: Path, port: int = 0) -> None:
        super().__init__((LOOPBACK, port), Request)
        self.folder = folder
        self.address = f"http://{LOOPBACK}:{self.server_port}/"
        # Another website may give its own name this machine's address. Its requests name it.
        self.hosts = {f"{name}:{self.server_port}" for name in (LOOPBACK, "localhost")}
        self.listed: dict[str, Entry] = {}
        """Whole runs never change, so each is looked at once."""
        self.reading = threading.Lock()
        """Tables are read, and plots drawn, for one page at a time."""

    def runs(self) -> list[Entry]:
        """Returns all complete runs and sweeps, the newest first."""
        paths = [
            f"{place.name}/{run.name}"
            for place in os.scandir(self.folder)
            if place.is_dir()
            for run in os.scandir(place)
            if run.name != run_directory.LATEST and not run.name.startswith(BEGUN)
        ]
        known = {path: self.listed.get(path) or self._make_entry(path) for path in paths}
        self.listed = {path: entry for path, entry in known.items() if entry is not None}
        return sorted(self.listed.values(), key=lambda entry: entry.order, reverse=True)

    def _make_entry(self, path: str) -> Entry | None:
        """Returns the list entry of a run or a sweep; None for any other path."""
        run_dir, name = self.folder / path, path.rpartition("/")[2]
        if run_directory.is_complete_run(run_dir):
            made = f"{name[:4]}-{name[4:6]}-{name[6:8]} {name[9:11]}:{name[11:13]}"
        elif (run_dir / run_directory.SWEEP).is_file():
            time_s = (run_dir / run_directory.SWEEP).stat().st_mtime
            made = f"{datetime.fromtimestamp(time_s):%Y-%m-%d %H:%M}"
        else:
            return None
        result = _listing.describe_result(run_dir)
        # Programs may rely on the released value "on hosts". The page displays it as "emulated".
        evidence = result.evidence.replace("emulated", "on hosts") if result.protocols else ""
        headline = run_directory.read_current_headline(run_dir)
        return Entry(path, made, headline, evidence, result.given_name, result.describe_settings())

    def run(self, path: str) -> Path:
        """Returns the directory of the listed run with that path. Raises `UsageError` for any other
        path."""
        if path not in {entry.path for entry in self.runs()}:
            raise UsageError(f"{path}: there is no such run here; reload the list")
        return self.folder / path

    def news(self) -> dict[str, Any]:
        """Returns the update that the page polls for: the number of complete runs, some headlines
        that were missing, and the runs in progress."""
        listed, headlines = self.runs(), {}
        until = time.monotonic() + ANSWER_S
        for entry in listed:
            if not entry.headline and time.monotonic() < until:
                headlines[entry.path] = self._compute_headline(self.folder / entry.path)
                self.listed[entry.path] = entry._replace(headline=headlines[entry.path])
        return {"runs": len(listed), "headlines": headlines, "under_way": list(self.under_way())}

    def _compute_headline(self, run_dir: Path) -> str:
        """Computes and stores the headline of a run that an older version made."""
        from testbed.reports.html import content

        try:
            with self.reading:
                headline = content.load_content(run_dir)[0].headline
        except TestbedError as error:
            return f"This result cannot be read: {error}"
        with suppress(TestbedError):  # a folder that cannot be written can still be read
            run_directory.store_headline(run_dir, headline)
        return headline

    def under_way(self) -> Iterator[dict[str, Any]]:
        """Yields the name of each run in progress, with its numbers of finished and of all
        cells."""
        for path in sorted(self.folder.glob(f"*/{unfinished.PREFIX}*")):
            if (
                lock := atomic_files.lock_directory(path, fcntl.LOCK_NB)
            ) >= 0:  # nobody works on it
                os.close(lock)
                continue
            with suppress(TestbedError, OSError):
                done, cells = unfinished.count_cells(path)
                yield {"name": path.parent.name, "done": done, "cells": cells}

    def answer(self, address: str) -> tuple[str, str]:
        """Returns the content type and the text of the page at a URL. Raises `TestbedError` if
        there is none."""
        asked = urlsplit(address)
        match unquote(asked.path).strip("/").partition("/"):
            case ["", _, _]:
                return "text/html", rendering.render(
                    "home.html", runs=self.runs(), place=self.folder
                )
            case ["news", _, ""]:
                return "application/json", json.dumps(self.news())
            case ["run", _, path]:
                return "text/html", self._render_report(self.run(path))
            case ["compare", _, ""]:
                paths = [self.run(path) for path in parse_qs(asked.query).get("run", ())]
                if len(paths) != 2:
                    raise UsageError("compare: select two runs in the list")
                return "text/html", self._render_comparison(*paths)
        raise UsageError(f"{asked.path}: there is no such page; start at {self.address}")

    def _render_report(self, run_dir: Path) -> str:
        from testbed.reports import html

        with self.reading:
            return html.text(run_dir)

    def _render_comparison(self, first: Path, second: Path) -> str:
        from testbed.analysis.summaries.differences import Group
        from testbed.reports import html, text_tables

        with self.reading:
            one, other = (
                Group(f"{path.parent.name}/{path.name}", run_directory.load(path))
                for path in (first, second)
            )
            return html.comparison(text_tables.compare_groups(one, other))


class Request(BaseHTTPRequestHandler):
    """One request of a browser. Only reading is possible."""

    server: ResultsServer

    def do_GET(self) -> None:
        if self.headers.get("Host") not in self.server.hosts:
            self._send(HTTPStatus.FORBIDDEN, "text/plain", f"open {self.server.address}")
            return
        try:
            kind, text = self.server.answer(self.path)
        except TestbedError as error:
            self._send(HTTPStatus.NOT_FOUND, "text/plain", str(error))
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
            self.end_headers()
            self.wfile.write(data)

    def log_message(self, format: str, *args: object) -> None:
        """Suppresses the log of requests."""
