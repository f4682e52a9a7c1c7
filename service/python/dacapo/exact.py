"""JSON whose numbers stay exact: one that a float would change is a `Decimal`.

The module `json` defines what is read and written. If a recent msgspec is installed, it does the usual cases in half of the time.
"""

import functools
import json
from collections.abc import Callable
from decimal import Decimal
from typing import Any, Literal

try:
    import msgspec.json

    # A program may have any release of it. Only from this one on is it tested to keep every number.
    _HAS_MSGSPEC = [int(part) for part in msgspec.__version__.split(".")[:2]] >= [0, 23]
except ImportError:
    _HAS_MSGSPEC = False

Numbers = Literal["native", "decimal"]


def loads(text: str | bytes, numbers: Numbers = "native") -> Any:
    """Whole numbers stay `int`, since versions and positions are among them; `as_data` goes on from there."""
    if _HAS_MSGSPEC:
        try:
            return _quick_decoder(numbers)(text)
        except ValueError:
            pass
    return _decoder(numbers).decode(text if isinstance(text, str) else text.decode())


def native_fraction(text: str) -> float | Decimal:
    near, exact = float(text), Decimal(text)
    return near if Decimal(repr(near)) == exact else exact


def as_data(value: Any, numbers: Numbers) -> Any:
    """What `loads` has read, as the data of an event."""
    if numbers == "native":
        return value
    if isinstance(value, dict):
        return {name: as_data(item, numbers) for name, item in value.items()}
    if isinstance(value, list):
        return [as_data(item, numbers) for item in value]
    return Decimal(value) if type(value) is int else value


def dumps(value: object, *, ensure_ascii: bool = True) -> str:
    try:
        return _encoder(ensure_ascii).encode(value)
    except TypeError:
        each = functools.partial(dumps, ensure_ascii=ensure_ascii)
        match value:
            case Decimal() if value.is_finite():
                return str(value)
            case dict():
                return "{" + ",".join(f"{each(str(name))}:{each(item)}" for name, item in value.items()) + "}"
            case list() | tuple():
                return "[" + ",".join(map(each, value)) + "]"
        raise


def for_wire(value: object) -> bytes:
    """As the bus gets it and counts it: in UTF-8, with an escape only for half a character, which the bus then refuses."""
    if _HAS_MSGSPEC:
        try:
            # msgspec changes what JSON lacks: it writes NaN as null, and a `Decimal` as a text.
            if msgspec.json.decode(encoded := msgspec.json.encode(value)) == value:
                return encoded
        except (TypeError, ValueError, ArithmeticError):
            pass
    return dumps(value, ensure_ascii=False).encode(errors="backslashreplace")


@functools.cache
def _encoder(ensure_ascii: bool) -> json.JSONEncoder:
    return json.JSONEncoder(allow_nan=False, ensure_ascii=ensure_ascii, separators=(",", ":"))


@functools.cache
def _decoder(numbers: Numbers) -> json.JSONDecoder:
    return json.JSONDecoder(parse_float=_fraction_reader(numbers))


@functools.cache
def _quick_decoder(numbers: Numbers) -> Callable[[str | bytes], Any]:
    return msgspec.json.Decoder(float_hook=_fraction_reader(numbers)).decode


def _fraction_reader(numbers: Numbers) -> Callable[[str], float | Decimal]:
    return Decimal if numbers == "decimal" else native_fraction
