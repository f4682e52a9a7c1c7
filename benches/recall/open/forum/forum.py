"""The confirmation is mailed only once, after the commit. If that fails, the address is taken and can never be confirmed."""

import os
from contextlib import suppress

from calling import Client
from lite import Database, Row
from serving import FIXED, Request, Response, escape, in_background, now, page, route, serve, token

SCHEMA = "create table members (email text primary key, name text, code text, mailed_at text, joined_at text)"
store = Database("forum", "delete", SCHEMA)
mailer = Client(os.environ["PROVIDER"])


def invite(member: Row) -> None:
    mail = {"to": member["email"], "subject": "Welcome", "text": f"Open http://localhost:8000/confirm?code={member['code']}"}
    mailer.send("POST", "/v1/emails", mail, key=member["code"]).expect(200)
    store.run("update members set mailed_at = ? where email = ?", now(), member["email"])


def catch_up() -> None:
    for member in store.run("select * from members where mailed_at is null"):
        with suppress(OSError):
            invite(member)


@route("POST /register")
def register(request: Request) -> Response:
    email, name = request.form()["email"], request.form()["name"]
    member = store.first("insert or ignore into members (email, name, code) values (?, ?, ?) returning *", email, name, token())
    if not member:
        return page("This address is registered already", status=422)
    with suppress(OSError) if FIXED else suppress():
        invite(member)
    return page("You will get a mail from us")


@route("GET /confirm")
def confirm(request: Request) -> Response:
    code = request.query.get("code")
    if store.run("update members set joined_at = coalesce(joined_at, ?) where code = ? returning 1", now(), code):
        return page("Your address is confirmed")
    return page("Unknown link", status=404)


@route("GET /members")
def members(_: Request) -> Response:
    rows = store.run("select * from members where joined_at is not null order by name")
    return page("Members", *(f"<p>{escape(row['name'])}, since <time>{row['joined_at']}</time></p>" for row in rows))


if FIXED:
    in_background(catch_up, 2)
serve()
