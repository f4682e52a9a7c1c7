"""The application in Flask."""

from typing import Any

from flask import Flask, request
from form import FORM
from stores import perform

app = Flask(__name__)


def view(**path: int) -> Any:
    return perform(str(request.endpoint), path | (request.get_json(silent=True) or {}))


for action in ("rename", "deposit", "show", "note", "notes"):
    method, rule = FORM["routes"][action].format(id="<int:id>").split()
    app.add_url_rule(rule, action, view, methods=[method])
