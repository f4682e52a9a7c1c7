"""A team, its owner and its first channel are committed one by one. A crash leaves a name that nobody can use."""

from lite import Database
from serving import FIXED, Request, Response, reply, route, serve, token

SCHEMA = """
    create table users (name text primary key, password text);
    create table tokens (token text primary key, user text);
    create table teams (slug text primary key, created integer default (unixepoch()));
    create table members (team text, user text, role text);
    create table channels (id integer primary key, team text, name text);
    insert into users values ('ivo', 'correct horse')
"""
store = Database("teams", "delete", SCHEMA)


def user_of(request: Request) -> str | None:
    bearer = request.headers.get("authorization", "").removeprefix("Bearer ")
    return store.first("select user from tokens where token = ?", bearer).get("user")


@route("POST /auth/token")
def log_in(request: Request) -> Response:
    login = request.json()
    if not store.run("select 1 from users where name = ? and password = ?", login["username"], login["password"]):
        return reply({"code": "UNAUTHORIZED"}, 401)
    return reply(store.first("insert into tokens values (?, ?) returning token as access_token", token(), login["username"]))


@route("POST /teams")
def create(request: Request) -> Response:
    if not (user := user_of(request)):
        return reply({"code": "UNAUTHORIZED"}, 401)
    slug = request.json()["slug"]
    with store.transaction() if FIXED else store.connection() as db:
        if not (team := db.first("insert or ignore into teams (slug) values (?) returning *", slug)):
            return reply({"code": "SLUG_TAKEN"}, 409)
        db.run("insert into members values (?, ?, 'owner')", slug, user)
        db.run("insert into channels (team, name) values (?, 'general')", slug)
    return reply(team, 201)


@route("GET /teams/*")
def show(request: Request, slug: str) -> Response:
    if not (member := store.first("select team, role from members where team = ? and user = ?", slug, user_of(request))):
        return reply({"code": "NOT_FOUND"}, 404)
    return reply(member | {"channels": store.run("select id, name from channels where team = ?", slug)})


serve()
