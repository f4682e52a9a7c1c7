"""A reader's shelf is made at its first use. Two first uses make two, and from then on the look-up fails."""

from lite import Database
from serving import FIXED, Request, Response, escape, page, redirect, route, serve, token

SCHEMA = f"""
    create table readers (card text primary key, pin text);
    create table logins (token text primary key, reader text);
    create table shelves (id integer primary key, reader text {"unique on conflict ignore" if FIXED else ""});
    create table books (shelf integer, title text, primary key (shelf, title));
    insert into readers values ('70412', '2580')
"""
store = Database("library", "delete", SCHEMA)


def shelf_of(request: Request) -> int | None:
    if not (login := store.first("select reader from logins where token = ?", request.cookie("sid"))):
        return None
    if not store.run("select id from shelves where reader = ?", login["reader"]):
        store.run("insert into shelves (reader) values (?)", login["reader"])
    [shelf] = store.run("select id from shelves where reader = ?", login["reader"])
    return int(shelf["id"])


@route("POST /login")
def log_in(request: Request) -> Response:
    form, sid = request.form(), token()
    if not store.run("select 1 from readers where card = ? and pin = ?", form["card"], form["pin"]):
        return page("Wrong card or PIN", status=401)
    store.run("insert into logins values (?, ?)", sid, form["card"])
    return redirect("/shelf", f"sid={sid}")


@route("POST /shelf/add")
def add(request: Request) -> Response:
    if not (shelf := shelf_of(request)):
        return page("Please log in", status=401)
    store.run("insert or ignore into books values (?, ?)", shelf, request.form()["title"])
    return redirect("/shelf")


@route("GET /shelf")
def show(request: Request) -> Response:
    if not (shelf := shelf_of(request)):
        return page("Please log in", status=401)
    books = store.run("select title from books where shelf = ? order by title", shelf)
    return page("Your shelf", *(f"<p>{escape(book['title'])}</p>" for book in books))


serve()
