"""Which names of fields, parameters and headers hold secrets."""

import itertools
import re
from collections.abc import Collection, Iterable, Iterator
from typing import Any

STAND_IN = "(secret)"

_SECRET_PART = re.compile("password|passwd|passphrase|passcode|secret|token|cookie|authorization|credential|apikey|accesskey|privatekey|sessionid")
_SECRET_WORDS = {"pass", "pw", "pwd", "pin", "otp", "totp", "cvv", "cvc", "jwt", "auth", "bearer"}
_CAMEL_CASE = re.compile("(?<=[a-z])(?=[A-Z])")
_LETTERS = re.compile(r"[^\W\d_]+")
_WORD = re.compile(r"[\w-]+")
# A long text is searched in pieces that end between words, so that its words are never all in memory.
_PIECE = re.compile(r".{1,65536}[\w-]*", re.DOTALL)
_NAMES_PER_SEARCH = 64


def is_secret_name(name: str) -> bool:
    words = _LETTERS.findall(_CAMEL_CASE.sub(" ", name).lower())
    return bool(_SECRET_PART.search("".join(words))) or not _SECRET_WORDS.isdisjoint(words)


def words_of(text: str) -> set[str]:
    return set(_WORD.findall(text))


class SecretNames:
    """The usual names of secrets, and those that a service has declared. `found` lists those that `removed_from` has met."""

    def __init__(self, declared: Collection[str]) -> None:
        self.found: dict[str, None] = {}
        self.declared = frozenset(name.lower() for name in declared)

    def include(self, name: str) -> bool:
        return name.lower() in self.declared or is_secret_name(name)

    def among(self, names: Iterable[str]) -> Iterator[str]:
        """Most groups of names have no secret, and one search shows that."""
        rest = iter(names)
        while group := list(itertools.islice(rest, _NAMES_PER_SEARCH)):
            if is_secret_name(" ".join(group)) or not self.declared.isdisjoint(map(str.lower, group)):
                yield from filter(self.include, group)

    def occur_in(self, text: str) -> bool:
        return any(any(self.among(words_of(piece[0]))) for piece in _PIECE.finditer(text))

    def removed_from(self, value: Any) -> Any:
        if isinstance(value, list):
            return [self.removed_from(item) for item in value]
        if not isinstance(value, dict):
            return value
        kept = {}
        for name, item in value.items():
            if self.include(name):
                self.found[name], kept[name] = None, STAND_IN
            else:
                kept[name] = self.removed_from(item)
        return kept
