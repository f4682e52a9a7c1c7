"""It takes a connection that the store has closed for a response."""

import socket

from serve import MISTAKE, request, serve


def add(number: int) -> None:
    with socket.create_connection(("store", 80), 1) as connection:
        connection.sendall(request(number))
        answer = connection.makefile("rb").read()
    if answer.startswith(b"HTTP/1.1 503") if MISTAKE else not answer.startswith(b"HTTP/1.1 200"):
        raise ConnectionError("the store has not confirmed")


serve(add)
