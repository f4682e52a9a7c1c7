"""An edit saves the whole row as it was read, and so undoes another's edit of a different field."""

from lite import Database
from serving import FIXED, Request, Response, now, reply, route, serve, token

store = Database("board", "wal", "create table cards (id text primary key, title text unique, assignee, lane, updatedAt)")


@route("POST /api/cards")
def create(request: Request) -> Response:
    title = request.json()["title"]
    store.run("insert or ignore into cards values (?, ?, null, 'todo', ?)", token(), title, now())
    return reply(store.first("select * from cards where title = ?", title), 201)


@route("PATCH /api/cards/*")
def edit(request: Request, card_id: str) -> Response:
    changes = {name: value for name, value in request.json().items() if name in ("assignee", "lane")}
    with store.transaction() if FIXED else store.connection() as db:
        if not (card := db.first("select * from cards where id = ?", card_id)):
            return reply({"message": "No such card"}, 404)
        card |= changes | {"updatedAt": now()}
        db.execute("update cards set assignee = :assignee, lane = :lane, updatedAt = :updatedAt where id = :id", card)
    return reply(card)


@route("GET /api/cards")
def index(_: Request) -> Response:
    return reply({"cards": store.run("select * from cards order by title")})


serve()
