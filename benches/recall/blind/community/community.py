"""The edge in front of this site keeps one copy of a page for all who are signed in, so they see each other's inbox."""

import hashlib

from lite import Database
from serving import Request, Response, escape, page, redirect, route, serve, token

SCHEMA = "create table members (name text primary key, salt, digest); create table sessions (id text primary key, member)"
store = Database("community", "wal", SCHEMA)


def digest(password: str, salt: str) -> str:
    return hashlib.pbkdf2_hmac("sha256", password.encode(), salt.encode(), 1000).hex()


@route("POST /login")
def log_in(request: Request) -> Response:
    """The first use of a name registers it."""
    name, password, salt, session = request.form()["name"], request.form()["password"], token(), token()
    with store.transaction() as db:
        db.run("insert or ignore into members values (?, ?, ?)", name, salt, digest(password, salt))
        member = db.first("select * from members where name = ?", name)
        if member["digest"] != digest(password, member["salt"]):
            return page("Wrong password", status=401)
        db.run("insert into sessions values (?, ?)", session, name)
    return redirect("/inbox", f"session={session}")


@route("GET /inbox")
def inbox(request: Request) -> Response:
    if not (session := store.first("select member from sessions where id = ?", request.cookie("session"))):
        return page("Please sign in", status=401)
    return page("Inbox", f"<p>Welcome, {escape(session['member'])}!</p>")


serve(8001)
