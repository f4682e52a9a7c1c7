"""The application without a framework. It serves every kind of path and body."""

import hmac
import re
import secrets
from urllib.parse import parse_qsl, quote
from wsgiref.types import StartResponse, WSGIEnvironment

import bodies
from form import FORM, Values
from stores import perform

Response = tuple[str, dict[str, str], str]
ROUTES = {
    action: re.compile(re.escape(line).replace(r"\{id\}", r"(?P<id>[\w-]+)") + r"(\?.*)?")
    for action, line in FORM["routes"].items()
}


def values_of(request: WSGIEnvironment) -> Values | None:
    query = request["QUERY_STRING"]
    line = f"{request['REQUEST_METHOD']} {quote(request['PATH_INFO'], encoding='latin-1')}?{query}"
    body = request["wsgi.input"].read()
    for action, pattern in ROUTES.items():
        if found := pattern.fullmatch(line):
            sent = bodies.decode(request["CONTENT_TYPE"], body) if body else dict(parse_qsl(query))
            return {"action": action, **found.groupdict(), **sent}
    return None


def token_for(cookie: str) -> str:
    return hmac.digest(b"the key of this application", cookie.encode(), "sha256").hex()


def respond(request: WSGIEnvironment) -> Response:
    values = values_of(request)
    if values is None:
        return "404 Not Found", {}, ""
    if values["action"] == "login":
        cookie = f"session={secrets.token_hex(16)}"
        content_type, text = bodies.render({"csrf": token_for(cookie)})
        return "200 OK", {"Content-Type": content_type, "Set-Cookie": cookie}, text
    if FORM["login"] and request.get("HTTP_X_CSRF_TOKEN") != token_for(request.get("HTTP_COOKIE", "")):
        return "403 Forbidden", {}, ""
    result = perform(values["action"], values)
    if FORM["pages"] and request["REQUEST_METHOD"] == "POST":
        return "303 See Other", {"Location": f"/jars/{values['id']}" if "id" in values else "/notes"}, ""
    content_type, text = bodies.render(result)
    return "200 OK", {"Content-Type": content_type}, text


def app(request: WSGIEnvironment, start: StartResponse) -> list[bytes]:
    status, headers, text = respond(request)
    body = text.encode()
    start(status, [*headers.items(), ("Content-Length", str(len(body)))])
    return [body]
