"""One news server: `inn.py serve` configures innd in the host's folder and runs it in place of
itself.

`inn.py post ID TEXT` offers an article to the host's own server. It uses the INN whose `innd` is on
the path, either installed or unpacked into any folder.
"""

from __future__ import annotations

import os
import pwd
import shutil
import socket
import subprocess
import sys
from email.utils import formatdate
from pathlib import Path

GROUP = "testbed.news"
CONTROL = ("", ".cancel", ".checkgroups", ".newgroup", ".rmgroup")


def serve(name: str, address: str, port: int, peers: dict[str, str]) -> None:
    """Writes the configuration, and replaces this process by the server."""
    executable = shutil.which("innd")
    if executable is None:
        sys.exit(
            "the user news cannot run any innd on the PATH; make its folder accessible to all users"
        )
    innd = Path(executable).resolve()
    news, root = innd.parents[1], innd.parents[4]
    if root != Path("/"):  # INN was unpacked, so the loader does not find its libraries
        libraries = [news, *root.glob("usr/lib/*-linux-gnu")]
        os.environ["LD_LIBRARY_PATH"] = ":".join(map(str, libraries))
    folder = Path.cwd()
    os.environ["INNCONF"] = str(configure(folder, news, root, name, address, port, peers))
    if not (folder / "db/history.dir").exists():
        make_history = [str(news / "bin/makedbz"), "-i", "-o"]
        subprocess.run(make_history, cwd=folder / "db", check=True)
    log = folder / "log/news"
    log.touch()
    subprocess.Popen(["tail", "-n", "0", "-F", str(log)])
    os.execv(innd, ["innd", "-f", "-u"])  # -u: each line of the news log at once


def configure(
    folder: Path, news: Path, root: Path, name: str, address: str, port: int, peers: dict[str, str]
) -> Path:
    """Writes all files that innd and innfeed read. Returns the path of inn.conf."""
    etc, database, spool, run = (folder / each for each in ("etc", "db", "spool", "run"))
    if etc.exists():  # the server is restarting
        return etc / "inn.conf"
    own = ("incoming.conf", "innfeed.conf")  # written below, and only root may read Debian's
    left_out = shutil.ignore_patterns("*secrets*", "passwd*", "*radius*", *own)
    shutil.copytree(root / "etc/news", etc, ignore=left_out)
    below = ("articles", "overview", "outgoing", "innfeed", "incoming/tmp", "incoming/bad")
    for each in (database, run, folder / "log/OLD", etc / "filter", *(spool / b for b in below)):
        each.mkdir(parents=True, exist_ok=True)
    user = pwd.getpwuid(os.geteuid()).pw_name
    settings = {
        "mta": '"/bin/true %s"',
        "organization": "testbed",
        "ovmethod": "tradindexed",
        "hismethod": "hisv6",
        "domain": "test",
        "pathhost": f"{name}.test",
        "port": port,
        "bindaddress": address,
        "sourceaddress": address,
        "runasuser": user,
        "runasgroup": user,
        "doinnwatch": "false",
        "pgpverify": "false",
        "pathnews": news,
        "pathbin": news / "bin",
        "pathetc": etc,
        "pathfilter": etc / "filter",
        "pathdb": database,
        "pathrun": run,
        "pathlog": folder / "log",
        "pathhttp": folder / "log",
        "pathspool": spool,
        "patharchive": spool / "archive",
        "patharticles": spool / "articles",
        "pathincoming": spool / "incoming",
        "pathoutgoing": spool / "outgoing",
        "pathoverview": spool / "overview",
        "pathtmp": spool / "incoming/tmp",
    }
    write(etc / "inn.conf", *(f"{key}: {value}" for key, value in settings.items()))
    write(etc / "storage.conf", "method tradspool {", " newsgroups: *", " class: 0", "}")
    write(
        etc / "incoming.conf",
        "streaming: true",
        "max-connections: 20",
        f'peer self {{\n hostname: "{address}, 127.0.0.1"\n}}',
        *(f"peer {each} {{\n hostname: {at}\n}}" for each, at in peers.items()),
    )
    write(
        etc / "newsfeeds",
        "ME:*::",
        f"innfeed!:!*:Tc,Wnm*:{news}/bin/innfeed -y",
        *(f"{each}/{each}.test:*:Tm:innfeed!" for each in peers),
    )
    write(
        etc / "innfeed.conf",
        *("pid-file: innfeed.pid", "log-file: innfeed.log", "status-file: innfeed.status"),
        *("backlog-directory: innfeed", "use-mmap: false", "streaming: true"),
        *("initial-connections: 1", "max-connections: 1"),
        *("initial-reconnect-time: 1", "max-reconnect-time: 5"),
        *(f"port-number: {port}", f"bindaddress: {address}"),
        *(f"peer {each} {{\n ip-name: {at}\n}}" for each, at in peers.items()),
    )
    groups = [f"{g} 0000000000 0000000001 n" for g in (*(f"control{c}" for c in CONTROL), "junk")]
    write(database / "active", *groups, f"{GROUP} 0000000000 0000000001 y")
    write(database / "newsgroups", f"{GROUP}\tarticles of the testbed")
    for empty in ("active.times", "history"):
        (database / empty).touch()
    return etc / "inn.conf"


def write(path: Path, *lines: str) -> None:
    path.write_text("\n".join([*lines, ""]))


def post(address: str, port: int, ident: str, text: str) -> None:
    """Offers an article with IHAVE, as another server would."""
    article = [
        "Path: poster",
        f"Message-ID: <{ident}@test>",
        f"Date: {formatdate()}",
        "From: testbed <testbed@test>",
        f"Newsgroups: {GROUP}",
        f"Subject: {ident}",
        "",
        text,
        ".",
    ]
    with socket.create_connection((address, port), 5) as server, server.makefile("rwb", 0) as file:
        file.readline()
        for wanted, lines in ((b"335", [f"IHAVE <{ident}@test>"]), (b"235", article)):
            file.write("".join(f"{line}\r\n" for line in lines).encode())
            answer = file.readline()
            if not answer.startswith(wanted):
                sys.exit(f"{lines[0]}: {answer.decode(errors='replace').strip()}")


def main() -> None:
    settings = {key: os.environ[f"TESTBED_{key}"] for key in ("NAME", "ADDRESS", "PORT", "PEERS")}
    port = int(settings["PORT"])
    if sys.argv[1] == "post":
        post(settings["ADDRESS"], port, sys.argv[2], sys.argv[3])
        return
    addresses = [peer.partition(":")[0] for peer in settings["PEERS"].split(",") if peer]
    names = [socket.gethostbyaddr(address)[0].partition(".")[0] for address in addresses]
    serve(settings["NAME"], settings["ADDRESS"], port, dict(zip(names, addresses, strict=True)))


if __name__ == "__main__":
    main()
