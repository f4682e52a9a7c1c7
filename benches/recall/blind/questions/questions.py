"""The editor saves the whole question as it knows it, so a save from a stale editor reverts the changes of others."""

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve

SCHEMA = "create table questions (id integer primary key, request_key text unique, statement, marks, revision integer)"
store = Database("questions", "wal", SCHEMA)


@route("POST /questions")
def create(request: Request) -> Response:
    key, question = request.headers["idempotency-key"], request.json()
    store.run("insert or ignore into questions values (null, ?, ?, ?, 1)", key, question["statement"], question["marks"])
    return reply(store.first("select id from questions where request_key = ?", key), 201)


@route("PUT /questions/*")
def save(request: Request, number: str) -> Response:
    edit = request.json()
    content = edit["statement"], edit["marks"]
    with store.transaction() as db:
        if not (question := db.first("select * from questions where id = ?", number)):
            return reply({"error": "unknown question"}, 404)
        if content != (question["statement"], question["marks"]):
            if FIXED and edit["revision"] != question["revision"]:
                return reply({"error": "the question has changed; load it again"}, 409)
            db.run("update questions set statement = ?, marks = ?, revision = revision + 1 where id = ?", *content, number)
        return reply(db.first("select id, statement, marks, revision from questions where id = ?", number))


@route("GET /questions/*")
def show(_: Request, number: str) -> Response:
    question = store.first("select id, statement, marks, revision from questions where id = ?", number)
    return reply(question) if question else reply({"error": "unknown question"}, 404)


serve()
