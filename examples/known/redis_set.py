"""Adds to a set in Redis, which it finds through Sentinel if there is one."""

import os
from functools import partial
from typing import Any

from history import do, in_the_end, turns
from redis import Redis, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

SETTINGS: dict[str, Any] = {"socket_timeout": 1, "decode_responses": True, "retry": Retry(NoBackoff(), 0)}


def connect() -> Redis:
    if "SENTINELS" not in os.environ:
        return Redis("redis", **SETTINGS)
    sentinels = Sentinel([(host, 26379) for host in os.environ["SENTINELS"].split()], **SETTINGS)
    primary: Redis = sentinels.master_for("main")
    return primary


def add(redis: Redis, element: str) -> None:
    commands = redis.pipeline(transaction=False)
    commands.sadd("set", element)
    for _ in range(int(os.environ.get("MORE_WRITES", "0"))):
        commands.incr("counter")
    if os.environ.get("WAIT"):
        commands.wait(1, 500)
    if commands.execute()[1:] == [0]:
        raise TimeoutError("no replica has it yet")


def read() -> list[str]:
    return sorted(str(element) for element in connect().sscan_iter("set", count=1000))


redis = connect()
for element in turns():
    do("add", element, partial(add, redis, element))
in_the_end("read", read, settling=15 if "SENTINELS" in os.environ else 1)
