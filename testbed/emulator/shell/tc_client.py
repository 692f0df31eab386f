"""The program `tc` of a script's lab. It hands its arguments to `tc_emulation`.

It runs without site-packages: `python -I -S tc_client.py SOCKET REAL_TC ARGUMENTS`.
"""

import json
import os
import socket
import sys


def main(address: str, real: str, words: list[str]) -> int:
    given, flags = [*words], []
    netns, batch = "/proc/self/ns/net", None
    while words[1:] and words[0].startswith("-"):
        flag = "-" + words.pop(0).lstrip("-")
        if "-netns".startswith(flag):
            netns = f"/run/netns/{words.pop(0)}"
        elif "-batch".startswith(flag):
            batch = words.pop(0)
        else:
            flags.append(flag)
    if batch is None:
        if words and any(each.startswith(words[0]) for each in ("qdisc", "class", "filter")):
            return _send_command(address, netns, flags, words)
        os.execv(real, ["tc", *given])
    status = 0
    with open(0 if batch == "-" else batch) as lines:
        for line in lines:
            if (words := line.partition("#")[0].split()) and _send_command(
                address, netns, flags, words
            ):
                status = 1
                if "-force" not in flags:
                    break
    return status


def _send_command(address: str, netns: str, flags: list[str], words: list[str]) -> int:
    with socket.socket(socket.AF_UNIX) as server, open(netns) as namespace:
        server.connect(address)
        question = json.dumps([os.getcwd(), flags, words]).encode()
        socket.send_fds(server, [question], [namespace.fileno()])
        status, output, stderr = json.load(server.makefile())
    sys.stdout.write(output)
    sys.stderr.write(stderr)
    return int(status)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1], sys.argv[2], sys.argv[3:]))
    except OSError as error:
        sys.exit(f"tc: {error}")
