"""Two instances share a lock that expires after half a second. Its holder may be paused for longer, and then goes on."""

import fcntl
import os
import socket
import time

from serve import MISTAKE, load, save, serve


def take_expiring_lock() -> None:
    while True:
        try:
            return os.symlink(str(time.monotonic() + 0.5), "holder")
        except FileExistsError:
            if float(os.readlink("holder")) < time.monotonic():
                os.remove("holder")
            time.sleep(0.02)


def add(number: int) -> None:
    with open("lock", "w") as lock:
        if MISTAKE:
            take_expiring_lock()
        else:
            fcntl.flock(lock, fcntl.LOCK_EX)
        numbers = load("numbers")
        time.sleep(0.05)  # It checks them.
        save("numbers", numbers | {number}, temporary=socket.gethostname())
        if MISTAKE:
            os.remove("holder")


serve(add, lambda: load("numbers"))
