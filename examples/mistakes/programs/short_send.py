"""It sends a large response with one `send`, and does not look at how much that took."""

import socket

from serve import MISTAKE, accept, answer, answer_to, receive, store, stored


def handle(connection: socket.socket) -> None:
    request = receive(connection)
    whole = answer_to(request, store, stored)
    if request.startswith(b"PUT") and whole.startswith(b"HTTP/1.1 200"):
        whole = answer(200, b"receipt " * 6_000)
    if MISTAKE:
        connection.send(whole)
    else:
        connection.sendall(whole)


accept(handle)
