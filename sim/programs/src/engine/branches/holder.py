"""A server that holds much state in the kernel. `/use` shows all of it, and changes or destroys it."""

import ctypes
import fcntl
import mmap
import os
import select
import shutil
import signal
import socket
import sqlite3
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

# Each part makes its state, yields once, and then yields what it finds.
Part = Iterator[object]


def attempt(work: Callable[[], object]) -> object:
    try:
        return work()
    except OSError as error:
        return error.errno


def in_child(work: Callable[[], object]) -> int:
    if (child := os.fork()) == 0:
        os._exit(sum(repr(attempt(work)).encode()) % 256)
    return os.waitpid(child, 0)[1]


def files() -> Part:
    os.makedirs("folder/inner", exist_ok=True)
    Path("folder/inner/file").write_text("abcdef")
    Path("plain").write_text("plain")
    Path("mapped-later").write_text("later")
    os.link("folder/inner/file", "folder/twin")
    os.symlink("inner/file", "folder/link")
    first = os.open("folder/twin", os.O_RDWR)
    second, mapped = os.dup(first), mmap.mmap(first, 6)
    deleted = os.open("deleted", os.O_RDWR | os.O_CREAT, 0)
    os.unlink("deleted")
    os.read(first, 1)
    yield None
    mapped[2] += 1
    yield (
        os.read(first, 1),
        os.read(second, 1),
        Path("folder/link").read_text(),
        os.fstat(first),
        os.listdir(),
    )
    yield (
        os.write(deleted, b"more"),
        os.fstat(deleted),
        os.stat("folder"),
        Path("plain").read_text(),
    )
    later = mmap.mmap(os.open("mapped-later", os.O_RDWR), 5)
    later[0] += 1
    yield later[0]
    Path("plain").write_text("other")
    shutil.rmtree("folder")
    Path("folder").touch()


def locks() -> Part:
    database = sqlite3.connect("wal.db", isolation_level=None)
    database.executescript(
        "PRAGMA journal_mode=WAL; CREATE TABLE t(n); BEGIN; INSERT INTO t VALUES (1)"
    )
    held = os.open("lock", os.O_RDWR | os.O_CREAT)
    fcntl.flock(held, fcntl.LOCK_EX)
    yield None
    for release in (lambda: os.close(held), database.commit, lambda: None):
        yield in_child(
            lambda: fcntl.flock(
                os.open("lock", os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB
            )
        )
        yield in_child(
            lambda: fcntl.lockf(
                os.open("wal.db-shm", os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 120
            )
        )
        release()
    yield database.execute("SELECT count(*) FROM t").fetchall()
    database.close()


def lock_of_mapping() -> Part:
    with open("counters", "w+b") as file:
        file.truncate(1)
        fcntl.flock(file, fcntl.LOCK_EX)
        # Python's own `mmap` would keep a descriptor.
        length, offset = ctypes.c_size_t(1), ctypes.c_long(0)
        ctypes.CDLL(None).mmap(
            None, length, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), offset
        )
    yield None
    yield attempt(
        lambda: fcntl.flock(
            os.open("counters", os.O_RDWR), fcntl.LOCK_SH | fcntl.LOCK_NB
        )
    )


def edges() -> Part:
    epoll, pipes = select.epoll(), [os.pipe() for _ in range(5)]
    for (reader, writer), kind in zip(
        pipes, [select.EPOLLET] * 3 + [select.EPOLLONESHOT, 0], strict=True
    ):
        epoll.register(reader, select.EPOLLIN | kind)
        os.write(writer, b"a")
    epoll.poll(0)
    os.write(pipes[2][1], b"b")
    os.write(pipes[0][1], b"c")
    counter = os.eventfd(3, os.EFD_SEMAPHORE)
    yield None
    yield (
        epoll.poll(0),
        epoll.poll(0),
        [os.read(reader, 9) for reader, _ in pipes],
        os.eventfd_read(counter),
    )
    os.close(pipes[1][1])
    yield epoll.poll(0)


def sockets() -> Part:
    listener, caller = (
        socket.create_server("unix", family=socket.AF_UNIX),
        socket.socket(socket.AF_UNIX),
    )
    caller.connect("unix")
    accepted = listener.accept()[0]
    caller.send(b"unread")
    caller.shutdown(socket.SHUT_WR)
    reset, closed = socket.socketpair()
    reset.send(b"lost")
    closed.close()
    yield None
    yield (
        accepted.recv(9),
        accepted.recv(9),
        caller.getpeername(),
        attempt(lambda: reset.recv(1)),
        os.stat("unix"),
    )
    yield socket.socket(socket.AF_UNIX).connect_ex("unix")
    if "peer" in sys.argv:
        yield accepted.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    listener.close()
    yield socket.socket(socket.AF_UNIX).connect_ex("unix")


def memory_and_signals() -> Part:
    shared, private = (
        mmap.mmap(-1, 1 << 28),
        mmap.mmap(-1, 1 << 28, flags=mmap.MAP_PRIVATE),
    )
    private.madvise(mmap.MADV_DONTFORK)
    shared[-1] = private[-1] = 7
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1, signal.SIGALRM])
    if (child := os.fork()) == 0:
        signal.sigwait([signal.SIGUSR1])
        shared[0] += shared[-1]
        os._exit(3)
    signal.raise_signal(signal.SIGUSR1)
    signal.alarm(2)
    yield None
    os.kill(child, signal.SIGUSR1)
    private[-1] += 1
    yield os.waitpid(child, 0), shared[0], private[-1], signal.sigpending()
    yield signal.sigwait([signal.SIGALRM]), time.monotonic()


def main() -> None:
    os.chdir("/holder")
    # After a restart there is only the disk to show.
    parts = (
        []
        if Path("plain").exists()
        else [
            memory_and_signals(),
            files(),
            locks(),
            lock_of_mapping(),
            edges(),
            sockets(),
        ]
    )
    for part in parts:
        next(part)
    if "inotify" in sys.argv:
        ctypes.CDLL(None).inotify_init()
    server = socket.create_server(("", 80))
    while True:
        with server.accept()[0] as client:
            if b"/use" in client.recv(4096):
                print(
                    "found",
                    Path("plain").read_text(),
                    [list(part) for part in parts],
                    flush=True,
                )
            client.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")


main()
