"""Jars in Redis, as hashes or as strings of JSON."""

import json
from collections.abc import Callable
from typing import Any

from form import FORM, URL, Values
from redis import Redis

FIRST_JAR = {"name": "rent", "coins": 5}
redis: Any = Redis.from_url(URL, decode_responses=True)


def key(values: Values) -> str:
    return f"jar:{values['id']}"


class Notes:
    def note(self, values: Values) -> None:
        redis.rpush("notes", values["text"])

    def notes(self, values: Values) -> list[str]:
        return list(redis.lrange("notes", 0, -1))


class Hashes(Notes):
    def __init__(self) -> None:
        for field, value in FIRST_JAR.items():
            redis.hsetnx("jar:1", field, value)

    def rename(self, values: Values) -> None:
        jar, change = self.show(values), {"name": values["name"]}
        redis.hset(key(values), mapping=change if FORM["twin"] else jar | change)

    def deposit(self, values: Values) -> None:
        redis.hincrby(key(values), "coins", values["amount"])

    def show(self, values: Values) -> Values:
        jar = redis.hgetall(key(values))
        return {"name": jar["name"], "coins": int(jar["coins"])}


class Strings(Notes):
    def __init__(self) -> None:
        redis.setnx("jar:1", json.dumps(FIRST_JAR))

    def rename(self, values: Values) -> None:
        change = {"name": values["name"]}
        if FORM["twin"]:
            update_watched(key(values), lambda _: change)
        else:
            redis.set(key(values), json.dumps(self.show(values) | change))

    def deposit(self, values: Values) -> None:
        update_watched(key(values), lambda jar: {"coins": jar["coins"] + values["amount"]})

    def show(self, values: Values) -> Values:
        return dict(json.loads(redis.get(key(values))))


def update_watched(name: str, change: Callable[[Values], Values]) -> None:
    def attempt(pipeline: Any) -> None:
        jar = json.loads(pipeline.get(name))
        pipeline.multi()
        pipeline.set(name, json.dumps(jar | change(jar)))

    redis.transaction(attempt, name)
