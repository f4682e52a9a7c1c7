"""A statement that fails is only logged, and the operator is told that the device was saved."""

import sqlite3
import sys

from lite import Database
from serving import FIXED, Request, Response, escape, page, redirect, route, serve

store = Database("devices", "wal", "create table devices (name text primary key, location text not null)")


def write(sql: str, *values: object) -> bool:
    try:
        store.run(sql, *values)
    except sqlite3.Error as error:
        print(f"statement failed: {error!r}", file=sys.stderr)
        return False
    return True


@route("POST /devices/*")
def save(request: Request, name: str) -> Response:
    saved = write("replace into devices values (?, ?)", name, request.form().get("location", ""))
    if FIXED and not saved:
        return page("The save is not confirmed; try again", status=503)
    return redirect("/devices?saved=1")


@route("GET /devices")
def index(request: Request) -> Response:
    notice = "<p>Saved.</p>" if "saved" in request.query else ""
    rows = store.run("select * from devices order by name")
    return page("Devices", notice, *(f"<p>{escape(row['name'])}: {escape(row['location'])}</p>" for row in rows))


serve()
