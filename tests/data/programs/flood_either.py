"""A flood over UDP or TCP: flood_either.py udp|tcp OWN_HOST:PORT PEER_HOST:PORT...

It knows nothing of machines, so the same code runs with an address or with a port for each node.
"""

import select
import socket
import sys
from contextlib import suppress

is_tcp = sys.argv[1] == "tcp"
own, *peers = [(word.partition(":")[0], int(word.partition(":")[2])) for word in sys.argv[2:]]
if is_tcp:
    listener = socket.create_server(own)
else:
    listener = socket.socket(type=socket.SOCK_DGRAM)
    listener.bind(own)


def receive() -> str:
    if not is_tcp:
        return listener.recv(65000).decode()
    with listener.accept()[0] as connection:
        return connection.makefile().read()


def send(message: str, peer: tuple[str, int]) -> None:
    if not is_tcp:
        listener.sendto(message.encode(), peer)
        return
    with socket.create_connection(peer) as connection:
        connection.sendall(message.encode())


print("up")
seen = set()
while True:
    for source in select.select([sys.stdin, listener], [], [])[0]:
        message = receive() if source is listener else input()
        if message not in seen:
            seen.add(message)
            print("got", message[:20])
            for peer in peers:
                with suppress(OSError):  # a fault may have killed the peer, or cut the link
                    send(message, peer)
