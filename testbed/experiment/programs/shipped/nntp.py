"""A small Usenet news server, which accepts articles from its peers, forwards them, and serves
readers.

    python3 nntp.py [--blind]       on a host of the testbed, which says where it is (TESTBED_*)

It speaks NNTP (RFC 3977) with streaming feeds (RFC 4644). An article that is new here goes to all
peers that its Path does not name. A peer is asked by CHECK whether it wants the article, and then
gets it by TAKETHIS. With `--blind` it gets it unasked. A line on the standard input posts an
article: its name, and the text.

Articles and history are in the folder in which the server starts. The history remembers an article
longer than the article lasts, so an old copy that comes back is refused. After a restart the server
offers its peers again what it has.

Left out: posting by readers, authentication, groups beyond one, and control messages.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import os
import signal
import socket
import sys
import time
from collections import Counter, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from email.utils import formatdate
from pathlib import Path
from typing import ClassVar, NamedTuple

GROUP = "testbed.news"
NEEDED = ("path", "message-id", "date", "from", "newsgroups", "subject")
"""The headers without which there is no article (RFC 5536)."""
OVERVIEW = ("Subject", "From", "Date", "Message-ID", "References")
LINE = 512
"""Octets of a command, with its end (RFC 3977, 3.1)."""
LONGEST_ID = 250
LARGEST = 1_000_000
"""Octets of an article; a longer one is read, but not kept."""
WINDOW = 100
"""Articles offered to a peer that it has not answered yet."""
SLOW_S = 60.0
"""A client that takes no data for so long is cut off."""
RETRY_S = 1.0
KEPT_S, REMEMBERED_S = 10 * 86_400.0, 20 * 86_400.0


class Article(NamedTuple):
    """One article, with CRLF line ends and without the final dot."""

    id: str
    path: tuple[str, ...]
    headers: dict[str, str]
    data: bytes

    @property
    def body(self) -> bytes:
        return self.data.partition(b"\r\n\r\n")[2]

    @property
    def head(self) -> bytes:
        return self.data.partition(b"\r\n\r\n")[0] + b"\r\n"

    @classmethod
    def read(cls, data: bytes) -> Article:
        """Parses an article. Raises `ValueError` if it is malformed."""
        head, gap, _ = data.partition(b"\r\n\r\n")
        headers: dict[str, str] = {}
        name = ""
        for line in head.decode("utf-8", "replace").split("\r\n"):
            if line[:1] in (" ", "\t") and name:
                headers[name] += " " + line.strip()
                continue
            name, colon, value = line.partition(":")
            name = name.lower()
            if not colon or not name or name in headers:
                raise ValueError(f"header {line[:40]!r}")
            headers[name] = value.strip()
        if missing := [each for each in NEEDED if not headers.get(each)]:
            raise ValueError(f"no {missing[0]}")
        if not gap:
            raise ValueError("no body")
        return cls(headers["message-id"], tuple(headers["path"].split("!")), headers, data)

    def through(self, name: str) -> Article:
        """Returns the article with the server `name` prepended to its Path."""
        old = self.headers["path"]
        lines = self.data.split(b"\r\n")
        place = next(n for n, line in enumerate(lines) if line[:5].lower() == b"path:")
        while lines[place + 1][:1] in (b" ", b"\t"):
            del lines[place + 1]
        lines[place] = f"Path: {name}!{old}".encode()
        return Article.read(b"\r\n".join(lines))


class Store:
    """Articles and history on disk."""

    def __init__(self, folder: Path, now: Callable[[], float] = time.time) -> None:
        self.articles = folder / "articles"
        self.articles.mkdir(parents=True, exist_ok=True)
        self.now = now
        self.history: dict[str, float] = {}
        """When each article arrived, or was refused for good."""
        self.order: list[str] = []
        """The articles of the group; an article's number is its place, from 1."""
        self.file = folder / "history"
        lines = self.file.read_text().splitlines() if self.file.exists() else []
        for line in lines:
            id, tab, at = line.partition("\t")
            with contextlib.suppress(ValueError):  # a line that a crash has torn
                if tab:
                    self.history[id] = float(at)
                    self.order += [id] if self._get_article_path(id).exists() else []
        self._log = self.file.open("a")

    def _get_article_path(self, id: str) -> Path:
        return self.articles / hashlib.sha256(id.encode()).hexdigest()[:32]

    def add(self, article: Article) -> None:
        place = self._get_article_path(article.id)
        part = place.with_suffix(".part")
        part.write_bytes(article.data)
        part.replace(place)
        self.order.append(article.id)
        self.remember(article.id)

    def remember(self, id: str) -> None:
        """Records an article's id in the history, so that further copies are refused."""
        self.history[id] = self.now()
        self._log.write(f"{id}\t{self.history[id]:.3f}\n")
        self._log.flush()

    def get(self, id: str) -> Article | None:
        try:
            return Article.read(self._get_article_path(id).read_bytes())
        except (FileNotFoundError, ValueError):
            return None

    def expire(self) -> None:
        """Deletes the articles older than 10 days, and their history entries after 20 days."""
        now = self.now()
        for id in [id for id, at in self.history.items() if now - at > KEPT_S]:
            self._get_article_path(id).unlink(missing_ok=True)
            if now - self.history[id] > REMEMBERED_S:
                del self.history[id]
        part = self.file.with_suffix(".part")
        part.write_text("".join(f"{id}\t{at:.3f}\n" for id, at in self.history.items()))
        part.replace(self.file)
        self._log.close()
        self._log = self.file.open("a")


class Server:
    """One news server: what it does with articles, whoever brings them."""

    def __init__(self, name: str, store: Store) -> None:
        self.name = name
        self.store = store
        self.feeds: list[Feed] = []
        self.coming: set[str] = set()
        """Articles that a peer is about to send."""
        self.counts: Counter[str] = Counter()

    def wants(self, id: str) -> str:
        """Returns whether the server wants an article: "yes", "no", or "later" if a peer is about
        to send it."""
        if id in self.store.history or not _is_message_id(id):
            return "no"
        return "later" if id in self.coming else "yes"

    def take(self, data: bytes, id: str) -> bool:
        """Stores and forwards a new, valid article, and returns whether it was accepted. The id of
        an invalid article is remembered."""
        if id in self.store.history or not _is_message_id(id):
            return False
        try:
            article = Article.read(data)
            if article.id != id or self.name in article.path:
                raise ValueError("another article, or one of a loop")
        except ValueError:
            self.store.remember(id)
            return False
        article = article.through(self.name)
        self.store.add(article)
        print(json.dumps({"deliver": id.strip("<>").partition("@")[0]}), flush=True)
        for feed in self.feeds:
            feed.offer(article)
        return True

    def post(self, name: str, text: str) -> None:
        """Creates an article with this name and text, stores it, and offers it to the peers."""
        id = f"<{name}@test>"
        lines = (
            *("Path: not-for-mail", f"Message-ID: {id}", f"Date: {formatdate()}"),
            *("From: testbed <testbed@test>", f"Newsgroups: {GROUP}", f"Subject: {name}"),
            *("", text, ""),
        )
        self.take("\r\n".join(lines).encode(), id)


def _is_message_id(text: str) -> bool:
    inside = text[1:-1]
    plain = text.isascii() and text.isprintable() and not set("<> ") & set(inside)
    return (
        text[:1] == "<" and text[-1:] == ">" and bool(inside) and plain and len(text) <= LONGEST_ID
    )


# Lines


async def read_line(reader: asyncio.StreamReader) -> bytes | None:
    """Reads a command line without its line end; None if it was too long. Raises `EOFError` at the
    end."""
    whole, line = True, b""
    while not line.endswith(b"\n"):
        try:
            line = await reader.readuntil(b"\n")
        except asyncio.LimitOverrunError as error:
            line = await reader.readexactly(error.consumed)
            whole = False
        except asyncio.IncompleteReadError:
            raise EOFError from None
    return line.rstrip(b"\r\n") if whole and len(line) <= LINE else None


async def read_block(reader: asyncio.StreamReader) -> bytes | None:
    """Reads the lines up to a single dot; None if they were too long to keep."""
    lines: list[bytes] = []
    size, begins = 0, True
    while True:
        try:
            line = await reader.readuntil(b"\n")
        except asyncio.LimitOverrunError as error:
            line = await reader.readexactly(error.consumed)
        except asyncio.IncompleteReadError:
            raise EOFError from None
        if begins and line in (b".\r\n", b".\n"):
            return b"".join(lines) if size <= LARGEST else None
        if begins and line.startswith(b"."):
            line = line[1:]
        begins = line.endswith(b"\n")
        size += len(line)
        if size <= LARGEST:
            lines.append(line)


def encode_block(data: bytes) -> bytes:
    """Encodes lines as an NNTP data block: leading dots are doubled, and a single dot ends it."""
    lines = data.removesuffix(b"\r\n").split(b"\r\n") if data else []
    stuffed = (b"." + line if line.startswith(b".") else line for line in lines)
    return b"".join(line + b"\r\n" for line in stuffed) + b".\r\n"


class Client:
    """One connection: a peer that feeds this server, or a newsreader."""

    def __init__(
        self, server: Server, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.server = server
        self.store = server.store
        self.reader = reader
        self.writer = writer
        self.selected = False
        """Whether the client is in the group."""
        self.number = 0
        """The current article of the group; 0 for none."""
        self.coming: set[str] = set()
        """Articles that this client was asked for."""

    async def serve(self) -> None:
        """Answers commands until the client leaves, or takes no more data."""
        try:
            await self.say(f"200 {self.server.name} ready")
            while await self.answer(await read_line(self.reader)):
                pass
        except (EOFError, OSError, TimeoutError):
            pass
        finally:
            self.server.coming -= self.coming
            self.writer.close()

    async def say(self, line: str, data: bytes = b"") -> None:
        """Sends a response line and an optional data block to the client."""
        self.writer.write(line.encode() + b"\r\n" + data)
        async with asyncio.timeout(SLOW_S):
            await self.writer.drain()

    async def answer(self, line: bytes | None) -> bool:
        """Answers one command. Returns false if it was the last one."""
        words = [] if line is None else line.decode("utf-8", "replace").split()
        if not words:
            await self.say("501 line too long" if line is None else "500 say something")
            return True
        command, *given = words
        name = command.upper()
        if name == "QUIT":
            await self.say("205 bye")
            return False
        known = self.COMMANDS.get(name)
        if known is None:
            await self.say(f"500 {name[:20]}: unknown")
        elif not known[1] <= len(given) <= known[2]:
            if name == "TAKETHIS":  # its article is under way all the same
                await read_block(self.reader)
            await self.say("501 syntax")
        else:
            await known[0](self, *given)
        return True

    # From peers

    async def check(self, id: str) -> None:
        """Answers CHECK: tells the peer whether to send an article."""
        wanted = self.server.wants(id)
        if wanted == "yes":
            self._mark_incoming(id)
        code = {"yes": 238, "later": 431, "no": 438}[wanted]
        await self.say(f"{code} {id}")

    async def take_this(self, id: str) -> None:
        """Answers TAKETHIS: reads an article, and accepts or rejects it."""
        data = await read_block(self.reader)
        self._unmark_incoming(id)
        taken = data is not None and self.server.take(data, id)
        await self.say(f"{239 if taken else 439} {id}")

    async def i_have(self, id: str) -> None:
        """Answers IHAVE: asks for the article if it is wanted, and then accepts or rejects it."""
        wanted = self.server.wants(id)
        if wanted != "yes":
            await self.say("435 not wanted" if wanted == "no" else "436 try again later")
            return
        self._mark_incoming(id)
        await self.say("335 send it")
        data = await read_block(self.reader)
        self._unmark_incoming(id)
        taken = data is not None and self.server.take(data, id)
        await self.say("235 thank you" if taken else "437 rejected")

    def _mark_incoming(self, id: str) -> None:
        self.coming.add(id)
        self.server.coming.add(id)

    def _unmark_incoming(self, id: str) -> None:
        self.coming.discard(id)
        self.server.coming.discard(id)

    async def mode(self, kind: str) -> None:
        """Answers MODE STREAM and MODE READER."""
        answers = {"STREAM": "203 streaming permitted", "READER": "201 no posting"}
        await self.say(answers.get(kind.upper(), "501 unknown mode"))

    async def capabilities(self, _: str = "") -> None:
        lines = (
            "VERSION 2",
            "READER",
            "IHAVE",
            "STREAMING",
            "OVER MSGID",
            "LIST ACTIVE NEWSGROUPS",
        )
        await self.say("101 capabilities:", encode_block("\r\n".join(lines).encode()))

    # From newsreaders

    async def group(self, name: str) -> None:
        """Answers GROUP: selects the newsgroup and its first article."""
        if name != GROUP:
            await self.say("411 no such group")
            return
        self.selected = True
        self.number = min(1, len(self.store.order))
        await self.say(f"211 {self._format_group_range()} {GROUP}")

    async def list_group(self, name: str = "", _: str = "") -> None:
        """Answers LISTGROUP with the numbers of all articles."""
        if not name and not self.selected:
            await self.say("412 no group selected")
        elif name not in ("", GROUP):
            await self.say("411 no such group")
        else:
            self.selected = True
            self.number = min(1, len(self.store.order))
            there = "\r\n".join(map(str, range(1, len(self.store.order) + 1)))
            await self.say(
                f"211 {self._format_group_range()} {GROUP} list follows",
                encode_block(there.encode()),
            )

    async def new_groups(self, *_: str) -> None:
        await self.say("231 none", encode_block(b""))

    def _format_group_range(self) -> str:
        """Returns the count, the first number and the last number of the group's articles."""
        last = len(self.store.order)
        return f"{last} {min(1, last)} {last}"

    async def list(self, what: str = "ACTIVE", pattern: str = "") -> None:
        last = len(self.store.order)
        lists = {
            "ACTIVE": f"{GROUP} {last} {min(1, last)} n",
            "NEWSGROUPS": f"{GROUP}\tarticles of the testbed",
            "OVERVIEW.FMT": "\r\n".join(f"{name}:" for name in OVERVIEW) + "\r\n:bytes\r\n:lines",
        }
        if what.upper() in lists:
            await self.say("215 list follows", encode_block(lists[what.upper()].encode()))
        else:
            await self.say("503 no such list")

    def _select_article(self, which: str) -> tuple[int, Article | None, str]:
        """Looks up an article by message id or number; "" means the current one. Returns its
        number, the article or None, and the error response to send for None."""
        if which.startswith("<"):
            return 0, self.store.get(which), "430 no such article"
        if not self.selected:
            return 0, None, "412 no group selected"
        number = (
            int(which) if which.isascii() and which.isdecimal() else 0 if which else self.number
        )
        if not which and not number:
            return 0, None, "420 no current article"
        if not 1 <= number <= len(self.store.order):
            return 0, None, "423 no article of that number"
        article = self.store.get(self.store.order[number - 1])
        if article is not None:
            self.number = number
        return number, article, "423 no article of that number"

    async def _send_article_part(
        self, code: int, which: str, part: Callable[[Article], bytes] | None
    ) -> None:
        number, article, missing = self._select_article(which)
        if article is None:
            await self.say(missing)
        else:
            data = b"" if part is None else encode_block(part(article))
            await self.say(f"{code} {number} {article.id}", data)

    async def article(self, which: str = "") -> None:
        await self._send_article_part(220, which, lambda article: article.data)

    async def head(self, which: str = "") -> None:
        await self._send_article_part(221, which, lambda article: article.head)

    async def body(self, which: str = "") -> None:
        await self._send_article_part(222, which, lambda article: article.body)

    async def stat(self, which: str = "") -> None:
        await self._send_article_part(223, which, None)

    async def over(self, which: str = "") -> None:
        """Answers OVER with the overview lines of one article or a range."""
        if which.startswith("<"):
            articles = [(0, self.store.get(which))]
        elif not self.selected:
            await self.say("412 no group selected")
            return
        else:
            articles = [*self._list_articles_in_range(which or f"{self.number}")]
        lines = [
            _format_overview_line(number, article)
            for number, article in articles
            if article is not None
        ]
        if lines:
            await self.say("224 overview follows", encode_block("\r\n".join(lines).encode()))
        else:
            await self.say("430 no such article" if which.startswith("<") else "423 none there")

    def _list_articles_in_range(self, text: str) -> Iterator[tuple[int, Article | None]]:
        first, dash, last = text.partition("-")
        low = int(first) if first.isascii() and first.isdecimal() else 0
        high = int(last) if last.isascii() and last.isdecimal() else len(self.store.order)
        for number in range(max(1, low), min(high if dash else low, len(self.store.order)) + 1):
            yield number, self.store.get(self.store.order[number - 1])

    async def step(self, by: int) -> None:
        """Moves the current article by `by`, for NEXT and LAST."""
        number = self.number + by
        if not self.selected:
            await self.say("412 no group selected")
        elif not 1 <= number <= len(self.store.order):
            await self.say("421 no next article" if by > 0 else "422 no previous article")
        else:
            self.number = number
            await self.say(f"223 {number} {self.store.order[number - 1]}")

    async def next(self) -> None:
        await self.step(1)

    async def last(self) -> None:
        await self.step(-1)

    async def date(self) -> None:
        await self.say(f"111 {time.strftime('%Y%m%d%H%M%S', time.gmtime())}")

    async def help(self) -> None:
        await self.say("100 commands:", encode_block(" ".join(self.COMMANDS).encode()))

    async def no_posting(self) -> None:
        await self.say("440 no posting")

    COMMANDS: ClassVar[dict[str, tuple[Callable[..., Awaitable[None]], int, int]]] = {
        "CAPABILITIES": (capabilities, 0, 1),
        "MODE": (mode, 1, 1),
        "CHECK": (check, 1, 1),
        "TAKETHIS": (take_this, 1, 1),
        "IHAVE": (i_have, 1, 1),
        "GROUP": (group, 1, 1),
        "LIST": (list, 0, 2),
        "LISTGROUP": (list_group, 0, 2),
        "NEWGROUPS": (new_groups, 2, 3),
        "ARTICLE": (article, 0, 1),
        "HEAD": (head, 0, 1),
        "BODY": (body, 0, 1),
        "STAT": (stat, 0, 1),
        "OVER": (over, 0, 1),
        "XOVER": (over, 0, 1),
        "NEXT": (next, 0, 0),
        "LAST": (last, 0, 0),
        "DATE": (date, 0, 0),
        "HELP": (help, 0, 0),
        "POST": (no_posting, 0, 0),
    }
    """What answers each command, and how many arguments it has: at least, at most."""


def _format_overview_line(number: int, article: Article) -> str:
    fields = [article.headers.get(name.lower(), "").replace("\t", " ") for name in OVERVIEW]
    lines = article.body.count(b"\r\n")
    return "\t".join([str(number), *fields, str(len(article.data)), str(lines)])


# Feeds


class Feed:
    """What a peer is to get. `blind` sends articles without asking."""

    def __init__(self, server: Server, name: str, address: str, port: int, blind: bool) -> None:
        self.server = server
        self.name = name
        self.where = address, port
        self.blind = blind
        self.queue: deque[str] = deque()
        self.pending: set[str] = set()
        """Articles that the peer has not answered yet."""
        self.news = asyncio.Event()
        for id in server.store.order:
            if (article := server.store.get(id)) is not None:
                self.offer(article)

    def offer(self, article: Article) -> None:
        if self.name not in article.path:
            self.queue.append(article.id)
            self.news.set()

    async def run(self) -> None:
        """Feeds the peer, and connects again whenever that ends."""
        while True:
            try:
                await self._feed_over_connection()
            except (EOFError, OSError, TimeoutError, ValueError):
                pass
            self.queue.extendleft(self.pending)  # whatever was not answered is offered again
            self.pending.clear()
            await asyncio.sleep(RETRY_S)

    async def _feed_over_connection(self) -> None:
        reader, writer = await asyncio.open_connection(*self.where)
        try:
            await _expect_response(reader, b"20")
            writer.write(b"MODE STREAM\r\n")
            await _expect_response(reader, b"203")
            async with asyncio.TaskGroup() as group:
                group.create_task(self._offer_queued_articles(writer))
                group.create_task(self._handle_responses(reader, writer))
        except* (EOFError, OSError, TimeoutError, ValueError):
            pass
        finally:
            writer.close()

    async def _offer_queued_articles(self, writer: asyncio.StreamWriter) -> None:
        while True:
            while self.queue and len(self.pending) < WINDOW:
                id = self.queue.popleft()
                self.pending.add(id)
                if self.blind:
                    self._send_article(writer, id)
                else:
                    self.server.counts["CHECK"] += 1
                    writer.write(f"CHECK {id}\r\n".encode())
                async with asyncio.timeout(SLOW_S):
                    await writer.drain()
            self.news.clear()
            await self.news.wait()

    def _send_article(self, writer: asyncio.StreamWriter, id: str) -> None:
        article = self.server.store.get(id)
        if article is None:  # it has expired meanwhile
            self.pending.discard(id)
            return
        self.server.counts["TAKETHIS"] += 1
        writer.write(f"TAKETHIS {id}\r\n".encode() + encode_block(article.data))

    async def _handle_responses(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        while True:
            line = await read_line(reader)
            code, _, id = (line or b"").decode("utf-8", "replace").partition(" ")
            id = id.split()[0] if id.split() else ""
            if code == "400":
                raise EOFError
            if code == "238" and id in self.pending:
                self._send_article(writer, id)
                async with asyncio.timeout(SLOW_S):
                    await writer.drain()
                continue
            self.pending.discard(id)
            if code == "431":
                asyncio.get_running_loop().call_later(RETRY_S, self._requeue_article, id)
            elif code in ("438", "439"):
                self.server.counts["refused"] += 1
            self.news.set()

    def _requeue_article(self, id: str) -> None:
        self.queue.append(id)
        self.news.set()


async def _expect_response(reader: asyncio.StreamReader, code: bytes) -> None:
    async with asyncio.timeout(SLOW_S):
        line = await read_line(reader)
    if not (line or b"").startswith(code):
        raise ValueError(f"the peer says {line!r}")


@contextlib.asynccontextmanager
async def running(
    name: str, folder: Path, address: str, port: int, peers: dict[str, tuple[str, int]], blind: bool
) -> AsyncIterator[Server]:
    """Runs a server that listens and feeds its `peers`, for the duration of the block."""
    server = Server(name, Store(folder))
    server.feeds = [Feed(server, peer, *where, blind) for peer, where in peers.items()]

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await Client(server, reader, writer).serve()

    listening = await asyncio.start_server(serve, address, port, limit=2**16)
    feeding = [asyncio.create_task(feed.run()) for feed in server.feeds]
    try:
        yield server
    finally:
        for task in feeding:
            task.cancel()
        listening.close()


async def main() -> None:
    settings = {key: os.environ[f"TESTBED_{key}"] for key in ("NAME", "ADDRESS", "PORT", "PEERS")}
    peers = {}
    for peer in filter(None, settings["PEERS"].split(",")):
        address, _, port = peer.partition(":")
        name = socket.gethostbyaddr(address)[0].partition(".")[0]
        peers[f"{name}.test"] = address, int(port)
    here = f"{settings['NAME']}.test", Path.cwd(), settings["ADDRESS"], int(settings["PORT"])
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    loop.add_signal_handler(signal.SIGTERM, ended.set)
    async with running(*here, peers, "--blind" in sys.argv) as server:
        lines = asyncio.StreamReader()
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)

        async def post_input_lines() -> None:
            while line := await lines.readline():
                name, _, text = line.decode().strip().partition(" ")
                server.post(name, text)

        posting = asyncio.create_task(post_input_lines())
        while not ended.is_set():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(ended.wait(), 3600)
            server.store.expire()
        posting.cancel()
        print(" ".join(f"{what}={count}" for what, count in sorted(server.counts.items())))


if __name__ == "__main__":
    asyncio.run(main())
