"""It names its snapshots by the wall clock, and takes the latest time for the newest."""

import os
import time

from serve import MISTAKE, load, save, serve


def newest() -> int:
    return max((int(name) for name in os.listdir() if name.isdigit()), default=0)


def add(number: int) -> None:
    name = time.time_ns() if MISTAKE else max(time.time_ns(), newest() + 1)
    save(str(name), load(str(newest())) | {number})


serve(add, lambda: load(str(newest())))
