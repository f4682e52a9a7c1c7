"""The queue delivers a message again after a restart, but the consumer drops it because its task is marked in process."""

import hashlib

from lite import Database
from serving import FIXED, Request, Response, in_background, reply, route, serve

store = Database("archive", "wal", "create table tasks (id text primary key, study, status, checksum); create table queue (task text)")


def process(name: str) -> None:
    ready = "('scheduled', 'in_process')" if FIXED else "('scheduled')"
    if task := store.first(f"update tasks set status = 'in_process' where id = ? and status in {ready} returning study", name):
        checksum = hashlib.sha256(task["study"].encode()).hexdigest()
        store.run("update tasks set status = 'completed', checksum = ? where id = ?", checksum, name)


def consume() -> None:
    for message in store.run("select task from queue order by rowid"):
        process(message["task"])
        store.run("delete from queue where task = ?", message["task"])


@route("PUT /exports/*")
def schedule(request: Request, name: str) -> Response:
    study = str(request.json()["study"])
    with store.transaction() as db:
        if db.run("insert or ignore into tasks values (?, ?, 'scheduled', null) returning id", name, study):
            db.run("insert into queue values (?)", name)
        task = db.first("select id, study from tasks where id = ?", name)
    return reply(task, 202) if task["study"] == study else reply({"error": "export exists"}, 409)


@route("GET /exports/*")
def show(_: Request, name: str) -> Response:
    task = store.first("select * from tasks where id = ?", name)
    return reply(task) if task else reply({"error": "unknown export"}, 404)


in_background(consume, 1)
serve()
