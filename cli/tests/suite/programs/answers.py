"""Makes calls at their edges, and prints only what is the same on every Linux."""

import ctypes
import errno
import os
import select
import socket
import struct
import tempfile
import threading
import time
from socket import IPPROTO_TCP, SOL_SOCKET


def tell(what, *calls):
    results = []
    for call in calls:
        try:
            results.append(call())
        except OSError as error:
            results.append(errno.errorcode[error.errno])
        time.sleep(0.02)
    print(what, results)


def bound(reuses=0, address=("127.0.0.1", 0)):
    one = socket.socket()
    one.setsockopt(SOL_SOCKET, socket.SO_REUSEADDR, reuses)
    one.bind(address)
    return one


def connected(listener=None):
    listener = listener or bound()
    listener.listen()
    return socket.create_connection(listener.getsockname()), listener.accept()[0]


def refused():
    one = socket.socket()
    one.setblocking(False)
    one.connect_ex(closed.getsockname())
    select.select([], [one], [])
    return one


def has_error(one):
    poll = select.poll()
    poll.register(one)
    return bool(poll.poll(0)[0][1] & select.POLLERR)


def error_of(one):
    return one.getsockopt(SOL_SOCKET, socket.SO_ERROR)


a = socket.socket()
tell("new", lambda: a.recv(1), lambda: a.send(b"x"), a.accept, a.getpeername)

closed = bound()
a = refused()
tell("nobody there", lambda: has_error(a), a.getpeername, lambda: error_of(a), lambda: error_of(a), lambda: has_error(a))
tell("nobody there, and used", lambda: refused().recv(1), lambda: refused().send(b"x"))
a, late = socket.socket(), bound()
again = [lambda: a.connect(late.getsockname())] * 2
tell("again", *again, late.listen, *again, lambda: a.send(b"x"), lambda: late.accept()[0].recv(1), a.listen)

a = bound(1)
b = bound(1, a.getsockname())
tell("ports", lambda: bound(0, a.getsockname()), lambda: bound(1, closed.getsockname()), a.listen, b.listen)

a, b = connected()
tell("closed", b.close, lambda: a.send(b"x"), lambda: a.send(b"x"), lambda: a.recv(1))
a, b = connected()
tell("closed unread", lambda: a.send(b"x"), b.close, lambda: a.recv(1), lambda: a.send(b"x"))
a, b = connected()
b.setsockopt(SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
tell("aborted", lambda: b.getsockopt(SOL_SOCKET, socket.SO_LINGER, 8), b.close, lambda: a.recv(1))

a, b = connected()
a.send(b"12")
threading.Timer(0.05, a.send, [b"34"]).start()
all_of = socket.MSG_PEEK | socket.MSG_WAITALL
tell("peek", lambda: b.recv(4, all_of), a.close, lambda: b.recv(9, all_of), lambda: b.recv(9))

a = bound()
options = [(IPPROTO_TCP, socket.TCP_KEEPCNT), (IPPROTO_TCP, socket.TCP_NODELAY), (SOL_SOCKET, socket.SO_KEEPALIVE)]
for option in options:
    a.setsockopt(*option, 4)
a.setsockopt(SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 3, 0))
_, b = connected(a)
print("inherited", [b.getsockopt(*option) for option in options], b.getsockopt(SOL_SOCKET, socket.SO_SNDTIMEO, 16))
print("states", [one.getsockopt(IPPROTO_TCP, socket.TCP_INFO, 8)[0] for one in (a, b, closed)])

a = socket.socket(type=socket.SOCK_DGRAM)
a.bind(("127.0.0.1", 0))
a.settimeout(1)
with socket.socket(type=socket.SOCK_DGRAM) as b:
    b.sendto(b"last words", a.getsockname())
tell("datagram", lambda: a.recv(99))

left = (ctypes.c_long * 2)(0, 50_000)
print("time left", ctypes.CDLL(None).select(0, None, None, None, left), list(left))

with tempfile.TemporaryDirectory() as folder:
    for n in range(1_500):
        os.mknod(f"{folder}/{n:020}")
    print("removed while listed", sum(os.remove(entry) is None for entry in os.scandir(folder)), os.listdir(folder))
