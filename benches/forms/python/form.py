"""The settings that composing.py gives to the application and to its test."""

import json
import os
from typing import Any

Values = dict[str, Any]

FORM: Values = json.loads(os.environ["FORM"])
URL = os.environ["DATABASE_URL"]


def statement(name: str, values: Values) -> tuple[str, list[Any]]:
    """Returns the text and the parameters of one of the form's statements."""
    chosen = FORM["statements"][name]
    return chosen["text"], [values[parameter] for parameter in chosen["parameters"]]
