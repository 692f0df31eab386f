"""Polls of programs: how responses are fetched, and which of their events are new."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from select import select

import pytest

from testbed.emulator.programs.output_parser import ProgramEvent, ResponseFilter
from testbed.emulator.programs.polling import HttpRequest

LONG = "x" * 300_000


class Handler(BaseHTTPRequestHandler):
    """Answers as a program would."""

    def do_GET(self) -> None:
        found = self.path == "/members?alive=1"
        self.send_response(200 if found else 404)
        self.end_headers()
        self.wfile.write(LONG.encode())

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def port() -> Iterator[int]:
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server.server_port
        server.shutdown()


def asked(address: str) -> str:
    request = HttpRequest(address)
    answer = None
    while answer is None:
        assert select([request], [], [], 5)[0]
        answer = request.read()
    request.close()
    return answer


def test_a_poll_returns_the_whole_body_or_nothing_on_an_error(port: int) -> None:
    assert asked(f"http://127.0.0.1:{port}/members?alive=1") == LONG
    assert asked(f"http://127.0.0.1:{port}/nothing") == ""


def test_a_program_that_does_not_listen_yet_has_no_answer(port: int) -> None:
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        closed = server.server_port
    assert asked(f"http://127.0.0.1:{closed}/members") == ""


def test_only_events_absent_from_the_previous_answer_are_new() -> None:
    one, two = ProgramEvent("joined", "h1"), ProgramEvent("joined", "h2")
    answers = ResponseFilter()
    assert not answers.has_responded
    assert [
        answers.find_new_events(said) for said in ([one, one], [one, two], [two], [one, two])
    ] == [
        [one],
        [two],
        [],
        [one],
    ]
