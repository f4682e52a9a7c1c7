"""A change deletes the cached entry. A slow reader puts the old one back, or the deletion is lost, and it stays for a day."""

import json
import os
import socket
from contextlib import suppress

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve, token

store = Database("menu", "wal", "create table dishes (slug text primary key, name text, price text, version text)")


def redis(*words: str) -> bytes:
    """Returns the string that Redis answers with. A failure counts as a miss."""
    with suppress(OSError, ValueError), socket.socket() as peer, peer.makefile("rb") as stream:
        peer.settimeout(1)
        peer.connect((os.environ["CACHE"], 6379))
        peer.sendall((f"*{len(words)}\r\n" + "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)).encode())
        head = stream.readline()
        if head.startswith(b"$") and (size := int(head[1:])) > 0 and len(value := stream.read(size)) == size:
            return value
    return b""


@route("PUT /dishes/*")
def save(request: Request, slug: str) -> Response:
    dish = request.json()
    store.run("replace into dishes values (?, ?, ?, ?)", slug, dish["name"], dish["price"], token())
    if not FIXED:
        redis("DEL", f"dish:{slug}")
    return reply({"saved": slug})


@route("GET /dishes/*")
def show(_: Request, slug: str) -> Response:
    key = store.first("select version from dishes where slug = ?", slug).get("version") if FIXED else slug
    if cached := redis("GET", f"dish:{key}"):
        return reply(json.loads(cached))
    if not (dish := store.first("select * from dishes where slug = ?", slug)):
        return reply({"error": "not on the menu"}, 404)
    version = dish.pop("version")
    redis("SET", f"dish:{version if FIXED else slug}", json.dumps(dish), "EX", "86400")
    return reply(dish)


serve()
