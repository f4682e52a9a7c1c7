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
for option in 8, 12, 13:
    a.setsockopt(socket.IPPROTO_IP, option, 1)
for room in 999, 50, 0:
    a.sendmsg([b"x"], [(socket.IPPROTO_IP, socket.IP_TTL, struct.pack("i", 7))], 0, a.getsockname())
    print("beside", a.recvmsg(9, room)[1:3])
print("both families", sorted(it[4][0] for it in socket.getaddrinfo(None, 1, 0, socket.SOCK_STREAM, 0, socket.AI_PASSIVE)))

with tempfile.TemporaryFile(buffering=0) as file:
    file.write(b"0123456789")
    a, b = os.pipe()
    steps = [lambda: os.splice(file.fileno(), b, 4, 2), lambda: os.splice(a, file.fileno(), 9, None, 7)]
    tell("splice", *steps, lambda: os.pread(file.fileno(), 99, 0))
    os.utime(file.fileno(), (1.5, 2.5))
    print("times", os.stat(file.fileno()).st_atime, os.stat(file.fileno()).st_mtime)
tell("nobody", lambda: os.sched_getscheduler(-1), lambda: os.sched_setaffinity(0, []), lambda: os.ttyname(999))

a = bound()
a.listen(2)
callers = [socket.socket() for _ in range(8)]
for b in callers:
    b.setblocking(False)
    b.connect_ex(a.getsockname())
    time.sleep(0.002)
tell("backlog", list, lambda: len(select.select([], callers, [], 0)[1]))

a = bound()
a.setsockopt(SOL_SOCKET, socket.SO_RCVBUF, 4096)
a, b = connected(a)
a.setsockopt(SOL_SOCKET, socket.SO_SNDBUF, 4096)
a.settimeout(0.3)
tell("buffers", lambda: a.getsockopt(SOL_SOCKET, socket.SO_SNDBUF), lambda: b.getsockopt(SOL_SOCKET, socket.SO_RCVBUF))
try:
    a.sendall(bytes(200_000))
except TimeoutError:
    print("small buffers are full")
tell("no such time", lambda: a.setsockopt(IPPROTO_TCP, socket.TCP_KEEPIDLE, 0))

for first, reuses in (0, 1), (1, 0), (1, 1):
    listener = bound(reuses)
    ends, place = connected(listener), listener.getsockname()
    tell("time wait", listener.close, ends[first].close, ends[1 - first].close, lambda: bound(0, place).close())
tell("reused", lambda: bound(1, place).close())

with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    a, b, c = (socket.socket(socket.AF_UNIX) for _ in range(3))
    a.bind("./server")
    b.bind("client")
    a.listen()
    tell("names", a.getsockname, lambda: b.connect("server"), b.getpeername, lambda: a.accept()[1], c.getsockname)
    a, b = (socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) for _ in range(2))
    a.bind("named")
    b.bind("")
    b.sendto(b"?", "named")
    sender = a.recvfrom(9)[1]
    tell("senders", lambda: (len(sender), sender == b.getsockname()), lambda: a.sendto(b"!", sender), lambda: b.recvfrom(9))
    os.chdir("/")

left = (ctypes.c_long * 2)(0, 50_000)
print("time left", ctypes.CDLL(None).select(0, None, None, None, left), list(left))

with tempfile.TemporaryDirectory() as folder:
    for n in range(1_500):
        os.mknod(f"{folder}/{n:020}")
    print("removed while listed", sum(os.remove(entry) is None for entry in os.scandir(folder)), os.listdir(folder))
