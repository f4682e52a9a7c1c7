"""Keys that a bus would refuse. A route often builds a key from its request, and an adapter then responds with 400."""

from collections.abc import Iterator

from .errors import Refused
from .events import NAME_RULE, is_name

KEY_RULE = f"{NAME_RULE}, and no `$` at the beginning"
# A message shows so many characters of a key.
SHOWN_MAX = 80


class InvalidKey(Refused, ValueError):
    def __init__(self, key: object) -> None:
        super().__init__("reserved" if is_name(key) else "malformed", f"{key!r:.{SHOWN_MAX}} cannot be a key; {KEY_RULE}")
        self._key = key

    def is_fault_of(self, given: object) -> bool:
        """Whether the key would be valid with harmless texts in the place of those in this JSON value."""
        if not isinstance(key := self._key, str):
            return False
        for text in sorted(_texts_in(given), key=len, reverse=True):
            if (text or not key) and _is_writable(key := key.replace(text, "x")):
                return True
        return False


def check_written_key(key: object) -> None:
    if not _is_writable(key):
        raise InvalidKey(key)


def _is_writable(key: object) -> bool:
    return isinstance(key, str) and is_name(key) and not key.startswith("$")


def _texts_in(value: object) -> Iterator[str]:
    pending = [value]
    while pending:
        match pending.pop():
            case str(text):
                yield text
            case dict(members):
                pending += [*members, *members.values()]
            case list(items):
                pending += items
