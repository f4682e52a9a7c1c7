"""JSON whose numbers stay exact: one that a float would change is a `Decimal`."""

import json
from decimal import Decimal
from typing import Any


def loads(text: str | bytes) -> Any:
    return json.loads(text, parse_float=_number)


def dumps(value: object) -> str:
    try:
        return json.dumps(value, allow_nan=False, separators=(",", ":"))
    except TypeError:
        match value:
            case Decimal() if value.is_finite():
                return str(value)
            case dict():
                return "{" + ",".join(f"{json.dumps(str(name))}:{dumps(item)}" for name, item in value.items()) + "}"
            case list() | tuple():
                return "[" + ",".join(map(dumps, value)) + "]"
        raise


def _number(text: str) -> float | Decimal:
    near, exact = float(text), Decimal(text)
    return near if Decimal(repr(near)) == exact else exact
