"""Drives a page in headless Chromium over its debugging pipe, for tests of pages."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import IO, Any

from tests import packages

QUIET = ("gpu", "quic", "background-networking", "component-update", "sync")


@dataclass
class Page:
    """One page. Chromium's answers have the number of the question."""

    asked: IO[bytes]
    said: IO[bytes]
    session: str = ""
    numbers: Iterator[int] = field(default_factory=count)

    def call(self, method: str, **values: Any) -> dict[str, Any]:
        """A method of the DevTools protocol."""
        number = next(self.numbers)
        question = {"id": number, "method": method, "params": values}
        if self.session:
            question["sessionId"] = self.session
        self.asked.write(json.dumps(question).encode() + b"\0")
        self.asked.flush()
        while True:
            answer = json.loads(self._next())
            if answer.get("id") == number:
                assert "error" not in answer, answer
                found: dict[str, Any] = answer["result"]
                return found

    def do(self, script: str) -> Any:
        """Runs the body of an async function in the page; returns what it returns."""
        found = self.call(
            "Runtime.evaluate",
            expression=f"(async () => {{ {script} }})()",
            awaitPromise=True,
            returnByValue=True,
        )
        assert "exceptionDetails" not in found, found["exceptionDetails"]
        return found["result"].get("value")

    def _next(self) -> bytes:
        message = bytearray()
        while (byte := self.said.read(1)) != b"\0":
            assert byte, "chromium ended"
            message += byte
        return bytes(message)


def command(profile: Path) -> list[str]:
    """Headless Chromium, installed if it is missing. `profile` is a new folder for its files."""
    words = [packages.need("chromium", "chromium"), "--headless", "--no-first-run"]
    words += [f"--user-data-dir={profile}", *(f"--disable-{each}" for each in QUIET)]
    return words + ["--no-sandbox"] * (os.geteuid() == 0)  # it refuses to run as root without


@contextmanager
def opened(address: str, profile: Path) -> Iterator[Page]:
    """A page at an address."""
    words = [*command(profile), "--remote-debugging-pipe"]
    theirs_in, asked = os.pipe()
    said, theirs_out = os.pipe()
    # Chromium reads from 3 and writes to 4.
    script = 'exec "$@" 3<&"$IN" 4>&"$OUT" 2>/dev/null'
    with (
        open(asked, "wb") as to,
        open(said, "rb") as back,
        subprocess.Popen(
            ["bash", "-c", script, "bash", *words],
            pass_fds=(theirs_in, theirs_out),
            env={**os.environ, "IN": str(theirs_in), "OUT": str(theirs_out)},
        ) as browser,
    ):
        os.close(theirs_in)
        os.close(theirs_out)
        try:
            page = Page(to, back)
            target = page.call("Target.createTarget", url="about:blank")["targetId"]
            attached = page.call("Target.attachToTarget", targetId=target, flatten=True)
            page.session = attached["sessionId"]
            page.call("Page.navigate", url=address)
            page.do("""if (document.readyState !== "complete")
                await new Promise((loaded) => { onload = loaded; });""")
            yield page
        finally:
            browser.terminate()
