"""Two services that talk through their common volume."""

import os
import socket
import sys
import time

link = socket.socket(socket.AF_UNIX)
if sys.argv[1] == "kitchen":
    link.bind("/hatch/socket")
    link.listen()
    guest = link.accept()[0]
    guest.sendall(guest.recv(9) * 500_000)
    time.sleep(1)
    os._exit(0)
while link.connect_ex("/hatch/socket"):
    time.sleep(0.1)
time.sleep(0.1)
link.send(b"tea")
print("got", len(link.makefile("rb").read()), "bytes", flush=True)
time.sleep(1_000)
