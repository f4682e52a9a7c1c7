"""A set behind a protocol of lines: a word is added, and `?` lists all. It syncs unless CARELESS is set."""

import os
import socket

log = os.open("/log", os.O_CREAT | os.O_APPEND | os.O_WRONLY)
os.sync()
listener = socket.create_server(("", 7))
while True:
    with listener.accept()[0] as caller:
        try:
            caller.settimeout(0.5)
            word = caller.recv(99).strip()
            if word == b"?":
                caller.sendall(open("/log", "rb").read().replace(b"\0", b" ") + b"\n.")
            elif word:
                os.write(log, b" " + word + b"! ")
                if not os.environ.get("CARELESS"):
                    os.fsync(log)
                caller.sendall(b".")
        except OSError:
            pass
