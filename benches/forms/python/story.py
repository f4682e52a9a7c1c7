"""What every test does. The note keeps the two racing requests from being neighbours."""

from typing import Any

from form import FORM, Values

CHANGES: dict[str, Values] = {"rename": {"name": "holiday"}, "note": {"text": "hello"}, "deposit": {"amount": 3}}
READS: dict[str, Any] = {"notes": ["hello"]}
if FORM["shown"]:
    READS["show"] = {"name": "holiday", "coins": 8}


def path(action: str, jar: int = 1) -> str:
    return str(FORM["routes"][action]).format(id=jar).split()[1]
