"""Plays the story over HTTP, on a connection that is kept alive."""

import json
from http.client import HTTPConnection

import bodies
from form import FORM, Values
from story import CHANGES, READS

connection = HTTPConnection("localhost", 8000, timeout=30)
credentials: dict[str, str] = {}


def send(action: str, jar: object, values: Values) -> str:
    request = bodies.request_for(action, jar, values)
    connection.request(request.method, request.target, request.body, request.headers | credentials)
    response = connection.getresponse()
    text = response.read().decode()
    assert response.status < 400, (action, response.status, text)
    if cookie := response.getheader("Set-Cookie"):
        credentials["Cookie"] = cookie
    return text


def main() -> None:
    jar = 1
    if FORM["login"]:
        credentials["X-CSRF-Token"] = json.loads(send("login", None, {"user": "ada"}))["csrf"]
    if "create" in FORM["statements"]:
        jar = json.loads(send("create", None, {"name": "rent"}))["id"]
    for action, values in CHANGES.items():
        send(action, jar, values)
    for action, result in READS.items():
        content_type, expected = bodies.render(result)
        text = send(action, jar, {})
        if content_type == "application/json":
            assert json.loads(text) == json.loads(expected), text
        else:
            assert text == expected, text


if __name__ == "__main__":
    main()
