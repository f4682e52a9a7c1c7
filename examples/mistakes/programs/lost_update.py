"""Its threads read a file, change it and write it back, without a lock."""

import contextlib
import threading

from serve import MISTAKE, load, save, serve

lock = threading.Lock()


def add(number: int) -> None:
    with contextlib.nullcontext() if MISTAKE else lock:
        save("numbers", load("numbers") | {number}, temporary=f"new-{threading.get_native_id()}")


serve(add, lambda: load("numbers"), threads=True)
