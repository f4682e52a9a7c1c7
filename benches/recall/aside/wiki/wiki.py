"""Dead connections stay in the pool. After the database has restarted, requests fail until the application restarts, too."""

from postgres import any_connection, live_connection, transaction
from serving import FIXED, Request, Response, escape, page, redirect, route, serve

take = live_connection if FIXED else any_connection
SAVE = """
    insert into pages values (%s, %s)
    on conflict (name) do update set body = excluded.body, edited = now() where pages.body != excluded.body
"""


@route("POST /wiki/*")
def save(request: Request, name: str) -> Response:
    with transaction(take) as db:
        db.run(SAVE, name, request.form()["body"])
    return redirect(f"/wiki/{name}")


@route("GET /wiki/*")
def show(_: Request, name: str) -> Response:
    with transaction(take) as db:
        if not (row := db.first("select * from pages where name = %s", name)):
            return page("No such page", status=404)
    return page(escape(name), f"<p>{escape(row['body'])}</p>", f"<footer>Edited {row['edited']:%d %b %Y, %H:%M}</footer>")


@route("GET /wiki")
def index(_: Request) -> Response:
    with transaction(take) as db:
        return page("All pages", *(f"<p>{escape(row['name'])}</p>" for row in db.run("select name from pages order by name")))


serve()
