"""Canonical JSON, in which neither the order of members nor the spelling of a number shows. Requests are compared by its digest.

Digests stay in the log, so `canonical` and `Document` must give the same text, in every release.
"""

import json
import math
import re
from collections.abc import Set
from decimal import Decimal
from itertools import chain, filterfalse
from typing import Any

from . import exact

# `1e300` is written with all its digits. A document may grow by so many characters through that.
GROWTH_MAX = 32 << 20

_ENCODER = json.JSONEncoder(allow_nan=False, check_circular=False, ensure_ascii=False, separators=(",", ":"), sort_keys=True)
_ESCAPED_HIGH_SURROGATE = re.compile(r"\\u([dD][89abAB][0-9a-fA-F]{2})")
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
# A whole number with fewer digits is within the range of floats.
_DIGITS_OF_HUGE_NUMBER = b"0" * 309


def canonical(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(f"{canonical(name)}:{canonical(value[name])}" for name in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(canonical, value)) + "]"
    return exact.dumps(int(value) if isinstance(value, float) and value.is_integer() else value, ensure_ascii=False)


def canonical_of_texts(value: Any) -> str:
    """The same, but quicker, for a value without numbers."""
    return _ENCODER.encode(value)


class Document:
    """A text of JSON, which may be large. So the loops over its values run in C.

    Raises `ValueError` if the text is no JSON, or has half a character or a number beyond all floats.
    """

    def __init__(self, text: str) -> None:
        self._mark, self._growth = _unused_surrogate(text), 0
        self._value = json.loads(text, parse_float=self._number)
        self.canonical = self._written()
        if _DIGITS_OF_HUGE_NUMBER in self.canonical.encode().translate(_DIGITS_AS_ZEROS):
            json.loads(self.canonical, parse_int=_finite_float)
        self.depth, self._objects = _depth_and_objects(self._value)

    def names(self) -> set[str]:
        """The names of members, at any depth."""
        return set(chain.from_iterable(self._objects))

    def with_replaced(self, names: Set[str], stand_in: str) -> str:
        """The canonical text with a stand-in for the values of these members."""
        for members in filterfalse(names.isdisjoint, self._objects):
            members.update(dict.fromkeys(names & members.keys(), stand_in))
        return self._written()

    def _written(self) -> str:
        return _ENCODER.encode(self._value).replace(f'"{self._mark}', "").replace(f'{self._mark}"', "")

    def _number(self, text: str) -> int | float | str:
        if len(text) < 16 and "e" not in text and "E" not in text:
            # A float keeps all these digits.
            return int(near) if (near := float(text)).is_integer() else near
        near = _finite_float(text)
        if repr(near) != text and isinstance(number := exact.native_fraction(text), Decimal):
            # The encoder cannot write a `Decimal`. So it writes a marked string, whose quotation marks are then removed.
            return f"{self._mark}{number}{self._mark}"
        if not near.is_integer():
            return near
        self._growth += len(str(int(near))) - len(text)
        if self._growth > GROWTH_MAX:
            raise ValueError("the numbers have too many digits")
        return int(near)


def _finite_float(text: str) -> float:
    if math.isinf(number := float(text)):
        raise ValueError("a number is beyond all floats")
    return number


def _unused_surrogate(text: str) -> str:
    """Half a character that no string of this text can hold."""
    if not text.isascii():
        text.encode()
    if "\\u" not in text:
        return "\ud800"
    used = {int(code, 16) for code in set(_ESCAPED_HIGH_SURROGATE.findall(text))}
    if code := next((code for code in range(0xD800, 0xDC00) if code not in used), None):
        return chr(code)
    raise ValueError("the text has every surrogate")


def _depth_and_objects(value: Any) -> tuple[int, list[dict[str, Any]]]:
    depth, level = 0, [value]
    found: list[dict[str, Any]] = []
    while not {dict, list}.isdisjoint(map(type, level)):
        objects, arrays = list(filter(dict.__instancecheck__, level)), filter(list.__instancecheck__, level)
        found += objects
        depth, level = depth + 1, [*chain.from_iterable(map(dict.values, objects)), *chain.from_iterable(arrays)]
    return depth, found
