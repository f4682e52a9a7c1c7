"""The test: a reader writes, edits, deletes and votes, and a moderator approves, edits and deletes."""

from typing import Any

import requests

# The links in the moderator's mail about comment 3 end with this. It is signed with the key in seed.py.
SIGNATURE = "Mw.ZVPxAA.MEJ0n4mPWH6VpR7Y4T13xWqmKs8"
session = requests.Session()


def ask(method: str, path: str, **body: str) -> requests.Response:
    response = session.request(method, f"http://localhost:8080{path}", json=None if method == "GET" else body)
    response.raise_for_status()
    return response


def comments(page: str) -> Any:
    return ask("GET", f"/?uri={page}").json()["replies"]


first = ask("POST", "/new?uri=/post", title="Post", text="First comment", author="ann").json()["id"]
ask("POST", f"/id/{first}/activate/{SIGNATURE}")
assert len(comments("/post")) == 1

ask("PUT", f"/id/{first}", text="First comment", author="anna", website="http://example.org")
assert comments("/post")[0]["author"] == "anna"
ask("POST", f"/id/{first}/edit/{SIGNATURE}", text="A moderated comment", author="somebody")
assert comments("/post")[0]["author"] == "somebody"

second = ask("POST", "/new?uri=/post", text="Second comment", author="bob").json()["id"]
ask("DELETE", f"/id/{second}")
assert len(comments("/post")) == 1
ask("POST", f"/id/{first}/delete/{SIGNATURE}")
assert not comments("/post")

ask("POST", "/id/1/like")
assert comments("/old")[0]["likes"] == 1
ask("POST", "/id/2/dislike")
assert comments("/old")[1]["dislikes"] == 1
