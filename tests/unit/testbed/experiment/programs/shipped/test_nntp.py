"""The news server on this machine alone: what peers, readers and careless clients get."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest

from testbed.experiment.programs.shipped import nntp

HERE = "127.0.0.1"
ARTICLE = (
    b"Path: other!poster\r\nMessage-ID: <a@test>\r\nDate: Mon, 21 Dec 2026 05:00:00 +0000\r\n"
    b"From: me <me@test>\r\nNewsgroups: testbed.news\r\nSubject: one\r\n\r\n.dot\r\ntext\r\n"
)


class Caller:
    """A client that says lines and hears answers."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def ask(self, line: str | bytes, data: bytes = b"") -> str:
        self.writer.write((line if isinstance(line, bytes) else line.encode()) + b"\r\n" + data)
        return (await self.reader.readline()).decode().strip()

    async def lines(self) -> bytes:
        found = await nntp.read_block(self.reader)
        assert found is not None
        return found


def ports(count: int) -> list[int]:
    taken = [socket.create_server((HERE, 0)) for _ in range(count)]
    found = [each.getsockname()[1] for each in taken]
    for each in taken:
        each.close()
    return found


async def call(port: int) -> Caller:
    caller = Caller(*await asyncio.open_connection(HERE, port))
    assert (await caller.reader.readline()).startswith(b"200 ")
    return caller


def alone(tmp_path: Path, test: Callable[[nntp.Server, int], Awaitable[Any]]) -> None:
    async def play() -> None:
        (port,) = ports(1)
        async with nntp.running("me.test", tmp_path, HERE, port, {}, False) as server:
            async with asyncio.timeout(20):
                await test(server, port)

    asyncio.run(play())


@pytest.mark.long
@pytest.mark.parametrize("blind", [False, True])
def test_an_article_gets_to_every_server_once(tmp_path: Path, capsys: Any, blind: bool) -> None:
    async def play() -> list[nntp.Server]:
        at = dict(zip("abcd", ports(4), strict=True))
        async with AsyncExitStack() as stack:
            servers = []
            for name, port in at.items():
                peers = {other: (HERE, at[other]) for other in at if other != name}
                made = nntp.running(name, tmp_path / name, HERE, port, peers, blind)
                servers.append(await stack.enter_async_context(made))
            for number in range(20):
                servers[number % 4].post(f"n{number}", "hello")
            async with asyncio.timeout(20):
                while any(len(each.store.order) < 20 for each in servers):
                    await asyncio.sleep(0.05)
        return servers

    servers = asyncio.run(play())
    assert capsys.readouterr().out.count("deliver") == 80
    sent = sum(each.counts["TAKETHIS"] for each in servers)
    assert sent >= 60 and blind == (sum(each.counts["CHECK"] for each in servers) == 0)
    assert blind or sent < 80


@pytest.mark.parametrize(
    ("line", "answer"),
    [
        ("", "500"),
        ("NONSENSE", "500"),
        ("CHECK", "501"),
        ("CHECK <a@test> <b@test>", "501"),
        ("CHECK no-id", "438 no-id"),
        ("CHECK <" + "x" * 250 + ">", "438"),
        ("check <a@test>", "238 <a@test>"),
        ("CHECK " + "x" * 9000, "501"),
        (b"\xff\x00\xfe", "500"),
        ("MODE NONSENSE", "501"),
        ("MODE STREAM", "203"),
        ("ARTICLE", "412"),
        ("ARTICLE <no@test>", "430"),
        ("GROUP alt.nonsense", "411"),
        ("POST", "440"),
    ],
)
def test_each_command_gets_its_reply_and_the_connection_stays_open(
    tmp_path: Path, line: str | bytes, answer: str
) -> None:
    async def test(server: nntp.Server, port: int) -> None:
        caller = await call(port)
        assert (await caller.ask(line)).startswith(answer)
        assert (await caller.ask("DATE")).startswith("111 ")  # and it goes on

    alone(tmp_path, test)


def test_a_reader_can_fetch_an_article_that_a_peer_has_fed(tmp_path: Path) -> None:
    async def test(server: nntp.Server, port: int) -> None:
        peer, reader = await call(port), await call(port)
        assert await peer.ask("CHECK <a@test>") == "238 <a@test>"
        assert await reader.ask("CHECK <a@test>") == "431 <a@test>"
        data = nntp.encode_block(ARTICLE)
        assert b"\r\n..dot\r\n" in data
        assert await peer.ask("TAKETHIS <a@test>", data) == "239 <a@test>"
        assert await peer.ask("TAKETHIS <a@test>", data) == "439 <a@test>"
        assert await peer.ask("IHAVE <a@test>") == "435 not wanted"
        assert await reader.ask("GROUP testbed.news") == "211 1 1 1 testbed.news"
        assert await reader.ask("ARTICLE 1") == "220 1 <a@test>"
        kept = await reader.lines()
        assert kept == ARTICLE.replace(b"Path: other", b"Path: me.test!other")
        assert await reader.ask("OVER 1-") == "224 overview follows"
        assert (await reader.lines()).startswith(b"1\tone\tme <me@test>\t")

    alone(tmp_path, test)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"Subject: one\r\n", b""),
        (b"<a@test>", b"<b@test>"),
        (b"Path: other", b"Path: me.test"),
        (b"text", b"x" * nntp.LARGEST),
    ],
    ids=["no subject", "another article", "a loop", "too large"],
)
def test_a_bad_article_is_rejected_and_the_next_one_taken(
    tmp_path: Path, old: bytes, new: bytes
) -> None:
    async def test(server: nntp.Server, port: int) -> None:
        peer = await call(port)
        bad = nntp.encode_block(ARTICLE.replace(old, new))
        assert await peer.ask("TAKETHIS <a@test>", bad) == "439 <a@test>"
        good = nntp.encode_block(ARTICLE.replace(b"<a@", b"<c@"))
        assert await peer.ask("TAKETHIS <c@test>", good) == "239 <c@test>"

    alone(tmp_path, test)


def test_half_an_article_leaves_nothing_behind(tmp_path: Path) -> None:
    async def test(server: nntp.Server, port: int) -> None:
        peer, other = await call(port), await call(port)
        assert await peer.ask("CHECK <a@test>") == "238 <a@test>"
        peer.writer.write(b"TAKETHIS <a@test>\r\n" + ARTICLE[:90])
        await peer.writer.drain()
        peer.writer.close()
        while server.coming:
            await asyncio.sleep(0.01)
        assert await other.ask("CHECK <a@test>") == "238 <a@test>"

    alone(tmp_path, test)


@pytest.mark.long
def test_a_client_that_never_reads_is_cut_off_and_harms_nobody(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(nntp, "SLOW_S", 0.5)

    async def test(server: nntp.Server, port: int) -> None:
        server.post("long", "x" * 500_000)
        greedy, other = await call(port), await call(port)
        greedy.writer.write(b"ARTICLE <long@test>\r\n" * 1000)
        assert (await other.ask("DATE")).startswith("111 ")
        size = len(await greedy.reader.read(-1)) if await asyncio.sleep(1.5, True) else 0
        assert size < 20 * 500_000  # of 500 MB that it has asked for

    alone(tmp_path, test)


def test_history_outlives_articles_and_the_server(tmp_path: Path) -> None:
    now = 1e9
    store = nntp.Store(tmp_path, lambda: now)
    server = nntp.Server("me.test", store)
    assert server.take(ARTICLE, "<a@test>")
    again = nntp.Server("me.test", nntp.Store(tmp_path, lambda: now))
    assert again.wants("<a@test>") == "no" and again.store.order == ["<a@test>"]
    now += nntp.KEPT_S + 1
    again.store.expire()
    assert again.store.get("<a@test>") is None and not again.take(ARTICLE, "<a@test>")
    now += nntp.REMEMBERED_S
    again.store.expire()
    assert again.wants("<a@test>") == "yes"
