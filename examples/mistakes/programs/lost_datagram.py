"""It confirms a number as soon as it has sent it over UDP."""

import socket

from serve import MISTAKE, serve


def add(number: int) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.settimeout(0.5)
        sender.sendto(str(number).encode(), ("store", 80))
        if not MISTAKE:
            sender.recv(24)


serve(add)
