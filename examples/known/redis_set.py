"""Adds to a set in Redis, which it finds through Sentinel if there is one."""

import os
from functools import partial

from history import do, in_the_end, turns
from redis import Redis, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

PADDING = " " * int(os.environ.get("PADDING", "0"))
SETTINGS = {"socket_timeout": 1, "decode_responses": True, "retry": Retry(NoBackoff(), 0)}


def connect() -> Redis:
    if "SENTINELS" not in os.environ:
        return Redis("redis", socket_timeout=1, decode_responses=True, retry=Retry(NoBackoff(), 0))
    sentinels = Sentinel([(host, 26379) for host in os.environ["SENTINELS"].split()], **SETTINGS)  # type: ignore[no-untyped-call]
    primary: Redis = sentinels.master_for("main")  # type: ignore[no-untyped-call]
    return primary


def add(redis: Redis, element: str) -> None:
    # Only a replica's answer on the same connection says that it has the element.
    commands = redis.pipeline(transaction=False)
    commands.sadd("set", element + PADDING)
    if os.environ.get("WAIT"):
        commands.execute_command("WAIT", 1, 500)
    if commands.execute()[1:] == [0]:
        raise TimeoutError("no replica has it yet")


def read() -> list[str]:
    return sorted(str(element).strip() for element in connect().sscan_iter("set", count=1000))


redis = connect()
for element in turns():
    do("add", element, partial(add, redis, element))
in_the_end("read", read, settling=15 if "SENTINELS" in os.environ else 1)
