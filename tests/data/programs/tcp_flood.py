"""Floods each new id over TCP, one connection a message. It sets no SO_REUSEADDR."""

import select
import socket
import sys
import threading

peers = [peer.split(":")[0] for peer in sys.argv[1].split(",")]
server = socket.socket()
server.bind(("", 7000))
server.listen(64)
seen = set()


def send(peer, id):
    try:
        with socket.create_connection((peer, 7000), 2) as out:
            out.sendall(id.encode())
            out.recv(1)  # until the receiver has closed
    except OSError:
        pass


while True:
    for source in select.select([sys.stdin, server], [], [])[0]:
        if source is server:
            with server.accept()[0] as incoming:
                id = incoming.recv(100).decode()
        else:
            id = input()
        if id and id not in seen:
            seen.add(id)
            print("got", id)
            for peer in peers:
                threading.Thread(target=send, args=(peer, id)).start()
