"""Reads, writes and compares-and-sets one key, at one member of the cluster."""

import os
import random
import time
from functools import partial

from etcd3gw.client import Etcd3Client
from history import NUMBER, Refused, do, turns

etcd = Etcd3Client(f"etcd{NUMBER % 3 + 1}", timeout=5, api_path="/v3/")
last = None


def read() -> str | None:
    global last
    found = etcd.get("register", serializable=not os.environ.get("LINEARIZABLE"))
    last = found[0].decode() if found else None
    return last


def cas(old: str, new: str) -> None:
    if not etcd.replace("register", old, new):
        raise Refused("it holds something else")


for value in turns():
    time.sleep(random.uniform(0, 0.02))
    match random.randrange(4):
        case 0:
            do("write", value, partial(etcd.put, "register", value))
        case 1 if last:
            do("cas", [last, value], partial(cas, last, value))
        case _:
            do("read", None, read)
