"""Only the exit of the worker asks for a launch. If that one launch fails, the worker stays down."""

import threading
import time

from postgres import transaction
from serving import FIXED, Request, Response, in_background, reply, route, serve

launch_wanted = threading.Event()


def work(pause: int) -> None:
    try:
        while True:
            with transaction() as db:
                db.run(
                    "update batches set state = 'compacted', items = array(select distinct unnest(items) order by 1) where state = 'raw'"
                )
            time.sleep(pause)
    finally:
        launch_wanted.set()


def supervise() -> None:
    missing = all(thread.name != "compactor" for thread in threading.enumerate())
    if missing if FIXED else launch_wanted.is_set():
        launch_wanted.clear()
        with transaction() as db:
            worker = db.first("select pause from workers where name = 'compactor'")
        threading.Thread(target=work, name="compactor", args=(worker["pause"],), daemon=True).start()


@route("PUT /batches/*")
def add(request: Request, name: str) -> Response:
    items = request.json()["items"]
    with transaction() as db:
        db.run("insert into batches values (%s, %s, 'raw') on conflict do nothing", name, items)
        batch = db.first("select items from batches where id = %s", name)
    return reply({"id": name}, 202) if set(batch["items"]) == set(items) else reply({"error": "batch exists"}, 409)


@route("GET /batches/*")
def show(_: Request, name: str) -> Response:
    with transaction() as db:
        batch = db.first("select * from batches where id = %s", name)
    return reply(batch) if batch else reply({"error": "unknown batch"}, 404)


launch_wanted.set()
in_background(supervise, 1)
serve()
